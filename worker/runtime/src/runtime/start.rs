//! Provisions containers, starts them, and resets them for the next start. Every function blocks.

use super::{Runtime, RuntimeError};
use crate::{
    attach::StartStreams,
    container_dir::ContainerDir,
    fork_server::ForkServer,
    protocol::{OciRuntime, ShimConfig},
    recovery::{Recovery, State},
    root_layout::{RootLayout, has_read_only_root},
    running::Running,
    shim::mounts,
    shutdown::ShutdownPolicy,
    spawn::{self, StartError},
    staged::StagedMount,
    user_namespace::{self, UserNamespace},
};
use oci_spec::runtime::Spec;
use proto::{
    error_chain::Chain,
    model::{self, TaskId, log::LogConfig},
};
use std::{
    collections::BTreeMap,
    io,
    path::{Path, PathBuf},
    sync::PoisonError,
};
use tracing::{debug, warn};
use worker_core::user_map::UserMap;

/// What a container is started from.
#[derive(Debug, Clone)]
pub struct ContainerStart {
    /// The task; also the container's id.
    pub task: TaskId,
    /// What to run; its cgroup must be [`Runtime::cgroup_path`].
    pub spec: Spec,
    /// Its labels, which are stored for listings of the node's containers.
    pub labels: BTreeMap<String, String>,
    /// The directories of the image's layers, lowest first.
    pub lower_dirs: Vec<PathBuf>,
    /// How much output is kept.
    pub log: LogConfig,
    /// A JSON object that every line of the output has with it, as docker's `attrs`.
    pub log_attributes: Option<String>,
    /// What [`Running::stop`] sends.
    pub stop_signal: model::Signal,
    /// How it is stopped when the host shuts down.
    pub shutdown: ShutdownPolicy,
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
    /// Whether it runs the edge proxy of the shim's own binary instead of the spec's program. Its root is then empty, and it must
    /// have no `runtime`.
    pub is_edge: bool,
    /// How long its writable layer and logs last.
    pub persistence: Persistence,
}

/// How long a container's writable layer and logs last.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Persistence {
    /// The container is started once, and a failed start removes it.
    SingleRun,
    /// It continues the logs of an earlier run, with an empty writable layer that is never synced.
    LogsOnly,
    /// It can be started again, but its writable layer is never synced.
    Volatile,
    /// It can be started again, also after a power failure.
    Durable,
    /// Like `Durable`, and it takes the writable layer of this task, if that has stopped and had the same image.
    Inherited(TaskId),
}

impl Runtime {
    /// Creates the directory of a container that is started later, with an empty writable layer. Idempotent.
    pub fn provision(&self, task: TaskId, layout: &RootLayout) -> Result<(), RuntimeError> {
        let dir = self.dir(task);
        dir.create_missing().and_then(|()| layout.write(&dir)).map_err(unusable(&dir))
    }

    /// Removes the exit record and run state of a container that has exited, and keeps its writable layer and logs. Until
    /// the next start, [`find`](Self::find) returns `None`. Idempotent.
    pub fn reset(&self, task: TaskId) -> Result<(), RuntimeError> {
        let dir = self.dir(task);
        if !dir.path().exists() {
            return Ok(());
        }
        let _lock = dir.lock().map_err(unusable(&dir))?;
        self.reset_locked(task, &dir)
    }

    fn reset_locked(&self, task: TaskId, dir: &ContainerDir) -> Result<(), RuntimeError> {
        // A shim that has written its exit record may still serve slow readers, and is left alone.
        if !dir.is_stopped() && dir.shim_config().exists() {
            let recovery = self.recovery(task);
            if let Some(State::Running(_)) = recovery.look(dir)? {
                return Err(RuntimeError::Running { path: dir.path().into() });
            }
            recovery.end(dir)?;
        }
        if !dir.root_layout().exists()
            && let Ok(layout) = RootLayout::read(dir)
        {
            layout.write(dir).map_err(unusable(dir))?;
        }
        dir.remove_run_state()
            .and_then(|()| worker_files::remove_tree(&self.memory(task)))
            .map_err(unusable(dir))
    }

    /// Starts a container under a new shim. A failure leaves no process, cgroup or run state.
    pub fn start(&self, start: &ContainerStart) -> Result<Running, StartError> {
        self.start_with(start, StartStreams::default())
    }

    /// Like [`start`](Self::start), with stdin and with clients that are attached from the beginning.
    pub fn start_with(&self, start: &ContainerStart, streams: StartStreams) -> Result<Running, StartError> {
        let linux = start.spec.linux().as_ref();
        let cgroup = linux.and_then(|linux| linux.cgroups_path().clone()).unwrap_or_default();
        if !self.is_cgroup_of(&cgroup, start.task) {
            return Err(StartError::Cgroup { named: cgroup, expected: self.cgroup_path(start.task).into() });
        }
        let dir = self.dir(start.task);
        let pid = match start.persistence {
            Persistence::SingleRun => self.start_once(start, &dir, streams)?,
            Persistence::LogsOnly
            | Persistence::Volatile
            | Persistence::Durable
            | Persistence::Inherited(_) => self.start_in_place(start, &dir, streams)?,
        };
        debug!(task = %start.task, pid, "container started");
        Ok(Running::new(dir, pid, Recovery { cgroups: self.cgroups.clone(), cgroup }))
    }

