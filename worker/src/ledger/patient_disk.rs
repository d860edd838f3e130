//! The ledger's disk. While there is no room it takes what is to be written all the same, and writes it later: a node goes on
//! with a full disk, and can end what fills it.

use nix::sys::statvfs::statvfs;
use proto::error_chain::Chain;
use std::{
    collections::BTreeMap,
    ops::ControlFlow,
    path::Path,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
};
use storage::disk::{Disk, DiskError, KeyRange, Op, Table};
use tracing::{info, warn};

/// More than the database takes for one batch. If it found no room in the midst of that, it could not be read before there is some.
const ROOM_BYTES: u64 = 16 << 20;

/// The rows of a table.
pub(super) type Rows = BTreeMap<Vec<u8>, Vec<u8>>;

/// Says whether there is room for one more batch.
pub(super) type HasRoom = Box<dyn Fn() -> bool + Send + Sync>;

/// Opens the disk below anew, which is closed by then.
pub(super) type Reopen = Box<dyn Fn() -> Result<Arc<dyn Disk>, DiskError> + Send + Sync>;

/// A disk that can wait for room. Who reads sees what is still to be written.
pub(super) struct PatientDisk {
    state: Mutex<State>,
    reopen: Reopen,
    has_room: HasRoom,
    /// Whether a batch is still to be written, or the last write has failed; nobody who asks this waits for the disk.
    is_behind: AtomicBool,
}

struct State {
    /// `None` after a write that has failed: such a disk serves nothing more.
    disk: Option<Arc<dyn Disk>>,
    /// What is still to be written, in order.
    owed: Vec<Op>,
}

impl State {
    fn owe(&mut self, ops: Vec<Op>) {
        // Of each row only the last change counts, or they would become more and more.
        self.owed
            .retain(|op| row_of(op).is_none_or(|row| !ops.iter().any(|newer| row_of(newer) == Some(row))));
        self.owed.extend(ops);
    }
}

impl PatientDisk {
    /// Begins with an open disk that nobody else has.
    pub fn new(disk: Arc<dyn Disk>, reopen: Reopen, has_room: HasRoom) -> Self {
        let state = Mutex::new(State { disk: Some(disk), owed: Vec::new() });
        Self { state, reopen, has_room, is_behind: AtomicBool::new(false) }
    }

    /// Whether a batch would be lost with the daemon.
    pub fn is_behind(&self) -> bool {
        self.is_behind.load(Ordering::Relaxed)
    }

    pub fn get(&self, table: Table, key: &[u8]) -> Result<Option<Vec<u8>>, DiskError> {
        let mut state = self.state();
        let row = self.disk(&mut state.disk)?.get(table, key)?.map(|value| (key.to_vec(), value));
        Ok(with(&state.owed, table, row.into_iter().collect()).remove(key))
    }

    pub fn rows(&self, table: Table) -> Result<Rows, DiskError> {
        let (mut state, mut rows) = (self.state(), Rows::new());
        let mut keep = |key, value| {
            rows.insert(key, value);
            ControlFlow::Continue(())
        };
        self.disk(&mut state.disk)?.range(table, &KeyRange::all(), &mut keep)?;
        Ok(with(&state.owed, table, rows))
    }

    /// Has operations be written with the next batch. Until then they would be lost with the daemon.
    pub fn with_next(&self, ops: Vec<Op>) {
        self.state().owe(ops);
    }

