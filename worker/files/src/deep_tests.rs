//! Trees as no honest program makes them.

use crate::{FilesError, Owners, Root, disk_usage, remove_tree};
use nix::{
    fcntl::{OFlag, openat},
    sys::stat::{Mode, mkdirat},
};
use proto::testing::read_frugally;
use std::{
    fs::{self, File},
    io::Write,
    os::{fd::OwnedFd, unix::fs::symlink},
    path::{Path, PathBuf},
    thread,
};
use tempfile::TempDir;

/// What a file of one byte takes.
const PAGE: u64 = 4096;

/// A folder in memory: a disk may take minutes for as many.
fn world() -> (TempDir, PathBuf) {
    let outside = tempfile::tempdir_in("/dev/shm").unwrap();
    let top = outside.path().join("top");
    fs::create_dir(&top).unwrap();
    (outside, top)
}

/// Makes a folder in another, and opens it.
fn folder(within: &OwnedFd, name: &str) -> OwnedFd {
    mkdirat(within, name, Mode::S_IRWXU).unwrap();
    openat(within, name, OFlag::O_DIRECTORY, Mode::empty()).unwrap()
}

fn file(within: &OwnedFd, name: &str) {
    let file = openat(within, name, OFlag::O_CREAT | OFlag::O_WRONLY, Mode::S_IRWXU).unwrap();
    File::from(file).write_all(b"1").unwrap();
}

fn nest(top: &Path, name: &str, depth: usize) -> OwnedFd {
    (0..depth).fold(File::open(top).unwrap().into(), |within, _| folder(&within, name))
}

#[test]
fn folders_in_each_other_are_counted_and_removed_however_many() {
    let (_outside, top) = world();
    file(&nest(&top, "a", 50_000), "file");
    let count_and_remove = || {
        assert_eq!(disk_usage(&top).unwrap(), PAGE);
        remove_tree(&top).unwrap();
    };
    thread::scope(|scope| {
        // As much as the daemon's threads have.
        thread::Builder::new().stack_size(2 << 20).spawn_scoped(scope, count_and_remove).unwrap();
    });
    assert!(!top.exists());
}

#[test]
fn nothing_is_missed_or_counted_twice_on_the_way_back() {
    let (_outside, top) = world();
    let mut within: OwnedFd = File::open(&top).unwrap().into();
    for _ in 0..100 {
        ["one", "two"].iter().for_each(|name| file(&within, name));
        let next = folder(&within, "next");
        file(&folder(&within, "beside"), "three");
        file(&within, "four");
        within = next;
    }
    assert_eq!(disk_usage(&top).unwrap(), 400 * PAGE);
    remove_tree(&top).unwrap();
    assert!(!top.exists());
}

#[test]
fn names_by_the_thousand_take_no_memory() {
    let (_outside, top) = world();
    let first = top.join("file");
    fs::write(&first, "1").unwrap();
    for number in 0..64_000 {
        fs::hard_link(&first, top.join(format!("{number:0250}"))).unwrap();
    }
    read_frugally(&[], |_| {
        assert!(disk_usage(&top).unwrap() <= PAGE, "it is one file");
        remove_tree(&top).unwrap();
    });
    assert!(!top.exists());
}

#[test]
fn what_a_link_leads_to_stays() {
    let (outside, top) = world();
    fs::write(outside.path().join("secret"), "of the node").unwrap();
    symlink("../secret", top.join("file")).unwrap();
    symlink("..", top.join("folder")).unwrap();
    symlink("top", outside.path().join("link")).unwrap();
    assert!(remove_tree(&outside.path().join("link")).is_err());
    assert!(top.exists());
    remove_tree(&top).unwrap();
    remove_tree(&top).unwrap();
    assert!(outside.path().join("secret").exists() && !top.exists());
}

#[test]
fn a_tree_may_be_removed_by_several_at_a_time() {
    let (_outside, top) = world();
    for name in ["a", "b", "c"] {
        fs::create_dir(top.join(name)).unwrap();
        nest(&top.join(name), "deep", 1000);
    }
    thread::scope(|scope| {
        (0..4).for_each(|_| drop(scope.spawn(|| remove_tree(&top).unwrap())));
    });
    assert!(!top.exists());
}

#[test]
fn a_tree_is_copied_as_deep_as_paths_may_be_long() {
    let (_outside, top) = world();
    let root = Root::open(&top).unwrap();
    let copy = |from: &str| {
        let mut archive = Vec::new();
        root.pack(from.as_ref(), "copy".as_ref(), Owners::Target, &mut archive)?;
        root.unpack("".as_ref(), Owners::Target, archive.as_slice())
    };
    fs::create_dir(top.join("a")).unwrap();
    file(&nest(&top.join("a"), "a", 1000), "file");
    copy("a").unwrap();
    assert!(top.join("copy").join("a/".repeat(1000)).join("file").exists());
    nest(&top.join("copy"), &"n".repeat(255), 20);
    assert!(matches!(copy("copy"), Err(FilesError::Deep { .. })));
}

#[test]
fn files_around_directories_are_removed_in_several_batches() {
    let (_outside, top) = world();
    for number in 0..1000 {
        let path = top.join(number.to_string());
        if number % 400 == 0 {
            fs::create_dir_all(path.join("inner")).unwrap();
        } else {
            fs::write(path, "").unwrap();
        }
    }
    remove_tree(&top).unwrap();
    assert!(!top.exists());
}
