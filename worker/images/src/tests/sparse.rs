//! Sparse files in every tar format, and runs of zeros in regular files.

use std::fs::{self, File};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::process::Command;

use proptest::{collection::vec, prelude::*};

use super::archives::{Layer, Packing, TestImage, pack};
use super::unpacking::UnpackDir;
use crate::store::core::Core;
use crate::{ArchiveError, Limits, UnpackError};

#[test]
fn sparse_files_of_gnu_tar_are_unpacked_with_their_holes() {
    let source = tempfile::tempdir().unwrap();
    let file = File::create(source.path().join("sparse")).unwrap();
    // Enough segments for several extension blocks in the GNU format, and several map blocks in PAX 1.0.
    for segment in 1..=60u8 {
        file.write_all_at(&[segment; 700], u64::from(segment) * 65_000).unwrap();
    }
    file.set_len(8 << 20).unwrap();
    File::create(source.path().join("hole")).unwrap().set_len(1 << 20).unwrap();
    fs::write(source.path().join("after"), "ok").unwrap();
    for format in ["--format=gnu", "--sparse-version=0.0", "--sparse-version=0.1", "--sparse-version=1.0"] {
        let mut tar = Command::new("tar");
        tar.current_dir(source.path()).args(["--format=pax", format]);
        let archive = tar.args(["--sparse", "-cf-", "sparse", "hole", "after"]).output().unwrap().stdout;
        assert!((1..1 << 20).contains(&archive.len()), "{format}: {} bytes", archive.len());
        let place = UnpackDir::new();
        place.unpack(&archive).unwrap();
        for name in ["sparse", "hole", "after"] {
            let is_same =
                fs::read(place.root().join(name)).unwrap() == fs::read(source.path().join(name)).unwrap();
            assert!(is_same && place.look(name).blocks() * 512 < 1 << 20, "{format}: {name}");
        }
        assert_eq!(fs::read_dir(place.root()).unwrap().count(), 3, "{format}");
    }
}

#[test]
fn an_image_archive_may_store_a_layer_as_a_sparse_file() {
    let image = TestImage::new(&[Layer::new().file("f", b"1").build()]);
    let (layer, list) = (&image.layers[0], br#"[{"Config":"c","Layers":["l"]}]"#);
    let size = layer.len().to_string();
    let archive = Layer::new()
        .extended(&[("GNU.sparse.size", size.as_bytes()), ("GNU.sparse.map", b"0,400,512,1")])
        .file("l", &[&layer[..400], &layer[512..513]].concat())
        .file("c", &image.config)
        .file("manifest.json", list);
    let root = tempfile::tempdir().unwrap();
    let core = Core::open(root.path(), Limits::default()).unwrap();
    assert_eq!(core.load(archive.build().as_slice()).unwrap()[0].id, image.id());
}

#[test]
fn a_sparse_file_beyond_the_size_limit_or_with_a_wrong_map_is_rejected() {
    let unpack = |size: &[u8], map: &[u8]| {
        let layer = Layer::new().extended(&[("GNU.sparse.size", size), ("GNU.sparse.map", map)]);
        UnpackDir::new().unpack(&layer.file("f", b"1").build()).unwrap_err()
    };
    let error = unpack(b"1099511627776", b"0,1");
    assert!(matches!(error, UnpackError::Archive(ArchiveError::TooLarge { what: "bytes", .. })), "{error:?}");
    assert_eq!(
        unpack(b"9", b"0,2").to_string(),
        "the archive is corrupt at entry `f`: malformed sparse file map"
    );
}

#[test]
fn zeros_take_no_space_and_do_not_count_toward_the_compression_ratio() {
    let mut content = vec![0; 8 << 20];
    content[5 << 20] = 1;
    let archive = pack(&Layer::new().file("lastlog", &content).build(), Packing::Zstd);
    let place = UnpackDir::new();
    place.unpack_within(&archive, &Limits { surplus: 64 << 10, ..Limits::default() }).unwrap();
    assert!(fs::read(place.root().join("lastlog")).unwrap() == content);
    assert!(place.look("lastlog").blocks() * 512 <= 128 << 10);
}

proptest! {
    #[test]
    fn any_mix_of_zeros_and_data_is_unpacked_unchanged(runs in vec((0u8..2, 0usize..40_000), 0..6)) {
        let content = runs.iter().map(|(byte, length)| vec![*byte; *length]).collect::<Vec<_>>().concat();
        let place = UnpackDir::new();
        place.unpack(&Layer::new().file("f", &content).build()).unwrap();
        prop_assert!(fs::read(place.root().join("f")).unwrap() == content);
    }
}
