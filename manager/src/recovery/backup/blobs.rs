//! The blob section of a backup with images, and streaming reads of backups of any format.
//!
//! The section has every blob of the state's catalog, ordered by digest. Each is split into chunks of up to 64 KiB, and all
//! chunks form one STREAM with a nonce of its own. The state gives the digests and sizes, so the section needs no framing and no
//! end marker. All functions block.

use super::{
    BackupError, BackupKey, Header,
    file::{BlobSection, HEADER_BYTES_MAX, NONCE, PIECE, TAG, open, seal_with},
};
use aead_stream::{DecryptorBE32, EncryptorBE32};
use chacha20poly1305::{KeyInit, XChaCha20Poly1305, aead::Payload};
use manager_core::state::{State, records::catalog::Catalog};
use proto::{
    content_digest::{ContentDigest, Hasher},
    model::Timestamp,
};
use std::{
    io::{self, BufRead, BufReader, Read},
    sync::Arc,
};

/// Encrypts the blobs that follow the state.
pub struct BlobWriter {
    stream: EncryptorBE32<XChaCha20Poly1305>,
    header: Vec<u8>,
}

impl BlobWriter {
    /// Returns the start of a backup with images, and the writer for the rest. Without images the start is a whole backup.
    pub fn start(
        state: &State,
        key: &BackupKey,
        created_at: Timestamp,
    ) -> Result<(Vec<u8>, Self), BackupError> {
        let mut nonce = [0; NONCE];
        getrandom::fill(&mut nonce)?;
        let blobs = &state.catalog().blobs;
        let bytes =
            blobs.values().map(|blob| blob.size + blob.size.div_ceil(PIECE as u64) * TAG as u64).sum();
        let section = (!blobs.is_empty()).then_some(BlobSection { bytes, nonce });
        let start = seal_with(state, key, created_at, section)?;
        let header = start[..Header::read(&start)?.1].to_vec();
        let cipher = XChaCha20Poly1305::new(&key.cipher_key().into());
        Ok((start, Self { stream: EncryptorBE32::from_aead(cipher, &nonce.into()), header }))
    }

    /// Encrypts the next blob of the catalog. If the content does not match the digest, its last chunk is withheld.
    pub fn write(
        &mut self,
        digest: &ContentDigest,
        size: u64,
        mut content: impl Read,
        mut emit: impl FnMut(Vec<u8>) -> io::Result<()>,
    ) -> io::Result<()> {
        let (mut hasher, mut buffer, mut left) = (Hasher::new(digest.algorithm()), vec![0; PIECE], size);
        while left > 0 {
            let chunk = &mut buffer[..chunk_bytes(left)];
            content.read_exact(chunk)?;
            hasher.update(chunk);
            left -= chunk.len() as u64;
            if left == 0 && hasher.digest() != *digest {
                return Err(io::Error::new(io::ErrorKind::InvalidData, "the leader's copy is corrupt"));
            }
            let sealed = self.stream.encrypt_next(Payload { msg: chunk, aad: &self.header });
            emit(sealed.map_err(|_| io::Error::other("the backup exceeds 2^32 chunks"))?)?;
        }
        Ok(())
    }
}

/// Receives the blobs of a backup, one after another.
pub trait BlobSink {
    /// The failure of the sink or of the backup.
    type Error: From<BackupError>;

    /// Takes the next authenticated chunk of a blob.
    fn write(&mut self, digest: &ContentDigest, chunk: &[u8]) -> Result<(), Self::Error>;

    /// Completes a blob. An empty blob has had no `write`.
    fn commit(&mut self, digest: &ContentDigest) -> Result<(), Self::Error>;
}

/// Discards the blobs.
impl BlobSink for io::Sink {
    type Error = BackupError;

    fn write(&mut self, _: &ContentDigest, _: &[u8]) -> Result<(), BackupError> {
        Ok(())
    }

    fn commit(&mut self, _: &ContentDigest) -> Result<(), BackupError> {
        Ok(())
    }
}

