//! Golden transaction logs, one for each feature level, with the state that each produced. During an upgrade managers run
//! different versions, and all of them must compute the same state from the same log.
//!
//! `SHOAL_WRITE=1` writes the journal of the current level if it is missing. Existing files never change.

use super::{
    Change, Image, State, Transaction, level_7_sample,
    samples::{FIRST_RELEASED_LEVEL, audit_event, golden, lost_fields, write_on_demand},
};
use crate::{
    requests::{connection, network, payload, stack as stacks},
    testing::{Bench, network_in, node, service, stack},
};
use proto::model::{NetworkSpec, NodeState, NodeStatus, Roll, cluster::FEATURE_LEVEL};
use serde::{
    Deserialize, Serialize,
    de::value::{self, StrDeserializer},
};
use std::{collections::BTreeSet, time::Duration};

#[derive(Serialize, Deserialize)]
struct Journal {
    before: Image,
    transactions: Vec<Transaction>,
    after: Image,
}

/// The feature levels that have a golden journal, each with its number of `Change` variants.
const JOURNALS: &[(u32, usize)] = &[(6, 31), (7, 39)];

/// Builds a journal that contains every `Change` variant.
fn eventful() -> Journal {
    let mut bench = Bench::new();
    let before = bench.state.to_image();
    bench.journal = Some(Vec::new());
    bench.edit_cluster(|cluster| cluster.spec.task_history_limit = 1);
    // Ids with a letter: a slot made of digits only is read back as a replica number.
    let ids = [11, 12, 13].map(|number| bench.add(node(number).label("disk", "ssd").generic(&["gpu=2"])));
    let front = bench.add_network(network_in("front", "10.9.0.0/24"));
    let back = bench.add_network(NetworkSpec { attachable: true, ..network_in("back", "10.9.1.0/24") });
    let spare = bench.add_network(network_in("spare", "10.9.2.0/24"));
    let password = bench.add_secret("password", "hunter2");
    let unused = bench.add_secret("unused", "nothing");

    let web = service("web").replicas(3).network(front).secret(&bench.payload(password)).generic("gpu", 1);
    let web = bench.create(web);
    let agent = bench.create(service("agent").global().host_port(9100));
    let report = bench.create(service("report").job(2, 1));
    bench.deploy(stack("shop").network("shelves").service(service("db")), false).unwrap();
    bench.settle();
    bench.fail_one(web);
    bench.unready_one(agent);
    bench.settle();
    bench.update_payload(password, "hunter3", Roll::Restart);
    bench.settle();
    bench.update_image(web, "web:2");
    bench.pass();
    bench.agents_obey();
    bench.rollback(web);
    bench.settle();
    bench.update_image(report, "report:2");
    bench.scale(web, 2);
    bench.settle();

    let task = bench.live(agent)[0].clone();
    let connected = connection::connect(
        &bench.state,
        &task,
        &bench.state.network(back).unwrap().clone(),
        BTreeSet::new(),
    );
    bench.apply(&connected.unwrap());
    bench.settle();
    let task = bench.state.task(task.id).unwrap().clone();
    let left = connection::disconnect(&task, &bench.state.network(back).unwrap().clone(), false);
    bench.apply(&left.unwrap());
    bench.settle();

    bench.drain_within(ids[0], Duration::from_secs(60));
    bench.run_for(Duration::from_secs(120));
    let down =
        NodeStatus { state: NodeState::Down, message: "is silent".into(), addr: None, since: bench.now };
    bench.change(Change::SetNodeStatus { node: ids[0], status: down });
    bench.remove_node(ids[0]);
    bench.remove(agent);
    bench.settle();
    let labels = [("tier".to_owned(), "back".to_owned())].into();
    bench.change(Change::SetPayloadLabels { payload: password, labels, at: bench.now });
    bench.change(Change::DropEditions { payload: password, editions: [1].into() });
    let mut run = bench.service(report).job.clone().unwrap();
    run.failures += 1;
    bench.change(Change::SetJobRun { service: report, run });
    bench.apply(&payload::remove(&bench.state, &bench.payload(unused)).unwrap());
    bench.apply(&network::remove(&bench.state, &bench.state.network(spare).unwrap().clone()).unwrap());
    let shop = bench.state.stacks().next().unwrap().clone();
    bench.apply(&stacks::remove(&bench.state, &shop, bench.now).unwrap().transaction);
    bench.settle();
    bench.apply(&audit_event());
    bench.create(service("unschedulable").constraint("node.labels.disk==tape"));
    let store = bench.create(level_7_sample::store(front));
    bench.settle();
    level_7_sample::add(&mut bench, store, front);
    level_7_sample::add_spec_diffs(&mut bench, web);
    Journal { before, transactions: bench.journal.unwrap_or_default(), after: bench.state.to_image() }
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
        if level >= FIRST_RELEASED_LEVEL {
            assert_eq!(lost_fields(&bytes, &journal), [""; 0], "level {level}");
        }
        let Journal { before, transactions, after } = journal;
        assert_eq!(kinds(&transactions).len(), variants, "level {level}: {:?}", kinds(&transactions));
        let mut replayed = State::from_image(before).unwrap();
        for transaction in &transactions {
            replayed.apply(transaction).unwrap();
        }
        assert_eq!(replayed.cluster().unwrap().feature_level, level);
        let replayed = State::from_image(replayed.to_image()).unwrap();
        assert_eq!(replayed, State::from_image(after).unwrap(), "level {level}");
    }
}
