//! Creates a repository on a holder, in the format of restic's `doc/design.rst`.
//!
//! `restic init` tunes scrypt to half a second, which every later command spends again. That protects weak passwords, and those of
//! these repositories are 256 random bits.

use aes::{
    Aes128, Aes256,
    cipher::{BlockCipherEncrypt, KeyInit, KeyIvInit, StreamCipher},
};
use base64::{Engine, engine::general_purpose::STANDARD};
use http::{
    Request, Uri,
    header::{AUTHORIZATION, HOST},
};
use http_body_util::Full;
use hyper::{body::Bytes, client::conn::http1};
use hyper_util::rt::TokioIo;
use poly1305::Poly1305;
use serde_json::json;
use sha2::{Digest, Sha256};
use std::io;
use tokio::net::TcpStream;
use tokio_util::task::AbortOnDropHandle;

/// The degree of the chunker's polynomial.
const DEGREE: u32 = 53;

/// The key of AES-256, and then `k` and `r` of Poly1305-AES.
type Key = [u8; 64];

/// Creates the repository at `http://CREDENTIALS@ADDRESS/`.
pub(super) async fn create(url: &str, password: &str) -> io::Result<()> {
    let url: Uri = url.parse().map_err(io::Error::other)?;
    let (credentials, address) =
        url.authority().and_then(|it| it.as_str().split_once('@')).ok_or(io::ErrorKind::InvalidInput)?;
    let stream = TokioIo::new(TcpStream::connect(address).await?);
    let (mut client, connection) = http1::handshake(stream).await.map_err(io::Error::other)?;
    let _connection = AbortOnDropHandle::new(tokio::spawn(connection));
    let master: Key = random()?;
    let key = key_file(&master, password)?;
    let key_path = format!("/keys/{}", hex::encode(Sha256::digest(&key)));
    // The repository exists once it has a config.
    for (path, body) in [("/", Vec::new()), (&key_path, key), ("/config", config(&master, password)?)] {
        let request = Request::post(path)
            .header(HOST, address)
            .header(AUTHORIZATION, format!("Basic {}", STANDARD.encode(credentials)))
            .body(Full::new(Bytes::from(body)))
            .map_err(io::Error::other)?;
        client.ready().await.map_err(io::Error::other)?;
        let status = client.send_request(request).await.map_err(io::Error::other)?.status();
        if !status.is_success() {
            return Err(io::Error::other(format!("POST {path}: {status}")));
        }
    }
    Ok(())
}

fn key_file(master: &Key, password: &str) -> io::Result<Vec<u8>> {
    let (salt, mut derived): ([u8; 64], Key) = (random()?, [0; 64]);
    let cost = scrypt::Params::new(1, 1, 1).expect("these are the minimal parameters");
    scrypt::scrypt(password.as_bytes(), &salt, &cost, &mut derived).expect("the output is not empty");
    let [encrypt, k, r] = [&master[..32], &master[32..48], &master[48..]].map(|it| STANDARD.encode(it));
    let data = seal(&derived, json!({"mac": {"k": k, "r": r}, "encrypt": encrypt}).to_string())?;
    let file = json!({
        "created": jiff::Timestamp::now().to_string(),
        "kdf": "scrypt",
        "N": 1 << cost.log_n(),
        "r": cost.r(),
        "p": cost.p(),
        "salt": STANDARD.encode(salt),
        "data": STANDARD.encode(data),
    });
    Ok(file.to_string().into_bytes())
}

fn config(master: &Key, password: &str) -> io::Result<Vec<u8>> {
    let (id, polynomial) = (hex::encode(random::<32>()?), format!("{:x}", polynomial(password)));
    seal(master, json!({"version": 2, "id": id, "chunker_polynomial": polynomial}).to_string())
}

/// Returns the nonce, the ciphertext and its MAC.
fn seal(key: &Key, plaintext: String) -> io::Result<Vec<u8>> {
    let (nonce, mut data) = (random::<16>()?, plaintext.into_bytes());
    const SIZE: &str = "each part of the key has the size that its cipher takes";
    ctr::Ctr128BE::<Aes256>::new_from_slices(&key[..32], &nonce).expect(SIZE).apply_keystream(&mut data);
    let mut pad = nonce.into();
    Aes128::new_from_slice(&key[32..48]).expect(SIZE).encrypt_block(&mut pad);
    let mac_key = [&key[48..], &pad[..]].concat();
    let mac = Poly1305::new_from_slice(&mac_key).expect(SIZE).compute_unpadded(&data);
    Ok([&nonce[..], &data, &mac[..]].concat())
}

/// Derives the secret polynomial from the password, so that the repositories of a volume split files alike and copies deduplicate.
fn polynomial(password: &str) -> u64 {
    let candidate = |attempt: u64| {
        let digest = Sha256::digest(format!("chunker {attempt} {password}"));
        let bits = digest.iter().take(8).fold(0, |bits, &byte| bits << 8 | u64::from(byte));
        bits >> (64 - DEGREE) | 1 << DEGREE | 1
    };
    (0..u64::MAX).map(candidate).find(|&it| is_irreducible(it)).expect("one in 27 is irreducible")
}

/// Ben-Or's test over GF(2).
fn is_irreducible(polynomial: u64) -> bool {
    const X: u64 = 2;
    let mut power = X;
    (0..polynomial.ilog2() / 2).all(|_| {
        let square = (0..64).fold(0, |square, bit| square | u128::from(power >> bit & 1) << (2 * bit));
        power = remainder(square, polynomial);
        let (mut a, mut b) = (polynomial, power ^ X);
        while b != 0 {
            (a, b) = (b, remainder(a.into(), b));
        }
        a == 1
    })
}

fn remainder(mut dividend: u128, divisor: u64) -> u64 {
    while let Some(shift) = dividend.checked_ilog2().and_then(|it| it.checked_sub(divisor.ilog2())) {
        dividend ^= u128::from(divisor) << shift;
    }
    u64::try_from(dividend).expect("its degree is below the divisor's")
}

fn random<const N: usize>() -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    getrandom::fill(&mut bytes).map_err(|error| io::Error::other(error.to_string()))?;
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_password_has_its_own_irreducible_polynomial() {
        // GF(2) has 30 of degree 8, and 99 of degree 10.
        let count = |degree: u32| (1 << degree..2 << degree).filter(|&it| is_irreducible(it)).count();
        assert_eq!([count(8), count(10)], [30, 99]);
        assert_eq!(polynomial("a").ilog2(), DEGREE);
        assert_ne!(polynomial("a"), polynomial("b"));
    }
}
