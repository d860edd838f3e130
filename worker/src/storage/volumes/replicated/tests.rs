//! Conversions and failovers, with a plain directory as the mount.

use super::*;
use crate::storage::volumes::{
    NamedVolumes, Origin, PROJECT, REMOVING, VolumeError, link, locked, record::Record,
};
use Conversion::{Copying, Switching};
use Location::{Device, Directory, Missing};
use Stage::{Entering, Inside, Leaving};
use proto::{
    model::{NodeId, VolumeDevice, VolumeOptions},
    wire::DataContents,
};
use replication_core::pair::Pair;
use std::time::Duration;

const GROUP: GroupId = GroupId::from_bits(1);
const ORIGIN: Origin<'static> = Origin { layers: &[], target: "/data" };

struct Node {
    dir: tempfile::TempDir,
    keeper: Reconciler,
    volumes: Volumes,
    name: String,
    is_linked: bool,
    skipped: Duration,
}

impl Node {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let (keeper, volumes) = (Reconciler::new(dir.path(), GROUP), Volumes::new(dir.path()));
        fs::create_dir_all(keeper.store.mount().join("lost+found")).unwrap();
        Self { dir, keeper, volumes, name: "db".into(), is_linked: true, skipped: Duration::ZERO }
    }

    fn with_rows(rows: &str) -> Self {
        let node = Self::new();
        let options = VolumeOptions { labels: [("rows".into(), rows.into())].into(), ..Default::default() };
        node.volumes.named("db", ORIGIN, &options).unwrap();
        node.write(rows);
        node
    }

    fn path(&self, entry: &str) -> PathBuf {
        self.volumes.directory_of(&self.name).join(entry)
    }

    fn write(&self, rows: &str) {
        fs::write(self.path("_data/rows"), rows).unwrap();
    }

    fn rows(&self) -> String {
        fs::read_to_string(self.path("_data/rows")).unwrap()
    }

    fn step(&mut self, stage: impl Into<Option<Stage>>) -> VolumeReport {
        let stage: Option<Stage> = stage.into();
        let group = Group {
            id: GROUP,
            generation: 0,
            version: 0,
            pair: Pair::new(NodeId::from_bits(1)),
            volumes: stage.map(|stage| (self.name.clone(), stage)).into_iter().collect(),
            is_formatted: true,
            is_linked: self.is_linked,
            is_switching: false,
            image_bytes: 0,
            device_bytes: 0,
            degraded_since: None,
            former: BTreeMap::new(),
        };
        let mut reports = self.keeper.reconcile_at(&group, Instant::now() + self.skipped);
        if let Some(deletion) = self.keeper.deletion.take() {
            deletion.join().unwrap();
        }
        reports.remove(&self.name).unwrap_or_default()
    }

    fn enter(&mut self) {
        assert_eq!(self.step(Entering(Copying)), copied(Directory));
        assert_eq!(self.step(Entering(Switching)), copied(Device));
    }

    /// Stops right after the commit point.
    fn enter_and_crash(&mut self) {
        let store = &self.keeper.store;
        copy::StagedCopy::begin(store, &self.name, Device).unwrap().switch(store).unwrap();
    }

    fn unmount(&self) -> PathBuf {
        let device = self.dir.path().join("device");
        fs::rename(self.keeper.store.mount(), &device).unwrap();
        device
    }

    fn staged(&self) -> Vec<String> {
        [Device, Directory]
            .map(|side| subdirectories(&self.keeper.store.staging_root(side)).unwrap())
            .concat()
    }

    fn is_on_device(&self) -> bool {
        self.keeper.store.on_device(&self.name).exists()
    }
}

fn copied(location: Location) -> VolumeReport {
    VolumeReport { location: Some(location), is_copied: true, ..Default::default() }
}

#[test]
fn a_volume_enters_and_leaves_with_its_last_writes_and_project_versions() {
    let mut node = Node::with_rows("1");
    fs::create_dir_all(node.path(".project/old/_data")).unwrap();
    node.step(Entering(Copying));
    node.write("2");
    node.enter();
    node.step(Inside);
    assert_eq!(node.rows(), "2");
    assert!(node.staged().is_empty() && !node.path(PROJECT).exists());
    assert_eq!(node.step(Leaving(Copying)), copied(Device));
    node.write("3");
    assert_eq!(node.step(Leaving(Switching)), copied(Directory));
    node.step(None);
    assert_eq!(node.rows(), "3");
    assert!(node.staged().is_empty() && !node.is_on_device());
    assert!(node.path(".project/old/_data").exists() && node.keeper.store.on_device("lost+found").exists());
}

#[test]
fn a_crash_before_the_commit_point_keeps_the_directory_and_backs_off() {
    let mut node = Node::with_rows("1");
    node.step(Entering(Copying));
    fs::rename(node.keeper.store.staging("db", Device), node.keeper.store.on_device("db")).unwrap();
    node.keeper = Reconciler::new(node.dir.path(), GROUP);
    for step in [Switching, Switching, Copying] {
        assert_eq!(node.step(Entering(step)), failure(Some(Directory), &Error::Interrupted));
    }
    node.write("2");
    node.skipped = Duration::from_secs(61);
    node.enter();
    assert_eq!(node.rows(), "2");
}

