//! The containers of a node.

use crate::{
    attach::StartStreams,
    cgroup::{CgroupError, CgroupUsage, Hierarchies},
    container_dir::ContainerDir,
    exec::{self, ExecError, Program},
    exit_record::{ExitRecord, RecordError},
    fork_server::ForkServer,
    interfaces::{self, InterfaceUsage},
    left_files::{self, LeftFilesError},
    probe::{self, Executed},
    processes::{self, ContainerProcess},
    protocol::{self, OciRuntime, ShimConfig},
    recovery::{PATIENCE, Recovery, State},
    running::{Running, RunningError},
    seccomp_cache::SeccompCache,
    shim::mounts,
    spawn::{self, StartError},
    staged::StagedMount,
    user_namespace::{self, Namespaces, UserNamespace, UserNamespaceError},
};
use oci_spec::runtime::Spec;
use proto::model::{self, TaskId, log::LogConfig};
use std::{
    collections::BTreeMap,
    fs, io,
    os::unix::fs::DirBuilderExt,
    panic,
    path::{Path, PathBuf},
    sync::{Arc, PoisonError, RwLock},
    time::Duration,
};
use tokio::task::spawn_blocking;
use tracing::{debug, warn};
use worker_core::{
    oci_spec::{NodeCgroups, exec::ExecSpec},
    user_map::UserMap,
};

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

/// What a container is started from.
#[derive(Debug, Clone)]
pub struct ContainerStart {
    /// The task; also the container's id.
    pub task: TaskId,
    /// What to run; its cgroup must be [`Runtime::cgroup_path`].
    pub spec: Spec,
    /// Its labels, which are kept for whoever looks at the node's containers.
    pub labels: BTreeMap<String, String>,
    /// Folders of the image's layers, the lowest first.
    pub lower_dirs: Vec<PathBuf>,
    /// How much output is kept.
    pub log: LogConfig,
    /// A JSON object that every line of the output has with it, as docker's `attrs`.
    pub log_attributes: Option<String>,
    /// What [`Running::stop`] sends.
    pub stop_signal: model::Signal,
    /// Mounts of the spec that the shim is to make first.
    pub staged: Vec<StagedMount>,
    /// Whether its first process is a small init, which runs the spec's program, forwards signals to it and collects what has
    /// ended.
    pub init: bool,
    /// The program that runs it, one of [`RuntimeConfig::runtimes`]; else libcontainer does.
    pub runtime: Option<String>,
    /// Who its users are on the node, if they are others there. Its network namespace belongs to them then:
    /// [`Runtime::namespaces`].
    pub users: Option<UserMap>,
    /// Whether it runs a step of an image build. Its upper directory is then a complete layer without mount points, it may have
    /// no lower directories, and it is killed when its listeners close their pipes.
    pub is_build: bool,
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

    /// The folder of a task's container, whether it is there or not.
    pub fn dir(&self, task: TaskId) -> ContainerDir {
        ContainerDir::new(&self.containers(), task)
    }

    /// Makes a user namespace for a container whose users are others on the node, and its network namespace.
    pub fn namespaces(&self, users: &UserMap) -> Result<Namespaces, UserNamespaceError> {
        Namespaces::make(&self.config.shim_program, users)
    }

    /// Starts a container under a shim of its own. If that fails, nothing of it is left.
    pub fn start(&self, start: &ContainerStart) -> Result<Running, StartError> {
        self.start_with(start, StartStreams::default())
    }

