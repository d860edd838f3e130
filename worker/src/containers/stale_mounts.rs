//! Finds the tasks that still see the old version of a file. A bind mount keeps the inode that Git or an editor has replaced.

use crate::executor::Node;
use nix::fcntl::{OFlag, OpenHow, ResolveFlag, openat2};
use proto::model::{Mount, MountKind, Task, TaskState};
use std::{
    collections::BTreeSet,
    fs::{self, File},
    os::unix::fs::MetadataExt,
};
use worker_core::own_task::is_own;

/// Returns the services that have such a task, for the given sources. A job reads the new file in its next run. Blocking.
pub(super) fn services(node: &Node, sources: &[String]) -> Vec<String> {
    let tasks = node.ledger.tasks().unwrap_or_default();
    let is_affected = |task: &&Task| {
        task.status.state == TaskState::Running
            && !is_own(task)
            && !task.spec.mode.is_job()
            && task
                .spec
                .task
                .container
                .mounts
                .iter()
                .any(|mount| is_stale(node, task, mount, sources) == Some(true))
    };
    let names = BTreeSet::from_iter(tasks.iter().filter(is_affected).map(|task| task.spec.name.to_string()));
    names.into_iter().collect()
}

fn is_stale(node: &Node, task: &Task, mount: &Mount, sources: &[String]) -> Option<bool> {
    let MountKind::Bind { source, .. } = &mount.kind else { return None };
    sources.iter().find(|it| *it == source)?;
    // A writable directory that was replaced has not got new code, but lost its data.
    let current = fs::metadata(node.volumes.effective_path(source))
        .ok()
        .filter(|it| it.is_file() || it.is_dir() && mount.read_only)?;
    let root = File::open(format!("/proc/{}/root", node.runtime.running(task.id).ok()??.pid())).ok()?;
    let how = OpenHow::new().flags(OFlag::O_PATH | OFlag::O_CLOEXEC).resolve(ResolveFlag::RESOLVE_IN_ROOT);
    let seen = File::from(openat2(&root, mount.target.as_str(), how).ok()?).metadata().ok()?;
    Some((seen.dev(), seen.ino()) != (current.dev(), current.ino()))
}
