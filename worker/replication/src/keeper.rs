//! The child processes that access a mounted device, and so may hang while its I/O is frozen.
//!
//! The keeper reads an [`Order`] from each line of its input, prints a [`Report`] when that changes, and exits with its input.

use crate::{
    OpenVolumes,
    drbd::{MAJOR, Resource, status::Connection},
    files::Files,
    lock,
    tools::{self, cannot, command, if_found, output},
};
use nix::{
    errno::Errno,
    mount::{MntFlags, MsFlags, mount, umount2},
    sys::statvfs::{fstatvfs, statvfs},
    unistd::syncfs,
};
use replication_core::{group::Group, messages::FilesReport, size::wanted_bytes};
use rustix::fs::{ext4_ioc_resize_fs, major};
use serde::{Deserialize, Serialize};
use std::{
    fs::{self, File},
    io::{self, Write},
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    process,
    sync::{Mutex, mpsc},
    thread,
    time::Duration,
};

const INTERVAL: Duration = Duration::from_secs(1);
const RETRY_DELAY: Duration = Duration::from_secs(5);
/// A new image is all zeros, so the inode tables and the journal need no initialization.
const MKFS: &str = "mkfs.ext4 -q -F -b 4096 -i 8192 -I 256 -m 0 -J size=64 -E nodiscard,lazy_itable_init=1,lazy_journal_init=1";
/// Barriers and the lazy initialization send empty flushes, which DRBD loses when it freezes. The primary's image needs no flush:
/// see [`Files::set_write_through`].
const MOUNT_OPTIONS: &str = "barrier=0,noinit_itable,errors=remount-ro";

/// What the keeper is to do.
#[derive(Serialize, Deserialize)]
pub(crate) struct Order {
    pub resource: Resource,
    pub group: Group,
}

/// What it has done.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Report {
    pub files: Option<FilesReport>,
    pub error: Option<String>,
}

struct Keeper {
    resource: Resource,
    point: PathBuf,
    group: Mutex<Group>,
    report: Mutex<Report>,
}

pub(crate) fn run(data_dir: &Path, volumes: OpenVolumes) -> io::Result<()> {
    let mut orders = io::stdin().lines().map_while(|line| serde_json::from_str::<Order>(&line.ok()?).ok());
    let Some(Order { resource, group }) = orders.next() else { return Ok(()) };
    let point = Files::new(data_dir, group.id).mount_point();
    let keeper = &Keeper { resource, point, group: Mutex::new(group), report: Mutex::default() };
    let (notify, changes) = mpsc::sync_channel(1);
    thread::scope(|scope| {
        scope.spawn(move || {
            while !keeper.succeeds(keeper.mount()) {}
            // A conversion or a writeback can take minutes, and must not delay the other work.
            scope.spawn(|| keeper.write_back());
            scope.spawn(|| keeper.keep_size());
            let mut volumes = volumes(data_dir, resource.group);
            loop {
                let group = lock(&keeper.group).clone();
                let reports = volumes.reconcile(&group);
                keeper.publish(|report| {
                    let files = report.files.get_or_insert_default();
                    (files.revision, files.volumes) = (group.revision(), reports);
                });
                let _ = changes.recv_timeout(INTERVAL);
            }
        });
        for order in orders {
            *lock(&keeper.group) = order.group;
            let _ = notify.try_send(());
        }
        process::exit(0)
    })
}

/// Unmounts a device. Removing the mount point also unmounts the copies in other mount namespaces.
pub(crate) fn unmount(point: &Path) -> io::Result<()> {
    if is_mounted(point) {
        thaw(point);
    }
    while umount2(point, MntFlags::MNT_DETACH).is_ok() {}
    if_found(fs::remove_dir(point)).map(drop).map_err(cannot(format!("remove {}", point.display())))
}

