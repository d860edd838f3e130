//! The file with the daemon's process number: it keeps a second daemon from starting beside the first.

use std::{
    fs, io,
    path::{Path, PathBuf},
    process,
};

/// Says why a daemon can't have its file.
#[derive(Debug, thiserror::Error)]
pub enum PidFileError {
    /// It belongs to another one.
    #[error(
        "process {pid} from PID file `{path}` is still running: stop it, or give this daemon its own --pidfile, --data-root, --exec-root and --host. Remove the file if that process is not a Docker daemon"
    )]
    Running {
        /// Its number.
        pid: u32,
        /// The file.
        path: PathBuf,
    },
    /// It can't be written.
    #[error("cannot write PID file `{path}`")]
    Write {
        /// The file.
        path: PathBuf,
        /// Why.
        #[source]
        source: io::Error,
    },
}

/// A file of this process, removed at its end.
#[derive(Debug)]
pub struct PidFile(PathBuf);

impl PidFile {
    /// Writes the file, unless the process in it runs.
    pub fn take(path: PathBuf) -> Result<Self, PidFileError> {
        // After a start in a new container the number may be the same.
        if let Some(pid) =
            named(&path).filter(|pid| *pid != process::id() && Path::new(&format!("/proc/{pid}")).exists())
        {
            return Err(PidFileError::Running { pid, path });
        }
        let written = path.parent().map_or(Ok(()), fs::create_dir_all);
        match written.and_then(|()| fs::write(&path, process::id().to_string())) {
            Ok(()) => Ok(Self(path)),
            Err(source) => Err(PidFileError::Write { path, source }),
        }
    }
}

impl Drop for PidFile {
    fn drop(&mut self) {
        if named(&self.0) == Some(process::id()) {
            // One that stays names no process that runs.
            let _ = fs::remove_file(&self.0);
        }
    }
}

fn named(path: &Path) -> Option<u32> {
    fs::read_to_string(path).ok()?.trim().parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_taken_over_only_from_a_process_that_has_ended() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("run/d.pid");
        drop(PidFile::take(path.clone()).unwrap());
        assert!(!path.exists());
        let mut other = process::Command::new("sleep").arg("1000").spawn().unwrap();
        fs::write(&path, other.id().to_string()).unwrap();
        let refused = PidFile::take(path.clone()).unwrap_err().to_string();
        other.kill().and_then(|()| other.wait()).unwrap();
        assert!(refused.contains(&other.id().to_string()) && refused.contains("--pidfile"), "{refused}");
        let taken = PidFile::take(path.clone()).unwrap();
        assert_eq!(named(&path), Some(process::id()));
        fs::write(&path, "1").unwrap();
        drop(taken);
        assert!(path.exists(), "it was another's by then");
    }
}
