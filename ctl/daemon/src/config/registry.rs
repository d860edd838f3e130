//! Settings of the cluster's registry.

use std::{
    net::{IpAddr, SocketAddr},
    path::PathBuf,
};

/// The port of a registry whose address has none.
const DEFAULT_PORT: u16 = 5000;

/// The listener of the cluster's registry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RegistryConfig {
    /// The listen address.
    pub addr: SocketAddr,
    /// `None` for plain HTTP, which is allowed on loopback only.
    pub tls: Option<RegistryTls>,
}

/// The registry's PEM files.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RegistryTls {
    /// The server certificate, followed by any intermediate certificates.
    pub cert: PathBuf,
    /// Its private key.
    pub key: PathBuf,
}

/// Invalid registry settings.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum RegistryConfigError {
    #[error(
        "invalid listen address `{0}`: expected ADDRESS[:PORT] with an IP address of this host, such as 127.0.0.1:5000"
    )]
    Addr(String),
    #[error("TLS requires both --registry-tls-cert and --registry-tls-key")]
    IncompleteTls,
    #[error("an address is required with --registry-tls-cert and --registry-tls-key, such as 0.0.0.0:5000")]
    NoAddr,
    #[error(
        "tokens would reach {0} unencrypted: set --registry-tls-cert and --registry-tls-key, or listen on 127.0.0.1"
    )]
    NeedsTls(SocketAddr),
}

impl RegistryConfig {
    /// Validates the settings. Returns `None` if none is given.
    pub fn new(
        addr: Option<String>,
        cert: Option<PathBuf>,
        key: Option<PathBuf>,
    ) -> Result<Option<Self>, RegistryConfigError> {
        let tls = match (cert, key) {
            (Some(cert), Some(key)) => Some(RegistryTls { cert, key }),
            (None, None) => None,
            _ => return Err(RegistryConfigError::IncompleteTls),
        };
        let Some(text) = addr else {
            return if tls.is_some() { Err(RegistryConfigError::NoAddr) } else { Ok(None) };
        };
        let without_port = |_| text.parse::<IpAddr>().map(|ip| SocketAddr::new(ip, DEFAULT_PORT));
        let Ok(addr) = text.parse::<SocketAddr>().or_else(without_port) else {
            return Err(RegistryConfigError::Addr(text));
        };
        if tls.is_none() && !addr.ip().to_canonical().is_loopback() {
            return Err(RegistryConfigError::NeedsTls(addr));
        }
        Ok(Some(Self { addr, tls }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn addr(text: &str, has_tls: bool) -> Result<String, RegistryConfigError> {
        let file = || has_tls.then(|| PathBuf::from("/file"));
        RegistryConfig::new(Some(text.into()), file(), file()).map(|config| config.unwrap().addr.to_string())
    }

    #[test]
    fn only_loopback_is_allowed_without_tls() {
        assert_eq!(addr("127.0.0.1", false).unwrap(), "127.0.0.1:5000");
        assert_eq!(addr("[::1]:80", false).unwrap(), "[::1]:80");
        for open in ["0.0.0.0:5000", "[::]:5000", "192.0.2.1:443"] {
            assert_eq!(addr(open, false), Err(RegistryConfigError::NeedsTls(open.parse().unwrap())));
            assert_eq!(addr(open, true).unwrap(), open);
        }
    }

    #[test]
    fn incomplete_settings_are_rejected() {
        let file = || Some(PathBuf::from("/file"));
        assert_eq!(RegistryConfig::new(None, None, None), Ok(None));
        assert_eq!(RegistryConfig::new(None, file(), file()), Err(RegistryConfigError::NoAddr));
        let cert_only = RegistryConfig::new(Some("127.0.0.1".into()), file(), None);
        assert_eq!(cert_only, Err(RegistryConfigError::IncompleteTls));
        for invalid in ["", ":5000", "localhost:5000", "http://127.0.0.1:5000"] {
            assert_eq!(addr(invalid, true), Err(RegistryConfigError::Addr(invalid.into())));
        }
    }
}
