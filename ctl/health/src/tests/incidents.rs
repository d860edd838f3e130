//! Grouping, order, and what alerts.

use super::*;

/// The manager host-3 went down a day ago with a task of a service, whose replacement finds no node.
fn lose_node(observed: &mut Observed, service: usize, running_tasks: u32) {
    let node = &mut observed.nodes[2];
    node.status =
        Some(NodeStatus { state: NodeState::Down.into(), since: NOW_MS - DAY_MS, ..Default::default() });
    node.manager.as_mut().unwrap().reachable = false;
    let old = Task { node_id: node.id.clone(), ..task("a", "1", TaskState::Orphaned) };
    let service = &mut observed.services[service];
    service.running_tasks = running_tasks;
    observed.tasks = [old, task("b", "1", TaskState::Pending)]
        .map(|it| Task { service_id: service.id.clone(), ..it })
        .into();
}

fn failed_backup() -> ListVolumeBackupsResponse {
    backups_of(vec![VolumeBackupStatus { error: "access denied".into(), ..database() }])
}

#[test]
fn a_dead_node_is_one_incident_with_all_that_it_affects() {
    let status = status(|it| {
        it.services.push(service("postgres"));
        lose_node(it, 1, 0);
        respond(it, 1, [50, 50, 0]);
        it.routes.proxies_running = 2;
        signals_of(it, 1).unreachable_node_ids.push(node(3).id);
        let images = vec![ClusterImage { copies: 2, ..Default::default() }; 12];
        it.images = ListClusterImagesResponse { images, desired_copies: 3 };
        it.nodes[2].status.as_mut().unwrap().since = NOW_MS;
        let snapshots = vec![VolumeSnapshot { holders: vec!["host-3".into()], ..Default::default() }];
        it.backups = backups_of(vec![
            VolumeBackupStatus { node_id: node(3).id, is_unreachable: true, ..database() },
            VolumeBackupStatus { name: "uploads".into(), error: "timeout".into(), snapshots, ..database() },
        ]);
    });
    let found = status.incidents();
    assert_eq!((found.len(), found[0].subject.as_str(), found[0].is_critical), (1, "node/host-3", true));
    let effects: Vec<_> = found[0].effects.iter().map(|it| it.name.as_str()).collect();
    assert_eq!(effects, ["db", "postgres", "web", "host-3", "shoal-edge", "uploads", "12 images"]);
    assert_eq!(status.alerts(), found);
    assert_eq!(serde_json::to_value(&status).unwrap()["Incidents"][0]["Command"], "shoal node ps host-3");
}

#[test]
fn a_dead_node_hides_no_unrelated_problem() {
    let with = |edit: fn(&mut Observed)| {
        alerts(|it| {
            lose_node(it, 0, 2);
            edit(it);
        })
    };
    assert_eq!(with(|_| {}), ["node/host-3"]);
    assert_eq!(with(|it| respond(it, 1, [50, 50, 0])), ["service/web", "node/host-3"]);
    assert_eq!(with(|it| it.tasks.push(failed("c", "1", "exit 1", 1))), ["node/host-3", "service/web"]);
    assert_eq!(with(|it| it.backups = failed_backup()), ["node/host-3", "volume/db"]);
}

#[test]
fn all_problems_of_a_service_are_one_incident() {
    let found = status(|it| {
        it.services[0].running_tasks = 2;
        crash(it, &[1, 2, 3], false);
        respond(it, 1, [50, 50, 0]);
    })
    .alerts();
    assert_eq!((found.len(), found[0].effects.len(), found[0].stack.as_str()), (1, 2, "shop"));
    assert_eq!(found[0].command, "shoal route logs --status 5xx a.test");
}

#[test]
fn a_failed_backup_alerts_until_one_succeeds() {
    let found = status(|it| it.backups = failed_backup()).alerts();
    assert_eq!((found[0].subject.as_str(), found[0].occurrence.as_str()), ("volume/db", ""));
    assert_eq!(alerts(|it| it.backups = backups_of(vec![database()])), [""; 0]);
}

