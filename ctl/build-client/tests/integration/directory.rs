use crate::{list, paths, read};
use build_client::{Context, DirectoryContext};
use sha2::{Digest, Sha256};
use std::{
    fs,
    io::Read,
    os::unix::{fs::symlink, net::UnixListener},
};
use tempfile::TempDir;

pub fn directory(files: &[(&str, &str)]) -> TempDir {
    let root = tempfile::tempdir().expect("a directory");
    for (path, content) in files {
        let path = root.path().join(path);
        fs::create_dir_all(path.parent().expect("a parent")).expect("its parents");
        fs::write(path, content).expect("a file");
    }
    root
}

#[test]
fn only_listed_regular_files_are_served() {
    let ignore = ".dockerignore\n*.key\nlogs\n!logs/*/keep\n";
    let parent = directory(&[
        ("outside", "private"),
        ("context/.dockerignore", ignore),
        ("context/a.key", "private"),
        ("context/logs/a/drop", "private"),
        ("context/logs/b/keep", "kept"),
        ("context/src/main", "source"),
    ]);
    let root = parent.path().join("context");
    symlink("../outside", root.join("link")).unwrap();
    symlink("..", root.join("up")).unwrap();
    let _socket = UnixListener::bind(root.join("socket")).unwrap();
    let context = DirectoryContext::open(&root, None).unwrap();
    assert!(read(&context, "src/main").is_err());
    assert_eq!(paths(&context), ["link", "logs", "logs/b", "logs/b/keep", "src", "src/main", "up"]);
    assert_eq!(list(&context)[0].link_target, b"../outside");
    assert_eq!(read(&context, "src/main").unwrap(), "source");
    assert_eq!(context.digest(b"src/main").unwrap(), <[u8; 32]>::from(Sha256::digest("source")));
    let absolute = parent.path().join("outside").display().to_string();
    for path in
        ["a.key", "logs/a/drop", "link", "up/outside", "../outside", "src/../a.key", "src", "", &absolute]
    {
        assert!(read(&context, path).is_err() && context.digest(path.as_bytes()).is_err(), "{path}");
    }
}

#[test]
fn the_ignore_file_of_the_dockerfile_wins() {
    let root = directory(&[
        (".dockerignore", ".*\nci\na"),
        ("ci/app.dockerignore", ".*\nci\nb"),
        ("a", ""),
        ("b", ""),
    ]);
    let open = |name: &str| DirectoryContext::open(root.path(), Some(&root.path().join(name))).unwrap();
    assert_eq!(paths(&open("ci/app")), ["a"]);
    assert_eq!(paths(&open("ci/other")), ["b"]);
}

#[test]
fn a_file_that_changes_after_the_listing_is_an_error() {
    let root =
        directory(&[("grown", "1"), ("removed", "1"), ("open", "12"), ("a/file", "1"), ("b/file", "2")]);
    let path = |name: &str| root.path().join(name);
    let context = DirectoryContext::open(root.path(), None).unwrap();
    list(&context);
    let mut open = context.read(b"open").unwrap();
    fs::write(path("open"), "345").unwrap();
    fs::write(path("grown"), "12").unwrap();
    fs::remove_file(path("removed")).unwrap();
    fs::rename(path("a"), path("moved")).unwrap();
    symlink("b", path("a")).unwrap();
    let errors = ["grown", "removed", "a/file"].map(|name| read(&context, name).unwrap_err());
    for error in errors.into_iter().chain([open.read_to_end(&mut Vec::new()).unwrap_err()]) {
        assert!(error.to_string().contains("changed during the build"), "{error}");
    }
}
