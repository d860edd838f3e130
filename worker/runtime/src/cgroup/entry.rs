//! Makes the cgroup of a container, and opens a way into it that nobody has to wait for.
//!
//! When a process is moved from one cgroup to another, the kernel waits until every processor has been seen outside of a fork,
//! which takes 5 to 15 ms. It does not have to where a process of one thread moves itself, which version 1 allows, and where a
//! process is born in its cgroup, as with version 2.

use super::{CgroupError, Hierarchies, Hierarchy, device_filter, is_gone, texts};
use oci_spec::runtime::LinuxResources;
use std::{
    fs::{self, File},
    io::{self, Write},
    os::fd::{AsFd, BorrowedFd},
    path::{Path, PathBuf},
};
use worker_core::oci_spec::{
    CgroupVersion,
    cgroup_files::{self, Setting},
};

/// A way into a cgroup.
pub(crate) enum Entry {
    /// The lists of threads in each hierarchy.
    Lists(Vec<File>),
    /// The folder that processes are born in.
    Birthplace(File),
}

impl Entry {
    /// Where a process has to be born.
    pub fn birthplace(&self) -> Option<BorrowedFd<'_>> {
        match self {
            Self::Lists(_) => None,
            Self::Birthplace(folder) => Some(folder.as_fd()),
        }
    }

    /// Takes the calling process in, which must have one thread, unless it was born there.
    pub fn enter(&self) -> io::Result<()> {
        match self {
            Self::Lists(lists) => lists.iter().try_for_each(|mut list| list.write_all(b"0")),
            Self::Birthplace(_) => Ok(()),
        }
    }
}

impl Hierarchies {
    /// Makes a cgroup with its limits.
    pub(crate) fn make(&self, path: &Path, resources: &LinuxResources) -> Result<Entry, CgroupError> {
        for one in self.of_containers() {
            let folder = one.folder(path);
            one.make(&folder).map_err(|source| CgroupError::Make { path: folder, source })?;
        }
        for setting in cgroup_files::settings(resources, self.version) {
            self.set(path, setting)?;
        }
        if let (CgroupVersion::V2, Some(one)) = (self.version, self.all.first()) {
            let rules = resources.devices().as_deref().unwrap_or_default();
            device_filter::attach(&one.folder(path), rules)?;
        }
        self.entry(path)
    }

    /// Changes the limits of an existing cgroup. After an error, some may have changed.
    pub(crate) fn update(&self, path: &Path, resources: &LinuxResources) -> Result<(), CgroupError> {
        // Some values bound each other, such as the memory and swap limits of version 1. Which one must change first depends on
        // the direction, so a rejected one is retried after the others.
        let mut rejected = cgroup_files::settings(resources, self.version);
        rejected.retain(|setting| self.set(path, setting.clone()).is_err());
        rejected.into_iter().try_for_each(|setting| self.set(path, setting))
    }

    /// Opens the cgroup for an exec process of the container whose cgroup is `path` and whose main process is `main`.
    ///
    /// A v2 cgroup that enables controllers for its children, as systemd and dockerd do, cannot contain processes. The exec
    /// process then joins the cgroup of the main process.
    pub(crate) fn exec_entry(&self, path: &Path, main: u32) -> Result<Entry, CgroupError> {
        let (CgroupVersion::V2, Some(unified)) = (self.version, self.all.first()) else {
            return self.entry(path);
        };
        let read =
            |path: PathBuf| fs::read_to_string(&path).map_err(|source| CgroupError::Read { path, source });
        if read(unified.folder(path).join("cgroup.subtree_control"))?.trim().is_empty() {
            return self.entry(path);
        }
        let cgroups = read(format!("/proc/{main}/cgroup").into())?;
        // A cgroup outside the container's would lift its limits.
        self.entry(texts::unified_path(&cgroups).filter(|nested| nested.starts_with(path)).unwrap_or(path))
    }

    /// Opens an existing cgroup.
    fn entry(&self, path: &Path) -> Result<Entry, CgroupError> {
        if let (CgroupVersion::V2, Some(one)) = (self.version, self.all.first()) {
            let folder = one.folder(path);
            let opened = File::open(&folder).map(Entry::Birthplace);
            return opened.map_err(|source| CgroupError::Read { path: folder, source });
        }
        let mut lists = Vec::new();
        for one in self.of_containers() {
            let list = one.folder(path).join("tasks");
            match File::options().write(true).open(&list) {
                Ok(list) => lists.push(list),
                // A container that an older version started is not in each hierarchy.
                Err(error) if is_gone(&error) => {}
                Err(source) => return Err(CgroupError::Read { path: list, source }),
            }
        }
        Ok(Entry::Lists(lists))
    }

