//! The terminal of a container that has one: the runtime makes it, and gives the shim its other side.

use super::stdio;
use crate::{container_dir::ContainerDir, descriptors};
use std::{
    cell::OnceCell,
    fs::{self, File},
    io,
    os::unix::net::{UnixListener, UnixStream},
    path::PathBuf,
};

/// The name of the main process' socket in the container's folder, which is the shim's working directory.
pub(super) const SOCKET: &str = "terminal.sock";

/// A terminal that is to come.
pub(super) struct Terminal {
    listener: UnixListener,
    /// In the container's folder.
    name: String,
    path: PathBuf,
    /// Host UID of the process that uses the terminal.
    user: u32,
    master: OnceCell<File>,
}

impl Terminal {
    /// Makes the socket by which it comes, with a name that no other one has.
    pub fn await_in(container: &ContainerDir, name: impl Into<String>, user: u32) -> Result<Self, String> {
        let name = name.into();
        let listener = UnixListener::bind(&name)
            .map_err(|error| format!("cannot create the console socket: {error}"))?;
        Ok(Self { listener, path: container.path().join(&name), name, user, master: OnceCell::new() })
    }

    /// The socket's name in the container's folder.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The way to bring it.
    pub fn connect(&self) -> Result<UnixStream, String> {
        UnixStream::connect(&self.name)
            .map_err(|error| format!("cannot connect to the console socket: {error}"))
    }

    /// Receives the master, which the runtime must have sent already, and lets the process reopen its terminal.
    pub fn receive(&self) -> Result<(), String> {
        let master = self.accept()?;
        self.master.get_or_init(|| master);
        Ok(())
    }

    /// Returns the master, and receives it first if necessary.
    pub fn take(mut self) -> Result<File, String> {
        self.master.take().map_or_else(|| self.accept(), Ok)
    }

    fn accept(&self) -> Result<File, String> {
        let taken = || -> io::Result<Option<File>> {
            // Whoever did not bring it never will.
            self.listener.set_nonblocking(true)?;
            let (stream, _) = self.listener.accept()?;
            stream.set_nonblocking(true)?;
            let mut given = Vec::new();
            descriptors::receive(&stream, &mut [0; 64], &mut given)?;
            Ok(given.pop().map(File::from))
        };
        match taken() {
            Ok(Some(master)) => stdio::share_terminal(&master, self.user).map(|()| master),
            Ok(None) => Err("the container's terminal was not received".to_owned()),
            Err(error) => Err(format!("cannot receive the container's terminal: {error}")),
        }
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        // At worst it lies there until the container is removed.
        let _ = fs::remove_file(&self.path);
    }
}
