//! Every way in which a hostile layer tries to leave its folder.

use std::fs;
use std::os::unix::fs::MetadataExt;

use tar::EntryType;

use super::archives::{Layer, TestImage};
use super::unpacking::UnpackDir;
use crate::store::core::Core;
use crate::{LayerError, Limits, LoadError, UnpackError};

/// Loads an image of one layer beside a file that the layer tries to reach, and returns the refused entry.
fn refused(layer: Layer) -> String {
    let folder = tempfile::tempdir().unwrap();
    let victim = folder.path().join("victim");
    fs::write(&victim, "untouched").unwrap();
    let core = Core::open(&folder.path().join("store"), Limits::default()).unwrap();
    let archive = TestImage::new(&[layer.build()]).docker_archive(&["evil:1"]);
    let error = core.load(archive.as_slice()).unwrap_err();
    assert_eq!(fs::read_to_string(&victim).unwrap(), "untouched");
    assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 2, "only the store and the victim");
    assert_eq!(core.list().unwrap(), []);
    match error {
        LoadError::Layer(LayerError::Unpack { source: UnpackError::Escape { entry, .. }, .. }) => entry,
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_path_that_climbs_is_refused() {
    assert_eq!(refused(Layer::new().file("../../../victim", b"evil")), "../../../victim");
    assert_eq!(refused(Layer::new().file("a/../../../../victim", b"evil")), "a/../../../../victim");
    assert_eq!(refused(Layer::new().folder("..")), "..");
}

#[test]
fn an_absolute_path_stays_inside() {
    let folder = tempfile::tempdir().unwrap();
    let core = Core::open(&folder.path().join("store"), Limits::default()).unwrap();
    let name = format!("{}/victim", folder.path().display());
    let archive = TestImage::new(&[Layer::new().file(&name, b"inside").build()]).docker_archive(&["app:1"]);
    core.load(archive.as_slice()).unwrap();
    let image = core.resolve("app:1").unwrap().unwrap();
    assert_eq!(fs::read_to_string(image.layers[0].join(&name[1..])).unwrap(), "inside");
    assert!(!folder.path().join("victim").exists());
}

#[test]
fn symlinks_never_lead_out_of_the_layer() {
    let entries: [fn(Layer) -> Layer; 6] = [
        |layer| layer.file("out/victim", b"evil"),
        |layer| layer.folder("out/new/dir"),
        |layer| layer.file("out/.wh.victim", b""),
        |layer| layer.file("out/.wh..wh..opq", b""),
        |layer| layer.hard_link("mine", "out/victim"),
        |layer| layer.entry(EntryType::Link, "mine", "direct", b"", |header| header.set_mode(0o777)),
    ];
    for target in [None, Some(".."), Some("../../../.."), Some("a/up/.."), Some("gone/../../a/../..")] {
        for add_entry in entries {
            let place = UnpackDir::new();
            let (outside, victim) = (place.0.path(), place.0.path().join("victim"));
            fs::write(&victim, "untouched").unwrap();
            let state = || {
                let found = victim.metadata().unwrap();
                let names = fs::read_dir(outside).unwrap().count();
                let xattrs = xattr::list(outside).unwrap().count();
                (fs::read(&victim).unwrap(), found.mode(), found.nlink(), names, xattrs)
            };
            let before = state();
            let layer = Layer::new().symlink("a/up", "..").symlink("direct", victim.to_str().unwrap());
            let layer = layer.symlink("out", target.or(outside.to_str()).unwrap());
            place.unpack(&add_entry(layer).build()).unwrap();
            assert_eq!(state(), before, "{target:?}");
        }
    }
}

#[test]
fn links_in_a_circle_are_refused() {
    let layer = Layer::new().symlink("a", "b").symlink("b", "a").file("a/x", b"1");
    assert_eq!(refused(layer), "a/x");
}

#[test]
fn a_hard_link_to_something_outside_is_refused() {
    assert_eq!(refused(Layer::new().hard_link("mine", "../../../victim")), "mine");
}

#[test]
fn a_whiteout_cannot_name_something_outside() {
    assert_eq!(refused(Layer::new().file(".wh...", b"")), ".wh...");
    assert_eq!(refused(Layer::new().file(".wh..", b"")), ".wh..");
    assert_eq!(refused(Layer::new().file(".wh.", b"")), ".wh.");
}

#[test]
fn names_that_no_file_can_have_are_refused() {
    let long = "n".repeat(256);
    let layer = Layer::new().extended(&[("path", long.as_bytes())]).file("x", b"");
    assert_eq!(refused(layer), long);
    let layer = Layer::new().extended(&[("path", b"a\0b")]).entry(EntryType::Regular, "x", "", b"", |_| {});
    assert_eq!(refused(layer), "a\0b");
}
