//! Access to a cluster with `SHOAL_HOST` and `SHOAL_TOKEN`, which stores nothing on disk.

use crate::{
    certify::{self, CertifyError},
    contexts::Context,
};
use std::fmt;

/// The addresses of managers, and a user's token.
#[derive(Clone, PartialEq, Eq)]
pub struct TokenLogin {
    /// `HOST:PORT` of managers, tried in this order.
    pub hosts: Vec<String>,
    token: String,
}

impl TokenLogin {
    /// Returns a login if there is a token and `hosts` is `HOST[:PORT],...`. An address with a scheme is a daemon's.
    pub fn new(hosts: &str, token: &str) -> Option<Self> {
        let hosts = hosts.split(',').map(|host| pki::transport::manager_addr(host.trim()).ok());
        let login = Self { hosts: hosts.collect::<Option<_>>()?, token: token.trim().to_owned() };
        (!login.token.is_empty()).then_some(login)
    }

    /// Exchanges the token for a context that exists only in memory.
    pub async fn context(&self) -> Result<Context, CertifyError> {
        let name = "SHOAL_TOKEN".parse().expect("the name is valid");
        certify::enrol(name, self.hosts.clone(), &self.token).await
    }
}

impl fmt::Debug for TokenLogin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TokenLogin").field("hosts", &self.hosts).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_applies_only_to_addresses_of_managers() {
        let login = TokenLogin::new("m1, m2:4000", "hidden\n").unwrap();
        assert_eq!(login.hosts, ["m1:2377", "m2:4000"]);
        assert!(login.token == "hidden" && !format!("{login:?}").contains("hidden"));
        for daemon in ["unix:///run/x.sock", "ssh://m1", "tcp://m1:2376", "/run/x.sock"] {
            assert_eq!(TokenLogin::new(daemon, "hidden"), None, "{daemon}");
        }
        assert_eq!(TokenLogin::new("m1", ""), None);
    }
}
