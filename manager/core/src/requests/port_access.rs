//! Decides which of a service's ports are filtered.

use super::service::ServiceError;
use crate::state::{State, derived::nodes::name_of, filters_ports};
use proto::model::{
    HostIp, Name, PublishedPort, ServiceSpec, StackSpec,
    port_access::{EVERYONE, parse_list},
};
use std::collections::BTreeSet;

/// Filters the ports that have an allow list or are private by default. One that is open in the `present` spec stays so, unless
/// the request closes it.
pub(super) fn resolve(
    state: &State,
    present: Option<&ServiceSpec>,
    spec: &mut ServiceSpec,
) -> Result<(), ServiceError> {
    let (lists, has_route) = (spec.allowed_clients()?, spec.is_routed());
    if !state.has_private_defaults() && lists.values().any(|list| Ok(list) != parse_list(EVERYONE).as_ref()) {
        return Err(ServiceError::AllowNeedsUpgrade);
    }
    for port in &mut spec.ports {
        let stays_open = !port.is_filtered && present.is_some_and(|it| it.ports.contains(port));
        let is_private = port.is_private_by_default(has_route) && !stays_open;
        port.is_filtered =
            state.has_private_defaults() && (is_private || lists.contains_key(&port.target.get()));
    }
    if needs_current_nodes(spec)
        && present.is_none_or(|it| it.ports != spec.ports)
        && let Some(node) = state
            .nodes()
            .find(|node| node.description.as_ref().is_some_and(|it| !filters_ports(it.feature_level)))
    {
        return Err(ServiceError::PortsNeedUpgrade(name_of(node)));
    }
    Ok(())
}

/// Returns whether an older node would publish a port to other clients, or at other addresses, than the spec has.
fn needs_current_nodes(spec: &ServiceSpec) -> bool {
    let mut numbers = BTreeSet::new();
    spec.ports.iter().any(|port| {
        port.is_filtered
            || port.host_ip == Some(HostIp::IPV6_LOOPBACK)
            || !numbers.insert((port.protocol, port.published, port.target))
    })
}

/// Returns a service whose ports a node of this feature level must not publish, which therefore cannot join.
pub fn exposed_by(state: &State, feature_level: u32) -> Option<&Name> {
    let services = state.services().take_while(|_| !filters_ports(feature_level));
    services.map(|it| &*it.spec).find(|spec| needs_current_nodes(spec)).map(|spec| &spec.name)
}

/// Makes a deployment close the open ports that are private by default.
pub fn close(state: &State, stack: &mut StackSpec) {
    for spec in stack.services.iter_mut().map(|one| &mut one.spec) {
        // The routes from Traefik's labels are not in the request.
        let has_route =
            spec.is_routed() || state.service_named(&spec.name).is_some_and(|it| it.spec.is_routed());
        for port in &mut spec.ports {
            port.is_filtered = state.has_private_defaults() && port.is_private_by_default(has_route);
        }
    }
}

/// Returns the ports that an update closes, although it changes neither them nor their allow lists.
pub(crate) fn closing<'a>(
    before: &'a ServiceSpec,
    after: &'a ServiceSpec,
) -> impl Iterator<Item = &'a PublishedPort> {
    let lists = after.allowed_clients().unwrap_or_default();
    after.ports.iter().filter(move |port| {
        port.is_filtered
            && !lists.contains_key(&port.target.get())
            && before.ports.contains(&PublishedPort { is_filtered: false, ..**port })
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{TestHarness, service};
    use proto::model::PortProtocol;

    fn database(allow: Option<&str>) -> ServiceSpec {
        let (mut spec, port) = (service("db").build(), 5432.try_into().unwrap());
        spec.ports.push(PublishedPort::ingress(PortProtocol::Tcp, port, port));
        spec.labels.extend(allow.map(|list| ("shoal.allow.5432".to_owned(), list.to_owned())));
        spec
    }

    fn resolved(
        state: &State,
        present: Option<&ServiceSpec>,
        mut spec: ServiceSpec,
    ) -> Result<ServiceSpec, ServiceError> {
        resolve(state, present, &mut spec).map(|()| spec)
    }

    #[test]
    fn a_new_port_is_private_and_an_open_one_closes_only_on_request() {
        let (state, open) = (TestHarness::new().state, database(None));
        let private = resolved(&state, None, open.clone()).unwrap();
        assert!(private.ports[0].is_filtered);
        // A client of the Docker API does not send the flag back.
        assert_eq!(resolved(&state, Some(&private), open.clone()).unwrap(), private);
        assert_eq!(resolved(&state, Some(&open), open.clone()).unwrap(), open);
        assert_eq!(resolved(&state, Some(&open), private.clone()).unwrap(), private);
        assert_eq!(closing(&open, &private).count(), 1);
        let listed = resolved(&state, Some(&open), database(Some("192.0.2.7"))).unwrap();
        assert!(listed.ports[0].is_filtered && closing(&open, &listed).count() == 0);
    }

    #[test]
    fn no_older_node_publishes_a_private_port() {
        let mut harness = TestHarness::new();
        harness.settle();
        let node = harness.add(crate::testing::node(1));
        let private = resolved(&harness.state, None, database(None)).unwrap();
        harness.edit_node(node, |it| it.description.as_mut().unwrap().feature_level = 14);
        assert!(matches!(
            resolved(&harness.state, None, database(None)),
            Err(ServiceError::PortsNeedUpgrade(_))
        ));
        assert!(resolved(&harness.state, Some(&private), database(None)).is_ok());
        assert_eq!(exposed_by(&harness.state, 14), None);
        harness.edit_node(node, |it| it.description.as_mut().unwrap().feature_level = 15);
        let db = harness.create(service("db"));
        harness.update(db, |spec| spec.ports.clone_from(&private.ports));
        harness.edit_node(node, |it| it.description.as_mut().unwrap().feature_level = 14);
        assert_eq!([14, 15].map(|level| exposed_by(&harness.state, level)), [Some(&private.name), None]);
    }

    #[test]
    fn a_list_that_would_protect_nothing_is_rejected() {
        let mut harness = TestHarness::new();
        let misnamed = ServiceSpec { ports: Vec::new(), ..database(Some("nodes")) };
        assert!(matches!(resolved(&harness.state, None, misnamed), Err(ServiceError::Allow(_))));
        harness.edit_cluster(|it| it.feature_level = 14);
        assert!(matches!(
            resolved(&harness.state, None, database(Some("nodes"))),
            Err(ServiceError::AllowNeedsUpgrade)
        ));
        assert!(!resolved(&harness.state, None, database(Some(EVERYONE))).unwrap().ports[0].is_filtered);
    }
}
