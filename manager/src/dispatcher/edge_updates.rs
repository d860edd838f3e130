//! The messages that bring one node's proxies from the configuration that they have to the newest one.

use manager_core::routes::{EdgeConfig, EdgeDelta};
use prost::Message;
use proto::wire::{self, EdgeUpdate};
use std::sync::Arc;

/// The size of the sites and services in one message, unless a single site is larger.
const MESSAGE_BYTES: usize = 1 << 20;

/// The configuration that a session has sent.
#[derive(Default)]
pub(super) struct SentEdge {
    /// `None` while the node has no proxy.
    config: Option<EdgeConfig>,
    routed: Arc<Vec<String>>,
}

impl SentEdge {
    /// Returns the messages for a configuration, and records it as sent.
    pub fn update(&mut self, config: EdgeConfig) -> Vec<EdgeUpdate> {
        let full = self.config.is_none();
        let delta = match &self.config {
            Some(sent) if sent.version() == config.version() => None,
            Some(sent) => Some(config.since(sent)),
            None => Some(config.since(&EdgeConfig::default())),
        };
        if delta.as_ref().is_some_and(|it| !it.put_services.is_empty() || !it.remove_services.is_empty()) {
            self.routed = Arc::new(config.services().map(|service| service.id.to_string()).collect());
        }
        let messages = delta.map(|delta| messages(&config, &delta, full)).unwrap_or_default();
        self.config = Some(config);
        messages
    }

    /// Returns the message that makes a node without a proxy drop the configuration and its private keys; `None` if it has none.
    pub fn withdraw(&mut self) -> Option<EdgeUpdate> {
        self.config.take()?;
        self.routed = Arc::default();
        Some(EdgeUpdate { full: true, options: Some(wire::EdgeOptions::default()), ..EdgeUpdate::default() })
    }

    /// Returns the IDs of the services to which the node's proxies send requests.
    pub fn routed_services(&self) -> &Arc<Vec<String>> {
        &self.routed
    }
}

/// The parts of one change.
struct Parts {
    /// The fields that all parts have in common.
    template: EdgeUpdate,
    complete: Vec<EdgeUpdate>,
    last: EdgeUpdate,
    last_bytes: usize,
}

fn messages(config: &EdgeConfig, delta: &EdgeDelta, full: bool) -> Vec<EdgeUpdate> {
    let options = Some(wire::EdgeOptions::from(config.options()));
    let template = EdgeUpdate { version: config.version(), options, ..EdgeUpdate::default() };
    let last = EdgeUpdate { full, ..template.clone() };
    let mut parts = Parts { template, complete: Vec::new(), last, last_bytes: 0 };
    for host in delta.remove_sites.iter().map(ToString::to_string) {
        parts.with_room(host.len()).remove_sites.push(host);
    }
    for id in delta.remove_services.iter().map(ToString::to_string) {
        parts.with_room(id.len()).remove_services.push(id);
    }
    for service in delta.put_services.iter().map(|service| wire::EdgeService::from(&**service)) {
        parts.with_room(service.encoded_len()).put_services.push(service);
    }
    for site in delta.put_sites.iter().map(|site| wire::EdgeSite::from(&**site)) {
        parts.with_room(site.encoded_len()).put_sites.push(site);
    }
    parts.complete.push(parts.last);
    parts.complete
}

impl Parts {
    /// Returns the part for an item of that size.
    fn with_room(&mut self, bytes: usize) -> &mut EdgeUpdate {
        if self.last_bytes > 0 && self.last_bytes + bytes > MESSAGE_BYTES {
            let filled = std::mem::replace(&mut self.last, self.template.clone());
            self.complete.push(EdgeUpdate { more: true, ..filled });
            self.last_bytes = 0;
        }
        self.last_bytes += bytes;
        &mut self.last
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use manager_core::testing::{TestHarness, service};
    use proto::model::{EdgeSite, KeyedChain};

    fn hosts(update: &EdgeUpdate) -> Vec<&str> {
        update.put_sites.iter().map(|site| site.host.as_str()).collect()
    }

    #[test]
    fn a_node_gets_everything_then_changes_and_an_empty_configuration_when_its_proxy_has_ended() {
        let (mut harness, mut sent) = (TestHarness::new(), SentEdge::default());
        assert_eq!(sent.withdraw(), None);
        let shop = harness.create(service("shop").route("shop.test", 8000));
        let config = EdgeConfig::default().next(&harness.state);
        let first = sent.update(config.clone()).remove(0);
        assert_eq!((first.full, first.more, hosts(&first)), (true, false, vec!["shop.test"]));
        assert!(sent.update(config.clone()).is_empty());

        harness.remove(shop);
        let blog = harness.create(service("blog").route("blog.test", 8000));
        let config = config.next(&harness.state);
        let delta = sent.update(config.clone()).remove(0);
        assert_eq!((delta.full, delta.version, hosts(&delta)), (false, config.version(), vec!["blog.test"]));
        assert_eq!(delta.remove_sites, ["shop.test"]);
        assert_eq!(**sent.routed_services(), [blog.to_string()]);

        let empty = sent.withdraw().unwrap();
        assert!(empty.full && empty.put_sites.is_empty() && sent.routed_services().is_empty());
        assert!(sent.update(config)[0].full);
    }

    #[test]
    fn a_large_change_is_split_between_sites() {
        let site = |(name, kib): (&str, usize)| {
            let certificate = Some(KeyedChain { chain_pem: "c".repeat(kib << 10), key_pem: String::new() });
            Arc::new(EdgeSite {
                host: name.parse().unwrap(),
                routes: Vec::new(),
                certificate,
                challenge: None,
            })
        };
        let put_sites = [("a", 2000), ("b", 400), ("c", 400), ("d", 400)].map(site).to_vec();
        let parts = messages(&EdgeConfig::default(), &EdgeDelta { put_sites, ..EdgeDelta::default() }, true);
        let parts: Vec<_> = parts.iter().map(|part| (part.full, part.more, hosts(part))).collect();
        assert_eq!(
            parts,
            [(true, true, vec!["a"]), (false, true, vec!["b", "c"]), (false, false, vec!["d"])]
        );
    }
}
