//! What a node uses of its machine.

use crate::cluster::TestCluster;
use anyhow::{Context, Result};
use dev_cluster::ProcessId;
use std::{
    collections::BTreeMap,
    fmt, fs,
    io::ErrorKind,
    os::unix::fs::MetadataExt,
    path::Path,
    thread::sleep,
    time::{Duration, Instant},
};

/// Where the hierarchies of cgroups are.
const CGROUPS: &str = "/sys/fs/cgroup";
/// How long what was removed may take to be gone; what is left then counts.
const SETTLED: Duration = Duration::from_secs(5);
/// How often it is looked at meanwhile.
const LOOK: Duration = Duration::from_millis(200);

/// Something that there may be too much of.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Measure {
    /// The daemon's own memory, in KiB: what it has written to, not what it has read from files.
    Memory,
    /// The daemon's open files, sockets and the like.
    Descriptors,
    /// The daemon's threads.
    Threads,
    /// The node's processes: daemon, shims, and what was started with its folders.
    Processes,
    /// Mounts in the node's folders, namespaces included.
    Mounts,
    /// Links in the node's own network.
    Links,
    /// The node's cgroups.
    Cgroups,
    /// The files in the node's directories, except for the replica store, the log archive and the load history.
    Files,
    /// What these take of the disk, in KiB.
    Disk,
}

impl Measure {
    /// Whether it begins anew with each daemon.
    pub fn is_of_daemon(self) -> bool {
        matches!(self, Self::Memory | Self::Descriptors | Self::Threads)
    }
}

impl fmt::Display for Measure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&format!("{self:?}").to_lowercase())
    }
}

/// What a node used at one moment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Footprint {
    /// Its daemon.
    pub daemon: ProcessId,
    /// How much of each.
    pub used: BTreeMap<Measure, u64>,
}

impl TestCluster {
    /// What a node uses, once that does not change any more.
    pub fn footprint(&self, node: &str) -> Result<Footprint> {
        let until = Instant::now() + SETTLED;
        let mut last = self.footprint_now(node)?;
        loop {
            sleep(LOOK);
            let now = self.footprint_now(node)?;
            let counts = |of: &Footprint| {
                let is_count = |measure: &Measure| !matches!(measure, Measure::Memory | Measure::Disk);
                of.used.clone().into_iter().filter(|(measure, _)| is_count(measure)).collect::<Vec<_>>()
            };
            if counts(&now) == counts(&last) || Instant::now() > until {
                return Ok(now);
            }
            last = now;
        }
    }

    fn footprint_now(&self, name: &str) -> Result<Footprint> {
        let node = self.node(name);
        let daemon = node.daemon()?.with_context(|| format!("the daemon of {name} does not run"))?;
        let process = Path::new("/proc").join(daemon.pid.to_string());
        let run = node.socket().parent().context("a socket lies in a folder")?.to_owned();
        let folders = [run.as_path(), &node.data_dir()];
        let id = self.shoal_on(name, &["info", "--format", "{{.Swarm.NodeID}}"])?;
        let (mut files, mut disk) = (0, 0);
        for folder in folders {
            let (more, bytes) = files_below(folder)?;
            (files, disk) = (files + more, disk + bytes);
        }
        // A worker receives replicas when a manager is down, at any point of a run. The catalog bounds their number.
        let (replica_files, replica_bytes) = files_below(&node.data_dir().join("replicas"))?;
        (files, disk) = (files.saturating_sub(replica_files), disk.saturating_sub(replica_bytes));
        // These grow up to their retention limits.
        for directory in ["log-archive", "load"] {
            let (kept_files, kept_bytes) = files_below(&node.data_dir().join(directory))?;
            (files, disk) = (files.saturating_sub(kept_files), disk.saturating_sub(kept_bytes));
        }
        // Only development clusters have that file: systemd keeps the log of a real node.
        disk = disk.saturating_sub(fs::metadata(node.log())?.blocks() * 512);
        let links = self.sh_on(name, "host", "ls /sys/class/net | wc -l")?;
        let used = BTreeMap::from([
            (Measure::Memory, anonymous_kib(&process)?),
            (Measure::Descriptors, entries(&process.join("fd"))?),
            (Measure::Threads, entries(&process.join("task"))?),
            (Measure::Processes, processes_of(&folders)?),
            (Measure::Mounts, mounts_below(&folders)?),
            (Measure::Links, links.trim().parse()?),
            (Measure::Cgroups, cgroups_of(id.trim())?),
            (Measure::Files, files),
            (Measure::Disk, disk >> 10),
        ]);
        Ok(Footprint { daemon, used })
    }
}

