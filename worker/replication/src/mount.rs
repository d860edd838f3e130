//! Starts and ends the use of a primary's device. Nothing here waits for the device.

use crate::{
    COMMAND, control,
    drbd::{MAJOR, Resource},
    files::Files,
    keeper::{Order, Report},
    lock,
    tools::cannot,
};
use nix::{
    sys::signal::{Signal, kill, killpg},
    unistd::Pid,
};
use replication_core::group::Group;
use std::{
    collections::BTreeSet,
    fs,
    io::{self, BufRead, BufReader, Write},
    os::unix::{fs::MetadataExt, process::CommandExt},
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    sync::{Arc, Mutex},
    thread,
};

/// The mount of one device.
pub(crate) struct Mount {
    resource: Resource,
    data_dir: PathBuf,
    keeper: Option<Keeper>,
    /// Killed keepers and unmounts that have not exited yet.
    ending: Vec<Child>,
    is_unmounting: bool,
}

struct Keeper {
    process: Child,
    revision: Option<(u64, u64)>,
    report: Arc<Mutex<Report>>,
}

impl Mount {
    pub fn new(resource: Resource, data_dir: PathBuf) -> Self {
        Self { resource, data_dir, keeper: None, ending: Vec::new(), is_unmounting: false }
    }

    /// Keeps a keeper running with the current record. `on_report` is called when [`Self::report`] has changed.
    pub fn keep(&mut self, group: &Group, on_report: impl Fn() + Send + 'static) -> io::Result<()> {
        if !self.has_ended() {
            return Ok(());
        }
        self.is_unmounting = false;
        let keeper = match &mut self.keeper {
            Some(keeper) => keeper,
            none => none.insert(Keeper::start(&self.data_dir, on_report)?),
        };
        if let Some(status) = keeper.process.try_wait()? {
            self.keeper = None;
            return Err(io::Error::other(format!("the process that mounts the device exited ({status})")));
        }
        if keeper.revision != Some(group.revision())
            && let Some(input) = &mut keeper.process.stdin
        {
            input.write_all(&control::line(&Order { resource: self.resource, group: group.clone() })?)?;
            keeper.revision = Some(group.revision());
        }
        Ok(())
    }

    pub fn report(&self) -> Report {
        self.keeper.as_ref().map(|keeper| lock(&keeper.report).clone()).unwrap_or_default()
    }

    /// Sends SIGKILL to the keeper and to the processes that use a volume. None of them returns from a system call afterwards.
    pub fn kill_users(&mut self) -> io::Result<()> {
        if let Some(Keeper { process, .. }) = self.keeper.take() {
            let _ = killpg(Pid::from_raw(process.id().cast_signed()), Signal::SIGKILL);
            self.ending.push(process);
        }
        let point = Files::new(&self.data_dir, self.resource.group).mount_point();
        let mut killed = BTreeSet::new();
        loop {
            // They may fork during a scan.
            let found = &users(self.resource, &point).map_err(cannot("list the processes"))? - &killed;
            if found.is_empty() {
                return Ok(());
            }
            for &pid in &found {
                let _ = kill(pid, Signal::SIGKILL);
            }
            killed.extend(found);
        }
    }

    /// Starts to kill the users and unmount. Returns true when that has finished, and starts again at the next call.
    pub fn release(&mut self) -> io::Result<bool> {
        if !self.is_unmounting {
            self.kill_users()?;
            let point = Files::new(&self.data_dir, self.resource.group).mount_point();
            self.ending.push(child("unmount", &point).spawn().map_err(cannot("start the unmount"))?);
        }
        self.is_unmounting = !self.has_ended();
        Ok(!self.is_unmounting)
    }

    fn has_ended(&mut self) -> bool {
        self.ending.retain_mut(|child| matches!(child.try_wait(), Ok(None)));
        self.ending.is_empty()
    }
}

impl Keeper {
    fn start(data_dir: &Path, on_report: impl Fn() + Send + 'static) -> io::Result<Self> {
        let spawned = child("keep", data_dir).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        let mut process = spawned.map_err(cannot("start the process that mounts the device"))?;
        let lines = BufReader::new(process.stdout.take().expect("stdout is piped")).lines();
        let keeper = Self { process, revision: None, report: Arc::default() };
        let latest = keeper.report.clone();
        thread::spawn(move || {
            for report in lines.map_while(|line| serde_json::from_str(&line.ok()?).ok()) {
                *lock(&latest) = report;
                on_report();
            }
        });
        Ok(keeper)
    }
}

fn child(action: &str, path: &Path) -> Command {
    let mut command = Command::new("/proc/self/exe");
    command.arg0("shoal").args([COMMAND, action]).arg(path).process_group(0);
    command
}

/// Returns the processes of the containers that mount a volume of a device, and the others that have its files open.
fn users(resource: Resource, point: &Path) -> io::Result<BTreeSet<Pid>> {
    let identity = |path: &Path| fs::metadata(path).map(|found| (found.dev(), found.ino())).ok();
    let (host, device) = (identity(Path::new("/")), format!("{MAJOR}:{}", resource.minor));
    let mut pids = BTreeSet::new();
    for entry in fs::read_dir("/proc")? {
        let entry = entry?;
        if let Some(pid) = entry.file_name().to_str().and_then(|name| name.parse().ok())
            && let Ok(mounts) = fs::read(entry.path().join("mountinfo"))
            && (mounts_volume(&String::from_utf8_lossy(&mounts), &device)
                && identity(&entry.path().join("root")) != host
                || has_open(&entry.path(), point))
        {
            pids.insert(Pid::from_raw(pid));
        }
    }
    Ok(pids)
}

/// Shoal's own processes do not count: their operations fail, and close the files.
fn has_open(process: &Path, point: &Path) -> bool {
    let descriptors =
        fs::read_dir(process.join("fd")).into_iter().flatten().flatten().map(|entry| entry.path());
    let is_own = || {
        let arguments = fs::read_to_string(process.join("cmdline")).unwrap_or_default();
        let program = Path::new(arguments.split('\0').next().unwrap_or_default());
        program.ends_with("shoal") || program.ends_with("dockerd")
    };
    descriptors
        .chain([process.join("cwd")])
        .any(|link| fs::read_link(link).is_ok_and(|it| it.starts_with(point)))
        && !is_own()
}

/// A mount of the device's root does not count: monitoring agents get it with the host's `/`.
fn mounts_volume(mountinfo: &str, device: &str) -> bool {
    mountinfo.lines().any(|line| {
        let mut fields = line.split(' ').skip(2);
        fields.next() == Some(device) && fields.next() != Some("/")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_agent_that_mounts_the_hosts_root_is_no_user() {
        let mounts = [
            "9 1 147:7000 /db/_data /data rw",
            "9 1 147:7000 / /host/mnt rw",
            "9 1 147:7001 /db/_data /data rw",
        ];
        assert_eq!(mounts.map(|mounts| mounts_volume(mounts, "147:7000")), [true, false, false]);
    }
}
