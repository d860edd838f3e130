//! What a layer's entries become on disk.

use std::fs::{self, Metadata};
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::{Path, PathBuf};

use tar::EntryType;
use tempfile::TempDir;

use super::archives::{Layer, Packing, pack};
use super::mounts::{in_private_mounts, mount_tmpfs};
use crate::unpack::limits::{Allowance, Surplus};
use crate::unpack::{decompress, unpack};
use crate::{ArchiveError, FsError, Limits, UnpackError};

/// Is a fresh folder to unpack into, with another beside it that nothing may touch.
pub struct UnpackDir(pub TempDir);

impl UnpackDir {
    pub fn new() -> Self {
        let place = Self(tempfile::tempdir().unwrap());
        fs::create_dir(place.root()).unwrap();
        place
    }

    pub fn root(&self) -> PathBuf {
        self.0.path().join("layer")
    }

    pub fn unpack(&self, archive: &[u8]) -> Result<(), UnpackError> {
        self.unpack_within(archive, &Limits::default())
    }

    pub fn unpack_within(&self, archive: &[u8], limits: &Limits) -> Result<(), UnpackError> {
        let reader = decompress::reader(archive)?;
        let allowance = Allowance::new(archive.len() as u64, *limits, &Surplus::default());
        unpack(reader, &self.root(), limits, allowance)
    }

    pub fn look(&self, path: &str) -> Metadata {
        self.root().join(path).symlink_metadata().unwrap()
    }

    pub fn read(&self, path: &str) -> String {
        fs::read_to_string(self.root().join(path)).unwrap()
    }
}

#[test]
fn owners_modes_and_times_are_those_of_the_archive() {
    let place = UnpackDir::new();
    let layer = Layer::new()
        .entry(EntryType::Directory, "./", "", b"", |header| header.set_mode(0o711))
        .entry(EntryType::Directory, "tmp/", "", b"", |header| {
            header.set_mode(0o1777);
            header.set_mtime(1_000_000);
        })
        .entry(EntryType::Regular, "tmp/su", "", b"x", |header| {
            header.set_mode(0o4755);
            header.set_uid(1234);
            header.set_gid(5678);
            header.set_mtime(2_000_000);
        })
        .entry(EntryType::Symlink, "tmp/link", "su", b"", |header| header.set_uid(42));
    place.unpack(&layer.build()).unwrap();
    assert_eq!(place.look("").mode() & 0o7777, 0o711);
    let folder = place.look("tmp");
    assert_eq!((folder.mode() & 0o7777, folder.mtime()), (0o1777, 1_000_000));
    let file = place.look("tmp/su");
    assert_eq!((file.mode() & 0o7777, file.uid(), file.gid(), file.mtime()), (0o4755, 1234, 5678, 2_000_000));
    assert_eq!(place.look("tmp/link").uid(), 42);
}

#[test]
fn the_time_of_a_folder_is_for_no_other_that_comes_after_it() {
    let place = UnpackDir::new();
    let folder = |layer: Layer, path: &str, time| {
        layer.entry(EntryType::Directory, path, "", b"", |header| header.set_mtime(time))
    };
    let layer = folder(folder(Layer::new(), "a/", 1_000_000), "a/gone/", 2_000_000);
    let layer = layer.entry(EntryType::Regular, "a/gone", "", b"", |header| header.set_mtime(3_000_000));
    // Nor is it looked for where a link leads now.
    let layer = folder(folder(layer, "b/", 1), "b/in/", 1).symlink("b", "..");
    place.unpack(&layer.build()).unwrap();
    assert_eq!((place.look("a").mtime(), place.look("a/gone").mtime()), (1_000_000, 3_000_000));
}

