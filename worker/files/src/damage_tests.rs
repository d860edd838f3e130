//! Damaged archives: whatever is in them, unpacking ends, takes little, and touches nothing outside. The checksums of their headers
//! are put right: else none would be read any further.

use crate::{FilesError, Owners, Root};
use proptest::{prelude::*, sample::select};
use proto::testing::{damaged, read_frugally};
use std::{fs, os::unix::fs::MetadataExt};
use tar::{Builder, EntryType, Header};

const BLOCK: usize = 512;

fn header(kind: EntryType) -> Header {
    let mut header = Header::new_gnu();
    header.set_entry_type(kind);
    header.set_mode(0o4755);
    header.set_uid(0);
    header.set_gid(0);
    header.set_mtime(7);
    header.set_size(0);
    header
}

fn archive() -> Vec<u8> {
    let mut archive = Builder::new(Vec::new());
    archive.append_data(&mut header(EntryType::Directory), "folder", &b""[..]).unwrap();
    archive.append_link(&mut header(EntryType::Symlink), "link", "..").unwrap();
    for name in ["folder/file", "link/secret", &"n".repeat(150)] {
        let mut header = header(EntryType::Regular);
        header.set_size(7);
        archive.append_data(&mut header, name, &b"content"[..]).unwrap();
    }
    archive.append_link(&mut header(EntryType::Link), "same", "folder/file").unwrap();
    archive.into_inner().unwrap()
}

fn mend(mut archive: Vec<u8>) -> Vec<u8> {
    for block in archive.as_chunks_mut::<BLOCK>().0.iter_mut().filter(|block| block[257..262] == *b"ustar") {
        let mut header = Header::new_old();
        header.as_mut_bytes().copy_from_slice(block);
        header.set_cksum();
        block.copy_from_slice(header.as_bytes());
    }
    archive
}

/// Unpacks an archive into a folder beside a secret, and looks whether that is as it was.
fn unpack(archive: &[u8], owners: Owners) -> Result<(), FilesError> {
    let outside = tempfile::tempdir().unwrap();
    let (secret, inside) = (outside.path().join("secret"), outside.path().join("in"));
    fs::write(&secret, "of the node").unwrap();
    fs::create_dir(&inside).unwrap();
    let root = Root::open(&inside).unwrap();
    let unpacked = read_frugally(archive, |archive| root.unpack("".as_ref(), owners, archive));
    assert_eq!(fs::read(&secret).unwrap(), b"of the node");
    assert_eq!((secret.metadata().unwrap().nlink(), fs::read_dir(&outside).unwrap().count()), (1, 2));
    unpacked
}

#[test]
fn a_few_bytes_do_not_become_a_file_that_fills_the_disk() {
    unpack(&archive(), Owners::Target).unwrap();
    let mut header = header(EntryType::GNUSparse);
    let sparse = header.as_gnu_mut().unwrap();
    // A hole of a GiB.
    sparse.realsize = *b"10000000000\0";
    (sparse.sparse[0].offset, sparse.sparse[0].numbytes) = (sparse.realsize, *b"00000000000\0");
    let mut archive = Builder::new(Vec::new());
    archive.append_data(&mut header, "file", &b""[..]).unwrap();
    let refused = unpack(&archive.into_inner().unwrap(), Owners::Target).unwrap_err();
    assert!(matches!(refused, FilesError::Sparse { .. }), "{refused}");
}

proptest! {
    #[test]
    fn garbled_archives_are_survived(
        archive in damaged(vec![archive()]), owners in select(vec![Owners::Kept, Owners::Target]),
    ) {
        let _ = unpack(&mend(archive), owners);
    }
}
