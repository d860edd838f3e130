//! The file of a backup.
//!
//! ```text
//! shoal backup\n
//! {"format":2,"cluster":"…",…}\n      readable without the key
//! pieces of 64 KiB, each sealed       the state as a snapshot has it
//! chunks of the catalog's blobs       optional; see `blobs`
//! ```
//!
//! The pieces are sealed with XChaCha20-Poly1305 in the STREAM construction (Hoang, Reyhanitabar, Rogaway, Vizár 2015): none
//! can be left out, cut off or put elsewhere. Each is bound to the header too.

use super::BackupKey;
use aead_stream::{DecryptorBE32, EncryptorBE32};
use chacha20poly1305::{KeyInit, XChaCha20Poly1305, aead::Payload};
use manager_core::state::{State, StateSnapshot, StateSnapshotError};
use proto::{
    feature_level::FEATURE_LEVEL,
    model::{ClusterId, Timestamp},
};
use serde::{Deserialize, Serialize};

/// The format that is written. Format 1 has no blobs.
pub(super) const FORMAT: u32 = 2;
/// An upper bound of the magic line and the header together.
pub(super) const HEADER_BYTES_MAX: u64 = 4096;
const MAGIC: &[u8] = b"shoal backup\n";
/// Bytes of the state in one piece.
pub(super) const PIECE: usize = 64 << 10;
/// What sealing adds to a piece.
pub(super) const TAG: usize = 16;
/// What the construction leaves of the cipher's 24 bytes.
pub(super) const NONCE: usize = 19;

/// What can be known of a backup without its key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Header {
    /// The format of the file.
    pub format: u32,
    /// Of which cluster.
    pub cluster: ClusterId,
    /// How often that had been founded anew.
    pub generation: u64,
    /// What a program has to understand to read the state.
    pub feature_level: u32,
    /// When it was made.
    pub created_at: Timestamp,
    /// The name of the key.
    pub key: String,
    /// Bytes of the state.
    bytes: u64,
    nonce: [u8; NONCE],
    /// Whether the state lists images whose blobs are not in the file.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub omits_images: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) blobs: Option<BlobSection>,
}

/// Describes the blobs that follow the state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct BlobSection {
    /// The encrypted size.
    pub bytes: u64,
    pub nonce: [u8; NONCE],
}

