//! How large a database grows whose contents stay small.

use std::process::Command;
use storage::disk::{Disk, KeyRange, Op, SledDisk, Table};

const LOG: Table = Table::new("log");
const SNAPSHOT: Table = Table::new("snapshot");

/// Measured over 60 rounds (460 MB written, at most 12 MiB alive): between 40 and 48 MiB from the
/// tenth round on. With 500,000 entries of 300 bytes, of which at most 6,000 were alive, 7 to 9 MiB.
const BOUND: u64 = 64 << 20;

#[test]
fn a_log_that_is_purged_and_a_snapshot_that_is_replaced_do_not_grow_the_database() {
    let dir = tempfile::tempdir().unwrap();
    let disk = SledDisk::open(dir.path()).unwrap();
    let mut written = 0;
    let mut next = 0u64;
    let mut write = |ops: Vec<Op>| {
        for op in &ops {
            if let Op::Put { value, .. } = op {
                written += value.len() as u64;
            }
        }
        disk.batch(ops).unwrap();
        written
    };
    let mut total = 0;
    for round in 0..14 {
        for _ in 0..8 {
            let entry = |index: u64| {
                let bytes = if index.is_multiple_of(50) { 200_000 } else { 600 };
                Op::put(LOG, index.to_be_bytes(), vec![round; bytes])
            };
            write((next..next + 100).map(entry).collect());
            next += 100;
        }
        for part in 0..4u8 {
            write(vec![Op::put(SNAPSHOT, [part], vec![round; 1 << 20])]);
        }
        let kept = (next - 400).to_be_bytes();
        total = write(vec![Op::remove_range(LOG, KeyRange::until(kept))]);
    }
    assert!(total > BOUND * 3 / 2, "only {total} bytes were written");
    let size = disk.size().unwrap();
    assert!(size < BOUND, "{size} bytes");
}

/// What a manager writes between two power cuts, and how the database is found after each.
#[test]
fn a_database_that_loses_its_power_again_and_again_does_not_grow() {
    let root = tempfile::tempdir().unwrap();
    let place = |cut: usize| root.path().join(cut.to_string());
    let mut next = 0u64;
    for cut in 0..12 {
        let disk = SledDisk::open(&place(cut)).unwrap();
        for _ in 0..20 {
            let entry = |index: u64| Op::put(LOG, index.to_be_bytes(), vec![7; 600]);
            disk.batch((next..next + 100).map(entry).collect()).unwrap();
            next += 100;
        }
        disk.batch(vec![Op::put(SNAPSHOT, [0], vec![7; 100_000])]).unwrap();
        disk.batch(vec![Op::remove_range(LOG, KeyRange::until((next - 1000).to_be_bytes()))]).unwrap();
        // In 60 rounds it stayed below 5 MiB.
        let size = disk.size().unwrap();
        assert!(size < 16 << 20, "{size} bytes after {cut} cuts");
        // What is on the disk at this moment.
        let copied = Command::new("cp").arg("-a").args([place(cut), place(cut + 1)]).status();
        assert!(copied.unwrap().success());
    }
}
