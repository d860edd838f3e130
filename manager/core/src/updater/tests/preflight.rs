//! A stop-first update stops nothing before the replacement can start.

use super::{harness, images, rollout, web};
use crate::{
    dispatch::{affected_nodes::News, assignments::SentAssignments},
    reconcile,
    testing::{MISSING_IMAGE, service},
};
use proto::model::{DesiredState, RolloutState, ServiceSpec};
use std::time::Duration;

#[test]
fn an_update_that_cannot_start_replaces_no_task_and_neither_does_its_correction() {
    let mistakes: [fn(&mut ServiceSpec); 2] = [
        |spec| spec.task.container.image = MISSING_IMAGE.into(),
        |spec| spec.task.reservations.memory_bytes = 16 << 30,
    ];
    for mistake in mistakes {
        for builder in
            [web().parallelism(0), service("db").volume("data").host_port(5432), service("agent").global()]
        {
            let (mut harness, id) = harness(builder);
            let (before, good) = (harness.live(id), harness.service(id).spec.task.clone());
            harness.update(id, mistake);
            harness.run_for(Duration::from_secs(3600));
            assert_eq!((rollout(&harness, id).state, &harness.live(id)), (RolloutState::Paused, &before));
            assert!(!harness.tasks(id).iter().any(|task| task.is_active_preflight()));
            harness.update(id, |spec| spec.task = good);
            harness.settle();
            assert_eq!((rollout(&harness, id).state, harness.live(id)), (RolloutState::Completed, before));
        }
    }
}

#[test]
fn a_replacement_may_need_what_the_old_task_holds() {
    let (mut harness, id) = harness(web().replicas(3).memory(6 << 30).host_port(8081));
    harness.update(id, |spec| {
        spec.task.container.image = "app:2".into();
        spec.task.max_replicas_per_node = Some(1);
    });
    assert_eq!(harness.settle(), Duration::from_secs(5));
    assert_eq!(images(&harness, id), "app:2 x3");
    assert!(!harness.tasks(id).iter().any(|task| task.preflight));
}

#[test]
fn each_node_pulls_once_while_the_old_tasks_run() {
    let (mut harness, id) = harness(web().replicas(9).parallelism(0));
    harness.update_image(id, "app:2");
    let liveness = harness.liveness.clone();
    harness.decide(|state, now, ids| reconcile::pass(state, now, ids, &liveness));
    assert_eq!(images(&harness, id), "app:1 x9");
    for node in harness.state.nodes() {
        let sent = SentAssignments::default()
            .tell(&harness.state, &harness.tables(), node.id, &News::default(), |_| false)
            .unwrap();
        let pulls: Vec<_> = sent.put.iter().filter(|task| task.preflight).map(|task| task.desired).collect();
        assert_eq!(pulls, [DesiredState::Ready]);
    }
}

#[test]
fn a_global_update_that_tolerates_an_impossible_placement_is_not_reopened() {
    let (mut harness, id) =
        harness(service("agent").global().update(|config| config.max_failure_ratio = 1.0));
    harness.edit_cluster(|cluster| cluster.spec.task_history_limit = 0);
    harness.update(id, |spec| spec.task.reservations.memory_bytes = 16 << 30);
    harness.settle();
    assert_eq!(rollout(&harness, id).message, "update completed, 3 of 3 slots failed");
}
