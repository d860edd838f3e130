//! Damaged files: a database has everything that it acknowledged, or says that it has not.

use std::{
    fs,
    ops::ControlFlow,
    path::{Path, PathBuf},
    process::Command,
};
use storage::{
    disk::{Disk, DiskError, EngineError, KeyRange, Op, SledDisk, Table},
    sealed::{DataKey, SealError, Sealed},
};

const LOG: Table = Table::new("log");

/// Says how far the database reaches.
const REACH: &str = "sled/reach.generating";

/// In so many places sled's log is changed, one at a time, and each other file in fewer.
const PLACES: usize = 24;
const PLACES_ELSEWHERE: usize = 8;

/// A database as managers and workers have it.
fn seal(disk: SledDisk) -> Result<Sealed<SledDisk>, SealError> {
    Sealed::open(disk, &DataKey::from_bytes([7; 32]))
}

/// Writes to sled's log, over several of its segments, and then to the journal.
fn write(disk: &impl Disk) {
    for number in 1..=12u8 {
        // What removes something goes past the journal.
        let past = vec![Op::put(LOG, [number], vec![number; 150_000]), Op::remove(LOG, "nothing")];
        disk.batch(past).unwrap();
        disk.batch(vec![Op::put(LOG, "last", [number])]).unwrap();
    }
}

type Row = (Vec<u8>, Vec<u8>);

fn contents(disk: &impl Disk) -> Result<Vec<Row>, DiskError> {
    let mut rows = Vec::new();
    disk.range(LOG, &KeyRange::all(), &mut |key, value| {
        rows.push((key, value));
        ControlFlow::Continue(())
    })?;
    Ok(rows)
}

fn copy(from: &Path, to: &Path) {
    assert!(Command::new("cp").arg("-a").args([from, to]).status().unwrap().success());
}

/// The files of a database, by their paths in its folder.
fn files(dir: &Path) -> Vec<PathBuf> {
    let entries = [dir.to_owned(), dir.join("sled")].into_iter().flat_map(|dir| fs::read_dir(dir).unwrap());
    let files = entries.map(|entry| entry.unwrap().path()).filter(|path| path.is_file());
    files.map(|path| path.strip_prefix(dir).unwrap().to_owned()).collect()
}

#[test]
fn a_database_with_a_changed_byte_has_everything_or_says_that_it_has_not() {
    let root = tempfile::tempdir().unwrap();
    let [closed, killed] = ["closed", "killed"].map(|name| root.path().join(name));
    let disk = seal(SledDisk::open(&closed).unwrap()).unwrap();
    write(&disk);
    let all = contents(&disk).unwrap();
    // What is on the disk at this moment.
    copy(&closed, &killed);
    drop(disk);
    for whole in [closed, killed] {
        let mut refused = 0;
        for file in files(&whole) {
            let bytes = fs::read(whole.join(&file)).unwrap();
            let written: Vec<usize> = (0..bytes.len()).filter(|&at| bytes[at] != 0).collect();
            let places = if file.ends_with("db") { PLACES } else { PLACES_ELSEWHERE };
            for &at in written.iter().rev().step_by(written.len() / places + 1) {
                let dir = tempfile::tempdir().unwrap();
                let changed = dir.path().join("changed");
                copy(&whole, &changed);
                let mut bytes = bytes.clone();
                bytes[at] ^= 1;
                fs::write(changed.join(&file), bytes).unwrap();
                let place = format!("byte {at} of {}", changed.join(&file).display());
                match SledDisk::open(&changed) {
                    // A long value is looked at as a whole only by who reads it.
                    Ok(disk) => match seal(disk).and_then(|disk| Ok(contents(&disk)?)) {
                        Ok(found) => assert!(found == all, "{place}: something is missing"),
                        Err(_) => refused += 1,
                    },
                    Err(error) => {
                        let message = error.to_string();
                        assert!(message.contains(&*changed.to_string_lossy()), "{place}: {message}");
                        refused += 1;
                    }
                }
            }
        }
        assert!(refused > 0, "nothing that was changed mattered in {}", whole.display());
    }
}

#[test]
fn a_database_may_have_more_than_is_noted_of_it_and_never_less() {
    let root = tempfile::tempdir().unwrap();
    let [older, newer] = ["older", "newer"].map(|name| root.path().join(name));
    drop(SledDisk::open(&older).unwrap());
    copy(&older, &newer);
    let disk = SledDisk::open(&newer).unwrap();
    write(&disk);
    let all = contents(&disk).unwrap();
    drop(disk);
    let [less, more] = [&older, &newer].map(|dir| fs::read(dir.join(REACH)).unwrap());

    // The power went before the last batches were noted, or while they were.
    for note in [&less[..], &more[..5], &[]] {
        fs::write(newer.join(REACH), note).unwrap();
        assert!(contents(&SledDisk::open(&newer).unwrap()).unwrap() == all, "{note:?}");
    }

    fs::write(older.join(REACH), more).unwrap();
    for start in 1..=2 {
        let refused = SledDisk::open(&older);
        let forgotten = matches!(refused, Err(DiskError::Damaged { source: EngineError::Forgotten, .. }));
        assert!(forgotten, "start {start}: {refused:?}");
    }
}

#[test]
fn a_journal_is_not_forgotten_with_the_row_that_names_its_epoch() {
    let root = tempfile::tempdir().unwrap();
    let [whole, changed] = ["whole", "changed"].map(|name| root.path().join(name));
    let disk = SledDisk::open(&whole).unwrap();
    write(&disk);
    copy(&whole, &changed);
    // Changed bytes take this row alone only from a batch of many segments: sled leaves out smaller ones as a whole.
    let database = sled::open(changed.join("sled")).unwrap();
    let row = database.remove(b"\0epoch").unwrap();
    assert!(row.is_some(), "the database does not name the journal's epoch");
    database.flush().unwrap();
    drop(database);
    let refused = SledDisk::open(&changed);
    let forgotten = matches!(refused, Err(DiskError::Damaged { source: EngineError::Forgotten, .. }));
    assert!(forgotten, "what the journal holds is missing: {refused:?}");
}
