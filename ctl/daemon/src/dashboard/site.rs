//! The dashboard's host and cookie key, which every manager derives from the state.

use manager_core::state::State;
use proto::model::HostPattern;
use ring::hmac;

/// The settings that are fixed for the life of a connection.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Site {
    pub host: HostPattern,
    pub cookie_key: [u8; 32],
}

impl Site {
    /// Returns `None` while the dashboard is off.
    pub(super) fn of(state: &State) -> Option<Self> {
        let cluster = state.cluster()?;
        let host = cluster.spec.edge.dashboard.as_ref()?.host.clone();
        // The join token is easy to rotate. The root key, which an external CA may hold instead, never appears in scripts.
        let secret = hmac::Key::new(hmac::HMAC_SHA256, cluster.join_tokens.manager.as_bytes());
        let input = format!("shoal dashboard cookie\0{host}\0{}", cluster.root_ca.key_pem);
        let cookie_key =
            hmac::sign(&secret, input.as_bytes()).as_ref().try_into().expect("SHA-256 has 32 bytes");
        Some(Self { host, cookie_key })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use manager_core::testing::TestHarness;
    use proto::model::{BuiltinSite, Cluster, RouteTls};

    fn site(host: &str) -> Option<BuiltinSite> {
        Some(BuiltinSite { host: host.parse().unwrap(), tls: RouteTls::Auto })
    }

    fn changes_key(edit: fn(&mut Cluster)) -> bool {
        let mut harness = TestHarness::new();
        harness.edit_cluster(|cluster| cluster.spec.edge.dashboard = site("ui.test"));
        let before = Site::of(&harness.state).unwrap().cookie_key;
        harness.edit_cluster(edit);
        Site::of(&harness.state).unwrap().cookie_key != before
    }

    #[test]
    fn the_cookie_key_follows_the_host_and_the_secrets_of_managers() {
        assert!(changes_key(|cluster| cluster.spec.edge.dashboard = site("other.test")));
        assert!(changes_key(|cluster| cluster.join_tokens.manager.push('x')));
        assert!(changes_key(|cluster| cluster.root_ca.key_pem.push('x')));
        assert!(!changes_key(|cluster| cluster.join_tokens.worker.push('x')));
    }
}
