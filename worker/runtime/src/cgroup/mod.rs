//! The cgroups of containers: where they are, how they are made, ending what runs in them, removing them.

pub mod device_filter;
mod entry;
mod error;
mod freezer;
mod texts;
mod usage;

use crate::mountinfo;
pub(crate) use entry::Entry;
pub use error::CgroupError;
use nix::{
    errno::Errno,
    sys::{
        signal::{Signal, kill},
        statfs::{CGROUP2_SUPER_MAGIC, statfs},
    },
    unistd::Pid,
};
use std::{
    fs, io,
    path::{Path, PathBuf},
    thread,
    time::{Duration, Instant},
};
pub use usage::CgroupUsage;
use worker_core::oci_spec::{CgroupVersion, cgroup_options::CgroupSupport};

const ROOT: &str = "/sys/fs/cgroup";
/// How often a state that is about to change is looked at.
const STEP: Duration = Duration::from_millis(2);

/// The cgroup hierarchies of this machine.
#[derive(Debug, Clone)]
pub struct Hierarchies {
    version: CgroupVersion,
    all: Vec<Hierarchy>,
}

/// One of them.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Hierarchy {
    root: PathBuf,
    /// What it was mounted with: its controllers, among other words. Nothing is known of the one of version 2.
    words: Vec<String>,
}

impl Hierarchies {
    /// Finds out what is mounted.
    pub fn detect() -> Result<Self, CgroupError> {
        let mounted = statfs(ROOT).map_err(|errno| CgroupError::Detect(errno.into()))?;
        if mounted.filesystem_type() == CGROUP2_SUPER_MAGIC {
            let all = vec![Hierarchy { root: ROOT.into(), words: Vec::new() }];
            return Ok(Self { version: CgroupVersion::V2, all });
        }
        let mounts = fs::read("/proc/self/mountinfo").map_err(CgroupError::Mounts)?;
        let all: Vec<Hierarchy> =
            mountinfo::parse(&mounts).into_iter().filter_map(texts::hierarchy).collect();
        if all.is_empty() { Err(CgroupError::None) } else { Ok(Self { version: CgroupVersion::V1, all }) }
    }

    /// Which version containers are put in.
    pub fn version(&self) -> CgroupVersion {
        self.version
    }

    /// Names the controllers containers can be limited with.
    pub fn controllers(&self) -> Vec<String> {
        match self.version {
            CgroupVersion::V1 => {
                texts::v1_controllers(&fs::read_to_string("/proc/cgroups").unwrap_or_default())
            }
            CgroupVersion::V2 => {
                let text = fs::read_to_string(Path::new(ROOT).join("cgroup.controllers")).unwrap_or_default();
                text.split_whitespace().map(str::to_owned).collect()
            }
        }
    }

    /// Returns whether memory can be limited.
    pub fn has_memory_controller(&self) -> bool {
        self.controllers().iter().any(|name| name == "memory")
    }

    /// Whether swap can be limited.
    pub fn limit_swap(&self) -> bool {
        match self.version {
            CgroupVersion::V1 => {
                self.all.iter().any(|one| one.root.join("memory.memsw.limit_in_bytes").exists())
            }
            // The root has no such limit to look for; a kernel that has swap has it for the others.
            CgroupVersion::V2 => Path::new("/proc/swaps").exists(),
        }
    }

    /// Returns the features that the options of standalone containers depend on.
    pub fn support(&self) -> CgroupSupport {
        let online = |kind: &str| fs::read_to_string(format!("/sys/devices/system/{kind}/online"));
        CgroupSupport {
            version: self.version,
            controllers: self.controllers(),
            has_realtime: self.of("cpu").is_some_and(|one| one.root.join("cpu.rt_runtime_us").exists()),
            cpus: online("cpu").unwrap_or_default().trim().to_owned(),
            // A kernel without NUMA has one node, and no such file.
            memory_nodes: online("node").map_or_else(|_| "0".to_owned(), |list| list.trim().to_owned()),
        }
    }

    /// Ends what runs in a cgroup and below it, and removes it from every hierarchy, calling `reap` in between for the caller
    /// to collect children of its own. What is not there is fine.
    pub fn clear(&self, path: &Path, patience: Duration, mut reap: impl FnMut()) -> Result<(), CgroupError> {
        let deadline = Instant::now() + patience;
        // Most often nothing is left in it, and to look would take longer than to try.
        while !self.remove_if_empty(path)? {
            let alive = self.processes(path)?;
            if Instant::now() > deadline {
                return Err(CgroupError::StillAlive { path: path.into(), count: alive.len() });
            }
            for pid in alive {
                // It may have ended since it was listed.
                let _ = kill(pid, Signal::SIGKILL);
            }
            reap();
            thread::sleep(STEP);
            for within in self.folders(path)? {
                // With version 1, a frozen process does not exit until it is thawed.
                let _ = self.thaw_directory(&within);
                // What is busy is tried again.
                let _ = fs::remove_dir(within);
            }
        }
        Ok(())
    }

