//! What volumes begin with, and what they show.

use super::*;
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use proto::model::mount_options::ANONYMOUS_LABEL;
use std::os::unix::fs::{MetadataExt, symlink};

pub(super) struct Fixture {
    pub dir: tempfile::TempDir,
    pub volumes: Volumes,
}

impl Fixture {
    pub fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let volumes = Volumes::new(dir.path());
        Self { dir, volumes }
    }

    /// The folder of a volume of which nothing else is said.
    pub fn plain(&self, name: &str, origin: Origin) -> PathBuf {
        self.volumes.named(name, origin, &VolumeOptions::default()).unwrap().data
    }

    /// Two layers: the upper one hides a file of the lower one and adds another.
    pub fn layers(&self) -> Vec<PathBuf> {
        let (upper, lower) = (self.dir.path().join("upper"), self.dir.path().join("lower"));
        fs::create_dir_all(lower.join("srv/data/deep")).unwrap();
        fs::create_dir_all(upper.join("srv/data")).unwrap();
        fs::set_permissions(upper.join("srv/data"), fs::Permissions::from_mode(0o750)).unwrap();
        std::os::unix::fs::chown(upper.join("srv/data"), Some(33), Some(44)).unwrap();
        fs::write(lower.join("srv/data/deep/kept"), "kept").unwrap();
        fs::write(lower.join("srv/data/hidden"), "hidden").unwrap();
        fs::write(upper.join("srv/data/new"), "new").unwrap();
        symlink("/etc/passwd", upper.join("srv/data/link")).unwrap();
        symlink("/srv", upper.join("alias")).unwrap();
        let whiteout = upper.join("srv/data/hidden");
        let mode = nix::sys::stat::Mode::empty();
        nix::sys::stat::mknod(&whiteout, nix::sys::stat::SFlag::S_IFCHR, mode, 0).unwrap();
        vec![upper, lower]
    }
}

#[test]
fn a_new_volume_has_what_the_image_shows_there() {
    let fixture = Fixture::new();
    let layers = fixture.layers();
    let data = fixture.plain("db", Origin { layers: &layers, target: "/alias/data" });
    assert_eq!(data, fixture.dir.path().join("volumes/db/_data"));
    assert_eq!(fs::read_to_string(data.join("deep/kept")).unwrap(), "kept");
    assert_eq!(fs::read_to_string(data.join("new")).unwrap(), "new");
    assert_eq!(fs::read_link(data.join("link")).unwrap(), Path::new("/etc/passwd"));
    assert!(!data.join("hidden").exists());
    let root = fs::metadata(&data).unwrap();
    assert_eq!((root.mode() & 0o777, root.uid(), root.gid()), (0o750, 33, 44));
}

#[test]
fn a_volume_that_is_there_is_left_alone() {
    let fixture = Fixture::new();
    let layers = fixture.layers();
    let origin = Origin { layers: &layers, target: "/srv/data" };
    let data = fixture.plain("db", Origin { target: "/nothing/there", ..origin });
    fs::write(data.join("mine"), "mine").unwrap();
    assert_eq!(fixture.plain("db", origin), data);
    let names: Vec<_> = fs::read_dir(&data).unwrap().map(|entry| entry.unwrap().file_name()).collect();
    assert_eq!(names, ["mine"]);
}

#[test]
fn a_volume_that_a_crash_left_half_filled_is_made_anew() {
    let fixture = Fixture::new();
    let layers = fixture.layers();
    let half = fixture.dir.path().join("volumes/db/.making");
    fs::create_dir_all(&half).unwrap();
    fs::write(half.join("half"), "").unwrap();
    let data = fixture.plain("db", Origin { layers: &layers, target: "/srv/data" });
    assert!(data.join("new").exists() && !data.join("half").exists());
}

