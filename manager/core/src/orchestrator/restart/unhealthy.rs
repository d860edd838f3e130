//! Tasks whose health check has failed. The last of several replicas is spared until another one serves.
//!
//! If all checks fail together, the cause is usually a dependency, such as the database. Stopping every replica would end the requests
//! that still work, and add a start to the outage.

use crate::{
    queries::{budget::serves, slots::age},
    state::{
        State,
        derived::tasks::{is_live, is_lost, runs},
    },
};
use proto::model::{Service, Task, TaskState};

/// Returns whether a task keeps running although its health check has failed.
pub(super) fn is_spared(state: &State, service: &Service, task: &Task) -> bool {
    let others =
        || state.tasks_of(service.id).filter(|it| it.slot != task.slot && is_live(it) && !is_lost(state, it));
    // A pending task counts only if it follows a failure, which frees a node for it.
    let may_serve = |it: &Task| {
        let last = state
            .tasks_in(service.id, it.slot)
            .filter(|old| old.status.state >= TaskState::Assigned)
            .max_by_key(|old| age(old));
        let has_failed = |old: &Task| old.status.state == TaskState::Failed || old.status.is_unhealthy();
        it.status.state != TaskState::Pending
            || last.is_some_and(|old| has_failed(old) && !is_lost(state, old))
    };
    let outlasts =
        |it: &Task| serves(state, it) || runs(state, it) && it.status.is_unhealthy() && it.slot > task.slot;
    task.status.is_unhealthy() && others().any(|it| may_serve(it)) && !others().any(|it| outlasts(it))
}

#[cfg(test)]
mod tests {
    use crate::{
        state::Change,
        testing::{ServiceBuilder, TestHarness, network_spec, node, service},
    };
    use proto::model::{HealthStatus, RolloutState, ServiceId, Task, TaskId, TaskState, TaskStatus};
    use std::time::Duration;

    fn running(service: ServiceBuilder) -> (TestHarness, ServiceId) {
        let mut harness = TestHarness::new();
        harness.add(node(1));
        let front = harness.add_network(network_spec("front"));
        let web = harness.create(service.network(front));
        harness.settle();
        (harness, web)
    }

    fn fail_check(harness: &mut TestHarness, task: &Task) {
        let health =
            HealthStatus { serial: 9, ready: false, message: "no database".into(), has_failed: true };
        let status = TaskStatus { health: Some(health.into()), ..task.status.clone() };
        harness.change(Change::ReportStatus { task: task.id, status });
    }

    fn fail_checks(harness: &mut TestHarness, web: ServiceId) {
        harness.live(web).iter().for_each(|task| fail_check(harness, task));
        harness.pass();
    }

    fn unhealthy(harness: &TestHarness, web: ServiceId) -> Vec<TaskId> {
        harness.live(web).iter().filter(|it| it.status.is_unhealthy()).map(|it| it.id).collect()
    }

    #[test]
    fn the_last_replica_keeps_its_traffic_until_another_serves() {
        let (mut harness, web) = running(service("web").replicas(3));
        fail_checks(&mut harness, web);
        harness.pass();
        let (spared, tables) = (unhealthy(&harness, web), harness.tables());
        let node = harness.state.nodes().next().unwrap().id;
        let services = tables.of_node(node).flat_map(|(_, table)| table.in_full(node).put_services);
        let serving = services.flat_map(|it| it.endpoints).filter(|(_, it)| it.serves()).map(|(id, _)| id);
        assert_eq!((spared.len(), serving.collect()), (1, spared));
        harness.settle();
        assert_eq!((unhealthy(&harness, web).len(), harness.live(web).len()), (0, 3));
    }

    #[test]
    fn the_only_replica_that_can_run_is_replaced() {
        for web in [service("web"), service("web").replicas(2).max_per_node(1)] {
            let (mut harness, web) = running(web);
            fail_checks(&mut harness, web);
            assert_eq!(unhealthy(&harness, web), []);
        }
    }

    #[test]
    fn a_failed_check_fails_the_update_that_monitors_the_task() {
        let (mut harness, web) = running(service("web"));
        harness.update_image(web, "app:2");
        harness.run_for(Duration::from_secs(1));
        fail_checks(&mut harness, web);
        assert_eq!(harness.service(web).rollout.as_ref().unwrap().state, RolloutState::Paused);
    }

    #[test]
    fn a_replica_that_has_lost_its_node_spares_no_other() {
        let (mut harness, web) = running(service("web").replicas(2).max_per_node(1));
        let second = harness.add(node(2));
        harness.settle();
        let other = harness.live(web).into_iter().find(|it| it.node == Some(second)).unwrap();
        harness.report(&other, TaskState::Failed);
        harness.run_for(Duration::from_secs(6));
        harness.offline.insert(second);
        harness.run_for(Duration::from_secs(30));
        let task =
            harness.live(web).into_iter().find(|it| it.node.is_some_and(|node| node != second)).unwrap();
        fail_check(&mut harness, &task);
        harness.pass();
        assert_eq!(unhealthy(&harness, web), []);
    }
}
