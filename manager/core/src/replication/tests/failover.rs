//! Changes of roles: failover, switchover, replacement, adoption and restored clusters.

use super::*;
use crate::{
    images,
    state::{
        Change,
        records::{catalog_change::CatalogChange, volumes::Contents},
    },
    volumes::{self, Observation, VolumeError},
};
use proto::model::{
    ExitStatus, MountKind, RestartCondition, SlotKey, TaskStatus, VolumeOptions,
    anonymous_volumes::{FROM_IMAGE, KEPT_LABEL, in_first_slot, source},
    project_files::DIGEST_LABEL,
};
use replication_core::group::Disposal;

impl Cluster {
    fn adopt(&mut self, node: u128) -> Result<(), VolumeError> {
        self.harness.apply(&volumes::adopt(&self.harness.state, DATA, id(node), None)?);
        self.settle();
        Ok(())
    }

    fn observe_data(&mut self, node: u128, name: &str) {
        let (state, contents) = (&self.harness.state, Contents::Data);
        let found =
            Observation { name: name.into(), contents, stack: None, imported_at: None, host_contents: None };
        self.harness.apply(&volumes::observe(state, id(node), state.version(), &[].into(), vec![found]));
    }

    fn restore(&mut self, backup: State) {
        self.harness.state = backup;
        self.harness.edit_cluster(|cluster| cluster.generation.number += 1);
        assert!(groups_on(&self.harness.state, id(1)).is_empty());
        self.settle();
    }
}

#[test]
fn the_standby_takes_over_before_the_primary_is_marked_down_and_fails_back() {
    let mut cluster = Cluster::replicated(db());
    cluster.harness.offline.insert(id(1));
    cluster.settle();
    assert_eq!(cluster.runs_on(), Some(2));
    cluster.recover(1);
    cluster.assert_in_sync(2, 1);
    cluster.lose(2);
    assert_eq!((cluster.runs_on(), cluster.listed().state()), (Some(1), Health::Degraded));
}

#[test]
fn a_failover_leaves_no_data_behind() {
    let source = source("shop_db", "/data", 1);
    let name = in_first_slot(&source);
    let options =
        VolumeOptions { labels: [(KEPT_LABEL.into(), FROM_IMAGE.into())].into(), ..Default::default() };
    let mut cluster =
        Cluster::with(service("shop_db").mount(MountKind::Volume { name: Some(source), options }));
    cluster.observe_data(1, &name);
    cluster.set(&name, true).unwrap();
    let reported = |cluster: &Cluster| {
        let state = &cluster.harness.state;
        let left_behind = state.volumes().filter(|copy| volumes::is_left_behind(state, copy));
        (left_behind.count(), volumes::waiting_without(state, id(1)).len())
    };
    cluster.lose(1);
    assert_eq!((cluster.members(), reported(&cluster)), (vec![2, 1], (0, 0)));
    cluster.wait(10 * MINUTE);
    assert_eq!((cluster.members(), reported(&cluster)), (vec![2, 3], (0, 0)));
    cluster.observe_data(1, &name);
    assert_eq!(reported(&cluster), (0, 0), "a returning node reports its link as data");
}

#[test]
fn a_replaced_primary_cannot_be_adopted() {
    let mut cluster = Cluster::replicated(db());
    cluster.lose(1);
    cluster.harness.scale(cluster.db, 0);
    cluster.wait(10 * MINUTE);
    assert_eq!(cluster.members(), [2, 3]);
    assert!(matches!(cluster.adopt(1), Err(VolumeError::NotFound { .. })));
}

#[test]
fn a_volume_that_leaves_its_group_has_no_record_on_the_former_primary() {
    let mut cluster = Cluster::replicated(db());
    cluster.lose(1);
    cluster.set(DATA, false).unwrap();
    let nodes = Vec::from_iter(cluster.harness.state.volumes_named(DATA).map(|copy| copy.node));
    assert_eq!((nodes, cluster.runs_on()), (vec![id(2)], Some(2)));
}