    /// Removes a cgroup if nothing is in it, and says whether it is gone.
    pub fn remove_if_empty(&self, path: &Path) -> Result<bool, CgroupError> {
        let mut is_gone = true;
        for one in &self.all {
            let folder = one.folder(path);
            match fs::remove_dir(&folder) {
                Err(error) if is_busy(&error) => is_gone = false,
                Err(source) if source.kind() != io::ErrorKind::NotFound => {
                    return Err(CgroupError::Remove { path: folder, source });
                }
                _ => {}
            }
        }
        Ok(is_gone)
    }

    /// Counts the processes of a cgroup that were killed because its memory was used up.
    pub fn oom_kills(&self, path: &Path) -> u64 {
        let file = match self.version {
            CgroupVersion::V1 => "memory.oom_control",
            CgroupVersion::V2 => "memory.events",
        };
        let text = self.of("memory").and_then(|one| fs::read_to_string(one.folder(path).join(file)).ok());
        text.map_or(0, |text| texts::counter(&text, "oom_kill"))
    }

    /// What runs in a cgroup and below it.
    pub fn processes(&self, path: &Path) -> Result<Vec<Pid>, CgroupError> {
        let mut found = Vec::new();
        for folder in self.folders(path)? {
            let file = folder.join("cgroup.procs");
            match fs::read_to_string(&file) {
                Ok(text) => {
                    found.extend(text.lines().filter_map(|line| line.parse().ok()).map(Pid::from_raw))
                }
                // Removed meanwhile.
                Err(error) if is_gone(&error) => {}
                Err(source) => return Err(CgroupError::Read { path: file, source }),
            }
        }
        found.sort_unstable();
        found.dedup();
        Ok(found)
    }

    /// The folders of a cgroup in each hierarchy of version 1, by the names that those are mounted under.
    pub(crate) fn parts(&self, path: &Path) -> Vec<(&str, PathBuf)> {
        let all = self.of_containers().filter(|one| !one.words.is_empty());
        all.filter_map(|one| Some((one.root.file_name()?.to_str()?, one.folder(path)))).collect()
    }

    /// The hierarchy that a controller has, or shares.
    fn of(&self, controller: &str) -> Option<&Hierarchy> {
        match self.version {
            CgroupVersion::V1 => self.of_containers().find(|one| one.has(controller)),
            CgroupVersion::V2 => self.all.first(),
        }
    }

    /// Those that containers are put in. With version 1 there may be one of version 2 beside them, which only runc uses, and
    /// parts of them may be mounted elsewhere.
    fn of_containers(&self) -> impl Iterator<Item = &Hierarchy> {
        let is_v2 = self.version == CgroupVersion::V2;
        self.all.iter().filter(move |one| is_v2 || !one.words.is_empty() && one.root.starts_with(ROOT))
    }

    /// The folders of a cgroup and of those below it, deepest first.
    fn folders(&self, path: &Path) -> Result<Vec<PathBuf>, CgroupError> {
        let mut folders = Vec::new();
        for one in &self.all {
            collect(&one.folder(path), &mut folders)?;
        }
        Ok(folders)
    }
}

impl Hierarchy {
    fn folder(&self, path: &Path) -> PathBuf {
        self.root.join(path.strip_prefix("/").unwrap_or(path))
    }

    fn has(&self, controller: &str) -> bool {
        self.words.iter().any(|word| word == controller)
    }
}

fn collect(folder: &Path, into: &mut Vec<PathBuf>) -> Result<(), CgroupError> {
    let entries = match fs::read_dir(folder) {
        Ok(entries) => entries,
        Err(error) if is_gone(&error) => return Ok(()),
        Err(source) => return Err(CgroupError::Read { path: folder.into(), source }),
    };
    for entry in entries.flatten() {
        if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
            collect(&entry.path(), into)?;
        }
    }
    into.push(folder.into());
    Ok(())
}

fn is_busy(error: &io::Error) -> bool {
    matches!(error.raw_os_error().map(Errno::from_raw), Some(Errno::EBUSY | Errno::ENOTEMPTY))
}

pub(crate) fn is_gone(error: &io::Error) -> bool {
    matches!(error.raw_os_error().map(Errno::from_raw), Some(Errno::ENOENT | Errno::ENODEV))
}
