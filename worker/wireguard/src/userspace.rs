//! The daemon's side of the userspace process: starting, adopting, calling and stopping it.

use crate::{
    COMMAND, Error, State,
    protocol::{self, Request, Response, in_time},
};
use nix::{
    sys::signal::{Signal, kill},
    unistd::Pid,
};
use std::{
    env,
    fs::{self, File},
    io::{self, Read},
    os::fd::{AsRawFd, BorrowedFd},
    path::{Path, PathBuf},
    process::Stdio,
};
use tokio::{io::AsyncReadExt, net::UnixStream, process::Command};
use tracing::warn;

/// The maximum length of the process's output that is reported.
const OUTPUT_BYTES_MAX: u64 = 4 << 10;

/// The parameters of a userspace process.
#[derive(Debug, Clone, Copy)]
pub struct Launch<'a> {
    /// The binary, which is run as `PROGRAM wireguard ...`.
    pub program: &'a Path,
    /// The control socket, in an existing directory. The process also creates `SOCKET.log`.
    pub socket: &'a Path,
    /// The network namespace of the UDP socket.
    pub host: BorrowedFd<'a>,
    /// The network namespace that gets the link. The process does not keep it alive.
    pub underlay: BorrowedFd<'a>,
    /// The link's name.
    pub name: &'a str,
    /// The UDP port.
    pub port: u16,
}

/// A running process.
#[derive(Debug)]
pub(crate) struct Userspace {
    socket: PathBuf,
}

impl Userspace {
    pub(crate) async fn spawn(launch: Launch<'_>) -> Result<Self, Error> {
        if let Some(running) = Self::adopt(launch.socket).await? {
            running.stop().await?;
        }
        let process = Self::at(launch.socket)?;
        let output = in_time(process.start(launch)).await;
        let output = output.map_err(|source| Error::Spawn { program: launch.program.to_owned(), source })?;
        match process.state().await {
            Ok(_) => Ok(process),
            Err(error) => {
                process.remove_files()?;
                Err(if output.is_empty() { error } else { Error::Start(output) })
            }
        }
    }

    pub(crate) async fn adopt(socket: &Path) -> Result<Option<Self>, Error> {
        let process = Self::at(socket)?;
        match process.connect().await.map_err(|source| process.unreachable(source)) {
            Ok(_) => Ok(Some(process)),
            Err(error) if error.is_gone() => process.remove_files().map(|()| None),
            Err(error) => Err(error),
        }
    }

    pub(crate) async fn change(&self, request: &Request) -> Result<(), Error> {
        self.call(request).await.map(drop)
    }

    pub(crate) async fn state(&self) -> Result<State, Error> {
        let state = self.call(&Request::State).await?;
        state.ok_or_else(|| self.unreachable(io::Error::other("its response has no state")))
    }

    pub(crate) async fn stop(self) -> Result<(), Error> {
        match self.terminate().await.map_err(|source| self.unreachable(source)) {
            Err(error) if !error.is_gone() => Err(error),
            _ => self.remove_files(),
        }
    }

    fn at(socket: &Path) -> Result<Self, Error> {
        match std::path::absolute(socket) {
            Ok(socket) => Ok(Self { socket }),
            Err(source) => Err(Error::Control { socket: socket.to_owned(), source }),
        }
    }

    /// Runs the program, and returns its output once it closes stderr: it is ready then, or it has exited.
    async fn start(&self, launch: Launch<'_>) -> io::Result<String> {
        let mut child = Command::new(launch.program)
            .arg0("shoal")
            .args([COMMAND, launch.name, launch.port.to_string().as_str()])
            .arg(&self.socket)
            // The daemon's environment may have credentials.
            .env_clear()
            .envs(env::var_os("LD_LIBRARY_PATH").map(|path| ("LD_LIBRARY_PATH", path)))
            .stdin(launch.host.try_clone_to_owned()?)
            .stdout(launch.underlay.try_clone_to_owned()?)
            .stderr(Stdio::piped())
            .spawn()?;
        let stderr = child.stderr.take().expect("stderr is piped");
        // Reaps the process if it exits before the daemon.
        tokio::spawn(async move { child.wait().await });
        let mut output = Vec::new();
        stderr.take(OUTPUT_BYTES_MAX).read_to_end(&mut output).await?;
        Ok(printable(&output))
    }

    async fn call(&self, request: &Request) -> Result<Option<State>, Error> {
        let exchange = async {
            let mut stream = self.connect().await?;
            protocol::write(&mut stream, request).await?;
            protocol::read::<Response>(&mut stream).await
        };
        match in_time(exchange).await.map_err(|source| self.unreachable(source))? {
            Response::Done => Ok(None),
            Response::State(state) => Ok(Some(state)),
            Response::PortFixed { present, wanted } => Err(Error::PortFixed { present, wanted }),
            Response::Rejected(reason) => Err(Error::Rejected(printable(reason.as_bytes()))),
        }
    }

    /// Asks the process to exit, and kills it if it hangs.
    async fn terminate(&self) -> io::Result<()> {
        let mut stream = self.connect().await?;
        protocol::write(&mut stream, &Request::Stop).await?;
        let mut byte = [0u8];
        match in_time(stream.read(&mut byte)).await {
            Err(error) if error.kind() == io::ErrorKind::TimedOut => {
                // The open connection shows that the PID is still its own. It is zero for a process in another PID namespace.
                let pid = stream.peer_cred()?.pid().filter(|&pid| pid > 0).ok_or(error)?;
                warn!(pid, "the userspace WireGuard process does not stop; killing it");
                kill(Pid::from_raw(pid), Signal::SIGKILL)?;
                in_time(stream.read(&mut byte)).await.map(drop)
            }
            result => result.map(drop),
        }
    }

    async fn connect(&self) -> io::Result<UnixStream> {
        let (directory, name) = protocol::split(&self.socket)?;
        let directory = File::open(directory)?;
        let short = PathBuf::from(format!("/proc/self/fd/{}", directory.as_raw_fd())).join(name);
        UnixStream::connect(short).await
    }

    /// Removes the files of a process that has exited, which has no privileges to do so, and logs the reason that it left.
    fn remove_files(&self) -> Result<(), Error> {
        let log = protocol::log_path(&self.socket);
        let mut output = Vec::new();
        if File::open(&log)
            .and_then(|file| file.take(OUTPUT_BYTES_MAX).read_to_end(&mut output))
            .is_ok_and(|bytes| bytes > 0)
        {
            warn!(reason = %printable(&output), "the userspace WireGuard process exited");
        }
        for path in [log, self.socket.clone()] {
            match fs::remove_file(&path) {
                Err(source) if source.kind() != io::ErrorKind::NotFound => {
                    return Err(Error::Remove { path, source });
                }
                _ => {}
            }
        }
        Ok(())
    }

    fn unreachable(&self, source: io::Error) -> Error {
        Error::Control { socket: self.socket.clone(), source }
    }
}

/// Returns the process's output as one line without control characters.
fn printable(output: &[u8]) -> String {
    String::from_utf8_lossy(output).trim().replace(char::is_control, " ")
}
