//! Images that ask for more than a node can have.

use std::collections::BTreeMap;
use std::sync::Arc;

use proto::testing::read_frugally;

use super::archives::{Layer, Packing, TestImage, descriptor, index, layout};
use super::registry::Registry;
use super::unpacking::UnpackDir;
use crate::disk::fs::size_on_disk;
use crate::store::core::Core;
use crate::{
    ArchiveError, Digest, DocumentError, ImageId, ImageStore, LayerError, Limits, LoadError, PullError,
    PullOptions, UnpackError,
};

fn load_within(limits: Limits, archive: &[u8]) -> Result<ImageId, LoadError> {
    let folder = tempfile::tempdir().unwrap();
    let core = Core::open(&folder.path().join("store"), limits).unwrap();
    core.load(archive).map(|loaded| loaded[0].id)
}

fn load(archive: &[u8]) -> Result<ImageId, LoadError> {
    load_within(Limits::default(), archive)
}

async fn pull(registry: &Registry, tag: &str) -> Result<ImageId, Arc<PullError>> {
    let folder = tempfile::tempdir().unwrap();
    let store = ImageStore::open(folder.path()).await.unwrap();
    let reference = registry.reference(&format!("app:{tag}"));
    store.pull(&reference, &PullOptions::default(), |_| {}).await.map(|image| image.id)
}

#[tokio::test]
async fn more_layers_than_can_be_mounted_are_refused_however_they_come() {
    let image = TestImage::new(&vec![Layer::new().build(); 501]);
    for archive in [image.docker_archive(&["app:1"]), image.oci_archive(&["app:1"])] {
        let refused = load(&archive).unwrap_err();
        let is_named = matches!(
            refused,
            LoadError::Document { source: DocumentError::TooManyLayers { found: 501 }, .. }
        );
        assert!(is_named, "{refused:?}");
    }
    let registry = Registry::start().await;
    registry.push("1", &image);
    let refused = pull(&registry, "1").await.unwrap_err();
    assert!(
        matches!(&*refused, PullError::Document { source: DocumentError::TooManyLayers { .. }, .. }),
        "{refused:?}"
    );
}

/// The outermost of so many indexes that lie within each other, and what lies in it.
fn nested(depth: usize, image: &TestImage) -> (Vec<u8>, BTreeMap<Digest, Vec<u8>>) {
    let manifest = descriptor("application/vnd.oci.image.manifest.v1+json", &image.manifest());
    let (mut outermost, mut blobs) = (index(&[manifest]), image.blobs());
    for _ in 1..depth {
        let entry = descriptor("application/vnd.oci.image.index.v1+json", &outermost);
        blobs.insert(Digest::of(&outermost), outermost);
        outermost = index(&[entry]);
    }
    (outermost, blobs)
}

#[tokio::test]
async fn indexes_may_lie_within_each_other_but_not_without_end() {
    let image = TestImage::new(&[Layer::new().file("f", b"1").build()]);
    let registry = Registry::start().await;
    registry.push("inner", &image);
    for depth in [4, 5] {
        let (outermost, blobs) = nested(depth, &image);
        blobs.values().for_each(|document| registry.push_manifest("nested", document.clone()));
        registry.push_manifest("outermost", outermost.clone());
        match (load(&layout(&outermost, blobs)), pull(&registry, "outermost").await) {
            (Ok(loaded), Ok(pulled)) => assert_eq!((depth, loaded, pulled), (4, image.id(), image.id())),
            (Err(LoadError::Document { source: DocumentError::Nested, .. }), Err(refused)) => {
                let is_named = matches!(&*refused, PullError::Document { source: DocumentError::Nested, .. });
                assert!(is_named && depth == 5, "{depth}: {refused:?}");
            }
            other => panic!("{depth}: {other:?}"),
        }
    }
}

#[test]
fn all_layers_of_an_image_share_what_they_may_have_beyond_their_ratio() {
    let limits = Limits { ratio: 10, surplus: 4 << 20, ..Limits::default() };
    let ones = |name: &str| Layer::new().file(name, &vec![1; 3 << 20]).build();
    let load = |layers: &[Vec<u8>]| {
        load_within(limits, &TestImage::packed(layers, Packing::Gzip).oci_archive(&["app:1"]))
    };
    load(&[ones("a")]).unwrap();
    match load(&[ones("a"), ones("b")]) {
        Err(LoadError::Layer(LayerError::Unpack { source: UnpackError::Archive(bomb), .. })) => {
            assert!(bomb.to_string().contains("ratio limit of 10 at entry `b`"), "{bomb}");
        }
        other => panic!("{other:?}"),
    }
}

#[test]
fn all_layers_of_an_image_share_the_limit_on_zeros() {
    let limits = Limits { zeros: 4 << 20, ..Limits::default() };
    let layers = ["a", "b"].map(|name| Layer::new().file(name, &vec![0; 3 << 20]).build());
    let load = |layers: &[Vec<u8>]| load_within(limits, &TestImage::new(layers).oci_archive(&["app:1"]));
    load(&layers[..1]).unwrap();
    let error = proto::error_chain::full_chain(&load(&layers).unwrap_err());
    assert!(error.contains("limit of 4194304 bytes of zeros per image at entry `b`"), "{error}");
}

#[tokio::test]
async fn layers_that_are_pulled_in_parallel_share_the_surplus_on_every_attempt() {
    let limits = Limits { ratio: 10, surplus: 4 << 20, ..Limits::default() };
    let layers = ["a", "b", "c"].map(|name| Layer::new().file(name, &vec![1; 3 << 20]).build());
    let (folder, registry) = (tempfile::tempdir().unwrap(), Registry::start().await);
    registry.push("1", &TestImage::packed(&layers, Packing::Gzip));
    let store = ImageStore::open_with(folder.path(), limits).await.unwrap();
    for _ in 0..4 {
        let pulled = store.pull(&registry.reference("app:1"), &PullOptions::default(), |_| {}).await;
        let refused = pulled.unwrap_err();
        let is_named = matches!(
            &*refused,
            PullError::Layer(LayerError::Unpack {
                source: UnpackError::Archive(ArchiveError::Inflated { .. }),
                ..
            })
        );
        assert!(is_named, "{refused:?}");
    }
}

#[test]
fn a_layer_of_folders_takes_little_memory() {
    let deep = format!("{}/", "d".repeat(250)).repeat(14);
    let layer = (0..6000).fold(Layer::new(), |layer, number| {
        layer.extended(&[("path", format!("{deep}{number}").as_bytes())]).folder("x/")
    });
    let (archive, place) = (layer.build(), UnpackDir::new());
    // No more than for no bytes at all, though the paths alone have 21 MB.
    read_frugally(&[], |_| {
        place.unpack(&archive).unwrap();
        size_on_disk(&place.root()).unwrap()
    });
}

#[test]
fn an_image_archive_has_no_more_entries_than_real_ones() {
    let archive = (0..50_001).fold(Layer::new(), |archive, _| archive.folder("d/")).build();
    let refused = load(&archive).unwrap_err();
    assert!(
        matches!(refused, LoadError::Archive(ArchiveError::TooLarge { what: "entries", limit: 50_000, .. })),
        "{refused:?}"
    );
}
