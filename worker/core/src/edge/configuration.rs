//! The proxies' configuration as the agent relays it: assembled from the leader's updates, and sent to each proxy as deltas.
//!
//! The agent keeps the wire messages and does not validate their content; the proxies do.

use proto::wire::{EdgeOptions, EdgeService, EdgeSite, EdgeUpdate};
use std::{collections::BTreeMap, mem, sync::Arc};

/// A complete configuration. It has private keys, and is never written to disk.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Configuration {
    version: u64,
    options: Option<EdgeOptions>,
    sites: BTreeMap<String, Arc<EdgeSite>>,
    services: BTreeMap<String, EdgeService>,
}

/// Assembles the updates of one session.
#[derive(Debug, Default)]
pub struct Assembler(Option<Arc<Configuration>>);

/// Error for a session whose first update is a delta.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("received a change of the proxies' configuration before its full state")]
pub struct NoFullUpdate;

impl Assembler {
    /// Applies one message. Returns the configuration if the message completes a change.
    pub fn apply(&mut self, update: EdgeUpdate) -> Result<Option<Arc<Configuration>>, NoFullUpdate> {
        if update.full {
            self.0 = Some(Arc::default());
        }
        let current = self.0.as_mut().ok_or(NoFullUpdate)?;
        let next = Arc::make_mut(current);
        (next.version, next.options) = (update.version, update.options);
        for host in &update.remove_sites {
            next.sites.remove(host);
        }
        for id in &update.remove_services {
            next.services.remove(id);
        }
        next.sites.extend(update.put_sites.into_iter().map(|site| (site.host.clone(), Arc::new(site))));
        next.services.extend(update.put_services.into_iter().map(|service| (service.id.clone(), service)));
        Ok((!update.more).then(|| current.clone()))
    }

    /// Returns whether the session has had no update.
    pub fn is_empty(&self) -> bool {
        self.0.is_none()
    }
}

impl Configuration {
    /// Returns the version to acknowledge once the proxies serve it.
    pub fn version(&self) -> u64 {
        self.version
    }

    /// Returns the parts of the change from the configuration that a proxy has; a full one if it has none.
    ///
    /// Each site is in a part of its own, because only a single site is sure to fit a frame.
    pub fn updates<'a>(&'a self, sent: Option<&'a Self>) -> impl Iterator<Item = EdgeUpdate> + Send + 'a {
        let part = move || EdgeUpdate {
            version: self.version,
            options: self.options.clone(),
            ..EdgeUpdate::default()
        };
        let is_new = |site: &&Arc<EdgeSite>| {
            let known = sent.and_then(|sent| sent.sites.get(&site.host));
            known.is_none_or(|known| !Arc::ptr_eq(known, site) && known != *site)
        };
        let sites: Vec<&EdgeSite> = self.sites.values().filter(is_new).map(Arc::as_ref).collect();
        let is_changed =
            |service: &&EdgeService| sent.and_then(|sent| sent.services.get(&service.id)) != Some(*service);
        let last = EdgeUpdate {
            remove_sites: removed(sent.map(|sent| &sent.sites), &self.sites),
            put_services: self.services.values().filter(is_changed).cloned().collect(),
            remove_services: removed(sent.map(|sent| &sent.services), &self.services),
            ..part()
        };
        let mut is_full = sent.is_none();
        sites
            .into_iter()
            .map(move |site| EdgeUpdate { more: true, put_sites: vec![site.clone()], ..part() })
            .chain([last])
            .map(move |update| EdgeUpdate { full: mem::take(&mut is_full), ..update })
    }
}

fn removed<T>(before: Option<&BTreeMap<String, T>>, after: &BTreeMap<String, T>) -> Vec<String> {
    before.into_iter().flat_map(BTreeMap::keys).filter(|key| !after.contains_key(*key)).cloned().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::{collection::btree_map, prelude::*};
    use proto::wire::EdgeChallenge;

    /// Returns a full update with a site and a service for each entry, whose content is the entry's value.
    fn full(version: u64, entries: &BTreeMap<u8, u8>) -> EdgeUpdate {
        let site = |(host, content): (&u8, &u8)| EdgeSite {
            host: format!("{host}.test"),
            challenge: Some(EdgeChallenge { id: content.to_string(), ..EdgeChallenge::default() }),
            ..EdgeSite::default()
        };
        let service = |(id, content): (&u8, &u8)| EdgeService {
            id: id.to_string(),
            name: content.to_string(),
            ..EdgeService::default()
        };
        EdgeUpdate {
            version,
            full: true,
            put_sites: entries.iter().map(site).collect(),
            put_services: entries.iter().map(service).collect(),
            ..EdgeUpdate::default()
        }
    }

    fn configuration(version: u64, entries: &BTreeMap<u8, u8>) -> Arc<Configuration> {
        Assembler::default().apply(full(version, entries)).unwrap().unwrap()
    }

    proptest! {
        #[test]
        fn a_proxy_reaches_each_configuration_with_the_last_part(
            history in proptest::collection::vec(btree_map(0..5u8, 0..2u8, 0..5), 1..5),
        ) {
            let (mut proxy, mut sent) = (Assembler::default(), None::<Arc<Configuration>>);
            for (version, entries) in (1..).zip(&history) {
                let wanted = configuration(version, entries);
                let mut applied: Vec<_> = wanted.updates(sent.as_deref()).map(|part| proxy.apply(part).unwrap()).collect();
                prop_assert_eq!(applied.pop(), Some(Some(wanted.clone())));
                prop_assert!(applied.iter().all(Option::is_none));
                sent = Some(wanted);
            }
        }
    }

    #[test]
    fn the_full_update_of_a_new_session_reaches_a_proxy_as_a_delta() {
        let entries = BTreeMap::from([(1, 1), (2, 2)]);
        let (before, after) = (configuration(1, &entries), configuration(2, &entries));
        let parts: Vec<_> = after.updates(Some(&*before)).collect();
        assert_eq!(parts, [EdgeUpdate { version: 2, ..EdgeUpdate::default() }]);
    }

    #[test]
    fn a_session_must_start_with_a_full_update() {
        assert_eq!(Assembler::default().apply(EdgeUpdate::default()), Err(NoFullUpdate));
    }
}