#[test]
fn extended_headers_override_the_fixed_one() {
    let place = UnpackDir::new();
    let long = format!("{}/{}", "d".repeat(120), "f".repeat(200));
    let capability = [1, 0, 0, 2, 0x0a, 0x0a, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0];
    let layer = Layer::new()
        .extended(&[
            ("path", long.as_bytes()),
            ("uid", b"3000000"),
            ("mtime", b"-1.5"),
            ("SCHILY.xattr.security.capability", &capability),
            ("SCHILY.xattr.user.note", b"a=b\nc"),
        ])
        .file("short", b"x");
    place.unpack(&layer.build()).unwrap();
    let file = place.look(&long);
    assert_eq!((file.uid(), file.mtime(), file.mtime_nsec()), (3_000_000, -2, 500_000_000));
    let attribute = |name: &str| xattr::get(place.root().join(&long), name).unwrap();
    assert_eq!(attribute("security.capability").as_deref(), Some(&capability[..]));
    assert_eq!(attribute("user.note").as_deref(), Some(&b"a=b\nc"[..]));
}

#[test]
fn attributes_that_steer_overlayfs_are_left_out() {
    let place = UnpackDir::new();
    let layer = Layer::new().extended(&[("SCHILY.xattr.trusted.overlay.redirect", b"/etc")]).folder("d/");
    place.unpack(&layer.build()).unwrap();
    assert_eq!(xattr::get(place.root().join("d"), "trusted.overlay.redirect").unwrap(), None);
}

#[test]
fn links_and_devices_are_made() {
    let place = UnpackDir::new();
    let layer = Layer::new()
        .file("a", b"content")
        .hard_link("b", "a")
        .symlink("c", "/anywhere/../at all")
        .hard_link("d", "/c")
        .entry(EntryType::Fifo, "fifo", "", b"", |_| {})
        .entry(EntryType::Char, "null", "", b"", |header| {
            header.set_mode(0o666);
            header.set_device_major(1).unwrap();
            header.set_device_minor(3).unwrap();
        })
        .entry(EntryType::Block, "disk", "", b"", |header| header.set_device_major(7).unwrap());
    place.unpack(&layer.build()).unwrap();
    assert_eq!(place.look("a").ino(), place.look("b").ino());
    assert_eq!(fs::read_link(place.root().join("c")).unwrap(), Path::new("/anywhere/../at all"));
    assert_eq!(place.look("c").ino(), place.look("d").ino(), "the link itself, not what it points to");
    assert!(place.look("fifo").file_type().is_fifo());
    let null = place.look("null");
    assert!(null.file_type().is_char_device());
    assert_eq!((null.rdev(), null.mode() & 0o777), (nix::libc::makedev(1, 3), 0o666));
    assert!(place.look("disk").file_type().is_block_device());
}

#[test]
fn of_entries_with_one_name_the_last_wins() {
    let place = UnpackDir::new();
    let layer = Layer::new()
        .file("a", b"first")
        .file("a", b"second")
        .folder("b/")
        .file("b/lost", b"1")
        .file("b", b"a file now")
        .symlink("c", "/etc")
        .folder("c/")
        .file("c/mine", b"1")
        .folder("d/")
        .file("d/kept", b"1")
        .entry(EntryType::Directory, "d/", "", b"", |header| header.set_mode(0o700));
    place.unpack(&layer.build()).unwrap();
    assert_eq!((place.read("a"), place.read("b")), ("second".to_owned(), "a file now".to_owned()));
    assert!(place.look("c").is_dir());
    assert_eq!(place.read("c/mine"), "1");
    assert_eq!((place.look("d").mode() & 0o777, place.read("d/kept")), (0o700, "1".to_owned()));
}

#[test]
fn a_path_may_pass_through_a_link_that_stays_inside() {
    let place = UnpackDir::new();
    let layer = Layer::new().folder("usr/lib/").symlink("lib", "usr/lib").file("lib/so", b"1");
    place.unpack(&layer.build()).unwrap();
    assert_eq!(place.read("usr/lib/so"), "1");
}

