//! The first process of a container that is to have an init of its own.
//!
//! It is the process that libcontainer has made ready to run the container's program. Instead of becoming the program it
//! begins it as a child and stays, which needs no file in the image. It hands on every signal, collects processes that lost
//! their parents, and ends as the program did.

use super::{apparmor::ProfileChange, os};
use nix::{
    errno::Errno,
    sys::{
        prctl,
        signal::{SigSet, Signal},
        signalfd::{SfdFlags, SignalFd},
    },
    unistd::{ForkResult, Pid, getpgrp, setpgid, tcsetpgrp},
};
use oci_spec::runtime::Spec;
use std::{ffi::CStr, io};

/// What it is called in a list of processes.
const NAME: &CStr = c"shoal-init";
/// What shells say of a program that could not be run.
const NOT_RUN: i32 = 127;

/// Forks, and returns in the child, which execs the program. The parent becomes the init, and returns only an error.
pub(super) fn fork_program(spec: &Spec) -> Result<(), String> {
    let failed = |errno: Errno| format!("cannot start the command under init: {}", errno.desc());
    // Before the fork, so that the program cannot mount something else on /proc first.
    let profile_change = ProfileChange::prepare(spec)?;
    // Before the fork, so that no signal is lost or kills the init.
    SigSet::all().thread_block().map_err(failed)?;
    match os::divide().map_err(failed)? {
        ForkResult::Parent { child } => {
            // After the fork: a confined child would be denied the profile change that is pending for its exec.
            profile_change.map_or(Ok(()), ProfileChange::apply)?;
            os::end(serve(child).unwrap_or(NOT_RUN))
        }
        ForkResult::Child => {
            // A separate process group, so that terminal signals reach the program only once.
            setpgid(Pid::from_raw(0), Pid::from_raw(0)).map_err(failed)?;
            // Fails if there is no terminal.
            let _ = tcsetpgrp(io::stdin(), getpgrp());
            SigSet::all().thread_unblock().map_err(failed)
        }
    }
}

/// Looks after the program until it has ended, and says its exit code.
fn serve(program: Pid) -> Result<i32, Errno> {
    // What libcontainer had open is the node's, and an exec would have closed it.
    os::close_all_but_streams()?;
    prctl::set_name(NAME)?;
    os::forget_arguments(NAME);
    // As after an exec: people write to /proc/1/fd/1 to reach the log.
    prctl::set_dumpable(true)?;
    let signals = SignalFd::with_flags(&SigSet::all(), SfdFlags::SFD_CLOEXEC)?;
    loop {
        while let Some((ended, code)) = os::collect_child() {
            if ended == program {
                return Ok(code);
            }
        }
        let Ok(Some(signal)) = signals.read_signal() else { continue };
        let number = i32::try_from(signal.ssi_signo).unwrap_or_default();
        if number != Signal::SIGCHLD as i32 {
            // It may have ended just now, which the next round finds.
            let _ = os::send_signal(program, number);
        }
    }
}
