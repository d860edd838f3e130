//! Golden transaction logs, one for each feature level, with the state that each produced. During an upgrade managers run
//! different versions, and all of them must compute the same state from the same log.
//!
//! `SHOAL_WRITE=1` writes the journal of the current level if it is missing. Existing files never change.

use super::{
    Change, State, StateSnapshot, Transaction, level_7_sample, level_8_sample, level_9_sample,
    level_11_sample, level_12_sample, level_13_sample, level_14_sample,
    samples::{audit_event, golden, lost_fields, write_on_demand},
};
use crate::{
    requests::{connection, network, payload, stack as stacks},
    testing::{TestHarness, network_in, node, service, stack},
};
use proto::{
    feature_level::FEATURE_LEVEL,
    model::{NetworkSpec, NodeState, NodeStatus, Roll},
};
use serde::{
    Deserialize, Serialize,
    de::value::{self, StrDeserializer},
};
use std::{collections::BTreeSet, time::Duration};

#[derive(Serialize, Deserialize)]
struct Journal {
    before: StateSnapshot,
    transactions: Vec<Transaction>,
    after: StateSnapshot,
}

/// The feature levels that have a golden journal, each with its number of `Change` variants.
const JOURNALS: &[(u32, usize)] = &[(7, 39), (12, 46), (13, 53), (14, 54), (15, 55)];

/// Builds a journal that contains every `Change` variant.
fn eventful() -> Journal {
    let mut harness = TestHarness::new();
    harness.edit_cluster(|cluster| cluster.spec.node_access = false);
    let before = harness.state.to_image();
    harness.journal = Some(Vec::new());
    harness.edit_cluster(|cluster| cluster.spec.node_access = true);
    harness.edit_cluster(|cluster| cluster.spec.task_history_limit = 1);
    // Ids with a letter: a slot made of digits only is read back as a replica number.
    let ids = [11, 12, 13].map(|number| harness.add(node(number).label("disk", "ssd").generic(&["gpu=2"])));
    let front = harness.add_network(network_in("front", "10.9.0.0/24"));
    let back = harness.add_network(NetworkSpec { attachable: true, ..network_in("back", "10.9.1.0/24") });
    let spare = harness.add_network(network_in("spare", "10.9.2.0/24"));
    let password = harness.add_secret("password", "hunter2");
    let unused = harness.add_secret("unused", "nothing");

    let web = service("web").replicas(3).network(front).secret(&harness.payload(password)).generic("gpu", 1);
    let web = harness.create(web);
    let agent = harness.create(service("agent").global().host_port(9100));
    let report = harness.create(service("report").job(2, 1));
    harness.deploy(stack("shop").network("shelves").service(service("db")), false).unwrap();
    harness.settle();
    harness.fail_one(web);
    harness.unready_one(agent);
    harness.settle();
    harness.update_payload(password, "hunter3", Roll::Restart);
    harness.settle();
    harness.update_image(web, "web:2");
    harness.pass();
    harness.agents_obey();
    harness.rollback(web);
    harness.settle();
    harness.update_image(report, "report:2");
    harness.scale(web, 2);
    harness.settle();

    let task = harness.live(agent)[0].clone();
    let connected = connection::connect(
        &harness.state,
        &task,
        &harness.state.network(back).unwrap().clone(),
        BTreeSet::new(),
    );
    harness.apply(&connected.unwrap());
    harness.settle();
    let task = harness.state.task(task.id).unwrap().clone();
    let left = connection::disconnect(&task, &harness.state.network(back).unwrap().clone(), false);
    harness.apply(&left.unwrap());
    harness.settle();

    harness.drain_within(ids[0], Duration::from_secs(60));
    harness.run_for(Duration::from_secs(120));
    let down =
        NodeStatus { state: NodeState::Down, message: "is silent".into(), addr: None, since: harness.now };
    harness.change(Change::SetNodeStatus { node: ids[0], status: down });
    harness.remove_node(ids[0]);
    harness.remove(agent);
    harness.settle();
    let labels = [("tier".to_owned(), "back".to_owned())].into();
    harness.change(Change::SetPayloadLabels { payload: password, labels, at: harness.now });
    harness.change(Change::DropEditions { payload: password, editions: [1].into() });
    let mut run = harness.service(report).job.clone().unwrap();
    run.failures += 1;
    harness.change(Change::SetJobRun { service: report, run });
    harness.change(Change::SetMeasuredMemory { service: web, bytes: 320 << 20 });
    harness.apply(&payload::remove(&harness.state, &harness.payload(unused)).unwrap());
    harness.apply(&network::remove(&harness.state, &harness.state.network(spare).unwrap().clone()).unwrap());
    let shop = harness.state.stacks().next().unwrap().clone();
    harness.apply(&stacks::remove(&harness.state, &shop, harness.now).unwrap().transaction);
    harness.settle();
    harness.apply(&audit_event());
    harness.create(service("unschedulable").constraint("node.labels.disk==tape"));
    let store = harness.create(level_7_sample::store(front));
    harness.settle();
    level_7_sample::add(&mut harness, store, front);
    level_7_sample::add_spec_diffs(&mut harness, web);
    level_8_sample::add(&mut harness);
    level_9_sample::add(&mut harness);
    level_11_sample::add(&mut harness, front);
    level_12_sample::add(&mut harness);
    level_13_sample::add(&mut harness);
    level_14_sample::add(&mut harness);
    harness
        .edit_cluster(|cluster| cluster.spec.build_constraints = vec!["node.role==worker".parse().unwrap()]);
    Journal { before, transactions: harness.journal.unwrap_or_default(), after: harness.state.to_image() }
}

/// The kinds of changes in a journal, as the log names them.
fn kinds(transactions: &[Transaction]) -> BTreeSet<String> {
    let changes = transactions.iter().flat_map(|transaction| &transaction.changes);
    let kind = |change| format!("{change:?}").split(['(', ' ']).next().unwrap_or_default().to_owned();
    changes.map(kind).collect()
}

#[test]
fn the_journal_of_the_current_level_has_every_change_variant() {
    // serde lists the variants in its error: "unknown variant ``, expected one of `PutCluster`, `PutNode`, ...".
    let error = Change::deserialize(StrDeserializer::<value::Error>::new("")).unwrap_err().to_string();
    let variants = error.split('`').skip(3).step_by(2).count();
    assert_eq!(JOURNALS.last(), Some(&(FEATURE_LEVEL, variants)), "a new variant needs a new feature level");
}

#[test]
fn what_earlier_programs_have_written_makes_the_state_that_they_had() {
    write_on_demand("journal", FEATURE_LEVEL, eventful);
    for &(level, variants) in JOURNALS {
        let bytes = golden("journal", level);
        let journal: Journal = rmp_serde::from_slice(&bytes).unwrap();
        assert_eq!(lost_fields(&bytes, &journal), [""; 0], "level {level}");
        let Journal { before, transactions, after } = journal;
        assert_eq!(kinds(&transactions).len(), variants, "level {level}: {:?}", kinds(&transactions));
        let mut replayed = State::from_image(before).unwrap();
        for transaction in &transactions {
            replayed.apply(transaction).unwrap();
        }
        assert_eq!(replayed.cluster().unwrap().feature_level, level);
        assert_eq!(replayed.cluster().unwrap().spec.node_access, level >= 12, "level {level}");
        assert_eq!(replayed.cluster().unwrap().spec.build_constraints.len(), usize::from(level >= 12));
        let replayed = State::from_image(replayed.to_image()).unwrap();
        assert_eq!(replayed, State::from_image(after).unwrap(), "level {level}");
    }
}