    fn set(&self, path: &Path, setting: Setting) -> Result<(), CgroupError> {
        let Setting { controller, file, value, is_wish } = setting;
        let file = self.of(controller).map(|one| one.folder(path).join(file));
        let written = file.as_deref().map_or(Err(io::ErrorKind::NotFound.into()), |file| write(file, &value));
        match (written, file) {
            (Ok(()), _) => Ok(()),
            (Err(source), Some(path))
                if path.ends_with("cpu.rt_runtime_us") && source.kind() == io::ErrorKind::InvalidInput =>
            {
                Err(CgroupError::RealtimeBudget { parent: path.ancestors().nth(2).unwrap_or(&path).into() })
            }
            (Err(source), Some(path)) if source.kind() != io::ErrorKind::NotFound => {
                Err(CgroupError::Limit { path, value, source })
            }
            (Err(_), _) if is_wish => Ok(()),
            (Err(_), _) => Err(CgroupError::Controller { controller }),
        }
    }
}

impl Hierarchy {
    /// Makes a folder, and those above it where they are missing.
    fn make(&self, folder: &Path) -> io::Result<()> {
        let above = folder.parent().filter(|above| above.starts_with(&self.root));
        let made = match (fs::create_dir(folder), above) {
            (Err(error), Some(above)) if error.kind() == io::ErrorKind::NotFound => {
                self.make(above)?;
                if self.has("cpuset") {
                    // What is made in it has its processors from the start on.
                    write(&above.join("cgroup.clone_children"), "1")?;
                }
                fs::create_dir(folder)
            }
            (made, _) => made,
        };
        match made {
            // Another container that starts was first.
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            made => made?,
        }
        if self.has("cpuset") {
            ["cpuset.cpus", "cpuset.mems"]
                .iter()
                .try_for_each(|file| self.inherit(folder, file).map(drop))?;
        }
        if self.words.is_empty() {
            above.map_or(Ok(()), hand_down)?;
        }
        Ok(())
    }

    /// Gives a folder what the one above it has, if it has nothing, and says what it has.
    fn inherit(&self, folder: &Path, file: &str) -> io::Result<String> {
        let own = fs::read_to_string(folder.join(file))?;
        match folder.parent() {
            Some(above) if own.trim().is_empty() && folder != self.root => {
                let given = self.inherit(above, file)?;
                write(&folder.join(file), given.trim()).map(|()| given)
            }
            _ => Ok(own),
        }
    }
}

/// Has the cgroups in a folder of version 2 use all controllers that it has itself.
fn hand_down(folder: &Path) -> io::Result<()> {
    let has = fs::read_to_string(folder.join("cgroup.controllers"))?;
    let gives = fs::read_to_string(folder.join("cgroup.subtree_control"))?;
    for missing in has.split_whitespace().filter(|one| !gives.split_whitespace().any(|other| other == *one)) {
        // Without it a limit that needs it is refused.
        let _ = write(&folder.join("cgroup.subtree_control"), &format!("+{missing}"));
    }
    Ok(())
}

/// Writes to a file that the kernel has made. Where it has not, no other one could be.
pub(super) fn write(file: &Path, text: &str) -> io::Result<()> {
    File::options().write(true).open(file)?.write_all(text.as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn with_version_2_a_new_cgroup_gets_the_controllers_of_the_one_above() {
        let root = tempfile::tempdir().unwrap();
        let hierarchy = Hierarchy { root: root.path().into(), words: Vec::new() };
        let given = root.path().join("cgroup.subtree_control");
        fs::write(root.path().join("cgroup.controllers"), "cpu memory\n").unwrap();
        fs::write(&given, "cpu\n").unwrap();
        hierarchy.make(&root.path().join("web")).unwrap();
        assert_eq!(fs::read_to_string(given).unwrap(), "+memory");
    }

    #[test]
    fn a_limit_of_version_2_is_in_its_file_or_refused_by_its_controller_unless_it_is_a_wish() {
        let root = tempfile::tempdir().unwrap();
        let all = vec![Hierarchy { root: root.path().into(), words: Vec::new() }];
        let cgroups = Hierarchies { version: CgroupVersion::V2, all };
        // The kernel makes the files with the folder.
        let folder = root.path().join("web");
        fs::create_dir(&folder).unwrap();
        for file in ["memory.swap.max", "io.max"] {
            fs::write(folder.join(file), "").unwrap();
        }
        let set = |controller, file, value: &str, is_wish| {
            cgroups.set(Path::new("/web"), Setting { controller, file, value: value.into(), is_wish })
        };
        for (controller, file, value) in
            [("memory", "memory.swap.max", "4096"), ("io", "io.max", "8:16 wiops=100")]
        {
            set(controller, file, value, false).unwrap();
            assert_eq!(fs::read_to_string(folder.join(file)).unwrap(), value);
        }
        let refused = set("pids", "pids.max", "50", false);
        assert!(matches!(refused, Err(CgroupError::Controller { controller: "pids" })), "{refused:?}");
        set("io", "io.weight", "100", true).unwrap();
        assert!(!folder.join("io.weight").exists());
    }
}
