//! A disk without room for what comes.

use std::fs::{self, File};
use std::io;
use std::time::{Duration, Instant, SystemTime};

use nix::sys::statvfs::statvfs;

use super::archives::{Layer, Packing, TestImage};
use super::mounts::{in_private_mounts, mount_tmpfs};
use super::registry::Registry;
use super::unpacking::UnpackDir;
use crate::store::core::Core;
use crate::{FsError, ImageStore, ImageUse, Limits, PullOptions, UnpackError};

#[test]
fn a_layer_leaves_inodes_for_the_rest_of_the_node() {
    let place = UnpackDir::new();
    in_private_mounts(|| {
        mount_tmpfs(&place.root(), "64m,nr_inodes=1000");
        let layer = (0..2000).fold(Layer::new(), |layer, number| layer.file(&number.to_string(), b""));
        let refused = place.unpack(&layer.build()).unwrap_err();
        assert!(matches!(refused, UnpackError::Fs(FsError::Kept { unit: "inodes", .. })), "{refused:?}");
        assert!(statvfs(&place.root()).unwrap().files_available() >= 15);
    });
}

#[test]
fn an_image_can_be_removed_from_a_disk_that_has_no_room_for_anything_else() {
    let folder = tempfile::tempdir().unwrap();
    in_private_mounts(|| {
        mount_tmpfs(folder.path(), "8m,nr_inodes=200");
        let core = Core::open(folder.path(), Limits::default()).unwrap();
        let image = TestImage::new(&[Layer::new().file("a", &vec![7; 1 << 20]).build()]);
        core.load(image.docker_archive(&["app:1"]).as_slice()).unwrap();
        let make = |name: &str| File::create(folder.path().join(name));
        io::copy(&mut io::repeat(0), &mut make("filler").unwrap()).unwrap_err();
        while make(&statvfs(folder.path()).unwrap().files_free().to_string()).is_ok() {}
        let removed = core.remove("app:1", false, &|_| ImageUse::Unused).unwrap();
        assert!(removed.freed > 0);
        assert!(folder.path().join("reserve/room").exists(), "there is none for the next time");
    });
}

#[test]
fn what_is_left_of_a_pull_that_found_no_room_goes_when_room_is_made() {
    let folder = tempfile::tempdir().unwrap();
    in_private_mounts(|| {
        mount_tmpfs(folder.path(), "4m");
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async {
            let store = ImageStore::open(folder.path()).await.unwrap();
            let registry = Registry::start().await;
            // Each takes its size twice.
            let layers = ["a", "b", "c"].map(|name| Layer::new().file(name, &vec![7; 1 << 20]).build());
            registry.push("1", &TestImage::packed(&layers, Packing::Plain));
            let pulled = store.pull(&registry.reference("app:1"), &PullOptions::default(), |_| {}).await;
            let refused = pulled.unwrap_err().to_string();
            assert!(refused.starts_with("no space left"), "{refused}");
            let is_empty = |name: &str| fs::read_dir(folder.path().join(name)).unwrap().next().is_none();
            let deadline = Instant::now() + Duration::from_secs(30);
            // What the pull was doing ends a little later.
            while !is_empty("blobs/sha256") || !is_empty("layers") {
                assert!(Instant::now() < deadline, "what was pulled stays");
                store.make_room(1, SystemTime::now()).await.unwrap();
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        });
    });
}
