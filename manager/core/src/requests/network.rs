//! Creating and removing networks.

use crate::{
    ipam::{self, IpamError},
    networks,
    state::{Change, Expect, IpamOwner, ObjectId, State, Transaction, derived::services::uses_network},
};
use proto::model::{
    AttachedContainer, EncryptionStage, Network, NetworkId, NetworkSpec, ParentLink, Task, Timestamp,
};

/// Says why a network can't be made or removed as asked.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NetworkError {
    /// Another network has the name.
    #[error("name `{0}` is already in use by another network: choose another one")]
    NameTaken(String),
    /// There is one ingress network.
    #[error(
        "network `{0}` is already the ingress network, and only one is allowed: omit --ingress, or remove \
         that network first"
    )]
    IngressTaken(String),
    /// Two networks on one link would be one.
    #[error(
        "parent interface {parent} is already used by network `{name}`, and networks on one interface are \
         not isolated: attach services to that network, or use another interface or a VLAN, such as \
         parent={}.100",
        parent.vlan().map_or(parent.as_str(), |(base, _)| base)
    )]
    ParentTaken {
        /// The link.
        parent: ParentLink,
        /// The network that is on it.
        name: String,
    },
    /// The network asks for encryption, and the cluster's is off.
    #[error(
        "--opt encrypted: encryption is a setting of the whole cluster, and it is off: turn it on with `shoal \
         swarm update --encrypt`"
    )]
    NotEncrypted,
    /// The network asks for encryption, and the cluster is still switching to it.
    #[error(
        "--opt encrypted: the cluster has not finished turning encryption on: see `shoal status`, and try again \
         when it is on"
    )]
    NotEncryptedYet,
    /// It can't have addresses.
    #[error(transparent)]
    Addresses(#[from] IpamError),
    /// Services attach to it.
    #[error(
        "network `{name}` is in use by {}: update or remove them first{}",
        services.join(", "),
        if *may_go_back { " (a service counts as long as it can be rolled back to the network)" } else { "" }
    )]
    InUse {
        /// The network's name.
        name: String,
        /// The services' names.
        services: Vec<String>,
        /// Whether one of them only had it before its last update.
        may_go_back: bool,
    },
    /// Only services that are being removed are left in it.
    #[error("network `{name}` is in use by {} that {} being removed: try again in a moment", services.join(", "), if services.len() == 1 { "is" } else { "are" })]
    HeldByServices {
        /// The network's name.
        name: String,
        /// The services' names.
        services: Vec<String>,
    },
    /// Tasks were connected to it.
    #[error(
        "network `{name}` is in use by {}: disconnect {} first (`shoal network disconnect {name} TASK`)",
        list(tasks), if tasks.len() == 1 { "it" } else { "them" }
    )]
    Connected {
        /// The network's name.
        name: String,
        /// The tasks' names.
        tasks: Vec<String>,
    },
    /// People run containers in it that are of no service.
    #[error(
        "network `{name}` is in use by {}: remove {} there first (`shoal rm --force CONTAINER`)",
        containers.join(", "), if containers.len() == 1 { "it" } else { "them" }
    )]
    HeldByContainers {
        /// The network's name.
        name: String,
        /// The first few containers, with their nodes.
        containers: Vec<String>,
    },
    /// Tasks that have not ended hold addresses in it.
    #[error("network `{name}` is in use by {} that {} being stopped: try again in a moment", list(tasks), if tasks.len() == 1 { "is" } else { "are" })]
    HeldByTasks {
        /// The network's name.
        name: String,
        /// The tasks' names.
        tasks: Vec<String>,
    },
}

/// How many users of a network are named.
const USERS_MAX: usize = 10;

/// The first few tasks by name.
fn list(tasks: &[String]) -> String {
    let named: Vec<String> = tasks.iter().take(USERS_MAX).map(|task| format!("task `{task}`")).collect();
    match tasks.len().saturating_sub(USERS_MAX) {
        0 => named.join(", "),
        more => format!("{} and {more} other tasks", named.join(", ")),
    }
}

/// Creates a network, with addresses of its own.
pub fn create(
    state: &State,
    id: NetworkId,
    spec: NetworkSpec,
    now: Timestamp,
) -> Result<Transaction, NetworkError> {
    create_for(state, id, spec, 0, now)
}

