//! What the process of a container does until it is the container's program.

use super::{
    channels::Channels,
    explain,
    os::{self, Birth},
    users,
};
use crate::cgroup::Entry;
use libcontainer::process::{args::ContainerArgs, init::container_init_process};
use nix::{
    sched::{CloneFlags, setns},
    unistd::{ForkResult, Pid},
};
use std::{
    convert::Infallible,
    fs::File,
    io::{self, PipeWriter, Read, Write},
};

/// All that it needs.
pub(super) struct Inside {
    /// What libcontainer is to do.
    pub args: ContainerArgs,
    /// The way into its cgroup.
    pub cgroup: Entry,
    /// The namespace of its users, if they are others on the node.
    pub users: Option<File>,
    /// Whether it is the first process of a namespace.
    pub has_own_pids: bool,
    /// The PID namespace of another container, if it joins one.
    pub joined_pids: Option<File>,
    /// The way to the shim.
    pub channels: Channels,
    /// Receives an encoded [`StartFailure`](super::failure::StartFailure) if the exec fails.
    pub reporter: PipeWriter,
}

impl Inside {
    /// Has a child of this process be it, and says which.
    pub fn begin(self) -> Result<Pid, String> {
        let failed = |error: io::Error| format!("cannot create the container process: {error}");
        let cgroup = self.cgroup.birthplace();
        if self.users.is_none() {
            let birth = Birth { cgroup, is_first: self.has_own_pids, is_sibling: false };
            return match self.fork(birth).map_err(failed)? {
                ForkResult::Parent { child } => Ok(child),
                ForkResult::Child => self.end(Self::run),
            };
        }
        // A namespace of processes belongs to the users of who makes it. So one is made between who becomes one of them, has a
        // sibling, and ends.
        let (mut number, mut told) = io::pipe().map_err(failed)?;
        match os::divide_into(Birth { cgroup, ..Birth::default() }).map_err(|errno| failed(errno.into()))? {
            ForkResult::Child => self.end(|inside| match inside.join_users()? {
                ForkResult::Child => inside.run(),
                ForkResult::Parent { child } => {
                    told.write_all(&child.as_raw().to_ne_bytes()).map_err(failed)?;
                    os::end(0)
                }
            }),
            ForkResult::Parent { .. } => {
                drop(told);
                let mut bytes = [0; size_of::<i32>()];
                number.read_exact(&mut bytes).map_err(failed)?;
                Ok(Pid::from_raw(i32::from_ne_bytes(bytes)))
            }
        }
    }

    /// Forks into the container's PID namespace. Later children of the shim, such as hooks, stay outside of it.
    fn fork(&self, birth: Birth<'_>) -> io::Result<ForkResult> {
        let Some(joined) = &self.joined_pids else { return Ok(os::divide_into(birth)?) };
        let own = File::open("/proc/self/ns/pid")?;
        setns(joined, CloneFlags::CLONE_NEWPID)?;
        let forked = os::divide_into(birth);
        if !matches!(forked, Ok(ForkResult::Child)) {
            setns(own, CloneFlags::CLONE_NEWPID)?;
        }
        Ok(forked?)
    }

    /// Ends this process, saying why, when it could not become the program.
    fn end(mut self, become_it: impl FnOnce(&mut Self) -> Result<Infallible, String>) -> ! {
        let Err(reason) = become_it(&mut self);
        // If nobody reads it, nobody needs to know.
        let _ = self.reporter.write_all(reason.as_bytes());
        os::end(1)
    }

    fn join_users(&self) -> Result<ForkResult, String> {
        let Some(users) = &self.users else { return Err("the container has no user namespace".to_owned()) };
        let birth = Birth { cgroup: None, is_first: self.has_own_pids, is_sibling: true };
        if let Some(pids) = &self.joined_pids {
            setns(pids, CloneFlags::CLONE_NEWPID).map_err(|errno| {
                format!("cannot join the other container's PID namespace: {}", errno.desc())
            })?;
        }
        let joined = users::become_root(users).and_then(|()| os::divide_into(birth));
        joined.map_err(|errno| format!("cannot switch to the container's user: {}", errno.desc()))
    }

    /// Becomes the program.
    fn run(&mut self) -> Result<Infallible, String> {
        explain::hear_libcontainer();
        self.cgroup.enter().map_err(|error| format!("cannot join the container's cgroup: {error}"))?;
        if let Some(process) = self.args.spec.process() {
            users::limit(process)?;
        }
        let Channels { tells, hears } = &mut self.channels;
        match container_init_process(&self.args, tells, hears) {
            Ok(()) => Err("libcontainer did not run the command".to_owned()),
            Err(error) => Err(explain::creation(&error, &self.args.spec)),
        }
    }
}