impl Keeper {
    fn mount(&self) -> io::Result<()> {
        let (device, point) = (self.resource.path(), &self.point);
        if !is_mounted(point) {
            fs::create_dir_all(point).map_err(cannot(format!("create {}", point.display())))?;
            let flags = MsFlags::MS_NOATIME | MsFlags::MS_DIRSYNC;
            let mount = || mount(Some(device.as_str()), point, Some("ext4"), flags, Some(MOUNT_OPTIONS));
            let mut mounted = mount();
            if mounted == Err(Errno::EINVAL) && !lock(&self.group).is_formatted {
                tools::run(&format!("{MKFS} {device}"))?;
                mounted = mount();
            }
            mounted.map_err(cannot(format!("mount {device}")))?;
        } else {
            thaw(point);
        }
        Ok(())
    }

    /// Bounds what a failover loses of the writes that applications do not sync.
    fn write_back(&self) {
        loop {
            thread::sleep(INTERVAL);
            // A failure also detaches the disk, which the parent handles.
            let _ = File::open(&self.point).map(syncfs);
        }
    }

    fn keep_size(&self) {
        let mut file_system_bytes = 0;
        loop {
            thread::sleep(INTERVAL);
            self.succeeds(self.grow(&mut file_system_bytes).and_then(|()| self.measure(file_system_bytes)));
        }
    }

    fn grow(&self, file_system_bytes: &mut u64) -> io::Result<()> {
        let (resource, allowed) = (self.resource, lock(&self.group).device_bytes);
        // DRBD rejects a resize during a sync.
        if resource.size_bytes()? < allowed
            && !matches!(resource.status()?.connection, Connection::Negotiating | Connection::Syncing)
        {
            // A resize waits for pending writes with a lock that resuming them needs.
            let frozen = output(command("fsfreeze --freeze").arg(&self.point));
            let resized = frozen.and_then(|_| resource.resize(allowed));
            thaw(&self.point);
            resized?;
        }
        let size = resource.size_bytes()?;
        if size > *file_system_bytes {
            self.resize_file_system(size)
                .map_err(cannot(format!("grow the file system on {}", resource.path())))?;
            *file_system_bytes = size;
        }
        Ok(())
    }

    /// Does not use `resize2fs`, which sends the device an empty flush.
    fn resize_file_system(&self, bytes: u64) -> io::Result<()> {
        let root = File::open(&self.point)?;
        if major(root.metadata()?.dev()) != MAJOR {
            return Err(io::Error::other("it is not mounted"));
        }
        Ok(ext4_ioc_resize_fs(&root, bytes / fstatvfs(&root)?.fragment_size())?)
    }

    fn measure(&self, size: u64) -> io::Result<()> {
        let usage = statvfs(&self.point)?;
        let by_blocks = size.saturating_sub(usage.blocks_available() * usage.fragment_size());
        let by_inodes = size / usage.files().max(1) * (usage.files() - usage.files_free());
        self.publish(|report| {
            let files = report.files.get_or_insert_default();
            let needed: u64 = files.volumes.values().map(|volume| volume.needed_bytes).sum();
            files.wanted_bytes = wanted_bytes(size, by_blocks.max(by_inodes) + needed);
        });
        Ok(())
    }

    /// Reports the result of an attempt, and delays the next one after a failure.
    fn succeeds(&self, result: io::Result<()>) -> bool {
        self.publish(|report| report.error = result.as_ref().err().map(ToString::to_string));
        result.inspect_err(|_| thread::sleep(RETRY_DELAY)).is_ok()
    }

    fn publish(&self, change: impl FnOnce(&mut Report)) {
        let mut report = lock(&self.report);
        let known = report.clone();
        change(&mut report);
        if *report != known {
            // If the parent is gone, the input ends too.
            let _ = crate::control::line(&*report).and_then(|line| io::stdout().write_all(&line));
        }
    }
}

fn is_mounted(point: &Path) -> bool {
    let device = |path: &Path| fs::metadata(path).map(|found| found.dev()).ok();
    device(point).is_some_and(|own| Some(own) != point.parent().and_then(device))
}

/// Ends the freeze around a resize, which a killed keeper may have left. It fails if there is none.
fn thaw(point: &Path) {
    let _ = output(command("fsfreeze --unfreeze").arg(point));
}
