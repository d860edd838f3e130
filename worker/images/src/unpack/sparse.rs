//! Sparse files in tar archives: the old GNU format, and versions 0.0, 0.1 and 1.0 of the PAX format.
//!
//! Each format lists the offset and length of every data segment. The archive stores only those segments.

use super::header::number;

const MALFORMED: &str = "malformed sparse file map";
/// Size of an offset or a length in the old GNU format, in bytes.
const FIELD: usize = 12;

/// A range of a file whose bytes are stored in the archive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Segment {
    pub offset: u64,
    pub length: u64,
}

/// The size of a file and its data segments, in order. Everything between them is a hole.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct FileMap {
    pub size: u64,
    pub segments: Vec<Segment>,
}

impl FileMap {
    /// Returns the map of a file without holes.
    pub(super) fn dense(size: u64) -> Self {
        Self { size, segments: vec![Segment { offset: 0, length: size }] }
    }

    /// Validates alternating offsets and lengths against the file's size and the number of stored bytes.
    pub(super) fn sparse(size: u64, numbers: &[u64], stored: u64) -> Result<Self, &'static str> {
        let (pairs, []) = numbers.as_chunks::<2>() else { return Err(MALFORMED) };
        let (mut end, mut total, mut segments) = (0, 0, Vec::new());
        for &[offset, length] in pairs {
            let next = offset.checked_add(length).filter(|next| offset >= end && *next <= size);
            end = next.ok_or(MALFORMED)?;
            total += length;
            segments.push(Segment { offset, length });
        }
        if total == stored { Ok(Self { size, segments }) } else { Err(MALFORMED) }
    }
}

/// The `GNU.sparse.*` records of a PAX header.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct PaxRecords {
    pub version: (u64, u64),
    /// The real path; the header has a synthetic one.
    pub name: Option<Vec<u8>>,
    pub size: Option<u64>,
    /// Alternating offsets and lengths, before version 1.0.
    pub numbers: Vec<u64>,
}

impl PaxRecords {
    /// Adds a record, given its key without the prefix.
    pub(super) fn add(&mut self, key: &[u8], value: &[u8]) -> Result<(), &'static str> {
        match (key, self.numbers.len() % 2) {
            (b"major", _) => self.version.0 = decimal(value)?,
            (b"minor", _) => self.version.1 = decimal(value)?,
            (b"name", _) => self.name = Some(value.to_vec()),
            (b"size" | b"realsize", _) => self.size = Some(decimal(value)?),
            (b"offset", 0) | (b"numbytes", 1) => self.numbers.push(decimal(value)?),
            (b"offset" | b"numbytes", _) => return Err(MALFORMED),
            (b"map", _) => {
                self.numbers = value.split(|byte| *byte == b',').map(decimal).collect::<Result<_, _>>()?;
            }
            _ => {}
        }
        Ok(())
    }
}

/// Parser for a version 1.0 map, which precedes the data: a count, then offsets and lengths, one per line.
#[derive(Default)]
pub(super) struct InlineMap {
    count: Option<u64>,
    line: Vec<u8>,
    pub numbers: Vec<u64>,
}

impl InlineMap {
    /// Parses the next block and returns whether the map is complete. The rest of the last block is padding.
    pub(super) fn feed(&mut self, block: &[u8]) -> Result<bool, &'static str> {
        for &byte in block {
            if byte != b'\n' {
                self.line.push(byte);
                continue;
            }
            let value = decimal(&self.line)?;
            self.line.clear();
            match self.count {
                None => self.count = Some(value.checked_mul(2).ok_or(MALFORMED)?),
                Some(_) => self.numbers.push(value),
            }
            if self.count == Some(self.numbers.len() as u64) {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// Appends the entries of an old GNU map: pairs of numeric fields, up to the first empty one.
pub(super) fn read_gnu_entries(entries: &[u8], numbers: &mut Vec<u64>) -> Result<(), &'static str> {
    for entry in entries.as_chunks::<{ 2 * FIELD }>().0.iter().take_while(|entry| entry[0] != 0) {
        numbers.extend([number::<u64>(&entry[..FIELD])?, number::<u64>(&entry[FIELD..])?]);
    }
    Ok(())
}

fn decimal(digits: &[u8]) -> Result<u64, &'static str> {
    std::str::from_utf8(digits).ok().and_then(|digits| digits.parse().ok()).ok_or(MALFORMED)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::{collection::vec, prelude::*};

    #[test]
    fn inconsistent_maps_are_rejected() {
        assert!(FileMap::sparse(10, &[0, 2, 8, 2], 4).is_ok());
        let wrong: [&[u64]; 6] =
            [&[0, 2, 8], &[0, 2, 1, 2], &[8, 2, 0, 2], &[0, 2, 9, 2], &[0, 2], &[u64::MAX, 4]];
        for numbers in wrong {
            assert_eq!(FileMap::sparse(10, numbers, 4), Err(MALFORMED), "{numbers:?}");
        }
    }

    proptest! {
        #[test]
        fn an_inline_map_is_parsed_across_blocks(pairs in vec(any::<[u64; 2]>(), 0..60), block in 1usize..600) {
            let numbers = pairs.concat();
            let lines: Vec<String> = numbers.iter().map(|number| format!("{number}\n")).collect();
            let text = format!("{}\n{}\0\0", pairs.len(), lines.concat());
            let mut map = InlineMap::default();
            prop_assert!(text.as_bytes().chunks(block).any(|block| map.feed(block).unwrap()));
            prop_assert_eq!(map.numbers, numbers);
        }

        #[test]
        fn any_map_is_survived(bytes in vec(any::<u8>(), 0..100), numbers in vec(0u64..20, 0..8), stored in 0u64..20) {
            let _ = InlineMap::default().feed(&bytes);
            let _ = PaxRecords::default().add(b"map", &bytes);
            let _ = read_gnu_entries(&bytes, &mut Vec::new());
            if let Ok(map) = FileMap::sparse(20, &numbers, stored) {
                prop_assert!(map.segments.is_sorted_by(|a, b| a.offset + a.length <= b.offset));
            }
        }
    }
}
