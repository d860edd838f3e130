use super::*;
use proptest::prelude::*;
use std::io::Write;
use tar::EntryType;

/// Builds an archive from types, names, and link targets or contents. The names are not validated.
fn tar_of(members: &[(EntryType, &str, &str)]) -> Vec<u8> {
    let mut archive = tar::Builder::new(Vec::new());
    for (kind, name, value) in members {
        let (mut header, is_link) = (tar::Header::new_gnu(), kind.is_symlink() || kind.is_hard_link());
        let (link, content) = if is_link { (*value, "") } else { ("", *value) };
        header.as_old_mut().name[..name.len()].copy_from_slice(name.as_bytes());
        header.as_old_mut().linkname[..link.len()].copy_from_slice(link.as_bytes());
        header.set_entry_type(*kind);
        header.set_mode(0o750);
        header.set_uid(7);
        header.set_gid(8);
        header.set_size(content.len() as u64);
        header.set_cksum();
        archive.append(&header, content.as_bytes()).unwrap();
    }
    archive.into_inner().unwrap()
}

fn with_file(content: &[u8]) -> TempDir {
    let source = tempfile::tempdir().unwrap();
    std::fs::write(source.path().join("data"), content).unwrap();
    source
}

fn gzip_of(content: &[u8]) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(content).unwrap();
    encoder.finish().unwrap()
}

#[test]
fn archives_are_detected_by_content() {
    let plain = tar_of(&[(EntryType::Regular, "d/a", "a")]);
    let mut bzip2 = bzip2::write::BzEncoder::new(Vec::new(), bzip2::Compression::fast());
    bzip2.write_all(&plain).unwrap();
    // The same entry, compressed with xz.
    let xz = hex::decode(include_str!("archive.tar.xz.hex").replace('\n', "")).unwrap();
    let zstd = zstd::encode_all(plain.as_slice(), 1).unwrap();
    for archive in [gzip_of(&plain), bzip2.finish().unwrap(), xz, zstd, plain] {
        let layer = add(&[], &with_file(&archive), "data", &to("/opt")).unwrap();
        assert_eq!(summary(&tree(&[&layer])), "opt/ opt/d/ opt/d/a=a");
        assert_eq!(access(&tree(&[&layer]), "opt/d/a"), (0o750, 7, 8));
    }
    for other in [Vec::new(), b"BZh9".to_vec(), vec![b'x'; 2000], vec![0; 2000], gzip_of(b"text")] {
        let (source, output) = (with_file(&other), tempfile::tempdir().unwrap());
        let layer = add(&[], &source, "data", &to("/opt")).unwrap();
        assert_eq!(std::fs::read(layer.path().join("opt")).unwrap(), other);
        assert!(!extract(&source.path().join("data"), output.path(), &CancellationToken::new()).unwrap());
    }
}

#[test]
fn later_entries_replace_earlier_ones_and_lower_layers() {
    let base = directory("mkdir merged replaced; echo old >merged/old; echo old >replaced/old");
    let source = with_file(&tar_of(&[
        (EntryType::Directory, "merged/", ""),
        (EntryType::Regular, "merged/a", "a"),
        (EntryType::Regular, "replaced", ""),
        (EntryType::Directory, "replaced/", ""),
        (EntryType::Link, "replaced/b", "merged/a"),
    ]));
    let layer = add(&[&base], &source, "data", &to("/")).unwrap();
    assert_eq!(summary(&tree(&[&base, &layer])), "merged/ merged/a=a merged/old=old replaced/ replaced/b=a");

    let (output, cancel) = (tempfile::tempdir().unwrap(), CancellationToken::new());
    assert!(extract(&source.path().join("data"), output.path(), &cancel).unwrap());
    assert_eq!(access(&tree(&[&output]), "merged/a"), (0o750, 0, 0));
    cancel.cancel();
    assert!(extract(&source.path().join("data"), output.path(), &cancel).is_err());
}

#[test]
fn an_archive_stays_in_its_destination_and_cannot_control_overlayfs() {
    let base = directory("mkdir -p opt/d; echo old >opt/d/old");
    let extracted = |members: &[(EntryType, &str, &str)]| {
        let layer = add(&[&base], &with_file(&tar_of(members)), "data", &to("/opt"));
        layer.map(|layer| summary(&tree(&[&base, &layer]))).unwrap_or_else(|error| error)
    };
    let through_link = extracted(&[(EntryType::Symlink, "up", "../.."), (EntryType::Regular, "up/a", "a")]);
    assert_eq!(through_link, "opt/ opt/a=a opt/d/ opt/d/old=old opt/up>../..");
    let opaque = (EntryType::XHeader, "pax", "41 SCHILY.xattr.trusted.overlay.opaque=y\n");
    assert_eq!(extracted(&[opaque, (EntryType::Directory, "d/", "")]), "opt/ opt/d/ opt/d/old=old");
    assert!(extracted(&[(EntryType::Regular, "../a", "")]).contains("escapes"));
    assert!(extracted(&[(EntryType::Link, "a", "/missing")]).contains("not a file of this step"));
    assert!(extracted(&[(EntryType::Char, "d", "")]).contains("marks a deleted file"));
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: proptest::test_runner::RngSeed::Fixed(1), ..Default::default() })]

    #[test]
    fn any_archive_is_survived_and_stays_inside(
        members in prop::collection::vec((0..4usize, "(a/|b/){0,2}(a|b|victim)", "(\\.\\.|\\.\\./victim|a|b|a/victim)"), 1..8),
    ) {
        let kinds = [EntryType::Regular, EntryType::Directory, EntryType::Symlink, EntryType::Link];
        let members: Vec<_> = members.iter().map(|(kind, name, value)| (kinds[*kind], name.as_str(), if *kind == 1 { "" } else { value.as_str() })).collect();
        let (source, outside) = (with_file(&tar_of(&members)), tempfile::tempdir().unwrap());
        let output = outside.path().join("output");
        std::fs::create_dir(&output).unwrap();
        std::fs::write(outside.path().join("victim"), "untouched").unwrap();
        let before = entry(&tree(&[&outside]), "victim");
        let _ = extract(&source.path().join("data"), &output, &CancellationToken::new());
        prop_assert_eq!(entry(&tree(&[&outside]), "victim"), before);
        prop_assert_eq!(std::fs::read_dir(outside.path()).unwrap().count(), 2);
    }
}
