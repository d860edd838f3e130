//! The MAC key of an external account binding (RFC 8555, 7.3.4).

use base64::{
    Engine,
    engine::general_purpose::{STANDARD_NO_PAD, URL_SAFE_NO_PAD},
};
use zeroize::Zeroizing;

/// Error for a secret that is not a MAC key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the content is not a key in base64url: store only the HMAC key that the CA has provided")]
pub struct EabKeyError;

/// Checks the content of the external account's secret.
pub fn check_eab_key(content: &[u8]) -> Result<(), EabKeyError> {
    decode(content).map(drop)
}

/// Decodes base64url or base64, with or without padding and surrounding whitespace.
pub(crate) fn decode(content: &[u8]) -> Result<Zeroizing<Vec<u8>>, EabKeyError> {
    let text = str::from_utf8(content).map_err(|_| EabKeyError)?;
    let text = text.trim_start_matches('\u{feff}').trim().trim_end_matches('=');
    let key = URL_SAFE_NO_PAD.decode(text).or_else(|_| STANDARD_NO_PAD.decode(text));
    key.ok().filter(|key| !key.is_empty()).map(Zeroizing::new).ok_or(EabKeyError)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_read_in_both_alphabets_and_nothing_else_is() {
        for good in ["-_8", "+/8=", "\u{feff} -_8=\r\n"] {
            assert_eq!(decode(good.as_bytes()).unwrap().as_slice(), [0xfb, 0xff], "{good}");
        }
        for bad in ["\n", "==", "kid: abcd", "-/8"] {
            assert_eq!(check_eab_key(bad.as_bytes()), Err(EabKeyError), "{bad}");
        }
    }
}
