//! Detects changes to directory trees with inotify. It has no thread: the kernel queues events until they are read.

use rustix::{
    fs::inotify::{self, CreateFlags, ReadFlags, WatchFlags},
    io::Errno,
};
use std::{collections::BTreeSet, fs, mem::MaybeUninit, os::fd::OwnedFd, path::Path};

/// Containers that run as root share the user's limit of watches, so this takes only a part of it.
const LIMIT_DIVISOR: usize = 4;

/// Watches trees until their first change. It misses writes through a memory mapping until the file is closed.
#[derive(Debug, Default)]
pub struct TreeWatch {
    /// Created for the first directory.
    inotify: Option<OwnedFd>,
    watches: BTreeSet<i32>,
    watches_max: usize,
    may_have_changed: bool,
}

impl TreeWatch {
    /// Watches a tree if `walk` returns true, and returns that result. `walk` passes each directory to its argument before it reads
    /// the directory, so that no change escapes both. Trees must not overlap.
    pub fn add_if(&mut self, walk: impl FnOnce(&mut dyn FnMut(&Path)) -> bool) -> bool {
        let mut added: Vec<Option<i32>> = Vec::new();
        let is_wanted = walk(&mut |directory: &Path| added.push(self.add(directory)));
        if is_wanted {
            self.may_have_changed |= added.contains(&None);
        } else if let Some(descriptor) = &self.inotify {
            for watch in added.into_iter().flatten() {
                self.watches.remove(&watch);
                // Fails only if the watch has ended with its directory.
                let _ = inotify::remove_watch(descriptor, watch);
            }
        }
        is_wanted
    }

    /// Returns whether a tree has changed, or could not be watched completely. Does not block.
    pub fn may_have_changed(&mut self) -> bool {
        let Some(descriptor) = &self.inotify else { return self.may_have_changed };
        let mut buffer = [MaybeUninit::<u8>::uninit(); 4096];
        let mut events = inotify::Reader::new(descriptor, &mut buffer);
        while !self.may_have_changed {
            self.may_have_changed = match events.next() {
                Ok(event) => {
                    self.watches.contains(&event.wd()) || event.events().contains(ReadFlags::QUEUE_OVERFLOW)
                }
                Err(Errno::AGAIN) => break,
                Err(_) => true,
            };
        }
        self.may_have_changed
    }

    fn add(&mut self, directory: &Path) -> Option<i32> {
        if self.inotify.is_none() {
            let limit = fs::read_to_string("/proc/sys/fs/inotify/max_user_watches").ok()?;
            self.watches_max = limit.trim().parse::<usize>().ok()? / LIMIT_DIVISOR;
            self.inotify = inotify::init(CreateFlags::CLOEXEC | CreateFlags::NONBLOCK).ok();
        }
        if self.watches.len() >= self.watches_max {
            return None;
        }
        let entries = WatchFlags::CREATE | WatchFlags::DELETE | WatchFlags::MOVE | WatchFlags::MOVE_SELF;
        let contents = WatchFlags::MODIFY | WatchFlags::CLOSE_WRITE | WatchFlags::ATTRIB;
        let watch = inotify::add_watch(self.inotify.as_ref()?, directory, entries | contents).ok()?;
        self.watches.insert(watch);
        Some(watch)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wanted_tree_that_cannot_be_watched_may_have_changed() {
        let (dir, mut watch) = (tempfile::tempdir().unwrap(), TreeWatch::default());
        for is_wanted in [false, true] {
            watch.add_if(|visit| {
                visit(&dir.path().join("missing"));
                is_wanted
            });
            assert_eq!(watch.may_have_changed(), is_wanted);
        }
    }
}