/// The part of a backup that follows the state.
pub struct BlobReader<R> {
    file: BufReader<R>,
    /// `None` for a backup without images.
    stream: Option<DecryptorBE32<XChaCha20Poly1305>>,
    header: Vec<u8>,
    catalog: Arc<Catalog>,
    offset: u64,
    file_bytes: u64,
}

/// Reads a backup up to the end of its state. The backup is complete only if [`BlobReader::copy_to`] succeeds too.
pub fn read_state<R: Read>(file: R, key: &BackupKey) -> Result<(Header, State, BlobReader<R>), BackupError> {
    let (mut file, mut start) = (BufReader::new(file), Vec::new());
    let mut lines = file.by_ref().take(HEADER_BYTES_MAX);
    for _ in 0..2 {
        lines.read_until(b'\n', &mut start).map_err(BackupError::Read)?;
    }
    let (header, header_bytes) = Header::read(&start)?;
    let file_bytes = header.file_bytes(header_bytes);
    file.by_ref().take(header.sealed_bytes()).read_to_end(&mut start).map_err(BackupError::Read)?;
    let (header, state) = open(&start, key).map_err(|error| match error {
        BackupError::CutShort { found, .. } => BackupError::CutShort { found, needed: file_bytes },
        other => other,
    })?;
    let stream = header.blobs.as_ref().map(|section| {
        let cipher = XChaCha20Poly1305::new(&key.cipher_key().into());
        DecryptorBE32::from_aead(cipher, &section.nonce.into())
    });
    let (catalog, offset) = (state.catalog().clone(), start.len() as u64);
    let rest =
        BlobReader { file, stream, header: start[..header_bytes].to_vec(), catalog, offset, file_bytes };
    Ok((header, state, rest))
}

impl<R: Read> BlobReader<R> {
    /// Decrypts all blobs into `sink`, and checks that nothing follows them.
    pub fn copy_to<S: BlobSink>(mut self, sink: &mut S) -> Result<(), S::Error> {
        if let Some(mut stream) = self.stream.take() {
            let catalog = self.catalog.clone();
            for (digest, blob) in &catalog.blobs {
                let mut left = blob.size;
                while left > 0 {
                    let chunk = self.next_chunk(&mut stream, chunk_bytes(left))?;
                    left -= chunk.len() as u64;
                    sink.write(digest, &chunk)?;
                }
                sink.commit(digest)?;
            }
        }
        if !self.file.fill_buf().map_err(BackupError::Read)?.is_empty() {
            return Err(BackupError::Damaged(self.offset).into());
        }
        Ok(())
    }

    fn next_chunk(
        &mut self,
        stream: &mut DecryptorBE32<XChaCha20Poly1305>,
        bytes: usize,
    ) -> Result<Vec<u8>, BackupError> {
        let (start, mut sealed) = (self.offset, Vec::with_capacity(bytes + TAG));
        self.file.by_ref().take((bytes + TAG) as u64).read_to_end(&mut sealed).map_err(BackupError::Read)?;
        self.offset += sealed.len() as u64;
        if sealed.len() < bytes + TAG {
            return Err(BackupError::CutShort { found: self.offset, needed: self.file_bytes });
        }
        stream
            .decrypt_next(Payload { msg: &sealed, aad: &self.header })
            .map_err(|_| BackupError::Damaged(start))
    }
}

