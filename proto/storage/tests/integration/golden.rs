//! Golden files of the disk and seal formats. Every later version must open them.
//!
//! `SHOAL_WRITE=1` writes the files of the current formats if they are missing. Existing files never change.

use std::{
    fs,
    ops::ControlFlow,
    path::{Path, PathBuf},
    process::Command,
};
use storage::{
    disk::{DISK_FORMAT, Disk, KeyRange, MemDisk, Op, SledDisk, Table},
    sealed::{DataKey, SEAL_FORMAT, SealError, Sealed},
};

/// The first disk format that was released.
const FIRST_DISK_FORMAT: u32 = 2;

const FIRST: Table = Table::new("first");
const SECOND: Table = Table::new("second");
/// The table of the seal's format record.
const SEAL: Table = Table::new("seal");
/// Holds a value sealed by `DataKey::seal`; its key is the purpose.
const STANDALONE: Table = Table::new("standalone");

type Row = (Table, Vec<u8>, Vec<u8>);

fn golden_path(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden").join(name)
}

fn should_write(path: &Path) -> bool {
    std::env::var_os("SHOAL_WRITE").is_some() && !path.exists()
}

fn row(table: Table, key: &[u8], value: &[u8]) -> Row {
    (table, key.to_vec(), value.to_vec())
}

fn put(rows: impl IntoIterator<Item = Row>) -> Vec<Op> {
    rows.into_iter().map(|(table, key, value)| Op::put(table, key, value)).collect()
}

fn rows(disk: &impl Disk, tables: &[Table]) -> Vec<Row> {
    let mut rows = Vec::new();
    for &table in tables {
        let mut visit = |key, value| {
            rows.push((table, key, value));
            ControlFlow::Continue(())
        };
        disk.range(table, &KeyRange::all(), &mut visit).unwrap();
    }
    rows
}

/// A value that spans three sled rows or journal sectors.
fn long_value(seed: u8) -> Vec<u8> {
    (seed..=250).cycle().take(10_000).collect()
}

/// The content of a golden disk. The first three rows are in sled; the others are only in the journal until the disk is closed.
fn disk_rows() -> [Row; 6] {
    [
        row(FIRST, b"empty", b""),
        row(FIRST, b"long", &long_value(0)),
        row(FIRST, b"nul\0\xff", b"escaped key"),
        row(FIRST, b"overwritten", b"new value from the journal"),
        row(SECOND, b"long", &long_value(1)),
        row(SECOND, b"nul\0", b""),
    ]
}

fn fill(disk: &SledDisk) {
    let rows = disk_rows();
    let (in_sled, in_journal) = rows.split_at(3);
    disk.batch(put(in_sled.to_vec())).unwrap();
    disk.batch(put([row(FIRST, b"overwritten", b"old value"), row(FIRST, b"removed", b"gone")])).unwrap();
    // A removal moves the journal's content to sled and starts a new epoch.
    disk.batch(vec![Op::remove(FIRST, b"removed".to_vec())]).unwrap();
    disk.batch(put(in_journal[..1].to_vec())).unwrap();
    disk.batch(put(in_journal[1..].to_vec())).unwrap();
}

fn tar(flags: &[&str], archive: &Path, dir: &Path) {
    let status =
        Command::new("tar").args(flags).arg("-zf").arg(archive).arg("-C").arg(dir).arg(".").status().unwrap();
    assert!(status.success(), "tar failed on {}; SHOAL_WRITE=1 writes the current format", archive.display());
}

