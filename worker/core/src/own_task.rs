//! Containers that people run on one node, beside the services: what they may ask for, and the task that each of them is here.

use proto::model::{
    Alias, DesiredState, GenericResources, NetworkAddress, NodeId, PortMode, PortProtocol, PortTraffic,
    Problems, PublishedPort, ServiceId, ServiceSpec, SlotKey, Task, TaskConnection, TaskExtras, TaskId,
    TaskNetwork, TaskState, TaskStatus, Timestamp,
};
use std::{collections::BTreeSet, num::NonZeroU16, ops::RangeInclusive, sync::Arc};

/// The ports that containers get whose people name none, as docker has it.
pub const CHOSEN_PORTS: RangeInclusive<u16> = 32768..=60999;

/// What a container has in one network of the cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Joined {
    /// Its address there.
    pub address: NetworkAddress,
    /// Its names there beside its own.
    pub aliases: BTreeSet<Alias>,
}

/// Refuses what only services can have.
pub fn check(spec: &ServiceSpec) -> Result<(), Problems> {
    let mut problems = Problems::default();
    let container = &spec.task.container;
    let theirs = [
        ("--secret", !container.secrets.is_empty(), "secrets"),
        ("--config", !container.configs.is_empty(), "configs"),
        ("--generic-resource", !spec.task.generic.is_empty(), "generic resources"),
    ];
    if spec.task.network != TaskNetwork::Node && !spec.ports.is_empty() {
        problems
            .add("--publish", "only containers in the network `bridge` can publish ports: omit the option");
    }
    for (option, _, what) in theirs.into_iter().filter(|(_, is_asked, _)| *is_asked) {
        let why = format!(
            "{what} are only supported for services: use `shoal service create` or `shoal job run` instead"
        );
        problems.add(option, why);
    }
    problems.finish(())
}

/// Publishes all ports on the node itself. Those without a number get one that is free; `None` if there is none left.
pub fn publish(
    ports: Vec<PublishedPort>,
    is_free: impl Fn(PortProtocol, NonZeroU16) -> bool,
) -> Option<Vec<PublishedPort>> {
    let mut left = CHOSEN_PORTS.filter_map(NonZeroU16::new);
    let publish = |port: PublishedPort| {
        let published = port.published.or_else(|| left.find(|number| is_free(port.protocol, *number)))?;
        let (mode, traffic) = (PortMode::Host, PortTraffic::default());
        Some(PublishedPort { published: Some(published), mode, traffic, ..port })
    };
    ports.into_iter().map(publish).collect()
}

/// The task of a container on a node, to be prepared and not yet started. `joined` are the networks of the cluster that it is
/// in, `devices` those that it has of the node.
pub fn task(
    (id, node): (TaskId, NodeId),
    spec: ServiceSpec,
    joined: Vec<Joined>,
    devices: GenericResources,
    created_at: Timestamp,
) -> Task {
    // What it is prepared with it has when it runs.
    let version = u64::from(!joined.is_empty());
    let connection = |joined: &Joined| TaskConnection {
        network: joined.address.network,
        aliases: joined.aliases.clone(),
        version,
        leaving: false,
    };
    let connections = joined.iter().map(connection).collect();
    Task {
        id,
        version: 0,
        created_at,
        // There is no service; texts with {{.Service.ID}} in them still need something of their own.
        service: ServiceId::from_bits(id.bits()),
        slot: SlotKey::Replica(1),
        spec: Arc::new(spec),
        task_version: 0,
        node: Some(node),
        desired: DesiredState::Ready,
        status: TaskStatus {
            state: TaskState::Assigned,
            connections_version: version,
            ..TaskStatus::new(created_at)
        },
        addresses: joined.iter().map(|joined| joined.address).collect(),
        unusual: TaskExtras { connections, generic: devices.into(), ..TaskExtras::default() }.into(),
    }
}