    /// Writes operations after those that are still to be written, all or none; or none yet, if there is no room.
    pub fn batch(&self, ops: Vec<Op>) -> Result<(), DiskError> {
        let mut state = self.state();
        if (self.has_room)() {
            match self.write(&mut state, &ops) {
                Ok(()) => {
                    state.owed.clear();
                    if self.is_behind.swap(false, Ordering::Relaxed) {
                        info!("disk space available again; pending task state persisted");
                    }
                    return Ok(());
                }
                // Somebody has taken the room meanwhile.
                Err(DiskError::Full { .. }) => {}
                Err(_) if !(self.has_room)() => {}
                Err(error) => {
                    // Whoever looks after what is behind finds out then whether the disk serves anything.
                    self.is_behind.store(true, Ordering::Relaxed);
                    return Err(error);
                }
            }
        }
        state.owe(ops);
        if !self.is_behind.swap(true, Ordering::Relaxed) {
            warn!("disk full; task state will be persisted when space is available");
        }
        Ok(())
    }

    /// Writes what is owed and these operations, on a disk opened anew if that may help.
    fn write(&self, state: &mut State, ops: &[Op]) -> Result<(), DiskError> {
        let State { disk, owed } = state;
        let mut write = || {
            let written = self.disk(disk)?.batch([&owed[..], ops].concat());
            if written.is_err() {
                *disk = None;
            }
            written
        };
        match write() {
            Ok(()) => Ok(()),
            Err(error @ DiskError::Full { .. }) => Err(error),
            Err(error) => {
                warn!(error = %Chain(&error), "task store write failed; reopening");
                write()
            }
        }
    }

    fn disk<'a>(&self, disk: &'a mut Option<Arc<dyn Disk>>) -> Result<&'a dyn Disk, DiskError> {
        let open = match disk.take() {
            Some(open) => open,
            None => (self.reopen)()?,
        };
        Ok(&**disk.insert(open))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Whether the disk of a folder has room for one more batch. One that does not say is tried.
pub(super) fn has_room(folder: &Path) -> bool {
    let Ok(found) = statvfs(folder) else { return true };
    found.blocks() == 0 || found.blocks_free() * found.fragment_size() >= ROOM_BYTES
}

/// The rows of a table after these operations.
fn with(ops: &[Op], table: Table, mut rows: Rows) -> Rows {
    for op in ops {
        match op {
            Op::Put { table: of, key, value } if *of == table => {
                rows.insert(key.clone(), value.clone());
            }
            Op::Remove { table: of, key } if *of == table => {
                rows.remove(key);
            }
            Op::RemoveRange { table: of, keys } if *of == table => rows.retain(|key, _| !keys.contains(key)),
            Op::Put { .. } | Op::Remove { .. } | Op::RemoveRange { .. } => {}
        }
    }
    rows
}