/// Creates a network whose default subnet has at least this many addresses, if a pool is large enough.
pub(super) fn create_for(
    state: &State,
    id: NetworkId,
    spec: NetworkSpec,
    addresses: u64,
    now: Timestamp,
) -> Result<Transaction, NetworkError> {
    if state.network_named(&spec.name).is_some() {
        return Err(NetworkError::NameTaken(spec.name.to_string()));
    }
    if let Some(other) = networks::ingress(state).filter(|_| spec.ingress) {
        return Err(NetworkError::IngressTaken(other.spec.name.to_string()));
    }
    if let Some(parent) = spec.kind.parent()
        && let Some(other) = state.networks().find(|other| other.spec.kind.parent() == Some(parent))
    {
        return Err(NetworkError::ParentTaken { parent: parent.clone(), name: other.spec.name.to_string() });
    }
    let mut expect = vec![Expect { object: ObjectId::Network(id), version: 0 }];
    if spec.encrypted {
        expect.push(expect_encryption(state)?);
    }
    let network = ipam::new_network_for(state, id, spec, addresses, now)?;
    Ok(Transaction { expect, changes: vec![Change::PutNetwork(Box::new(network))] })
}

/// Checks that traffic is encrypted, and returns the expectation that it still is.
fn expect_encryption(state: &State) -> Result<Expect, NetworkError> {
    let cluster = state.cluster().ok_or(NetworkError::NotEncrypted)?;
    match cluster.encryption.ok_or(NetworkError::NotEncrypted)?.stage {
        EncryptionStage::On => Ok(Expect { object: ObjectId::Cluster, version: cluster.version }),
        EncryptionStage::Connecting | EncryptionStage::LoweringMtu => Err(NetworkError::NotEncryptedYet),
    }
}

/// Removes a network that nothing uses.
pub fn remove(state: &State, network: &Network) -> Result<Transaction, NetworkError> {
    let name = network.spec.name.to_string();
    let users: Vec<_> = state.services_in(network.id).collect();
    if !users.is_empty() {
        let may_go_back = users.iter().any(|service| !uses_network(network, &service.spec));
        let services = users.iter().map(|service| format!("service `{}`", service.spec.name)).collect();
        if users.iter().all(|service| service.removing) {
            return Err(NetworkError::HeldByServices { name, services });
        }
        return Err(NetworkError::InUse { name, services, may_go_back });
    }
    if !network.containers.is_empty() {
        let containers = network.containers.values().take(USERS_MAX).map(|it| in_words(state, it)).collect();
        return Err(NetworkError::HeldByContainers { name, containers });
    }
    let (connected, others): (Vec<&Task>, Vec<&Task>) =
        tasks_in(state, network.id).partition(|task| is_connected(task, network.id));
    let names = |tasks: Vec<&Task>| tasks.into_iter().map(Task::name).collect();
    match (connected.is_empty(), others.is_empty()) {
        (false, _) => Err(NetworkError::Connected { name, tasks: names(connected) }),
        (true, false) => Err(NetworkError::HeldByTasks { name, tasks: names(others) }),
        (true, true) => Ok(Transaction::of(vec![Change::DeleteNetwork(network.id)])),
    }
}

fn in_words(state: &State, attached: &AttachedContainer) -> String {
    let node =
        state.words(ObjectId::Node(attached.node)).unwrap_or_else(|| format!("node {}", attached.node));
    format!("container `{}` on {node}", attached.name)
}

/// The tasks that hold an address in a network.
fn tasks_in(state: &State, network: NetworkId) -> impl Iterator<Item = &Task> {
    let task = |holder| match holder {
        IpamOwner::Task(id) => state.task(id).map(AsRef::as_ref),
        IpamOwner::Service(_) | IpamOwner::Node(_) | IpamOwner::Container(_) => None,
    };
    state.held_in(network).filter_map(move |(_, holder)| task(holder))
}

/// The tasks that were connected to a network by hand and are to stay there.
pub fn connected(state: &State, network: NetworkId) -> impl Iterator<Item = &Task> {
    tasks_in(state, network).filter(move |task| is_connected(task, network))
}