/// Whether a task is a container of the node's own.
pub fn is_own(task: &Task) -> bool {
    task.service.bits() == task.id.bits()
}

/// Whether a container was made and nobody has started it yet.
pub fn is_made_only(task: &Task) -> bool {
    task.desired < DesiredState::Running && !task.status.state.is_terminal()
}

/// Finds a container by its name, its id or the beginning of that. A name counts first.
pub fn find<'a>(own: impl Iterator<Item = &'a Task> + Clone, wanted: &str) -> Result<&'a Task, FindError> {
    let missing = || FindError::Missing(wanted.to_owned());
    let named = own.clone().find(|task| task.spec.name.as_str() == wanted);
    if let Some(task) = named {
        return Ok(task);
    }
    let mut begin = own.filter(|task| !wanted.is_empty() && task.id.to_string().starts_with(wanted));
    let found = begin.next().ok_or_else(missing)?;
    match begin.next() {
        None => Ok(found),
        Some(_) => Err(FindError::Several(wanted.to_owned())),
    }
}

/// Why a text names no container of the node's own.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum FindError {
    /// There is none.
    #[error(
        "no such container: {0}; `shoal ps -a` lists this node's containers; use `shoal service` for service tasks"
    )]
    Missing(String),
    /// More than one id begins like this.
    #[error("container ID prefix {0} is ambiguous: use a longer prefix")]
    Several(String),
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::testing;

    fn named(bits: u128, name: &str) -> Task {
        let spec = ServiceSpec {
            name: name.parse().unwrap(),
            ..testing::sample(testing::task()).spec.as_ref().clone()
        };
        let (id, node) = (TaskId::from_bits(bits), NodeId::from_bits(1));
        task((id, node), spec, Vec::new(), GenericResources::new(), Timestamp(5))
    }

    #[test]
    fn a_container_is_found_by_its_name_before_an_id_that_begins_so() {
        let (one, other) = (named(1, "web"), named(2, "db"));
        let own = [one.clone(), other];
        assert_eq!(find(own.iter(), "web"), Ok(&own[0]));
        assert_eq!(find(own.iter(), &one.id.to_string()), Ok(&own[0]));
        assert_eq!(find(own.iter(), "w"), Err(FindError::Missing("w".into())));
        assert_eq!(find(own.iter(), ""), Err(FindError::Missing(String::new())));
        let common = &one.id.to_string()[..8];
        assert_eq!(find(own.iter(), common), Err(FindError::Several(common.into())));
        let own = [one, named(3, common)];
        assert_eq!(find(own.iter(), common), Ok(&own[1]));
    }

    #[test]
    fn a_container_is_only_made_until_it_is_started_or_can_not_be() {
        let made = named(1, "web");
        let started = Task { desired: DesiredState::Running, ..made.clone() };
        let failed = TaskStatus { state: TaskState::Rejected, ..made.status.clone() };
        let failed = Task { status: failed, ..made.clone() };
        assert_eq!([&made, &started, &failed].map(is_made_only), [true, false, false]);
    }

    #[test]
    fn ports_are_published_on_the_node_and_chosen_from_those_that_are_free() {
        let port = |published| PublishedPort {
            protocol: PortProtocol::Tcp,
            published: NonZeroU16::new(published),
            target: NonZeroU16::MIN,
            mode: PortMode::Ingress,
            host_ip: None,
            traffic: PortTraffic::default(),
        };
        let is_free = |_, port: NonZeroU16| port.get() != 32768;
        let published = publish(vec![port(0), port(80), port(0)], is_free).unwrap();
        let published: Vec<_> =
            published.iter().map(|port| (port.mode, port.published.unwrap().get())).collect();
        let on_node = |port| (PortMode::Host, port);
        assert_eq!(published, [on_node(32769), on_node(80), on_node(32770)]);
        assert_eq!(publish(vec![port(0)], |_, _| false), None);
    }
}
