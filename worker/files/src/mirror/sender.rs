//! Mirrors a tree to a stream. It keeps a keyed hash of each block that it sent, and sends only those that differ.

use super::{
    MirrorError, Pass, Totals,
    attributes::Attributes,
    blocks::{Block, Blocks},
    index::Index,
    meter::Meter,
    replica::{Change, Place},
    scan::{Sink, scan},
    wire::Encoder,
};
use ring::{
    aead::{AES_128_GCM, Aad, LessSafeKey, Nonce, UnboundKey},
    error::Unspecified,
    rand::{SystemRandom, generate},
};
use rustix::fs::{Mode, OFlags, open};
use std::{
    fs::File,
    io::{self, BufWriter, Write},
    num::NonZeroU32,
    os::unix::fs::FileExt,
    path::Path,
    time::{Instant, SystemTime},
};

type Hash = [u8; 16];

/// The size of an offset and a hash.
const SLOT_BYTES: usize = size_of::<u64>() + size_of::<Hash>();
/// The offset that ends a file's list of hashes.
const END_OF_LIST: u64 = u64::MAX;

/// The state of one remote copy. A new sender, or one whose last pass failed, makes the receiver start over.
///
/// Drop it unless the receiver confirmed the last pass: the next one would fail with [`MirrorError::OutOfSync`].
#[derive(Debug, Default)]
pub struct Sender {
    pub(super) index: Index,
    log: Option<HashLog>,
}

impl Sender {
    /// Writes one pass to `stream`, and flushes it. The hashes go to an unnamed file in `scratch_dir`, which must exist.
    pub fn pass(
        &mut self,
        source: &Path,
        scratch_dir: &Path,
        stream: &mut dyn Write,
        pass: &Pass<'_>,
    ) -> Result<Totals, MirrorError> {
        let failed = |source| MirrorError::Write { path: scratch_dir.to_owned(), source };
        let previous = self.index.pass;
        let id = self.index.begin(Instant::now(), SystemTime::now());
        let log = match self.log.take() {
            Some(log) => log,
            None => HashLog::create(scratch_dir).map_err(failed)?,
        };
        let mut sink = StreamSink { encoder: Encoder::new(stream), log, scratch_dir };
        sink.encoder.header(previous, id).map_err(MirrorError::Stream)?;
        let totals = scan(source, &mut self.index, &mut sink, pass)?;
        sink.log.file.flush().map_err(failed)?;
        sink.encoder.finish().map_err(MirrorError::Stream)?;
        self.log = Some(sink.log);
        self.index.complete(id);
        Ok(totals)
    }
}

struct StreamSink<'a> {
    encoder: Encoder<'a>,
    log: HashLog,
    scratch_dir: &'a Path,
}

impl Sink for StreamSink<'_> {
    fn change(&mut self, change: &Change) -> Result<(), MirrorError> {
        self.encoder.change(change).map_err(MirrorError::Stream)
    }

    fn file(
        &mut self,
        place: &Place,
        attributes: &Attributes,
        blocks: &mut Blocks<'_>,
        mut hashes: Option<NonZeroU32>,
        meter: &mut Meter<'_>,
    ) -> Result<Option<NonZeroU32>, MirrorError> {
        let (scratch_dir, start) = (self.scratch_dir, self.log.next_slot);
        let failed = |source| MirrorError::Write { path: scratch_dir.to_owned(), source };
        self.encoder.file(place, attributes, blocks.size, hashes.is_some()).map_err(MirrorError::Stream)?;
        while let Some(block) = blocks.read(meter)? {
            if let Block::Data { offset, bytes } = block {
                let hash = self.log.hash(bytes);
                self.log.append(offset, &hash).map_err(failed)?;
                if let Some(cursor) = &mut hashes
                    && self.log.has(cursor, offset, &hash).map_err(failed)?
                {
                    continue;
                }
                meter.totals.written_bytes += bytes.len() as u64;
            }
            self.encoder.block(&block).map_err(MirrorError::Stream)?;
        }
        self.log.append(END_OF_LIST, &Hash::default()).map_err(failed)?;
        self.encoder.end_file().map_err(MirrorError::Stream)?;
        Ok(Some(start))
    }
}

/// An append-only file with a list of block hashes, ordered by offset, for each file that was read.
#[derive(Debug)]
struct HashLog {
    file: BufWriter<File>,
    key: Box<LessSafeKey>,
    /// Slots are numbered from 1.
    next_slot: NonZeroU32,
}

impl HashLog {
    fn create(directory: &Path) -> io::Result<Self> {
        let file =
            open(directory, OFlags::TMPFILE | OFlags::RDWR | OFlags::CLOEXEC, Mode::RUSR | Mode::WUSR)?;
        let key = generate::<[u8; 16]>(&SystemRandom::new())
            .and_then(|random| UnboundKey::new(&AES_128_GCM, &random.expose()))
            .map_err(|Unspecified| io::Error::other("the kernel provided no random bytes"))?;
        let key = Box::new(LessSafeKey::new(key));
        Ok(Self { file: BufWriter::new(File::from(file)), key, next_slot: NonZeroU32::MIN })
    }

    /// The block's GMAC, which is much faster than SHA-256: the final pass hashes while the service is down.
    ///
    /// Two blocks collide with a probability below 2^-100 while the key is secret. The nonce is constant, so two hashes
    /// reveal the key: they must never leave the unnamed file.
    fn hash(&self, block: &[u8]) -> Hash {
        let nonce = Nonce::assume_unique_for_key([0; 12]);
        let tag = self.key.seal_in_place_separate_tag(nonce, Aad::from(block), &mut []);
        *tag.expect("a block is within GCM's size limit").as_ref().first_chunk().expect("a tag has 16 bytes")
    }

    fn append(&mut self, offset: u64, hash: &Hash) -> io::Result<()> {
        self.next_slot = self.next_slot.checked_add(1).ok_or(io::ErrorKind::FileTooLarge)?;
        self.file.write_all(&offset.to_be_bytes())?;
        self.file.write_all(hash)
    }

    /// Whether a list of an earlier pass has this block. Advances `cursor` past `offset`.
    fn has(&self, cursor: &mut NonZeroU32, offset: u64, hash: &Hash) -> io::Result<bool> {
        let mut slot = [0u8; SLOT_BYTES];
        loop {
            self.file.get_ref().read_exact_at(&mut slot, u64::from(cursor.get() - 1) * SLOT_BYTES as u64)?;
            let found = u64::from_be_bytes(*slot.first_chunk().expect("a slot starts with an offset"));
            if found > offset {
                return Ok(false);
            }
            *cursor = cursor.saturating_add(1);
            if found == offset {
                return Ok(slot.ends_with(hash));
            }
        }
    }
}