#[test]
fn absolute_and_dangling_symlinks_resolve_inside_the_layer() {
    let place = UnpackDir::new();
    let layer = Layer::new()
        .folder("run/")
        .symlink("var/run", "/run")
        .file("var/run/pid", b"1")
        .symlink("var/lock", "../../../gone/../srv/./lock")
        .file("var/lock/deep/file", b"2")
        .hard_link("same", "var/run/pid")
        .file("var/run/.wh..wh..opq", b"");
    place.unpack(&layer.build()).unwrap();
    assert_eq!(["run/pid", "srv/lock/deep/file", "same"].map(|path| place.read(path)), ["1", "2", "1"]);
    assert!(!place.root().join("gone").exists());
    assert!(xattr::get(place.root().join("run"), "trusted.overlay.opaque").unwrap().is_some());
}

#[test]
fn user_attributes_on_symlinks_and_fifos_are_skipped() {
    let place = UnpackDir::new();
    let attribute: &[(&str, &[u8])] = &[("SCHILY.xattr.user.a", b"b")];
    let layer = Layer::new().extended(attribute).symlink("link", "fifo").extended(attribute);
    place.unpack(&layer.entry(EntryType::Fifo, "fifo", "", b"", |_| {}).build()).unwrap();
    assert!(place.look("link").is_symlink() && place.look("fifo").file_type().is_fifo());
}

#[test]
fn the_header_of_a_hard_link_sets_the_attributes_of_the_file() {
    let place = UnpackDir::new();
    let layer = Layer::new().file("a", b"1").entry(EntryType::Link, "b", "a", b"", |header| {
        header.set_mode(0o4750);
        header.set_uid(7);
    });
    place.unpack(&layer.build()).unwrap();
    assert_eq!((place.look("a").mode() & 0o7777, place.look("a").uid()), (0o4750, 7));
}

#[test]
fn an_archive_may_end_without_padding() {
    let archive = Layer::new().file("f", b"ok").build();
    for length in [514, 600, 1024, 1536] {
        let place = UnpackDir::new();
        place.unpack(&archive[..length]).unwrap();
        assert_eq!(place.read("f"), "ok");
    }
    assert!(UnpackDir::new().unpack(&archive[..513]).is_err());
}

#[test]
fn a_zstd_stream_may_start_with_a_skippable_frame() {
    let place = UnpackDir::new();
    let frame = vec![0x50, 0x2a, 0x4d, 0x18, 1, 0, 0, 0, 9];
    place.unpack(&[frame, pack(&Layer::new().file("f", b"1").build(), Packing::Zstd)].concat()).unwrap();
    assert_eq!(place.read("f"), "1");
}

#[test]
fn missing_folders_are_made_whatever_the_umask() {
    let place = UnpackDir::new();
    place.unpack(&Layer::new().file("a/b/c", b"1").build()).unwrap();
    assert_eq!((place.look("a").mode() & 0o777, place.look("a/b").mode() & 0o777), (0o755, 0o755));
}

#[test]
fn every_compression_is_found_by_its_magic() {
    for packing in [Packing::Plain, Packing::Gzip, Packing::Zstd] {
        let place = UnpackDir::new();
        place.unpack(&pack(&Layer::new().file("f", b"1").build(), packing)).unwrap();
        assert_eq!(place.read("f"), "1");
    }
}

#[test]
fn a_truncated_archive_is_named_as_such() {
    let plain = Layer::new().file("big", &[7; 5000]).build();
    for packing in [Packing::Plain, Packing::Gzip, Packing::Zstd] {
        let whole = pack(&plain, packing);
        let cut = if matches!(packing, Packing::Plain) { 2000 } else { whole.len() - 12 };
        let error = UnpackDir::new().unpack(&whole[..cut]).unwrap_err();
        assert!(matches!(error, UnpackError::Archive(ArchiveError::Truncated { .. })), "{error:?}");
    }
}

