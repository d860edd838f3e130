//! Working directories that are missing from a mount.

use crate::{
    escapes::mount,
    own_users::user_modes,
    support::{Node, RUNTIME, Request},
};
use std::{env, fs, os::unix::fs::symlink};
use worker_core::oci_spec::{ResolvedMount, ResolvedSource};

#[test]
fn a_working_directory_is_created_in_the_mount_that_contains_it() {
    let node = Node::new();
    symlink("/data", node.layers()[0].join("link")).unwrap();
    for request in user_modes() {
        let volume = tempfile::tempdir().unwrap();
        for (workdir, resolved) in
            [("/data/a/b", "/data/a/b"), ("/link/c", "/data/c"), ("/dev/shm/d/e", "/dev/shm/d/e")]
        {
            let mut request = request("pwd -P; stat -c '%u %a' . /dev/shm; touch file");
            request.container.workdir = Some(workdir.into());
            request.mounts = vec![mount("/data", volume.path())];
            assert_eq!(node.run(&request), (0, format!("{resolved}\n0 755\n0 1777")));
        }
        assert!(volume.path().join("a/b/file").exists() && volume.path().join("c/file").exists());
    }
}

#[test]
fn a_working_directory_must_exist_in_a_read_only_mount() {
    let node = Node::new();
    let volume = node.folder().join("volume");
    fs::create_dir_all(volume.join("old")).unwrap();
    let request = |workdir: &str| {
        let mut request = Request::command(&["pwd"]);
        request.container.workdir = Some(workdir.into());
        let source = ResolvedSource::Path(volume.clone());
        request.mounts = vec![ResolvedMount { target: "/data".into(), read_only: true, source }];
        request
    };
    assert_eq!(node.run(&request("/data/old")), (0, "/data/old".into()));
    let error = node.refusal(&request("/data/new"));
    // An external runtime has its own message.
    assert!(
        error.contains("`/data/new`: it is in a read-only mount") || env::var_os(RUNTIME).is_some(),
        "{error}"
    );
}
