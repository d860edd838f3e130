//! Container Device Interface (CDI) devices of the node, as its spec files currently describe them.

use crate::ledger::{Holding, Ledger, LedgerError};
use proto::{
    aligned_timer::nap,
    blocking,
    convert::check_description,
    error_chain::Chain,
    model::{GenericResources, NodeDescription, Task, TaskId},
};
use std::{
    fs, io,
    os::unix::fs::MetadataExt,
    path::PathBuf,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use tokio::sync::watch;
use tracing::{info, warn};
use worker_core::{
    cdi::{ContainerEdits, Devices, HeldDevice, RenamedDevice, UnknownDevice},
    own_task::is_own,
};

/// The folders that vendors' programs write to. What is in the second one says how the machine is since it was started.
pub const FOLDERS: [&str; 2] = ["/etc/cdi", "/var/run/cdi"];

/// How often it is looked whether the files have changed, which costs next to nothing.
const PERIOD: Duration = Duration::from_secs(5);

/// What tells one content of a file from the next without reading it: its path, the file itself, its size, and when it was
/// written.
type Stamp = (PathBuf, u64, u64, u64, i64, i64);

/// Why a task can't have its devices.
#[derive(Debug, thiserror::Error)]
pub(crate) enum GiveError {
    #[error(transparent)]
    Unknown(#[from] UnknownDevice),
    #[error(transparent)]
    Renamed(#[from] RenamedDevice),
    #[error(transparent)]
    Ledger(#[from] LedgerError),
}

/// What was seen last.
#[derive(Default)]
struct Seen {
    files: Vec<Stamp>,
    /// Whether a task has a device by an earlier name: it is offered again once that has ended.
    is_renamed: bool,
}

/// Knows which devices the node offers.
pub(crate) struct DescribedDevices {
    folders: Vec<PathBuf>,
    /// What people say themselves that the node has.
    by_people: GenericResources,
    offered: watch::Sender<GenericResources>,
    /// Says what tasks have.
    ledger: Ledger,
    /// Held while devices are given to a task too, so that it is known of whatever files say afterwards.
    seen: Mutex<Seen>,
}

impl DescribedDevices {
    /// Nothing was read yet.
    pub(crate) fn new(folders: Vec<PathBuf>, by_people: GenericResources, ledger: Ledger) -> Self {
        let offered = watch::Sender::new(by_people.clone());
        Self { folders, by_people, offered, ledger, seen: Mutex::default() }
    }

    /// All that the node has for tasks besides processors and memory, as the managers are to know.
    pub(crate) fn offered(&self) -> watch::Receiver<GenericResources> {
        self.offered.subscribe()
    }

    /// The devices as the files describe them now. Waits for the disk.
    pub(crate) fn known(&self) -> Devices {
        read(&self.folders)
    }

    /// Gives a task the devices that are its own: what its container takes for them, and what is held from now on. Waits for the
    /// disk.
    pub(crate) fn give(&self, task: &Task) -> Result<(ContainerEdits, Vec<HeldDevice>), GiveError> {
        let _seen = self.seen();
        let devices = self.known();
        let edits = devices.edits(&task.generic, &self.by_people)?;
        // People on the node see to it themselves who has which.
        if is_own(task) {
            return Ok((edits, Vec::new()));
        }
        devices.check_free(&task.generic, &self.held(Some(task.id))?)?;
        let held = devices.held(&task.generic);
        if !held.is_empty() {
            self.ledger.hold(task.id, &Holding { devices: held.clone(), ..Holding::default() });
        }
        Ok((edits, held))
    }

    /// The devices that tasks have, but for one of them.
    fn held(&self, without: Option<TaskId>) -> Result<Vec<HeldDevice>, LedgerError> {
        let holdings = self.ledger.holdings()?.into_iter().filter(|(id, _)| Some(*id) != without);
        Ok(holdings.flat_map(|(_, holding)| holding.devices).collect())
    }

    fn seen(&self) -> MutexGuard<'_, Seen> {
        self.seen.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Follows the files, for ever.
    pub(crate) async fn watch(self: Arc<Self>) {
        loop {
            nap(PERIOD).await;
            self.look().await;
        }
    }

    /// Reads the files if they have changed.
    pub(crate) async fn look(self: &Arc<Self>) {
        let this = self.clone();
        blocking(move || this.follow()).await;
    }

    fn follow(&self) {
        // Before the texts: what is written in between is read again the next time.
        let stamps: Vec<Stamp> = files(&self.folders).filter_map(|(_, path)| stamp(path).ok()).collect();
        let mut seen = self.seen();
        let is_new = seen.files != stamps;
        if !is_new && !seen.is_renamed {
            return;
        }
        let held = match self.held(None) {
            Ok(held) => held,
            // It is looked again.
            Err(error) => {
                return warn!(error = %Chain(&error), "cannot determine which devices are assigned to tasks");
            }
        };
        let devices = self.known();
        if is_new {
            devices.remarks().iter().for_each(|remark| warn!("{remark}"));
        }
        *seen = Seen { files: stamps, is_renamed: !devices.renamed(&held).is_empty() };
        let offered = beside(&self.by_people, devices.offered_beside(&held));
        self.offered.send_if_modified(|known| {
            let is_news = *known != offered;
            if is_news {
                info!(devices = ?offered, "available devices changed");
                *known = offered;
            }
            is_news
        });
    }
}

/// What a node has for tasks besides processors and memory, as its people and the files in these folders say. Waits for the
/// disk.
pub fn offered(folders: &[PathBuf], by_people: &GenericResources) -> GenericResources {
    beside(by_people, read(folders).offered())
}

/// What a person says of a kind counts.
fn beside(by_people: &GenericResources, mut all: GenericResources) -> GenericResources {
    all.extend(by_people.clone());
    let said = NodeDescription { generic: all, ..NodeDescription::default() };
    // The managers would refuse the whole node.
    if let Err(error) = check_description(&said) {
        warn!(%error, "some CDI devices on this node are not available to tasks");
        return by_people.clone();
    }
    said.generic
}

fn read(folders: &[PathBuf]) -> Devices {
    let mut devices = Devices::default();
    for (folder, path) in files(folders) {
        let shown = path.display().to_string();
        match fs::read_to_string(&path) {
            Ok(text) => devices.add(folder, &shown, &text),
            // It was removed this moment.
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => devices.remark(&shown, &format!("cannot be read: {error}")),
        }
    }
    devices
}

/// The files by folder and name, each with the place of its folder. A folder need not be there.
fn files(folders: &[PathBuf]) -> impl Iterator<Item = (usize, PathBuf)> {
    let is_one = |path: &PathBuf| path.extension().is_some_and(|kind| kind == "json" || kind == "yaml");
    folders.iter().enumerate().flat_map(move |(nth, folder)| {
        let entries = fs::read_dir(folder).into_iter().flatten().flatten();
        let mut files: Vec<PathBuf> = entries.map(|entry| entry.path()).filter(is_one).collect();
        files.sort();
        files.into_iter().map(move |path| (nth, path))
    })
}

fn stamp(path: PathBuf) -> io::Result<Stamp> {
    let file = fs::metadata(&path)?;
    Ok((path, file.dev(), file.ino(), file.size(), file.mtime(), file.mtime_nsec()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::{
        model::{ServiceId, TaskExtras, parse_generic_resources},
        testing,
    };
    use std::path::Path;
    use storage::disk::MemDisk;

    fn ledger() -> Ledger {
        Ledger::open(Arc::new(MemDisk::new())).unwrap()
    }

    fn write(path: &Path, name: &str) {
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, format!("cdiVersion: 0.6.0\nkind: a.example/x\ndevices: [{{name: {name}}}]\n"))
            .unwrap();
    }

    #[test]
    fn files_are_followed_as_they_come_change_and_go() {
        let dir = tempfile::tempdir().unwrap();
        let folders = ["etc", "run"].map(|name| dir.path().join(name)).to_vec();
        let by_people = parse_generic_resources(["ssd=2"]).unwrap();
        let devices = DescribedDevices::new(folders, by_people, ledger());
        let told = devices.offered();
        let offered = || {
            devices.follow();
            told.borrow().iter().map(|(kind, of)| format!("{kind}={of}")).collect::<Vec<_>>().join(" ")
        };
        assert_eq!(offered(), "ssd=2");
        write(&dir.path().join("etc/a.yaml"), "one");
        write(&dir.path().join("etc/notes.txt"), "none");
        assert_eq!(offered(), "a.example/x=one ssd=2");
        write(&dir.path().join("run/b.json"), "other");
        assert_eq!(offered(), "a.example/x=one,other ssd=2");
        fs::remove_file(dir.path().join("etc/a.yaml")).unwrap();
        assert_eq!(offered(), "a.example/x=other ssd=2");
    }

    #[test]
    fn a_device_that_a_file_names_anew_goes_to_nobody_else_while_a_task_has_it() {
        let dir = tempfile::tempdir().unwrap();
        let describe = |name: &str| {
            let text = format!(
                "cdiVersion: 0.6.0\nkind: a.example/x\ndevices: [{{name: {name}, containerEdits: {{deviceNodes: [{{path: /dev/x}}]}}}}]\n"
            );
            fs::write(dir.path().join("a.yaml"), text).unwrap();
        };
        let task = |bits: u128, device: &str| Task {
            id: TaskId::from_bits(bits),
            service: ServiceId::from_bits(9),
            unusual: TaskExtras {
                generic: parse_generic_resources([device]).unwrap().into(),
                ..TaskExtras::default()
            }
            .into(),
            ..testing::sample(testing::task())
        };
        let (one, other) = (task(1, "a.example/x=before"), task(2, "a.example/x=after"));
        let ledger = ledger();
        let start =
            || DescribedDevices::new(vec![dir.path().to_owned()], GenericResources::new(), ledger.clone());
        describe("before");
        let devices = start();
        devices.give(&one).unwrap();
        describe("after");
        // Also a daemon that was started anew knows it.
        for devices in [&devices, &start()] {
            devices.follow();
            assert_eq!(*devices.offered().borrow(), GenericResources::new());
            assert!(matches!(devices.give(&other), Err(GiveError::Renamed(_))));
        }
        ledger.release(one.id).unwrap();
        devices.follow();
        assert_eq!(*devices.offered().borrow(), parse_generic_resources(["a.example/x=after"]).unwrap());
        devices.give(&other).unwrap();
    }

    #[test]
    fn a_node_with_more_devices_than_managers_take_keeps_its_place() {
        let dir = tempfile::tempdir().unwrap();
        let name = "a".repeat(100);
        let devices: Vec<String> = (0..700).map(|nth| format!("{{name: {name}{nth}}}")).collect();
        let text = format!("cdiVersion: 0.6.0\nkind: a.example/x\ndevices: [{}]\n", devices.join(", "));
        fs::write(dir.path().join("many.yaml"), text).unwrap();
        let by_people = parse_generic_resources(["ssd=2"]).unwrap();
        assert_eq!(offered(&[dir.path().to_owned()], &by_people), by_people);
    }

    #[test]
    fn what_a_person_says_of_a_kind_counts() {
        let dir = tempfile::tempdir().unwrap();
        write(&dir.path().join("a.yaml"), "one");
        let none = parse_generic_resources(["a.example/x=0"]).unwrap();
        assert_eq!(offered(&[dir.path().to_owned()], &none), none);
    }
}
