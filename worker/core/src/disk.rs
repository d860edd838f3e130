//! Disks that fill up: when unused images are removed to make room, and when a node takes no new tasks.

use proto::{
    model::{Task, TaskState},
    wire::Shortage,
};

/// A disk with this much free space is not under pressure, unless the threshold is set below its default.
const AMPLE_GIB: u64 = 10;
/// The free space at which such a disk recovers.
const AMPLE_AGAIN_GIB: u64 = 12;

/// So much further a disk has to come down before it counts as having room again, in percent. A node at the mark would be
/// taken in and out by each file otherwise.
const RECOVERY: u64 = 2;

/// Copies of volumes leave one in this many bytes and inodes to running containers, up to the maximums below.
const RESERVE_DIVISOR: u64 = 20;
const RESERVE_BYTES_MAX: u64 = 1 << 30;
const RESERVE_INODES_MAX: u64 = 10_000;

/// Marks on how much of a disk is used, in percent. One that is 100 is never passed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DiskMarks {
    /// Above it images that nothing uses are removed. Kubernetes has the same.
    pub collect_above: u8,
    /// Until no more than this is used. Kubernetes has the same.
    pub collect_to: u8,
    /// Above it the node takes no new tasks. Between the two there is room to remove images first.
    pub refuse_above: u8,
}

impl Default for DiskMarks {
    fn default() -> Self {
        Self { collect_above: 85, collect_to: 80, refuse_above: 95 }
    }
}

/// A file system. Some have room for so many files, however small they are.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Disk {
    /// How much is in it.
    pub bytes: DiskSpace,
    /// How many files and folders; nothing where they are not limited.
    pub files: DiskSpace,
}

/// How much of a file system is used, and how much of it can be.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct DiskSpace {
    /// What is used.
    pub used: u64,
    /// What may still be taken.
    pub available: u64,
}

impl DiskSpace {
    fn is_above(self, percent: u64) -> bool {
        u128::from(self.used) * 100 > self.size() * u128::from(percent)
    }

    /// What is kept back for nobody counts neither as used nor as free, as `df` has it.
    fn size(self) -> u128 {
        u128::from(self.used) + u128::from(self.available)
    }
}

/// Returns the bytes that copies of volumes may use: 0 once only the reserve of bytes or inodes is left.
pub fn spare_bytes(disk: Disk) -> u64 {
    let reserve =
        |space: DiskSpace, max: u64| (space.used.saturating_add(space.available) / RESERVE_DIVISOR).min(max);
    if disk.files.available < reserve(disk.files, RESERVE_INODES_MAX) {
        return 0;
    }
    disk.bytes.available.saturating_sub(reserve(disk.bytes, RESERVE_BYTES_MAX))
}

/// Returns the bytes that backups leave to applications: a tenth of the disk, up to what is ample.
fn backup_reserve(disk: Disk) -> u64 {
    (disk.bytes.used.saturating_add(disk.bytes.available) / 10).min(AMPLE_GIB << 30)
}

/// Returns the bytes that a running snapshot may still use.
pub fn capture_bytes(disk: Disk) -> u64 {
    disk.bytes.available.saturating_sub(backup_reserve(disk)).min(spare_bytes(disk))
}

/// Returns the bytes that may be added to `held` bytes of backups, which get half of the space that would be free without them.
pub fn backup_room(disk: Disk, held: u64) -> u64 {
    (disk.bytes.available.saturating_sub(held) / 2).min(capture_bytes(disk))
}

/// Returns how urgently `held` bytes of backups must shrink. Within their budget they stay, because removing them would gain little.
pub fn shortage(disk: Disk, held: u64) -> Shortage {
    match disk.bytes.available {
        available if available >= held => Shortage::None,
        available if available < backup_reserve(disk) / 2 => Shortage::Critical,
        _ if capture_bytes(disk) == 0 => Shortage::Reserve,
        _ => Shortage::Budget,
    }
}

/// How much of the disk images should give up, in bytes; zero while they may stay. They are taken to have as large a part of the
/// files as of the bytes.
pub fn to_collect(disk: Disk, marks: DiskMarks) -> u64 {
    let Disk { bytes, files } = disk;
    let for_files =
        u128::from(surplus(files, marks)) * u128::from(bytes.used) / u128::from(files.used.max(1));
    // Never more than is used.
    surplus(bytes, marks).max(u64::try_from(for_files).unwrap_or(u64::MAX))
}

fn surplus(space: DiskSpace, marks: DiskMarks) -> u64 {
    if !space.is_above(marks.collect_above.into()) {
        return 0;
    }
    let kept = space.size() * u128::from(marks.collect_to) / 100;
    space.used.saturating_sub(u64::try_from(kept).unwrap_or(u64::MAX))
}

/// Returns why the disk of a directory keeps the node from accepting new tasks. `before` is the current reason.
/// The message has no changing values, because the managers replicate it.
pub fn pressure(before: &str, folder: &str, disk: Disk, marks: DiskMarks) -> Option<String> {
    let mark = u64::from(marks.refuse_above);
    let recovered = mark.saturating_sub(RECOVERY);
    let full = |space: DiskSpace, cause: String, counts_bytes: bool| {
        let or_free =
            if counts_bytes { format!(", or with {AMPLE_AGAIN_GIB} GiB free") } else { String::new() };
        let message = format!(
            "the disk of {folder} {cause}: new tasks are accepted again at {recovered} % or less{or_free}"
        );
        let (percent, gib) = if message == before { (recovered, AMPLE_AGAIN_GIB) } else { (mark, AMPLE_GIB) };
        let is_ample = counts_bytes && space.available >= gib << 30;
        (space.is_above(percent) && !is_ample).then_some(message)
    };
    full(
        disk.bytes,
        format!("is over {mark} % full"),
        marks.refuse_above >= DiskMarks::default().refuse_above,
    )
    .or_else(|| full(disk.files, format!("has used over {mark} % of its inodes"), false))
}

