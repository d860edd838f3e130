//! Disks of managers that lose their power, or have no room.

use crate::cluster::{SOON, TestCluster};
use anyhow::{Context, Result, ensure};
use dev_cluster::{DiskImage, Node};
use nix::{
    sys::signal::{Signal, kill},
    unistd::{Pid, syncfs},
};
use std::{
    collections::BTreeMap,
    fs::{self, File},
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

/// Enough for a manager's database and the folders of a node without containers.
const MEBIBYTES: u64 = 192;
/// What is left of a full disk: less than the database takes when it grows.
const LEFT: u64 = 64 << 10;
/// How many files are named of a disk that may be full.
const LARGEST: usize = 12;

/// The managers' disks, by their names.
pub struct Disks(BTreeMap<String, DiskImage>);

impl Disks {
    /// Moves what each manager has written to a disk of its own, one manager after the other.
    pub fn replace(cluster: &TestCluster, managers: &[String]) -> Result<Self> {
        let mut disks = BTreeMap::new();
        for name in managers {
            let node = cluster.node(name);
            stop(cluster, node)?;
            let (data, before) = (node.data_dir(), cluster.dir().join(format!("{name}.before")));
            fs::rename(&data, &before).with_context(|| format!("{} can't be moved", data.display()))?;
            let disk = DiskImage::create(&cluster.dir().join(format!("{name}.disk")), &data, MEBIBYTES)?;
            copy(&before, &data)?;
            // What was there before the first fault is on the disk.
            syncfs(File::open(&data)?)?;
            fs::remove_dir_all(&before)?;
            cluster.on(node.start())?;
            disks.insert(name.clone(), disk);
        }
        Ok(Self(disks))
    }

    /// Moves everything back to where it was, one manager after the other.
    pub fn give_back(self, cluster: &TestCluster) -> Result<()> {
        for (name, disk) in self.0 {
            let node = cluster.node(&name);
            stop(cluster, node)?;
            let (data, after) = (node.data_dir(), cluster.dir().join(format!("{name}.after")));
            copy(&data, &after)?;
            drop(disk);
            fs::remove_dir(&data).with_context(|| format!("{} can't be removed", data.display()))?;
            fs::rename(&after, &data)?;
            cluster.on(node.start())?;
        }
        Ok(())
    }

    /// Cuts the power of these at once, and switches them on again after a while.
    pub fn lose_power(&mut self, cluster: &TestCluster, names: &[&str], lasts: Duration) -> Result<()> {
        for name in names {
            self.disk(name)?.cut_power()?;
        }
        for name in names {
            cluster.on(cluster.node(name).power_off())?;
        }
        std::thread::sleep(lasts);
        for name in names {
            self.disk(name)?.reboot()?;
            cluster.on(cluster.node(name).start())?;
        }
        Ok(())
    }

    /// Leaves a disk no room for a while.
    pub fn fill(&mut self, name: &str, lasts: Duration) -> Result<()> {
        let ballast = self.disk(name)?.leave_free(LEFT)?;
        std::thread::sleep(lasts);
        fs::remove_file(&ballast).with_context(|| format!("{} can't be removed", ballast.display()))?;
        // A power cut does not bring it back, which nobody would take away again.
        Ok(syncfs(File::open(self.disk(name)?.root())?)?)
    }

    /// What takes most of the room on each disk.
    pub fn largest_files(&self) -> Result<String> {
        let mut text = String::new();
        for (name, disk) in &self.0 {
            let listed = Command::new("du").args(["-a", "-k"]).arg(disk.root()).output()?;
            let listed = String::from_utf8_lossy(&listed.stdout).into_owned();
            let size = |line: &&str| line.split('\t').next().and_then(|size| size.parse::<u64>().ok());
            let mut lines: Vec<&str> = listed.lines().collect();
            lines.sort_by_key(|line| std::cmp::Reverse(size(line)));
            lines.truncate(LARGEST);
            text += &format!("--- {name}, in KiB:\n{}\n", lines.join("\n"));
        }
        Ok(text)
    }

    /// Copies what is on each disk to a new folder that outlasts the test, and names that.
    pub fn keep(&self) -> Result<PathBuf> {
        let kept = tempfile::Builder::new().prefix("shoal-disks").tempdir()?.keep();
        for (name, disk) in &self.0 {
            // Of a disk without power, or one that is being written, as much as can be read.
            if let Err(error) = copy(disk.root(), &kept.join(name)) {
                eprintln!("not all of {name}'s disk is kept: {error:#}");
            }
        }
        Ok(kept)
    }

    fn disk(&mut self, name: &str) -> Result<&mut DiskImage> {
        self.0.get_mut(name).with_context(|| format!("{name} has no disk of its own"))
    }
}

fn copy(from: &Path, to: &Path) -> Result<()> {
    fs::create_dir_all(to)?;
    let copied = Command::new("cp").arg("-a").arg(from.join(".")).arg(to).output()?;
    ensure!(copied.status.success(), "cp: {}", String::from_utf8_lossy(&copied.stderr));
    Ok(())
}

/// Ends a manager's daemon in order: what it has not written down yet, it writes now.
fn stop(cluster: &TestCluster, node: &Node) -> Result<()> {
    if let Some(daemon) = node.daemon()? {
        kill(Pid::from_raw(daemon.pid), Signal::SIGTERM)?;
    }
    cluster.wait_until("the daemon ends", SOON, || Ok(node.daemon()?.is_none()))
}
