//! What a restarted daemon finds in the ledger.

use super::*;
use proptest::prelude::*;
use storage::disk::MemDisk;
use worker_core::tables::Tables;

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
fn a_copy_has_all_that_the_ledger_had() {
    let (disk, copy) = (MemDisk::new(), MemDisk::new());
    let id = TaskId::from_bits(7);
    let ledger = open(&disk);
    ledger.hold(id, &holding());
    ledger.keep_networks([], &Tables::default()).unwrap();
    copy_ledger(&disk, &copy).unwrap();
    assert_eq!(open(&copy).holdings().unwrap().len(), 1);
    assert_eq!(open(&copy).networks().unwrap(), Some(Tables::default()));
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

#[test]
fn the_latest_format_waits_until_an_upgrade_is_finalized() {
    let (disk, hold) = (storage::disk::MemDisk::new(), tempfile::NamedTempFile::new().unwrap());
    let ledger =
        Ledger::open(Arc::new(disk.clone())).unwrap().with_upgrade_hold(Some(hold.path().to_owned()));
    let format = || ledger.apply(&[]).map(|()| disk.get(FORMAT, FORMAT_KEY).unwrap().unwrap()).unwrap();
    assert!(matches!(ledger.require_latest_format("this"), Err(LedgerError::UpgradeHeld(_))));
    assert_eq!(format(), INITIAL_FORMAT.to_be_bytes());
    drop(hold);
    ledger.require_latest_format("this").unwrap();
    assert_eq!(format(), LEDGER_FORMAT.to_be_bytes());
}

#[test]
fn an_upgrade_holds_back_only_a_format_that_its_previous_release_cannot_read() {
    let hold = tempfile::NamedTempFile::new().unwrap();
    let disk = Arc::new(storage::disk::MemDisk::new());
    let ledger = Ledger::open(disk).unwrap().with_upgrade_hold(Some(hold.path().to_owned()));
    for (contents, is_held) in [
        ("13\nshoal 0.3.0\n", false),
        ("13\nshoal 0.10.1 (0123abcd)\n", false),
        // Release 0.2 reports this version.
        ("13\nshoal 0.1.0\n", true),
        ("13\nshoal 0\n", true),
        ("13\n", true),
    ] {
        std::fs::write(hold.path(), contents).unwrap();
        assert_eq!(ledger.is_upgrade_held(), is_held, "{contents:?}");
    }
}
