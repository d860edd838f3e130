//! A holder's reboot fails no backup of another node.

use super::*;
use crate::{reboots, state::records::backups::Location};
use proto::model::{NodeState, reboots::HostStatus};

/// Returns a cluster in which a snapshot is due, and a holder of that volume.
fn cluster() -> (Cluster, NodeId) {
    let mut cluster = Cluster::with(db());
    cluster.set_policy(DATA, "@hourly");
    let first = cluster.start_due().unwrap();
    cluster.store(first);
    cluster.harness.run_for(61 * MINUTE);
    let state = &cluster.harness.state;
    let holders = destinations(state, state.backups().sets.values().next().unwrap());
    let holder = (2..=4).map(id).find(|it| holders.contains(&Location::Node(*it))).unwrap();
    (cluster, holder)
}

#[test]
fn nothing_starts_until_a_node_that_shuts_down_is_gone() {
    let (mut cluster, holder) = cluster();
    cluster.harness.shut_down(holder);
    assert_eq!(cluster.start_due(), None);
    cluster.harness.edit_node(holder, |node| node.status.state = NodeState::Down);
    assert!(cluster.start_due().is_some());
}

#[test]
fn a_planned_reboot_waits_for_the_operations_that_use_the_node() {
    let (mut cluster, holder) = cluster();
    let operation = cluster.start_due().unwrap();
    let harness = &mut cluster.harness;
    let host = HostStatus { boot_id: "1".into(), can_reboot: true, needs_reboot: false };
    harness.edit_node(holder, |node| node.description.as_mut().unwrap().host = Some(host));
    let nodes = [&**harness.state.node(holder).unwrap()];
    harness.apply(&reboots::request(&harness.state, &nodes, harness.now, &harness.liveness).unwrap().0);
    harness.run_for(MINUTE);
    assert_eq!(reboots::ordered(&harness.state, holder), None);
    cluster.finish(operation, None);
    cluster.harness.run_for(Duration::from_secs(30));
    assert_eq!(reboots::ordered(&cluster.harness.state, holder), Some("1"));
    assert_eq!(cluster.start_due(), None);
}