/// Returns the size of the next chunk of a blob with `left` bytes remaining.
fn chunk_bytes(left: u64) -> usize {
    usize::try_from(left).map_or(PIECE, |left| left.min(PIECE))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::recovery::backup::{
        seal,
        testing::{Blobs, add_blobs, read_all, seal_with_images},
    };
    use manager_core::testing::{TestHarness, node};
    use proptest::prelude::*;
    use proto::{
        content_digest::Algorithm,
        testing::{damaged, read_frugally},
    };
    use std::sync::LazyLock;

    fn key() -> BackupKey {
        BackupKey::of_secret("a")
    }

    fn state_with(sizes: &[usize]) -> (State, Blobs) {
        let mut harness = TestHarness::new();
        let node = harness.add(node(1));
        let blobs = add_blobs(&mut harness, node, sizes);
        (State::from_image(harness.state.to_image()).unwrap(), blobs)
    }

    #[test]
    fn blobs_of_any_size_round_trip_encrypted() {
        let (state, blobs) = state_with(&[0, 1, PIECE - 1, PIECE, PIECE + 1, 3 * PIECE]);
        let file = seal_with_images(&state, &blobs, &key(), Timestamp(7));
        let (header, header_bytes) = Header::read(&file).unwrap();
        assert_eq!((header.format, header.omits_images), (2, false));
        assert_eq!(header.file_bytes(header_bytes), file.len() as u64);
        let plain = &blobs.values().find(|content| content.len() == PIECE).unwrap()[..32];
        assert!(!file.windows(plain.len()).any(|bytes| bytes == plain));
        let (_, restored, restored_blobs) = read_all(&file, &key()).unwrap();
        assert!(restored == state && restored_blobs == blobs);
    }

    #[test]
    fn a_backup_without_blobs_records_omitted_images() {
        let (state, _) = state_with(&[10]);
        let (header, restored, blobs) =
            read_all(&seal(&state, &key(), Timestamp(7)).unwrap(), &key()).unwrap();
        assert_eq!((header.format, header.omits_images, header.image_bytes()), (2, true, None));
        assert!(restored == state && blobs.is_empty());

        let (state, blobs) = state_with(&[]);
        for file in [
            seal(&state, &key(), Timestamp(7)).unwrap(),
            seal_with_images(&state, &blobs, &key(), Timestamp(7)),
        ] {
            let (_, header_bytes) = Header::read(&file).unwrap();
            let text = String::from_utf8_lossy(&file[..header_bytes]);
            assert!(!text.contains("images") && !text.contains("blobs"), "{text}");
        }
    }

    #[test]
    fn truncated_extended_and_reordered_blobs_are_rejected() {
        let (state, blobs) = state_with(&[2 * PIECE]);
        let file = seal_with_images(&state, &blobs, &key(), Timestamp(7));
        let (total, section) = (file.len(), file.len() - 2 * (PIECE + TAG));
        for length in [section - 1, section, section + PIECE + TAG, total - 1] {
            let error = read_all(&file[..length], &key()).unwrap_err();
            let expected = (length as u64, total as u64);
            assert!(
                matches!(error, BackupError::CutShort { found, needed } if (found, needed) == expected),
                "{error}"
            );
        }
        let mut swapped = file.clone();
        swapped[section..].rotate_left(PIECE + TAG);
        let other = seal_with_images(&state, &blobs, &key(), Timestamp(7));
        let spliced = [&file[..section], &other[other.len() - 2 * (PIECE + TAG)..]].concat();
        for (bytes, offset) in [(swapped, section), (spliced, section), ([&file[..], b"x"].concat(), total)] {
            let error = read_all(&bytes, &key()).unwrap_err();
            assert!(matches!(error, BackupError::Damaged(at) if at == offset as u64), "{error}");
        }
    }

    #[test]
    fn a_corrupt_or_short_replica_is_not_backed_up() {
        let (state, _) = state_with(&[]);
        let digest = ContentDigest::of(Algorithm::Sha256, b"right");
        for content in [&b"wrong"[..], &b"righ"[..]] {
            let (_, mut writer) = BlobWriter::start(&state, &key(), Timestamp(7)).unwrap();
            writer.write(&digest, 5, content, |_| panic!("a chunk was written")).unwrap_err();
        }
    }

    static SMALL: LazyLock<Vec<u8>> = LazyLock::new(|| {
        let (state, blobs) = state_with(&[300, 700]);
        seal_with_images(&state, &blobs, &key(), Timestamp(7))
    });

    proptest! {
        #[test]
        fn a_damaged_backup_with_images_is_rejected(bytes in damaged(vec![SMALL.clone()])) {
            let read = read_frugally(&bytes, |bytes| read_all(bytes, &key()));
            prop_assert!(read.is_err() || bytes == *SMALL);
        }
    }
}
