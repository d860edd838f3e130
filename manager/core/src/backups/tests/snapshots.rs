//! Policies, the schedule, holders, retention and status.

use super::*;
use crate::{
    backups::retention::{DAY, HOUR},
    state::records::backups::{Location, StoredPolicy},
    testing::stack,
};
use proto::model::{BackupPolicy, Stack, Timestamp};
use std::collections::BTreeMap;

#[test]
fn a_volumes_policy_overrides_its_templates_which_overrides_the_default() {
    let template = "shop_data{{.Task.Slot}}";
    let db = || service("shop_db").of_stack("shop").volume(template);
    let (mut cluster, spec) = (Cluster::with(db()), stack("shop").service(db()).build());
    let cron = |cluster: &Cluster| cluster.status().policy.unwrap().cron;
    let declare = |cluster: &mut Cluster, policies: &BTreeMap<String, BackupPolicy>| {
        let (declared, _) =
            declare_policies(&cluster.harness.state, None, &spec, policies, cluster.harness.now).unwrap();
        let questions = crate::backups::removed_schedules(&cluster.harness.state, &declared);
        cluster.harness.apply(&declared);
        (declared.changes.len(), questions.len())
    };
    assert!(cluster.status().is_unprotected);
    cluster.set_policy("", "@daily");
    assert_eq!(cron(&cluster), "@daily");
    let hourly = BTreeMap::from([(template.to_owned(), "@hourly".parse().unwrap())]);
    assert_eq!([declare(&mut cluster, &hourly), declare(&mut cluster, &hourly)], [(1, 0), (0, 0)]);
    assert_eq!(cron(&cluster), "@hourly");
    cluster.set_policy("shop_data1", "off");
    assert_eq!((cron(&cluster), cluster.start_due()), ("off".to_owned(), None));
    assert_eq!(declare(&mut cluster, &BTreeMap::new()), (1, 1));
    assert_eq!(Vec::from_iter(cluster.harness.state.backups().policies.keys()), ["shop_data1"]);
}

#[test]
fn the_first_snapshot_is_immediate_a_failure_is_retried_and_two_missed_intervals_are_late() {
    let mut cluster = Cluster::with(db());
    cluster.set_policy(DATA, "@every 1h");
    let first = cluster.start_due().unwrap();
    cluster.finish(first, Some("disk full"));
    assert_eq!((cluster.status().error, cluster.start_due()), ("disk full".to_owned(), None));
    cluster.harness.now = cluster.harness.now + MINUTE;
    let retry = cluster.start_due().unwrap();
    cluster.store(retry);
    assert_eq!((cluster.status().error, cluster.start_due()), (String::new(), None));
    for is_late in [false, false, true] {
        cluster.harness.now = cluster.harness.now + HOUR;
        assert_eq!(cluster.status().is_late, is_late);
    }
    let (scheduled, requested) = (cluster.start_due().unwrap(), cluster.start(move_to("")).unwrap());
    assert_eq!(cluster.advance(requested, Phase::Running), Err(BackupError::WrongPhase));
    cluster.store(scheduled);
    assert_eq!(cluster.advance(requested, Phase::Running), Ok(()));
}

#[test]
fn holders_stay_when_nodes_join_and_a_damaged_one_is_replaced_and_reported() {
    let mut cluster = Cluster::with(db());
    cluster.take_snapshot();
    let holders = destinations(&cluster.harness.state, &cluster.set());
    (5..40).for_each(|number| _ = cluster.harness.add(node(number)));
    assert_eq!(destinations(&cluster.harness.state, &cluster.set()), holders);
    let damaged = update_set(&cluster.harness.state, cluster.set().id, |set| {
        set.record_check(holders[0], Some("bad pack".into()))
    });
    cluster.harness.apply(&damaged);
    let (state, set) = (&cluster.harness.state, cluster.set());
    assert!(!destinations(state, &set).contains(&holders[0]));
    assert_eq!(sources(state, &set, &set.snapshots[0], id(1)), [holders[1], holders[0]]);
    assert!(cluster.status().error.ends_with("is damaged: bad pack"));
}

