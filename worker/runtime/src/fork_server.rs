//! Begins the processes of containers without running a program for each.
//!
//! Running the daemon's program takes longer than all the rest of a start: it is large, and would be run twice, to be sealed.
//! So one process of one thread runs it, is asked over a socket, and forks; see [`crate::shim`]. What it has read and
//! linked its children share. It ends with the daemon, they do not, and if it ends before, another one is begun.

use crate::{container_dir::ContainerDir, descriptors, spawn::SUBCOMMAND};
use rustix::net::{AddressFamily, SocketFlags, SocketType, socketpair};
use std::{
    ffi::OsStr,
    io::{self, Read},
    os::{
        fd::{BorrowedFd, OwnedFd},
        unix::{ffi::OsStrExt, net::UnixStream},
    },
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    sync::{Mutex, PoisonError},
    time::Duration,
};

/// What the fork server says when it is ready.
pub(crate) const READY: u8 = b'r';
/// How long it may take to begin, and to take a request.
const PATIENCE: Duration = Duration::from_secs(30);
/// No request is longer: a path and a letter.
pub(crate) const REQUEST_MAX: usize = 4097;

/// What a process is begun for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Errand {
    /// To start a container and to be its parent.
    Supervise,
    /// To run one more program in a container.
    Exec,
}

impl Errand {
    fn letter(self) -> u8 {
        match self {
            Self::Supervise => b's',
            Self::Exec => b'e',
        }
    }

    /// What is asked with the container's folder.
    pub fn request(self, container: &ContainerDir) -> Vec<u8> {
        [&[self.letter()][..], container.path().as_os_str().as_bytes()].concat()
    }

    /// What was asked.
    pub fn requested(request: &[u8]) -> Option<(Self, ContainerDir)> {
        let (letter, folder) = request.split_first()?;
        let errand = [Self::Supervise, Self::Exec].into_iter().find(|errand| errand.letter() == *letter)?;
        Some((errand, ContainerDir::at(OsStr::from_bytes(folder))))
    }
}

/// The way to the process that forks.
pub(crate) struct ForkServer {
    program: PathBuf,
    running: Mutex<Option<Running>>,
}

struct Running {
    /// Keeps messages apart, so that threads need not take turns.
    socket: Option<UnixStream>,
    process: Child,
}

impl ForkServer {
    /// Takes the program whose hidden command it is. Nothing runs yet.
    pub fn new(program: PathBuf) -> Self {
        Self { program, running: Mutex::new(None) }
    }

    /// The program.
    pub fn program(&self) -> &Path {
        &self.program
    }

    /// Has another process do this from now on: this one may hang. What it has begun goes on.
    pub fn give_up(&self) {
        *self.running.lock().unwrap_or_else(PoisonError::into_inner) = None;
    }

    /// Has a process begun, with these as standard input, output and error.
    pub fn fork(
        &self,
        errand: Errand,
        container: &ContainerDir,
        streams: [BorrowedFd<'_>; 3],
    ) -> io::Result<()> {
        let request = errand.request(container);
        let mut running = self.running.lock().unwrap_or_else(PoisonError::into_inner);
        if running.as_ref().is_some_and(|server| server.ask(&request, &streams).is_ok()) {
            return Ok(());
        }
        // None was needed yet, or somebody ended it.
        *running = None;
        running.insert(Running::begin(&self.program)?).ask(&request, &streams)
    }
}

impl Running {
    fn begin(program: &Path) -> io::Result<Self> {
        let (ours, theirs) =
            socketpair(AddressFamily::UNIX, SocketType::SEQPACKET, SocketFlags::CLOEXEC, None)?;
        let process = Command::new(program)
            .arg(SUBCOMMAND)
            // Nothing of the daemon's environment concerns a container; LISTEN_FDS would even hand on the daemon's sockets.
            .env_clear()
            .stdin(theirs)
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .spawn()?;
        let socket = UnixStream::from(ours);
        socket.set_read_timeout(Some(PATIENCE))?;
        socket.set_write_timeout(Some(PATIENCE))?;
        // From here on it is ended if something fails.
        let mut server = Self { socket: None, process };
        let mut word = [0];
        if descriptors::receive(&socket, &mut word, &mut Vec::new())? == 1 && word[0] == READY {
            server.socket = Some(socket);
            return Ok(server);
        }
        let mut said = String::new();
        if let Some(mut stderr) = server.process.stderr.take() {
            stderr.read_to_string(&mut said)?;
        }
        let ended = server.process.wait()?;
        Err(io::Error::other(format!("{}; it exited with {ended}", said.trim())))
    }

    fn ask(&self, request: &[u8], streams: &[BorrowedFd<'_>]) -> io::Result<()> {
        let socket = self.socket.as_ref().ok_or(io::ErrorKind::NotConnected)?;
        descriptors::send(socket, request, streams)
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        // It ends when nobody can ask any more, unless it hangs.
        self.socket = None;
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// Reads a request and what comes along; nothing is the daemon's end.
pub(crate) fn next(socket: &UnixStream) -> io::Result<Option<(Vec<u8>, Vec<OwnedFd>)>> {
    let (mut chunk, mut given) = ([0; REQUEST_MAX], Vec::new());
    let length = descriptors::receive(socket, &mut chunk, &mut given)?;
    Ok((length > 0).then(|| (chunk[..length].to_vec(), given)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{fs::File, os::fd::AsFd};

    #[test]
    fn a_request_says_what_for_and_where() {
        let container = ContainerDir::at("/a/b c");
        for errand in [Errand::Supervise, Errand::Exec] {
            let request = errand.request(&container);
            assert_eq!(Errand::requested(&request), Some((errand, container.clone())));
        }
        assert_eq!(Errand::requested(b"x/a"), None);
        assert_eq!(Errand::requested(b""), None);
    }

    #[test]
    fn a_program_that_is_not_one_is_told_in_its_own_words() {
        let server = ForkServer::new("/bin/false".into());
        let null = File::open("/dev/null").unwrap();
        let error = server.fork(Errand::Exec, &ContainerDir::at("/x"), [null.as_fd(); 3]).unwrap_err();
        assert!(error.to_string().contains("exit status: 1"), "{error}");
    }
}
