//! Reads `certs.d/HOST[:PORT]`: CA certificates in `*.crt`, and client certificates in `NAME.cert` with `NAME.key`.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

use rustls::InconsistentKeys;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;
use tracing::warn;

/// The default directories, in the order in which their client certificates are preferred.
pub(crate) const DEFAULT_DIRS: [&str; 2] = ["/etc/shoal/certs.d", "/etc/docker/certs.d"];

/// Reports a file in `certs.d` that cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum CertsDirError {
    /// A file or directory cannot be read.
    #[error("cannot read `{}`", path.display())]
    Read {
        /// The file or directory.
        path: PathBuf,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// A client certificate lacks its key, or a key its certificate.
    #[error(
        "`{}` is missing: a client certificate needs both NAME.cert and NAME.key, and a CA certificate must end in .crt",
        path.display()
    )]
    Missing {
        /// The missing file.
        path: PathBuf,
    },
    /// A client certificate or its key is invalid.
    #[error("`{}` does not contain {expected}: replace or remove it", path.display())]
    Invalid {
        /// The file.
        path: PathBuf,
        /// The content that it should have.
        expected: &'static str,
    },
}

/// The certificates that are configured for a host.
#[derive(Default)]
pub(crate) struct HostCertificates {
    pub trusted: Vec<CertificateDer<'static>>,
    pub clients: Vec<Arc<CertifiedKey>>,
}

/// Reads the subdirectories `hosts` of each of `dirs`, skipping those that do not exist. Blocks.
pub(crate) fn load(dirs: &[PathBuf], hosts: &[String]) -> Result<HostCertificates, CertsDirError> {
    let mut found = HostCertificates::default();
    for dir in hosts.iter().flat_map(|host| dirs.iter().map(move |dir| dir.join(host))) {
        let files = list(&dir)?;
        for path in &files {
            let sibling = |extension: &str| {
                let path = path.with_extension(extension);
                if files.contains(&path) { Ok(path) } else { Err(CertsDirError::Missing { path }) }
            };
            match path.extension().and_then(|extension| extension.to_str()) {
                Some("crt") => found.trusted.extend(ca_certificates(path)?),
                Some("cert") => found.clients.push(Arc::new(client_certificate(path, &sibling("key")?)?)),
                Some("key") => drop(sibling("cert")?),
                _ => {}
            }
        }
    }
    Ok(found)
}

fn list(dir: &Path) -> Result<Vec<PathBuf>, CertsDirError> {
    let listed: io::Result<Vec<PathBuf>> =
        fs::read_dir(dir).and_then(|entries| entries.map(|entry| entry.map(|entry| entry.path())).collect());
    match listed {
        Ok(mut files) => {
            files.sort();
            Ok(files)
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        // A daemon that does not run as root often cannot look into Docker's directory at all.
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied && !dir.exists() => Ok(Vec::new()),
        Err(source) => Err(CertsDirError::Read { path: dir.to_owned(), source }),
    }
}

fn read(path: &Path) -> Result<Vec<u8>, CertsDirError> {
    let bytes = fs::read(path).map_err(|source| CertsDirError::Read { path: path.to_owned(), source })?;
    Ok(bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&bytes).to_vec())
}

/// Reads a PEM bundle or one DER certificate. As in Docker, a file without any does not fail the request.
fn ca_certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, CertsDirError> {
    let bytes = read(path)?;
    if x509_parser::parse_x509_certificate(&bytes).is_ok() {
        return Ok(vec![bytes.into()]);
    }
    let certificates: Vec<_> = CertificateDer::pem_slice_iter(&bytes).map_while(Result::ok).collect();
    if certificates.is_empty() {
        warn!(path = %path.display(), "ignoring a CA file that contains no certificate");
    }
    Ok(certificates)
}

fn client_certificate(cert: &Path, key: &Path) -> Result<CertifiedKey, CertsDirError> {
    let invalid = |path: &Path, expected| CertsDirError::Invalid { path: path.to_owned(), expected };
    let chain: Vec<_> = CertificateDer::pem_slice_iter(&read(cert)?).map_while(Result::ok).collect();
    if chain.is_empty() {
        return Err(invalid(cert, "a PEM certificate"));
    }
    let signer = PrivateKeyDer::from_pem_slice(&read(key)?)
        .ok()
        .and_then(|der| rustls::crypto::ring::sign::any_supported_type(&der).ok())
        .ok_or_else(|| invalid(key, "an unencrypted PEM key (RSA 2048 to 4096, P-256, P-384 or Ed25519)"))?;
    let certified = CertifiedKey::new(chain, signer);
    match certified.keys_match() {
        Err(rustls::Error::InconsistentKeys(InconsistentKeys::KeyMismatch)) => {
            Err(invalid(key, "the key of the client certificate with the same name"))
        }
        // rustls cannot parse X.509 version 1, which `openssl x509 -req` writes, but the server may accept it.
        _ => Ok(certified),
    }
}
