//! The session cookie: a nonce, then the expiry and the credential sealed with ChaCha20-Poly1305.

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use hyper::{HeaderMap, header::COOKIE};
use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};

const PURPOSE: &str = "shoal dashboard session 1";

/// The content of a cookie.
#[derive(Clone, PartialEq, Eq)]
pub struct Claims {
    pub credential: String,
    /// In Unix milliseconds.
    pub expires_at: i64,
}

pub fn seal(key: &[u8; 32], nonce: [u8; NONCE_LEN], claims: &Claims) -> String {
    let mut sealed = [&claims.expires_at.to_be_bytes()[..], claims.credential.as_bytes()].concat();
    cipher(key)
        .seal_in_place_append_tag(Nonce::assume_unique_for_key(nonce), Aad::from(PURPOSE), &mut sealed)
        .expect("a credential is far below the cipher's size limit");
    URL_SAFE_NO_PAD.encode([&nonce[..], &sealed[..]].concat())
}

/// Returns the claims of a cookie that is authentic and has not expired.
pub fn open(key: &[u8; 32], value: &str, now_ms: i64) -> Option<Claims> {
    let mut bytes = URL_SAFE_NO_PAD.decode(value).ok()?;
    let (nonce, sealed) = bytes.split_first_chunk_mut::<NONCE_LEN>()?;
    let plain =
        cipher(key).open_in_place(Nonce::assume_unique_for_key(*nonce), Aad::from(PURPOSE), sealed).ok()?;
    let (expiry, credential) = plain.split_first_chunk::<8>()?;
    let credential = String::from_utf8(credential.to_vec()).ok()?;
    let expires_at = i64::from_be_bytes(*expiry);
    (now_ms < expires_at).then_some(Claims { credential, expires_at })
}

/// Returns the values of a request's cookies with a name. Other applications' cookies need not be UTF-8.
pub fn values<'a>(headers: &'a HeaderMap, name: &'a str) -> impl Iterator<Item = &'a str> {
    let pairs =
        headers.get_all(COOKIE).into_iter().flat_map(|line| line.as_bytes().split(|byte| *byte == b';'));
    pairs.filter_map(move |pair| str::from_utf8(pair).ok()?.trim().strip_prefix(name)?.strip_prefix('='))
}

fn cipher(key: &[u8; 32]) -> LessSafeKey {
    LessSafeKey::new(UnboundKey::new(&CHACHA20_POLY1305, key).expect("the cipher takes 32-byte keys"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use hyper::header::HeaderValue;

    const KEY: [u8; 32] = [1; 32];

    fn sealed() -> String {
        seal(&KEY, [2; NONCE_LEN], &Claims { credential: "eve".into(), expires_at: 100 })
    }

    #[test]
    fn a_cookie_opens_only_with_its_key_and_before_its_expiry() {
        assert_eq!(open(&KEY, &sealed(), 99).unwrap().credential, "eve");
        assert!(open(&KEY, &sealed(), 100).is_none());
        assert!(open(&[3; 32], &sealed(), 99).is_none());
    }

    #[test]
    fn cookies_are_found_in_all_headers() {
        let mut headers = HeaderMap::new();
        headers.append(COOKIE, HeaderValue::from_bytes(b"x=\xff; shoal=a; shoals=b").unwrap());
        headers.append(COOKIE, HeaderValue::from_static("shoal=c"));
        assert_eq!(values(&headers, "shoal").collect::<Vec<_>>(), ["a", "c"]);
    }

    proptest::proptest! {
        #![proptest_config(crate::fixtures::seeded())]

        #[test]
        fn a_changed_cookie_is_rejected(at in 0..52usize, replacement in "[a-zA-Z0-9=é]{0,2}") {
            let mut changed = sealed();
            changed.replace_range(at..=at, &replacement);
            assert_eq!(open(&KEY, &changed, 0).is_some(), changed == sealed());
            assert!(open(&KEY, &sealed()[..at], 0).is_none());
        }
    }
}
