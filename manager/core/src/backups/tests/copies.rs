//! Missing copies, damaged repositories, and the schedule of their repair.

use super::*;
use crate::{
    backups::{
        copies::HOLDER_GRACE,
        damage::REPLACED_KEPT,
        recovery::tests::target,
        retention::{DAY, HOUR},
    },
    state::records::backups::Location,
};
use proto::model::{Availability, Timestamp};

impl Cluster {
    fn missing(&self) -> Vec<Location> {
        missing_copies(&self.harness.state, &self.set(), self.harness.now)
            .iter()
            .map(|copy| copy.to)
            .collect()
    }

    fn holders(&self) -> Vec<NodeId> {
        let (state, set) = (&self.harness.state, self.set());
        let holders = destinations(state, &set).into_iter();
        holders.filter_map(|it| if let Location::Node(node) = it { Some(node) } else { None }).collect()
    }

    /// Runs the maintenance that must be due soon, and lets it make all copies.
    fn maintain(&mut self) {
        self.harness.now = self.harness.now + Duration::from_secs(2);
        let (started, known) = (self.start_due().unwrap(), self.set());
        assert_eq!(self.operation(started).kind.name(), "maintenance");
        let missing = missing_copies(&self.harness.state, &known, self.harness.now);
        self.edit_set(|set| missing.iter().for_each(|copy| set.add_snapshot(copy.snapshot.clone(), copy.to)));
        self.finish(started, None);
    }

    fn set_bucket(&mut self) {
        let change = BackupChange::SetTarget { target: Some(target()), at: self.harness.now };
        self.harness.apply(&transaction(vec![change]));
    }
}

#[test]
fn a_new_bucket_gets_the_retained_snapshots_and_is_a_problem_until_then() {
    let mut cluster = Cluster::with(db());
    cluster.set_policy(DATA, "@daily");
    for _ in 0..5 {
        cluster.take_snapshot();
    }
    cluster.edit_set(|set| set.snapshots[3..].iter_mut().for_each(|it| it.is_pinned = false));
    assert_eq!((cluster.missing(), cluster.status().missing_copy), (vec![], String::new()));
    cluster.set_bucket();
    assert_eq!(cluster.missing(), [Location::Bucket; 4]);
    assert!(cluster.status().missing_copy.ends_with("is not in the bucket yet"));
    cluster.maintain();
    assert_eq!((cluster.missing(), cluster.status().missing_copy), (vec![], String::new()));
}

#[test]
fn the_oldest_snapshot_outlives_the_replacement_of_every_holder() {
    let mut cluster = Cluster::with(db());
    cluster.set_policy(DATA, "@yearly,copies=1");
    cluster.take_snapshot();
    for number in 5..10 {
        let old = cluster.holders()[0];
        let only = |cluster: &Cluster| only_copies(&cluster.harness.state, old, cluster.harness.now);
        cluster.harness.add(node(number));
        assert!(!only(&cluster)[0].is_copying);
        cluster.harness.edit_node(old, |node| node.spec.availability = Availability::Drain);
        assert!(only(&cluster)[0].is_copying);
        cluster.maintain();
        assert_eq!(only(&cluster), []);
        cluster.harness.remove_node(old);
        assert_eq!((cluster.set().snapshots.len(), cluster.missing()), (1, vec![]));
    }
}

#[test]
fn a_drain_of_both_holders_waits_for_a_third() {
    let mut cluster = Cluster::with(db());
    cluster.take_snapshot();
    let holders = cluster.holders();
    for &holder in &holders {
        cluster.harness.edit_node(holder, |node| node.spec.availability = Availability::Drain);
    }
    let only = |cluster: &Cluster| only_copies(&cluster.harness.state, holders[0], cluster.harness.now);
    assert!(only(&cluster)[0].is_copying && only(&cluster)[0].count == 0);
    cluster.maintain();
    assert_eq!((only(&cluster), cluster.missing()), (vec![], vec![]));
}

#[test]
fn only_a_forced_removal_abandons_the_last_copy_of_a_snapshot() {
    let mut cluster = Cluster::with(db());
    cluster.set_policy(DATA, "@yearly,copies=1");
    cluster.take_snapshot();
    let holder = cluster.holders()[0];
    cluster.lose(holder);
    let (state, now) = (&cluster.harness.state, cluster.harness.now);
    let remove = |force| crate::requests::node::remove(state, state.node(holder).unwrap(), force, now);
    assert!(remove(false).unwrap_err().to_string().contains("has the only copy of snapshots of shop_data"));
    assert!(remove(true).is_ok());
}

#[test]
fn a_holder_that_reboots_is_not_replaced_but_one_that_stays_down_is() {
    let mut cluster = Cluster::with(db());
    cluster.take_snapshot();
    cluster.lose(cluster.holders()[0]);
    assert_eq!(cluster.missing(), []);
    cluster.harness.now = cluster.harness.now + HOLDER_GRACE;
    assert_eq!(cluster.missing().len(), 1);
}

