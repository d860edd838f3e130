//! Images that are saved, tagged and pruned.

use std::io::Read;

use serde_json::Value;
use tempfile::TempDir;

use super::archives::{Layer, Packing, TestImage};
use crate::store::core::Core;
use crate::{ImageId, ImageUse, Limits, StoreError};

fn layer(content: &str) -> Vec<u8> {
    Layer::new().file("f", content.as_bytes()).build()
}

fn store() -> (TempDir, Core) {
    let folder = tempfile::tempdir().unwrap();
    let core = Core::open(folder.path(), Limits::default()).unwrap();
    (folder, core)
}

fn save(core: &Core, queries: &[&str]) -> Vec<u8> {
    let mut archive = Vec::new();
    core.save(&queries.iter().map(ToString::to_string).collect::<Vec<_>>(), &mut archive).unwrap();
    archive
}

#[test]
fn images_that_are_saved_are_loaded_as_they_were() {
    let (_folder, core) = store();
    let one = TestImage::packed(&[layer("base"), layer("1")], Packing::Gzip);
    let two = TestImage::new(&[layer("base"), layer("2")]);
    core.load(one.docker_archive(&["one:1", "one:2"]).as_slice()).unwrap();
    core.load(two.docker_archive(&["two:1"]).as_slice()).unwrap();
    let archive = save(&core, &["one:1", "one:2", &two.id().to_string()]);
    let (_other_folder, other) = store();
    let mut loaded = other.load(archive.as_slice()).unwrap();
    loaded.sort_by_key(|loaded| loaded.references.len());
    assert_eq!((loaded[0].id, loaded[0].references.len()), (two.id(), 0), "an id has no name");
    let found = other.resolve("one:2").unwrap().unwrap();
    assert_eq!((found.id, found.references.len()), (one.id(), 2));
    assert_eq!(found.manifest, core.resolve("one:2").unwrap().unwrap().manifest);
}

#[test]
fn an_archive_says_what_docker_looks_for() {
    let (_folder, core) = store();
    let image = TestImage::new(&[layer("1")]);
    core.load(image.docker_archive(&["app:1"]).as_slice()).unwrap();
    let archive = save(&core, &["app:1"]);
    let mut archive = tar::Archive::new(archive.as_slice());
    let is_list = |entry: &tar::Entry<_>| entry.path().unwrap().to_str() == Some("manifest.json");
    let mut entry = archive.entries().unwrap().map(Result::unwrap).find(is_list).unwrap();
    let mut text = String::new();
    entry.read_to_string(&mut text).unwrap();
    let list: Value = serde_json::from_str(&text).unwrap();
    assert_eq!(list[0]["RepoTags"], serde_json::json!(["app:1"]));
    assert_eq!(list[0]["Config"], format!("blobs/sha256/{}", image.id().0.hex()));
    assert_eq!(list[0]["Layers"].as_array().unwrap().len(), 1);
}

#[test]
fn a_name_is_given_to_another_image_and_leaves_the_one_before() {
    let (_folder, core) = store();
    let images = ["1", "2"].map(|content| {
        let image = TestImage::new(&[layer(content)]);
        core.load(image.docker_archive(&[&format!("app:{content}")]).as_slice()).unwrap();
        image.id()
    });
    let stable = "x.io/app:stable".parse().unwrap();
    for (name, id) in [("app:1", images[0]), ("app:2", images[1])] {
        core.tag(name, &stable).unwrap();
        assert_eq!(core.resolve("x.io/app:stable").unwrap().unwrap().id, id);
    }
    assert_eq!(core.resolve("app:1").unwrap().unwrap().references.len(), 1);
    assert!(matches!(core.tag("app:3", &stable), Err(StoreError::NotFound { .. })));
}

#[test]
fn only_images_that_nothing_uses_are_pruned() {
    let (_folder, core) = store();
    let ids = ["named", "nameless", "running", "held"].map(|content| {
        let image = TestImage::new(&[layer(content)]);
        let names: &[&str] = if content == "named" { &["app:1"] } else { &[] };
        core.load(image.docker_archive(names).as_slice()).unwrap();
        image.id()
    });
    core.hold(ids[3], "task-1").unwrap();
    let in_use = |id: ImageId| if id == ids[2] { ImageUse::Running("web".into()) } else { ImageUse::Unused };
    let deleted = |all| {
        let removed = core.prune(all, &|_| true, &in_use).unwrap();
        removed.images.into_iter().map(|(_, id)| id).collect::<Vec<_>>()
    };
    assert_eq!(deleted(false), [ids[1]]);
    assert_eq!(deleted(true), [ids[0]]);
    assert_eq!(core.list().unwrap().len(), 2);
}
