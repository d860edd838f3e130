//! Names in the cluster's registry, and loads by users who are limited to some of them.

use std::io::Cursor;

use proto::error_chain::full_chain;

use super::archives::{Layer, Packing, TestImage};
use crate::{
    ImageStore, LoadCheck, LoadError, PullOptions, Reference, list_tags, log_in, look_up, plugin_config,
};

fn image() -> TestImage {
    TestImage::packed(&[Layer::new().file("f", b"1").build()], Packing::Gzip)
}

#[tokio::test]
async fn no_request_is_sent_to_the_cluster_registrys_name() {
    let (root, options) = (tempfile::tempdir().unwrap(), PullOptions::default());
    let store = ImageStore::open(root.path()).await.unwrap();
    for registry in ["shoal.internal", "shoal.internal:5000", "Shoal.Internal"] {
        let name = format!("{registry}/app:1");
        store.load(Cursor::new(image().docker_archive(&[name.as_str()]))).await.unwrap();
        let reference: Reference = name.parse().unwrap();
        for error in [
            log_in(registry, &options).await.unwrap_err(),
            look_up(&reference, &options).await.unwrap_err(),
            list_tags(&reference, &options).await.unwrap_err(),
            plugin_config(&reference, &options).await.unwrap_err(),
            store.push(&reference, &options, drop).await.unwrap_err(),
        ] {
            assert!(full_chain(&error).contains("has no network address"), "{}", full_chain(&error));
        }
    }
}

#[tokio::test]
async fn a_rejected_load_leaves_no_name_and_no_content() {
    let root = tempfile::tempdir().unwrap();
    let store = ImageStore::open(root.path()).await.unwrap();
    let reject: LoadCheck = Box::new(|images| Err(images[0].references[0].familiar().into()));
    let rejected = store.load_checked(Cursor::new(image().docker_archive(&["app:1"])), reject).await;
    assert!(matches!(rejected, Err(LoadError::Rejected(name)) if name.to_string() == "app:1"));
    assert_eq!(store.list().await.unwrap(), []);
    assert_eq!(std::fs::read_dir(root.path().join("blobs/sha256")).unwrap().count(), 0);
}

#[tokio::test]
async fn a_checked_load_cannot_borrow_a_layer_from_the_store() {
    let root = tempfile::tempdir().unwrap();
    let store = ImageStore::open(root.path()).await.unwrap();
    let whole = image().oci_archive(&["app:1"]);
    store.load_checked(Cursor::new(whole.clone()), Box::new(|_| Ok(()))).await.unwrap();
    let mut incomplete = tar::Builder::new(Vec::new());
    for entry in tar::Archive::new(whole.as_slice()).entries().unwrap() {
        let (mut entry, mut content) = (entry.unwrap(), Vec::new());
        std::io::copy(&mut entry, &mut content).unwrap();
        let is_gzip = content.starts_with(&[0x1f, 0x8b]);
        if !is_gzip {
            incomplete.append(entry.header(), content.as_slice()).unwrap();
        }
    }
    let incomplete = incomplete.into_inner().unwrap();
    let checked = store.load_checked(Cursor::new(incomplete.clone()), Box::new(|_| Ok(()))).await;
    assert!(matches!(checked, Err(LoadError::Missing { .. })), "{checked:?}");
    store.load(Cursor::new(incomplete)).await.unwrap();
}
