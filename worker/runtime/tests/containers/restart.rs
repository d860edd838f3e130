//! Containers that are provisioned, and started more than once in the same directory.

use crate::{
    own_users::user_modes,
    support::{Node, Request},
};
use std::{fs, os::unix::fs::chown, path::Path};
use worker_core::{
    oci_spec::{ResolvedMount, ResolvedSource, task_mounts},
    user_map::UserMap,
};
use worker_runtime::{Persistence, RootLayout, RuntimeError};

const COUNT: &str = "echo x >>/tmp/runs; wc -l </tmp/runs";

#[test]
fn a_container_starts_again_with_its_writable_layer_and_its_log() {
    for script in user_modes() {
        let node = Node::new();
        // The first run is mounted `volatile`, like the containers of earlier versions.
        let mut request = script(COUNT);
        assert_eq!(node.run(&request), (0, "1".into()));
        request.persistence = Persistence::Durable;
        assert_eq!(node.run(&request), (0, "1\n2".into()));
        assert!(!node.runtime.dir(request.task).work().join("work/incompat").exists());
        // As after a reboot.
        fs::remove_dir_all(&node.config.run_dir).unwrap();
        node.runtime.reset(request.task).unwrap();
        assert!(node.runtime.find(request.task).unwrap().is_none());
        assert_eq!(node.runtime.list().unwrap(), [request.task]);
        assert_eq!(node.run(&request), (0, "1\n2\n3".into()));
    }
}

#[test]
fn a_task_that_keeps_its_files_is_not_taken_for_a_standalone_container() {
    let (node, request) =
        (Node::new(), Request { persistence: Persistence::Durable, ..Request::script(COUNT) });
    node.run(&request);
    let heir = Request { persistence: Persistence::Inherited(request.task), ..Request::script(COUNT) };
    assert_eq!(node.run(&heir), (0, "2".into()));
    assert!([request.task, heir.task].iter().all(|task| !node.runtime.dir(*task).is_provisioned()));
}

#[test]
fn a_failed_start_keeps_the_container_and_a_running_one_is_not_reset() {
    let node = Node::new();
    let request = Request { persistence: Persistence::Volatile, ..Request::script(COUNT) };
    let other = |words: &[&str]| Request {
        task: request.task,
        persistence: request.persistence,
        ..Request::command(words)
    };
    node.run(&request);
    node.refusal(&other(&["missing"]));
    assert!(node.runtime.find(request.task).unwrap().is_none());
    assert_eq!(node.run(&request), (0, "1\n2".into()));
    node.start(&other(&["sleep", "1000"])).unwrap();
    assert!(matches!(node.runtime.reset(request.task), Err(RuntimeError::Running { .. })));
    assert!(node.runtime.edit_files_left(request.task, |_, _| ()).unwrap().is_none());
}

#[test]
fn files_are_copied_into_a_container_before_its_first_start() {
    for script in user_modes() {
        let (node, volume) = (Node::new(), tempfile::tempdir().unwrap());
        let mut request = script("cat /etc/new /data/old; stat -c %u /etc /etc/new");
        request.persistence = Persistence::Durable;
        let source = ResolvedSource::Path(volume.path().into());
        request.mounts = vec![ResolvedMount { target: "/data".into(), read_only: false, source }];
        fs::write(volume.path().join("old"), "volume\n").unwrap();
        let layout = RootLayout {
            lower_dirs: node.layers(),
            mounts: task_mounts(&request.mounts),
            users: request.users.clone(),
            is_complete_diff: true,
            ..RootLayout::default()
        };
        node.runtime.provision(request.task, &layout).unwrap();
        let read = |root: &Path, _| fs::read_to_string(root.join("data/old")).unwrap();
        assert_eq!(node.runtime.files_left(request.task, read).unwrap().as_deref(), Some("volume\n"));
        let write = |root: &Path, users: Option<UserMap>| {
            let (user, group) = users.and_then(|users| users.root()).unwrap_or((0, 0));
            fs::write(root.join("etc/new"), "copied\n").unwrap();
            chown(root.join("etc/new"), Some(user), Some(group)).unwrap();
        };
        node.runtime.edit_files_left(request.task, write).unwrap().unwrap();
        assert_eq!(node.run(&request), (0, "copied\nvolume\n0\n0".into()));
    }
}