    /// The same for one that somebody hears from its start on, or that has something to read.
    pub fn start_with(&self, start: &ContainerStart, streams: StartStreams) -> Result<Running, StartError> {
        let dir = self.dir(start.task);
        let expected = PathBuf::from(self.cgroup_path(start.task));
        let named =
            start.spec.linux().as_ref().and_then(|linux| linux.cgroups_path().clone()).unwrap_or_default();
        if !self.is_cgroup_of(&named, start.task) {
            return Err(StartError::Cgroup { named, expected });
        }
        let (mut spec, mut staged) = (start.spec.clone(), start.staged.clone());
        let users = match start.users.clone() {
            None => None,
            Some(map) => {
                let network = user_namespace::describe(&mut spec, &mut staged, &dir);
                Some(UserNamespace { map, network: network.ok_or(StartError::NetworkOfNode)? })
            }
        };
        let (mounts, filtered) = match start.runtime {
            None => (mounts::take_out(&mut spec), self.filters.take_out(&spec)),
            // Other programs mount and load filters themselves. gVisor would keep to itself what is written to volumes that it
            // finds in the root already.
            Some(_) => (Vec::new(), None),
        };
        let (spec, filter) = filtered.map_or((spec, None), |(spec, program)| (spec, Some(program)));
        let config = ShimConfig {
            id: start.task.to_string(),
            lower_dirs: start.lower_dirs.clone(),
            log: start.log.clone(),
            log_attributes: start.log_attributes.clone(),
            stop_signal: start.stop_signal,
            staged,
            mounts,
            init: start.init,
            runtime: start.runtime.as_deref().map(|name| self.runtime_called(name)).transpose()?,
            stdin: streams.stdin,
            is_heard: !streams.listeners.is_empty(),
            users,
            is_filtered: filter.is_some(),
            is_build: start.is_build,
        };
        let started = {
            let _starting = self.starting.read().unwrap_or_else(PoisonError::into_inner);
            let memory = self.memory(start.task);
            match spawn::lay_out(&dir, &memory, &spec, filter.as_ref(), &start.labels, &config) {
                // Somebody else's container is left alone.
                Err(error @ StartError::Exists { .. }) => return Err(error),
                Err(error) => Err(error),
                Ok(()) => spawn::run_shim(&self.shims, &dir, streams.listeners),
            }
        };
        match started {
            Ok(pid) => {
                debug!(task = %start.task, pid, "container started");
                Ok(Running::new(dir, pid, Recovery { cgroups: self.cgroups.clone(), cgroup: named }))
            }
            Err(error) => {
                if let Err(left) = self.remove(start.task) {
                    warn!(task = %start.task, error = %left, "cannot remove container that failed to start");
                }
                Err(error)
            }
        }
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
        probe::run(program, limit).await
    }

    /// Starts one more program in a task's container, which runs. One that `is_tied` is ended when nobody holds its remote
    /// any more; others go on until they end, or the container does.
    pub async fn exec(&self, task: TaskId, spec: ExecSpec, is_tied: bool) -> Result<Program, ExecError> {
        let (shims, dir) = (self.shims.clone(), self.dir(task));
        let started = spawn_blocking(move || exec::start(&shims, &dir, spec, is_tied)).await;
        // Never aborted: it can only have panicked.
        started.unwrap_or_else(|failed| panic::resume_unwind(failed.into_panic()))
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
        Ok(match recovery.look(&dir)? {
            Some(State::Running(pid)) => Some(Running::new(dir, pid, recovery)),
            _ => None,
        })
    }

    /// Looks at the files of a task's container that has ended, with what was mounted in it from the node; `None` if none has.
    /// They are there only meanwhile, and only to be read. Who the container's users are there is told if they are others.
    pub fn files_left<T: Send>(
        &self,
        task: TaskId,
        look: impl FnOnce(&Path, Option<UserMap>) -> T + Send,
    ) -> Result<Option<T>, LeftFilesError> {
        let dir = self.dir(task);
        match dir.exit_record().exists() {
            true => left_files::within(&dir, look).map(Some),
            false => Ok(None),
        }
    }

    /// Finds out what became of a task's container, as after a restart of the daemon; `None` if there
    /// is none. Waits for a start that is under way, and ends one whose supervisor has not begun: only who starts the
    /// node's containers may ask.
    pub fn find(&self, task: TaskId) -> Result<Option<ContainerPresence>, RuntimeError> {
        let dir = self.dir(task);
        if !dir.path().exists() {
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

    fn runtime_called(&self, name: &str) -> Result<OciRuntime, StartError> {
        let path = self.config.runtimes.get(name).cloned();
        let path = path.ok_or_else(|| StartError::Runtime { name: name.to_owned() })?;
        Ok(OciRuntime { name: name.to_owned(), path })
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

    fn is_cgroup_of(&self, cgroup: &Path, task: TaskId) -> bool {
        let own = self.cgroup_path(task);
        cgroup.is_absolute() && cgroup.ends_with(own.trim_start_matches('/'))
    }
}

impl Drop for Runtime {
    fn drop(&mut self) {
        // One that is left is in nobody's way.
        let _ = self.cgroups.remove_if_empty(Path::new(&self.node_cgroup()));
    }
}
