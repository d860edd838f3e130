//! A process, told apart from a later one with the same number.

use procfs::process::Process;
use std::{fmt, fs, io, os::unix::fs::MetadataExt, path::Path, str::FromStr};

/// A process by number and the moment it began.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ProcessId {
    /// Its number.
    pub pid: i32,
    /// When it began, in clock ticks after the machine did (proc(5), `starttime`).
    began: u64,
}

impl ProcessId {
    /// The calling process.
    pub fn own() -> io::Result<Self> {
        let pid = i32::try_from(std::process::id()).map_err(io::Error::other)?;
        Ok(Self { pid, began: began(pid)? })
    }

    /// Whether it still runs, and in this folder: after a restart of the machine another process may have begun at the same
    /// moment and have its number. A process that ended and was not collected yet does not run.
    pub fn runs_in(self, folder: &Path) -> bool {
        let place = |path: &Path| fs::metadata(path).ok().map(|found| (found.dev(), found.ino()));
        let there = place(Path::new(&format!("/proc/{}/cwd", self.pid)));
        there.is_some() && there == place(folder) && began(self.pid).is_ok_and(|began| began == self.began)
    }
}

fn began(pid: i32) -> io::Result<u64> {
    let stat = Process::new(pid).and_then(|process| process.stat()).map_err(io::Error::other)?;
    if matches!(stat.state, 'Z' | 'X') { Err(io::ErrorKind::NotFound.into()) } else { Ok(stat.starttime) }
}

impl fmt::Display for ProcessId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.pid, self.began)
    }
}

/// Says that a text names no process.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("expected a process ID and start time")]
pub(crate) struct ProcessIdError;

impl FromStr for ProcessId {
    type Err = ProcessIdError;

    fn from_str(text: &str) -> Result<Self, ProcessIdError> {
        let (pid, began) = text.trim().split_once(' ').ok_or(ProcessIdError)?;
        let pid = pid.parse().ok().filter(|pid| *pid > 0).ok_or(ProcessIdError)?;
        Ok(Self { pid, began: began.parse().map_err(|_| ProcessIdError)? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::env;

    #[test]
    fn a_process_is_known_again_and_a_later_one_is_not_taken_for_it() {
        let own = ProcessId::own().unwrap();
        let read: ProcessId = own.to_string().parse().unwrap();
        let here = env::current_dir().unwrap();
        assert!(read.runs_in(&here));
        assert!(!ProcessId { began: own.began + 1, ..own }.runs_in(&here));
        assert!(!read.runs_in(Path::new("/proc")), "it is one of another start of the machine");
    }

    #[test]
    fn a_damaged_file_names_no_process() {
        for text in ["", "12", "x 1", "-1 5", "0 5"] {
            assert_eq!(text.parse::<ProcessId>(), Err(ProcessIdError), "{text}");
        }
    }
}