#[test]
fn retention_thins_a_listing_and_keeps_the_last_three_however_old() {
    let mut cluster = Cluster::with(db());
    cluster.set_policy(DATA, "@hourly,keep=7d");
    cluster.take_snapshot();
    let (state, mut set, now) = (&cluster.harness.state, cluster.set(), Timestamp(0) + DAY * 100);
    set.snapshots.clear();
    // Each ID is the age in minutes.
    let ages: [i64; 10] = [1, 2, 3, 4, 5, 70, 80, 3000, 3100, 20_000];
    let listed = ages.map(|age| wire::ResticSnapshot {
        id: age.to_string(),
        created_at: now.0 - age * 60_000,
        ..Default::default()
    });
    let holder = Location::Node(id(2));
    set.reconcile(holder, &listed);
    set.snapshots[4].is_pinned = true;
    assert_eq!(expired(state, &set, holder, now), ["4", "80", "3100", "20000"]);
    assert_eq!(expired(state, &set, holder, now + DAY * 30).len(), ages.len() - 3);

    set.reconcile(Location::Node(id(3)), &listed);
    set.reconcile(holder, &listed[9..]);
    assert_eq!(expired(state, &set, holder, now), [""; 0], "a destination that lags keeps its last copy");
    set.reconcile(Location::Node(id(3)), &[]);
    assert_eq!(set.snapshots.len(), 1);
}

#[test]
fn commands_run_only_in_the_stack_that_owns_the_volume() {
    let mut cluster = Cluster::with(db());
    cluster.harness.create_unchecked(service("bank_db").of_stack("bank").volume(DATA));
    cluster.harness.settle();
    let task_of = |service: &str| {
        let policy =
            BackupPolicy { before: vec!["sync".into()], service: Some(service.into()), ..Default::default() };
        command_task(&cluster.harness.state, DATA, id(1), &policy)
    };
    assert_eq!(task_of("db"), Ok(Some(cluster.harness.live(cluster.db)[0].id)));
    assert_eq!(task_of("bank_db"), Err(BackupError::NoCommandTask(DATA.into())));
}

#[test]
fn the_history_of_operations_is_bounded() {
    let mut cluster = Cluster::with(db());
    (0..40).for_each(|_| cluster.take_snapshot());
    assert_eq!(cluster.harness.state.backups().operations.len(), 32);
}

#[test]
fn the_after_hook_of_a_failed_snapshot_precedes_the_next_snapshot() {
    let mut cluster = Cluster::with(db());
    let mut policy: BackupPolicy = "@daily".parse().unwrap();
    policy.after = vec!["resume".to_owned()];
    let set = set_policy(&cluster.harness.state, None, DATA, Some(policy), cluster.harness.now);
    cluster.harness.apply(&set.unwrap().0);
    let failed = cluster.start(Kind::Snapshot(Default::default())).unwrap();
    cluster.advance(failed, Phase::Running).unwrap();
    cluster.finish(failed, Some("disk full"));
    assert!(needs_after_hook(&cluster.harness.state, &cluster.operation(failed)));

    let next = cluster.start(Kind::Snapshot(Default::default())).unwrap();
    assert!(!may_begin(&cluster.harness.state, &cluster.operation(next)));
    cluster.harness.apply(&record_discarded(&cluster.harness.state, failed, id(1)));
    cluster.advance(next, Phase::Running).unwrap();
    cluster.store(next);
    assert!(!needs_after_hook(&cluster.harness.state, &cluster.operation(next)));
}

