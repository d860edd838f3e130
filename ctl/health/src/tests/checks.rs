//! The checks of the cluster's objects.

use super::*;
use crate::checks::services::needs_tasks;

#[test]
fn a_healthy_cluster_takes_five_lines() {
    let mut observed = healthy();
    observed.nodes[3].spec.as_mut().unwrap().set_availability(Availability::Drain);
    let status = Status::of(&observed, NOW_MS);
    assert!(status.healthy);
    assert_eq!(
        status.to_string(),
        "Quorum        ok       3 of 3 managers reachable, leader host-1; tolerates 1 manager failure\n\
         Nodes         ok       4 of 4 ready, 1 drained\n\
         Services      ok       1 of 1 converged\n\
         Rollouts      ok       0 paused\n\
         Certificates  ok       root CA expires in 3 years; next node certificate expires in 10 days\n"
    );
}

#[test]
fn an_unreachable_manager_uses_up_the_fault_tolerance() {
    let mut observed = healthy();
    observed.nodes[2].manager.as_mut().unwrap().reachable = false;
    let text = Status::of(&observed, NOW_MS).to_string();
    let expected =
        "Quorum        PROBLEM  2 of 3 managers reachable, leader host-1; tolerates no manager failure\n";
    assert!(text.contains("WARNING   host-3: unreachable at 10.0.0.3:2377;"), "{text}");
    assert!(text.starts_with(expected), "{text}");
}

#[test]
fn a_down_node_is_reported_with_the_time_and_cause() {
    let lines = problems(|observed| {
        observed.nodes[3].certificate = validity(89, 1);
        let status = observed.nodes[3].status.as_mut().unwrap();
        status.set_state(NodeState::Down);
        (status.since, status.message) = (NOW_MS - 180_000, "heartbeat failure".into());
    });
    assert_eq!(lines, ["host-4: went down 3 minutes ago: heartbeat failure"]);
}

#[test]
fn completed_replicas_are_not_missing() {
    let with = |completed| {
        problems(|it| (it.services[0].running_tasks, it.services[0].completed_replicas) = (0, completed))
    };
    assert_eq!(with(3), [""; 0]);
    assert_eq!(with(2), ["web: 0 of 1 tasks running"]);
}

#[test]
fn a_pending_task_explains_its_service() {
    let lines = problems(|observed| {
        observed.services[0].running_tasks = 2;
        let mut pending = task("a", "3", TaskState::Pending);
        pending.status.as_mut().unwrap().message = "no suitable node".into();
        observed.tasks = vec![failed("b", "3", "exit 1", 0), pending];
    });
    assert_eq!(lines, ["web: 2 of 3 tasks running: no suitable node"]);
}

#[test]
fn a_crash_loop_shows_the_last_error_of_a_slot_that_has_not_recovered() {
    let lines = problems(|observed| {
        observed.services[0].running_tasks = 2;
        observed.tasks = vec![
            failed("a", "3", "exit 1", 1),
            failed("b", "3", "exit 2", 2),
            failed("c", "1", "exit 3", 3),
            task("d", "1", TaskState::Running),
        ];
    });
    assert_eq!(lines, ["web: 2 of 3 tasks running: exit 2"]);
}

#[test]
fn a_global_service_in_its_restart_delay_is_not_converged() {
    let global = |observed: &mut Observed| {
        observed.services[0].spec.as_mut().unwrap().mode = Some(Mode::Global(Default::default()));
        assert!(needs_tasks(&observed.services[0]));
    };
    assert_eq!(problems(global), [""; 0]);
    let lines = problems(|observed| {
        global(observed);
        let delayed = Task { desired: DesiredState::Ready.into(), ..task("b", "n", TaskState::Ready) };
        observed.tasks = vec![failed("a", "n", "exit 1", 1), delayed];
    });
    assert_eq!(lines, ["web: 3 of 4 tasks running: exit 1"]);
}

