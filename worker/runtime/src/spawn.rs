//! Starts a shim and waits for what becomes of its container.

use crate::{
    attach::{self, OutputPipes},
    container_dir::ContainerDir,
    exit_record::{ExitRecord, Outcome},
    fork_server::{Errand, ForkServer},
    protocol::{Event, ShimConfig},
    runtime::RuntimeError,
    seccomp_cache::Program,
    shim::exit_code,
};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use oci_spec::runtime::Spec;
use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::{self, PipeReader, Read},
    os::fd::AsFd,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

/// How long a start may take. Longer means that the disk or the kernel hangs.
pub(crate) const PATIENCE: Duration = Duration::from_secs(120);
/// The hidden command of the program that is the shim.
pub(crate) const SUBCOMMAND: &str = "shim";
/// No answer of a shim is longer.
const ANSWER_MAX: u64 = 64 << 10;

/// Says why a container could not be started.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// There is one already. A task is started once.
    #[error("container `{path}` already exists; a task is started only once")]
    Exists {
        /// Its folder.
        path: PathBuf,
    },
    /// The state of its previous run cannot be removed.
    #[error("cannot reset the container after its previous run")]
    Reset(#[source] Box<RuntimeError>),
    /// The owners in its writable layer belong to another ID mapping.
    #[error(
        "the container was created with another --userns-remap setting: restore that setting, or recreate the container"
    )]
    UsersChanged,
    /// The spec puts it elsewhere than the runtime looks for it.
    #[error("the spec names cgroup `{named}` but must name `{expected}`")]
    Cgroup {
        /// What the spec says.
        named: PathBuf,
        /// What the runtime says.
        expected: PathBuf,
    },
    /// The node does not have the program that is to run it.
    #[error(
        "runtime `{name}` not found on this node: start its daemon with --add-runtime {name}=PATH, or choose another runtime"
    )]
    Runtime {
        /// What the service calls it.
        name: String,
    },
    /// Its users are others on the node, and its network is not theirs.
    #[error("a container with a remapped user namespace cannot use the host network")]
    NetworkOfNode,
    /// Its folder can't be made.
    #[error("cannot create the directory of container `{path}`")]
    Folder {
        /// The folder.
        path: PathBuf,
        /// Why.
        #[source]
        source: io::Error,
    },
    /// The shim can't be run.
    #[error("cannot run `{program} {SUBCOMMAND}` to supervise the container")]
    Spawn {
        /// The program.
        program: PathBuf,
        /// Why.
        #[source]
        source: io::Error,
    },
    /// The shim ended without an answer.
    #[error("the container's shim exited immediately: {last_words}")]
    Silent {
        /// What it wrote last.
        last_words: String,
    },
    /// The shim takes too long.
    #[error("the container did not start within {} s; the node's disk or kernel is unresponsive", PATIENCE.as_secs())]
    Slow,
    /// The container can't be started, for a reason the user can do something about.
    #[error("{reason}")]
    Refused {
        /// Why, in words for the user.
        reason: String,
        /// Whether the executable or its interpreter does not exist.
        is_missing: bool,
    },
}

impl StartError {
    /// What a shell would exit with, if the container's program is what could not be run: 127 if there is none, else 126.
    pub fn exit_code(&self) -> Option<i32> {
        match self {
            StartError::Refused { is_missing, .. } => Some(exit_code(*is_missing)),
            _ => None,
        }
    }
}

/// Writes the run state into a container's directory, and its spec into `memory`. `filter` replaces the spec's seccomp section.
pub(crate) fn lay_out(
    dir: &ContainerDir,
    memory: &Path,
    spec: &Spec,
    filter: Option<&Program>,
    labels: &BTreeMap<String, String>,
    config: &ShimConfig,
) -> Result<(), StartError> {
    let describe = || {
        dir.link_into(memory)?;
        fs::write(dir.config(), serde_json::to_vec(spec)?)
    };
    describe().map_err(|source| StartError::Folder { path: memory.into(), source })?;
    let write = || {
        if let Some(filter) = filter {
            fs::write(dir.call_filter(), filter)?;
        }
        fs::write(dir.labels(), serde_json::to_vec(labels)?)?;
        fs::write(dir.shim_config(), serde_json::to_vec(config)?)
    };
    write().map_err(|source| StartError::Folder { path: dir.path().into(), source })
}

/// Has a shim begun and says the container's main process. Waits until it was started, or was not.
pub(crate) fn run_shim(
    server: &ForkServer,
    dir: &ContainerDir,
    listeners: Vec<OutputPipes>,
) -> Result<u32, StartError> {
    let fail = |source| StartError::Spawn { program: server.program().into(), source };
    let stdin = match listeners.is_empty() {
        true => File::open("/dev/null").map(Into::into),
        false => attach::hand_over(listeners),
    };
    let stdin = stdin.map_err(fail)?;
    let ask = || {
        let (answer, stdout) = io::pipe()?;
        server.fork(Errand::Supervise, dir, [stdin.as_fd(), stdout.as_fd(), open_log(dir)?.as_fd()])?;
        drop(stdout);
        read_answer(answer)
    };
    let mut answer = ask().map_err(fail)?;
    if answer.as_ref().is_some_and(Vec::is_empty) && !dir.pid_file().exists() {
        // Somebody ended the process that forks before it did.
        answer = ask().map_err(fail)?;
    }
    match answer {
        None => {
            server.give_up();
            Err(StartError::Slow)
        }
        Some(answer) => match serde_json::from_slice(&answer) {
            Ok(Event::Started { pid }) => Ok(pid),
            Ok(Event::Ended(ExitRecord { outcome: Outcome::NotStarted { reason, is_missing }, .. })) => {
                Err(StartError::Refused { reason, is_missing })
            }
            Ok(_) | Err(_) => Err(StartError::Silent { last_words: last_words(dir) }),
        },
    }
}

/// Opens what a shim writes to when something goes wrong.
pub(crate) fn open_log(dir: &ContainerDir) -> io::Result<File> {
    File::options().append(true).create(true).open(dir.shim_log())
}

/// Reads until the other side closes; `None` if that takes too long.
fn read_answer(mut stdout: PipeReader) -> io::Result<Option<Vec<u8>>> {
    let deadline = Instant::now() + PATIENCE;
    let mut answer = Vec::new();
    loop {
        let left = deadline.saturating_duration_since(Instant::now());
        let timeout = PollTimeout::try_from(left).unwrap_or(PollTimeout::MAX);
        match poll(&mut [PollFd::new(stdout.as_fd(), PollFlags::POLLIN)], timeout) {
            Ok(0) if left.is_zero() => return Ok(None),
            Ok(0) | Err(nix::Error::EINTR) => continue,
            Ok(_) => {}
            Err(errno) => return Err(errno.into()),
        }
        let mut chunk = [0; 4096];
        match stdout.read(&mut chunk)? {
            0 => return Ok(Some(answer)),
            length if (answer.len() + length) as u64 <= ANSWER_MAX => {
                answer.extend_from_slice(&chunk[..length])
            }
            _ => return Err(io::Error::new(io::ErrorKind::InvalidData, "the shim's response is too long")),
        }
    }
}

/// What a shim wrote last, if anything.
pub(crate) fn last_words(dir: &ContainerDir) -> String {
    let log = fs::read(dir.shim_log()).unwrap_or_default();
    let text = String::from_utf8_lossy(&log);
    text.lines().map(str::trim).rfind(|line| !line.is_empty()).unwrap_or_default().chars().take(500).collect()
}
