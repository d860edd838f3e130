//! Mirrors a tree to another directory of this node, with reflinks or by comparing blocks.

use super::{
    MirrorError, Pass, Totals,
    attributes::Attributes,
    blocks::{BLOCK_BYTES, Block, Blocks, punch_hole},
    index::Index,
    meter::Meter,
    replica::{Change, Place, Replica},
    scan::{Sink, scan},
};
use rustix::fs::ioctl_ficlone;
use std::{
    mem,
    num::NonZeroU32,
    os::{fd::AsFd, unix::fs::FileExt},
    path::Path,
    time::{Instant, SystemTime},
};

/// From this size, a still pass clones a file without first looking for a difference, which would lengthen the pause.
const BLIND_CLONE_BYTES: u64 = 1 << 20;

/// The state of one local copy. A new mirror, or one whose last pass failed, compares all files.
#[derive(Debug, Default)]
pub struct Mirror {
    pub(super) index: Index,
}

impl Mirror {
    /// Updates the copy, and does not sync it. Unchanged files keep their inode and ctime, and changed files get a new ctime.
    pub fn pass(
        &mut self,
        source: &Path,
        destination: &Path,
        state_dir: &Path,
        pass: &Pass<'_>,
    ) -> Result<Totals, MirrorError> {
        let (replica, previous) = Replica::open(destination, state_dir)?;
        if previous != self.index.pass {
            self.index.pass = None;
        }
        let id = self.index.begin(Instant::now(), SystemTime::now());
        let mut sink = LocalSink::new(replica);
        let totals = scan(source, &mut self.index, &mut sink, pass)?;
        sink.replica.complete(id)?;
        self.index.complete(id);
        Ok(totals)
    }
}

pub(super) struct LocalSink {
    pub replica: Replica,
    buffer: Vec<u8>,
}

impl LocalSink {
    pub fn new(replica: Replica) -> Self {
        Self { replica, buffer: vec![0; BLOCK_BYTES] }
    }
}

impl Sink for LocalSink {
    fn change(&mut self, change: &Change) -> Result<(), MirrorError> {
        self.replica.apply(change)
    }

    fn file(
        &mut self,
        place: &Place,
        attributes: &Attributes,
        blocks: &mut Blocks<'_>,
        _hashes: Option<NonZeroU32>,
        meter: &mut Meter<'_>,
    ) -> Result<Option<NonZeroU32>, MirrorError> {
        let Self { replica, buffer } = self;
        let copy = replica.file(place, blocks.size, false).map_err(|error| replica.failed(error))?;
        let failed = |error| replica.failed(error);
        let (source, mut is_untried) = (blocks.file, true);
        // Whatever a failed clone leaves behind is repaired by the comparison.
        let mut try_clone = || mem::take(&mut is_untried) && ioctl_ficlone(&copy, source).is_ok();
        let mut is_cloned = !meter.pass.is_live && blocks.size >= BLIND_CLONE_BYTES && try_clone();
        while !is_cloned {
            match blocks.read(meter)? {
                None => break,
                Some(Block::Hole(range)) => punch_hole(&copy, range).map_err(failed)?,
                Some(Block::Data { offset, bytes }) => {
                    let present = &mut buffer[..bytes.len()];
                    copy.read_exact_at(present, offset).map_err(failed)?;
                    if *present == *bytes {
                        continue;
                    }
                    is_cloned = try_clone();
                    if !is_cloned {
                        copy.write_all_at(bytes, offset).map_err(failed)?;
                        meter.totals.written_bytes += bytes.len() as u64;
                    }
                }
            }
        }
        meter.visit(blocks.remaining());
        attributes.apply(copy.as_fd()).map_err(failed)?;
        Ok(None)
    }
}
