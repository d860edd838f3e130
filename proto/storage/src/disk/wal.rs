//! The write-ahead log (the `journal` file): batches that are durable before they are in the database.
//!
//! A file of a fixed size, written from its beginning. A small batch becomes one record, and one sync makes it durable: with sled
//! it takes two writes and three syncs, and wakes seven threads twice. When the file is full, all that it holds goes to the
//! database as one batch, which also names the file's next epoch; from then on its records count no more.
//!
//! ```text
//! record  = crc32 | length | epoch | number | payload, from a sector's beginning (numbers are little endian)
//! payload = { stem's length (u16) | value's length (u32) | stem | value }
//! ```
//!
//! Each record is synced before the next one is written, so a power cut can only tear the last. One that is damaged with
//! others behind it is told from that. So an empty one follows the last, which nobody waits for: until the system has written it
//! back, which takes half a minute, damage to the last record looks like a power cut's.

use super::{EngineError, files::read_from_device, layout::Stem};
use crate::sabotage::Sabotage;
use std::{
    fs::{File, OpenOptions},
    io::{self, Read, Write},
    os::unix::fs::{FileExt, OpenOptionsExt},
    path::Path,
};

/// The file's size.
pub(super) const JOURNAL_BYTES: usize = 4 << 20;

/// What a device writes as a whole, at most: no two records share one, so none is lost with another that was being written
/// when the power went.
const SECTOR: usize = 4096;
const CRC_BYTES: usize = size_of::<u32>();
const HEAD_BYTES: usize = CRC_BYTES + size_of::<u32>() + 2 * size_of::<u64>();

/// Keys with their values, as the journal has them.
pub(super) type Puts = Vec<(Stem, Vec<u8>)>;

/// An open journal.
#[derive(Debug)]
pub(super) struct Wal {
    file: File,
    epoch: u64,
    /// Of the next record.
    number: u64,
    /// Where the next record begins.
    end: usize,
}

impl Wal {
    /// Makes an empty one, in place of any that is there, and waits until its room is its own.
    pub fn create(path: &Path) -> io::Result<()> {
        let mut file = OpenOptions::new().create(true).truncate(true).write(true).mode(0o600).open(path)?;
        // A file with holes would change its extents with every sync.
        file.write_all(&vec![0; JOURNAL_BYTES])?;
        file.sync_all()
    }

    /// Opens the journal of an epoch, and returns what its records put, in order.
    pub fn open(path: &Path, epoch: u64) -> Result<(Self, Puts), EngineError> {
        let file = OpenOptions::new().read(true).write(true).open(path)?;
        read_from_device(&file)?;
        let mut bytes = Vec::with_capacity(JOURNAL_BYTES);
        (&file).take(JOURNAL_BYTES as u64 + 1).read_to_end(&mut bytes)?;
        if bytes.len() != JOURNAL_BYTES {
            return Err(EngineError::Foreign("its write-ahead log has an unexpected size"));
        }
        let mut journal = Self { file, epoch, number: 0, end: 0 };
        let mut puts = Vec::new();
        while let Some((number, payload)) = record(&bytes, journal.end, epoch)
            && number == journal.number
        {
            read_puts(payload, &mut puts)
                .ok_or(EngineError::Foreign("its write-ahead log has a record in an unknown format"))?;
            journal.end += padded(payload.len());
            journal.number += 1;
        }
        let mut behind = (journal.end..JOURNAL_BYTES).step_by(SECTOR);
        if behind.any(|at| record(&bytes, at, epoch).is_some()) {
            return Err(EngineError::Foreign(
                "its write-ahead log has a corrupt record followed by valid ones",
            ));
        }
        Ok((journal, puts))
    }

    /// Whether there is room for a payload, and for the empty record behind it.
    pub fn has_room(&self, payload: &[u8]) -> bool {
        self.end + padded(payload.len()) + padded(0) <= JOURNAL_BYTES
    }

    /// Writes a payload for which there is room, and waits until it is on the device.
    pub fn append(&mut self, payload: &[u8]) -> io::Result<()> {
        let bytes = self.next(payload);
        self.file.write_all_at(&bytes, self.end as u64)?;
        self.end += bytes.len();
        self.number += 1;
        if !Sabotage::UnsyncedWrites.is_on() {
            self.file.sync_data()?;
            // The next one takes its place.
            self.file.write_all_at(&self.next(&[]), self.end as u64)?;
        }
        Ok(())
    }

    /// The next record, with its padding.
    fn next(&self, payload: &[u8]) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(padded(payload.len()));
        bytes.extend([0; CRC_BYTES]);
        bytes.extend((payload.len() as u32).to_le_bytes());
        bytes.extend(self.epoch.to_le_bytes());
        bytes.extend(self.number.to_le_bytes());
        bytes.extend(payload);
        let sum = crc32fast::hash(&bytes[CRC_BYTES..]);
        bytes[..CRC_BYTES].copy_from_slice(&sum.to_le_bytes());
        bytes.resize(padded(payload.len()), 0);
        bytes
    }

    /// Begins again at the file's beginning, in an epoch that the database knows by now.
    pub fn begin(&mut self, epoch: u64) {
        (self.epoch, self.number, self.end) = (epoch, 0, 0);
    }
}

/// The payload of a record that puts these values.
pub(super) fn payload<'a>(puts: impl IntoIterator<Item = &'a (Stem, Vec<u8>)>) -> Vec<u8> {
    let mut payload = Vec::new();
    for (stem, value) in puts {
        let stem = stem.as_bytes();
        payload.extend((stem.len() as u16).to_le_bytes());
        payload.extend((value.len() as u32).to_le_bytes());
        payload.extend(stem);
        payload.extend(value);
    }
    payload
}

