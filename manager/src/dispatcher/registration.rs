//! Taking down what a node says of itself when its agent opens a session.

use crate::{
    caller::Caller,
    clock::{Clock, RandomIds},
    consensus::store::{ProposeError, Store},
    rpc::status::of_propose,
};
use manager_core::{
    networks, routes,
    state::{Change, Expect, ObjectId, Refusal, State, Transaction},
};
use proto::{
    convert::{WireError, check_description},
    feature_level::check_peer,
    model::{
        DiskCondition, GenericResources, Node, NodeDescription, NodeId, NodeState, NodeStatus, Timestamp,
        reboots::HostStatus,
    },
    wire::{Heartbeat, Register},
};
use std::{collections::BTreeSet, net::IpAddr};
use tonic::Status;

/// What an agent says when it registers.
struct Said {
    description: NodeDescription,
    /// Where it calls from; `None` if that is not known.
    addr: Option<IpAddr>,
    /// `HOST:PORT` at which its manager serves, if it has one.
    advertise_addr: Option<String>,
}

/// The most characters that name the issuer of a certificate.
const ISSUER_CHARS_MAX: usize = 128;
const BOOT_ID_BYTES_MAX: usize = 128;

/// Records a node's description, address and readiness, and replaces its proxy if its binary has changed. Rejects a node that is
/// too old.
pub async fn record(
    store: &Store,
    clock: Clock,
    id: NodeId,
    caller: &Caller,
    register: Register,
) -> Result<(), Status> {
    let said = checked(caller, register)?;
    check_peer("this node", said.description.feature_level)?;
    change(store, id, |state, node| {
        let now = clock.now();
        let proxy = routes::replace_proxy(state, id, &said.description, now, &mut RandomIds);
        let mut changed = explained(state, registered(node, &said, now));
        if let Some(description) = &mut changed.description {
            description.is_shutting_down &= state.has_planned_reboots();
        }
        (changed, proxy)
    })
    .await
}

/// Records what a node says of itself by a heartbeat, if that is news.
pub async fn record_heartbeat(store: &Store, id: NodeId, heartbeat: Heartbeat) -> Result<(), Status> {
    let told = NodeReport {
        certificate_issuer: heartbeat.certificate_issuer,
        disk: heartbeat.disk.map(Into::into),
        volume_plugins: heartbeat.volume_plugins.map(|plugins| plugins.names.into_iter().collect()),
        generic: heartbeat.generic.map(GenericResources::try_from).transpose().map_err(malformed)?,
        feature_level: heartbeat.feature_level,
    };
    told.check()?;
    let host = heartbeat.host.filter(|host| host.boot_id.len() <= BOOT_ID_BYTES_MAX).map(HostStatus::from);
    change(store, id, |state, node| {
        let mut changed = told.noted(node);
        if let Some(description) = changed.description.as_mut().filter(|_| state.has_planned_reboots()) {
            description.host.clone_from(&host);
        }
        (changed, None)
    })
    .await
}

/// What changes of a node while its session goes on.
struct NodeReport {
    certificate_issuer: String,
    disk: Option<DiskCondition>,
    volume_plugins: Option<BTreeSet<String>>,
    generic: Option<GenericResources>,
    feature_level: u32,
}

fn malformed(error: WireError) -> Status {
    Status::invalid_argument(error.to_string())
}

impl NodeReport {
    fn check(&self) -> Result<(), Status> {
        let said = NodeDescription {
            disk: self.disk.clone().unwrap_or_default(),
            volume_plugins: self.volume_plugins.clone().unwrap_or_default(),
            generic: self.generic.clone().unwrap_or_default(),
            ..NodeDescription::default()
        };
        check_description(&said).map_err(|error| Status::invalid_argument(error.to_string()))
    }

    fn noted(&self, node: &Node) -> Node {
        let mut changed = node.clone();
        if let Some(said) = &mut changed.description {
            if self.certificate_issuer.len() <= ISSUER_CHARS_MAX {
                said.certificate_issuer.clone_from(&self.certificate_issuer);
            }
            said.feature_level = said.feature_level.max(self.feature_level);
            if let Some(disk) = &self.disk {
                said.disk.clone_from(disk);
            }
            if let Some(plugins) = &self.volume_plugins {
                said.volume_plugins.clone_from(plugins);
            }
            if let Some(generic) = &self.generic {
                said.generic.clone_from(generic);
            }
        }
        changed
    }
}

