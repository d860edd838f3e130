//! Tags that move in their registry.

use std::fs;
use std::io::Cursor;

use tempfile::TempDir;

use super::archives::{Layer, TestImage};
use super::registry::Registry;
use crate::{BasicAuth, Digest, ImageId, ImageStore, PullOptions, Reference};

fn version(number: u8) -> TestImage {
    TestImage::new(&[Layer::new().file("version", &[number]).build()])
}

/// A store that has pulled version 1 as `app:1`.
struct Pulled {
    root: TempDir,
    store: ImageStore,
    registry: Registry,
    tag: Reference,
}

impl Pulled {
    async fn new() -> Self {
        let (root, registry) = (tempfile::tempdir().unwrap(), Registry::start().await);
        let (store, tag) = (ImageStore::open(root.path()).await.unwrap(), registry.reference("app:1"));
        registry.push("1", &version(1));
        store.pull(&tag, &PullOptions::default(), |_| {}).await.unwrap();
        Self { root, store, registry, tag }
    }

    async fn refresh(&self, name: &Reference) -> Option<ImageId> {
        self.store.refresh(name, &PullOptions::default(), |_| {}).await.unwrap().map(|image| image.id)
    }

    async fn load(&self, image: &TestImage, name: &Reference) {
        self.store.load(Cursor::new(image.docker_archive(&[&name.to_string()]))).await.unwrap();
    }

    async fn tagged(&self) -> ImageId {
        self.store.resolve(&self.tag.to_string()).await.unwrap().unwrap().id
    }
}

#[tokio::test]
async fn an_unchanged_tag_costs_one_head_request_and_a_moved_one_is_pulled() {
    let it = Pulled::new().await;
    let before = it.registry.requests("/manifests/1");
    assert_eq!(it.refresh(&it.tag).await, None);
    assert_eq!((it.registry.looks(), it.registry.requests("/manifests/1")), (1, before + 1));
    for number in [2, 1] {
        it.registry.push("1", &version(number));
        assert_eq!(it.refresh(&it.tag).await, Some(version(number).id()));
        assert_eq!((it.refresh(&it.tag).await, it.tagged().await), (None, version(number).id()));
    }
}

#[tokio::test]
async fn concurrent_checks_share_a_request() {
    let it = Pulled::new().await;
    futures::future::join_all((0..50).map(|_| it.refresh(&it.tag))).await;
    assert!((1..25).contains(&it.registry.looks()), "{}", it.registry.looks());
}

#[tokio::test]
async fn a_failed_check_keeps_the_image_and_credentials_are_used() {
    let it = Pulled::new().await;
    it.registry.push("1", &version(2));
    it.registry.want_authorization("Basic dTpw");
    it.store.refresh(&it.tag, &PullOptions::default(), |_| {}).await.unwrap_err();
    assert_eq!(it.tagged().await, version(1).id());
    let auth = Some(BasicAuth { username: "u".into(), password: "p".into() });
    it.store.refresh(&it.tag, &PullOptions { auth, ..PullOptions::default() }, |_| {}).await.unwrap();
    assert_eq!(it.tagged().await, version(2).id());
}

#[tokio::test]
async fn a_stale_mirror_is_used_only_if_the_registry_fails() {
    let (it, mirror) = (Pulled::new().await, Registry::start().await);
    let options = PullOptions { mirrors: vec![mirror.as_mirror_of(&it.registry)], ..PullOptions::default() };
    mirror.push("1", &version(2));
    it.registry.push("1", &version(3));
    it.store.refresh(&it.tag, &options, |_| {}).await.unwrap();
    assert_eq!(it.tagged().await, version(3).id());
    mirror.push("1", &version(4));
    it.registry.want_authorization("Basic dTpw");
    it.store.refresh(&it.tag, &options, |_| {}).await.unwrap();
    assert_eq!(it.tagged().await, version(4).id());
}

#[tokio::test]
async fn digests_and_local_tags_are_not_looked_up_until_they_are_pushed_or_pulled() {
    let it = Pulled::new().await;
    let (alias, pinned) =
        (it.registry.reference("app:stable"), it.tag.pinned(Digest::of(&version(1).manifest())));
    it.store.tag(&it.tag.to_string(), &alias).await.unwrap();
    it.load(&version(3), &it.tag).await;
    for name in [&alias, &pinned, &it.tag, &it.registry.reference("app:absent")] {
        assert_eq!(it.refresh(name).await, None, "{name}");
    }
    assert_eq!((it.registry.looks(), it.tagged().await), (0, version(3).id()));

    it.store.pull(&it.tag, &PullOptions::default(), |_| {}).await.unwrap();
    assert!(!it.store.is_local_tag(&it.tag).await.unwrap());
    it.registry.push("stable", &version(1));
    it.store.push(&alias, &PullOptions::default(), |_| {}).await.unwrap();
    it.registry.push("stable", &version(2));
    assert_eq!(it.refresh(&alias).await, Some(version(2).id()));
}

#[tokio::test]
async fn a_tag_that_is_loaded_during_the_pull_is_not_replaced() {
    let it = Pulled::new().await;
    it.registry.push("1", &version(2));
    it.registry.hold_back(Some(Digest::of(&version(2).layers[0])));
    let (started, is_started) = tokio::sync::watch::channel(false);
    let options = PullOptions::default();
    let refresh = it.store.refresh(&it.tag, &options, |_| {
        started.send_replace(true);
    });
    let load = async {
        is_started.clone().wait_for(|is_started| *is_started).await.unwrap();
        it.load(&version(3), &it.tag).await;
        it.registry.hold_back(None);
    };
    let (refreshed, ()) = tokio::join!(refresh, load);
    assert_eq!(refreshed.unwrap().unwrap().id, version(3).id());
}

#[tokio::test]
async fn in_an_index_without_origins_a_tag_with_a_digest_came_from_a_registry() {
    let it = Pulled::new().await;
    let loaded = it.registry.reference("app:loaded");
    it.load(&version(3), &loaded).await;
    let (path, rewritten) = (it.root.path().join("index.json"), it.root.path().join("rewritten"));
    let mut index: serde_json::Value = serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
    index.as_object_mut().unwrap().remove("origins").unwrap();
    fs::write(&rewritten, index.to_string()).unwrap();
    fs::rename(rewritten, path).unwrap();
    assert!(it.store.is_local_tag(&loaded).await.unwrap());
    it.registry.push("1", &version(2));
    assert_eq!(it.refresh(&it.tag).await, Some(version(2).id()));
}
