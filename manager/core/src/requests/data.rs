//! Leaving the data of slots where it is, so that their tasks start elsewhere without it.

use super::service::ServiceError;
use crate::{
    queries::{backups, budget::as_seen, failover::is_lost_replica},
    state::{
        Change, State, Transaction,
        derived::{
            claims::{self, mounted_name},
            tasks::runs,
        },
    },
    volumes::{self, Sharing},
};
use proto::model::{DesiredState, Service, Slot, SlotKey};

/// Lets slots of a service go that have data on a node and no task that runs there: one, or all of them.
///
/// A slot whose task runs keeps its data. Whoever wants to move it drains the node, or constrains the service to others.
pub fn leave(state: &State, service: &Service, slot: Option<Slot>) -> Result<Transaction, ServiceError> {
    let name = &service.spec.name;
    let asked = slot.map(SlotKey::Replica);
    let copies = |slot| {
        let homes = state.homes_of(&service.spec, slot);
        Vec::from_iter(
            homes.filter_map(move |(source, node)| Some((mounted_name(source, name, slot)?, node))),
        )
    };
    // The slots on one copy leave it together, or it would be split when its node returns.
    let is_asked = |key: &SlotKey| {
        asked
            .is_none_or(|asked| asked == *key || copies(asked).iter().any(|copy| copies(*key).contains(copy)))
    };
    let mut slots = state.slots_with_data(name);
    // A task that has never run may be waiting for an existing copy.
    let sharing = Sharing::of(state);
    for task in state.tasks_of(service.id).filter(|task| task.is_runnable() && task.node.is_none()) {
        if !volumes::locate(&sharing, &task.spec, task.slot).is_ok_and(|found| found.required.is_none()) {
            slots.insert(task.slot);
        }
    }
    let has_data = slots.into_iter().filter(is_asked);
    let tasks_of = |key: SlotKey| state.tasks_in(service.id, key);
    let (at_home, away): (Vec<SlotKey>, Vec<SlotKey>) =
        has_data.partition(|&key| tasks_of(key).any(|task| runs(state, task)));
    if away.is_empty() {
        let what = slot.map_or_else(|| name.to_string(), |slot| format!("{name}.{slot}"));
        return Err(match at_home.is_empty() {
            true => ServiceError::NoData(what),
            false => ServiceError::AtItsData(what),
        });
    }
    for &slot in &away {
        let mut names =
            claims::claims(&service.spec).filter_map(|claim| mounted_name(claim.source, name, slot));
        names.try_for_each(|volume| backups::check_idle(state, &volume))?;
    }
    let left = away.iter().map(|&slot| Change::LeaveData { service: service.id, slot });
    let lost = away.iter().flat_map(|&key| tasks_of(key)).filter(|task| is_lost_replica(state, task));
    let stops = lost.map(|task| Change::SetDesired { task: task.id, desired: DesiredState::Shutdown });
    // One may have come to run meanwhile.
    let expect = away.iter().flat_map(|&key| tasks_of(key)).map(|task| as_seen(task));
    let transaction = Transaction { expect: expect.collect(), changes: stops.chain(left).collect() };
    let mut after = state.clone();
    if after.apply(&transaction).is_ok() {
        let changed = Sharing::of(&after);
        let required = |sharing, slot| volumes::locate(sharing, &service.spec, slot).ok()?.required;
        let unchanged = |&slot: &SlotKey| {
            required(&sharing, slot).filter(|was| required(&changed, slot).as_ref() == Some(was))
        };
        if let Some((data, _)) =
            unchanged(&away[0]).filter(|_| away.iter().all(|slot| unchanged(slot).is_some()))
        {
            return Err(ServiceError::DataStillNeeded {
                task: format!("{name}.{}", away[0]),
                data: claims::describe(&data),
            });
        }
    }
    Ok(transaction)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{TestHarness, node, service};
    use proto::model::{NodeId, ServiceId, TaskState};

    /// Two replicas with a volume each, and one of their nodes drained.
    fn half_away() -> (TestHarness, ServiceId, NodeId) {
        let mut harness = TestHarness::new();
        for number in [1, 2, 3] {
            harness.add(node(number));
        }
        let db = harness.create(service("db").replicas(2).volume("data-{{.Task.Slot}}"));
        harness.settle();
        let away = harness.live(db)[1].node.unwrap();
        harness.drain(away);
        harness.settle();
        (harness, db, away)
    }

    #[test]
    fn a_slot_that_waits_for_its_data_starts_elsewhere_without_and_the_others_stay_where_theirs_is() {
        let (mut harness, db, away) = half_away();
        let waiting = |harness: &TestHarness| {
            harness.live(db).iter().filter(|task| task.status.state == TaskState::Pending).count()
        };
        assert_eq!(waiting(&harness), 1);
        let first = harness.live(db)[0].clone();
        let left = leave(&harness.state, &harness.service(db), None).unwrap();
        harness.apply(&left);
        harness.settle();
        assert_eq!(waiting(&harness), 0);
        assert!(harness.live(db).iter().all(|task| task.node != Some(away)));
        assert_eq!(harness.live(db)[0].id, first.id);
        harness.fail_one(db);
        harness.settle();
        assert_eq!(harness.live(db)[0].node, first.node);
    }

    #[test]
    fn a_task_that_runs_keeps_its_data() {
        let (harness, db, _) = half_away();
        let ask = |slot| leave(&harness.state, &harness.service(db), Some(slot)).map(|_| ());
        assert_eq!(ask(1), Err(ServiceError::AtItsData("db.1".into())));
        assert_eq!(ask(2), Ok(()));
        assert_eq!(ask(3), Err(ServiceError::NoData("db.3".into())));
    }

    #[test]
    fn a_task_that_came_to_run_meanwhile_keeps_its_data() {
        let (mut harness, db, away) = half_away();
        let late = leave(&harness.state, &harness.service(db), None).unwrap();
        harness.edit_node(away, |node| node.spec.availability = proto::model::Availability::Active);
        harness.settle();
        assert!(harness.state.apply(&late).is_err());
    }
}
