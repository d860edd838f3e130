//! Downloads a URL. Runs in the helper.

use super::MAX_BYTES;
use proto::error_chain::Chain;
use reqwest::{Client, header::LAST_MODIFIED};
use rustls::ClientConfig;
use sha2::{Digest, Sha256};
use std::{
    fs::File,
    io::{self, Write},
    os::unix::fs::OpenOptionsExt,
    path::Path,
    time::{Duration, UNIX_EPOCH},
};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(30);
/// The longest time without data.
const READ_TIMEOUT: Duration = Duration::from_secs(120);

/// Stores the response in a new file. Follows up to 10 redirects, and uses the proxies in the environment.
pub(super) fn download(url: &str, sha256: Option<&str>, path: &Path) -> Result<(), String> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let actual = runtime.map_err(|error| error.to_string())?.block_on(store(url, path))?;
    match sha256 {
        Some(expected) if expected != actual => {
            Err(format!("checksum mismatch: expected sha256:{expected}, but the content is sha256:{actual}"))
        }
        _ => Ok(()),
    }
}

/// Returns the content's SHA-256 digest in hex.
async fn store(url: &str, path: &Path) -> Result<String, String> {
    let unwritable = |error: io::Error| format!("cannot store the file: {error}");
    let too_large = || format!("the file exceeds the limit of {} GiB: download it in RUN", MAX_BYTES >> 30);
    let mut response = client()?.get(url).send().await.map_err(describe)?;
    if !response.status().is_success() {
        return Err(format!("the server responded with {}", response.status()));
    }
    if response.content_length().is_some_and(|length| length > MAX_BYTES) {
        return Err(too_large());
    }
    let modified = response.headers().get(LAST_MODIFIED).and_then(|value| value.to_str().ok());
    let modified = modified.and_then(|date| httpdate::parse_http_date(date).ok()).unwrap_or(UNIX_EPOCH);
    let mut file = File::options().write(true).create_new(true).mode(0o600).open(path).map_err(unwritable)?;
    let (mut digest, mut size) = (Sha256::new(), 0);
    while let Some(chunk) = response.chunk().await.map_err(describe)? {
        size += chunk.len() as u64;
        if size > MAX_BYTES {
            return Err(too_large());
        }
        digest.update(&chunk);
        file.write_all(&chunk).map_err(unwritable)?;
    }
    file.set_modified(modified).map_err(unwritable)?;
    Ok(hex::encode(digest.finalize()))
}

fn client() -> Result<Client, String> {
    let tls = ClientConfig::builder_with_provider(proto::tls::provider())
        .with_safe_default_protocol_versions()
        .map_err(|error| error.to_string())?
        .with_root_certificates(proto::tls::system_roots())
        .with_no_client_auth();
    Client::builder()
        .tls_backend_preconfigured(tls)
        .connect_timeout(CONNECT_TIMEOUT)
        .read_timeout(READ_TIMEOUT)
        .referer(false)
        .user_agent(concat!("shoal/", env!("CARGO_PKG_VERSION")))
        .build()
        .map_err(describe)
}

/// The URL is left out, because it may contain credentials.
fn describe(error: reqwest::Error) -> String {
    Chain(&error.without_url()).to_string()
}