/// Stores a changed node, together with a change that follows from it.
async fn change(
    store: &Store,
    id: NodeId,
    change: impl Fn(&State, &Node) -> (Node, Option<Change>),
) -> Result<(), Status> {
    loop {
        let state = store.latest();
        let Some(node) = state.node(id) else {
            return Err(Status::permission_denied("this node was removed from the cluster"));
        };
        let (changed, consequence) = change(&state, node);
        if changed == **node {
            return Ok(());
        }
        let transaction = Transaction {
            expect: vec![Expect { object: ObjectId::Node(id), version: node.version }],
            changes: std::iter::once(Change::PutNode(Box::new(changed))).chain(consequence).collect(),
        };
        // All nodes may register at once, each of which would keep a state of its own in memory.
        drop(state);
        match store.propose(transaction).await {
            Ok(_) => return Ok(()),
            // Someone changed the node at the same moment: look again.
            Err(ProposeError::Refused(Refusal::Stale { .. })) => {}
            Err(error) => return Err(of_propose(error)),
        }
    }
}

fn checked(caller: &Caller, register: Register) -> Result<Said, Status> {
    let description = register
        .description
        .ok_or_else(|| Status::invalid_argument("the registration has no description"))?;
    let description = NodeDescription::try_from(description).map_err(malformed)?;
    check_description(&description).map_err(|error| Status::invalid_argument(error.to_string()))?;
    let advertise_addr = Some(register.advertise_addr).filter(|addr| !addr.is_empty());
    if let Some(addr) = &advertise_addr {
        pki::transport::check_addr(addr).map_err(|error| Status::invalid_argument(error.to_string()))?;
    }
    // A manager behind NAT connects to itself over loopback.
    let advertised = advertise_addr.as_ref().and_then(|addr| addr.parse::<std::net::SocketAddr>().ok());
    let addr = caller.addr.map(|addr| advertised.filter(|_| addr.is_loopback()).map_or(addr, |it| it.ip()));
    Ok(Said { description, addr, advertise_addr })
}

/// The node as it is once it has registered. Its plugins may hang, so that only heartbeats tell of them: until then they are
/// those that were there.
fn registered(node: &Node, said: &Said, now: Timestamp) -> Node {
    let mut changed = node.clone();
    let volume_plugins =
        node.description.as_ref().map(|before| before.volume_plugins.clone()).unwrap_or_default();
    let host = node.description.as_ref().and_then(|before| before.host.clone());
    changed.description = Some(NodeDescription { volume_plugins, host, ..said.description.clone() });
    // No leader marks a sole manager as down while it reboots.
    let has_rebooted = node.is_shutting_down() && !changed.is_shutting_down();
    if changed.status.state != NodeState::Ready || has_rebooted {
        changed.status =
            NodeStatus { state: NodeState::Ready, message: "registered".to_owned(), addr: None, since: now };
    }
    changed.status.addr = said.addr.or(node.status.addr);
    if let (Some(manager), Some(addr)) = (&mut changed.manager, &said.advertise_addr) {
        manager.addr.clone_from(addr);
    }
    changed
}

/// The node with a word on networks of which it gets no task, because of an address that it did not have
/// when it joined.
fn explained(state: &State, mut node: Node) -> Node {
    let hidden = state.networks().find_map(|network| Some((network, networks::hidden_by(network, &node)?)));
    node.status.message = match hidden {
        Some((network, addr)) => format!(
            "registered, but its address {addr} is in the subnet of network `{}`, so it gets no tasks on \
             that network: change the address, or create the network with another --subnet",
            network.spec.name
        ),
        None => "registered".to_owned(),
    };
    node
}

#[cfg(test)]
mod tests {
    use super::*;
    use manager_core::testing::{TestHarness, network_in, node};
    use proto::model::{ManagerStatus, parse_generic_resources};
    use std::net::Ipv4Addr;

