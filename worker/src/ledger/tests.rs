//! What a restarted daemon finds in the ledger.

use super::*;
use proptest::prelude::*;
use storage::disk::MemDisk;

fn open(disk: &MemDisk) -> Ledger {
    Ledger::open(Arc::new(disk.clone())).unwrap()
}

fn holding() -> Holding {
    let device = HeldDevice { kind: "a.example/x".into(), name: "one".into(), files: Default::default() };
    Holding { devices: vec![device], ..Holding::default() }
}

proptest! {
    #[test]
    fn a_task_is_read_back_after_a_restart(task in proto::testing::task()) {
        let disk = MemDisk::new();
        open(&disk).apply(&[LedgerChange::Put(Box::new(task.clone()))]).unwrap();
        prop_assert_eq!(open(&disk).tasks().unwrap(), vec![task.clone()]);
        open(&disk).apply(&[LedgerChange::Remove(task.id)]).unwrap();
        prop_assert_eq!(open(&disk).tasks().unwrap(), vec![]);
    }
}

#[test]
fn what_a_container_holds_is_read_back_until_it_is_released() {
    let disk = MemDisk::new();
    let id = TaskId::from_bits(7);
    let ledger = open(&disk);
    ledger.hold(id, &holding());
    assert_eq!(ledger.holdings().unwrap().len(), 1, "others are not given its devices");
    ledger.apply(&[]).unwrap();
    assert_eq!(open(&disk).holdings().unwrap(), BTreeMap::from([(id, holding())]));
    ledger.release(id).unwrap();
    ledger.apply(&[]).unwrap();
    assert!(open(&disk).holdings().unwrap().is_empty());
    open(&disk).apply(&[LedgerChange::Remove(id)]).unwrap();
    assert!(open(&disk).raw(HOLDINGS).unwrap().is_empty());
}

#[test]
fn only_what_a_restarted_daemon_comes_to_by_itself_waits_for_the_next_write() {
    use proto::model::{DesiredState as Desired, TaskState as State};
    let mut task = proto::testing::sample(proto::testing::task());
    for (remove_when_ended, before, waits) in [
        (true, State::Complete, true),
        (false, State::Complete, false),
        (true, State::Running, true),
        (true, State::Ready, false),
    ] {
        let disk = MemDisk::new();
        let ledger = open(&disk);
        ledger.make_own(task.id, OwnTask { remove_when_ended, ..OwnTask::default() });
        for (state, desired) in [(before, Desired::Running), (State::Complete, Desired::Remove)] {
            (task.status.state, task.desired) = (state, desired);
            ledger.apply_or_note(&[LedgerChange::Put(Box::new(task.clone()))]).unwrap();
            assert_eq!(ledger.tasks().unwrap(), [task.clone()]);
        }
        let durable = open(&disk).task(task.id).unwrap().unwrap();
        assert_eq!(durable.desired == Desired::Running, waits, "{remove_when_ended} {before}");

        assert_eq!(ledger.apply_or_note(&[LedgerChange::Remove(task.id)]).unwrap(), Noted::Removal);
        assert_eq!((ledger.tasks().unwrap().len(), open(&disk).tasks().unwrap().len()), (0, 1));
        ledger.apply(&[]).unwrap();
        assert_eq!(open(&disk).tasks().unwrap(), []);
    }
}

#[test]
fn a_ledger_of_a_newer_version_is_refused() {
    let disk = MemDisk::new();
    disk.batch(vec![Op::put(FORMAT, FORMAT_KEY, 5u32.to_be_bytes())]).unwrap();
    assert!(matches!(Ledger::open(Arc::new(disk)), Err(LedgerError::Newer { found: 5 })));
}

#[test]
fn a_damaged_row_is_named() {
    let disk = MemDisk::new();
    let id = TaskId::from_bits(7);
    disk.batch(vec![Op::put(TASKS, key(id), b"{".to_vec())]).unwrap();
    let error = open(&disk).tasks().unwrap_err().to_string();
    assert!(error.contains(&id.to_string()) && error.contains("move `ledger.sealed`"), "{error}");
}
