//! A file system of the test's own, mounted where nobody else sees it, whose power can be cut.

use dev_cluster::DiskImage;
use nix::{
    mount::{MsFlags, mount},
    sched::{CloneFlags, unshare},
};
use std::{
    fs::{self, OpenOptions},
    os::unix::fs::FileExt,
    path::PathBuf,
    process::Command,
};
use tempfile::TempDir;

/// What the file system writes as a whole.
const SECTOR: usize = 4096;

/// Gives this thread, and whatever it starts, mounts of its own, so that none is left behind.
pub fn unshare_mounts() {
    unshare(CloneFlags::CLONE_NEWNS).expect("a mount namespace of one's own (needs root)");
    let private = MsFlags::MS_REC | MsFlags::MS_PRIVATE;
    mount(None::<&str>, "/", None::<&str>, private, None::<&str>).expect("mounts made private");
}

/// A file system in a folder that goes with it.
pub struct Image {
    pub disk: DiskImage,
    /// Removed last.
    dir: TempDir,
}

impl Image {
    /// Creates and mounts it.
    pub fn create(mebibytes: u64) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let disk = DiskImage::create(&dir.path().join("image"), &dir.path().join("mnt"), mebibytes).unwrap();
        Self { disk, dir }
    }

    /// Returns the data directory on the file system.
    pub fn data(&self) -> PathBuf {
        self.disk.root().join("data")
    }

    /// Takes what is full of this byte from the device, and leaves it in the system's memory: what a sync that fails comes to.
    pub fn lose(&self, byte: u8) {
        assert!(Command::new("sync").arg("-f").arg(self.disk.root()).status().unwrap().success());
        let path = self.dir.path().join("image");
        let device = OpenOptions::new().write(true).open(&path).unwrap();
        for (number, sector) in fs::read(&path).unwrap().chunks(SECTOR).enumerate() {
            if sector[SECTOR / 2..].starts_with(&[byte; 64]) {
                device.write_all_at(&[0; SECTOR], (number * SECTOR) as u64).unwrap();
            }
        }
    }
}
