//! The folder of a container: what lies where.
//!
//! ```text
//! <state>/containers/<task id>/
//!     config.json   the OCI spec            shim.json   layers, log limits, stop signal
//!     labels.json   its labels              calls.bpf   the filter of its system calls
//!     root.json     its layers and mounts, if it can run again
//!     upper/ work/  what the container changed (overlayfs)
//!     rootfs/       where its root is mounted, visible to the shim only
//!     mounts/       what is mounted in it, where that takes the shim's help; visible to the shim only
//!     cgroup/       what it sees of its cgroups, with version 1; visible to the shim only
//!     workdir/      the tmpfs below /dev that contains its working directory, if any; visible to the shim only
//!     users network its namespaces, if its users are others on the node; shown to the shim only
//!     logs/         its output              oci/        the runtime's own state
//!     shim.sock     commands to the shim    shim.pid    the shim's process, and when it began
//!     shim.log      what went wrong in the shim
//!     runtime-*     what another runtime than libcontainer said last, and the process it made
//!     exit.json     how it ended; written last in each run
//! ```
//!
//! The spec has the container's variables, which often hold passwords, and some runtimes keep a copy of it. So `config.json` and
//! `oci` are links into a folder in memory, which is empty after the machine's next start. Those of earlier programs are no links.

use proto::model::TaskId;
use std::{
    fs::{self, File, TryLockError},
    io,
    os::unix::fs::{DirBuilderExt, PermissionsExt, symlink},
    path::{Path, PathBuf},
    thread,
    time::{Duration, Instant},
};
use worker_files::remove_tree;

/// How long to wait for a directory's lock, which a start or a copy holds.
const LOCK_TIMEOUT: Duration = Duration::from_secs(120);
const LOCK_RETRY_DELAY: Duration = Duration::from_millis(5);

/// The folder of one container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ContainerDir(PathBuf);

impl ContainerDir {
    /// Names the folder of a task's container.
    pub fn new(containers: &Path, task: TaskId) -> Self {
        Self(containers.join(task.to_string()))
    }

    /// Takes a path for a container's folder.
    pub fn at(path: impl Into<PathBuf>) -> Self {
        Self(path.into())
    }

    /// Creates the directory, accessible to root only, and its subdirectories. Fails if it exists.
    pub fn create(&self) -> io::Result<()> {
        fs::DirBuilder::new().mode(0o700).create(&self.0)?;
        self.create_missing()
    }

