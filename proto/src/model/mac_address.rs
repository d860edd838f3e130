//! The hardware address of a container's interface.

use serde::{Deserialize, Serialize};
use std::{fmt, str::FromStr};

/// The bit of the first byte that stands for a group of interfaces.
const GROUP: u8 = 1;

/// A hardware address that one interface may have.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct MacAddress([u8; 6]);

/// Says that a text is no such address.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum MacAddressError {
    /// It has another form.
    #[error("`{0}` is not a MAC address: expected six bytes, such as 02:42:ac:11:00:02")]
    Form(String),
    /// No interface can have it.
    #[error(
        "`{0}` is not a unicast MAC address: the first byte must be even, and the address must not be all zeros"
    )]
    NotOneInterface(String),
}

impl MacAddress {
    /// Its six bytes.
    pub fn bytes(self) -> [u8; 6] {
        self.0
    }
}

impl FromStr for MacAddress {
    type Err = MacAddressError;

    fn from_str(text: &str) -> Result<Self, MacAddressError> {
        let shown = || text.chars().take(60).flat_map(char::escape_debug).collect();
        let byte = |part: &str| match part.len() == 2 && part.bytes().all(|byte| byte.is_ascii_hexdigit()) {
            true => u8::from_str_radix(part, 16).ok(),
            false => None,
        };
        let bytes: Option<Vec<u8>> = text.split([':', '-']).map(byte).collect();
        let bytes: Option<[u8; 6]> = bytes.and_then(|bytes| bytes.try_into().ok());
        match bytes.ok_or_else(|| MacAddressError::Form(shown()))? {
            bytes if bytes[0] & GROUP != 0 || bytes == [0; 6] => {
                Err(MacAddressError::NotOneInterface(shown()))
            }
            bytes => Ok(Self(bytes)),
        }
    }
}

impl fmt::Display for MacAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [a, b, c, d, e, g] = self.0;
        write!(f, "{a:02x}:{b:02x}:{c:02x}:{d:02x}:{e:02x}:{g:02x}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_one_interfaces() {
        assert_eq!("02-42-AC-11-00-02".parse::<MacAddress>().unwrap().to_string(), "02:42:ac:11:00:02");
        for text in ["", "02:42:ac:11:00", "02:42:ac:11:00:2", "02:42:ac:11:00:0g", "02:42:ac:11:00:02:03"] {
            assert!(matches!(text.parse::<MacAddress>(), Err(MacAddressError::Form(_))), "{text}");
        }
        for text in ["01:00:5e:00:00:01", "00:00:00:00:00:00"] {
            let refused = text.parse::<MacAddress>();
            assert!(matches!(refused, Err(MacAddressError::NotOneInterface(_))), "{text}");
        }
    }
}