fn is_connected(task: &Task, network: NetworkId) -> bool {
    task.is_runnable() && task.connection(network).is_some_and(|connection| !connection.leaving)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{TestHarness, macvlan_in, network_in, network_spec, node, service};
    use proto::model::{Encryption, NetworkKind};

    const NEW: NetworkId = NetworkId::from_bits(99);

    #[test]
    fn a_name_is_given_once() {
        let mut harness = TestHarness::new();
        harness.add_network(network_spec("front"));
        let taken = create(&harness.state, NEW, network_spec("front"), harness.now);
        assert_eq!(taken, Err(NetworkError::NameTaken("front".into())));
    }

    #[test]
    fn an_encrypted_network_needs_encryption_to_be_on() {
        let mut harness = TestHarness::new();
        let created = |harness: &TestHarness| {
            create(&harness.state, NEW, NetworkSpec { encrypted: true, ..network_spec("front") }, harness.now)
        };
        let at = |stage| {
            Change::SetEncryption(Some(Encryption { stage, port: 51820, mtu: None, since: Timestamp(0) }))
        };
        assert_eq!(created(&harness), Err(NetworkError::NotEncrypted));
        harness.change(at(EncryptionStage::Connecting));
        assert_eq!(created(&harness), Err(NetworkError::NotEncryptedYet));
        harness.change(at(EncryptionStage::On));
        let late = created(&harness).unwrap();
        assert!(harness.state.clone().apply(&late).is_ok());
        harness.change(Change::SetEncryption(None));
        assert!(harness.state.apply(&late).is_err());
    }

    #[test]
    fn a_link_of_the_nodes_has_one_network_on_it_and_each_vlan_of_it_one_more() {
        let mut harness = TestHarness::new();
        harness.add_network(macvlan_in("lan", "192.0.2.0/24"));
        let mut other = macvlan_in("other", "198.51.100.0/24");
        let taken = create(&harness.state, NEW, other.clone(), harness.now).unwrap_err().to_string();
        assert!(taken.starts_with("parent interface eth1 is already used by network `lan`"), "{taken}");
        assert!(taken.ends_with("such as parent=eth1.100"), "{taken}");
        let NetworkKind::Macvlan(macvlan) = &mut other.kind else { panic!("it is one") };
        macvlan.parent = "eth1.7".parse().unwrap();
        assert!(create(&harness.state, NEW, other, harness.now).is_ok());
    }

    #[test]
    fn a_removed_networks_number_on_the_wire_is_not_the_next_ones() {
        let mut harness = TestHarness::new();
        let made = |harness: &mut TestHarness| {
            let id = harness.add_network(network_spec("front"));
            let vni = harness.state.network(id).unwrap().vni;
            let removal = remove(&harness.state, harness.state.network(id).unwrap()).unwrap();
            harness.apply(&removal);
            vni
        };
        let settings = Change::PutCluster(Box::new(harness.state.cluster().unwrap().as_ref().clone()));
        let first = made(&mut harness);
        // Settings that were read before do not turn it back.
        harness.change(settings);
        assert_eq!(made(&mut harness), first + 1);
    }

    #[test]
    fn there_is_one_ingress_network_at_a_time_and_it_can_be_replaced_while_nothing_is_published() {
        let mut harness = TestHarness::new();
        harness.add(node(1));
        let wanted = NetworkSpec { ingress: true, mtu: Some(1300), ..network_in("mesh", "10.9.0.0/24") };
        let taken = create(&harness.state, NEW, wanted.clone(), harness.now);
        assert_eq!(taken, Err(NetworkError::IngressTaken("ingress".into())));
        let web = harness.create(service("web").ingress_port(80));
        harness.settle();
        let removal =
            |harness: &TestHarness| remove(&harness.state, networks::ingress(&harness.state).unwrap());
        let refused = removal(&harness).unwrap_err().to_string();
        assert_eq!(refused, "network `ingress` is in use by service `web`: update or remove them first");
        harness.remove(web);
        let leaving = removal(&harness).unwrap_err().to_string();
        assert!(leaving.ends_with("service `web` that is being removed: try again in a moment"), "{leaving}");
        harness.settle();
        let removed = removal(&harness).unwrap();
        harness.apply(&removed);
        assert!(harness.pass().is_empty(), "nobody makes it anew");
        let mesh = harness.add_network(wanted);
        harness.create(service("web").ingress_port(80));
        harness.settle();
        let mesh = harness.state.network(mesh).unwrap();
        assert_eq!((mesh.nodes.len(), mesh.ipv4.subnet.to_string().as_str()), (1, "10.9.0.0/24"));
    }

    #[test]
    fn a_network_is_removed_once_nothing_uses_it_and_till_then_its_users_are_named() {
        let mut harness = TestHarness::new();
        harness.add(node(1));
        let front = harness.add_network(network_spec("front"));
        let web = harness.create(service("web").network(front));
        harness.settle();
        let refusal = |harness: &TestHarness| {
            remove(&harness.state, harness.state.network(front).unwrap()).unwrap_err().to_string()
        };
        assert_eq!(
            refusal(&harness),
            "network `front` is in use by service `web`: update or remove them first"
        );
        harness.update(web, |spec| spec.task.attachments.clear());
        harness.settle();
        assert!(refusal(&harness).contains("rolled back"), "{}", refusal(&harness));
        harness.update_image(web, "app:2");
        harness.settle();
        let removal = remove(&harness.state, harness.state.network(front).unwrap()).unwrap();
        harness.apply(&removal);
        assert!(harness.state.network(front).is_none());
    }
}
