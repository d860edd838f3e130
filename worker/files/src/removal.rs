//! Removal of what containers and images have made.

use crate::Walk;
use rustix::{
    fs::{AtFlags, FileType, unlinkat},
    io::Errno,
};
use std::{
    ffi::{CStr, CString},
    fs, io,
    panic::resume_unwind,
    path::Path,
    thread,
};

/// How often a folder is gone through whose folders don't become empty: somebody fills them.
const PASSES_MAX: u8 = 100;
/// Files are unlinked in batches, a share of each by another thread: on a disk with `discard`, every unlink waits for the device.
const BATCH_FILES: usize = 256;
const FILES_PER_THREAD: usize = 16;

/// Removes a folder with all that is in it, however much that is; fine if there is none. Links are removed and not followed, and
/// nothing is taken from what is mounted there.
pub fn remove_tree(path: &Path) -> io::Result<()> {
    loop {
        match try_to_remove(path) {
            // Somebody else removes it at the same time.
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            done => return done,
        }
    }
}

fn try_to_remove(path: &Path) -> io::Result<()> {
    let Some(mut walk) = Walk::at(path)? else { return Ok(()) };
    // Of this folder, and of each above: how often it was begun anew.
    let mut passes = vec![0];
    let mut has_folders = false;
    let mut files = Vec::new();
    loop {
        let entry = walk.next_entry()?;
        if let Some(file) =
            entry.as_ref().filter(|it| it.file_type() == FileType::RegularFile && files.len() < BATCH_FILES)
        {
            files.push(file.file_name().to_owned());
            continue;
        }
        has_folders |= !remove_all(&walk, &files)?;
        files.clear();
        if let Some(entry) = entry {
            if !remove(&walk, entry.file_name())?
                && let Some(folder) = walk.open(entry.file_name())?
            {
                walk.enter(folder)?;
                passes.push(0);
                has_folders = false;
            }
        } else if has_folders {
            // They are empty by now. Their names were not kept.
            let Some(passes) = passes.last_mut().filter(|passes| **passes < PASSES_MAX) else {
                return Err(io::ErrorKind::DirectoryNotEmpty.into());
            };
            *passes += 1;
            walk.begin_again()?;
            has_folders = false;
        } else if walk.leave()? {
            passes.pop();
            has_folders = true;
        } else {
            return fs::remove_dir(path);
        }
    }
}

/// Unlinks files of the current directory. Returns `false` if one has become a directory that is not empty.
fn remove_all(walk: &Walk, names: &[CString]) -> io::Result<bool> {
    let remove_each = |names: &[CString]| {
        names.iter().try_fold(true, |all, name| io::Result::Ok(remove(walk, name)? && all))
    };
    let mut shares = names.chunks(FILES_PER_THREAD);
    let own = shares.next().unwrap_or_default();
    thread::scope(|scope| {
        let threads = Vec::from_iter(shares.map(|share| scope.spawn(move || remove_each(share))));
        threads.into_iter().try_fold(remove_each(own)?, |all, it| {
            Ok(it.join().unwrap_or_else(|panic| resume_unwind(panic))? && all)
        })
    })
}

/// Removes what has a name in the folder; `false` if that is a folder which is not empty.
fn remove(walk: &Walk, name: &CStr) -> io::Result<bool> {
    let folder = walk.folder()?;
    let removed = match unlinkat(folder, name, AtFlags::empty()) {
        Err(Errno::ISDIR) => unlinkat(folder, name, AtFlags::REMOVEDIR),
        removed => removed,
    };
    match removed {
        Ok(()) | Err(Errno::NOENT) => Ok(true),
        Err(Errno::NOTEMPTY | Errno::EXIST) => Ok(false),
        Err(errno) => Err(walk.failed(name, errno)),
    }
}