#[test]
fn the_replacement_of_a_damaged_repository_backs_off_and_reports_what_was_lost() {
    let mut cluster = Cluster::with(db());
    cluster.set_policy(DATA, "@yearly,copies=1");
    cluster.take_snapshot();
    cluster.take_snapshot();
    let location = Location::Node(cluster.holders()[0]);
    cluster.edit_set(|set| set.record_check(location, Some("bad pack".into())));
    let mut delays = Vec::new();
    for _ in 0..13 {
        let before = cluster.harness.now;
        let Due::At(at) = next_due(&cluster.harness.state, before, &mut cluster.ids) else {
            panic!("nothing waits")
        };
        cluster.harness.now = at;
        let started = cluster.start_due().unwrap();
        cluster.finish(started, Some("disk full"));
        delays.push(at.since(before));
    }
    assert_eq!(
        [delays[0], delays[1], delays[2], delays[12]],
        [Duration::from_secs(2), MINUTE, MINUTE * 2, DAY]
    );

    let (old, now) = (cluster.set(), cluster.harness.now);
    let saved = [wire::ResticSnapshot { id: old.snapshots[1].id.clone(), ..Default::default() }];
    (0..2).for_each(|_| cluster.edit_set(|set| set.replace_repository(location, 0, &saved, now)));
    let set = cluster.set();
    assert_eq!((set.snapshots.as_slice(), set.damaged.len()), (&old.snapshots[1..], 0));
    assert_eq!(set.repository(location), old.repository(location).replace('-', ".1-"));
    assert!(cluster.status().notice.unwrap().message.starts_with("1 of its snapshots had no intact copy"));
    cluster.edit_set(|set| set.replace_repository(location, 1, &saved, now));
    let obsolete = |at: Timestamp| obsolete(&cluster.harness.state, &cluster.set(), at);
    // The first generation has the remains of the lost snapshot.
    assert_eq!([obsolete(now + HOUR), obsolete(now + REPLACED_KEPT)], [vec![], vec![(location, 1)]]);
    let started = cluster.start_due().unwrap();
    assert_eq!(cluster.operation(started).kind.name(), "snapshot");
}

#[test]
fn the_daily_check_reads_all_of_a_bucket_in_turn_and_stays_within_its_limit() {
    const SIZE: u64 = 1 << 30;
    let mut cluster = Cluster::with(db());
    cluster.set_bucket();
    let started = cluster.start(Kind::Snapshot(Default::default())).unwrap();
    cluster.store_as(started, &Snapshot { size_bytes: SIZE, ..Snapshot::default() });
    for (limit, days, parts) in [
        (None, 7, 7),
        (Some(SIZE), 7, 7),
        (Some(SIZE / 20), 32, 32),
        (Some(SIZE / 1000), 1024, 256),
        (Some(0), 7, 0),
    ] {
        let target = Some(proto::model::BackupTarget { verify_limit_bytes: limit, ..target() });
        cluster
            .harness
            .apply(&transaction(vec![BackupChange::SetTarget { target, at: cluster.harness.now }]));
        let on = |location, day| {
            CheckPart::of(&cluster.harness.state, location, cluster.harness.now + 24 * 60 * MINUTE * day)
        };
        let mut read =
            Vec::from_iter((0..days).map(|day| on(Location::Bucket, day).part).filter(|&part| part > 0));
        read.sort_unstable();
        assert_eq!(read, Vec::from_iter(1..=parts), "{limit:?}");
        assert_eq!(on(Location::Node(id(2)), 0).parts, 7);
    }
}

#[test]
fn the_verify_limit_stays_until_another_is_set() {
    let limited = |verify_limit_bytes| proto::model::BackupTarget { verify_limit_bytes, ..target() };
    let backups = crate::state::records::backups::VolumeBackups {
        target: Some(limited(Some(5))),
        ..Default::default()
    };
    let inherited = [None, Some(0)].map(|new| backups.inherit_verify_limit(limited(new)).verify_limit_bytes);
    assert_eq!(inherited, [Some(5), Some(0)]);
}

#[test]
fn a_drain_waits_for_one_retry_of_a_failed_copy() {
    let mut cluster = Cluster::with(db());
    cluster.set_policy(DATA, "@yearly,copies=1");
    cluster.take_snapshot();
    let holder = cluster.holders()[0];
    cluster.harness.edit_node(holder, |node| node.spec.availability = Availability::Drain);
    for (failures, waits) in [(1, true), (2, false)] {
        cluster.edit_set(|set| {
            (set.maintenance_error, set.maintenance_failures) = (Some("lost".into()), failures)
        });
        assert_eq!(only_copies(&cluster.harness.state, holder, cluster.harness.now)[0].is_copying, waits);
    }
}
