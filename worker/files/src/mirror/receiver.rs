//! Applies a pass from an untrusted stream.

use super::{
    MirrorError,
    blocks::{Block, punch_hole},
    replica::Replica,
    wire::{Decoder, Message},
};
use std::{
    io::Read,
    os::{fd::AsFd, unix::fs::FileExt},
    path::Path,
};

/// Reads one pass of a [`Sender`](super::Sender) up to the end of the stream, applies it to the copy, and syncs that.
///
/// The sender chooses owners, modes and device numbers, so other users must have no access to the parent of `destination`.
pub fn receive(stream: &mut dyn Read, destination: &Path, state_dir: &Path) -> Result<(), MirrorError> {
    let mut decoder = Decoder::new(stream);
    let (base, id) = decoder.header().map_err(MirrorError::Stream)?;
    let (mut replica, previous) = Replica::open(destination, state_dir)?;
    // A pass without a base covers every name and byte, so nothing of an earlier copy survives it.
    if base.is_some() && base != previous {
        return Err(MirrorError::OutOfSync);
    }
    while !replica.has_ended() {
        match decoder.message().map_err(MirrorError::Stream)? {
            Message::Change(change) => replica.apply(&change)?,
            Message::File { place, attributes, size, is_delta } => {
                let file = replica.file(&place, size, is_delta).map_err(|error| replica.failed(error))?;
                while let Some(block) = decoder.block(size).map_err(MirrorError::Stream)? {
                    let written = match block {
                        Block::Data { offset, bytes } => file.write_all_at(bytes, offset),
                        Block::Hole(range) => punch_hole(&file, range),
                    };
                    written.map_err(|error| replica.failed(error))?;
                }
                attributes.apply(file.as_fd()).map_err(|error| replica.failed(error))?;
            }
        }
    }
    decoder.finish().map_err(MirrorError::Stream)?;
    replica.sync()?;
    replica.complete(id)
}
