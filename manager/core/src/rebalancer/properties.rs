//! What holds for any cluster to which nodes come: every move makes the measure smaller, no budget is broken, it comes to an end
//! after which nothing is left to move, and the plan is what happens then.

use super::{tests::OtherIds, *};
use crate::{
    queries::budget::serves,
    state::{Change, derived::tasks::is_live},
    testing::{NodeBuilder, ServiceBuilder, TestHarness, node, service},
};
use proptest::prelude::*;
use proto::model::{RebalanceMode, RolloutOrder, ServiceMode};
use std::{collections::BTreeSet, time::Duration};

/// The third and later ones join when there are tasks already.
fn nodes() -> impl Strategy<Value = Vec<NodeBuilder>> {
    let one = (prop::sample::select(vec!["a", "b", "c"]), 1..=8u64);
    prop::collection::vec(one, 3..8).prop_map(|all| {
        let build = |(number, (zone, gib)): (u32, (&str, u64))| {
            node(number).label("zone", zone).resources(4, gib << 30)
        };
        (1..).zip(all).map(build).collect()
    })
}

/// Replicas, whether replacements start first, what stays up, of what kind it is, and what memory it takes.
type Wish = (u32, bool, &'static str, u8, Option<u64>);

fn services() -> impl Strategy<Value = Vec<ServiceBuilder>> {
    let budget = prop::sample::select(vec!["0", "1", "50%", "75%"]);
    let one = (1..9u32, any::<bool>(), budget, 0..8u8, prop::option::of(1..4u64));
    prop::collection::vec(one, 1..7).prop_map(|all| {
        let build = |(number, (replicas, starts_first, budget, kind, quarters)): (u32, Wish)| {
            let spec = service(&format!("s{number}")).replicas(replicas).parallelism(number % 3);
            let spec = match (starts_first, replicas) {
                (true, _) => spec.order(RolloutOrder::StartFirst).min_available(budget),
                (false, 4..) => spec.min_available(budget),
                (false, _) => spec,
            };
            let spec = match kind {
                0 | 1 => spec.spread("zone"),
                2 => spec.constraint("node.labels.zone!=a"),
                3 => spec.max_per_node(3),
                4 => spec.stays(),
                // Where tasks write to a volume the old one always stops first.
                5 => spec.volume("{{.Service.Name}}-{{.Task.Slot}}").min_available("0"),
                _ => spec,
            };
            spec.memory(quarters.unwrap_or(0) << 28)
        };
        (1..).zip(all).map(build).collect()
    })
}

/// The services run on two nodes when the others join.
fn joined(nodes: Vec<NodeBuilder>, services: Vec<ServiceBuilder>) -> TestHarness {
    let (mut harness, mut nodes) = (TestHarness::new(), nodes.into_iter());
    for node in nodes.by_ref().take(2) {
        harness.add(node);
    }
    for service in services {
        harness.create(service);
    }
    harness.settle();
    for node in nodes {
        harness.add(node);
    }
    harness.settle();
    harness
}

/// Goes through what has happened since: each move makes the measure smaller, and no service is taken below its budget.
/// Answers the moves.
fn check(before: &State, journal: &[Transaction]) -> Result<Vec<(String, SlotKey, NodeId)>, TestCaseError> {
    let (mut state, mut moves, mut last) = (before.clone(), Vec::new(), None);
    for transaction in journal {
        for change in &transaction.changes {
            if let Change::CreateTask(new) = change
                && let Some(moved) = &new.moved
            {
                let now = imbalance(&state);
                prop_assert!(last.as_ref().is_none_or(|last| now < *last), "{last:?} -> {now:?}");
                last = Some(now);
                let name = state.service(new.service).unwrap().spec.name.to_string();
                moves.push((name, new.slot, moved.from));
            }
        }
        state.apply(transaction).unwrap();
        for service in state.services() {
            let (Some(min), ServiceMode::Replicated { replicas }) =
                (service.spec.min_available, service.spec.mode)
            else {
                continue;
            };
            let tasks = state.tasks_of(service.id).filter(|task| is_live(task) && serves(&state, task));
            let serving = tasks.map(|task| task.slot).collect::<BTreeSet<_>>().len();
            let needed = min.of(replicas as usize);
            prop_assert!(serving >= needed, "{serving} of {needed} serve in {}", service.spec.name);
        }
    }
    let now = imbalance(&state);
    prop_assert!(last.is_none_or(|last| now < last), "the last move gained nothing");
    Ok(moves)
}

fn planned(harness: &TestHarness) -> Plan {
    plan(&harness.state, harness.now, &harness.liveness, &mut OtherIds::default())
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 96, ..ProptestConfig::default() })]

    #[test]
    fn moves_only_ever_improve_keep_budgets_end_and_are_those_that_were_planned(nodes in nodes(), services in services()) {
        let mut harness = joined(nodes, services);
        // What waits for room may come to run where a move has made some.
        prop_assume!(harness.state.tasks_unplaced().next().is_none());
        let foreseen = planned(&harness);
        let (_, begun) = begin(&harness.state, harness.now).unwrap();
        harness.apply(&begun.unwrap());
        let before = harness.state.clone();
        harness.journal = Some(Vec::new());
        harness.settle();
        let made = check(&before, &harness.journal.take().unwrap())?;
        let foreseen = foreseen.moves.into_iter().map(|one| (one.service, one.slot, one.from));
        prop_assert_eq!(made, foreseen.collect::<Vec<_>>());
        prop_assert_eq!(harness.state.cluster().unwrap().rebalancing_since, None);
        prop_assert_eq!(planned(&harness).moves, vec![]);
    }

    #[test]
    fn several_moves_at_once_only_ever_improve_keep_budgets_and_end(
        nodes in nodes(),
        services in services(),
        moves in 2..6u32,
    ) {
        let mut harness = joined(nodes, services);
        prop_assume!(harness.state.tasks_unplaced().next().is_none());
        harness.edit_cluster(|cluster| cluster.spec.rebalance.moves = moves);
        let (_, begun) = begin(&harness.state, harness.now).unwrap();
        harness.apply(&begun.unwrap());
        let before = harness.state.clone();
        harness.journal = Some(Vec::new());
        harness.settle();
        check(&before, &harness.journal.take().unwrap())?;
        prop_assert_eq!(harness.state.cluster().unwrap().rebalancing_since, None);
        prop_assert_eq!(planned(&harness).moves, vec![]);
    }

    #[test]
    fn gradual_moves_come_to_rest_too(nodes in nodes(), services in services()) {
        let mut harness = joined(nodes, services);
        prop_assume!(harness.state.tasks_unplaced().next().is_none());
        harness.edit_cluster(|cluster| cluster.spec.rebalance.mode = RebalanceMode::Gradual);
        let before = harness.state.clone();
        harness.journal = Some(Vec::new());
        harness.run_for(Duration::from_secs(24 * 3600));
        check(&before, &harness.journal.take().unwrap())?;
        prop_assert_eq!(planned(&harness).moves, vec![]);
    }
}
