//! Backups with images in memory, for tests.

use super::{BackupError, BackupKey, BlobSink, BlobWriter, Header, read_state};
use manager_core::{
    state::{State, Transaction, records::catalog_change::CatalogChange},
    testing::TestHarness,
};
use proto::{
    content_digest::{Algorithm, ContentDigest},
    model::{NodeId, Timestamp},
};
use std::collections::BTreeMap;

/// Content by digest.
pub(super) type Blobs = BTreeMap<ContentDigest, Vec<u8>>;

impl BlobSink for Blobs {
    type Error = BackupError;

    fn write(&mut self, digest: &ContentDigest, chunk: &[u8]) -> Result<(), BackupError> {
        self.entry(digest.clone()).or_default().extend(chunk);
        Ok(())
    }

    fn commit(&mut self, digest: &ContentDigest) -> Result<(), BackupError> {
        self.entry(digest.clone()).or_default();
        Ok(())
    }
}

/// Adds blobs of these sizes to repository `shoal.internal/app`. Those of odd sizes use SHA-512.
pub(super) fn add_blobs(harness: &mut TestHarness, node: NodeId, sizes: &[usize]) -> Blobs {
    let mut blobs = Blobs::new();
    for &size in sizes {
        let content: Vec<u8> = (0..=250).cycle().take(size).collect();
        let digest = ContentDigest::of([Algorithm::Sha256, Algorithm::Sha512][size % 2], &content);
        let repository = "shoal.internal/app".to_owned();
        let add = CatalogChange::AddBlob { repository, digest: digest.clone(), size: size as u64, node };
        harness.state.apply(&Transaction::of_catalog(vec![add], harness.now)).expect("the blob is valid");
        blobs.insert(digest, content);
    }
    blobs
}

pub(super) fn seal_with_images(state: &State, blobs: &Blobs, key: &BackupKey, at: Timestamp) -> Vec<u8> {
    let (mut file, mut writer) = BlobWriter::start(state, key, at).expect("the state has a cluster");
    for (digest, content) in blobs {
        let append = |chunk: Vec<u8>| {
            file.extend(chunk);
            Ok(())
        };
        writer.write(digest, content.len() as u64, &content[..], append).expect("the content matches");
    }
    file
}

pub(super) fn read_all(file: &[u8], key: &BackupKey) -> Result<(Header, State, Blobs), BackupError> {
    let (header, state, rest) = read_state(file, key)?;
    let mut blobs = Blobs::new();
    rest.copy_to(&mut blobs)?;
    Ok((header, state, blobs))
}