    const ADDR: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 0, 0, 7));

    fn said(advertise_addr: Option<&str>) -> Said {
        let description = NodeDescription { hostname: "host".into(), ..NodeDescription::default() };
        Said { description, addr: Some(ADDR), advertise_addr: advertise_addr.map(str::to_owned) }
    }

    #[test]
    fn a_node_that_was_down_is_ready_when_it_registers_and_registering_again_writes_nothing() {
        let mut down = node(1).build();
        down.status.state = NodeState::Down;
        let once = registered(&down, &said(None), Timestamp(5));
        assert_eq!(
            (once.status.state, once.status.since, once.status.addr),
            (NodeState::Ready, Timestamp(5), Some(ADDR))
        );
        assert_eq!(registered(&once, &said(None), Timestamp(9)), once);
    }

    #[test]
    fn a_manager_that_moved_keeps_its_number_and_a_worker_does_not_become_one_by_saying_so() {
        let mut manager = node(1).build();
        manager.manager = Some(ManagerStatus { raft_id: 3, addr: "10.0.0.1:2377".into() });
        let moved = registered(&manager, &said(Some("10.0.0.2:2377")), Timestamp(5));
        assert_eq!(moved.manager, Some(ManagerStatus { raft_id: 3, addr: "10.0.0.2:2377".into() }));
        assert_eq!(registered(&node(2).build(), &said(Some("10.0.0.2:2377")), Timestamp(5)).manager, None);
    }

    #[test]
    fn an_address_that_cannot_be_called_is_refused() {
        let register = Register {
            description: Some((&said(None).description).into()),
            advertise_addr: "nowhere".into(),
            ..Register::default()
        };
        let error = checked(&Caller::LOCAL, register).err().unwrap();
        assert!(error.message().contains("HOST:PORT"), "{}", error.message());
    }

    #[test]
    fn a_description_that_is_too_long_is_refused_with_a_word_on_what_is() {
        let mut said = said(None).description;
        said.version = "1".repeat(1 << 20);
        let register = Register { description: Some((&said).into()), ..Register::default() };
        let error = checked(&Caller::LOCAL, register).err().unwrap();
        assert!(error.message().contains("its version has 1048576 bytes"), "{}", error.message());
    }

    #[test]
    fn volume_plugins_come_from_heartbeats_and_survive_registration() {
        let plugins = |node: &Node| node.description.as_ref().unwrap().volume_plugins.clone();
        let told = |names: Option<&str>| NodeReport {
            certificate_issuer: String::new(),
            disk: None,
            volume_plugins: names.map(|names| names.split(' ').map(str::to_owned).collect()),
            generic: None,
            feature_level: 0,
        };
        let known = told(Some("array")).noted(&node(1).build());
        assert_eq!(plugins(&known), ["array".to_owned()].into());
        assert_eq!(plugins(&told(None).noted(&known)), plugins(&known), "they were not asked yet");
        assert_eq!(plugins(&registered(&known, &said(None), Timestamp(5))), plugins(&known));
    }

    #[test]
    fn devices_that_come_and_go_are_told_by_heartbeats() {
        let generic = |texts: &[&str]| parse_generic_resources(texts.iter().copied()).unwrap();
        let told = |generic| NodeReport {
            feature_level: 0,
            certificate_issuer: String::new(),
            disk: None,
            volume_plugins: None,
            generic,
        };
        let offered = |node: &Node| node.description.as_ref().unwrap().generic.clone();
        let known = told(Some(generic(&["a.example/x=b"]))).noted(&node(1).build());
        assert_eq!(offered(&known), generic(&["a.example/x=b"]));
        assert_eq!(
            offered(&told(None).noted(&known)),
            offered(&known),
            "an older agent says nothing of them"
        );
        assert_eq!(offered(&told(Some(generic(&[]))).noted(&known)), generic(&[]));
    }

    #[test]
    fn a_node_whose_address_lies_in_a_network_says_so() {
        let mut harness = TestHarness::new();
        harness.add_network(network_in("front", "10.9.0.0/24"));
        let message = |addr: &str| explained(&harness.state, node(1).data_path(addr).build()).status.message;
        assert_eq!(message("10.9.1.7"), "registered");
        let said = message("10.9.0.7");
        assert!(said.contains("10.9.0.7 is in the subnet of network `front`"), "{said}");
    }
}