#[test]
fn no_task_starts_until_the_new_primary_has_linked_the_volume() {
    let mut cluster = Cluster::replicated(db());
    cluster.fault = Some(VolumeReport { location: Some(Location::Missing), ..Default::default() });
    cluster.lose(1);
    assert_eq!((cluster.runs_on(), cluster.listed().state()), (None, Health::Switching));
}

#[test]
fn a_drain_switches_over_and_the_drained_standby_is_replaced_later() {
    let mut cluster = Cluster::replicated(db());
    assert!(volumes::waiting_without(&cluster.harness.state, id(1)).is_empty());
    cluster.harness.drain(id(1));
    cluster.settle();
    assert_eq!((cluster.members(), cluster.runs_on()), (vec![2, 1], Some(2)));
    cluster.wait(10 * MINUTE);
    cluster.assert_in_sync(2, 3);
}

#[test]
fn a_shutdown_waits_for_the_switchover() {
    let mut cluster = Cluster::replicated(db());
    let remaining =
        |cluster: &Cluster| crate::orchestrator::shutdown::remaining(&cluster.harness.state, id(1));
    cluster.harness.shut_down(id(1));
    assert_eq!(remaining(&cluster), [format!("volume {DATA}")]);
    cluster.settle();
    assert_eq!((cluster.members(), cluster.runs_on(), remaining(&cluster)), (vec![2, 1], Some(2), vec![]));
}

#[test]
fn a_task_runs_on_its_drained_primary_until_the_standby_can_take_over() {
    for stops_first in [false, true] {
        let mut cluster = Cluster::replicated(db());
        cluster.harness.drain(id(1));
        if stops_first {
            assert!(cluster.step() && cluster.group().unwrap().is_switching);
        }
        cluster.harness.offline.insert(id(2));
        cluster.harness.run_for(MINUTE);
        cluster.settle();
        assert_eq!(cluster.runs_on(), Some(1), "{stops_first}");
        cluster.recover(2);
        assert_eq!(cluster.runs_on(), Some(2));
    }
}

#[test]
fn a_removed_primary_is_replaced() {
    let mut cluster = Cluster::replicated(db());
    cluster.harness.offline.insert(id(1));
    cluster.harness.remove_node(id(1));
    cluster.settle();
    cluster.assert_in_sync(2, 3);
}

#[test]
fn an_outdated_standby_is_used_only_when_adopted() {
    let mut cluster = Cluster::replicated(db());
    assert!(matches!(cluster.adopt(2), Err(VolumeError::Serving { .. })));
    cluster.lose(2);
    cluster.lose(1);
    cluster.recover(2);
    assert_eq!((cluster.runs_on(), cluster.listed().state()), (None, Health::Unavailable));
    cluster.adopt(2).unwrap();
    cluster.assert_in_sync(2, 3);
    assert_eq!(cluster.group().unwrap().former.get(&id(1)), Some(&Disposal::Keep));
}

#[test]
fn a_standby_that_never_synced_cannot_be_adopted() {
    let mut cluster = Cluster::with(db());
    cluster.harness.offline.insert(id(2));
    cluster.set(DATA, true).unwrap();
    cluster.lose(1);
    assert!(matches!(cluster.adopt(2), Err(VolumeError::NeverSynced { .. })));
}

#[test]
fn a_volume_that_was_given_up_is_not_promoted_and_its_primary_can_return() {
    let mut cluster = Cluster::replicated(db());
    cluster.harness.scale(cluster.db, 0);
    cluster.settle();
    cluster.harness.change(Change::LeaveData { service: cluster.db, slot: SlotKey::Replica(1) });
    cluster.lose(1);
    assert_eq!(cluster.members(), [1, 2]);
    cluster.harness.offline.clear();
    cluster.harness.pass();
    for report in cluster.reports.entry(id(1)).or_default().groups.values_mut() {
        report.status.claim = Claim::Restarted(Uuids { current: 2, bitmap: 0 });
    }
    cluster.step();
    assert_eq!((cluster.members(), cluster.group().unwrap().pair.phase), (vec![1, 2], Phase::Alone));
}

