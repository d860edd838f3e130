//! What a node's daemon takes of the machine.

use super::TestCluster;
use anyhow::{Context, Result};
use nix::unistd::{SysconfVar, sysconf};
use std::{fs, path::PathBuf, time::Duration};

impl TestCluster {
    /// The processor time that a node's daemon has taken so far.
    pub fn processor_time(&self, node: &str) -> Result<Duration> {
        let stat = fs::read_to_string(self.process(node)?.join("stat"))?;
        // The name, which may have spaces, ends with the last bracket; the times are the 14th and 15th field (proc(5)).
        let (_, fields) = stat.rsplit_once(')').context("a malformed stat")?;
        let ticks: u32 =
            fields.split_whitespace().skip(11).take(2).map(str::parse::<u32>).sum::<Result<_, _>>()?;
        let each_second = sysconf(SysconfVar::CLK_TCK)?.context("no clock ticks")?;
        Ok(Duration::from_secs_f64(f64::from(ticks) / each_second as f64))
    }

    /// What a node's daemon has of memory, in MiB, by the name that it has in proc(5): `VmRSS`, or `VmHWM` for the most so far.
    pub fn memory_mib(&self, node: &str, name: &str) -> Result<u64> {
        let status = fs::read_to_string(self.process(node)?.join("status"))?;
        let figure = status.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
        let kib = figure.and_then(|figure| figure.split_whitespace().next());
        Ok(kib.with_context(|| format!("no {name} in {status}"))?.parse::<u64>()?.div_ceil(1024))
    }

    /// Private memory (anonymous PSS) of the shims and their fork server on a node, in KiB.
    pub fn shims_kib(&self, node: &str) -> Result<u64> {
        let daemon = self.process(node)?;
        let network = fs::read_link(daemon.join("ns/net"))?;
        // What can't be read is no process, or has just ended.
        let share = |process: PathBuf| {
            fs::read_link(process.join("ns/net")).ok().filter(|its| *its == network && process != daemon)?;
            let rollup = fs::read_to_string(process.join("smaps_rollup")).ok()?;
            rollup.lines().find_map(|line| {
                line.strip_prefix("Pss_Anon:")?.split_whitespace().next()?.parse::<u64>().ok()
            })
        };
        Ok(fs::read_dir("/proc")?.filter_map(|entry| share(entry.ok()?.path())).sum())
    }

    fn process(&self, node: &str) -> Result<PathBuf> {
        let daemon =
            self.node(node).daemon()?.with_context(|| format!("the daemon of {node} does not run"))?;
        Ok(PathBuf::from("/proc").join(daemon.pid.to_string()))
    }
}