    /// Like [`create`](Self::create), but keeps what exists.
    pub(crate) fn create_missing(&self) -> io::Result<()> {
        for directory in [self.work(), self.rootfs(), self.logs()] {
            fs::DirBuilder::new().recursive(true).mode(0o700).create(directory)?;
        }
        match fs::create_dir(self.upper()) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(()),
            // The container's `/` has the permissions of the upper directory.
            created => {
                created.and_then(|()| fs::set_permissions(self.upper(), fs::Permissions::from_mode(0o755)))
            }
        }
    }

    /// Locks the directory until the file is dropped. The holder alone may mount the writable layer of a stopped container.
    pub(crate) fn lock(&self) -> io::Result<File> {
        let (directory, deadline) = (File::open(&self.0)?, Instant::now() + LOCK_TIMEOUT);
        loop {
            match directory.try_lock() {
                Ok(()) => return Ok(directory),
                Err(TryLockError::Error(error)) => return Err(error),
                Err(TryLockError::WouldBlock) if Instant::now() > deadline => {
                    let reason =
                        "a copy into the container or its start is still in progress; try again later";
                    return Err(io::Error::new(io::ErrorKind::TimedOut, reason));
                }
                Err(TryLockError::WouldBlock) => thread::sleep(LOCK_RETRY_DELAY),
            }
        }
    }

    /// Whether the container was provisioned or reset, and not started since.
    pub(crate) fn awaits_start(&self) -> bool {
        !self.shim_config().exists() && self.root_layout().exists()
    }

    /// Whether the node has rebooted since the container's last start: its spec was in memory, and only the link remains.
    pub fn predates_boot(&self) -> bool {
        self.config().is_symlink() && !self.config().exists()
    }

    /// Whether the container has exited or awaits its start.
    pub(crate) fn is_stopped(&self) -> bool {
        self.exit_record().exists() || self.awaits_start()
    }

    /// Removes everything that belongs to a single run.
    pub(crate) fn remove_run_state(&self) -> io::Result<()> {
        let remove_file = |path: &Path| match fs::remove_file(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed,
        };
        // First, so that the container awaits its start even if a crash leaves the rest.
        remove_file(&self.shim_config())?;
        let kept = [self.upper(), self.work(), self.rootfs(), self.logs(), self.root_layout()];
        for entry in fs::read_dir(&self.0)? {
            let entry = entry?;
            let path = entry.path();
            if kept.contains(&path) {
                continue;
            }
            if entry.file_type()?.is_dir() {
                remove_tree(&path)?;
            } else {
                remove_file(&path)?;
            }
        }
        self.remove_volatile_marker()
    }

    /// Replaces the writable layer with an empty one.
    pub(crate) fn clear_writable_layer(&self) -> io::Result<()> {
        remove_tree(&self.upper())?;
        remove_tree(&self.work())?;
        self.create_missing()
    }

    /// Removes the marker of a `volatile` mount, with which overlayfs rejects the next mount.
    pub(crate) fn remove_volatile_marker(&self) -> io::Result<()> {
        remove_tree(&self.work().join("work/incompat"))
    }

    /// Has what no disk is to have lie in a folder in memory, which is made too.
    pub(crate) fn link_into(&self, memory: &Path) -> io::Result<()> {
        let state = memory.join(RUNTIME_STATE);
        fs::DirBuilder::new().recursive(true).mode(0o700).create(&state)?;
        symlink(state, self.runtime_state())?;
        symlink(memory.join(CONFIG), self.config())
    }

    /// The folder itself.
    pub fn path(&self) -> &Path {
        &self.0
    }

    /// The OCI spec.
    pub fn config(&self) -> PathBuf {
        self.0.join(CONFIG)
    }

    /// The compiled filter of its system calls.
    pub fn call_filter(&self) -> PathBuf {
        self.0.join("calls.bpf")
    }

    /// The labels.
    pub fn labels(&self) -> PathBuf {
        self.0.join("labels.json")
    }

    /// What the shim needs beside the spec.
    pub fn shim_config(&self) -> PathBuf {
        self.0.join("shim.json")
    }

    /// The stored [`RootLayout`](crate::RootLayout).
    pub(crate) fn root_layout(&self) -> PathBuf {
        self.0.join("root.json")
    }

    /// What the container changed.
    pub fn upper(&self) -> PathBuf {
        self.0.join("upper")
    }

    /// Scratch space of overlayfs.
    pub fn work(&self) -> PathBuf {
        self.0.join("work")
    }

    /// Where the root is mounted.
    pub fn rootfs(&self) -> PathBuf {
        self.0.join(worker_core::oci_spec::ROOTFS)
    }

    /// Where the shim makes the mount with this number ready, visible to it and its container only.
    pub fn staged(&self, number: usize) -> PathBuf {
        self.0.join("mounts").join(number.to_string())
    }

    /// Where what it sees of its cgroups is put together.
    pub fn cgroups(&self) -> PathBuf {
        self.0.join("cgroup")
    }

    /// Mount point for a tmpfs below `/dev` that contains the working directory.
    pub(crate) fn workdir_tmpfs(&self) -> PathBuf {
        self.0.join("workdir")
    }

    /// Where its user namespace is shown, if it has one.
    pub fn users(&self) -> PathBuf {
        self.0.join("users")
    }

    /// Where its network namespace is shown, if that belongs to its users.
    pub fn network(&self) -> PathBuf {
        self.0.join("network")
    }

    /// The output.
    pub fn logs(&self) -> PathBuf {
        self.0.join("logs")
    }

    /// The runtime's own state.
    pub fn runtime_state(&self) -> PathBuf {
        self.0.join(RUNTIME_STATE)
    }

    /// Commands to the shim.
    pub fn socket(&self) -> PathBuf {
        self.0.join(SOCKET)
    }

    /// The shim's process.
    pub fn pid_file(&self) -> PathBuf {
        self.0.join("shim.pid")
    }

    /// What went wrong in the shim.
    pub fn shim_log(&self) -> PathBuf {
        self.0.join("shim.log")
    }

    /// How the container ended.
    pub fn exit_record(&self) -> PathBuf {
        self.0.join("exit.json")
    }
}

const CONFIG: &str = "config.json";
const RUNTIME_STATE: &str = "oci";
/// The socket's name in the folder.
pub(crate) const SOCKET: &str = "shim.sock";
