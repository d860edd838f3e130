//! Repetitions, crashes and full disks.

use super::{staging::ORPHAN_AGE, *};
use crate::{
    NamedVolumes,
    storage::volumes::{CAPTURE, Origin, PROJECT},
};
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use proto::model::VolumePlugin;
use std::{
    cell::Cell,
    iter,
    os::unix::fs::symlink,
    panic::{AssertUnwindSafe, catch_unwind, resume_unwind},
    time::SystemTime,
};

struct Fixture {
    dir: tempfile::TempDir,
    copies: VolumeCopies,
    named: NamedVolumes,
}

impl Fixture {
    fn empty() -> Self {
        let dir = tempfile::tempdir().unwrap();
        Self { copies: VolumeCopies::new(dir.path()), named: NamedVolumes::new(dir.path()), dir }
    }

    /// A node whose volume `db` has the rows `old`.
    fn new() -> Self {
        let fixture = Self::empty();
        fixture.write("db", "old");
        fixture
    }

    fn path(&self, path: &str) -> PathBuf {
        self.copies.volumes.named.join(path)
    }

    fn write(&self, name: &str, rows: &str) {
        let options = VolumeOptions { no_copy: true, ..Default::default() };
        let volume = self.copies.volumes.named(name, Origin { layers: &[], target: "/data" }, &options);
        fs::write(volume.unwrap().data.join("rows"), rows).unwrap();
    }

    /// Returns `NAME=ROWS` for each volume.
    fn contents(&self) -> Vec<String> {
        let volumes = self.named.list().unwrap().into_iter();
        volumes
            .map(|it| format!("{}={}", it.name, fs::read_to_string(it.data.join("rows")).unwrap()))
            .collect()
    }

    fn stage(&self) {
        fs::write(self.copies.begin_restore("op", "db").unwrap().unwrap().join("rows"), "new").unwrap();
        self.copies.complete_staging("op", "db").unwrap();
    }

    fn commit(&self) -> Result<bool> {
        self.commit_with(&|| Ok(()))
    }

    fn commit_with(&self, check_unused: &dyn Fn() -> Result<()>) -> Result<bool> {
        self.copies.commit("op", "db", Some("db.kept"), false, BTreeMap::new(), check_unused)
    }

    fn retire(&self) -> Result<bool> {
        self.copies.retire("db", "db.kept", &|| Ok(()))
    }

    fn capture(&self) -> Result<()> {
        self.copies.capture_pass(&step(), "db", false, None)
    }

    fn send(&self) -> Vec<u8> {
        let mut stream = Vec::new();
        self.copies.send(&step(), "db", false, &mut stream).unwrap();
        stream
    }

    /// Leaves the files of a commit that crashed after this many of its three steps.
    fn crashed_after(steps: u8) -> Self {
        let node = Self::new();
        node.stage();
        assert!(catch_unwind(AssertUnwindSafe(|| node.commit_with(&after_rename(crash)))).is_err());
        match steps {
            1 => fs::rename(node.path("db.kept/_data"), node.path("db/_data")).unwrap(),
            2 => assert_eq!(node.contents(), ["db.kept=old"]),
            _ => fs::rename(node.path(".staging/op/db/_data"), node.path("db/_data")).unwrap(),
        }
        node
    }
}

fn step() -> StepContext {
    StepContext { operation: "op".into(), cancel: CancellationToken::new(), progress: Arc::new(|_, _| ()) }
}

/// Returns a check that passes before the old data is renamed, and calls `then` afterwards.
fn after_rename(then: fn() -> Result<()>) -> impl Fn() -> Result<()> {
    let was_called = Cell::new(false);
    move || if was_called.replace(true) { then() } else { Ok(()) }
}

fn crash() -> Result<()> {
    resume_unwind(Box::new("crash"))
}

fn in_use() -> Result<()> {
    Err(VolumeStepError::InUse("db".into(), "container web".into()))
}

#[test]
fn a_repeated_commit_never_swaps_back() {
    let node = Fixture::new();
    node.stage();
    assert!(node.commit().unwrap());
    node.write("db", "newer");
    assert!(node.commit_with(&in_use).unwrap());
    node.copies.discard("op").unwrap();
    assert_eq!(node.copies.begin_restore("op", "db").unwrap(), None);
    assert!(node.commit().unwrap());
    assert_eq!(node.contents(), ["db=newer", "db.kept=old"]);
}

#[test]
fn a_commit_can_be_repeated_after_a_crash_at_each_step() {
    for steps in 1..=3 {
        let node = Fixture::crashed_after(steps);
        assert!(node.commit().unwrap());
        assert_eq!(node.contents(), ["db=new", "db.kept=old"], "after step {steps}");
    }
}

