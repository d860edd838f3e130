//! Pulling from a registry that is right, wrong, or slow.

use std::fs;
use std::future::Future;
use std::time::{Duration, Instant};

use serde_json::json;
use tempfile::TempDir;

use super::archives::{Layer, Packing, TestImage, descriptor, foreign, index, variant};
use super::registry::{Lie, Registry};
use crate::{
    BasicAuth, Digest, ImageStore, LayerState, Platform, PullError, PullNames, PullOptions, PullProgress,
    Reference, RetryPolicy, list_tags, look_up, look_up_config, look_up_news,
};

async fn store() -> (TempDir, ImageStore) {
    let folder = tempfile::tempdir().unwrap();
    let store = ImageStore::open(folder.path()).await.unwrap();
    (folder, store)
}

fn image(content: &str) -> TestImage {
    let layers = ["base", content].map(|content| Layer::new().file(content, content.as_bytes()).build());
    TestImage::packed(&layers, Packing::Gzip)
}

fn anonymous() -> PullOptions {
    let retry = RetryPolicy { budget: Duration::from_millis(20), first_delay: Duration::from_millis(1) };
    PullOptions { retry, ..PullOptions::default() }
}

async fn pull_error(store: &ImageStore, reference: &Reference) -> std::sync::Arc<PullError> {
    store.pull(reference, &anonymous(), |_| {}).await.unwrap_err()
}

