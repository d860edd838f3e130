//! Generated files, secrets and configs at paths where the image has a symlink.

use crate::{
    escapes::mount,
    own_users::user_modes,
    support::{Node, Request},
};
use std::{fs, os::unix::fs::symlink};

#[test]
fn a_generated_file_replaces_a_symlink_in_the_image() {
    let node = Node::new();
    let (file, run) = (node.folder().join("file"), node.folder().join("volume"));
    fs::write(&file, "generated\n").unwrap();
    fs::create_dir(&run).unwrap();
    let links =
        [("resolv.conf", "../run/resolve/stub.conf"), ("hosts", "/dev/null"), ("hostname", "hostname")];
    for (name, to) in links {
        symlink(to, node.layers()[0].join("etc").join(name)).unwrap();
    }
    for request in user_modes() {
        let mut request = request("cat /etc/resolv.conf /etc/hosts /etc/hostname; ls /run");
        request.mounts = links.map(|(name, _)| mount(&format!("/etc/{name}"), &file)).into();
        request.mounts.push(mount("/run", &run));
        assert_eq!(node.run(&request), (0, "generated\ngenerated\ngenerated".into()));
    }
}

#[test]
fn a_mount_does_not_hide_a_file_that_a_symlink_redirects_into_it() {
    let node = Node::with_runtime(None);
    let (file, volume) = (node.folder().join("file"), node.folder().join("volume"));
    fs::write(&file, "config").unwrap();
    fs::create_dir(&volume).unwrap();
    symlink("/run/app/app.conf", node.layers()[0].join("app.conf")).unwrap();
    let mut request = Request::command(&["cat", "/app.conf"]);
    request.mounts = vec![mount("/app.conf", &file), mount("/run/app", &volume)];
    assert_eq!(node.run(&request), (0, "config".into()));
}
