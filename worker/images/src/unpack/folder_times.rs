//! The times of a layer's folders. They are set at the end, because whatever is made in a folder changes its time.
//!
//! Until then they are in a file: a layer may have millions of folders with paths of 4 KiB, and memory for them would be all that
//! a node has.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, BufWriter, Read, Seek, Write};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use nix::errno::Errno;

use super::pax::Time;
use super::tree::{ExistingEntry, Tree};

/// Is a file without a name.
pub(super) struct FolderTimes(BufWriter<File>);

impl FolderTimes {
    /// Makes the file on the disk of a folder that is empty yet.
    pub(super) fn within(root: &Path) -> io::Result<Self> {
        let path = root.join("times");
        let file = File::options().read(true).write(true).create_new(true).open(&path)?;
        fs::remove_file(path)?;
        Ok(Self(BufWriter::new(file)))
    }

    /// Writes down the time that a folder is to have.
    pub(super) fn note(&mut self, folder: &Path, time: Time) -> io::Result<()> {
        self.0.write_all(folder.as_os_str().as_bytes())?;
        self.0.write_all(&[0])?;
        self.0.write_all(&time.seconds.to_ne_bytes())?;
        self.0.write_all(&time.nanoseconds.to_ne_bytes())
    }

    /// Sets them all; of several for one folder the last one stays.
    pub(super) fn set(self, tree: &Tree) -> io::Result<()> {
        let mut file = self.0.into_inner()?;
        file.rewind()?;
        let mut noted = BufReader::new(file);
        let (mut folder, mut seconds, mut nanoseconds) = (Vec::new(), [0; 8], [0; 4]);
        while noted.read_until(0, &mut folder)? > 0 {
            folder.pop();
            noted.read_exact(&mut seconds)?;
            noted.read_exact(&mut nanoseconds)?;
            let (seconds, nanoseconds) = (i64::from_ne_bytes(seconds), u32::from_ne_bytes(nanoseconds));
            set_time(tree, Path::new(OsStr::from_bytes(&folder)), Time { seconds, nanoseconds })?;
            folder.clear();
        }
        Ok(())
    }
}

fn set_time(tree: &Tree, folder: &Path, time: Time) -> nix::Result<()> {
    match tree.spot(folder).and_then(|spot| Ok((spot.found()?, spot))) {
        Ok((ExistingEntry::Folder, spot)) => spot.set_time(time),
        // A later entry has put something else there, or above it.
        Ok(_) | Err(Errno::ENOENT | Errno::ENOTDIR | Errno::ELOOP) => Ok(()),
        Err(errno) => Err(errno),
    }
}
