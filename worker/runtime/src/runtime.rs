//! The containers of a node.

mod files;
mod start;
mod timed_freeze;
mod writable_paths;

pub use files::ContainerLayers;
pub use start::{ContainerStart, Persistence};
pub use timed_freeze::TimedFreeze;

use crate::{
    cgroup::{CgroupError, CgroupUsage, Hierarchies},
    container_dir::ContainerDir,
    exec::{self, ExecError, Program},
    exit_record::{ExitRecord, RecordError},
    fork_server::ForkServer,
    interfaces::{self, InterfaceUsage},
    probe::{self, Executed},
    processes::{self, ContainerProcess},
    protocol,
    recovery::{PATIENCE, Recovery, State},
    running::{Running, RunningError},
    seccomp_cache::SeccompCache,
    user_namespace::{Namespaces, UserNamespaceError},
};
use proto::model::TaskId;
use std::{
    collections::BTreeMap,
    fs, io,
    os::unix::fs::DirBuilderExt,
    path::{Path, PathBuf},
    sync::{Arc, PoisonError, RwLock},
    thread,
    time::Duration,
};
use worker_core::{
    oci_spec::{NodeCgroups, cgroup_options::CgroupSupport, exec::ExecSpec},
    user_map::UserMap,
};

/// How often an exec checks whether a timed freeze has ended.
const THAW_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Where a node's containers live and who supervises them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RuntimeConfig {
    /// The daemon's folder; containers are kept in `containers` below it.
    pub state_dir: PathBuf,
    /// A folder in memory that outlasts the daemon, for what no disk is to have: `containers` below it.
    pub run_dir: PathBuf,
    /// The node's id, shortened: several nodes may run on one machine.
    pub node_short: String,
    /// The program whose hidden command `shim` calls [`crate::shim::main`]; `/proc/self/exe` for the
    /// daemon's own.
    pub shim_program: PathBuf,
    /// Further programs that run containers, by the names that services ask for.
    pub runtimes: BTreeMap<String, PathBuf>,
}

/// What became of a task's container.
#[derive(Debug)]
pub enum ContainerPresence {
    /// It runs.
    Running(Running),
    /// It ended, or was never started.
    Exited(ExitRecord),
    /// Its supervisor was gone. What was left of it has been killed, and a record written.
    Lost(ExitRecord),
}