/// Takes root.
#[test]
fn a_volume_that_was_half_removed_does_not_come_back_when_a_new_one_can_not_be_filled() {
    let fixture = Fixture::new();
    let layers = fixture.layers();
    let half = fixture.dir.path().join("volumes/db/.removing");
    fs::create_dir_all(&half).unwrap();
    fs::write(half.join("half"), "").unwrap();
    let missing = [fixture.dir.path().join("missing")];
    let origin = Origin { layers: &missing, target: "/srv/data" };
    fixture.volumes.named("db", origin, &VolumeOptions::default()).unwrap_err();
    let data = fixture.plain("db", Origin { layers: &layers, target: "/srv/data" });
    assert!(data.join("new").exists() && !data.join("half").exists());
}

#[test]
fn a_tasks_own_volumes_end_with_it() {
    let fixture = Fixture::new();
    let layers = fixture.layers();
    let origin = Origin { layers: &layers, target: "/srv/data" };
    let task = TaskId::from_bits(5);
    let data = fixture.volumes.of_task(task, 0, origin, &VolumeOptions::default()).unwrap().data;
    assert!(data.join("new").exists());
    fixture.volumes.remove_of_task(task).unwrap();
    fixture.volumes.remove_of_task(task).unwrap();
    assert!(!data.exists());
}

#[test]
fn a_tasks_volume_is_removed_with_the_last_container_that_mounts_it() {
    use proto::model::{Mount, MountKind};
    let [task, first, second] = [5, 6, 7].map(TaskId::from_bits);
    for order in [[task, first, second], [first, task, second], [first, second, task]] {
        let fixture = Fixture::new();
        let layers = fixture.layers();
        let origin = Origin { layers: &layers, target: "/srv/data" };
        let data = fixture.volumes.of_task(task, 0, origin, &VolumeOptions::default()).unwrap().data;
        let kind = MountKind::Bind { source: data.display().to_string(), options: Default::default() };
        let mounts = [Mount { kind, target: "/data".into(), read_only: false }];
        fixture.volumes.hold(first, &mounts).unwrap();
        fixture.volumes.hold(second, &mounts).unwrap();
        let exists = order.map(|removed| {
            fixture.volumes.remove_of_task(removed).unwrap();
            fixture.volumes.remove_of_task(removed).unwrap();
            data.join("new").exists()
        });
        assert_eq!(exists, [true, true, false]);
        assert!(matches!(fixture.volumes.hold(first, &mounts), Err(VolumeError::Hold { .. })));
    }
}

#[test]
fn anonymous_volumes_of_an_older_version_become_named_volumes_with_their_data() {
    let fixture = Fixture::new();
    let layers = fixture.layers();
    let (task, origin) = (TaskId::from_bits(5), Origin { layers: &layers, target: "/srv/data" });
    fixture.volumes.keep_of_task(task).unwrap();
    let data = fixture.volumes.of_task(task, 0, origin, &VolumeOptions::default()).unwrap().data;
    fs::write(data.join("mine"), "mine").unwrap();
    let half = fixture.dir.path().join("task-volumes").join(task.to_string()).join("1").join(MAKING);
    fs::create_dir_all(half).unwrap();
    fixture.volumes.keep_of_task(task).unwrap();
    fixture.volumes.keep_of_task(task).unwrap();
    assert!(data.join("mine").exists(), "the old path leads to the volume");
    fixture.volumes.remove_of_task(task).unwrap();
    let kept = NamedVolumes::new(fixture.dir.path()).list().unwrap();
    let [volume] = &kept[..] else { panic!("{kept:?}") };
    assert_eq!(fs::read_to_string(volume.data.join("mine")).unwrap(), "mine");
    assert!(volume.is_standalone && volume.labels.contains_key(ANONYMOUS_LABEL), "{volume:?}");
    assert_eq!(volume.name, worker_core::volumes::anonymous_name(task, 0));
    assert!(!data.exists());
}

pub(super) fn device(kind: &str, source: &Path, options: &str) -> VolumeOptions {
    let source = source.display().to_string();
    let device = VolumeDevice { kind: kind.into(), source, options: options.into() };
    VolumeOptions { device: Some(device), ..Default::default() }
}

#[test]
fn a_volume_begins_empty_if_nothing_is_to_be_copied() {
    let fixture = Fixture::new();
    let layers = fixture.layers();
    let origin = Origin { layers: &layers, target: "/srv/data" };
    let options = VolumeOptions { no_copy: true, ..Default::default() };
    let data = fixture.volumes.named("db", origin, &options).unwrap().data;
    assert_eq!(fs::read_dir(data).unwrap().count(), 0);
}