#[test]
fn a_job_that_is_starting_a_task_is_no_problem() {
    let lines = problems(|observed| {
        (observed.services[0].job, observed.services[0].running_tasks) = (Some(JobStatus::default()), 2);
        observed.tasks = vec![task("a", "3", TaskState::Starting)];
    });
    assert_eq!(lines, [""; 0]);
}

#[test]
fn a_failed_job_is_a_problem_and_a_service_being_removed_is_not() {
    let job = Some(JobStatus { failure: "deadline exceeded".into(), ..Default::default() });
    assert_eq!(problems(|observed| observed.services[0].job = job), ["web: job failed: deadline exceeded"]);
    assert_eq!(problems(|it| (it.services[0].removing, it.services[0].running_tasks) = (true, 0)), [""; 0]);
}

#[test]
fn unfinished_rollouts_are_reported_with_the_next_step() {
    let of = |state| problems(|observed| observed.services[0].rollout = rollout(state, "why"));
    assert_eq!(of(RolloutState::Updating), ["web: update in progress, 1 of 3 slots done"]);
    assert_eq!(
        of(RolloutState::Paused),
        ["web: why; run 'shoal service rollback web' or 'shoal service rollout resume web'"]
    );
    assert_eq!(of(RolloutState::AwaitingPromotion), [""; 0]);
    assert_eq!(of(RolloutState::RollbackCompleted), [""; 0]);
}

#[test]
fn certificates_near_expiry_are_reported() {
    assert_eq!(
        problems(|observed| observed.nodes[3].certificate = validity(82, 8)),
        ["host-4: certificate expires in 8 days, and renewal is overdue; see the node's log"]
    );
    assert_eq!(problems(|observed| observed.root_ca = validity(400, 91)), [""; 0]);
    assert_eq!(
        problems(|observed| observed.root_ca = validity(400, 89)),
        ["root CA: needs to be replaced; run 'shoal swarm ca --rotate'"]
    );
}

#[test]
fn many_problems_are_cut_off_and_control_characters_removed() {
    let job = Some(JobStatus { failure: "a\x1b[2J\nb".into(), ..Default::default() });
    let services = (10..22).map(|n| Service { job: job.clone(), ..service(&format!("j{n}")) }).collect();
    let text = status(|it| it.services = services).to_string();
    let last: Vec<_> = text.lines().rev().take(2).map(str::trim).collect();
    assert_eq!(
        last,
        [
            "and 2 more; --format json lists all",
            "WARNING   j19: job failed: a[2J b; see 'shoal service logs j19'"
        ]
    );
}

#[test]
fn without_quorum_nothing_else_is_claimed() {
    let status = Status::without_quorum("no leader");
    assert!(status.to_string().contains("unknown\n\nCRITICAL  managers: no leader"), "{status}");
    let json = serde_json::to_value(&status).unwrap();
    assert_eq!((&json["Healthy"], &json["Quorum"]["Healthy"]), (&false.into(), &false.into()));
    assert_eq!(json["Quorum"]["Problems"], serde_json::json!([{"Name": "managers", "Reason": "no leader"}]));
    assert!(json["Services"].is_null());
}

#[test]
fn an_image_with_too_few_copies_is_a_problem_unless_it_is_new() {
    let image = |tag: &str, copies, replicating| ClusterImage {
        repository: "shoal.internal/app".into(),
        tag: tag.into(),
        copies,
        replicating,
        ..Default::default()
    };
    let listed = |images| ListClusterImagesResponse { images, desired_copies: 3 };
    let observed = Observed { images: listed(vec![image("1", 3, false), image("2", 1, true)]), ..healthy() };
    let status = Status::of(&observed, NOW_MS);
    assert!(status.healthy);
    assert!(
        status.to_string().ends_with("Images        ok       1 of 2 replicated, 1 in progress\n"),
        "{status}"
    );
    assert_eq!(
        problems(|observed| observed.images = listed(vec![image("1", 2, false), image("2", 0, false)])),
        [
            "shoal.internal/app:1: 2 of 3 copies; check that nodes are up, reachable and have free disk space",
            "shoal.internal/app:2: no copy on a running node; start its nodes, or load or push it again",
        ]
    );
    assert_eq!(
        problems(|observed| observed.images = listed(vec![image("1", 2, false), image("2", 2, false)])),
        ["2 images: 2 of 3 copies; check that nodes are up, reachable and have free disk space"]
    );
}