/// Says what could not be done with a node's containers.
#[derive(Debug, thiserror::Error)]
pub enum RuntimeError {
    /// The folder for containers.
    #[error("cannot use directory `{path}` for containers")]
    Folder {
        /// The folder.
        path: PathBuf,
        /// Why.
        #[source]
        source: io::Error,
    },
    /// A container's folder can't be removed.
    #[error("cannot remove the directory of container `{path}`")]
    Remove {
        /// The folder.
        path: PathBuf,
        /// Why.
        #[source]
        source: io::Error,
    },
    /// The container cannot be reset.
    #[error("container `{path}` is running; stop it first")]
    Running {
        /// Its directory.
        path: PathBuf,
    },
    /// Cgroups.
    #[error(transparent)]
    Cgroup(#[from] CgroupError),
    /// A record.
    #[error(transparent)]
    Record(#[from] RecordError),
    /// The shim lives but says nothing.
    #[error(transparent)]
    Shim(#[from] RunningError),
}

/// The containers of one node. Every call may wait for the disk, and some for processes to end.
pub struct Runtime {
    config: RuntimeConfig,
    cgroups: Hierarchies,
    shims: Arc<ForkServer>,
    filters: SeccompCache,
    /// Read while a container is started: the node's own cgroup must not be removed meanwhile.
    starting: RwLock<()>,
}

impl Runtime {
    /// Opens the folder of a node's containers, and makes it if it is not there.
    pub fn open(mut config: RuntimeConfig) -> Result<Self, RuntimeError> {
        let folder = |path: PathBuf| |source| RuntimeError::Folder { path, source };
        // A shim changes its working directory.
        let state_dir = std::path::absolute(&config.state_dir).map_err(folder(config.state_dir.clone()))?;
        let containers = state_dir.join("containers");
        let made = fs::DirBuilder::new().recursive(true).mode(0o700).create(&containers);
        made.map_err(folder(containers))?;
        config.state_dir = state_dir;
        config.run_dir = std::path::absolute(&config.run_dir).map_err(folder(config.run_dir.clone()))?;
        let shims = Arc::new(ForkServer::new(config.shim_program.clone()));
        let (cgroups, filters) = (Hierarchies::detect()?, SeccompCache::default());
        Ok(Self { config, cgroups, shims, filters, starting: RwLock::new(()) })
    }

    /// The cgroup a task's container must be given, unless it is to be in another than the node's.
    pub fn cgroup_path(&self, task: TaskId) -> String {
        self.cgroup_path_in(None, task)
    }

    /// The cgroup it must be given in another, which is named from the root. The node's own name is in it too, so that
    /// it can be told whose it is.
    pub fn cgroup_path_in(&self, parent: Option<&str>, task: TaskId) -> String {
        format!("{}{}/{task}", parent.unwrap_or_default(), self.node_cgroup())
    }

    /// What the node's cgroups can do.
    pub fn node_cgroups(&self) -> NodeCgroups {
        NodeCgroups { version: self.cgroups.version(), limits_swap: self.cgroups.limit_swap() }
    }

    /// Returns the cgroup features that the options of standalone containers depend on.
    pub fn cgroup_support(&self) -> CgroupSupport {
        self.cgroups.support()
    }

    /// Returns whether the memory of containers can be limited.
    pub fn has_memory_controller(&self) -> bool {
        self.cgroups.has_memory_controller()
    }

    /// The folder of a task's container, whether it is there or not.
    pub fn dir(&self, task: TaskId) -> ContainerDir {
        ContainerDir::new(&self.containers(), task)
    }

    /// Makes a user namespace for a container whose users are others on the node, and its network namespace.
    pub fn namespaces(&self, users: &UserMap) -> Result<Namespaces, UserNamespaceError> {
        Namespaces::make(&self.config.shim_program, users)
    }

    /// Creates a network namespace in the user namespace of a process, for a container that shares that process's PID or IPC
    /// namespace.
    pub fn namespaces_with(&self, pid: u32) -> Result<Namespaces, UserNamespaceError> {
        Namespaces::join(&self.config.shim_program, pid)
    }

    /// Runs one more program in a task's container, which runs, with the rights and the environment of
    /// its own. It is ended when its time is over.
    pub async fn probe(
        &self,
        task: TaskId,
        args: Vec<String>,
        limit: Duration,
    ) -> Result<Executed, ExecError> {
        let program = self.exec(task, ExecSpec { args, ..ExecSpec::default() }, true).await?;
        probe::run(program, limit, probe::Keep::First).await
    }

    /// Runs a hook in a task's container, and returns the end of its output. Dropping the future kills it.
    pub async fn run_hook(&self, task: TaskId, spec: ExecSpec) -> Result<Executed, ExecError> {
        probe::run(self.exec(task, spec, true).await?, Duration::MAX, probe::Keep::Last).await
    }
    /// Starts one more program in a task's container, which runs. One that `is_tied` is ended when nobody holds its remote
    /// any more; others go on until they end, or the container does.
    pub async fn exec(&self, task: TaskId, spec: ExecSpec, is_tied: bool) -> Result<Program, ExecError> {
        let (shims, dir, default) = (self.shims.clone(), self.dir(task), self.cgroup_path(task));
        let (cgroups, marker) = (self.cgroups.clone(), self.freeze_marker(task));
        let start = move || {
            let cgroup = protocol::cgroup_of(&dir).unwrap_or_else(|| default.into());
            // The process would freeze as soon as it joins the cgroup. Only a timed freeze is worth waiting for.
            while cgroups.is_frozen(&cgroup) {
                // The marker is removed after the thaw, which may just have happened.
                if !marker.exists() && cgroups.is_frozen(&cgroup) {
                    return Err(ExecError::Paused);
                }
                thread::sleep(THAW_POLL_INTERVAL);
            }
            exec::start(&shims, &dir, spec, is_tied)
        };
        proto::blocking(start).await
    }

    /// The processes of a task's container.
    pub fn processes(&self, task: TaskId) -> Result<Vec<ContainerProcess>, RuntimeError> {
        let (pids, processors) =
            (self.cgroups.processes(&self.recovery(task).cgroup)?, processes::processors());
        Ok(pids.into_iter().filter_map(|pid| processes::describe(pid, processors)).collect())
    }

    /// What each process of a task's container is doing, by the letters of proc_pid_stat(5).
    pub fn doings(&self, task: TaskId) -> Result<Vec<char>, RuntimeError> {
        let pids = self.cgroups.processes(&self.recovery(task).cgroup)?;
        Ok(pids.into_iter().filter_map(processes::doing).collect())
    }

    /// Returns the counters of a task's cgroup; zeros if it has none.
    pub fn cgroup_usage(&self, task: TaskId) -> CgroupUsage {
        self.cgroups.usage(&self.recovery(task).cgroup)
    }

    /// What a task's container has used so far, and what went through its interfaces.
    pub fn usage(&self, task: TaskId) -> Result<(CgroupUsage, Vec<InterfaceUsage>), RuntimeError> {
        let cgroup = self.recovery(task).cgroup;
        // The first one sees the interfaces as well as any other.
        let first = self.cgroups.processes(&cgroup)?.first().map(|pid| pid.as_raw().unsigned_abs());
        Ok((self.cgroups.usage(&cgroup), first.map(interfaces::of_process).unwrap_or_default()))
    }

    /// A task's container, if it runs. Waits for a start that is under way.
    pub fn running(&self, task: TaskId) -> Result<Option<Running>, RuntimeError> {
        let (dir, recovery) = (self.dir(task), self.recovery(task));
        if dir.awaits_start() {
            return Ok(None);
        }
        Ok(match recovery.look(&dir)? {
            Some(State::Running(pid)) => Some(Running::new(dir, pid, recovery)),
            _ => None,
        })
    }

    /// Recovers the state of a task's container; `None` if it does not exist, or was not started since it was provisioned or
    /// reset. Waits for a start in progress, and aborts one whose shim has not started, so only the caller of
    /// [`start`](Self::start) may use it.
    pub fn find(&self, task: TaskId) -> Result<Option<ContainerPresence>, RuntimeError> {
        let dir = self.dir(task);
        if !dir.path().exists() || dir.awaits_start() {
            return Ok(None);
        }
        let recovery = self.recovery(task);
        Ok(Some(match recovery.find(&dir)? {
            State::Running(pid) => ContainerPresence::Running(Running::new(dir, pid, recovery)),
            State::Ended(record) => ContainerPresence::Exited(record),
            State::Lost(record) => ContainerPresence::Lost(record),
        }))
    }

    /// Names the tasks that have a container here, running or not.
    pub fn list(&self) -> Result<Vec<TaskId>, RuntimeError> {
        let path = self.containers();
        let list = || {
            let mut tasks = Vec::new();
            for entry in fs::read_dir(&path)? {
                tasks.extend(entry?.file_name().to_str().and_then(|name| name.parse::<TaskId>().ok()));
            }
            Ok(tasks)
        };
        list().map_err(|source| RuntimeError::Folder { path: path.clone(), source })
    }

    /// Removes a task's container, killing it first if it runs. Fine if there is none.
    pub fn remove(&self, task: TaskId) -> Result<(), RuntimeError> {
        let dir = self.dir(task);
        let recovery = self.recovery(task);
        recovery.end(&dir)?;
        // By the second one it is known that there is something to remove.
        let memory = self.memory(task);
        for folder in [memory.as_path(), dir.path()] {
            worker_files::remove_tree(folder)
                .map_err(|source| RuntimeError::Remove { path: folder.into(), source })?;
        }
        // The node's own stays for the next container: making it takes a while in each hierarchy.
        let above = recovery.cgroup.parent().filter(|above| *above != Path::new(&self.node_cgroup()));
        // While another is being started its cgroup may be about to appear here.
        if let (Some(above), Ok(_nobody_starts)) = (above, self.starting.try_write()) {
            self.cgroups.remove_if_empty(above)?;
        }
        Ok(())
    }

    /// Kills whatever still runs in any cgroup of the node and removes them all, as when the node
    /// leaves its cluster.
    pub fn remove_node_cgroups(&self) -> Result<(), RuntimeError> {
        let _nobody_starts = self.starting.write().unwrap_or_else(PoisonError::into_inner);
        let cgroup = PathBuf::from(self.node_cgroup());
        Ok(self.cgroups.clear(&cgroup, PATIENCE, || {})?)
    }

    fn node_cgroup(&self) -> String {
        format!("/shoal-{}", self.config.node_short)
    }

    fn containers(&self) -> PathBuf {
        self.config.state_dir.join("containers")
    }

    /// Where a task's container has what no disk is to have.
    fn memory(&self, task: TaskId) -> PathBuf {
        self.config.run_dir.join("containers").join(task.to_string())
    }

    fn recovery(&self, task: TaskId) -> Recovery {
        // Where it is only its own description tells: in another than the node's, or under the name that the node had in an
        // earlier cluster.
        let is_its = |cgroup: &PathBuf| cgroup.is_absolute() && cgroup.ends_with(task.to_string());
        let cgroup = protocol::cgroup_of(&self.dir(task)).filter(is_its);
        let cgroup = cgroup.unwrap_or_else(|| self.cgroup_path(task).into());
        Recovery { cgroups: self.cgroups.clone(), cgroup }
    }
}

impl Drop for Runtime {
    fn drop(&mut self) {
        // One that is left is in nobody's way.
        let _ = self.cgroups.remove_if_empty(Path::new(&self.node_cgroup()));
    }
}