/// Waits until something is true, which must be soon.
async fn eventually(what: &str, is_true: impl Fn() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(30);
    while !is_true() {
        assert!(Instant::now() < deadline, "never: {what}");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

#[tokio::test]
async fn an_image_is_pulled_once_and_found_by_tag_and_digest() {
    let (_folder, store) = store().await;
    let registry = Registry::start().await;
    let image = image("app");
    registry.push("1", &image);
    let reference = registry.reference("team/app:1");
    let mut shown = PullProgress::default();
    let pulled = store.pull(&reference, &anonymous(), |progress| shown = progress.clone()).await.unwrap();
    assert_eq!(pulled.id, image.id());
    let by_digest = reference.at(Digest::of(&image.manifest()));
    let mut names = vec![reference.clone(), by_digest.clone()];
    names.sort();
    assert_eq!(pulled.references, names);
    assert_eq!(fs::read_to_string(pulled.layers[0].join("app")).unwrap(), "app");
    let states: Vec<LayerState> = shown.layers.iter().map(|layer| layer.state).collect();
    assert_eq!(states, [LayerState::Done, LayerState::Done]);
    assert_eq!(store.resolve(&by_digest.to_string()).await.unwrap(), Some(pulled.clone()));
    // A digest is as good as a tag, and what is there is not fetched again.
    assert_eq!(store.pull(&by_digest, &anonymous(), |_| {}).await.unwrap(), pulled);
    for layer in &image.layers {
        assert_eq!(registry.requests(&Digest::of(layer).to_string()), 1);
    }
}

#[tokio::test]
async fn tasks_that_want_the_same_image_pull_it_once() {
    let (_folder, store) = store().await;
    let registry = Registry::start().await;
    let image = image("app");
    registry.push("1", &image);
    let (reference, options) = (registry.reference("app:1"), anonymous());
    let pulls = (0..5).map(|_| store.pull(&reference, &options, |_| {}));
    for pulled in futures::future::join_all(pulls).await {
        assert_eq!(pulled.unwrap().id, image.id());
    }
    assert_eq!(registry.requests("/manifests/1"), 1);
    assert_eq!(registry.requests(&image.id().to_string()), 1);
}

#[tokio::test]
async fn images_that_share_a_layer_fetch_it_once() {
    let (_folder, store) = store().await;
    let registry = Registry::start().await;
    let (one, two) = (image("one"), image("two"));
    registry.push("1", &one);
    registry.push("2", &two);
    let (first, second, options) = (registry.reference("app:1"), registry.reference("app:2"), anonymous());
    let (first, second) =
        tokio::join!(store.pull(&first, &options, |_| {}), store.pull(&second, &options, |_| {}));
    assert_eq!((first.unwrap().id, second.unwrap().id), (one.id(), two.id()));
    assert_eq!(registry.requests(&Digest::of(&one.layers[0]).to_string()), 1);
}

#[tokio::test]
async fn a_first_layer_that_takes_long_holds_up_no_others() {
    let (_folder, store) = store().await;
    let registry = Registry::start().await;
    let names = ["a", "b", "c", "d", "e", "f"];
    let layers = names.map(|name| Layer::new().file(name, name.as_bytes()).build());
    let image = TestImage::packed(&layers, Packing::Gzip);
    registry.push("1", &image);
    let (reference, options) = (registry.reference("app:1"), anonymous());
    let first = Digest::of(&image.layers[0]);
    registry.hold_back(Some(first));
    let pull = store.pull(&reference, &options, |progress| {
        let others = progress.layers.iter().filter(|layer| layer.digest != first);
        if others.filter(|layer| layer.state == LayerState::Done).count() == 5 {
            registry.hold_back(None);
        }
    });
    let pulled =
        tokio::time::timeout(Duration::from_secs(30), pull).await.expect("the others are done").unwrap();
    let in_order = pulled.layers.iter().rev().zip(names).all(|(layer, name)| layer.join(name).exists());
    assert!(in_order && pulled.layers.len() == 6, "{:?}", pulled.layers);
}

/// Polls a pull until it waits for a blob behind the closed gate, then drops it.
async fn begin_and_drop(registry: &Registry, pull: impl Future) {
    tokio::select! {
        _ = pull => panic!("the gate is closed"),
        () = eventually("a blob is asked for", || registry.requests_for_blobs() > 0) => {}
    }
}

#[tokio::test]
async fn a_caller_that_gives_up_does_not_disturb_the_others() {
    let (_folder, store) = store().await;
    let registry = Registry::start().await;
    let image = image("app");
    registry.push("1", &image);
    registry.close_gate();
    let (reference, options) = (registry.reference("app:1"), anonymous());
    let patient = tokio::spawn({
        let (store, reference) = (store.clone(), reference.clone());
        async move { store.pull(&reference, &anonymous(), |_| {}).await }
    });
    begin_and_drop(&registry, store.pull(&reference, &options, |_| {})).await;
    registry.open_gate();
    assert_eq!(patient.await.unwrap().unwrap().id, image.id());
    assert_eq!(registry.requests("/manifests/1"), 1);
}

#[tokio::test]
async fn a_dropped_pull_leaves_nothing_and_can_be_repeated() {
    let (folder, store) = store().await;
    let registry = Registry::start().await;
    let image = image("app");
    registry.push("1", &image);
    registry.close_gate();
    let (reference, options) = (registry.reference("app:1"), anonymous());
    begin_and_drop(&registry, store.pull(&reference, &options, |_| {})).await;
    let scratch = folder.path().join("tmp");
    eventually("the scratch folder is gone", || fs::read_dir(&scratch).unwrap().count() == 0).await;
    assert_eq!(store.list().await.unwrap(), []);
    registry.open_gate();
    assert_eq!(store.pull(&reference, &options, |_| {}).await.unwrap().id, image.id());
}

/// Pulls an image of which the registry delivers one blob wrongly, and returns the error.
async fn pull_with_lie(
    blob: impl Fn(&TestImage) -> Vec<u8>,
    lie: Lie,
) -> (Vec<u8>, std::sync::Arc<PullError>) {
    let (folder, store) = store().await;
    let registry = Registry::start().await;
    let image = image("app");
    registry.push("1", &image);
    let blob = blob(&image);
    let digest = Digest::of(&blob);
    registry.lie(digest, lie);
    let error = pull_error(&store, &registry.reference("app:1")).await;
    assert_eq!(registry.requests(&digest.to_string()), 1, "a lie is not asked for again");
    assert!(!folder.path().join("blobs/sha256").join(digest.hex()).exists());
    assert_eq!(store.list().await.unwrap(), []);
    (blob, error)
}

#[tokio::test]
async fn wrong_bytes_are_refused_with_both_digests() {
    for part in [|image: &TestImage| image.config.clone(), |image: &TestImage| image.layers[1].clone()] {
        let (blob, error) = pull_with_lie(part, Lie::OtherBytes).await;
        match &*error {
            PullError::Digest { source, .. } => {
                assert_eq!(source.expected, Digest::of(&blob));
                assert_eq!(source.got, Digest::of(&vec![b'x'; blob.len()]));
            }
            other => panic!("{other:?}"),
        }
        let (blob, error) = pull_with_lie(part, Lie::TooLong).await;
        let (size, digest) = (blob.len() as u64, Digest::of(&blob));
        match &*error {
            PullError::TooLong { blob, expected, .. } => assert_eq!((*blob, *expected), (digest, size)),
            other => panic!("{other:?}"),
        }
    }
}

#[tokio::test]
async fn a_manifest_that_is_not_what_its_digest_says_is_refused() {
    let (_folder, store) = store().await;
    let registry = Registry::start().await;
    let (wanted, delivered) = (image("wanted"), image("delivered"));
    let expected = Digest::of(&wanted.manifest());
    registry.push(&expected.to_string(), &delivered);
    let error = pull_error(&store, &registry.reference("app:1").at(expected)).await;
    match &*error {
        PullError::Digest { source, .. } => {
            assert_eq!((source.expected, source.got), (expected, Digest::of(&delivered.manifest())));
        }
        other => panic!("{other:?}"),
    }
}

#[tokio::test]
async fn a_blob_that_ends_early_is_tried_again_and_then_named() {
    for lie in [Lie::BrokenOff, Lie::CutShort] {
        let (_folder, store) = store().await;
        let registry = Registry::start().await;
        let image = image("app");
        registry.push("1", &image);
        let cut = Digest::of(&image.layers[0]);
        registry.lie(cut, lie);
        let error = pull_error(&store, &registry.reference("app:1")).await;
        match &*error {
            PullError::Truncated { blob, expected, received, .. } => {
                let size = image.layers[0].len() as u64;
                assert_eq!((*blob, *expected, *received), (cut, size, size / 2));
            }
            other => panic!("{other:?}"),
        }
        assert!(registry.requests(&cut.to_string()) > 1);
    }
}

#[tokio::test]
async fn an_index_gives_the_variant_for_this_node_and_keeps_its_own_digest_as_a_name() {
    let (_folder, store) = store().await;
    let registry = Registry::start().await;
    let (here, there) = (Platform::of_this_node(), foreign("amd64"));
    let own = image("own");
    let other = TestImage::built_for(&there, &[], Packing::Plain);
    let list = index(&[variant(&other, &there), variant(&own, &here)]);
    registry.push("own", &own);
    registry.push_manifest("1", list.clone());
    let pulled = store.pull(&registry.reference("app:1"), &anonymous(), |_| {}).await.unwrap();
    assert_eq!((pulled.id, pulled.manifest), (own.id(), Digest::of(&own.manifest())));
    let by_list = registry.reference("app:1").at(Digest::of(&list));
    assert!(pulled.references.contains(&by_list));
    registry.push_manifest("2", index(&[variant(&other, &there)]));
    let error = pull_error(&store, &registry.reference("app:2")).await;
    assert!(matches!(&*error, PullError::Platform(error) if error.offered == [there]), "{error:?}");
}

#[tokio::test]
async fn a_pull_for_another_platform_leaves_the_tag_and_the_index_digest_alone() {
    let (_folder, store) = store().await;
    let registry = Registry::start().await;
    let here = Platform::of_this_node();
    let there = Platform { architecture: "s390x".to_owned(), variant: None, ..here.clone() };
    let (own, other) = (image("own"), TestImage::built_for(&there, &[], Packing::Plain));
    registry.push("own", &own);
    registry.push("other", &other);
    registry.push_manifest("1", index(&[variant(&other, &there), variant(&own, &here)]));
    let tag = registry.reference("app:1");
    let unnamed = PullOptions { names: PullNames::None, ..anonymous() };
    assert!(store.pull(&tag, &unnamed, |_| {}).await.unwrap().references.is_empty());
    store.pull(&tag, &anonymous(), |_| {}).await.unwrap();

    let options = PullOptions { platform: Some(there), names: PullNames::Manifest, ..anonymous() };
    let pulled = store.pull(&tag, &options, |_| {}).await.unwrap();
    assert_eq!((pulled.id, pulled.references), (other.id(), vec![tag.at(Digest::of(&other.manifest()))]));
    let tagged = store.resolve(&tag.to_string()).await.unwrap().unwrap();
    assert_eq!((tagged.id, tagged.references.len()), (own.id(), 2));
}

#[tokio::test]
async fn an_unknown_image_is_answered_with_who_was_asked_and_why() {
    let (_folder, store) = store().await;
    let registry = Registry::start().await;
    let error = pull_error(&store, &registry.reference("app:none")).await;
    let address = registry.address;
    assert_eq!(
        error.to_string(),
        format!("{address}/app:none not found in registry {address}: manifest unknown")
    );
    drop(registry);
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let silent = listener.local_addr().unwrap();
    drop(listener);
    // With this policy a retry would never end.
    let retry = RetryPolicy { budget: Duration::MAX, ..RetryPolicy::default() };
    let (reference, options) =
        (format!("{silent}/app").parse().unwrap(), PullOptions { retry, ..anonymous() });
    let error = store.pull(&reference, &options, |_| {}).await.unwrap_err();
    assert!(matches!(&*error, PullError::Unreachable { scheme: "http", .. }), "{error:?}");
    assert!(error.to_string().contains("check the image name"), "{error}");
}

#[tokio::test]
async fn a_password_opens_what_is_closed_to_others() {
    let (_folder, store) = store().await;
    let registry = Registry::start().await;
    let image = image("app");
    registry.push("1", &image);
    registry.want_authorization("Basic bWU6c2VjcmV0");
    let reference = registry.reference("app:1");
    let error = pull_error(&store, &reference).await;
    assert!(matches!(&*error, PullError::Denied { .. }), "{error:?}");
    let auth = BasicAuth { username: "me".to_owned(), password: "secret".to_owned() };
    assert!(!format!("{auth:?}").contains("secret"));
    let options = PullOptions { auth: Some(auth), ..anonymous() };
    assert_eq!(store.pull(&reference, &options, |_| {}).await.unwrap().id, image.id());
}

#[tokio::test]
async fn an_identity_token_is_exchanged_for_one_that_pulls_and_one_that_pushes() {
    let (_folder, store) = store().await;
    let registry = Registry::start().await;
    let image = image("app");
    registry.push("1", &image);
    registry.want_identity("eves");
    let reference = registry.reference("app:1");
    // As it comes from docker's settings.
    let username = proto::model::RegistryLogin::TOKEN_USER.to_owned();
    let as_one_with = |password: &str| {
        let auth = BasicAuth { username: username.clone(), password: password.to_owned() };
        PullOptions { auth: Some(auth), ..anonymous() }
    };
    let refused = store.pull(&reference, &as_one_with("mallorys"), |_| {}).await.unwrap_err();
    assert!(matches!(&*refused, PullError::Denied { .. }), "{refused:?}");
    let options = as_one_with("eves");
    assert_eq!(store.pull(&reference, &options, |_| {}).await.unwrap().id, image.id());
    assert_eq!(store.push(&reference, &options, |_| {}).await.unwrap().id, image.id());
}

#[tokio::test]
async fn what_is_no_image_is_refused() {
    let (_folder, store) = store().await;
    let registry = Registry::start().await;
    let chart = json!({
        "schemaVersion": 2, "layers": [],
        "config": descriptor("application/vnd.cncf.helm.config.v1+json", b"{}"),
    });
    registry.push_manifest("1", chart.to_string().into_bytes());
    let error = pull_error(&store, &registry.reference("chart:1")).await;
    assert!(matches!(&*error, PullError::Document { .. }), "{error:?}");
}

#[tokio::test]
async fn exposed_ports_are_read_through_an_index_without_any_layer() {
    let registry = Registry::start().await;
    let (attestation, mut app) = (image("attestation"), image("app"));
    let mut config: serde_json::Value = serde_json::from_slice(&app.config).unwrap();
    config["config"]["ExposedPorts"] = json!({"80/tcp": {}});
    app.config = config.to_string().into_bytes();
    registry.push("app", &app);
    let unknown = Platform { os: "unknown".to_owned(), ..foreign("unknown") };
    registry.push_manifest(
        "1",
        index(&[variant(&attestation, &unknown), variant(&app, &Platform::of_this_node())]),
    );
    let config = look_up_config(&registry.reference("team/app:1"), &anonymous()).await.unwrap();
    assert_eq!(config.exposed_ports, ["80/tcp".to_owned()].into());
    assert_eq!(registry.requests_for_blobs(), 1, "only the config");
}

#[tokio::test]
async fn the_config_of_a_digest_is_downloaded_once_but_needs_credentials_each_time() {
    let (registry, root) = (Registry::start().await, TempDir::new().unwrap());
    registry.push("1", &TestImage::packed(&[], Packing::Plain));
    let store = ImageStore::open(root.path()).await.unwrap();
    let pinned = look_up(&registry.reference("team/app:1"), &anonymous()).await.unwrap().pinned;
    store.look_up_config(&pinned, &anonymous()).await.unwrap();
    let downloads = registry.requests_for_blobs();
    store.look_up_config(&pinned, &anonymous()).await.unwrap();
    assert_eq!(registry.requests_for_blobs(), downloads);
    registry.want_authorization("Basic b3RoZXI6");
    assert!(store.look_up_config(&pinned, &anonymous()).await.is_err());
}

#[tokio::test]
async fn a_name_is_looked_up_without_any_layer() {
    let registry = Registry::start().await;
    let image = image("app");
    registry.push("1", &image);
    let found = look_up(&registry.reference("team/app:1"), &anonymous()).await.unwrap();
    let digest = Digest::of(&image.manifest());
    assert_eq!(found.pinned, registry.reference(&format!("team/app:1@{digest}")));
    assert_eq!(found.platforms, [Platform { variant: None, ..Platform::of_this_node() }].into());
    assert_eq!(registry.requests_for_blobs(), 1, "only the config");

    let gone = look_up(&registry.reference("team/app:2"), &anonymous()).await.unwrap_err();
    assert!(matches!(gone, PullError::NotFound { .. }), "{gone}");
}

#[tokio::test]
async fn an_image_that_is_known_is_not_downloaded_to_find_out_whether_there_is_a_newer_one() {
    let registry = Registry::start().await;
    let reference = registry.reference("team/app:1");
    let news = async |known: &TestImage| {
        let known = Some(Digest::of(&known.manifest()));
        look_up_news(&reference, known, &anonymous()).await.unwrap().map(|found| found.pinned)
    };
    let (old, new) = (image("old"), image("new"));
    registry.push("1", &old);
    assert_eq!((news(&old).await, registry.looks(), registry.requests_for_blobs()), (None, 1, 0));
    registry.push("1", &new);
    assert_eq!(news(&old).await, Some(reference.pinned(Digest::of(&new.manifest()))));
    assert!(look_up_news(&reference, None, &anonymous()).await.unwrap().is_some());
}

#[tokio::test]
async fn all_tags_of_an_image_are_listed_however_few_come_at_a_time() {
    let registry = Registry::start().await;
    let tags = ["1.1", "1.2", "1.3", "2.0-rc.1", "latest"];
    tags.iter().for_each(|tag| registry.push(tag, &image("app")));
    assert_eq!(list_tags(&registry.reference("app:1.1"), &anonymous()).await.unwrap(), tags);
}

#[tokio::test]
async fn a_registry_that_has_no_end_of_tags_fills_no_memory() {
    let registry = Registry::start().await;
    let refused = list_tags(&registry.reference("many:1"), &anonymous()).await.unwrap_err();
    assert!(matches!(refused, PullError::TooManyTags { count: ..200_000, .. }), "{refused}");
}