/// The only row that an operation changes.
fn row_of(op: &Op) -> Option<(Table, &[u8])> {
    match op {
        Op::Put { table, key, .. } | Op::Remove { table, key } => Some((*table, key.as_slice())),
        Op::RemoveRange { .. } => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use storage::disk::{KeyValue, MAX_KEY_BYTES, MemDisk, Visitor};

    const TABLES: [Table; 2] = [Table::new("a"), Table::new("b")];

    fn op() -> impl Strategy<Value = Op> {
        let table = (0..TABLES.len()).prop_map(|number| TABLES[number]);
        (table, 0u8..4, 0u8..4, 0u8..5).prop_map(|(table, key, value, kind)| match kind {
            0 => Op::remove_range(table, KeyRange::between([key], [value])),
            1 => Op::remove(table, [key]),
            _ => Op::put(table, [key], [value]),
        })
    }

    /// As the real one, it serves nothing more after a write that has failed.
    struct Brittle {
        platters: MemDisk,
        is_stopped: AtomicBool,
    }

    impl Brittle {
        fn open(platters: &MemDisk) -> Arc<dyn Disk> {
            Arc::new(Self { platters: platters.clone(), is_stopped: AtomicBool::new(false) })
        }

        fn platters(&self) -> Result<&MemDisk, DiskError> {
            if self.is_stopped.load(Ordering::Relaxed) { Err(DiskError::Stopped) } else { Ok(&self.platters) }
        }
    }

    impl Disk for Brittle {
        fn get(&self, table: Table, key: &[u8]) -> Result<Option<Vec<u8>>, DiskError> {
            self.platters()?.get(table, key)
        }

        fn range(&self, table: Table, keys: &KeyRange, visit: &mut Visitor<'_>) -> Result<(), DiskError> {
            self.platters()?.range(table, keys, visit)
        }

        fn last(&self, table: Table) -> Result<Option<KeyValue>, DiskError> {
            self.platters()?.last(table)
        }

        fn batch(&self, ops: Vec<Op>) -> Result<(), DiskError> {
            let written = self.platters()?.batch(ops);
            self.is_stopped.store(written.is_err(), Ordering::Relaxed);
            written
        }

        fn waits(&self) -> bool {
            false
        }
    }

    fn patient(below: &MemDisk, has_room: HasRoom) -> PatientDisk {
        let platters = below.clone();
        PatientDisk::new(Brittle::open(below), Box::new(move || Ok(Brittle::open(&platters))), has_room)
    }

    /// Waits for room on a disk until it is told that there is some.
    fn waiting(below: &MemDisk) -> (PatientDisk, Arc<AtomicBool>) {
        let room = Arc::new(AtomicBool::new(false));
        let has_room = room.clone();
        (patient(below, Box::new(move || has_room.load(Ordering::Relaxed))), room)
    }

    #[test]
    fn what_is_owed_is_written_though_the_room_was_gone_again_when_it_was_tried() {
        let below = MemDisk::new();
        let (disk, room) = waiting(&below);
        let put = |key: u8| vec![Op::put(TABLES[0], [key], [7u8])];
        disk.batch(put(1)).unwrap();
        room.store(true, Ordering::Relaxed);
        below.set_full(true);
        disk.batch(put(2)).unwrap();
        assert!(disk.is_behind());
        assert_eq!(disk.rows(TABLES[0]).unwrap().len(), 2);
        below.set_full(false);
        disk.batch(Vec::new()).unwrap();
        assert!(!disk.is_behind());
        let written = [1, 2].map(|key| below.get(TABLES[0], &[key]).unwrap());
        assert_eq!(written, [Some(vec![7]), Some(vec![7])]);
    }

    #[test]
    fn a_disk_that_has_failed_is_opened_anew() {
        let below = MemDisk::new();
        let disk = patient(&below, Box::new(|| true));
        let too_long = vec![Op::put(TABLES[0], vec![0; MAX_KEY_BYTES + 1], [7u8])];
        disk.batch(too_long).unwrap_err();
        assert!(disk.is_behind());
        disk.batch(vec![Op::put(TABLES[0], [1u8], [7u8])]).unwrap();
        assert_eq!(below.get(TABLES[0], &[1]).unwrap(), Some(vec![7]));
    }

    proptest! {
        #[test]
        fn whoever_reads_does_not_notice_when_there_was_room(
            batches in prop::collection::vec((any::<bool>(), prop::collection::vec(op(), 0..4)), 0..12),
        ) {
            let below = MemDisk::new();
            let (disk, room) = waiting(&below);
            let always = patient(&MemDisk::new(), Box::new(|| true));
            for (is_room, ops) in batches {
                room.store(is_room, Ordering::Relaxed);
                disk.batch(ops.clone()).unwrap();
                always.batch(ops).unwrap();
                prop_assert!(!(is_room && disk.is_behind()));
                for table in TABLES {
                    prop_assert_eq!(disk.rows(table).unwrap(), always.rows(table).unwrap());
                    prop_assert_eq!(disk.get(table, &[1]).unwrap(), always.get(table, &[1]).unwrap());
                }
            }
            room.store(true, Ordering::Relaxed);
            disk.batch(Vec::new()).unwrap();
            let written = patient(&below, Box::new(|| true));
            for table in TABLES {
                prop_assert_eq!(written.rows(table).unwrap(), always.rows(table).unwrap());
            }
        }
    }
}
