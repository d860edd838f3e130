//! HTTP basic authentication (RFC 7617) against htpasswd lines.

use crate::{rejection::Rejection, shared::lock};
use base64::{Engine, engine::general_purpose::STANDARD};
use md5::{Digest, Md5};
use proto::htpasswd::{self, Hash};
use ring::digest::{SHA1_FOR_LEGACY_USE_ONLY, SHA256, digest};
use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex},
    time::Duration,
};
use tokio::{sync::Semaphore, task::spawn_blocking, time::timeout};

/// The number of password hashes that are computed at once, each on a thread that serves no requests.
pub(crate) const PASSWORD_CHECKS_MAX: usize = 2;

/// The time for which a request waits for one of those threads.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(5);

/// The maximum length of an `Authorization` header. The cost of apr1 grows with the password.
const HEADER_BYTES_MAX: usize = 1024;

/// The maximum number of credentials that a route remembers.
const VERIFIED_MAX: usize = 1024;

/// The SHA-256 digests of the credentials that a route has accepted, so that only a user's first request computes a slow hash.
#[derive(Default)]
pub(crate) struct Verified(Mutex<BTreeSet<Vec<u8>>>);

impl Verified {
    /// Checks an `Authorization` header against the route's users.
    pub async fn check(
        &self,
        users: &[String],
        header: &[u8],
        checks: &Arc<Semaphore>,
    ) -> Result<(), Rejection> {
        let credentials = decode(header).ok_or(Rejection::Unauthenticated)?;
        let key = digest(&SHA256, &credentials).as_ref().to_vec();
        if self.contains(&key) {
            return Ok(());
        }
        let colon = credentials.iter().position(|byte| *byte == b':').ok_or(Rejection::Unauthenticated)?;
        let own = users.iter().find(|line| line.as_bytes().starts_with(&credentials[..=colon]));
        // An unknown user is checked against another's hash, so that the response time does not reveal which users exist.
        let line = own.or(users.first()).ok_or(Rejection::Unauthenticated)?.clone();
        let Ok(Ok(permit)) = timeout(QUEUE_TIMEOUT, checks.clone().acquire_owned()).await else {
            return Err(Rejection::TooManyRequests);
        };
        // A browser sends several requests at once, and an earlier one may have been verified meanwhile.
        if self.contains(&key) {
            return Ok(());
        }
        let checked = spawn_blocking(move || {
            let _permit = permit;
            htpasswd::parse(&line).is_ok_and(|entry| verify(&credentials[colon + 1..], entry.hash))
        });
        let is_correct = matches!(checked.await, Ok(true));
        if !is_correct || own.is_none() {
            return Err(Rejection::Unauthenticated);
        }
        self.insert(key);
        Ok(())
    }

    fn contains(&self, key: &[u8]) -> bool {
        lock(&self.0).contains(key)
    }

    fn insert(&self, key: Vec<u8>) {
        let mut verified = lock(&self.0);
        if verified.len() >= VERIFIED_MAX {
            verified.pop_first();
        }
        verified.insert(key);
    }
}

/// Returns the `USER:PASSWORD` of a header.
fn decode(header: &[u8]) -> Option<Vec<u8>> {
    let (scheme, encoded) = header.split_at_checked("basic ".len())?;
    if !scheme.eq_ignore_ascii_case(b"basic ") || header.len() > HEADER_BYTES_MAX {
        return None;
    }
    STANDARD.decode(encoded.trim_ascii()).ok()
}

fn verify(password: &[u8], hash: Hash<'_>) -> bool {
    // Digests are compared, so that the time of the comparison reveals nothing of the stored hash.
    let equal = |computed: String, stored: &str| {
        digest(&SHA256, computed.as_bytes()).as_ref() == digest(&SHA256, stored.as_bytes()).as_ref()
    };
    match hash {
        Hash::Bcrypt(stored) => matches!(bcrypt::verify(password, stored), Ok(true)),
        Hash::Apr1 { salt, digest: stored } => equal(apr1(password, salt.as_bytes()), stored),
        Hash::Sha1(stored) => equal(STANDARD.encode(digest(&SHA1_FOR_LEGACY_USE_ONLY, password)), stored),
    }
}

/// Computes the digest of Apache's MD5-crypt, as `apr_md5_encode` does.
fn apr1(password: &[u8], salt: &[u8]) -> String {
    const ALPHABET: &[u8; 64] = b"./0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
    /// The order of the digest's bytes in the output, least significant first.
    const ORDER: [usize; 16] = [12, 6, 0, 13, 7, 1, 14, 8, 2, 15, 9, 3, 5, 10, 4, 11];

    let alternate = md5_of(&[password, salt, password].concat());
    let mut input = [password, b"$apr1$".as_slice(), salt].concat();
    input.extend(alternate.iter().cycle().take(password.len()));
    let mut length = password.len();
    while length > 0 {
        input.push(if length & 1 == 1 { 0 } else { password[0] });
        length >>= 1;
    }
    let mut sum = md5_of(&input);
    for round in 0..1000u32 {
        let (first, last) =
            if round.is_multiple_of(2) { (sum.as_slice(), password) } else { (password, sum.as_slice()) };
        let salted: &[u8] = if round.is_multiple_of(3) { &[] } else { salt };
        let repeated: &[u8] = if round.is_multiple_of(7) { &[] } else { password };
        sum = md5_of(&[first, salted, repeated, last].concat());
    }
    let bits = u128::from_le_bytes(ORDER.map(|index| sum[index]));
    (0..22u32).map(|digit| char::from(ALPHABET[((bits >> (6 * digit)) & 63) as usize])).collect()
}

fn md5_of(input: &[u8]) -> [u8; 16] {
    Md5::digest(input).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_kind_of_hash_accepts_only_its_password() {
        for (line, password) in [
            ("a:$2a$05$CCCCCCCCCCCCCCCCCCCCC.E5YPO9kmyuRGyh0XouQYb4YMJKvyOeW", "U*U"),
            ("a:$apr1$r31.....$HqJZimcKQFAMYayBlzkrA/", "myPassword"),
            ("a:$apr1$abc$SsQgl.SdOUdcfX3IZNT5K.", "a password of more than sixteen bytes"),
            ("a:{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ=", "secret"),
        ] {
            let hash = htpasswd::parse(line).unwrap().hash;
            assert_eq!(
                [password, "wrong", ""].map(|tried| verify(tried.as_bytes(), hash)),
                [true, false, false],
                "{line}"
            );
        }
    }

    #[test]
    fn only_a_well_formed_basic_header_is_decoded() {
        assert_eq!(decode(b"bAsIc  YTpi"), Some(b"a:b".to_vec()));
        let long = format!("Basic {}", "YTpi".repeat(300));
        for header in ["", "Basic", "Bearer YTpi", "Basic !", long.as_str()] {
            assert_eq!(decode(header.as_bytes()), None, "{header}");
        }
    }
}
