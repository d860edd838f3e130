//! Entries that depend on lower layers, as a container sees them.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use proto::error_chain::full_chain;
use tar::EntryType;

use super::archives::{Layer, TestImage};
use super::mounts::{in_private_mounts, mount_overlay};
use super::registry::Registry;
use crate::store::core::Core;
use crate::{Image, ImageStore, ImageUse, Limits, PullOptions};

fn directory(layer: Layer, path: &str, mode: u32, owner: u64) -> Layer {
    layer.entry(EntryType::Directory, path, "", b"", |header| {
        header.set_mode(mode);
        header.set_uid(owner);
        header.set_gid(owner + 1);
        header.set_mtime(1_000);
    })
}

fn load(core: &Core, layers: &[Vec<u8>]) -> Image {
    let loaded = core.load(TestImage::new(layers).docker_archive(&[]).as_slice()).unwrap();
    core.resolve(&loaded[0].id.to_string()).unwrap().unwrap()
}

fn mounted<T: Send>(image: &Image, inspect: impl FnOnce(&Path) -> T + Send) -> T {
    let at = tempfile::tempdir().unwrap();
    in_private_mounts(|| {
        mount_overlay(&image.layers, at.path());
        inspect(&at.path().join("merged"))
    })
}

fn store() -> (tempfile::TempDir, Core) {
    let root = tempfile::tempdir().unwrap();
    let core = Core::open(root.path(), Limits::default()).unwrap();
    (root, core)
}

/// Returns the mode and owner of a path in an image.
fn stat(image: &Image, path: &str) -> Option<(u32, u32)> {
    let found = mounted(image, |root| root.join(path).symlink_metadata().ok());
    found.map(|found| (found.mode() & 0o7777, found.uid()))
}

#[test]
fn implicit_parents_inherit_mode_owner_and_xattrs() {
    let (_root, core) = store();
    let base = directory(Layer::new(), "home/", 0o711, 5).extended(&[("SCHILY.xattr.user.a", b"b")]);
    let base = directory(base, "home/app/", 0o2750, 1000).file("home/app/old", b"1");
    let middle = Layer::new().file("home/app/.wh.old", b"");
    let top = directory(Layer::new().file("home/app/new/x", b"2"), "home/", 0o751, 6);
    let image = load(&core, &[base.build(), middle.build(), top.build()]);
    let seen = ["home", "home/app", "home/app/new", "home/app/old"].map(|path| stat(&image, path));
    assert_eq!(seen, [Some((0o751, 6)), Some((0o2750, 1000)), Some((0o755, 0)), None]);
    mounted(&image, |root| {
        assert_eq!(root.join("home").metadata().unwrap().mtime(), 1_000);
        assert_eq!(root.join("home/app").metadata().unwrap().gid(), 1001);
        assert_eq!(xattr::get(root.join("home/app"), "user.a").unwrap(), Some(b"b".to_vec()));
        let has_marker =
            xattr::list(root.join("home/app/new")).unwrap().any(|name| name != "security.selinux");
        assert!(!has_marker);
    });
}

#[test]
fn a_shared_layer_inherits_from_each_of_its_images() {
    let (_root, core) = store();
    let shared = Layer::new().file("tmp/x", b"1").build();
    let image = |base: Layer| load(&core, &[base.build(), shared.clone()]);
    let sticky = image(directory(Layer::new(), "tmp/", 0o1777, 0));
    let private = image(directory(Layer::new(), "tmp/", 0o700, 9));
    let plain = image(Layer::new().folder("tmp/"));
    let seen = [&sticky, &private, &plain].map(|image| stat(image, "tmp").unwrap());
    assert_eq!(seen, [(0o1777, 0), (0o700, 9), (0o755, 0)]);
    assert_eq!(plain.layers.len(), 2, "there is nothing to correct");

    core.hold(private.id, "container").unwrap();
    core.remove(&private.id.to_string(), true, &|_| ImageUse::Unused).unwrap();
    assert!(sticky.layers[0].exists() && private.layers[0].exists());
    core.release("container").unwrap();
    assert!(sticky.layers[0].exists() && !private.layers[0].exists());
}

#[test]
fn a_directory_that_was_deleted_or_replaced_is_not_inherited_or_restored() {
    let (_root, core) = store();
    let base = directory(Layer::new().folder("a/"), "a/b/", 0o700, 9).build();
    let implicit = Layer::new().file("a/b/x", b"1").build();
    let file = |path: &str| Layer::new().file(path, b"").build();
    for (top, expected) in [
        (file("a/.wh.b"), None),
        (file(".wh.a"), None),
        (file("a/.wh..wh..opq"), None),
        (file("a/b"), Some((0o644, 0))),
        (Layer::new().folder("a/b/").build(), Some((0o755, 0))),
    ] {
        assert_eq!(stat(&load(&core, &[base.clone(), implicit.clone(), top]), "a/b"), expected);
    }
    assert_eq!(stat(&load(&core, &[base, file("a/.wh.b"), implicit]), "a/b"), Some((0o755, 0)));
}

#[test]
fn a_hard_link_may_point_to_a_file_of_a_lower_layer() {
    let (_root, core) = store();
    let content = [vec![0; 1 << 20], vec![1; 10], vec![0; 1 << 20]].concat();
    let base =
        directory(Layer::new(), "bin/", 0o711, 3).file("bin/a", &content).symlink("s", "bin/a").build();
    let links = Layer::new().hard_link("bin/b", "bin/a").hard_link("c", "bin/b").hard_link("t", "s").build();
    let top = Layer::new().hard_link("d", "c").build();
    let image = load(&core, &[base.clone(), links.clone(), top]);
    mounted(&image, |root| {
        let original = root.join("bin/a").metadata().unwrap();
        assert!(original.nlink() == 4 && original.blocks() * 512 < 1 << 20, "{original:?}");
        for name in ["bin/b", "c", "d", "t"] {
            assert!(fs::read(root.join(name)).unwrap() == content, "{name}");
            assert_eq!(root.join(name).metadata().unwrap().ino(), original.ino(), "{name}");
        }
    });
    assert_eq!(stat(&image, "bin"), Some((0o711, 3)));
    assert_eq!(image.layers.last().unwrap().join("bin/a").metadata().unwrap().nlink(), 1);

    let replaced =
        load(&core, &[base, links.clone(), Layer::new().file("bin/a", b"new").file(".wh.c", b"").build()]);
    let sizes = ["bin/a", "bin/b", "c"]
        .map(|name| mounted(&replaced, |root| root.join(name).metadata().ok().map(|found| found.len())));
    assert_eq!(sizes, [Some(3), Some(content.len() as u64), None]);

    let error = full_chain(&core.load(TestImage::new(&[links]).docker_archive(&[]).as_slice()).unwrap_err());
    assert!(error.contains("is not a file in this or a lower layer"), "{error}");
}

#[tokio::test]
async fn layers_that_are_pulled_in_parallel_inherit_too() {
    let (root, registry) = (tempfile::tempdir().unwrap(), Registry::start().await);
    let layers =
        [directory(Layer::new(), "tmp/", 0o1777, 0).build(), Layer::new().file("tmp/x", b"1").build()];
    registry.push("1", &TestImage::new(&layers));
    let store = ImageStore::open(root.path()).await.unwrap();
    let image = store.pull(&registry.reference("app:1"), &PullOptions::default(), |_| {}).await.unwrap();
    assert_eq!(stat(&image, "tmp"), Some((0o1777, 0)));
    assert_eq!(store.inspect(&image.id.to_string()).await.unwrap().unwrap().diff_ids.len(), 2);
}
