//! Standalone containers: the options that they may have, their ports, and the task that represents each of them.

use proto::model::{
    Alias, DesiredState, GenericResources, NetworkAddress, NodeId, PortProtocol, Problems, PublishedPort,
    ServiceId, ServiceSpec, SlotKey, Task, TaskConnection, TaskExtras, TaskId, TaskState, TaskStatus,
    Timestamp, field_path as field, standalone::parse_exposed_port,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    num::NonZeroU16,
    ops::RangeInclusive,
    sync::Arc,
};

/// The range of ephemeral host ports, as in Docker.
pub const CHOSEN_PORTS: RangeInclusive<u16> = 32768..=60999;

/// What a container has in one network of the cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Joined {
    /// Its address there.
    pub address: NetworkAddress,
    /// Its names there beside its own.
    pub aliases: BTreeSet<Alias>,
}

/// Rejects what only services can have.
pub fn check(spec: &ServiceSpec) -> Result<(), Problems> {
    let mut problems = Problems::default();
    let container = &spec.task.container;
    let theirs = [
        (field::SECRET, !container.secrets.is_empty(), "secrets"),
        (field::CONFIG, !container.configs.is_empty(), "configs"),
        (field::GENERIC_RESOURCE, !spec.task.generic.is_empty(), "generic resources"),
        (field::ROUTE, !spec.routes.is_empty(), "routes"),
        (field::POST_START, !container.post_start.is_empty(), "hooks"),
        (field::PRE_STOP, !container.pre_stop.is_empty(), "hooks"),
        (field::FOLLOWS, spec.task.follows.is_some(), "owners"),
    ];
    for (option, _, what) in theirs.into_iter().filter(|(_, is_asked, _)| *is_asked) {
        let why = format!(
            "{what} are only supported for services: use `shoal service create` or `shoal job run` instead"
        );
        problems.add(option, why);
    }
    if spec.task.edge {
        problems
            .add("edge", "cannot create an edge proxy: the cluster runs them while a service has a route");
    }
    problems.finish(())
}

/// Adds an ephemeral port for each exposed port that is not published yet. Malformed entries of an image are skipped.
pub fn publish_exposed<'a>(ports: &mut Vec<PublishedPort>, exposed: impl Iterator<Item = &'a str>) {
    for (target, protocol) in exposed.filter_map(parse_exposed_port) {
        if !ports.iter().any(|port| (port.target, port.protocol) == (target, protocol)) {
            ports.push(PublishedPort { published: None, ..PublishedPort::host(protocol, target, target) });
        }
    }
}

/// Assigns a free host port to each ephemeral port, from its entry in `ranges` or else from [`CHOSEN_PORTS`]. The error is a
/// range without a free port.
pub fn publish(
    mut ports: Vec<PublishedPort>,
    ranges: &BTreeMap<String, RangeInclusive<u16>>,
    is_free: impl Fn(PortProtocol, NonZeroU16) -> bool,
) -> Result<Vec<PublishedPort>, RangeInclusive<u16>> {
    let mut used: BTreeSet<_> =
        ports.iter().filter_map(|port| Some((port.protocol, port.published?))).collect();
    for port in ports.iter_mut().filter(|port| port.published.is_none()) {
        let protocol = port.protocol;
        let range = ranges.get(&format!("{}/{protocol}", port.target)).cloned().unwrap_or(CHOSEN_PORTS);
        let mut numbers = range.clone().filter_map(NonZeroU16::new);
        let free = numbers.find(|number| used.insert((protocol, *number)) && is_free(protocol, *number));
        port.published = Some(free.ok_or(range)?);
    }
    Ok(ports)
}

/// Returns the task of a created container. `joined` are its cluster networks, and `devices` the node's devices that it uses.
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
            state: TaskState::Ready,
            connections_version: version,
            ..TaskStatus::new(created_at)
        },
        addresses: joined.iter().map(|joined| joined.address).collect(),
        unusual: TaskExtras { connections, generic: devices.into(), ..TaskExtras::default() }.into(),
    }
}