#[test]
fn a_restart_or_a_discard_rolls_back_only_before_the_commit_point() {
    for (steps, expected) in [(1, vec!["db=old"]), (2, vec!["db=old"]), (3, vec!["db=new", "db.kept=old"])] {
        let (restarted, discarded) = (Fixture::crashed_after(steps), Fixture::crashed_after(steps));
        restarted.copies.volumes.recover_commits();
        assert_eq!(restarted.contents(), expected);
        discarded.copies.discard("op").unwrap();
        assert_eq!(discarded.contents(), expected);
        assert_eq!(discarded.commit().is_ok(), steps == 3);
    }
}

#[test]
fn a_commit_completes_after_the_rollback_of_a_restart() {
    for steps in 1..=3 {
        let node = Fixture::crashed_after(steps);
        node.copies.volumes.recover_commits();
        assert!(node.commit().unwrap());
        assert_eq!(node.contents(), ["db=new", "db.kept=old"], "after step {steps}");
    }
}

#[test]
fn a_commit_completes_after_a_crash_while_writing_its_mark() {
    let node = Fixture::crashed_after(1);
    fs::remove_file(node.path("db/commit.json")).unwrap();
    fs::write(node.path("db/.commit.json"), "{").unwrap();
    node.copies.volumes.recover_commits();
    assert_eq!(node.contents(), ["db=old"]);
    assert!(node.commit().unwrap());
    assert_eq!(node.contents(), ["db=new", "db.kept=old"]);
}

#[test]
fn the_commit_of_a_new_volume_completes_after_a_crash_on_either_side_of_the_commit_point() {
    for is_renamed in [false, true] {
        let node = Fixture::empty();
        node.stage();
        node.commit().unwrap();
        let staging = node.copies.create_staging("op", "db").unwrap();
        node.copies.complete_staging("op", "db").unwrap();
        if !is_renamed {
            fs::rename(node.path("db/_data"), staging.join("_data")).unwrap();
        }
        node.copies.volumes.recover_commits();
        assert_eq!(node.path("db/_data").exists(), is_renamed);
        assert!(!node.commit().unwrap());
        assert_eq!(node.contents(), ["db=new"]);
    }
}

#[test]
fn an_interrupted_repetition_of_a_restore_is_not_committed() {
    let node = Fixture::new();
    node.stage();
    node.copies.begin_restore("op", "db").unwrap();
    assert!(matches!(node.commit(), Err(VolumeStepError::Incomplete(_))));
    assert_eq!(node.contents(), ["db=old"]);
}

#[test]
fn a_commit_overwrites_no_volume() {
    let node = Fixture::new();
    node.write("db.kept", "other");
    node.stage();
    for keep_as in [None, Some("db"), Some("db.kept")] {
        let committed = node.copies.commit("op", "db", keep_as, false, BTreeMap::new(), &|| Ok(()));
        assert!(matches!(committed, Err(VolumeStepError::Exists(_))), "{committed:?}");
    }
    assert_eq!(node.contents(), ["db=old", "db.kept=other"]);
}

#[test]
fn a_container_that_starts_meanwhile_keeps_its_data() {
    let node = Fixture::new();
    node.stage();
    assert!(matches!(node.commit_with(&after_rename(in_use)), Err(VolumeStepError::InUse(..))));
    assert!(matches!(
        node.copies.retire("db", "db.kept", &after_rename(in_use)),
        Err(VolumeStepError::InUse(..))
    ));
    assert_eq!(node.contents(), ["db=old"]);
}

#[test]
fn a_restored_volume_has_no_marks_of_a_removed_one() {
    let node = Fixture::empty();
    node.named.create("db", &VolumeOptions::default()).unwrap();
    node.named.remove("db", &|| None).unwrap();
    node.stage();
    assert!(!node.commit().unwrap());
    assert!(!node.named.is_only_standalone("db"));
    fs::remove_dir_all(node.path("db/_data")).unwrap();
    assert!(node.copies.volumes.has_vanished("db"));
}

#[test]
fn a_retirement_survives_a_crash_and_keeps_the_owner() {
    let node = Fixture::new();
    ImportMark::write(&node.path("db"), Some("shop")).unwrap();
    fs::create_dir(node.path("db").join(PROJECT)).unwrap();
    node.capture().unwrap();
    assert!(
        catch_unwind(AssertUnwindSafe(|| node.copies.retire("db", "db.kept", &after_rename(crash)))).is_err()
    );
    assert!(node.copies.volumes.has_vanished("db"));
    assert!(node.retire().unwrap());
    let reports = node.copies.volumes.report().unwrap();
    let reports: Vec<_> = reports.iter().map(|it| (&*it.name, &*it.stack, it.imported_at)).collect();
    assert_eq!(reports, [("db.kept", "shop", None)]);
    assert_eq!(entries(&node.path("db")), [".lock"]);
    assert!(node.path("db.kept").join(PROJECT).exists());
}

