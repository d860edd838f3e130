//! What containers leave behind when they end.

use crate::support::{Node, Request};
use proto::model::TaskId;
use std::{fs, path::Path};
use worker_core::oci_spec::{ResolvedMount, ResolvedSource};

#[test]
fn the_files_of_a_container_that_has_ended_are_seen_as_it_has_left_them() {
    let node = Node::new();
    let volume = tempfile::tempdir().unwrap();
    let script = "echo new >/tmp/file; rm /etc/group; echo kept >/data/file; echo gone >/data/memory/file";
    let mount = |target: &str, source| ResolvedMount { target: target.into(), read_only: false, source };
    let mut request = Request::script(script);
    request.mounts = vec![
        mount("/data", ResolvedSource::Path(volume.path().into())),
        mount(
            "/data/memory",
            ResolvedSource::Tmpfs { size_bytes: None, mode: None, options: Default::default() },
        ),
    ];
    assert_eq!(node.run(&request), (0, String::new()));
    let read = |root: &Path, _| {
        let read = |path| fs::read_to_string(root.join(path)).ok();
        let has_passwd = read("etc/passwd").is_some_and(|text| text.starts_with("root:"));
        (["tmp/file", "data/file", "etc/group", "data/memory/file"].map(read), has_passwd)
    };
    let left = |text: &str| Some(text.to_owned());
    let found = node.runtime.files_left(request.task, read).unwrap();
    assert_eq!(found, Some(([left("new\n"), left("kept\n"), None, None], true)));
    assert_eq!(node.runtime.files_left(TaskId::from_bits(1), read).unwrap(), None);
}