fn entries(folder: &Path) -> Result<u64> {
    Ok(fs::read_dir(folder).with_context(|| folder.display().to_string())?.count() as u64)
}

fn anonymous_kib(process: &Path) -> Result<u64> {
    let memory = fs::read_to_string(process.join("smaps_rollup"))?;
    let own =
        memory.lines().find_map(|line| line.strip_prefix("Pss_Anon:")).context("no anonymous memory")?;
    Ok(own.trim().trim_end_matches("kB").trim().parse()?)
}

/// Processes that were started with one of these folders.
fn processes_of(folders: &[&Path]) -> Result<u64> {
    let folders: Vec<String> = folders.iter().map(|folder| folder.display().to_string()).collect();
    let commands =
        fs::read_dir("/proc")?.flatten().filter_map(|process| fs::read(process.path().join("cmdline")).ok());
    let is_of = |command: &Vec<u8>| {
        let command = String::from_utf8_lossy(command).into_owned();
        folders.iter().any(|folder| command.contains(folder))
    };
    Ok(commands.filter(is_of).count() as u64)
}

fn mounts_below(folders: &[&Path]) -> Result<u64> {
    let mounts = fs::read_to_string("/proc/self/mountinfo")?;
    let is_below = |mount: &&str| {
        let place = mount.split(' ').nth(4).unwrap_or_default();
        folders.iter().any(|folder| Path::new(place).starts_with(folder))
    };
    Ok(mounts.lines().filter(is_below).count() as u64)
}

/// The cgroups of a node in all hierarchies. They are below one that is named for it.
fn cgroups_of(node: &str) -> Result<u64> {
    fn count(folder: &Path, node: &str, is_own: bool) -> u64 {
        let folders = fs::read_dir(folder).into_iter().flatten().flatten();
        let folders = folders.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
        let below = |entry: fs::DirEntry| {
            let name = entry.file_name();
            let short =
                name.to_str().and_then(|name| name.strip_prefix("shoal-")).filter(|short| short.len() >= 8);
            let is_own = is_own || short.is_some_and(|short| node.contains(short));
            u64::from(is_own) + count(&entry.path(), node, is_own)
        };
        folders.map(below).sum()
    }
    Ok(count(Path::new(CGROUPS), node, false))
}

/// How many files there are in a folder, and how many bytes of the disk they take. Other mounts are left out.
fn files_below(folder: &Path) -> Result<(u64, u64)> {
    fn walk(folder: &Path, device: u64) -> std::io::Result<(u64, u64)> {
        let (mut files, mut bytes) = (0, 0);
        let is_gone = |error: &std::io::Error| error.kind() == ErrorKind::NotFound;
        let entries = match fs::read_dir(folder) {
            Err(error) if is_gone(&error) => return Ok((0, 0)),
            entries => entries?,
        };
        for entry in entries {
            let entry = entry?;
            let metadata = match entry.path().symlink_metadata() {
                Err(error) if is_gone(&error) => continue,
                metadata => metadata?,
            };
            if metadata.dev() != device {
                continue;
            }
            let below = if metadata.is_dir() { walk(&entry.path(), device)? } else { (0, 0) };
            (files, bytes) = (files + 1 + below.0, bytes + metadata.blocks() * 512 + below.1);
        }
        Ok((files, bytes))
    }
    if !folder.exists() {
        return Ok((0, 0));
    }
    Ok(walk(folder, fs::metadata(folder)?.dev())?)
}
