//! Host names of the tasks and standalone containers in one network.

use std::collections::BTreeMap;

use proto::model::{NetworkService, ServiceId};
use rpds::{RedBlackTreeMapSync as Map, RedBlackTreeSetSync as Set};

use crate::oci_spec::standalone::default_hostname;

/// The endpoints of one slot or host name: several during a rolling update, or if replicas share the host name.
#[derive(Debug, Default)]
pub(super) struct Endpoints {
    pub(super) serving: Vec<u32>,
    pub(super) all: Vec<u32>,
}

/// The endpoints of one service, by lower-case host name.
pub(super) type Hostnames = BTreeMap<String, Endpoints>;

/// Collects the host names of a service's tasks.
pub(super) fn hostnames_of(service: &NetworkService) -> Hostnames {
    let mut hostnames = Hostnames::new();
    for (&task, endpoint) in &service.endpoints {
        let name =
            endpoint.hostname.as_deref().map_or_else(|| default_hostname(task), str::to_ascii_lowercase);
        // Before 0.4, the default skipped the ID's first character. Such tasks survive an upgrade.
        let former = endpoint.hostname.is_none().then(|| task.short(12)).filter(|former| *former != name);
        for name in former.into_iter().chain([name]) {
            let endpoints = hostnames.entry(name).or_default();
            endpoints.all.push(endpoint.number);
            if endpoint.serves() {
                endpoints.serving.push(endpoint.number);
            }
        }
    }
    hostnames
}

/// The services that have a task with each host name. Clones share their memory.
#[derive(Debug, Clone)]
pub(super) struct HostnameIndex(Map<String, Set<ServiceId>>);

impl HostnameIndex {
    pub(super) fn new() -> Self {
        Self(Map::new_sync())
    }

    /// Replaces the host names of a service.
    pub(super) fn replace(&mut self, service: ServiceId, old: &Hostnames, new: &Hostnames) {
        for name in old.keys().filter(|name| !new.contains_key(*name)) {
            match self.0.get(name).map(|services| services.remove(&service)) {
                Some(services) if !services.is_empty() => self.0.insert_mut(name.clone(), services),
                Some(_) | None => _ = self.0.remove_mut(name),
            }
        }
        for name in new.keys().filter(|name| !old.contains_key(*name)) {
            let services = self.0.get(name).cloned().unwrap_or_else(Set::new_sync).insert(service);
            self.0.insert_mut(name.clone(), services);
        }
    }

    /// Returns the services that have a task with this lower-case host name.
    pub(super) fn get(&self, name: &str) -> Option<&Set<ServiceId>> {
        self.0.get(name)
    }
}
