//! One command of a build, from the creation of its container to the removal.

use super::{
    BuildCommand, BuildNetwork, BuildOutput, BuildRunError, mounts::Mounts, network, spec, unmap::unmap_tree,
};
use crate::executor::{
    Node,
    task_files::{Content, TaskFiles},
};
use proto::{
    blocking,
    error_chain::Chain,
    model::{
        Signal, TaskId,
        log::{LogConfig, LogDriver},
    },
};
use std::{
    collections::BTreeMap,
    fs::{self, DirBuilder, Permissions},
    io, mem,
    os::unix::fs::{DirBuilderExt, PermissionsExt},
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};
use tokio::sync::{mpsc, oneshot};
use tokio_util::{sync::CancellationToken, task::AbortOnDropHandle};
use tracing::warn;
use worker_core::oci_spec::{Identity, NetworkNamespace};
use worker_images::{FsError, Room};
use worker_runtime::{
    ContainerStart, ExitRecord, Heard, Outcome, Output, OutputPipes, Persistence, Running, StartStreams,
    Stdin, attach::output_pipes, identify_uncached,
};

/// The largest chunk of output, in bytes.
const CHUNK_BYTES: usize = 32 << 10;

/// How often the free space is checked while a command runs.
const DISK_CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// The state of one command.
#[derive(Clone)]
pub(super) struct Execution {
    pub id: TaskId,
    pub node: Arc<Node>,
    /// The command's in-memory directory.
    pub directory: PathBuf,
    pub cancel: CancellationToken,
}

/// A container that runs.
struct Started {
    running: Running,
    /// The tasks that serve its sockets until they are dropped.
    listeners: Vec<AbortOnDropHandle<()>>,
}

impl Execution {
    /// Runs the command and removes all that it had. The future must run to its end.
    pub async fn run(
        self,
        command: BuildCommand,
        output: mpsc::Sender<BuildOutput>,
        result: oneshot::Sender<Result<i32, BuildRunError>>,
    ) {
        let exit_code = self.execute(command, output).await;
        let this = self.clone();
        blocking(move || this.remove_container()).await;
        // The caller may be gone. It does not wait for the network, whose removal takes the kernel 10 to 30 ms.
        let _ = result.send(exit_code);
        self.node.name_servers.close(self.id).await;
        self.node.unplug(self.id).await;
    }

    async fn execute(
        &self,
        mut command: BuildCommand,
        output: mpsc::Sender<BuildOutput>,
    ) -> Result<i32, BuildRunError> {
        self.admit(&command).await?;
        let (layers, user) = (command.layers.clone(), command.user.clone());
        let (identity, connection) = tokio::join!(
            blocking(move || identify_uncached(&layers, &user)),
            network::connect(&self.node, self.id, command.network, &command.settings)
        );
        let (identity, (namespace, etc)) = (identity.map_err(BuildRunError::start)?, connection?);
        if self.cancel.is_cancelled() {
            return Err(BuildRunError::Canceled);
        }
        let (layer, limit_bytes) = (command.output.take(), spec::memory_limit(&self.node, &command.settings));
        let (streams, pipes) = output_pipes().map_err(BuildRunError::start)?;
        let this = self.clone();
        let Started { running, listeners } =
            blocking(move || this.start(command, &identity, &namespace, &etc, pipes)).await?;
        let record = self.wait(&running, streams, &output).await?;
        drop(listeners);
        match record.outcome {
            Outcome::Exited { oom_killed: true, .. } => Err(BuildRunError::OutOfMemory { limit_bytes }),
            // A process that is left could still write to the layer.
            Outcome::Exited { code: 0, .. } if !record.problems.is_empty() => {
                Err(BuildRunError::Layer(record.problems.join("; ")))
            }
            Outcome::Exited { code: 0, .. } => {
                let this = self.clone();
                let stored = blocking(move || layer.map_or(Ok(()), |layer| this.store_layer(&layer))).await;
                stored.map(|()| 0).map_err(|error| BuildRunError::Layer(error.to_string()))
            }
            Outcome::Exited { code, .. } => Ok(code),
            Outcome::NotStarted { .. } | Outcome::SupervisorDied { .. } => {
                Err(BuildRunError::Lost(record.error().unwrap_or_default()))
            }
        }
    }

    /// Rejects a command that this node cannot run now.
    async fn admit(&self, command: &BuildCommand) -> Result<(), BuildRunError> {
        if self.cancel.is_cancelled() {
            return Err(BuildRunError::Canceled);
        }
        let needs_host_users = match command.network {
            _ if command.is_insecure => Some("--security=insecure"),
            BuildNetwork::Host => Some("--network=host"),
            BuildNetwork::Node | BuildNetwork::None => None,
        };
        if let Some(option) = needs_host_users.filter(|_| self.node.users.is_some()) {
            return Err(BuildRunError::Start(format!(
                "{option} conflicts with user namespace remapping on this node (--userns-remap): omit it, or \
                 build on another node"
            )));
        }
        if self.node.disks.refusal().is_some() {
            // The last check may predate the removal of a failed build's files.
            self.node.disks.look().await;
        }
        self.node.disks.refusal().map_or(Ok(()), |reason| Err(BuildRunError::Pressure(reason)))
    }

