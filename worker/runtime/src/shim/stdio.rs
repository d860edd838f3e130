//! Permissions of a container's standard streams.
//!
//! Opening `/dev/stdout` reopens the pipe or terminal through `/proc/self/fd`, which checks its owner and mode.

use super::os;
use nix::{
    errno::Errno,
    sys::stat::{Mode, fchmod, fstat, stat},
    unistd::{Uid, fchown},
};
use std::os::fd::AsFd;

/// A pipe has no path, so only processes that hold it, or may trace one that does, can use these permissions.
const PIPE_MODE: Mode = Mode::from_bits_truncate(0o666);
/// A terminal has a path in `/dev/pts`. Read permission would let every user in the container capture keystrokes.
const TERMINAL_MODE: Mode = Mode::from_bits_truncate(0o622);

/// Lets a process reopen a pipe, as `user` (a host UID) or after it has switched to another user.
pub(super) fn share_pipe(pipe: impl AsFd, user: u32) -> Result<(), String> {
    share(pipe, user, PIPE_MODE)
        .map_err(|errno| format!("cannot give user {user} access to the standard streams: {}", errno.desc()))
}

/// Lets `user` (a host UID) reopen the terminal of `master`, and other users reopen it for writing.
pub(super) fn share_terminal(master: impl AsFd, user: u32) -> Result<(), String> {
    let failed = |errno: Errno| format!("cannot give user {user} access to the terminal: {}", errno.desc());
    let terminal = match os::terminal_peer(master.as_fd()) {
        // An external runtime may emulate the terminal.
        Err(Errno::ENOTTY | Errno::EINVAL | Errno::EIO) => return Ok(()),
        opened => opened.map_err(failed)?,
    };
    let file_system = fstat(&terminal).map_err(failed)?.st_dev;
    // A terminal in the host's /dev/pts, as with gVisor, must stay closed to the host's users.
    if stat("/dev/pts").is_ok_and(|host| host.st_dev == file_system) {
        return Ok(());
    }
    share(terminal, user, TERMINAL_MODE).map_err(failed)
}

fn share(stream: impl AsFd, user: u32, mode: Mode) -> nix::Result<()> {
    fchown(&stream, Some(Uid::from_raw(user)), None)?;
    fchmod(&stream, mode)
}