#[test]
fn a_restored_state_follows_a_later_failover_even_of_an_unknown_group() {
    for knows_group in [true, false] {
        let mut cluster = Cluster::with(db());
        cluster.harness.apply(&transaction([ReplicationChange::SetDefault(true)]));
        if knows_group {
            cluster.settle();
        }
        let backup = cluster.harness.state.clone();
        cluster.settle();
        cluster.lose(1);
        cluster.recover(1);
        cluster.restore(backup);
        cluster.assert_in_sync(2, 1);
    }
}

#[test]
fn a_restored_group_waits_for_a_silent_member() {
    let mut cluster = Cluster::replicated(db());
    cluster.reports.remove(&id(2));
    cluster.restore(cluster.harness.state.clone());
    assert_eq!(cluster.listed().state(), Health::Unavailable);
    cluster.adopt(1).unwrap();
    assert_eq!(cluster.listed().state(), Health::InSync);
}

#[test]
fn a_task_that_its_node_kills_returns_despite_its_restart_policy() {
    let mut cluster = Cluster::replicated(db().restart(|it| it.condition = RestartCondition::None));
    let exit = Some(ExitStatus { code: 137, oom_killed: false });
    let status = TaskStatus { state: TaskState::Failed, exit, ..TaskStatus::new(cluster.harness.now) };
    cluster.harness.change(Change::ReportStatus { task: cluster.harness.live(cluster.db)[0].id, status });
    cluster.wait(MINUTE);
    cluster.assert_in_sync(1, 2);
}

#[test]
fn a_standby_whose_sync_was_interrupted_cannot_be_adopted() {
    let mut cluster = Cluster::replicated(db());
    cluster.harness.offline.insert(id(1));
    cluster.harness.run_for(MINUTE);
    let report = cluster.reports.get_mut(&id(2)).unwrap().groups.values_mut().next().unwrap();
    let Claim::Fenced(fenced) = FENCED else { unreachable!() };
    report.status.claim = Claim::Fenced(Fenced { is_up_to_date: false, uuids: None, ..fenced });
    while cluster.step() {}
    assert!(matches!(cluster.adopt(2), Err(VolumeError::NeverSynced { .. })));
}

#[test]
fn a_daemon_may_restart_before_its_connected_copy_is_replaced() {
    let mut cluster = Cluster::replicated(db());
    cluster.harness.offline.insert(id(1));
    let phases = [(); 2].map(|()| {
        cluster.harness.run_for(MINUTE);
        while cluster.step() {}
        cluster.group().unwrap().pair.phase
    });
    assert!(matches!(phases, [Phase::InSync(_), Phase::Handover(_)]), "{phases:?}");
}

#[test]
fn one_node_cannot_invent_a_group_after_a_restore() {
    let mut other = Cluster::replicated(db());
    other.lose(1);
    let mut cluster = Cluster::with(db());
    cluster.reports = [(id(2), other.reports[&id(2)].clone())].into();
    cluster.restore(cluster.harness.state.clone());
    assert_eq!(cluster.group(), None);
}

#[test]
fn a_standby_stores_project_files_until_replication_ends() {
    let [own, other] = ["own", "other"].map(images::testing::digest);
    let labels = [(DIGEST_LABEL.to_owned(), own.to_string())].into();
    let files = MountKind::Volume { name: None, options: VolumeOptions { labels, ..Default::default() } };
    let mut cluster = Cluster::replicated(db().mount(files));
    let store = |cluster: &mut Cluster, changes| {
        cluster.harness.apply(&Transaction::of_catalog(changes, cluster.harness.now));
        images::replication::plan(&cluster.harness.state, &BTreeSet::new())
    };
    let added = [&own, &other].map(|digest| images::project_files::add("shop", digest, 1, id(4)));
    let plans = store(&mut cluster, added.concat());
    assert_eq!((&plans[&id(2)].fetch, plans.get(&id(3))), (&vec![(own.clone(), 1)], None));

    let fetched = [2, 5, 6].map(|node| CatalogChange::AddReplica { node: id(node), digest: own.clone() });
    assert_eq!(store(&mut cluster, fetched.into())[&id(2)].release, []);
    cluster.set(DATA, false).unwrap();
    let plans = images::replication::plan(&cluster.harness.state, &BTreeSet::new());
    assert_eq!(plans[&id(2)].release, [own]);
}
