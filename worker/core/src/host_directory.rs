//! Decides whether a host directory still is the one that tasks wrote to.

use proto::model::host_path::contains;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// Identifies a directory across reboots, unlike a device number.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    /// Its inode number.
    pub inode: u64,
    /// Its creation time since the Unix epoch, if the file system has one.
    pub created: Option<Duration>,
}

/// The last use of a host directory by a task. This is a stored format.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DirectoryMark {
    /// The directory's path.
    pub path: String,
    /// The directory at that time.
    pub identity: Option<Identity>,
    /// The kernel's boot ID at that time.
    pub boot_id: String,
    /// Whether its data has since been moved or restored elsewhere.
    pub is_retired: bool,
    /// Whether it was on a tmpfs.
    pub is_in_memory: bool,
}

/// The current state of a directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Presence {
    /// It does not exist.
    Missing,
    /// It has no entries.
    Empty(Identity),
    /// It has entries, or is a file.
    Filled,
}

impl DirectoryMark {
    /// Returns whether the directory is missing, or an empty one has taken its place, as a bare mount point does. An application
    /// may empty its own directory, and a reboot may clear a temporary one.
    pub fn has_vanished(&self, presence: Presence, boot_id: &str) -> bool {
        let is_temporary =
            self.is_in_memory || ["/tmp", "/var/tmp"].iter().any(|directory| contains(directory, &self.path));
        match presence {
            _ if is_temporary && self.boot_id != boot_id => false,
            Presence::Missing => true,
            Presence::Empty(identity) => self.identity.is_some_and(|known| known != identity),
            Presence::Filled => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const STORED: &str = r#"{"path":"/srv/db","identity":{"inode":2,"created":null},"boot_id":"first","is_retired":false,"is_in_memory":false}"#;

    #[test]
    fn a_missing_directory_and_a_bare_mount_point_have_vanished() {
        let mark: DirectoryMark = serde_json::from_str(STORED).unwrap();
        let empty = |inode| Presence::Empty(Identity { inode, created: None });
        let states = [Presence::Missing, empty(7), empty(2), Presence::Filled];
        assert_eq!(states.map(|state| mark.has_vanished(state, "second")), [true, true, false, false]);
    }

    #[test]
    fn only_a_reboot_may_clear_a_temporary_directory() {
        for (path, is_in_memory) in [("/tmp/cache", false), ("/mnt/ram", true)] {
            let mark =
                DirectoryMark { path: path.into(), is_in_memory, ..serde_json::from_str(STORED).unwrap() };
            assert_eq!(
                ["first", "second"].map(|boot| mark.has_vanished(Presence::Missing, boot)),
                [true, false]
            );
        }
    }
}
