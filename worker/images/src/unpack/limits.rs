//! What is wrong with an archive, and how much of one is accepted.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// Bounds what one archive may unpack to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    /// Bytes of the uncompressed archive. The default, 64 GiB, leaves room for machine-learning images.
    pub bytes: u64,
    /// Largest ratio of an archive's disk usage to its compressed size. The default is 100; typical layers have 2 to 5.
    /// Blocks of zeros are stored as holes and do not count.
    pub ratio: u64,
    /// Bytes that all layers of an image may have beyond that together. The default is 1 GiB.
    pub surplus: u64,
    /// Bytes of zeros in the files of all layers of an image. They take no space, but decompressing and hashing them
    /// takes time. The default is 64 GiB.
    pub zeros: u64,
    /// Members of the archive. The default is two million; large real layers have a tenth of it.
    pub entries: u64,
    /// Bytes of a path. The default is the kernel's own limit, 4096.
    pub path: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            bytes: 64 << 30,
            ratio: 100,
            surplus: 1 << 30,
            zeros: 64 << 30,
            entries: 2_000_000,
            path: 4096,
        }
    }
}

/// Usage that all layers of an image share. Several layers are unpacked at once.
pub(crate) type Surplus = Arc<SharedUsage>;

/// Counters behind [`Surplus`], in bytes.
#[derive(Debug, Default)]
pub(crate) struct SharedUsage {
    /// Disk usage beyond the ratio of each layer.
    bytes: AtomicU64,
    zeros: AtomicU64,
}

/// What one archive may still take.
#[derive(Debug)]
pub(crate) struct Allowance {
    /// What the archive takes compressed, in bytes.
    packed: u64,
    /// What is left of so many times that.
    own: u64,
    surplus: Surplus,
    limits: Limits,
}

impl Allowance {
    pub(crate) fn new(packed: u64, limits: Limits, surplus: &Surplus) -> Self {
        let own = packed.saturating_mul(limits.ratio);
        Self { packed, own, surplus: surplus.clone(), limits }
    }

    /// Takes so many bytes of it for something at that place in the archive.
    pub(crate) fn take(&mut self, bytes: u64, place: &str) -> Result<(), ArchiveError> {
        let beyond = bytes.saturating_sub(self.own);
        self.own = self.own.saturating_sub(bytes);
        if beyond > 0
            && self.surplus.bytes.fetch_add(beyond, Ordering::Relaxed) + beyond > self.limits.surplus
        {
            let (packed, ratio) = (self.packed, self.limits.ratio);
            return Err(ArchiveError::Inflated { place: place.to_owned(), packed, ratio });
        }
        Ok(())
    }

    /// Accounts for zeros that are stored as a hole.
    pub(crate) fn take_zeros(&self, bytes: u64, place: &str) -> Result<(), ArchiveError> {
        let limit = self.limits.zeros;
        if self.surplus.zeros.fetch_add(bytes, Ordering::Relaxed) + bytes > limit {
            return Err(ArchiveError::TooLarge {
                place: place.to_owned(),
                what: "bytes of zeros per image",
                limit,
            });
        }
        Ok(())
    }
}

/// Says why an archive cannot be read, and at which entry.
#[derive(Debug, thiserror::Error)]
pub enum ArchiveError {
    /// It ends early.
    #[error("the archive is truncated at {place}: fetch it again")]
    Truncated {
        /// The entry that was being read, in words.
        place: String,
        /// What the reader said.
        #[source]
        source: io::Error,
    },
    /// It cannot be read or decompressed.
    #[error("cannot read the archive at {place}")]
    Unreadable {
        /// The entry that was being read, in words.
        place: String,
        /// What the reader said.
        #[source]
        source: io::Error,
    },
    /// It is something else altogether.
    #[error("not a tar archive: expected plain, gzip or zstd")]
    NotTar,
    /// It is no well-formed tar archive.
    #[error("the archive is corrupt at {place}: {reason}")]
    Corrupt {
        /// The entry that was being read, in words.
        place: String,
        /// What is wrong with it.
        reason: &'static str,
    },
    /// It is larger than is accepted.
    #[error("the archive exceeds the limit of {limit} {what} at {place}")]
    TooLarge {
        /// The entry that was being read, in words.
        place: String,
        /// What there is too much of.
        what: &'static str,
        /// The limit.
        limit: u64,
    },
    /// It is much larger than what came, as archives are that are made to fill disks.
    #[error(
        "the archive of {packed} bytes exceeds the compression ratio limit of {ratio} at {place}: the \
         image is malicious, or contains large files of repeated data"
    )]
    Inflated {
        /// The entry that was being read, in words.
        place: String,
        /// What it takes compressed, in bytes.
        packed: u64,
        /// How many times that it may have.
        ratio: u64,
    },
    /// It holds something that image layers do not.
    #[error("{place} is {kind}, which is not supported: build the image without it")]
    Unsupported {
        /// The entry, in words.
        place: String,
        /// What it is.
        kind: String,
    },
}

impl ArchiveError {
    pub(crate) fn read(place: &str, source: io::Error) -> Self {
        let place = place.to_owned();
        if source.kind() == io::ErrorKind::UnexpectedEof {
            return Self::Truncated { place, source };
        }
        Self::Unreadable { place, source }
    }
}