/// Returns whether `task` restarts `earlier`, a task of the same node. Pressure does not reject a restart.
pub fn is_restart_of(task: &Task, earlier: &Task) -> bool {
    (task.service, task.slot, task.task_version) == (earlier.service, earlier.slot, earlier.task_version)
        && earlier.status.state.is_terminal()
        && earlier.status.state != TaskState::Rejected
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const MARKS: DiskMarks = DiskMarks { collect_above: 85, collect_to: 80, refuse_above: 95 };

    fn used(percent: u64) -> Disk {
        let bytes = DiskSpace { used: percent, available: 100 - percent };
        Disk { bytes, files: DiskSpace::default() }
    }

    fn is_full(before: &str, disk: Disk, marks: DiskMarks) -> bool {
        pressure(before, "/data", disk, marks).is_some()
    }

    #[test]
    fn copies_of_volumes_leave_a_reserve_of_bytes_and_inodes() {
        let spare =
            |used, available, files| spare_bytes(Disk { bytes: DiskSpace { used, available }, files });
        let unlimited = DiskSpace::default();
        assert_eq!([spare(60, 40, unlimited), spare(96, 4, unlimited)], [35, 0]);
        assert_eq!(spare(1 << 40, 3 << 30, unlimited), 2 << 30);
        assert_eq!(spare(60, 40, DiskSpace { used: 96, available: 4 }), 0);
    }

    #[test]
    fn backups_get_half_of_the_free_space_and_leave_a_tenth_of_the_disk() {
        assert_eq!([0, 20, 70].map(|held| backup_room(used(30), held)), [35, 25, 0]);
        assert_eq!((backup_room(used(86), 0), capture_bytes(used(30))), (4, 60));
        let found =
            [(60, 40), (60, 41), (90, 11), (96, 5)].map(|(percent, held)| shortage(used(percent), held));
        assert_eq!(found, [Shortage::None, Shortage::Budget, Shortage::Reserve, Shortage::Critical]);
        assert_eq!(shortage(used(96), 1), Shortage::None);
    }

    #[test]
    fn images_stay_up_to_the_high_mark_and_go_down_to_the_low_one_above_it() {
        let collected = [0, 80, 85, 86, 100].map(|percent| to_collect(used(percent), MARKS));
        assert_eq!(collected, [0, 0, 0, 6, 20]);
    }

    #[test]
    fn a_full_disk_has_to_come_below_the_mark_before_tasks_are_taken_again() {
        let full = |before: &str| [93, 94, 95, 96].map(|percent| is_full(before, used(percent), MARKS));
        assert_eq!(full(""), [false, false, false, true]);
        assert_eq!(full(&pressure("", "/data", used(96), MARKS).unwrap()), [false, true, true, true]);
    }

    #[test]
    fn a_disk_is_full_too_that_has_all_the_files_it_can_have() {
        let files = |percent: u64| Disk { bytes: used(50).bytes, files: used(percent).bytes };
        let said = pressure("", "/data", files(96), MARKS).unwrap();
        assert!(said.starts_with("the disk of /data has used over 95 % of its inodes"), "{said}");
        assert_eq!([93, 94].map(|percent| is_full(&said, files(percent), MARKS)), [false, true]);
        assert_eq!([85, 100].map(|percent| to_collect(files(percent), MARKS)), [0, 10]);
    }

    #[test]
    fn a_large_disk_is_full_only_when_few_bytes_are_free_or_the_threshold_was_lowered() {
        let free = |gib: u64| Disk { bytes: DiskSpace { used: 2 << 40, available: gib << 30 }, ..used(0) };
        let full = |before: &str| [9, 10, 12].map(|gib| is_full(before, free(gib), MARKS));
        assert_eq!(full(""), [true, false, false]);
        assert_eq!(full(&pressure("", "/data", free(9), MARKS).unwrap()), [true, true, false]);
        assert!(is_full("", free(100), DiskMarks { refuse_above: 90, ..MARKS }));
    }

    #[test]
    fn a_mark_of_a_hundred_is_never_passed() {
        let never = DiskMarks { collect_above: 100, collect_to: 80, refuse_above: 100 };
        assert_eq!((to_collect(used(100), never), is_full("", used(100), never)), (0, false));
    }

    proptest! {
        /// One collection that frees what it should is enough, and nothing is asked of a disk without a size.
        #[test]
        fn what_is_collected_brings_the_disk_to_the_low_mark(
            used in 0..=u64::MAX / 2, available in 0..=u64::MAX / 2, high in 0u8..=100, low in 0u8..=100,
        ) {
            let marks = DiskMarks { collect_above: high, collect_to: low.min(high), refuse_above: 100 };
            let of = |used, available| Disk { bytes: DiskSpace { used, available }, files: DiskSpace::default() };
            let wanted = to_collect(of(used, available), marks);
            prop_assert!(wanted <= used);
            prop_assert_eq!(to_collect(of(used - wanted, available.saturating_add(wanted)), marks), 0);
        }
    }
}
