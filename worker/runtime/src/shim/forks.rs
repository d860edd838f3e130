//! The process that the daemon asks for others: it forks, and its children see to one container each.

use super::os;
use crate::{
    cgroup::Hierarchies,
    container_dir::ContainerDir,
    fork_server::{self, Errand, READY},
};
use nix::{
    errno::Errno,
    unistd::{ForkResult, dup2_stderr, dup2_stdin, dup2_stdout},
};
use proto::error_chain::compact_chain;
use std::{
    fs::File,
    io::{self, Write},
    os::{
        fd::{AsFd, OwnedFd},
        unix::net::UnixStream,
    },
};

/// Forks for whoever asks by standard input. Returns in each child, and when there is nobody any more who could ask.
///
/// What is the same for all of them is found out once.
pub(super) fn serve() -> io::Result<Option<(Errand, ContainerDir, Hierarchies)>> {
    os::stand_alone()?;
    let cgroups = Hierarchies::detect().map_err(|error| io::Error::other(compact_chain(&error)))?;
    let socket = UnixStream::from(io::stdin().as_fd().try_clone_to_owned()?);
    (&socket).write_all(&[READY])?;
    while let Some((request, given)) = fork_server::next(&socket)? {
        let Some((errand, container)) = Errand::requested(&request) else { continue };
        let Ok(streams) = <[OwnedFd; 3]>::try_from(given) else { continue };
        match os::divide() {
            Ok(ForkResult::Parent { .. }) => {}
            Ok(ForkResult::Child) => {
                drop(socket);
                begin(&container, &streams)?;
                return Ok(Some((errand, container, cgroups)));
            }
            // The daemon looks there when nobody answers.
            Err(errno) => {
                let [.., stderr] = streams;
                let _ = writeln!(File::from(stderr), "cannot create a process: {}", errno.desc());
            }
        }
    }
    Ok(None)
}

/// Becomes a process like one that was run for its container alone.
fn begin(container: &ContainerDir, [stdin, stdout, stderr]: &[OwnedFd; 3]) -> Result<(), Errno> {
    dup2_stdin(stdin)?;
    dup2_stdout(stdout)?;
    dup2_stderr(stderr)?;
    os::stand_alone_in_turn(container.path())
}
