//! Plugins come from registries as images do, and are none.

use serde_json::{Value, json};

use super::archives::{Layer, TestImage};
use super::registry::Registry;
use crate::{ContentKind, Digest, ImageStore, ImageUse, PullOptions, plugin_config};

#[tokio::test]
async fn a_plugin_has_no_name_among_images_and_stays_while_it_is_held() {
    let folder = tempfile::tempdir().unwrap();
    let store = ImageStore::open(folder.path()).await.unwrap();
    let registry = Registry::start().await;
    let mut plugin = TestImage::new(&[Layer::new().file("program", b"program").build()]);
    let mut config: Value = serde_json::from_slice(&plugin.config).unwrap();
    config["Interface"] = json!({ "Types": ["docker.volumedriver/1.0"], "Socket": "array.sock" });
    plugin.config = config.to_string().into_bytes();
    registry.push("image", &plugin);
    let manifest = String::from_utf8(plugin.manifest()).unwrap();
    let manifest = manifest.replace("vnd.oci.image.config.v1+json", "vnd.docker.plugin.v1+json");
    registry.push_manifest("1", manifest.clone().into_bytes());
    let (reference, options) = (registry.reference("array:1"), PullOptions::default());
    let as_plugin = PullOptions { kind: ContentKind::Plugin, ..PullOptions::default() };

    let refused = store.pull(&reference, &options, |_| {}).await.unwrap_err();
    assert!(std::error::Error::source(&*refused).unwrap().to_string().contains("not a container image"));
    let image = registry.reference("array:image");
    let refused = store.pull(&image, &as_plugin, |_| {}).await.unwrap_err();
    assert!(std::error::Error::source(&*refused).unwrap().to_string().contains("not a Docker plugin"));

    assert_eq!(plugin_config(&reference, &options).await.unwrap().as_bytes(), plugin.config);
    let pulled = store.pull(&reference, &as_plugin, |_| {}).await.unwrap();
    assert_eq!((pulled.id, pulled.manifest), (plugin.id(), Digest::of(manifest.as_bytes())));
    store.hold(pulled.id, "plugin-1").await.unwrap();
    let unused = |_| ImageUse::Unused;
    assert_eq!(store.prune(true, unused).await.unwrap().images, []);
    assert_eq!(store.list().await.unwrap(), []);
    assert_eq!(store.resolve(&reference.to_string()).await.unwrap(), None);
    assert_eq!(store.resolve(&pulled.id.to_string()).await.unwrap().unwrap().id, pulled.id);
    store.release("plugin-1").await.unwrap();
    assert_eq!(store.prune(false, unused).await.unwrap().images.len(), 1);
    store.pull(&image, &options, |_| {}).await.unwrap();
    assert_eq!(store.list().await.unwrap().len(), 1, "an image can't hide as a plugin");
}
