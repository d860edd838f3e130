//! Bind mounts of and over the default devices.

use crate::{
    own_users::user_modes,
    support::{Node, Request},
};
use proto::model::{Propagation, Recursion};
use std::path::Path;
use worker_core::oci_spec::{ResolvedMount, ResolvedSource};
use worker_runtime::{StagedMount, StagedOrigin};

/// Adds a bind mount in the same way as the executor.
fn bind(node: &Node, request: &mut Request, source: &Path, target: &str) {
    let at = node.runtime.dir(request.task).staged(request.staged.len());
    let (origin, propagation) = (StagedOrigin::Path(source.into()), Propagation::RPrivate);
    request.staged.push(StagedMount {
        at: at.clone(),
        origin,
        subpath: None,
        propagation,
        is_containers: false,
    });
    let source = ResolvedSource::Bind { path: at, propagation, recursion: Recursion::Enabled };
    request.mounts.push(ResolvedMount { target: target.into(), read_only: true, source });
}

#[test]
fn a_bind_mount_replaces_a_default_device() {
    let node = Node::new();
    for request in user_modes() {
        let mut request = request(
            "stat -c %t:%T /dev/random /dev/null /dev/console /etc/group; head -c4 /dev/random | wc -c; \
             echo x >/dev/null && wc -c </proc/timer_list",
        );
        bind(&node, &mut request, Path::new("/dev/urandom"), "/dev/random");
        for target in ["/dev/null", "/dev/console", "/etc/group"] {
            bind(&node, &mut request, Path::new("/dev/null"), target);
        }
        assert_eq!(node.run(&request), (0, "1:9\n1:3\n1:3\n1:3\n4\n0".into()));
    }
}

#[test]
fn a_directory_cannot_replace_a_default_device() {
    let node = Node::new();
    for target in ["/dev/null", "/dev/random", "/dev/console", "/dev/pts"] {
        let mut request = Request::command(&["true"]);
        bind(&node, &mut request, &node.image, target);
        let error = node.refusal(&request);
        assert!(error.starts_with(&format!("cannot mount at {target}: the source must be ")), "{error}");
    }
}