#[test]
fn a_rollout_alerts_only_when_it_is_paused_or_stuck() {
    let of = |state| alerts(|it| it.services[0].rollout = rollout(state, "why"));
    assert_eq!(
        [RolloutState::Updating, RolloutState::AwaitingPromotion, RolloutState::Paused]
            .map(|it| of(it).len()),
        [0, 0, 1]
    );
    let blocked_for = |minutes: i64| {
        alerts(|it| {
            let started_at = NOW_MS - minutes * 60_000;
            it.services[0].rollout =
                rollout(RolloutState::Updating, "").map(|it| RolloutStatus { started_at, ..it });
            it.services[0].running_tasks = 2;
            it.tasks = vec![failed("a", "1", "exit 1", 1)];
        })
    };
    assert_eq!((blocked_for(14).len(), blocked_for(16).len()), (0, 1));
}

#[test]
fn a_service_that_waits_in_a_release_does_not_alert() {
    let services = vec![ReleaseService { name: "web".into(), changed: true, ..Default::default() }];
    let running = Release { state: release::State::Running.into(), services, ..Default::default() };
    let status = status(|it| {
        it.services[0].running_tasks = 0;
        it.releases.insert("shop".into(), vec![running]);
    });
    assert_eq!((status.healthy, status.alerts().len()), (false, 0));
}

#[test]
fn a_failed_job_is_one_notice_also_in_a_release() {
    let fail = |observed: &mut Observed, at: i64| {
        observed.services[0].job = Some(JobStatus {
            failure: "exit 1".into(),
            started_at: at,
            ended_at: Some(at),
            ..Default::default()
        });
    };
    assert_eq!(alerts(|it| fail(it, NOW_MS)), ["job/web"]);
    assert_eq!(alerts(|it| fail(it, NOW_MS - DAY_MS)), [""; 0]);
    let occurrence = |minute: i64| {
        let status = status(|it| {
            fail(it, NOW_MS);
            it.services[0].cron = Some(Default::default());
            it.services[0].job.as_mut().unwrap().started_at = minute * 60_000;
        });
        status.alerts()[0].occurrence.clone()
    };
    assert_eq!(occurrence(1), occurrence(59));
    assert_ne!(occurrence(59), occurrence(60));
    let failure = Some(ReleaseFailure { service: "web".into(), ..Default::default() });
    let ended =
        Release { state: release::State::Failed.into(), ended_at: NOW_MS, failure, ..Default::default() };
    let found = alerts(|it| {
        fail(it, NOW_MS);
        it.releases.insert("shop".into(), vec![ended]);
    });
    assert_eq!(found, ["release/shop"]);
}

#[test]
fn an_automatic_rollback_is_a_notice_in_a_healthy_cluster() {
    let completed = rollout(RolloutState::RollbackCompleted, "").unwrap();
    let completed =
        RolloutStatus { cause: "tasks failed".into(), started_at: 7, ended_at: Some(NOW_MS), ..completed };
    let status = status(|it| it.services[0].rollout = Some(completed));
    assert!(status.healthy && status.to_string().contains("NOTICE    web: tasks failed"), "{status}");
    assert_eq!(status.alerts()[0].occurrence, "7");
}

#[test]
fn a_failing_channel_is_a_problem_that_other_channels_report() {
    let failing =
        || AlertChannel { name: "ops".into(), error: "timeout".into(), queued: 2, ..Default::default() };
    assert_eq!(
        problems(|it| it.channels = vec![failing()]),
        ["ops: cannot deliver alerts (2 queued, 0 dropped): timeout"]
    );
    assert_eq!(alerts(|it| it.channels = vec![failing()]), [""; 0]);
    assert_eq!(alerts(|it| it.channels = vec![failing(), AlertChannel::default()]), ["channel/ops"]);
}