#[test]
fn routes_and_encryption_have_rows_where_they_are_used() {
    let routes =
        route_list(vec![listed_route("a.test", State::Valid), listed_route("b.test", State::Pending)]);
    let on =
        EncryptionStatus { stage: EncryptionStage::On.into(), port: 4789, mtu: 1390, ..Default::default() };
    let status = Status::of(&Observed { routes, encryption: Some(on), ..healthy() }, NOW_MS);
    let expected = "; next route certificate expires in 2 months\n\
                    Routes        ok       2 routes, 3 of 3 proxies running\n\
                    Encryption    ok       on (WireGuard on UDP port 4789, MTU 1390)\n";
    assert!(status.healthy && status.to_string().ends_with(expected), "{status}");
}

#[test]
fn a_single_proxy_is_noted_but_is_no_problem() {
    let mut routes = route_list(vec![listed_route("a.test", State::Valid)]);
    (routes.proxies_running, routes.proxies_desired) = (1, 1);
    let status = Status::of(&Observed { routes, ..healthy() }, NOW_MS);
    assert!(
        status.to_string().contains("1 of 1 proxies running; all routes depend on one proxy"),
        "{status}"
    );
    assert!(status.healthy && status.alerts().is_empty());
}

#[test]
fn a_certificate_of_a_route_is_reported_once_for_its_host() {
    let of = |state, edit: fn(&mut SiteCertificate)| {
        let mut routes = vec![listed_route("a.test", state), listed_route("a.test", state)];
        routes.iter_mut().filter_map(|route| route.certificate.as_mut()).for_each(edit);
        problems(|observed| observed.routes = route_list(routes))
    };
    assert_eq!(
        of(State::NeedsTerms, |_| {}),
        [
            "a.test: the terms of service of the CA have not been accepted; run 'shoal swarm update --acme-accept-terms'"
        ]
    );
    assert_eq!(
        of(State::Valid, |it| it.error = "rate limited".into()),
        ["a.test: certificate expires in 2 months: rate limited"]
    );
    assert_eq!(
        of(State::Valid, |it| (it.source, it.not_after) = (Source::Secret.into(), Some(NOW_MS + 2 * DAY_MS))),
        ["a.test: certificate expires in 2 days; run 'shoal secret update'"]
    );
}

#[test]
fn a_missing_proxy_and_a_blocked_switch_are_problems() {
    let lines = problems(|observed| {
        observed.routes = route_list(vec![listed_route("a.test", State::Valid)]);
        observed.routes.proxies_running = 2;
        let waiting = vec!["no handshake".to_owned(), "not waiting for node c".to_owned()];
        observed.encryption = Some(EncryptionStatus { waiting, obstacles: Some(1), ..Default::default() });
    });
    assert_eq!(
        lines,
        [
            "shoal-edge: only 2 of 3 proxies are running; see 'shoal service ps --no-trunc shoal-edge'",
            "WireGuard: no handshake",
        ]
    );
}

#[test]
fn unprotected_data_is_named_and_is_no_problem() {
    let uploads = VolumeBackupStatus {
        name: "uploads".into(),
        is_unprotected: true,
        snapshots: Vec::new(),
        ..database()
    };
    let backups = ListVolumeBackupsResponse { writable_binds: 2, ..backups_of(vec![database(), uploads]) };
    let status = Status::of(&Observed { backups, ..healthy() }, NOW_MS);
    let expected = "\
Backups       notice   1 of 2 volumes backed up; 1 volume and 2 host paths unprotected; no bucket
                       uploads on host-4: 142MB, no snapshot
                       db on host-4: 142MB, last snapshot 5 minutes ago
  uploads has no backup policy; run 'shoal volume update --backup @hourly uploads'
";
    assert!(status.healthy && status.to_string().ends_with(expected), "{status}");
}