#[test]
fn a_repeated_retirement_leaves_a_newer_volume_alone() {
    let node = Fixture::empty();
    assert!(!node.retire().unwrap());
    for rows in ["old", "new"] {
        node.write("db", rows);
        assert!(node.retire().unwrap());
    }
    assert_eq!(node.contents(), ["db=new", "db.kept=old"]);
}

#[test]
fn only_the_operation_that_completed_a_capture_can_read_it() {
    let node = Fixture::new();
    node.capture().unwrap();
    node.copies.complete_capture("op", "db");
    assert_eq!(fs::read(node.copies.captured("op", "db").unwrap().join("rows")).unwrap(), b"old");
    assert!(node.copies.captured("other", "db").is_err());
    assert!(VolumeCopies::new(node.dir.path()).captured("op", "db").is_err());
    node.capture().unwrap();
    assert!(matches!(node.copies.captured("op", "db"), Err(VolumeStepError::Incomplete(_))));
}

#[test]
fn a_capture_goes_with_its_volume_and_is_not_part_of_its_size() {
    let node = Fixture::new();
    let size = || node.copies.probe("db").unwrap().unwrap().size_bytes;
    let before = size();
    node.capture().unwrap();
    assert_eq!(size(), before);
    node.named.remove("db", &|| None).unwrap();
    assert!(!node.path("db").join(CAPTURE).exists());
    assert_eq!(node.copies.surplus_captures(), ["db"]);
}

#[test]
fn a_dump_is_unreadable_until_its_command_has_succeeded() {
    let node = Fixture::new();
    for rows in [b"one", b"two"] {
        node.copies.write_dump("op", "db", &mut iter::once(rows.to_vec())).unwrap();
        assert!(matches!(node.copies.dumped("op", "db"), Err(VolumeStepError::Incomplete(_))));
        node.copies.complete_dump("op", "db").unwrap();
        assert_eq!(fs::read(node.copies.dumped("op", "db").unwrap()).unwrap(), rows);
    }
    node.copies.write_dump("op", "db", &mut iter::empty()).unwrap();
    assert!(matches!(node.copies.complete_dump("op", "db"), Err(VolumeStepError::EmptyDump)));
}

#[test]
fn a_truncated_transfer_is_removed_and_starts_over() {
    let (source, target) = (Fixture::new(), Fixture::empty());
    let mut truncated = source.send();
    truncated.pop();
    assert!(target.copies.receive("op", "db", &mut iter::once(truncated)).is_err());
    assert!(!target.path(".staging/op/db").exists());
    source.copies.reset_transfer("op", "db").unwrap();
    target.copies.receive("op", "db", &mut iter::once(source.send())).unwrap();
    assert!(matches!(target.commit(), Err(VolumeStepError::Incomplete(_))));
    target.copies.complete_staging("op", "db").unwrap();
    assert!(!target.commit().unwrap());
    assert_eq!(target.contents(), ["db=old"]);
    source.retire().unwrap();
    assert!(!source.path(".staging/op").exists());
}

#[test]
fn staging_is_orphaned_after_a_day() {
    let node = Fixture::empty();
    node.stage();
    assert!(node.copies.orphaned_operations(SystemTime::now()).is_empty());
    assert_eq!(node.copies.orphaned_operations(SystemTime::now() + ORPHAN_AGE), ["op"]);
}

#[test]
fn invalid_names_and_volumes_that_are_stored_elsewhere_are_rejected() {
    let node = Fixture::new();
    assert!(matches!(node.copies.discard(".."), Err(VolumeStepError::Operation(_))));
    assert!(matches!(node.copies.data(".staging"), Err(VolumeStepError::Name(_))));
    symlink("db", node.path("link")).unwrap();
    assert!(matches!(node.copies.begin_restore("op", "link"), Err(VolumeStepError::Relocated(_))));
    let plugin = Some(VolumePlugin { name: "ebs".into(), options: BTreeMap::new() });
    Record { plugin, ..Record::default() }.replace(&node.path("db")).unwrap();
    for result in [node.capture(), node.commit().map(drop), node.retire().map(drop)] {
        assert!(matches!(result, Err(VolumeStepError::NotLocal(..))), "{result:?}");
    }
}

/// Needs root.
#[test]
fn copies_leave_space_for_the_volume() {
    let node = Fixture::empty();
    mount(Some("none"), node.dir.path(), Some("tmpfs"), MsFlags::empty(), Some("size=8m")).unwrap();
    node.write("db", &"x".repeat(5 << 20));
    let captured = node.capture();
    let dumped = node.copies.write_dump("op", "db", &mut iter::repeat_n(vec![1; 4096], 2048));
    let written = fs::write(node.path("db/_data/more"), vec![1_u8; 64 << 10]);
    umount2(node.dir.path(), MntFlags::MNT_DETACH).unwrap();
    assert!(matches!(captured, Err(VolumeStepError::CaptureTooLarge { .. })), "{captured:?}");
    assert!(matches!(dumped, Err(VolumeStepError::Full(_))), "{dumped:?}");
    written.unwrap();
}