    /// Writes the in-memory files and starts the container. Blocks.
    fn start(
        &self,
        mut command: BuildCommand,
        identity: &Identity,
        namespace: &NetworkNamespace,
        etc: &Content,
        pipes: OutputPipes,
    ) -> Result<Started, BuildRunError> {
        let Self { id, node, directory, .. } = self;
        let failed = |error: io::Error| {
            BuildRunError::Start(format!("cannot write to `{}`: {error}", directory.display()))
        };
        DirBuilder::new().recursive(true).mode(0o700).create(directory).map_err(failed)?;
        let mut mounts = Mounts {
            container: node.runtime.dir(*id),
            directory,
            users: node.users.as_ref(),
            resolved: Vec::new(),
            staged: Vec::new(),
            listeners: Vec::new(),
        };
        let files = TaskFiles::new(directory);
        files.write(*id, etc).map_err(BuildRunError::start)?;
        // As in BuildKit, these two are read-only, and /etc/hostname is the image's.
        let paths = files.paths(*id);
        for (source, target) in [(paths.hosts, "/etc/hosts"), (paths.resolv_conf, "/etc/resolv.conf")] {
            let Some(source) = source else { continue };
            fs::set_permissions(&source, Permissions::from_mode(0o644)).map_err(failed)?;
            mounts.stage_read_only(source, target.to_owned());
        }
        mem::take(&mut command.mounts).into_iter().try_for_each(|mount| mounts.add(mount))?;
        let start = ContainerStart {
            task: *id,
            spec: spec::create(node, *id, &command, identity, &mounts.resolved, namespace)?,
            labels: BTreeMap::new(),
            lower_dirs: command.layers,
            // The output may contain secrets.
            log: LogConfig { driver: LogDriver::None, ..LogConfig::default() },
            log_attributes: None,
            stop_signal: Signal::KILL,
            shutdown: Default::default(),
            staged: mounts.staged,
            init: false,
            runtime: None,
            users: node.users.clone(),
            is_build: true,
            is_edge: false,
            persistence: Persistence::SingleRun,
        };
        let streams = StartStreams { stdin: Stdin::None, listeners: vec![pipes] };
        let running = node.runtime.start_with(&start, streams).map_err(BuildRunError::start)?;
        Ok(Started { running, listeners: mounts.listeners })
    }

    /// Forwards the output until the container has exited.
    async fn wait(
        &self,
        running: &Running,
        Heard { mut stdout, mut stderr }: Heard,
        output: &mpsc::Sender<BuildOutput>,
    ) -> Result<ExitRecord, BuildRunError> {
        let exited = async {
            tokio::join!(
                running.wait(),
                forward(&mut stdout, BuildOutput::Stdout, output),
                forward(&mut stderr, BuildOutput::Stderr, output)
            )
        };
        let filled = async {
            loop {
                tokio::time::sleep(DISK_CHECK_INTERVAL).await;
                if self.is_disk_full().await {
                    break;
                }
            }
        };
        let (record, (), ()) = tokio::select! {
            exited = exited => exited,
            () = filled => return Err(BuildRunError::DiskFull),
            () = self.cancel.cancelled() => return Err(BuildRunError::Canceled),
        };
        if self.is_disk_full().await {
            return Err(BuildRunError::DiskFull);
        }
        record.map_err(|error| BuildRunError::Lost(Chain(&error).to_string()))
    }

    /// Returns whether the file system of the container's layer is down to its reserve.
    async fn is_disk_full(&self) -> bool {
        let upper = self.node.runtime.dir(self.id).upper();
        blocking(move || matches!(Room::on(&upper).take(1, 1), Err(FsError::Kept { .. }))).await
    }

    fn store_layer(&self, layer: &Path) -> io::Result<()> {
        let upper = self.node.runtime.dir(self.id).upper();
        if let Some(users) = &self.node.users {
            unmap_tree(&upper, users)?;
        }
        fs::rename(upper, layer)
    }

    /// Kills the container if it runs, and removes its files. The next daemon retries what fails.
    fn remove_container(&self) {
        if let Err(error) = self.node.runtime.remove(self.id) {
            warn!(container = %self.id, error = %Chain(&error), "cannot remove a build container");
        }
        if let Err(error) = worker_files::remove_tree(&self.directory) {
            warn!(container = %self.id, %error, "cannot remove the files of a build container");
        }
    }
}

async fn forward(stream: &mut Output, wrap: fn(Vec<u8>) -> BuildOutput, output: &mpsc::Sender<BuildOutput>) {
    let mut chunk = vec![0; CHUNK_BYTES];
    while let Ok(length @ 1..) = stream.read(&mut chunk).await {
        // Without a receiver the output is discarded, so that the command does not block.
        let _ = output.send(wrap(chunk[..length].to_vec())).await;
    }
}
