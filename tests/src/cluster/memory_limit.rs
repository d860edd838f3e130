//! Limits the memory of a running daemon with a cgroup.

use super::TestCluster;
use anyhow::{Context, Result};
use std::{
    fs,
    path::{Path, PathBuf},
};

/// A cgroup that holds a daemon. Dropping it moves the daemon back.
pub struct MemoryLimit {
    cgroup: PathBuf,
    original: PathBuf,
}

impl TestCluster {
    /// Limits a node's daemon to `mib`, without swap. Beyond that, the kernel kills it.
    pub fn limit_memory(&self, node: &str, mib: u64) -> Result<MemoryLimit> {
        let pid = self.node(node).daemon()?.with_context(|| format!("{node} is not running"))?.pid;
        // Existing pages stay charged to the original cgroup.
        let left = mib.checked_sub(self.memory_mib(node, "RssAnon")?);
        let bytes = left.with_context(|| format!("{node} already uses more than {mib} MiB"))? << 20;
        let (root, cgroups) =
            (Path::new("/sys/fs/cgroup"), fs::read_to_string(format!("/proc/{pid}/cgroup"))?);
        let path_after = |prefix: &str| cgroups.lines().find_map(|line| Some(line.split_once(prefix)?.1));
        let (parent, original, max, swap) = if let Some(path) = path_after(":memory:/") {
            let original = root.join("memory").join(path);
            (original.clone(), original, "memory.limit_in_bytes", "memory.swappiness")
        } else {
            // In version 2, a cgroup with processes cannot enable controllers for its children.
            let original = root.join(path_after("0::/").context("the daemon has no memory cgroup")?);
            (root.to_owned(), original, "memory.max", "memory.swap.max")
        };
        let cgroup = parent.join(format!("limited-daemon-{pid}"));
        fs::create_dir(&cgroup).with_context(|| format!("cannot create {}", cgroup.display()))?;
        let limit = MemoryLimit { cgroup, original };
        fs::write(limit.cgroup.join(max), bytes.to_string()).context(max)?;
        if limit.cgroup.join(swap).exists() {
            fs::write(limit.cgroup.join(swap), "0").context(swap)?;
        }
        fs::write(limit.cgroup.join("cgroup.procs"), pid.to_string())?;
        Ok(limit)
    }
}

impl Drop for MemoryLimit {
    fn drop(&mut self) {
        for pid in fs::read_to_string(self.cgroup.join("cgroup.procs")).unwrap_or_default().lines() {
            // The process may have exited.
            let _ = fs::write(self.original.join("cgroup.procs"), pid);
        }
        if let Err(error) = fs::remove_dir(&self.cgroup) {
            eprintln!("cannot remove {}: {error}", self.cgroup.display());
        }
    }
}
