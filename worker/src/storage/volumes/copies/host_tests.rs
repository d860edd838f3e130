//! Copies of host directories.

use super::*;
use crate::storage::volumes::{DirectoryError, Origin};
use proto::model::VolumeDevice;
use std::{
    iter,
    os::unix::fs::{MetadataExt, symlink},
    process::Command,
};

/// A host directory, and two nodes that both see it.
struct Fixture {
    root: tempfile::TempDir,
    nodes: [VolumeCopies; 2],
}

impl Fixture {
    fn new() -> Self {
        let root = tempfile::tempdir_in("/dev/shm").unwrap();
        let fixture = Self { nodes: ["a", "b"].map(|node| VolumeCopies::new(&root.path().join(node))), root };
        fixture.write("shop/data/rows", "old");
        fixture
    }

    fn path(&self, path: &str) -> String {
        self.root.path().join(path).display().to_string()
    }

    fn write(&self, path: &str, text: &str) {
        let path = self.root.path().join(path);
        fs::create_dir_all(path.parent().unwrap()).and_then(|()| fs::write(&path, text)).unwrap();
    }

    fn read(&self, path: impl AsRef<Path>) -> String {
        fs::read_to_string(self.root.path().join(path)).unwrap_or_default()
    }

    /// Stages a copy from the first node.
    fn stage(&self, name: &str, to: usize) {
        let step = StepContext {
            operation: "op".into(),
            cancel: CancellationToken::new(),
            progress: Arc::new(|_, _| {}),
        };
        let mut stream = Vec::new();
        self.nodes[0].send(&step, name, false, &mut stream).unwrap();
        self.nodes[to].receive("op", name, &mut iter::once(stream)).unwrap();
        self.nodes[to].complete_staging("op", name).unwrap();
    }

    fn relocate(&self, name: &str) {
        self.stage(name, 1);
        let labels = self.nodes[0].probe(name).unwrap().unwrap().labels.into_iter().collect();
        assert!(!self.nodes[1].commit("op", name, Some("kept"), false, labels, &|| Ok(())).unwrap());
        assert!(!self.nodes[0].retire(name, "kept", &|| Ok(())).unwrap());
    }

    fn restore(&self, name: &str) -> Option<bool> {
        self.nodes[0].commit_in_place("op", name, "kept", false, &|| Ok(())).unwrap()
    }
}

#[test]
fn a_moved_path_is_redirected_on_the_target_and_left_alone_on_the_source() {
    for moved in ["shop", "shop/data/rows"] {
        let fixture = Fixture::new();
        let (name, [source, target]) = (fixture.path(moved), fixture.nodes.each_ref().map(|it| &it.volumes));
        fixture.relocate(&name);
        assert_eq!(fixture.read("shop/data/rows"), "old");
        fixture.write("shop/data/rows", "stray");
        assert_eq!(fixture.read(target.effective_path(&fixture.path("shop/data/rows"))), "old");
        assert!(matches!(source.check_directory(&name), Err(DirectoryError::Retired(..))));
        assert!(target.check_directory(&name).is_ok() && target.report().unwrap().is_empty());
        assert_eq!(target.moved_paths(), [(name.clone(), target.moved_path(&name).unwrap().data)]);
        assert!(source.moved_paths().is_empty());
        target.remove_named(&name, &|| None).unwrap();
        assert_eq!((target.moved_path(&name), fixture.read("shop/data/rows")), (None, "stray".into()));
    }
}

#[test]
fn a_volume_that_binds_a_directory_becomes_an_ordinary_one_for_the_same_mount() {
    let fixture = Fixture::new();
    let device =
        VolumeDevice { kind: "none".into(), source: fixture.path("shop/data"), options: "bind".into() };
    let options = VolumeOptions { device: Some(device), no_copy: true, ..Default::default() };
    let mount = |node: usize| {
        fixture.nodes[node].volumes.named("db", Origin { layers: &[], target: "/data" }, &options).unwrap()
    };
    assert!(mount(0).device.is_some() && mount(1).device.is_some());
    fixture.relocate("db");
    assert_eq!((mount(1).device, fixture.read(mount(1).data.join("rows"))), (None, "old".into()));
    assert!(fixture.nodes[0].volumes.has_vanished("db"));
    assert_eq!(fixture.read("shop/data/rows"), "old");
}

#[test]
fn a_restore_in_place_keeps_the_directory_its_code_and_a_copy_of_the_rest() {
    let fixture = Fixture::new();
    let shop = fixture.path("shop");
    let git = |args: &[&str]| {
        assert!(Command::new("git").arg("-C").arg(&shop).args(args).status().unwrap().success())
    };
    git(&["init", "-q"]);
    ["shop/data/theme", "shop/db", "shop/db-wal"].iter().for_each(|path| fixture.write(path, "old"));
    fixture.stage(&shop, 0);
    let files = ["data/rows", "data/upload", "db", "data/theme", "lib/code", ".git/note"];
    files.iter().for_each(|file| fixture.write(&format!("shop/{file}"), "new"));
    git(&["add", "db", "data/theme", "lib/code"]);
    let inode = fs::metadata(&shop).unwrap().ino();
    assert_eq!([fixture.restore(&shop), fixture.restore(&shop)], [Some(true); 2]);
    assert_eq!(
        files.map(|file| fixture.read(format!("shop/{file}"))),
        ["old", "", "old", "new", "new", "new"]
    );
    assert_eq!(files.map(|file| fixture.read(format!("a/volumes/kept/_data/{file}"))), ["new"; 6]);
    assert_eq!((fs::metadata(&shop).unwrap().ino(), entries(Path::new(&shop)).len()), (inode, 5));
}

#[test]
fn a_restore_in_place_recreates_what_was_deleted_and_follows_no_symlink() {
    for restored in ["shop", "shop/data", "shop/data/rows"] {
        let fixture = Fixture::new();
        fixture.stage(&fixture.path(restored), 0);
        fs::remove_dir_all(fixture.path("shop/data")).unwrap();
        fixture.write("outside/rows", "other");
        if restored == "shop" {
            symlink(fixture.path("outside"), fixture.path("shop/data")).unwrap();
        }
        fixture.restore(&fixture.path(restored));
        assert_eq!(["shop/data/rows", "outside/rows"].map(|path| fixture.read(path)), ["old", "other"]);
    }
}

#[test]
fn an_interrupted_restore_in_place_starts_no_task_until_it_is_rolled_back() {
    let fixture = Fixture::new();
    let (shop, node) = (fixture.path("shop"), &fixture.nodes[0]);
    fixture.stage(&shop, 0);
    fixture.write("shop/data/rows", "new");
    fixture.restore(&shop);
    // The state just before the commit point.
    fs::create_dir_all(node.staging_dir("op", &shop).unwrap().join(DATA)).unwrap();
    assert!(matches!(
        node.volumes.check_directory(&fixture.path("shop/data")),
        Err(DirectoryError::Interrupted(_))
    ));
    node.discard("op").unwrap();
    assert!(node.volumes.check_directory(&shop).is_ok());
    assert_eq!(fixture.read("shop/data/rows"), "new");
}
