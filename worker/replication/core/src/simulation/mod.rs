//! Seeded histories of the arbiter's and the nodes' rules on a model of DRBD. See "Tests" in the design.

mod control;
mod drbd;
mod history;
mod node;
mod world;

use crate::arbiter::Intent;
use control::Control::{self, *};
use world::{Event, Violation, World};

/// After a change of the rules, try 300,000, which take a minute with `--release`.
const SEEDS: u64 = 2_000;

fn assert_holds(controls: &'static [Control], seeds: u64) {
    for seed in 0..seeds {
        if history::run(&mut World::new(controls), seed).is_err() {
            let mut world = World::new(controls);
            world.trace = Some(Vec::new());
            let violation = history::run(&mut world, seed).unwrap_err();
            panic!("{}\nseed {seed} with {controls:?}: {violation:?}", world.trace.unwrap().join("\n"));
        }
    }
}

fn assert_loses_writes(controls: &'static [Control]) {
    let loses = |seed| history::run(&mut World::new(controls), seed) == Err(Violation::LostWrite);
    assert!((0..10_000).any(loses), "no history with {controls:?} lost a write");
}

#[test]
fn no_history_loses_a_write_or_reaches_a_dead_end() {
    assert_holds(&[], SEEDS);
}

#[test]
fn a_promotion_that_lacks_one_check_loses_writes() {
    for controls in [&[AnyPhase], &[AnyDisk], &[AnyEpoch], &[NoFlush], &[NoDisconnect]] {
        assert_loses_writes(controls);
    }
}

/// A standby that attaches again is `Consistent` until it connects, which takes a new `Joining` epoch.
#[test]
fn the_attach_id_and_the_disk_state_each_exclude_a_reattached_standby() {
    assert_holds(&[AnyAttach], 100);
    assert_holds(&[OnlyForcedDisconnects, AnyDisk], 100);
    assert_loses_writes(&[OnlyForcedDisconnects, AnyDisk, AnyAttach]);
}

#[test]
fn a_standby_that_loses_power_after_it_has_acknowledged_a_barrier_keeps_the_write() {
    use Event::*;
    for (controls, expected) in [(&[][..], Ok(())), (&[NoWriteThrough], Err(Violation::Diverged))] {
        let mut world = World::new(controls);
        history::recover(&mut world, None).unwrap();
        for (at, event) in [(1, Barrier), (0, Receive), (1, PowerCut { kept: 0 })] {
            world.apply(at, event).unwrap();
        }
        assert_eq!(history::recover(&mut world, None), expected);
    }
}

#[test]
fn a_resume_without_permission_loses_writes() {
    assert_loses_writes(&[NoPermission]);
}

#[test]
fn a_restart_without_the_uuid_proof_loses_writes() {
    assert_loses_writes(&[NoUuidProof]);
}

#[test]
fn an_abort_beside_running_containers_loses_writes() {
    assert_loses_writes(&[NoKill]);
}

#[test]
fn a_diskless_primary_that_does_not_freeze_loses_writes() {
    assert_loses_writes(&[NoSuspendWithoutData]);
}

#[test]
fn a_connection_outside_joining_loses_writes() {
    assert_loses_writes(&[ConnectFrozen]);
    assert_loses_writes(&[ConnectSecondaries]);
}

#[test]
fn a_false_split_brain_heals() {
    assert_holds(&[NoReattach], 100);
}

#[test]
fn a_reboot_a_lost_link_or_a_handover_needs_no_full_sync() {
    let faults = [Event::PowerCut { kept: 0 }, Event::Shutdown, Event::Mute, Event::Intend(Intent::Switch)];
    for (at, fault) in faults.into_iter().flat_map(|fault| [(0, fault), (1, fault)]) {
        let mut world = World::new(&[]);
        history::recover(&mut world, None).unwrap();
        let before = world.pair;
        world.apply(at, fault).unwrap();
        (0..5).try_for_each(|_| history::round(&mut world, None, false)).unwrap();
        history::recover(&mut world, None).unwrap();
        assert!(world.pair.epoch > before.epoch, "{fault:?} on {at}");
        assert!(before.members().all(|old| world.pair.member(old.node) == Some(old)), "{fault:?} on {at}");
    }
}

#[test]
fn a_standby_whose_disk_fails_in_a_handover_gets_every_write_back() {
    use Event::*;
    let mut world = World::new(&[]);
    history::recover(&mut world, None).unwrap();
    let demote =
        [Intend(Intent::Switch), Arbitrate, Assign { age: 0 }, Run { expired: 0 }, Run { expired: 0 }];
    let fail = [FailDisk { kept: 0 }, Barrier, PowerCut { kept: 0 }];
    demote.into_iter().try_for_each(|event| world.apply(0, event)).unwrap();
    fail.into_iter().try_for_each(|event| world.apply(1, event)).unwrap();
    assert_eq!(history::recover(&mut world, None), Ok(()));
}