#[test]
fn a_volume_shows_for_ever_what_it_was_made_for() {
    let fixture = Fixture::new();
    let (one, other) = (fixture.dir.path().join("one"), fixture.dir.path().join("other"));
    let origin = Origin { layers: &[], target: "/data" };
    let options = device("none", &one, "bind");
    let made = fixture.volumes.named("db", origin, &options).unwrap();
    assert_eq!(made.device, options.device);
    assert_eq!(fixture.volumes.named("db", origin, &VolumeOptions::default()).unwrap(), made);
    let folder_only = VolumeOptions { folder_only: true, ..Default::default() };
    let refused = fixture.volumes.named("db", origin, &folder_only).unwrap_err();
    assert!(refused.to_string().contains("ask an admin"), "its name alone leads nobody there: {refused}");
    let refused = fixture.volumes.named("db", origin, &device("none", &other, "bind")).unwrap_err();
    assert!(refused.to_string().contains("use another name"), "{refused}");
    fixture.plain("plain", origin);
    assert!(fixture.volumes.named("plain", origin, &folder_only).is_ok());
    let refused = fixture.volumes.named("plain", origin, &options).unwrap_err();
    assert!(refused.to_string().contains("as a local directory"), "{refused}");
}

#[test]
fn who_may_not_have_a_share_is_not_told_its_password() {
    let fixture = Fixture::new();
    let origin = Origin { layers: &[], target: "/data" };
    let share = device("cifs", Path::new("//192.0.2.1/a"), "username=me,password=hidden");
    let share = VolumeOptions { no_copy: true, ..share };
    fixture.volumes.named("nas", origin, &share).unwrap();
    let folder_only = VolumeOptions { folder_only: true, ..Default::default() };
    for others in [folder_only, device("none", Path::new("/srv"), "bind")] {
        let refused = fixture.volumes.named("nas", origin, &others).unwrap_err().to_string();
        assert!(refused.contains("o=username=me,password=***"), "{refused}");
    }
}

/// Takes root.
#[test]
fn what_a_volume_shows_is_filled_from_the_image_only_if_it_is_empty() {
    let fixture = Fixture::new();
    let layers = fixture.layers();
    let origin = Origin { layers: &layers, target: "/srv/data" };
    let cases =
        [("empty", None, true), ("full", Some("mine"), false), ("cut", Some(".shoal-filling/1"), true)];
    for (name, inside, expected) in cases {
        let folder = fixture.dir.path().join(name);
        fs::create_dir(&folder).unwrap();
        inside.iter().for_each(|inside| fs::create_dir_all(folder.join(inside)).unwrap());
        let made = fixture.volumes.named(name, origin, &device("none", &folder, "bind")).unwrap();
        assert_eq!(folder.join("new").exists(), expected, "{name}");
        assert!(!folder.join(".shoal-filling").exists());
        assert_eq!(fs::read_dir(made.data).unwrap().count(), 0);
    }
}

/// Takes root.
#[test]
fn what_a_volume_shows_is_never_half_filled() {
    let fixture = Fixture::new();
    let layers = fixture.layers();
    let folder = fixture.dir.path().join("small");
    fs::create_dir(&folder).unwrap();
    let make = || {
        let origin = Origin { layers: &layers, target: "/srv/data" };
        fixture.volumes.named("db", origin, &device("none", &folder, "bind")).is_ok()
    };
    let files = |count: &str, flags| {
        mount(Some("none"), &folder, Some("tmpfs"), flags, Some(format!("nr_inodes={count}").as_str()))
            .unwrap();
    };
    // Enough for some of them.
    files("3", MsFlags::empty());
    let is_made = make();
    files("100", MsFlags::MS_REMOUNT);
    let is_made_then = make();
    let found = ["deep/kept", "new", "link"].map(|name| fs::symlink_metadata(folder.join(name)).is_ok());
    umount2(&folder, MntFlags::MNT_DETACH).unwrap();
    assert_eq!((is_made, is_made_then, found), (false, true, [true; 3]));
}
