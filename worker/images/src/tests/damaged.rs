//! Damaged archives. The checksums of their headers are put right afterwards: else none of them would be read any further.

use std::fs;
use std::os::unix::fs::{MetadataExt, symlink};

use proptest::{collection, prelude::*, sample};
use tar::Header;

use super::archives::{Layer, Packing, pack};
use super::unpacking::UnpackDir;

const BLOCK: usize = 512;

/// Places, and what stands there instead; in half of all cases none.
fn damage() -> impl Strategy<Value = Vec<(sample::Index, u8)>> {
    // Sizes and kinds of entries are digits and letters.
    let byte = prop_oneof![any::<u8>(), sample::select(b"01234567LKSxg./".to_vec())];
    prop_oneof![Just(Vec::new()), collection::vec((any::<sample::Index>(), byte), 1..6)]
}

fn inflict(damage: &[(sample::Index, u8)], bytes: &mut [u8]) {
    for (at, byte) in damage {
        bytes[at.index(bytes.len())] = *byte;
    }
}

fn mend(archive: &mut [u8]) {
    for block in archive.as_chunks_mut::<BLOCK>().0.iter_mut().filter(|block| block[257..262] == *b"ustar") {
        let mut header = Header::new_old();
        header.as_mut_bytes().copy_from_slice(block);
        header.set_cksum();
        block.copy_from_slice(header.as_bytes());
    }
}

proptest! {
    /// Whatever is done to an archive's bytes, unpacking ends, and never touches anything outside.
    #[test]
    fn damaged_archives_are_survived_and_never_reach_outside(
        entries in collection::vec((0..6, "(\\.\\./|/|\\./|link/|dir/|\\.wh\\.){0,3}(a|link|dir|victim)"), 1..8),
        before in damage(),
        packing in sample::select(vec![Packing::Plain, Packing::Gzip, Packing::Zstd]),
        after in damage(),
    ) {
        let place = UnpackDir::new();
        let outside = place.0.path().join("victim");
        fs::write(&outside, "untouched").unwrap();
        symlink(place.0.path(), place.root().join("planted")).unwrap();
        let mut layer = Layer::new().symlink("link", "..");
        for (kind, name) in &entries {
            layer = match kind {
                0 => layer.file(name, b"evil"),
                1 => layer.folder(name),
                2 => layer.symlink(name, "../victim"),
                3 => layer.hard_link(name, "link/victim"),
                4 => layer.extended(&[("path", name.as_bytes()), ("SCHILY.xattr.user.a", b"b")]).file("x", b"evil"),
                _ => layer.file(&format!("planted/{name}"), b"evil"),
            };
        }
        let mut archive = layer.build();
        inflict(&before, &mut archive);
        mend(&mut archive);
        let mut packed = pack(&archive, packing);
        inflict(&after, &mut packed);
        let _ = place.unpack(&packed);
        let beside: Vec<_> = fs::read_dir(place.0.path()).unwrap().map(|entry| entry.unwrap().file_name()).collect();
        prop_assert_eq!(beside.len(), 2, "{:?}", beside);
        prop_assert_eq!(fs::read_to_string(&outside).unwrap(), "untouched");
        prop_assert_eq!(outside.metadata().unwrap().nlink(), 1);
    }
}