/// Returns the task for the run after the one in `previous`, with the ports and networks that were assigned for it.
pub fn next_run(
    previous: &Task,
    node: NodeId,
    ports: Vec<PublishedPort>,
    joined: Vec<Joined>,
    now: Timestamp,
) -> Task {
    let spec = ServiceSpec { ports, ..previous.spec.as_ref().clone() };
    let mut next = task((previous.id, node), spec, joined, GenericResources::new(), previous.created_at);
    next.unusual.generic = previous.generic.clone();
    (next.task_version, next.desired) = (run_number(previous) + 1, DesiredState::Running);
    (next.status.state, next.status.at) = (TaskState::Assigned, now);
    next
}

/// Returns the number of a standalone container's current run, counted from 1. Older versions left it at zero.
pub fn run_number(task: &Task) -> u64 {
    task.task_version
}

/// Whether a standalone container is starting or running. Only then does it hold addresses and ports.
pub fn is_active(task: &Task) -> bool {
    task.desired >= DesiredState::Running && !task.status.state.is_terminal()
}

/// Whether a task is a standalone container.
pub fn is_own(task: &Task) -> bool {
    task.service.bits() == task.id.bits()
}

/// Whether a container was created and never started.
pub fn is_made_only(task: &Task) -> bool {
    task.desired < DesiredState::Running && !task.status.state.is_terminal()
}

/// Returns the name under which DNS and the managers know a container: its ID, if its name is too long for them.
pub fn dns_name(id: TaskId, name: &proto::model::Name) -> proto::model::Name {
    if name.is_long() { id.to_string().parse().expect("an ID is a valid name") } else { name.clone() }
}

/// Finds a container by its name, or else by its ID or an ID prefix.
pub fn find<'a>(own: impl Iterator<Item = &'a Task> + Clone, wanted: &str) -> Result<&'a Task, FindError> {
    let missing = || FindError::Missing(wanted.to_owned());
    let named = own.clone().find(|task| task.spec.name.as_str() == wanted);
    if let Some(task) = named {
        return Ok(task);
    }
    let prefix = proto::container_id::task_id(wanted);
    let mut begin = own.filter(|task| !wanted.is_empty() && task.id.to_string().starts_with(prefix));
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
    fn ephemeral_ports_are_chosen_from_the_free_ones_in_their_range() {
        let assigned = |numbers: &[u16], ranges: &BTreeMap<String, RangeInclusive<u16>>| {
            let any = PublishedPort::host(PortProtocol::Tcp, NonZeroU16::MIN, NonZeroU16::MIN);
            let ports =
                numbers.iter().map(|number| PublishedPort { published: NonZeroU16::new(*number), ..any });
            let ports = publish(ports.collect(), ranges, |_, port| port.get() != 32768);
            ports.map(|ports| ports.iter().map(|port| port.published.unwrap().get()).collect::<Vec<_>>())
        };
        assert_eq!(assigned(&[0, 32770, 0], &BTreeMap::new()), Ok(vec![32769, 32770, 32771]));
        let ranges = BTreeMap::from([("1/tcp".to_owned(), 80..=81)]);
        assert_eq!(assigned(&[0, 0], &ranges), Ok(vec![80, 81]));
        assert_eq!(assigned(&[0, 0, 0], &ranges), Err(80..=81));
    }

    #[test]
    fn publish_all_adds_each_exposed_port_that_is_not_published() {
        let number = |port| NonZeroU16::new(port).unwrap();
        let mut ports = vec![PublishedPort::host(PortProtocol::Tcp, number(8080), number(80))];
        publish_exposed(&mut ports, ["80/tcp", "80/udp", "443", "443/tcp", "x"].into_iter());
        let ports: Vec<String> = ports.iter().map(ToString::to_string).collect();
        assert_eq!(ports, ["*:8080->80/tcp", "*->80/udp", "*->443/tcp"]);
    }
}
