//! Index of the services that have routes, by host.

use super::{Map, Set, State};
use proto::{
    model::{BuiltinServer, BuiltinSite, HostPattern, Service, ServiceId},
    traefik::defines_middlewares,
};
use std::{collections::BTreeSet, sync::Arc};

/// The services with routes, except those that are being removed.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct RouteIndex {
    /// Services with routes in their spec or in the previous one.
    recent: Set<ServiceId>,
    /// The services that have a route on each host. No set is empty.
    hosts: Map<HostPattern, Set<ServiceId>>,
}

impl State {
    /// Returns whether there is any route, or a built-in site.
    pub fn has_sites(&self) -> bool {
        !self.routes.hosts.is_empty() || self.builtin_sites().next().is_some()
    }

    /// Returns the built-in servers that have a site.
    pub fn builtin_sites(&self) -> impl Iterator<Item = (BuiltinServer, &BuiltinSite)> {
        self.cluster().into_iter().flat_map(|cluster| cluster.spec.edge.builtin_sites())
    }

    /// Returns the services that have routes, by ID.
    pub fn services_with_routes(&self) -> impl Iterator<Item = &Arc<Service>> {
        self.services_with_recent_routes().filter(|service| !service.spec.routes.is_empty())
    }

    /// Returns the services that have routes, or would after a rollback, by ID.
    pub(crate) fn services_with_recent_routes(&self) -> impl Iterator<Item = &Arc<Service>> {
        self.routes.recent.iter().filter_map(|&id| self.service(id))
    }

    /// Returns the hosts of all routes, sorted. Those of built-in sites are not among them.
    pub fn route_hosts(&self) -> impl Iterator<Item = &HostPattern> {
        self.routes.hosts.keys()
    }

    /// Returns the services that have a route with exactly this host, by ID.
    pub fn services_on_host<'a>(
        &'a self,
        host: &HostPattern,
    ) -> impl Iterator<Item = &'a Arc<Service>> + use<'a> {
        let ids = self.routes.hosts.get(host).into_iter().flat_map(Set::iter);
        ids.filter_map(|&id| self.service(id))
    }

    /// Updates the index for a service that is created, replaced or deleted.
    pub(super) fn index_routes(&mut self, before: Option<&Service>, after: Option<&Service>) {
        if before.into_iter().chain(after).any(|service| defines_middlewares(&service.spec)) {
            self.touch_sites();
        }
        let [before, after] = [before, after].map(|service| service.filter(|it| has_recent_routes(it)));
        let Some(id) = before.or(after).map(|service| service.id) else { return };
        self.touch_sites();
        match after {
            Some(_) => self.routes.recent.insert_mut(id),
            None => _ = self.routes.recent.remove_mut(&id),
        }
        let (old, new) = (hosts_of(before), hosts_of(after));
        for &host in old.difference(&new) {
            let Some(services) = self.routes.hosts.get_mut(host) else { continue };
            services.remove_mut(&id);
            if services.is_empty() {
                self.routes.hosts.remove_mut(host);
            }
        }
        for &host in new.difference(&old) {
            self.routes.hosts.change_or_default(host.clone(), |services| services.insert_mut(id));
        }
    }
}

fn has_recent_routes(service: &Service) -> bool {
    let had_routes = service.previous.as_ref().is_some_and(|previous| !previous.spec.routes.is_empty());
    !service.removing && (had_routes || !service.spec.routes.is_empty())
}

fn hosts_of(service: Option<&Service>) -> BTreeSet<&HostPattern> {
    service.into_iter().flat_map(|service| &service.spec.routes).map(|route| &route.host).collect()
}

#[cfg(test)]
mod tests {
    use crate::{
        state::State,
        testing::{TestHarness, route, service},
    };

    fn hosts(state: &State) -> Vec<String> {
        assert_eq!(&State::from_image(state.to_image()).unwrap(), state);
        state.route_hosts().map(|host| format!("{host} {}", state.services_on_host(host).count())).collect()
    }

    #[test]
    fn the_index_follows_updates_and_removals() {
        let mut harness = TestHarness::new();
        let web = harness.create(service("web").of_stack("shop").route("b.test", 80).route("b.test/x", 81));
        let api = harness.create(service("api").of_stack("shop").route("b.test/api", 80));
        assert_eq!(hosts(&harness.state), ["b.test 2"]);
        harness.update(web, |spec| spec.routes = vec![route("a.test", 80)]);
        assert_eq!(hosts(&harness.state), ["a.test 1", "b.test 1"]);
        harness.remove(api);
        assert_eq!(hosts(&harness.state), ["a.test 1"]);
        harness.update(web, |spec| spec.routes.clear());
        assert!(hosts(&harness.state).is_empty() && !harness.state.has_sites());
        assert_eq!(harness.state.services_with_routes().count(), 0);
        assert_eq!(harness.state.services_with_recent_routes().count(), 1);
    }

    #[test]
    fn only_inputs_of_sites_count_as_their_change() {
        let mut harness = TestHarness::new();
        let before = harness.state.sites_changed_at();
        harness.create(service("db"));
        harness.add_secret("password", "hunter2");
        harness.edit_cluster(|cluster| cluster.spec.task_history_limit += 1);
        assert_eq!(harness.state.sites_changed_at(), before);
        harness.create(service("web").route("shop.test", 80));
        assert_eq!(harness.state.sites_changed_at(), harness.state.version());
        harness.add_secret("chain", "PEM");
        assert_eq!(harness.state.sites_changed_at(), harness.state.version());
        harness.edit_cluster(|cluster| cluster.spec.edge.acme.email = Some("ops@shop.test".into()));
        assert_eq!(harness.state.sites_changed_at(), harness.state.version());
    }
}
