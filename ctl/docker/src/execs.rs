//! The programs that clients run in containers, by the ids under which they ask for them.

use crate::ApiError;
use docker_core::exec_config::{ExecConfig, Progress};
use http::StatusCode;
use proto::wire::ContainerInput;
use std::{
    collections::BTreeMap,
    sync::{Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};
use tokio::sync::mpsc;

/// How long after its end, or without being started, one is known.
const KEPT: Duration = Duration::from_secs(600);
/// The most that are known at once.
const KNOWN_MAX: usize = 10_000;

/// One program.
#[derive(Debug, Clone)]
pub struct Exec {
    /// The ID of its container.
    pub container_id: String,
    /// What it is.
    pub config: ExecConfig,
    /// How far it has come.
    pub progress: Progress,
    /// The PID of its process on the node, or 0 before the start.
    pub pid: u32,
    /// The way to it while it runs.
    pub inputs: Option<mpsc::Sender<ContainerInput>>,
}

/// All of them.
#[derive(Debug, Default)]
pub struct Execs {
    known: Mutex<BTreeMap<String, (Exec, Instant)>>,
}

impl Execs {
    /// Takes one in, and says its id.
    pub fn add(&self, exec: Exec) -> Result<String, ApiError> {
        let mut known = self.known();
        known.retain(|_, (exec, since)| exec.progress == Progress::Running || since.elapsed() < KEPT);
        if known.len() >= KNOWN_MAX {
            let reason = format!("the limit of {KNOWN_MAX} exec instances is reached: try again later");
            return Err(ApiError::new(StatusCode::SERVICE_UNAVAILABLE, reason));
        }
        let id = docker_core::names::random_id().map_err(|error| ApiError::internal(error.to_string()))?;
        known.insert(id.clone(), (exec, Instant::now()));
        Ok(id)
    }

    /// What is known of one.
    pub fn get(&self, id: &str) -> Result<Exec, ApiError> {
        let known = self.known().get(id).map(|(exec, _)| exec.clone());
        known.ok_or_else(|| missing(id))
    }

    /// Returns the IDs of a container's execs that have not exited.
    pub fn unfinished(&self, container_id: &str) -> Vec<String> {
        let is_listed =
            |exec: &Exec| exec.container_id == container_id && !matches!(exec.progress, Progress::Ended(_));
        self.known().iter().filter(|(_, (exec, _))| is_listed(exec)).map(|(id, _)| id.clone()).collect()
    }

    /// Notes that one is started, which can be done once.
    pub fn begin(&self, id: &str) -> Result<Exec, ApiError> {
        let mut known = self.known();
        let (exec, since) = known.get_mut(id).ok_or_else(|| missing(id))?;
        match exec.progress {
            Progress::Created => {
                (exec.progress, *since) = (Progress::Running, Instant::now());
                Ok(exec.clone())
            }
            Progress::Running => Err(ApiError::conflict(format!("exec {id} is already running"))),
            Progress::Ended(_) => Err(ApiError::conflict(format!("exec {id} has already run"))),
        }
    }

    /// Notes the way to one that runs.
    pub fn joined(&self, id: &str, inputs: mpsc::Sender<ContainerInput>) {
        if let Some((exec, _)) = self.known().get_mut(id) {
            exec.inputs = Some(inputs);
        }
    }

    /// Records the PID of an exec's process.
    pub fn started(&self, id: &str, pid: u32) {
        if let Some((exec, _)) = self.known().get_mut(id) {
            exec.pid = pid;
        }
    }

    /// Notes how far one has come.
    pub fn progressed(&self, id: &str, progress: Progress) {
        if let Some((exec, since)) = self.known().get_mut(id) {
            (exec.progress, *since) = (progress, Instant::now());
            if let Progress::Ended(_) = progress {
                exec.inputs = None;
            }
        }
    }

    /// Notes that nothing more will be heard of one.
    pub fn lost(&self, id: &str) {
        // As a shell says of a program that a hang-up ended; whether it has, nobody knows.
        const LOST: i32 = 129;
        if self.get(id).is_ok_and(|exec| exec.progress == Progress::Running) {
            self.progressed(id, Progress::Ended(LOST));
        }
    }

    fn known(&self) -> MutexGuard<'_, BTreeMap<String, (Exec, Instant)>> {
        // Nothing that panics is done under the lock.
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn missing(id: &str) -> ApiError {
    ApiError::new(StatusCode::NOT_FOUND, format!("No such exec instance: {id}"))
}