/// Reads a payload; `None` if it is not one.
fn read_puts(mut payload: &[u8], puts: &mut Puts) -> Option<()> {
    while !payload.is_empty() {
        let (stem, rest) = payload.split_first_chunk()?;
        let (value, rest) = rest.split_first_chunk()?;
        let (stem, rest) = rest.split_at_checked(u16::from_le_bytes(*stem).into())?;
        let (value, rest) = rest.split_at_checked(u32::from_le_bytes(*value) as usize)?;
        puts.push((Stem::from_bytes(stem.to_vec()), value.to_vec()));
        payload = rest;
    }
    Some(())
}

/// The number and payload of the record of this epoch that begins there, if a whole one does.
fn record(bytes: &[u8], at: usize, epoch: u64) -> Option<(u64, &[u8])> {
    let bytes = bytes.get(at..)?;
    let (sum, summed) = bytes.split_first_chunk()?;
    let (length, rest) = summed.split_first_chunk()?;
    let (found, rest) = rest.split_first_chunk()?;
    if u64::from_le_bytes(*found) != epoch {
        return None;
    }
    let (number, rest) = rest.split_first_chunk()?;
    let payload = rest.get(..u32::from_le_bytes(*length) as usize)?;
    let summed = &summed[..HEAD_BYTES - CRC_BYTES + payload.len()];
    (crc32fast::hash(summed) == u32::from_le_bytes(*sum)).then_some((u64::from_le_bytes(*number), payload))
}

/// How much a record with such a payload takes of the file.
fn padded(payload: usize) -> usize {
    (HEAD_BYTES + payload).next_multiple_of(SECTOR)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::Table;
    use proptest::prelude::*;
    use std::{fs, path::PathBuf};
    use tempfile::TempDir;

    fn put(number: u8, length: usize) -> (Stem, Vec<u8>) {
        (Stem::new(Table::new("t"), &[number]), vec![number; length])
    }

    fn journal() -> (TempDir, PathBuf) {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("journal");
        Wal::create(&path).unwrap();
        (dir, path)
    }

    #[test]
    fn what_was_written_in_an_epoch_is_found_in_order_and_in_no_other() {
        let (_dir, path) = journal();
        let (mut journal, found) = Wal::open(&path, 7).unwrap();
        assert!(found.is_empty());
        let puts: Puts = (0..5).map(|number| put(number, usize::from(number) * 700)).collect();
        puts.iter().for_each(|put| journal.append(&payload([put])).unwrap());
        let (mut journal, found) = Wal::open(&path, 7).unwrap();
        assert!(found == puts);
        journal.append(&payload([&put(9, 1)])).unwrap();
        assert_eq!(Wal::open(&path, 7).unwrap().1.len(), 6);
        journal.begin(8);
        assert!(Wal::open(&path, 8).unwrap().1.is_empty());
        journal.append(&payload([&put(1, 1)])).unwrap();
        assert!(Wal::open(&path, 8).unwrap().1 == [put(1, 1)]);
    }

    #[test]
    fn it_has_room_for_as_much_as_fits() {
        let (_dir, path) = journal();
        let (mut journal, _) = Wal::open(&path, 1).unwrap();
        let mut half = vec![0; JOURNAL_BYTES / 2 - HEAD_BYTES];
        assert!(journal.has_room(&half));
        journal.append(&half).unwrap();
        assert!(!journal.has_room(&half), "an empty record has to follow");
        half.truncate(half.len() - SECTOR);
        assert!(journal.has_room(&half));
        journal.append(&half).unwrap();
        assert!(!journal.has_room(&[]));
    }

    proptest! {
        // Each has a file of 4 MiB.
        #![proptest_config(ProptestConfig::with_cases(ProptestConfig::default().cases / 8))]
        #[test]
        fn a_torn_end_is_left_out_and_a_damaged_middle_is_told(
            lengths in prop::collection::vec(0usize..3000, 1..8), damaged in 0usize..8, place in 0usize..3000,
        ) {
            let (_dir, path) = journal();
            let (mut journal, _) = Wal::open(&path, 3).unwrap();
            let (mut places, mut puts) = (vec![0], Vec::new());
            for (number, &length) in lengths.iter().enumerate() {
                puts.push(put(number as u8, length));
                journal.append(&payload(puts.last())).unwrap();
                places.push(journal.end);
            }
            let damaged = damaged % lengths.len();
            let written = HEAD_BYTES + payload([&puts[damaged]]).len();
            let mut bytes = fs::read(&path).unwrap();
            bytes[places[damaged] + place % written] ^= 1;
            fs::write(&path, &bytes).unwrap();
            prop_assert!(Wal::open(&path, 3).is_err(), "a record follows each of them");
            // The power went before the empty one was written back.
            bytes[journal.end..][..SECTOR].fill(0);
            fs::write(&path, &bytes).unwrap();
            match Wal::open(&path, 3) {
                Ok((_, found)) => {
                    prop_assert_eq!(damaged, lengths.len() - 1);
                    prop_assert!(found == puts[..damaged]);
                }
                Err(error) => {
                    prop_assert!(damaged < lengths.len() - 1, "{}", error);
                    prop_assert!(error.to_string().contains("corrupt"), "{}", error);
                }
            }
        }
    }
}
