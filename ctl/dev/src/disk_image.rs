//! An ext4 file system in a file, which can lose its power and run full: what a node's disk does at its worst.
#![allow(unsafe_code)]

use nix::{
    errno::Errno,
    mount::{MntFlags, umount2},
    sys::statvfs::statvfs,
};
use std::{
    fs::{self, File},
    io,
    os::fd::AsRawFd,
    path::{Path, PathBuf},
    process::Command,
    thread,
    time::{Duration, Instant},
};

/// `EXT4_GOING_FLAGS_NOLOGFLUSH`: not even the journal is flushed.
const WITHOUT_FLUSH: u32 = 2;
/// How long files may be held by threads of programs that were just killed.
const RELEASED: Duration = Duration::from_secs(10);
/// How often it is tried meanwhile.
const STEP: Duration = Duration::from_millis(5);

// EXT4_IOC_SHUTDOWN is _IOR('X', 125, __u32), although it reads from us.
nix::ioctl_read!(ext4_shutdown, b'X', 125, u32);

/// Says why a file system in a file can't be used.
#[derive(Debug, thiserror::Error)]
pub enum DiskImageError {
    /// A file or folder can't be made, read or written.
    #[error("cannot prepare `{path}`")]
    File {
        /// Which.
        path: PathBuf,
        /// Why.
        #[source]
        source: io::Error,
    },
    /// A program failed.
    #[error("`{command}` failed: {said}")]
    Program {
        /// With its arguments.
        command: String,
        /// What it wrote, or why it did not run.
        said: String,
    },
    /// It can't be unmounted, or its power can't be cut.
    #[error("cannot {verb} `{root}`")]
    Mount {
        /// What was being done.
        verb: &'static str,
        /// Where it is mounted.
        root: PathBuf,
        /// Why.
        #[source]
        source: Errno,
    },
}

/// A file system in a file; dropping it unmounts it and frees its loop device.
#[derive(Debug)]
pub struct DiskImage {
    file: PathBuf,
    root: PathBuf,
    mounted: bool,
}

impl DiskImage {
    /// Makes one in a file that is not there yet, and mounts it on a folder, which is made if it is missing.
    pub fn create(file: &Path, root: &Path, mebibytes: u64) -> Result<Self, DiskImageError> {
        let failed = |path: &Path| {
            let path = path.to_owned();
            move |source| DiskImageError::File { path, source }
        };
        File::create_new(file).and_then(|made| made.set_len(mebibytes << 20)).map_err(failed(file))?;
        // No blocks reserved for root, which is who runs this.
        run(Command::new("mkfs.ext4").args(["-q", "-F", "-m", "0"]).arg(file))?;
        fs::create_dir_all(root).map_err(failed(root))?;
        let mut image = Self { file: file.to_owned(), root: root.to_owned(), mounted: false };
        image.mount()?;
        Ok(image)
    }

    /// Where it is mounted.
    pub fn root(&self) -> &Path {
        &self.root
    }

    /// Drops everything that has not been synced, and fails every write from now on.
    pub fn cut_power(&self) -> Result<(), DiskImageError> {
        let root = File::open(&self.root)
            .map_err(|source| DiskImageError::File { path: self.root.clone(), source })?;
        let mut flags = WITHOUT_FLUSH;
        // SAFETY: the descriptor is open, and the kernel only reads the u32 behind the pointer, which
        // lives until the call returns.
        let cut = unsafe { ext4_shutdown(root.as_raw_fd(), &mut flags) };
        cut.map(drop).map_err(|source| self.failed("simulate a power loss on", source))
    }

    /// Mounts it again, as a boot would.
    pub fn reboot(&mut self) -> Result<(), DiskImageError> {
        let deadline = Instant::now() + RELEASED;
        while let Err(source) = umount2(&self.root, MntFlags::empty()) {
            if Instant::now() > deadline {
                return Err(self.failed("unmount", source));
            }
            thread::sleep(STEP);
        }
        self.mounted = false;
        // Somebody's mount namespace may have a copy of the mount, and with it the old file system, which would be mounted
        // again: what is on the disk is the same in another file.
        let next = self.file.with_extension("next");
        run(Command::new("cp").arg("--sparse=always").args([&self.file, &next]))?;
        fs::rename(&next, &self.file)
            .map_err(|source| DiskImageError::File { path: self.file.clone(), source })?;
        self.mount()
    }

    /// Fills it up to so many bytes with a file, which makes room again when it is removed.
    pub fn leave_free(&self, bytes: u64) -> Result<PathBuf, DiskImageError> {
        let stats = statvfs(&self.root).map_err(|source| self.failed("read the free space of", source))?;
        let free = stats.blocks_available() * stats.fragment_size();
        let ballast = self.root.join("ballast");
        let filled = File::create(&ballast).and_then(|mut file| {
            io::copy(&mut io::Read::take(io::repeat(1), free.saturating_sub(bytes)), &mut file)?;
            file.sync_all()
        });
        match filled {
            Ok(()) => Ok(ballast),
            // Somebody else took what was to be left.
            Err(error) if error.kind() == io::ErrorKind::StorageFull => Ok(ballast),
            Err(source) => Err(DiskImageError::File { path: ballast, source }),
        }
    }

    fn mount(&mut self) -> Result<(), DiskImageError> {
        // `loop` makes a loop device that goes away with the mount.
        run(Command::new("mount").args(["-o", "loop"]).arg(&self.file).arg(&self.root))?;
        self.mounted = true;
        Ok(())
    }

    fn failed(&self, verb: &'static str, source: Errno) -> DiskImageError {
        DiskImageError::Mount { verb, root: self.root.clone(), source }
    }
}

impl Drop for DiskImage {
    fn drop(&mut self) {
        if self.mounted {
            // Files may be open still: then the mount goes when they are closed.
            let _ = umount2(&self.root, MntFlags::MNT_DETACH);
        }
    }
}

fn run(command: &mut Command) -> Result<(), DiskImageError> {
    let said = match command.output() {
        Ok(output) if output.status.success() => return Ok(()),
        Ok(output) => String::from_utf8_lossy(&output.stderr).trim().to_owned(),
        Err(error) => error.to_string(),
    };
    Err(DiskImageError::Program { command: format!("{command:?}"), said })
}