/// Checks the golden disks `disk-N-{variant}.tar.gz`. `before_archiving` gets the open disk, and may close it.
fn check_disks(variant: &str, before_archiving: fn(SledDisk) -> Option<SledDisk>) {
    let archive = |format: u32| golden_path(&format!("disk-{format}-{variant}.tar.gz"));
    if should_write(&archive(DISK_FORMAT)) {
        let dir = tempfile::tempdir().unwrap();
        let disk = SledDisk::open(dir.path()).unwrap();
        fill(&disk);
        let _open = before_archiving(disk);
        tar(
            &["-c", "--sort=name", "--owner=0", "--group=0", "--numeric-owner"],
            &archive(DISK_FORMAT),
            dir.path(),
        );
    }
    for format in FIRST_DISK_FORMAT..=DISK_FORMAT {
        let dir = tempfile::tempdir().unwrap();
        tar(&["-x", "--no-same-owner"], &archive(format), dir.path());
        let disk = SledDisk::open(dir.path()).unwrap();
        let mut expected = disk_rows().to_vec();
        assert_eq!(rows(&disk, &[FIRST, SECOND]), expected, "format {format}");

        let added = row(SECOND, b"written later", b"value");
        disk.batch(put([added.clone()])).unwrap();
        expected.push(added);
        drop(disk);
        assert_eq!(rows(&SledDisk::open(dir.path()).unwrap(), &[FIRST, SECOND]), expected, "format {format}");
    }
}

#[test]
fn a_crashed_disk_of_every_format_is_read_whole_with_its_journal() {
    check_disks("crashed", Some);
}

#[test]
fn a_closed_disk_of_every_format_is_read_whole() {
    check_disks("closed", |_| None);
}

fn data_key() -> DataKey {
    DataKey::from_bytes(*b"the data key of the golden files")
}

fn plaintext_rows() -> [Row; 3] {
    [row(FIRST, b"empty", b""), row(FIRST, b"nul\0\xff", b"hunter2"), row(SECOND, b"empty", b"another table")]
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect::<Vec<_>>().concat()
}

fn unhex(digits: &str) -> Vec<u8> {
    (0..digits.len()).step_by(2).map(|at| u8::from_str_radix(&digits[at..at + 2], 16).unwrap()).collect()
}

/// A golden file has one line for each encrypted row: the table, then the key and the value in hexadecimal.
#[test]
fn sealed_values_of_every_format_are_read_whole() {
    const TABLES: [Table; 4] = [SEAL, FIRST, SECOND, STANDALONE];
    let path = |format: u32| golden_path(&format!("seal-{format}.txt"));
    if should_write(&path(SEAL_FORMAT)) {
        let disk = MemDisk::new();
        Sealed::open(disk.clone(), &data_key()).unwrap().batch(put(plaintext_rows())).unwrap();
        disk.batch(put([row(STANDALONE, b"purpose", &data_key().seal(b"purpose", b"value").unwrap())]))
            .unwrap();
        let line = |(table, key, value): &Row| format!("{} {} {}\n", table.name(), hex(key), hex(value));
        fs::write(path(SEAL_FORMAT), rows(&disk, &TABLES).iter().map(line).collect::<String>()).unwrap();
    }
    for format in 1..=SEAL_FORMAT {
        let lines = fs::read_to_string(path(format)).expect("each format has a golden file; see SHOAL_WRITE");
        let parse = |line: &str| {
            let fields: Vec<&str> = line.split(' ').collect();
            let table = TABLES.into_iter().find(|table| table.name() == fields[0]).unwrap();
            (table, unhex(fields[1]), unhex(fields[2]))
        };
        let disk = MemDisk::new();
        disk.batch(put(lines.lines().map(parse))).unwrap();
        assert!(disk.get(SEAL, b"format").unwrap().unwrap().starts_with(&format.to_be_bytes()));
        assert!(matches!(
            Sealed::open(disk.clone(), &DataKey::from_bytes([0; 32])),
            Err(SealError::WrongKey)
        ));

        let sealed = Sealed::open(disk.clone(), &data_key()).unwrap();
        assert_eq!(rows(&sealed, &[FIRST, SECOND]), plaintext_rows(), "format {format}");
        let standalone = disk.get(STANDALONE, b"purpose").unwrap().unwrap();
        assert_eq!(data_key().unseal(b"purpose", &standalone).unwrap().as_slice(), b"value");
    }
}
