//! Leaves nothing of a container behind but its files and its record.

use super::{
    Assignment, attach_clients::AttachClients, clients::Clients, hooks, oci_runtime::Commands, supervise,
};
use crate::exit_record::Outcome;
use jiff::Timestamp;
use nix::{
    errno::Errno,
    mount::{MntFlags, MsFlags, mount, umount2},
    unistd::Pid,
};
use proto::{error_chain::compact_chain, model};
use std::{fs, io, path::Path, time::Duration};

/// How long killed processes may take to end, and their cgroup to become empty.
const PATIENCE: Duration = Duration::from_secs(10);

/// What is left to tell when a container is gone.
pub(super) struct Leavings {
    pub outcome: Outcome,
    pub problems: Vec<String>,
    pub oom_kills: u32,
    pub clients: Clients,
    /// Those who have not heard yet all that it wrote.
    pub audience: AttachClients,
}

impl Leavings {
    /// Nobody was connected, and nothing had to be cleaned up.
    pub fn none(outcome: Outcome) -> Self {
        let (problems, clients, audience) = Default::default();
        Self { outcome, problems, oom_kills: 0, clients, audience }
    }
}

/// Ends whatever still runs in the container's cgroup, and removes it.
pub(super) fn end_processes(assignment: &Assignment) -> Option<String> {
    let nobody = Pid::from_raw(0);
    let collect = || {
        supervise::collect(nobody);
    };
    let ended = assignment.cgroups.clear(&assignment.cgroup, PATIENCE, collect);
    ended.err().map(|error| compact_chain(&error))
}

/// Removes the mounts and the runtime's state, and says what could not be removed.
pub(super) fn sweep(assignment: &Assignment) -> Vec<String> {
    let mut problems: Vec<String> = end_processes(assignment).into_iter().collect();
    let Assignment { container, config, .. } = assignment;
    if let Some(Err(error)) = Commands::of(config, container).map(|runtime| runtime.delete()) {
        problems.push(compact_chain(&error));
    }
    problems.extend(hooks::after_end(assignment).err());
    // The shim may live on for those who have not heard everything; disks are not to wait for them.
    let staged = config.staged.iter().map(|mount| mount.at.clone());
    for place in staged.chain([container.rootfs()]) {
        if let Err(errno) = unmount(&place) {
            problems.push(format!("cannot unmount `{}`: {}", place.display(), errno.desc()));
        }
    }
    match fs::remove_dir_all(container.runtime_state()) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            problems.push(format!("cannot remove the runtime's state: {error}"));
        }
        _ => {}
    }
    problems
}

/// Takes away all that is mounted at a path, be it several times.
fn unmount(place: &Path) -> nix::Result<()> {
    let none = None::<&str>;
    loop {
        // What is shared with the node would go there too.
        let alone = mount(none, place, none, MsFlags::MS_PRIVATE | MsFlags::MS_REC, none);
        match alone.and_then(|()| umount2(place, MntFlags::MNT_DETACH)) {
            Ok(()) => {}
            // Nothing is mounted there, or not any more.
            Err(Errno::EINVAL | Errno::ENOENT) => return Ok(()),
            Err(errno) => return Err(errno),
        }
    }
}

/// The time as records have it.
pub(super) fn now() -> model::Timestamp {
    model::Timestamp(Timestamp::now().as_millisecond())
}
