use crate::{list, paths, read};
use build_client::{ArchiveContext, ContextError, is_archive};
use std::{env, io::Read};
use tar::{
    EntryType::{self, Char, Directory, GNULongName, Link, Regular, Symlink},
    Header,
};

/// Builds an archive without the checks of `tar::Builder`. The last field is the content or the link's target.
fn tar(entries: &[(EntryType, &str, &str)]) -> Vec<u8> {
    let mut archive = tar::Builder::new(Vec::new());
    for &(kind, path, value) in entries {
        let (target, content) = if matches!(kind, Link | Symlink) { (value, "") } else { ("", value) };
        let mut header = Header::new_gnu();
        header.set_entry_type(kind);
        header.set_mode(0o750);
        header.set_size(content.len() as u64);
        header.as_old_mut().name[..path.len()].copy_from_slice(path.as_bytes());
        header.as_old_mut().linkname[..target.len()].copy_from_slice(target.as_bytes());
        header.set_cksum();
        archive.append(&header, content.as_bytes()).expect("an entry");
    }
    archive.into_inner().expect("an archive")
}

fn open(archive: &[u8]) -> Result<ArchiveContext, ContextError> {
    ArchiveContext::read(archive, &env::temp_dir())
}

#[test]
fn entries_are_listed_as_if_they_were_extracted() {
    let context = open(&tar(&[
        (Directory, "./", ""),
        (Link, "early", "a/b/file"),
        (Regular, "./a/b/file", "content"),
        (Directory, "a/", ""),
        (Regular, "/twice", "first"),
        (Link, "hard", "./twice"),
        (Regular, "twice", "second"),
        (Regular, "replaced/child", "gone"),
        (Symlink, "replaced", "/etc"),
        (Char, "device", ""),
    ]))
    .unwrap();
    assert_eq!(paths(&context), ["a", "a/b", "a/b/file", "early", "hard", "replaced", "twice"]);
    let modes: Vec<u32> = list(&context).iter().map(|file| file.mode).collect();
    assert_eq!(modes[..3], [0o040_750, 0o040_755, 0o100_750]);
    assert_eq!(
        ["early", "hard", "twice"].map(|path| read(&context, path).unwrap()),
        ["content", "first", "second"]
    );
    assert!(read(&context, "replaced").is_err() && read(&context, "replaced/child").is_err());
}

#[test]
fn the_dockerfile_is_found_through_links_and_selects_the_ignore_file() {
    let archive = tar(&[
        (Regular, ".dockerignore", "*\n!ci/real"),
        (Regular, "app.dockerignore", "*\n!secret"),
        (Symlink, "app", "/ci/../ci/real"),
        (Regular, "ci/real", "FROM a"),
        (Regular, "dockerfile", "FROM b"),
        (Symlink, "loop", "loop"),
        (Regular, "secret", "hunter2"),
    ]);
    let mut context = open(&archive).unwrap();
    assert_eq!(context.dockerfile("./app").unwrap(), b"FROM a");
    assert_eq!(paths(&context), ["secret"]);
    assert_eq!(context.dockerfile("Dockerfile").unwrap(), b"FROM b");
    assert_eq!(paths(&context), ["ci", "ci/real"]);
    assert!(read(&context, "secret").is_err());
    let mut from_docker = open(&archive).unwrap();
    from_docker.dockerfile("dockerfile").unwrap();
    from_docker.ignore_only_build_files("dockerfile");
    assert_eq!(paths(&from_docker), ["app", "app.dockerignore", "ci", "ci/real", "loop", "secret"]);
    for missing in ["loop", "ci", "other"] {
        assert!(matches!(context.dockerfile(missing), Err(ContextError::NoDockerfile(_))), "{missing}");
    }
}

#[test]
fn every_compression_is_detected() {
    let plain = tar(&[(Regular, "file", "content")]);
    let (mut gzip, mut bzip) = (Vec::new(), Vec::new());
    flate2::read::GzEncoder::new(&plain[..], flate2::Compression::fast()).read_to_end(&mut gzip).unwrap();
    bzip2::read::BzEncoder::new(&plain[..], bzip2::Compression::fast()).read_to_end(&mut bzip).unwrap();
    // Two concatenated streams from `xz -9`.
    let xz = include_bytes!("file.tar.xz").to_vec();
    for archive in [zstd::encode_all(&plain[..], 1).unwrap(), gzip, bzip, xz, plain] {
        assert!(is_archive(&archive));
        assert_eq!(read(&open(&archive).unwrap(), "file").unwrap(), "content");
    }
    assert!(!is_archive("FROM scratch\n".repeat(100).as_bytes()));
    assert!(paths(&open(&[]).unwrap()).is_empty());
}

#[test]
fn malformed_and_oversized_archives_are_rejected() {
    let mut huge = Header::new_gnu();
    huge.set_path("huge").unwrap();
    huge.set_mode(0o644);
    huge.set_size(build_client::MAX_ARCHIVE_BYTES + 1);
    huge.set_cksum();
    for (archive, cause) in [
        (tar(&[(Regular, "a/../../b", "")]), "`a/../../b` is outside of the context"),
        (
            tar(&[(Symlink, "a", "/"), (Regular, "a/b", "")]),
            "`a/b` is below an entry that is not a directory",
        ),
        (tar(&[(Link, "a", "/etc/passwd")]), "`a` is a hard link to a file that is not in the archive"),
        (tar(&[(Regular, "a", "content")])[..515].to_vec(), "`a` is truncated"),
        (tar(&[(GNULongName, "name", &"a".repeat(2 << 20)), (Regular, "a", "")]), "limit of 1 MiB"),
        (huge.as_bytes().to_vec(), "limit of 32 GiB"),
        (b"FROM scratch".to_vec(), "expected a tar archive"),
    ] {
        let error = open(&archive).err().expect(cause).to_string();
        assert!(error.contains(cause), "{error}");
    }
}

#[test]
fn any_sequence_of_entries_gives_an_error_or_a_valid_listing() {
    const PATHS: [&str; 8] = ["a", "a/b", "a/b/c", "./a-b", "a/../b", "/b/", "b/a", "."];
    let mut seed = 1u64;
    let mut pick = |count: usize| {
        seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (seed >> 33) as usize % count
    };
    for _ in 0..500 {
        let entries: Vec<_> = (0..4)
            .map(|_| ([Regular, Directory, Symlink, Link][pick(4)], PATHS[pick(8)], PATHS[pick(8)]))
            .collect();
        let Ok(context) = open(&tar(&entries)) else { continue };
        for file in list(&context).iter().filter(|file| file.mode >> 12 == 0o10) {
            let content = read(&context, str::from_utf8(&file.path).unwrap()).unwrap();
            assert_eq!(content.len() as u64, file.size_bytes, "{entries:?}");
        }
    }
}

#[test]
fn special_files_are_the_devices_and_hard_links() {
    let mut device = Header::new_ustar();
    device.set_path("null").unwrap();
    device.set_entry_type(Char);
    device.set_mode(0o666);
    device.set_size(0);
    device.set_device_major(1).unwrap();
    device.set_device_minor(3).unwrap();
    device.set_cksum();
    let archive =
        [device.as_bytes().to_vec(), tar(&[(Regular, "a", "content"), (Link, "b", "./a")])].concat();
    let special = build_client::SpecialFiles::read(std::io::Cursor::new(archive)).unwrap();
    assert_eq!(Vec::from_iter(special.hard_links), [(b"b".to_vec(), b"a".to_vec())]);
    let (file, major, minor) = &special.devices[0];
    assert_eq!((file.mode, *major, *minor), (0o020_666, 1, 3));
}