    fn start_once(
        &self,
        start: &ContainerStart,
        dir: &ContainerDir,
        streams: StartStreams,
    ) -> Result<u32, StartError> {
        let started = match dir.create() {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                return Err(StartError::Exists { path: dir.path().into() });
            }
            Err(source) => Err(StartError::Folder { path: dir.path().into(), source }),
            Ok(()) => self.launch(start, dir, streams, false),
        };
        if started.is_err()
            && let Err(error) = self.remove(start.task)
        {
            warn!(task = %start.task, error = %Chain(&error), "cannot remove container that failed to start");
        }
        started
    }

    /// Moves the writable layer of an earlier task into a new container.
    fn inherit_layer(&self, start: &ContainerStart, dir: &ContainerDir, earlier: TaskId) -> io::Result<()> {
        let from = self.dir(earlier);
        let fits = RootLayout::read(&from)
            .is_ok_and(|it| it.lower_dirs == start.lower_dirs && it.users == start.users);
        if !fits || !(from.is_stopped() || from.predates_boot()) {
            return Ok(());
        }
        let _lock = from.lock()?;
        std::fs::rename(from.upper(), dir.upper())?;
        from.create_missing()
    }

    /// Starts a container in the directory that its provisioning or an earlier run has left.
    fn start_in_place(
        &self,
        start: &ContainerStart,
        dir: &ContainerDir,
        streams: StartStreams,
    ) -> Result<u32, StartError> {
        let failed = |source| StartError::Folder { path: dir.path().into(), source };
        dir.create_missing().map_err(failed)?;
        let _lock = dir.lock().map_err(failed)?;
        self.reset_locked(start.task, dir).map_err(|error| StartError::Reset(Box::new(error)))?;
        if start.persistence == Persistence::LogsOnly {
            dir.clear_writable_layer().map_err(failed)?;
        }
        let previous = RootLayout::read(dir).ok();
        if let (Persistence::Inherited(earlier), None) = (start.persistence, &previous) {
            self.inherit_layer(start, dir, earlier).map_err(failed)?;
        }
        if previous.as_ref().is_some_and(|previous| previous.users != start.users) {
            return Err(StartError::UsersChanged);
        }
        let layout = RootLayout {
            lower_dirs: start.lower_dirs.clone(),
            mounts: start.spec.mounts().clone().unwrap_or_default(),
            staged: start.staged.clone(),
            users: start.users.clone(),
            is_read_only: has_read_only_root(&start.spec),
            is_complete_diff: previous.as_ref().is_some_and(|previous| previous.is_complete_diff),
        };
        if previous.as_ref() != Some(&layout) {
            layout.write(dir).map_err(failed)?;
        }
        let started = self.launch(start, dir, streams, layout.is_complete_diff);
        if started.is_err() {
            let ended = self.recovery(start.task).end(dir);
            if let Err(error) = ended.and_then(|()| self.reset_locked(start.task, dir)) {
                warn!(task = %start.task, error = %Chain(&error), "cannot reset container that failed to start");
            }
        }
        started
    }

    /// Writes the run state and starts the shim. Returns the container's main process.
    fn launch(
        &self,
        start: &ContainerStart,
        dir: &ContainerDir,
        streams: StartStreams,
        is_complete_diff: bool,
    ) -> Result<u32, StartError> {
        let (mut spec, mut staged) = (start.spec.clone(), start.staged.clone());
        let users = match start.users.clone() {
            None => None,
            Some(map) => {
                let network = user_namespace::describe(&mut spec, &mut staged, dir);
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
            shutdown: start.shutdown.clone(),
            staged,
            mounts,
            init: start.init,
            runtime: start.runtime.as_deref().map(|name| self.runtime_called(name)).transpose()?,
            stdin: streams.stdin,
            is_heard: !streams.listeners.is_empty(),
            users,
            is_filtered: filter.is_some(),
            is_build: start.is_build,
            is_edge: start.is_edge,
            is_durable: matches!(start.persistence, Persistence::Durable | Persistence::Inherited(_)),
            is_complete_diff,
        };
        let _starting = self.starting.read().unwrap_or_else(PoisonError::into_inner);
        spawn::lay_out(dir, &self.memory(start.task), &spec, filter.as_ref(), &start.labels, &config)?;
        // A proxy does not exec. Forked from the shared server, it would have the address layout and the stack canary that any
        // container with an init can read, and would keep them after a crash.
        let own_server = start.is_edge.then(|| ForkServer::new(self.config.shim_program.clone()));
        spawn::run_shim(own_server.as_ref().unwrap_or(&self.shims), dir, streams.listeners)
    }

    fn runtime_called(&self, name: &str) -> Result<OciRuntime, StartError> {
        let path = self.config.runtimes.get(name).cloned();
        let path = path.ok_or_else(|| StartError::Runtime { name: name.to_owned() })?;
        Ok(OciRuntime { name: name.to_owned(), path })
    }

    fn is_cgroup_of(&self, cgroup: &Path, task: TaskId) -> bool {
        let own = self.cgroup_path(task);
        cgroup.is_absolute() && cgroup.ends_with(own.trim_start_matches('/'))
    }
}

fn unusable(dir: &ContainerDir) -> impl FnOnce(io::Error) -> RuntimeError {
    let path = dir.path().to_owned();
    move |source| RuntimeError::Folder { path, source }
}
