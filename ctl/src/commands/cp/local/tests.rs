//! Tests of local copies, in temporary directories.

use super::*;
use proptest::{collection::vec, prelude::*, sample::select, test_runner::RngSeed};
use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};
use tar::{
    Builder,
    EntryType::{self, Directory, Fifo, Link, Regular, Symlink},
    Header,
};
use tempfile::tempdir;

/// Extracts empty entries, each with a type, a name and a link target.
fn extract(into: &Path, entries: &[(EntryType, &str, &str)]) -> Result<(), FilesError> {
    let mut archive = Builder::new(Vec::new());
    for (kind, name, target) in entries {
        let mut header = Header::new_gnu();
        header.as_old_mut().name[..name.len()].copy_from_slice(name.as_bytes());
        header.set_link_name_literal(target).unwrap();
        header.set_entry_type(*kind);
        header.set_mode(0o777);
        header.set_size(0);
        header.set_cksum();
        archive.append(&header, io::empty()).unwrap();
    }
    unpack(&Root::open(into)?, Content::Copy { keep_owners: false }, archive.into_inner().unwrap().as_slice())
}

#[test]
fn a_tree_keeps_its_content_links_and_modes_and_setuid_only_with_its_owners() {
    let source = tempdir().unwrap();
    let long = "n".repeat(150);
    let file = Path::new("a").join(&long);
    let links = [("short", "./a//b/."), (long.as_str(), long.as_str()), ("absolute", "/missing")];
    fs::create_dir_all(source.path().join("a/b")).unwrap();
    fs::write(source.path().join(&file), "content").unwrap();
    fs::hard_link(source.path().join(&file), source.path().join("a/b/hard")).unwrap();
    fs::set_permissions(source.path().join(&file), PermissionsExt::from_mode(0o4750)).unwrap();
    fs::set_permissions(source.path().join("a"), PermissionsExt::from_mode(0o751)).unwrap();
    fs::File::open(source.path().join("a")).unwrap().set_modified(std::time::UNIX_EPOCH).unwrap();
    links.iter().for_each(|(link, target)| symlink(target, source.path().join(link)).unwrap());

    for (name, keep_owners, mode) in [("copy", false, 0o750), (".", true, 0o4750)] {
        let (destination, mut archive) = (tempdir().unwrap(), Vec::new());
        pack(source.path(), Path::new(name), keep_owners, &mut archive).unwrap();
        unpack(&Root::open(destination.path()).unwrap(), Content::Copy { keep_owners }, archive.as_slice())
            .unwrap();
        let copy = destination.path().join(name);
        assert_eq!(fs::read_to_string(copy.join(&file)).unwrap(), "content");
        assert_eq!(copy.join(&file).metadata().unwrap().mode() & 0o7777, mode);
        let directory = copy.join("a").metadata().unwrap();
        assert_eq!((directory.mode() & 0o7777, directory.mtime()), (0o751, 0));
        assert_eq!(copy.join("a/b/hard").metadata().unwrap().nlink(), 2);
        for (link, target) in links {
            assert_eq!(fs::read_link(copy.join(link)).unwrap().as_os_str(), target);
        }
    }
}

#[test]
fn symlinks_resolve_inside_the_destination() {
    let outer = tempdir().unwrap();
    let inner = outer.path().join("inner");
    fs::create_dir_all(inner.join("a/b")).unwrap();
    let absolute = outer.path().to_str().unwrap();
    fs::create_dir_all(inner.join(&absolute[1..])).unwrap();
    for (target, resolved) in [("..", "a"), ("../b", "a/b"), ("../../..", ""), (absolute, &absolute[1..])] {
        let entries =
            [(Symlink, "a/b/link", target), (Directory, "a/b/link", ""), (Regular, "a/b/link/new/file", "")];
        extract(&inner, &entries).unwrap();
        assert!(inner.join(resolved).join("new/file").is_file(), "{target}");
    }
    assert!(!outer.path().join("new").exists());
}

#[test]
fn invalid_entries_are_rejected() {
    let error = |entries: &[(EntryType, &str, &str)]| {
        let outer = tempdir().unwrap();
        fs::create_dir(outer.path().join("inner")).unwrap();
        extract(&outer.path().join("inner"), entries).unwrap_err()
    };
    assert!(matches!(error(&[(Regular, "../a", "")]), FilesError::Outside(_)));
    assert!(matches!(error(&[(Link, "a", "../a")]), FilesError::Outside(_)));
    assert!(matches!(error(&[(Fifo, "a", "")]), FilesError::Unsupported(_)));
    assert!(matches!(error(&[(Directory, "a", ""), (Regular, "a", "")]), FilesError::OverDirectory(_)));
    assert!(matches!(error(&[(Regular, "a", ""), (Directory, "a", "")]), FilesError::OverFile(_)));
    assert!(matches!(error(&[(Symlink, "a", "a"), (Regular, "a/b", "")]), FilesError::Write { .. }));
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn no_archive_changes_anything_outside_the_destination(entries in vec((
        select(vec![Regular, Directory, Symlink, Link]),
        select(vec!["a", "b", "a/kept", "b/new", "hard", "../kept", "."]),
        select(vec!["..", "../kept", "a", "b", "a/kept", "hard"]),
    ), 1..12)) {
        let outer = tempdir().unwrap();
        let (inner, kept) = (outer.path().join("inner"), outer.path().join("kept"));
        fs::create_dir(&inner).unwrap();
        fs::write(&kept, "kept").unwrap();
        fs::hard_link(&kept, inner.join("hard")).unwrap();
        let snapshot = || [outer.path(), &kept].map(|path| {
            let metadata = path.symlink_metadata().unwrap();
            (metadata.ino(), metadata.mode(), metadata.len(), metadata.mtime())
        });
        let before = snapshot();
        // One archive each, so that a rejected entry does not hide the rest.
        entries.chunks(1).for_each(|entry| drop(extract(&inner, entry)));
        prop_assert_eq!(snapshot(), before);
        prop_assert_eq!(fs::read_dir(outer.path()).unwrap().count(), 2);
    }
}
