//! Begins a program in a container, and waits until it runs.
//!
//! libcontainer makes the container from within ([`super::inside`]). It would also make the process, by way of another one that
//! looks for the cgroups anew and moves itself there, which takes longer than all the rest: see [`Entry`].

use super::{
    channels,
    create::{told, told_so_far},
    dev,
    executor::ProgramExecutor,
    failure::StartFailure,
    hooks::Hooks,
    inside::Inside,
    terminal::Terminal,
};
use crate::cgroup::Entry;
use libcgroups::common::CgroupConfig;
use libcontainer::{
    notify_socket::{NotifyListener, NotifySocket},
    process::args::{ContainerArgs, ContainerType},
    syscall::syscall::SyscallType,
    validator::Validator,
};
use nix::{
    sys::prctl,
    unistd::{Pid, getpid},
};
use oci_spec::runtime::{LinuxNamespace, LinuxNamespaceType, Mount, Process, Spec};
use proto::error_chain::compact_chain;
use std::{
    fs::{self, File},
    io,
    os::{
        fd::{AsRawFd, OwnedFd},
        unix::net::UnixStream,
    },
    path::{Path, PathBuf},
    rc::Rc,
};

/// What is to run, and where.
pub(super) struct Beginning<'a> {
    /// Describes the container and the process, as libcontainer is to see them.
    pub spec: Rc<Spec>,
    /// Where the container's root is mounted. `None` if the process comes beside the one that made the container; those that
    /// this process begins are among the container's processes then.
    pub rootfs: Option<PathBuf>,
    /// The way into its cgroup.
    pub cgroup: Entry,
    /// Standard input, output and error, where they are not those of this process.
    pub streams: [Option<OwnedFd>; 3],
    /// What it has instead of them, if it is to have one.
    pub terminal: Option<&'a Terminal>,
    /// Bind mounts over `/dev` or its default devices.
    pub devices: Vec<&'a Mount>,
    /// What runs the program in the end.
    pub executor: ProgramExecutor,
}

impl Beginning<'_> {
    /// Says the program's process, which is a child of this one; or why it does not run, in words for the user.
    pub fn begin(self) -> Result<Pid, StartFailure> {
        let is_rootless = false;
        Validator::validate_spec(&self.spec, is_rootless).map_err(|error| compact_chain(&error))?;
        let is_first = self.rootfs.is_some();
        let (channels, mut shims) = channels::make()?;
        let mut hooks = if is_first { Hooks::take(&self.spec)? } else { None };
        let users = namespace(&self.spec, LinuxNamespaceType::User).filter(|_| is_first);
        let users =
            users.and_then(|users| users.path().as_ref()).map(File::open).transpose().map_err(failed)?;
        let pids = namespace(&self.spec, LinuxNamespaceType::Pid).filter(|_| is_first);
        let has_own_pids = pids.is_some_and(|pids| pids.path().is_none());
        let joined_pids =
            pids.and_then(|pids| pids.path().as_ref()).map(File::open).transpose().map_err(failed)?;
        let socket = self.terminal.map(Terminal::connect).transpose()?;
        let (mut report, reporter) = io::pipe().map_err(failed)?;
        if let Some(score) = self.spec.process().as_ref().and_then(Process::oom_score_adj) {
            // Its child has the same. This process takes another one when that is begun.
            fs::write("/proc/self/oom_score_adj", score.to_string()).map_err(failed)?;
        }
        // Whatever runs in the container already must not look into what comes to it.
        prctl::set_dumpable(false).map_err(|errno| failed(errno.into()))?;
        // Where libcontainer waits until the program is to be started.
        let start = PathBuf::from(format!("./start-{}.sock", getpid()));
        let container = hooks.as_ref().map(Hooks::container);
        let args = ContainerArgs { container, ..self.arguments(socket.as_ref(), &start)? };
        let inside =
            Inside { args, cgroup: self.cgroup, users, has_own_pids, joined_pids, channels, reporter };
        let prepared = inside.begin().and_then(|process| {
            if let Some(hooks) = &mut hooks {
                hooks.before_root(process, &mut shims)?;
            }
            if self.terminal.is_some() || !self.devices.is_empty() {
                shims.hears.wait_for_init_ready().map_err(|error| compact_chain(&error))?;
            }
            self.terminal.map(Terminal::receive).transpose()?;
            self.devices.iter().try_for_each(|mount| dev::cover(mount, process))?;
            // Most are told long before they look.
            let started = NotifySocket::new(&start).notify_container_start();
            started.map(|()| process).map_err(|error| compact_chain(&error))
        });
        // What was connected stays so.
        let _ = fs::remove_file(&start);
        // Why it ended says more than that it did.
        let process =
            prepared.map_err(|error| StartFailure::decode(&told_so_far(&mut report).unwrap_or(error)))?;
        told(report).map_or(Ok(()), |encoded| Err(StartFailure::decode(&encoded)))?;
        hooks.map_or(Ok(()), Hooks::after_start)?;
        Ok(process)
    }

    /// What libcontainer is to do, by descriptors that this keeps open.
    fn arguments(&self, socket: Option<&UnixStream>, start: &Path) -> Result<ContainerArgs, String> {
        let [stdin, stdout, stderr] = self.streams.each_ref().map(|it| it.as_ref().map(AsRawFd::as_raw_fd));
        Ok(ContainerArgs {
            container_type: match self.rootfs {
                Some(_) => ContainerType::InitContainer,
                // It uses the number only where it makes the process.
                None => ContainerType::TenantContainer { exec_notify_fd: -1 },
            },
            syscall: SyscallType::Linux,
            spec: self.spec.clone(),
            rootfs: self.rootfs.clone().unwrap_or_default(),
            console_socket: socket.map(AsRawFd::as_raw_fd),
            notify_listener: NotifyListener::new(start).map_err(|error| compact_chain(&error))?,
            preserve_fds: 0,
            container: None,
            user_ns_config: None,
            // Of no use to who does not look for cgroups.
            cgroup_config: CgroupConfig {
                cgroup_path: PathBuf::new(),
                systemd_cgroup: false,
                container_name: String::new(),
            },
            detached: true,
            executor: Box::new(self.executor.clone()),
            no_pivot: false,
            stdin,
            stdout,
            stderr,
            as_sibling: false,
            pid_file: None,
        })
    }
}

fn failed(error: io::Error) -> String {
    format!("cannot create the container process: {error}")
}

/// The namespace of a kind that a container has of its own.
fn namespace(spec: &Spec, kind: LinuxNamespaceType) -> Option<&LinuxNamespace> {
    let namespaces = spec.linux().as_ref()?.namespaces().as_deref()?;
    namespaces.iter().find(|namespace| namespace.typ() == kind)
}