#[test]
fn a_cancelled_conversion_leaves_no_copy() {
    let mut node = Node::with_rows("1");
    node.step(Entering(Copying));
    node.step(None);
    assert!(node.staged().is_empty());
    assert_eq!(node.rows(), "1");
}

#[test]
fn a_bound_directory_is_left_at_the_commit_point() {
    let (mut node, host) = (Node::new(), tempfile::tempdir().unwrap());
    fs::write(host.path().join("rows"), "1").unwrap();
    let source = host.path().display().to_string();
    let device = Some(VolumeDevice { kind: "none".into(), source, options: "bind".into() });
    let options = VolumeOptions { device, no_copy: true, ..Default::default() };
    node.volumes.named("db", ORIGIN, &options).unwrap();
    node.enter_and_crash();
    assert_eq!(node.volumes.named("db", ORIGIN, &options).unwrap().device, None);
    node.step(Leaving(Copying));
    assert_eq!(node.step(Leaving(Switching)), copied(Directory));
    assert_eq!(node.volumes.named("db", ORIGIN, &options).unwrap().device, None);
    assert_eq!(node.rows(), fs::read_to_string(host.path().join("rows")).unwrap());
}

#[test]
fn a_host_file_is_never_used_again_after_the_commit_point() {
    let mut node = Node::new();
    node.name = node.dir.path().join("db.sqlite").display().to_string();
    fs::write(&node.name, "1").unwrap();
    node.enter_and_crash();
    fs::write(&node.name, "outdated").unwrap();
    assert_eq!(fs::read_to_string(node.volumes.effective_path(&node.name)).unwrap(), "1");
    node.unmount();
    assert_eq!(node.volumes.host_directory(&node.name), None);
    node.keeper.store.unlink_all().unwrap();
    assert!(node.volumes.check_directory(&node.name).is_err());
}

#[test]
fn a_dangling_link_counts_as_data_and_cannot_be_used() {
    let mut node = Node::with_rows("1");
    node.enter();
    node.unmount();
    let opened = node.volumes.named("db", ORIGIN, &VolumeOptions::default());
    assert!(matches!(opened, Err(VolumeError::Unmounted { .. })));
    assert!(matches!(node.keeper.store.copies.probe("db"), Err(VolumeStepError::Unmounted(_))));
    let reports = node.volumes.report().unwrap();
    assert_eq!(Vec::from_iter(reports.iter().map(|it| it.contents())), [DataContents::Data]);
    assert_eq!(node.volumes.list_named().unwrap().len(), 1);
}

#[test]
fn a_failover_carries_the_labels_and_keeps_a_local_volume_of_that_name() {
    let (mut old, mut new) = (Node::with_rows("current"), Node::with_rows("local"));
    old.enter();
    new.unmount();
    fs::rename(old.unmount(), new.keeper.store.mount()).unwrap();
    new.keeper.store.unlink_all().unwrap();
    new.is_linked = false;
    assert_eq!(new.step(Inside).location, Some(Device));
    let listed = NamedVolumes::new(new.dir.path()).list().unwrap();
    assert!(listed[1].name.starts_with("db.diverged-"));
    for (volume, rows) in listed.iter().zip(["current", "local"]) {
        assert_eq!(fs::read_to_string(volume.data.join("rows")).unwrap(), rows);
        assert_eq!(volume.labels["rows"], rows);
    }
    old.keeper.store.unlink_all().unwrap();
    assert!(old.volumes.has_vanished("db"));
}

#[test]
fn data_is_deleted_only_after_a_final_removal() {
    let mut node = Node::with_rows("1");
    node.enter();
    node.step(None);
    fs::rename(node.path(DATA), node.path(REMOVING)).unwrap();
    assert_eq!(node.step(Inside).location, None);
    node.step(None);
    node.volumes.recover_link("db").unwrap();
    assert_eq!(node.rows(), "1");
    node.volumes.remove_named("db", &|| None).unwrap();
    assert_eq!(node.step(Inside).location, Some(Missing));
    assert!(node.is_on_device());
    node.step(None);
    assert!(!node.is_on_device());
    let retired = node.volumes.list_named().unwrap().remove(0).name;
    assert!(retired.starts_with("db.removed-"), "{retired}");
    assert_eq!(fs::read_to_string(node.volumes.directory_of(&retired).join("_data/rows")).unwrap(), "1");
}

#[test]
fn a_link_that_vanished_or_is_being_removed_has_no_location() {
    let mut node = Node::with_rows("1");
    node.enter();
    let lock = locked(&node.path("")).unwrap();
    fs::rename(node.path(DATA), node.path(REMOVING)).unwrap();
    Record::remove(&node.path("")).unwrap();
    assert_eq!(node.step(Inside), VolumeReport::default());
    link::remove(&node.path(REMOVING)).unwrap();
    drop(lock);
    assert_eq!(node.step(Inside).location, None);
}