#[test]
fn a_keep_below_the_interval_is_rejected_and_a_stored_one_expires_nothing() {
    let (mut cluster, spec) = (Cluster::with(db()), stack("shop").service(db()).build());
    let policy: BackupPolicy = "@daily,keep=6m".parse().unwrap();
    let warnings = |cluster: &Cluster| {
        let (state, now) = (&cluster.harness.state, cluster.harness.now);
        let declared = declare_policies(state, None, &spec, &[(DATA.to_owned(), policy.clone())].into(), now);
        let set = |volume| set_policy(state, None, volume, Some(policy.clone()), now);
        [declared, set(DATA), set("")].map(|result| result.ok().map(|(_, warnings)| warnings.join("")))
    };
    assert_eq!(warnings(&cluster), [None, None, None]);

    for volume in [None, Some(DATA.to_owned())] {
        let stack = volume.as_ref().map(|_| "shop".to_owned());
        let stored =
            StoredPolicy { policy: policy.clone(), stack, since: Timestamp(0), covers_all_storage: false };
        cluster
            .harness
            .apply(&transaction(vec![BackupChange::SetPolicy { volume, policy: Some(Box::new(stored)) }]));
    }

    (0..5).for_each(|_| cluster.take_snapshot());
    let (state, set) = (&cluster.harness.state, cluster.set());
    assert_eq!(expired(state, &set, destinations(state, &set)[0], cluster.harness.now + DAY), [""; 0]);
}

#[test]
fn snapshots_expire_with_their_stack_unless_they_are_older() {
    for (is_older, kind) in [(false, Some("remove")), (true, None)] {
        let mut cluster = Cluster::with(db());
        cluster.take_snapshot();
        cluster.harness.remove(cluster.db);
        cluster.harness.settle();
        cluster
            .harness
            .release(stack("preview").service(service("preview_web")), Default::default(), Default::default())
            .unwrap();
        let state = &cluster.harness.state;
        let created_at = cluster.set().created_at + MINUTE * u32::from(is_older);
        let preview = Stack { created_at, ..Stack::clone(state.stacks().next().unwrap()) };
        let mut removal = expire_with(state, &preview, state.volume(DATA, id(1)).unwrap());
        removal.changes.extend(crate::volumes::forget(state, DATA, id(1)).changes);
        cluster.harness.apply(&removal);
        cluster.harness.now = cluster.harness.now + MINUTE;
        let started = cluster.start_due();
        assert_eq!(started.map(|id| cluster.operation(id).kind.name()), kind);
        started.into_iter().for_each(|id| cluster.finish(id, None));
        assert_eq!(cluster.harness.state.backups().sets.len(), usize::from(is_older));
    }
}

#[test]
fn a_viewer_does_not_read_the_commands_of_a_policy() {
    let mut cluster = Cluster::with(db());
    let policy = BackupPolicy { before: vec!["hunter2".into()], .."@daily".parse().unwrap() };
    let (set, _) = set_policy(&cluster.harness.state, None, DATA, Some(policy), cluster.harness.now).unwrap();
    cluster.harness.apply(&set);
    for (level, word) in [(UserRole::Viewer, "***"), (UserRole::Operator, "hunter2")] {
        let user = User { level, ..operator_of(&[]) };
        let listed = list(&cluster.harness.state, Some(&user), &Default::default(), cluster.harness.now);
        assert_eq!(listed.volumes[0].policy.as_ref().unwrap().before, [word]);
    }
}

#[test]
fn a_viewer_does_not_read_the_output_of_a_failed_command() {
    let mut cluster = Cluster::with(db());
    cluster.set_policy(DATA, "@daily");
    let id = cluster.start_due().unwrap();
    cluster.advance(id, Phase::Running).unwrap();
    cluster.finish(id, Some(&format!("exit code 1{}hunter2", proto::model::alert::OUTPUT_MARK)));
    for (level, is_shown) in [(UserRole::Viewer, false), (UserRole::Operator, true)] {
        let (user, state) = (User { level, ..operator_of(&[]) }, &cluster.harness.state);
        let listed = list(state, Some(&user), &Default::default(), cluster.harness.now);
        let single = describe(state, Some(&user), &cluster.operation(id));
        for error in [&listed.volumes[0].error, &listed.operations[0].error, &single.error] {
            assert!(error.starts_with("exit code 1"), "{error}");
            assert_eq!(error.contains("hunter2"), is_shown, "{error}");
        }
    }
}
