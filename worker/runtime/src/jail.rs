//! Runs a binary of the node as a confined child of the daemon.
//!
//! Unlike a container, a jail has no shim, cgroup or files on disk, and keeps the node's network and UIDs. It therefore works
//! on a full disk, outside a cluster and with user namespace remapping, and a crash leaves nothing to clean up.

use crate::seccomp_cache::{Program, SeccompCache};
use nix::{
    errno::Errno,
    libc,
    mount::{MntFlags, MsFlags, mount, umount2},
    sched::{CloneFlags, unshare},
    sys::{prctl, signal::Signal},
    unistd::{chdir, pivot_root, sethostname},
};
use oci_spec::runtime::LinuxSeccomp;
pub use rustix::thread::CapabilitySet;
use rustix::thread::{capabilities, set_capabilities};
use std::{
    fs, io,
    path::{Path, PathBuf},
    sync::LazyLock,
    thread,
};
use tokio::{
    process::{Child, Command},
    runtime::Handle,
    sync::oneshot,
};

/// The mount point of the new root while it is assembled. It exists on every node, and contains no source.
const ROOT: &str = "/proc";
const NONE: Option<&str> = None;

static FILTERS: LazyLock<SeccompCache> = LazyLock::new(SeccompCache::default);

/// The environment of a process: mount, PID, IPC and UTS namespaces, a read-only root, `/dev/null`, and `/tmp` in memory.
pub struct Jail {
    /// The hostname.
    pub hostname: &'static str,
    /// The files and directories of the node that are visible.
    pub binds: Vec<Bind>,
    /// The absolute paths and the content of generated files.
    pub files: Vec<(&'static str, String)>,
    /// The capabilities that the process keeps.
    pub capabilities: CapabilitySet,
    /// The syscall filter.
    pub seccomp: LinuxSeccomp,
}

/// A bind mount, without the mounts below it. Devices in it cannot be opened.
#[derive(Debug, Clone)]
pub struct Bind {
    /// The path on the node.
    pub source: PathBuf,
    /// The absolute path in the jail.
    pub target: &'static str,
    /// Whether the process may write to it.
    pub is_writable: bool,
}

/// A process in a jail. It is killed, with its descendants, when this is dropped or the daemon dies.
pub struct Jailed {
    /// The process.
    pub child: Child,
    /// Keeps the parent thread alive: its exit triggers the parent-death signal.
    _parent: oneshot::Sender<()>,
}

impl Jail {
    /// Starts `command`, whose paths are those in the jail.
    pub async fn spawn(self, command: Command) -> io::Result<Jailed> {
        let runtime = Handle::current();
        let (sender, spawned) = oneshot::channel();
        let (parent, dropped) = oneshot::channel();
        // Namespaces and capabilities belong to a thread, so it must not be one of a pool.
        thread::Builder::new().name("jail".to_owned()).spawn(move || {
            let context = runtime.enter();
            let _ = sender.send(self.enter_and_spawn(command));
            drop(context);
            let _ = dropped.blocking_recv();
        })?;
        Ok(Jailed { child: spawned.await.map_err(io::Error::other)??, _parent: parent })
    }

    fn enter_and_spawn(&self, mut command: Command) -> io::Result<Child> {
        let filter = FILTERS
            .compiled(&self.seccomp)
            .ok_or_else(|| io::Error::other("cannot compile the seccomp filter"))?;
        unshare(
            CloneFlags::CLONE_NEWNS
                | CloneFlags::CLONE_NEWPID
                | CloneFlags::CLONE_NEWIPC
                | CloneFlags::CLONE_NEWUTS,
        )?;
        sethostname(self.hostname)?;
        self.change_root()?;
        // With `no_new_privs`, exec does not return the other capabilities to root.
        prctl::set_no_new_privs()?;
        let mut sets = capabilities(None)?;
        sets.permitted &= self.capabilities;
        sets.effective = sets.permitted;
        sets.inheritable = CapabilitySet::empty();
        set_capabilities(None, sets)?;
        restrict_child(&mut command, filter)?;
        command.kill_on_drop(true).spawn()
    }

    fn change_root(&self) -> io::Result<()> {
        let inside = |path: &str| Path::new(ROOT).join(path.trim_start_matches('/'));
        let restricted = MsFlags::MS_NOSUID | MsFlags::MS_NODEV;
        mount(NONE, "/", NONE, MsFlags::MS_REC | MsFlags::MS_PRIVATE, NONE)?;
        for directory in [inside("/"), inside("/tmp")] {
            fs::create_dir_all(&directory)?;
            mount(Some("tmpfs"), &directory, Some("tmpfs"), restricted, Some("mode=700"))?;
        }
        bind(Path::new("/dev/null"), &inside("/dev/null"), MsFlags::MS_NOSUID | MsFlags::MS_RDONLY)?;
        for Bind { source, target, is_writable } in &self.binds {
            let flags = if *is_writable { restricted } else { restricted | MsFlags::MS_RDONLY };
            bind(source, &inside(target), flags).map_err(|error| {
                io::Error::new(error.kind(), format!("cannot mount `{}`: {error}", source.display()))
            })?;
        }
        for (path, content) in &self.files {
            create_file(&inside(path), content)?;
        }
        // A mount with a file open for writing cannot become read-only, and a child that another thread has forked keeps the files
        // above until its exec. A second mount of the same tree has no writers.
        mount(Some(ROOT), ROOT, NONE, MsFlags::MS_BIND | MsFlags::MS_REC, NONE)?;
        chdir(ROOT)?;
        pivot_root(".", ".")?;
        umount2(".", MntFlags::MNT_DETACH)?;
        chdir("/")?;
        remount(Path::new("/"), restricted | MsFlags::MS_RDONLY)
    }
}

fn bind(source: &Path, target: &Path, flags: MsFlags) -> io::Result<()> {
    if fs::metadata(source)?.is_dir() {
        fs::create_dir_all(target)?;
    } else {
        create_file(target, "")?;
    }
    mount(Some(source), target, NONE, MsFlags::MS_BIND, NONE)?;
    remount(target, flags)
}

fn remount(target: &Path, flags: MsFlags) -> io::Result<()> {
    Ok(mount(NONE, target, NONE, MsFlags::MS_BIND | MsFlags::MS_REMOUNT | flags, NONE)?)
}

fn create_file(path: &Path, content: &str) -> io::Result<()> {
    path.parent().map_or(Ok(()), fs::create_dir_all)?;
    fs::write(path, content)
}

/// Makes the child load `filter`, and die with the calling thread.
#[allow(unsafe_code, reason = "both must be set between fork and exec")]
fn restrict_child(command: &mut Command, filter: Program) -> io::Result<()> {
    let len = u16::try_from(filter.len() / size_of::<libc::sock_filter>()).map_err(io::Error::other)?;
    // SAFETY: the closure only makes syscalls, and neither allocates nor locks. The kernel copies the filter, which the
    // closure owns, and needs no alignment.
    unsafe {
        command.pre_exec(move || {
            prctl::set_pdeathsig(Signal::SIGKILL)?;
            let program = libc::sock_fprog { len, filter: filter.as_ptr().cast_mut().cast() };
            let mode = libc::c_ulong::from(libc::SECCOMP_MODE_FILTER);
            Errno::result(libc::prctl(libc::PR_SET_SECCOMP, mode, &raw const program))?;
            Ok(())
        });
    }
    Ok(())
}