#[test]
fn a_corrupt_archive_is_named_as_such() {
    let mut archive = Layer::new().file("f", b"1").build();
    archive[0] ^= 1;
    let error = UnpackDir::new().unpack(&archive).unwrap_err();
    assert!(matches!(error, UnpackError::Archive(ArchiveError::Corrupt { .. })), "{error:?}");
    let mut archive = pack(&Layer::new().file("f", &[7; 5000]).build(), Packing::Gzip);
    // Within the checksum that ends it.
    let end = archive.len() - 6;
    archive[end] ^= 1;
    let error = UnpackDir::new().unpack(&archive).unwrap_err();
    assert!(matches!(error, UnpackError::Archive(ArchiveError::Unreadable { .. })), "{error:?}");
}

#[test]
fn an_archive_beyond_a_limit_is_refused_with_the_limit() {
    let refusal = |layer: Layer, limits: Limits| match UnpackDir::new().unpack_within(&layer.build(), &limits)
    {
        Err(UnpackError::Archive(ArchiveError::TooLarge { what, limit, .. })) => (what, limit),
        other => panic!("{other:?}"),
    };
    let limits = Limits { bytes: 10_000, entries: 3, path: 20, ..Limits::default() };
    assert_eq!(refusal(Layer::new().file("big", &[0; 20_000]), limits), ("bytes", 10_000));
    assert_eq!(
        refusal(Layer::new().file("a", b"").file("b", b"").file("c", b"").file("d", b""), limits),
        ("entries", 3)
    );
    assert_eq!(refusal(Layer::new().file("a/long/path/of/some/kind", b""), limits), ("bytes in a path", 20));
    let bomb = Layer::new().entry(EntryType::XHeader, "x", "", b"", |header| header.set_size(1 << 40));
    assert_eq!(refusal(bomb, Limits::default()), ("bytes in an extended header", 1 << 20));
}

#[test]
fn an_archive_that_is_made_to_fill_the_disk_is_refused_before_it_does() {
    let bomb = pack(&Layer::new().file("ones", &vec![1; 8 << 20]).build(), Packing::Zstd);
    let limits = Limits { ratio: 100, surplus: 1 << 20, ..Limits::default() };
    let place = UnpackDir::new();
    let refused = place.unpack_within(&bomb, &limits).unwrap_err().to_string();
    assert!(refused.contains("ratio limit of 100 at entry `ones`"), "{refused}");
    let written = place.look("ones").len();
    let allowed = bomb.len() as u64 * limits.ratio + limits.surplus;
    assert!(written <= allowed, "{written} bytes are more than is allowed");
    // The ratio does not apply to a small archive.
    let limits = Limits { surplus: 8 << 20, ..limits };
    UnpackDir::new().unpack_within(&bomb, &limits).unwrap();
}

#[test]
fn folders_count_with_what_they_take_on_a_disk_also_those_that_an_archive_leaves_out() {
    let limits = Limits { ratio: 10, surplus: 2 << 20, ..Limits::default() };
    let named = (0..1000).fold(Layer::new(), |layer, number| layer.folder(&format!("{number}/")));
    // Each of them needs 500 folders.
    let left_out = ["a/", "b/", "c/"].into_iter().fold(Layer::new(), |layer, name| {
        layer.extended(&[("path", name.repeat(500).as_bytes())]).folder("x/")
    });
    for bomb in [named, left_out] {
        let refused =
            UnpackDir::new().unpack_within(&pack(&bomb.build(), Packing::Gzip), &limits).unwrap_err();
        assert!(matches!(refused, UnpackError::Archive(ArchiveError::Inflated { .. })), "{refused:?}");
    }
}

#[test]
fn a_full_disk_is_named_with_its_remedy() {
    // Made outside, because a folder that is mounted on cannot be removed.
    let place = UnpackDir::new();
    let error = in_private_mounts(|| {
        mount_tmpfs(&place.root(), "64k");
        place.unpack(&Layer::new().file("big", &[7; 200_000]).build()).unwrap_err()
    });
    assert!(matches!(error, UnpackError::Fs(FsError::Kept { .. })), "{error:?}");
    assert!(error.to_string().contains("remove unused images"), "{error}");
}
