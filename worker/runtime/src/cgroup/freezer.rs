//! Freezes and thaws the processes of a cgroup.

use super::{CgroupError, Hierarchies, STEP, entry::write, is_gone, texts};
use std::{
    fs, io,
    path::{Path, PathBuf},
    thread,
    time::{Duration, Instant},
};
use worker_core::oci_spec::CgroupVersion;

/// How long processes may take to freeze. One in uninterruptible sleep delays it.
const FREEZE_TIMEOUT: Duration = Duration::from_secs(10);

/// The freezer's control file in one cgroup version, and the values that it takes.
struct Control {
    file: &'static str,
    frozen: &'static str,
    thawed: &'static str,
}

impl Hierarchies {
    /// Freezes a cgroup and its descendants, and waits until no process runs. After a failure it is thawed.
    pub(crate) fn freeze(&self, path: &Path) -> Result<(), CgroupError> {
        self.freeze_by(path, Instant::now() + FREEZE_TIMEOUT)
    }

    /// Like [`freeze`](Self::freeze), but fails at `deadline`.
    pub(crate) fn freeze_by(&self, path: &Path, deadline: Instant) -> Result<(), CgroupError> {
        let directory = self.freezer(path).ok_or(CgroupError::NoFreezer)?;
        let Control { file, frozen, .. } = self.control();
        let freeze = || -> io::Result<()> {
            loop {
                // With version 1, each write retries the processes that have not frozen yet.
                write(&directory.join(file), frozen)?;
                if self.has_frozen(&directory)? {
                    return Ok(());
                }
                if Instant::now() > deadline {
                    return Err(io::ErrorKind::TimedOut.into());
                }
                thread::sleep(STEP);
            }
        };
        freeze().map_err(|source| {
            // The first error is the one to report.
            let _ = self.thaw(path);
            CgroupError::Freeze { path: path.into(), source }
        })
    }

    /// Thaws a cgroup. One that does not exist counts as thawed.
    pub(crate) fn thaw(&self, path: &Path) -> Result<(), CgroupError> {
        let Some(directory) = self.freezer(path) else { return Ok(()) };
        match self.thaw_directory(&directory) {
            Err(source) if !is_gone(&source) => Err(CgroupError::Thaw { path: path.into(), source }),
            _ => Ok(()),
        }
    }

    /// Whether a cgroup is frozen or freezing.
    pub(crate) fn is_frozen(&self, path: &Path) -> bool {
        let Control { file, thawed, .. } = self.control();
        let state = self.freezer(path).and_then(|directory| fs::read_to_string(directory.join(file)).ok());
        state.is_some_and(|state| state.trim() != thawed)
    }

    /// Thaws the cgroup in a directory. Fails if its hierarchy has no freezer.
    pub(super) fn thaw_directory(&self, directory: &Path) -> io::Result<()> {
        let Control { file, thawed, .. } = self.control();
        write(&directory.join(file), thawed)
    }

    fn has_frozen(&self, directory: &Path) -> io::Result<bool> {
        let read = |file: &str| fs::read_to_string(directory.join(file));
        Ok(match self.version {
            CgroupVersion::V1 => read("freezer.state")?.trim() == "FROZEN",
            CgroupVersion::V2 => texts::counter(&read("cgroup.events")?, "frozen") == 1,
        })
    }

    fn freezer(&self, path: &Path) -> Option<PathBuf> {
        self.of("freezer").map(|hierarchy| hierarchy.folder(path))
    }

    fn control(&self) -> Control {
        match self.version {
            CgroupVersion::V1 => Control { file: "freezer.state", frozen: "FROZEN", thawed: "THAWED" },
            CgroupVersion::V2 => Control { file: "cgroup.freeze", frozen: "1", thawed: "0" },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{super::Hierarchy, *};

    #[test]
    fn version_2_freezes_through_the_cgroups_core_files() {
        let root = tempfile::tempdir().unwrap();
        let all = vec![Hierarchy { root: root.path().into(), words: Vec::new() }];
        let (cgroups, path) = (Hierarchies { version: CgroupVersion::V2, all }, Path::new("/web"));
        assert!(cgroups.thaw(path).is_ok() && cgroups.freeze(path).is_err() && !cgroups.is_frozen(path));
        let directory = root.path().join("web");
        fs::create_dir(&directory).unwrap();
        fs::write(directory.join("cgroup.freeze"), "0\n").unwrap();
        fs::write(directory.join("cgroup.events"), "populated 1\nfrozen 1\n").unwrap();
        cgroups.freeze(path).unwrap();
        assert!(cgroups.is_frozen(path));
        cgroups.thaw(path).unwrap();
        assert!(!cgroups.is_frozen(path));
    }
}