/// Says why a backup can't be made or used.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// Something else.
    #[error("this file is not a shoal backup")]
    Foreign,
    /// Of a newer program.
    #[error(
        "the backup was written by a newer version of shoal (format {0}, this version supports {FORMAT}): \
         use that version"
    )]
    NewerFormat(u32),
    /// Of a cluster that had more features.
    #[error(
        "the backup needs feature level {0}, but this version supports {FEATURE_LEVEL}: use the newer \
         version of shoal"
    )]
    NewerLevel(u32),
    /// Another key.
    #[error(
        "the backup is encrypted with key {needed}, not {given}: use the key that `shoal swarm backup \
         key` printed on its cluster"
    )]
    WrongKey {
        /// The name of the right one.
        needed: String,
        /// The name of the one at hand.
        given: String,
    },
    /// Its end is missing.
    #[error("the backup is truncated: it has {found} of {needed} bytes; use another copy or another backup")]
    CutShort {
        /// Bytes there are.
        found: u64,
        /// Bytes there should be.
        needed: u64,
    },
    /// Something in it was changed.
    #[error("the backup is corrupt after byte {0}: use another copy or another backup")]
    Damaged(u64),
    /// There is nothing to back up, or nothing in it.
    #[error("the state contains no cluster")]
    NoCluster,
    /// The state can't be written.
    #[error("cannot encode the state")]
    Encode(#[from] rmp_serde::encode::Error),
    /// The state can't be read.
    #[error("cannot decode the state in the backup")]
    Decode(#[from] rmp_serde::decode::Error),
    /// The state is not whole.
    #[error(transparent)]
    Image(#[from] StateSnapshotError),
    /// The file or the stream failed.
    #[error("cannot read the backup")]
    Read(#[source] std::io::Error),
    /// No random bytes.
    #[error("cannot get random bytes from the system")]
    Random(#[from] getrandom::Error),
}

/// Returns an encrypted backup of a state, without the blobs of its images.
pub fn seal(state: &State, key: &BackupKey, created_at: Timestamp) -> Result<Vec<u8>, BackupError> {
    seal_with(state, key, created_at, None)
}

/// Returns the header and the encrypted state. The caller appends the section that `blobs` describes.
pub(super) fn seal_with(
    state: &State,
    key: &BackupKey,
    created_at: Timestamp,
    blobs: Option<BlobSection>,
) -> Result<Vec<u8>, BackupError> {
    let cluster = state.cluster().ok_or(BackupError::NoCluster)?;
    let image = rmp_serde::to_vec_named(&state.as_image())?;
    let mut nonce = [0; NONCE];
    getrandom::fill(&mut nonce)?;
    let header = Header {
        format: FORMAT,
        cluster: cluster.id,
        generation: cluster.generation.number,
        feature_level: cluster.feature_level,
        created_at,
        key: key.name(),
        bytes: image.len() as u64,
        nonce,
        omits_images: blobs.is_none() && !state.catalog().blobs.is_empty(),
        blobs,
    };
    let mut file = MAGIC.to_vec();
    file.extend(serde_json::to_vec(&header).expect("a header has only numbers and texts"));
    file.push(b'\n');
    let aad = file.clone();
    let cipher = XChaCha20Poly1305::new(&key.cipher_key().into());
    let mut sealer = EncryptorBE32::from_aead(cipher, &nonce.into());
    const LIMIT: &str = "there are fewer than 2^32 pieces";
    let last = (image.len().saturating_sub(1)) / PIECE * PIECE;
    for piece in image[..last].chunks(PIECE) {
        file.extend(sealer.encrypt_next(Payload { msg: piece, aad: &aad }).expect(LIMIT));
    }
    file.extend(sealer.encrypt_last(Payload { msg: &image[last..], aad: &aad }).expect(LIMIT));
    Ok(file)
}

impl Header {
    /// Reads the header from a file's first bytes; also tells where the rest begins.
    pub fn read(file: &[u8]) -> Result<(Self, usize), BackupError> {
        #[derive(Deserialize)]
        struct Format {
            format: u32,
        }
        let text = file.strip_prefix(MAGIC).ok_or(BackupError::Foreign)?;
        let end = text.iter().position(|&byte| byte == b'\n').ok_or(BackupError::Foreign)?;
        let damaged = |_| BackupError::Damaged(MAGIC.len() as u64);
        let Format { format } = serde_json::from_slice(&text[..end]).map_err(damaged)?;
        if format > FORMAT {
            return Err(BackupError::NewerFormat(format));
        }
        let header: Self = serde_json::from_slice(&text[..end]).map_err(damaged)?;
        Ok((header, MAGIC.len() + end + 1))
    }

    /// Returns the bytes that images take in the file, or `None` if it has none.
    pub fn image_bytes(&self) -> Option<u64> {
        self.blobs.as_ref().map(|section| section.bytes)
    }

    /// Returns the size of the complete file, given the header's size from [`Header::read`].
    pub fn file_bytes(&self, header_bytes: usize) -> u64 {
        self.sealed_bytes()
            .saturating_add(header_bytes as u64)
            .saturating_add(self.image_bytes().unwrap_or(0))
    }

    /// Returns the size of the encrypted state.
    pub(super) fn sealed_bytes(&self) -> u64 {
        let pieces = self.bytes.div_ceil(PIECE as u64).max(1);
        self.bytes.saturating_add(pieces.saturating_mul(TAG as u64))
    }
}

/// Authenticates and decodes the header and the state of a backup. `file` must end after the state.
pub fn open(file: &[u8], key: &BackupKey) -> Result<(Header, State), BackupError> {
    let (header, begin) = Header::read(file)?;
    if header.feature_level > FEATURE_LEVEL {
        return Err(BackupError::NewerLevel(header.feature_level));
    }
    if header.key != key.name() {
        return Err(BackupError::WrongKey { needed: header.key, given: key.name() });
    }
    let (aad, sealed) = file.split_at(begin);
    let (found, needed) = (file.len() as u64, header.sealed_bytes().saturating_add(begin as u64));
    if found < needed {
        return Err(BackupError::CutShort { found, needed });
    }
    if found > needed {
        return Err(BackupError::Damaged(needed));
    }
    let cipher = XChaCha20Poly1305::new(&key.cipher_key().into());
    let mut opener = DecryptorBE32::from_aead(cipher, &header.nonce.into());
    let mut image = Vec::with_capacity(sealed.len());
    let last = (sealed.len() - 1) / (PIECE + TAG) * (PIECE + TAG);
    for (place, msg) in (begin..).step_by(PIECE + TAG).zip(sealed[..last].chunks(PIECE + TAG)) {
        let damaged = |_| BackupError::Damaged(place as u64);
        image.extend(opener.decrypt_next(Payload { msg, aad }).map_err(damaged)?);
    }
    let damaged = |_| BackupError::Damaged((begin + last) as u64);
    image.extend(opener.decrypt_last(Payload { msg: &sealed[last..], aad }).map_err(damaged)?);
    let state = State::from_image(rmp_serde::from_slice::<StateSnapshot>(&image)?)?;
    // What the header says of it is for those without the key.
    match state.cluster().map(|cluster| cluster.feature_level) {
        None => Err(BackupError::NoCluster),
        Some(level) if level > FEATURE_LEVEL => Err(BackupError::NewerLevel(level)),
        Some(_) => Ok((header, state)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use manager_core::testing::{TestHarness, node, service};
    use proptest::prelude::*;
    use proto::testing::{damaged, near, read_frugally};
    use std::sync::LazyLock;

    const SECRET: &str = "very secret";

    fn key(text: &str) -> BackupKey {
        BackupKey::of_secret(text)
    }

    /// A state of several pieces, with a secret in it.
    fn state() -> State {
        let mut harness = TestHarness::new();
        harness.add(node(1));
        harness.create(service("web"));
        harness.add_secret("password", SECRET);
        for number in 0..60 {
            harness.add_secret(&format!("filler{number}"), &"x".repeat(3000));
        }
        State::from_image(harness.state.to_image()).unwrap()
    }

    #[test]
    fn a_state_comes_back_and_nothing_of_it_can_be_read_in_the_file() {
        let state = state();
        let file = seal(&state, &key("a"), Timestamp(7)).unwrap();
        assert!(file.len() > 2 * PIECE);
        assert!(!file.windows(SECRET.len()).any(|bytes| bytes == SECRET.as_bytes()));
        let (header, opened) = open(&file, &key("a")).unwrap();
        assert_eq!((opened == state, header.created_at), (true, Timestamp(7)));
    }

    #[test]
    fn another_key_and_a_file_cut_anywhere_are_named() {
        let file = seal(&state(), &key("a"), Timestamp(7)).unwrap();
        let refused = open(&file, &key("b")).unwrap_err();
        assert!(matches!(refused, BackupError::WrongKey { .. }), "{refused}");
        for length in [file.len() - 1, file.len() / 2, 400] {
            let refused = open(&file[..length], &key("a")).unwrap_err();
            assert!(matches!(refused, BackupError::CutShort { .. }), "{length}: {refused}");
        }
        assert!(matches!(open(b"PK", &key("a")), Err(BackupError::Foreign)));
    }

    #[test]
    fn no_byte_can_be_changed_and_no_piece_be_put_elsewhere() {
        let file = seal(&state(), &key("a"), Timestamp(7)).unwrap();
        let (_, begin) = Header::read(&file).unwrap();
        for place in [MAGIC.len() + 30, begin, begin + PIECE + TAG, file.len() - 1] {
            let mut damaged = file.clone();
            damaged[place] ^= 1;
            assert!(open(&damaged, &key("a")).is_err(), "byte {place} was changed");
        }
        let mut swapped = file.clone();
        let (one, other) = swapped[begin..].split_at_mut(PIECE + TAG);
        one.swap_with_slice(&mut other[..PIECE + TAG]);
        assert!(matches!(open(&swapped, &key("a")), Err(BackupError::Damaged(at)) if at == begin as u64));
    }

    #[test]
    fn a_backup_of_a_newer_program_is_refused_with_what_to_do() {
        let mut harness = TestHarness::new();
        harness.edit_cluster(|cluster| cluster.feature_level = FEATURE_LEVEL + 1);
        let file = seal(&harness.state, &key("a"), Timestamp(7)).unwrap();
        assert!(matches!(open(&file, &key("a")), Err(BackupError::NewerLevel(_))));
        let newer = [MAGIC, b"{\"format\":3,\"all\":\"new\"}\n"].concat();
        assert!(matches!(open(&newer, &key("a")), Err(BackupError::NewerFormat(3))));
    }

    /// A backup of little, whose header makes up a good part of it.
    static SMALL: LazyLock<Vec<u8>> = LazyLock::new(|| {
        let mut harness = TestHarness::new();
        harness.add(node(1));
        seal(&harness.state, &key("a"), Timestamp(7)).unwrap()
    });

    proptest! {
        #[test]
        fn a_garbled_backup_is_survived_and_refused(bytes in damaged(vec![SMALL.clone()])) {
            let opened = read_frugally(&bytes, |bytes| open(bytes, &key("a")));
            prop_assert!(opened.is_err() || bytes == *SMALL);
        }

        #[test]
        fn a_garbled_header_is_survived(header in near(&[
            r#"{"format":1,"cluster":"1","generation":0,"feature_level":6,"created_at":7,"key":"a47b1a45","bytes":300,"nonce":[1,2]}"#,
            r#"{"format":1,"bytes":18446744073709551615}"#,
        ])) {
            let file = [MAGIC, header.as_bytes(), b"\n and more"].concat();
            let _ = read_frugally(&file, |file| open(file, &key("a")).map(|_| ()).map_err(|error| error.to_string()));
        }
    }
}
