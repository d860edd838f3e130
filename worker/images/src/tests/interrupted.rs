//! Blobs that come in parts, and answers without an end.

use std::fs;

use super::archives::{Layer, Packing, TestImage};
use super::registry::{Lie, Registry};
use crate::{Digest, DocumentError, ImageStore, PullError, PullOptions, RetryPolicy, look_up};

fn without_retries() -> PullOptions {
    PullOptions { retry: RetryPolicy::NONE, ..PullOptions::default() }
}

fn image() -> TestImage {
    TestImage::packed(&[Layer::new().file("f", &[7; 10_000]).build()], Packing::Plain)
}

#[tokio::test]
async fn a_blob_goes_on_at_the_byte_where_the_line_broke() {
    let ways: [fn(&Registry); 3] = [Registry::send_parts, Registry::refuse_parts, |_| {}];
    for ready in ways {
        let folder = tempfile::tempdir().unwrap();
        let store = ImageStore::open(folder.path()).await.unwrap();
        let (registry, image) = (Registry::start().await, image());
        registry.push("1", &image);
        registry.lie(Digest::of(&image.layers[0]), Lie::BrokenOnce);
        ready(&registry);
        let pulled = store.pull(&registry.reference("app:1"), &PullOptions::default(), |_| {}).await.unwrap();
        assert_eq!(fs::read(pulled.layers[0].join("f")).unwrap(), [7; 10_000]);
        assert_eq!(registry.parts(), [image.layers[0].len() / 2]);
    }
}

#[tokio::test]
async fn a_later_daemon_goes_on_where_an_earlier_one_ended() {
    for is_damaged in [false, true] {
        let folder = tempfile::tempdir().unwrap();
        let (registry, image) = (Registry::start().await, image());
        registry.push("1", &image);
        let (blob, options) = (Digest::of(&image.layers[0]), without_retries());
        registry.lie(blob, Lie::BrokenOff);
        let reference = registry.reference("app:1");
        let store = ImageStore::open(folder.path()).await.unwrap();
        store.pull(&reference, &options, |_| {}).await.unwrap_err();
        drop(store);
        let part = folder.path().join("partial").join(blob.hex());
        let mut bytes = fs::read(&part).unwrap();
        assert_eq!(bytes.len(), image.layers[0].len() / 2);
        if is_damaged {
            // As a power cut may leave it.
            bytes.fill(0);
            fs::write(&part, bytes).unwrap();
        }

        registry.be_honest();
        registry.send_parts();
        let asked = registry.requests(&blob.to_string());
        let store = ImageStore::open(folder.path()).await.unwrap();
        let pulled = store.pull(&reference, &options, |_| {}).await.unwrap();
        assert_eq!(fs::read(pulled.layers[0].join("f")).unwrap(), [7; 10_000]);
        assert_eq!(registry.parts().last(), Some(&(image.layers[0].len() / 2)));
        assert_eq!(registry.requests(&blob.to_string()) - asked, if is_damaged { 2 } else { 1 });
        assert!(!part.exists());
    }
}

#[tokio::test]
async fn an_answer_without_an_end_is_not_listened_to() {
    let registry = Registry::start().await;
    let options = without_retries();
    let endless = look_up(&registry.reference("app:endless-200"), &options).await.unwrap_err();
    let is_refused = |error: &PullError| {
        matches!(error, PullError::Document { source: DocumentError::TooLarge { .. }, .. })
    };
    assert!(is_refused(&endless), "{endless:?}");
    let failing = look_up(&registry.reference("app:endless-500"), &options).await.unwrap_err();
    assert!(matches!(failing, PullError::Registry { .. }), "{failing:?}");
    // What was on its way in the kernel's buffers counts too.
    assert!(registry.sent_endlessly() < 64 << 20, "{}", registry.sent_endlessly());
}