#[test]
fn a_single_copy_of_the_state_and_a_short_keep_are_noted_but_are_no_problems() {
    let policy =
        Some(proto::wire::BackupPolicy { cron: "@daily".into(), keep_ms: 360_000, ..Default::default() });
    let mut observed =
        Observed { backups: backups_of(vec![VolumeBackupStatus { policy, ..database() }]), ..healthy() };
    observed.nodes.drain(1..3);
    let backups =
        Status::of(&observed, NOW_MS).health_checks().into_iter().find(|it| it.title == "Backups").unwrap();
    let expected = "1 of 1 volumes backed up; no snapshot of db expires until its `keep` covers the schedule's interval; no bucket, \
                    so only one manager has the cluster state";
    assert_eq!((backups.summary.as_str(), backups.problems.len()), (expected, 0));
}

#[test]
fn a_missing_copy_is_a_problem_without_an_alert_and_a_loss_is_an_alert_without_a_problem() {
    let of = |volume| Status::of(&Observed { backups: backups_of(vec![volume]), ..healthy() }, NOW_MS);
    let copying =
        of(VolumeBackupStatus { missing_copy: "snapshot 1 is not in the bucket yet".into(), ..database() });
    assert!(!copying.healthy && copying.alerts().is_empty(), "{copying}");
    let notice = Some(proto::wire::VolumeNotice { at: NOW_MS, message: "it shrank".into() });
    let shrunk = of(VolumeBackupStatus { notice, ..database() });
    assert!(shrunk.healthy && shrunk.alerts().len() == 1);
    assert!(
        shrunk.to_string().contains("NOTICE    db: it shrank; see 'shoal volume snapshot ls db'"),
        "{shrunk}"
    );
}

#[test]
fn a_backup_problem_has_the_age_of_the_last_snapshot_and_the_next_step() {
    let late = || VolumeBackupStatus { is_late: true, ..database() };
    let down = || VolumeBackupStatus { is_unreachable: true, ..late() };
    for (volumes, expected) in [
        (
            vec![late()],
            "db: backup is late on a node or in the bucket; last snapshot 5 minutes ago; run 'shoal volume snapshot create db'",
        ),
        (
            vec![VolumeBackupStatus { error: "the disk is full".into(), ..late() }],
            "db: backup failed (last snapshot 5 minutes ago): the disk is full",
        ),
        (
            vec![down()],
            "db: its node host-4 is down; last snapshot 5 minutes ago; run 'shoal volume restore --node NODE db'",
        ),
        (
            vec![VolumeBackupStatus { node_id: "gone".into(), hostname: "w9".into(), ..down() }, database()],
            "db: its node w9 was removed; last snapshot 5 minutes ago; run 'shoal volume restore --from w9 db'",
        ),
    ] {
        assert_eq!(problems(|observed| observed.backups = backups_of(volumes)), [expected]);
    }
}

#[test]
fn standby_is_a_problem_even_without_volumes() {
    let found = problems(|observed| observed.backups.is_standby = true);
    assert!(found.len() == 1 && found[0].ends_with("'shoal swarm backup resume'"), "{found:?}");
}

#[test]
fn a_volume_on_hold_needs_no_manual_restore() {
    let listed = backups_of(vec![VolumeBackupStatus { is_unreachable: true, ..database() }]);
    assert_eq!(
        problems(|it| it.backups = ListVolumeBackupsResponse { holds_services: true, ..listed }),
        [
            "db: its restore is on hold; last snapshot 5 minutes ago; run 'shoal swarm backup resume --services'"
        ]
    );
}
