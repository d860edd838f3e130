//! The daemon's side: starts, calls, replaces and stops the process.

use crate::{
    COMMAND,
    control::{self, CONTROL_SOCKET, Directory, RELAY_SOCKET, Request, UNCLOSED},
    tools::{cannot, if_found},
};
use nix::{
    sys::{
        signal::{Signal, kill},
        socket::{ControlMessage, MsgFlags, UnixAddr, getsockopt, sendmsg, sockopt::PeerCredentials},
    },
    unistd::Pid,
};
use pki::{Credentials, Material};
use replication_core::messages::{Assignment, NodeReport};
use std::{
    env,
    ffi::OsString,
    fs,
    io::{self, IoSlice},
    os::{
        fd::{AsFd, AsRawFd},
        unix::{ffi::OsStringExt, fs::MetadataExt, net},
    },
    path::{Path, PathBuf},
    process::Stdio,
    thread,
    time::{Duration, Instant},
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpStream, UnixStream},
    process::Command,
    time::{sleep, timeout},
};
use tracing::{debug, info};

const START_TIMEOUT: Duration = Duration::from_secs(20);
const STOP_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Calls a node's process, and starts it if necessary.
#[derive(Debug, Clone)]
pub struct Client {
    program: PathBuf,
    data_dir: PathBuf,
    run_dir: PathBuf,
}

impl Client {
    /// Returns the client of a daemon's process, which runs `program`.
    pub fn new(program: PathBuf, data_dir: PathBuf, run_dir: PathBuf) -> Self {
        Self { program, data_dir, run_dir }
    }

    /// Passes on a response of the leader. It first replaces a process of another binary, because writes resume only with a leader.
    pub async fn assign(&self, credentials: &Credentials, assignments: Vec<Assignment>) -> io::Result<()> {
        let run_dir = self.run_dir.clone();
        credentials.set_relay_handler(Box::new(move |socket| {
            if let Err(error) = pass(&run_dir, &socket) {
                debug!(%error, "cannot pass a connection to the replicator");
            }
        }));
        let mut stream = self.connect().await?;
        let pid = pid_of(&stream)?;
        if self.is_outdated(pid) {
            info!("replacing the replicator with the current binary");
            kill(pid, Signal::SIGKILL)?;
            let _ = timeout(START_TIMEOUT, stream.read_u8()).await;
            stream = self.connect().await?;
        }
        let Material { cert_pem, key_pem, root_pem } = credentials.material();
        call(stream, &Request::Assign { cert_pem, key_pem, root_pem, assignments }).await.map(drop)
    }

    /// Returns the node's report once it differs from `known`. Cancel safe.
    pub async fn report(&self, known: Option<&NodeReport>) -> io::Result<NodeReport> {
        let known = known.map(|known| NodeReport { unsupported: None, groups: known.groups.clone() });
        call(self.connect().await?, &Request::Report { known }).await
    }

    fn is_outdated(&self, pid: Pid) -> bool {
        let identity = |path: &Path| fs::metadata(path).map(|found| (found.dev(), found.ino())).ok();
        let running = identity(Path::new(&format!("/proc/{pid}/exe")));
        running.zip(identity(&self.program)).is_some_and(|(running, current)| running != current)
    }

    async fn connect(&self) -> io::Result<UnixStream> {
        let directory = Directory::create(&self.run_dir)?;
        let (deadline, mut process) = (Instant::now() + START_TIMEOUT, None);
        loop {
            // Of processes that start at the same time, all but one exit.
            let has_exited = process.as_ref().is_some_and(tokio::task::JoinHandle::is_finished);
            match UnixStream::connect(directory.join(CONTROL_SOCKET)).await {
                Err(_) if process.is_none() => {
                    let mut child = self.command().spawn().map_err(cannot("start the replicator"))?;
                    process = Some(tokio::spawn(async move { child.wait().await }));
                }
                Err(_) if !has_exited && Instant::now() < deadline => sleep(POLL_INTERVAL).await,
                result => return result.map_err(cannot("reach the replicator")),
            }
        }
    }

    fn command(&self) -> Command {
        let mut command = Command::new(&self.program);
        command.arg0("shoal").args([COMMAND, "run"]).args([&self.data_dir, &self.run_dir]);
        // The daemon's environment may have credentials.
        command
            .env_clear()
            .envs(env::vars_os().filter(|(name, _)| name == "PATH" || name == "LD_LIBRARY_PATH"));
        command.stdin(Stdio::null()).stdout(Stdio::null());
        command
    }
}

/// Kills the remaining users of a node's devices, detaches those, and ends the process. Blocks, and succeeds if none runs.
pub fn stop(run_dir: &Path) -> io::Result<()> {
    let Some(directory) = if_found(Directory::open(run_dir))? else { return Ok(()) };
    let Some(data_dir) = if_found(fs::read(directory.join(UNCLOSED)))? else { return Ok(()) };
    if net::UnixStream::connect(directory.join(CONTROL_SOCKET)).is_err() {
        // A process that has crashed has left its devices frozen.
        let client =
            Client::new("/proc/self/exe".into(), OsString::from_vec(data_dir).into(), run_dir.to_owned());
        let mut successor = client.command().into_std().spawn()?;
        thread::spawn(move || successor.wait());
    }
    let (deadline, mut is_signaled) = (Instant::now() + STOP_TIMEOUT, false);
    while directory.join(UNCLOSED).exists() {
        if Instant::now() >= deadline {
            let message = "a replicated volume is still in use: end the processes that have its files open";
            return Err(io::Error::new(io::ErrorKind::TimedOut, message));
        }
        if !is_signaled && let Ok(stream) = net::UnixStream::connect(directory.join(CONTROL_SOCKET)) {
            is_signaled = kill(pid_of(&stream)?, Signal::SIGTERM).is_ok();
        }
        thread::sleep(POLL_INTERVAL);
    }
    Ok(())
}

async fn call(mut stream: UnixStream, request: &Request) -> io::Result<NodeReport> {
    stream.write_all(&control::line(request)?).await.map_err(cannot("call the replicator"))?;
    control::read(&mut stream).await.map_err(cannot("read the replicator's response"))
}

fn pid_of(stream: &impl AsFd) -> io::Result<Pid> {
    match getsockopt(stream, PeerCredentials)?.pid() {
        0 => Err(io::Error::other("the replicator runs in another PID namespace")),
        pid => Ok(Pid::from_raw(pid)),
    }
}

fn pass(run_dir: &Path, socket: &TcpStream) -> io::Result<()> {
    let (directory, sender) = (Directory::open(run_dir)?, net::UnixDatagram::unbound()?);
    let (to, descriptors) = (UnixAddr::new(&directory.join(RELAY_SOCKET))?, [socket.as_raw_fd()]);
    let rights = [ControlMessage::ScmRights(&descriptors)];
    sendmsg(sender.as_raw_fd(), &[IoSlice::new(&[0])], &rights, MsgFlags::MSG_DONTWAIT, Some(&to))?;
    Ok(())
}
