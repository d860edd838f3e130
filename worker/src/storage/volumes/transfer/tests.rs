use super::*;
use crate::NamedVolumes;
use proptest::{prelude::*, test_runner::RngSeed};
use proto::{error_chain::full_chain, model::VolumeDevice};
use std::{cell::Cell, collections::BTreeMap, os::unix::net::UnixListener, process::Command};
use tar::EntryType;
use tempfile::TempDir;
use worker_files::END_OF_ARCHIVE;

/// A data directory with the empty volume `source`.
struct TestNode {
    dir: TempDir,
    volumes: Volumes,
}

impl TestNode {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let node = Self { volumes: Volumes::new(dir.path()), dir };
        fs::create_dir_all(node.data("source")).unwrap();
        node
    }

    fn data(&self, name: &str) -> PathBuf {
        self.volumes.named.join(name).join(DATA)
    }

    fn sh(&self, name: &str, script: &str) -> Vec<u8> {
        let output = Command::new("sh").args(["-ec", script]).current_dir(self.data(name)).output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        output.stdout
    }

    fn export(&self) -> Vec<u8> {
        let mut archive = Vec::new();
        self.volumes.export("source", None, &mut archive).unwrap();
        archive.extend(END_OF_ARCHIVE);
        archive
    }

    fn import(&self, name: &str, archive: &[u8]) -> Result<(), String> {
        let imported = self.volumes.import(name, archive, true, None, &|| Ok(Vec::new()));
        imported.map_err(|error| full_chain(&error))
    }

    /// Returns the error of an import that must leave nothing behind.
    fn reject(&self, archive: &[u8]) -> String {
        let error = self.import("new", archive).unwrap_err();
        assert!(local::is_empty(&self.volumes.named.join("new")).unwrap(), "{error}");
        error
    }

    /// Describes each file of a volume with its metadata and content.
    fn listing(&self, name: &str) -> BTreeMap<PathBuf, String> {
        let (mut listing, mut pending) = (BTreeMap::new(), vec![self.data(name)]);
        while let Some(path) = pending.pop() {
            let it = fs::symlink_metadata(&path).unwrap();
            if it.is_dir() {
                pending.extend(fs::read_dir(&path).unwrap().map(|entry| entry.unwrap().path()));
            }
            let xattrs: BTreeMap<_, _> = xattr::list(&path)
                .unwrap()
                .map(|key| (key.clone(), xattr::get(&path, key).unwrap()))
                .collect();
            let content = (it.is_file().then(|| fs::read(&path).unwrap()), fs::read_link(&path).ok());
            let all =
                (it.mode(), it.uid(), it.gid(), it.nlink(), it.mtime(), it.mtime_nsec(), xattrs, content);
            listing.insert(path.strip_prefix(self.data(name)).unwrap().to_owned(), format!("{all:?}"));
        }
        listing
    }
}

#[test]
fn a_downloaded_snapshot_is_imported_without_its_top_directory() {
    let node = TestNode::new();
    node.sh("source", "mkdir -m 700 _data; echo order >_data/rows; touch other");
    for (name, members, path, mode) in [
        ("download", "_data", "rows", 0o700),
        ("download-0.3", "_data/rows", "rows", 0o755),
        ("export", "--exclude other .", "_data/rows", 0o755),
        ("mixed", "_data other", "_data/rows", 0o755),
    ] {
        node.import(name, &node.sh("source", &format!("chmod 755 .; tar c {members}"))).unwrap();
        assert_eq!(fs::read(node.data(name).join(path)).unwrap(), b"order\n", "{name}");
        assert_eq!(fs::metadata(node.data(name)).unwrap().mode() & 0o777, mode, "{name}");
    }
}

/// Builds an archive of empty entries, each with a type, a name and a link target.
fn archive(entries: &[(EntryType, &str, &str)]) -> Vec<u8> {
    let mut builder = tar::Builder::new(Vec::new());
    for (kind, name, target) in entries {
        let mut header = tar::Header::new_gnu();
        header.as_old_mut().name[..name.len()].copy_from_slice(name.as_bytes());
        header.as_old_mut().linkname[..target.len()].copy_from_slice(target.as_bytes());
        header.set_entry_type(*kind);
        header.set_mode(0o755);
        header.set_uid(nix::unistd::geteuid().as_raw().into());
        header.set_gid(nix::unistd::getegid().as_raw().into());
        header.set_cksum();
        builder.append(&header, io::empty()).unwrap();
    }
    builder.into_inner().unwrap()
}

fn one_file() -> Vec<u8> {
    archive(&[(EntryType::Regular, "implied/file", "")])
}

#[test]
fn all_metadata_survives_a_round_trip_and_gnu_tar_agrees() {
    let node = TestNode::new();
    node.sh(
        "source",
        r#"long=$(printf %0150d 1); mkdir -p dir/$long; echo data >dir/$long/file; ln dir/$long/file hard
        ln -s dir/$long/file soft; ln -s /missing dangling; mkfifo fifo; echo odd >"$(printf 'a\n\377')"
        [ $(id -u) != 0 ] || chown -hR 3000000:70 .
        chmod 4751 hard; chmod 2750 dir; chmod 710 .; touch -hd @12.5 soft dir .; touch -d @-1.25 fifo"#,
    );
    xattr::set(node.data("source").join("hard"), "user.a=%3D", b"a\n\0b").unwrap();
    let (exported, expected) = (node.export(), node.listing("source"));
    node.import("copy", &exported).unwrap();
    assert_eq!(node.listing("copy"), expected);

    node.import("from-tar", &node.sh("source", "tar --xattrs --format=pax -cz .")).unwrap();
    assert_eq!(node.listing("from-tar"), expected);

    fs::write(node.dir.path().join("a.tar"), exported).unwrap();
    fs::create_dir_all(node.data("by-tar")).unwrap();
    node.sh("by-tar", "tar --xattrs -xpf ../../../a.tar");
    assert_eq!(node.listing("by-tar"), expected);
}

#[test]
fn a_file_does_not_inherit_a_default_acl_that_it_did_not_have() {
    let node = TestNode::new();
    node.sh("source", "mkdir -p dir/inner; touch dir/file");
    // Version 2, then read access for the owner, user 10, the group, the mask and others.
    let entries = [1, 2, 4, 0x10, 0x20].into_iter().flat_map(|tag| [tag, 0, 4, 0, 10, 0, 0, 0]);
    let acl: Vec<u8> = [2, 0, 0, 0].into_iter().chain(entries).collect();
    xattr::set(node.data("source").join("dir"), "system.posix_acl_default", &acl).unwrap();
    node.import("copy", &node.export()).unwrap();
    assert_eq!(node.listing("copy"), node.listing("source"));
}

#[test]
fn a_truncated_or_corrupt_archive_creates_no_volume() {
    let node = TestNode::new();
    node.sh("source", "seq 400 >a; head -c 2048 /dev/zero >b");
    let whole = node.export();
    for length in (256..whole.len()).step_by(256) {
        node.reject(&whole[..length]);
    }
    assert!(node.reject(&whole[..whole.len() - END_OF_ARCHIVE.len()]).contains("truncated"));
    assert!(node.reject(&whole.repeat(2)).contains("data follows"));
    assert!(node.reject(b"").contains("no entries"));
    assert!(node.reject(&[b'x'; 600]).contains("not a tar archive"));
    let mut compressed = node.sh("source", "tar -c . | gzip");
    let checksum = compressed.len() - 8;
    compressed[checksum] ^= 1;
    assert!(node.reject(&compressed).contains("checksum"));
}

#[test]
fn entries_stay_inside_the_volume() {
    let node = TestNode::new();
    node.sh("source", "echo kept >file");
    let before = node.listing("source");
    let link = (EntryType::Symlink, "link", "../../source/_data");
    node.reject(&archive(&[(EntryType::Regular, "../../source/_data/file", "")]));
    node.reject(&archive(&[link, (EntryType::Regular, "link/file", "")]));
    node.reject(&archive(&[link, (EntryType::Regular, "link/new/file", "")]));
    node.reject(&archive(&[link, (EntryType::Link, "hard", "link/file")]));
    node.import("copy", &archive(&[link, (EntryType::Directory, "link", "")])).unwrap();
    assert!(node.reject(&archive(&[(EntryType::Char, "device", "")])).contains("admin role"));
    assert!(node.import("../copy", &one_file()).unwrap_err().contains("not valid"));
    assert_eq!(node.listing("source"), before);
}

#[test]
fn an_import_needs_an_empty_local_volume_and_keeps_its_labels() {
    let node = TestNode::new();
    let dir = node.volumes.named.join("source");
    let device = VolumeDevice { kind: "tmpfs".into(), source: "tmpfs".into(), options: String::new() };
    Record { device: Some(device), ..Record::default() }.write(&dir).unwrap();
    assert!(node.import("source", &one_file()).unwrap_err().contains("not a plain local volume"));
    assert!(matches!(node.volumes.export("source", None, io::sink()), Err(TransferError::NotLocal(_))));

    let labeled = Record { labels: [("a".into(), "b".into())].into(), ..Record::default() };
    labeled.write(&dir).unwrap();
    node.import("source", &one_file()).unwrap();
    assert_eq!(Record::read(&dir).unwrap(), labeled);
    assert!(node.import("source", &one_file()).unwrap_err().contains("not empty"));
}

#[test]
fn an_import_is_reported_with_its_owner_until_the_volume_is_removed() {
    let node = TestNode::new();
    let named = NamedVolumes::new(node.dir.path());
    for name in ["source", "new"] {
        let mark = || {
            let report = node.volumes.report().unwrap().into_iter().find(|it| it.name == name);
            report.map(|it| (it.imported_at.is_some(), it.stack))
        };
        node.volumes.import(name, one_file().as_slice(), true, Some("shop"), &|| Ok(Vec::new())).unwrap();
        assert_eq!(mark(), Some((true, "shop".to_owned())));
        named.remove(name, &|| None).unwrap();
        assert_eq!(mark(), None);
        named.create(name, &VolumeOptions::default()).unwrap();
        assert_eq!(mark(), Some((false, String::new())));
    }
}

#[test]
fn a_container_that_starts_during_an_import_keeps_its_directory() {
    let node = TestNode::new();
    let inode = || fs::metadata(node.data("source")).unwrap().ino();
    let before = inode();
    for starts_at in 0..3 {
        let checks = Cell::new(0);
        let users = || {
            let has_started = checks.replace(checks.get() + 1) >= starts_at;
            Ok(if has_started { vec!["container db".to_owned()] } else { Vec::new() })
        };
        let imported = node.volumes.import("source", one_file().as_slice(), false, None, &users);
        assert!(matches!(imported, Err(TransferError::InUse(_))), "{imported:?}");
        assert_eq!(inode(), before);
    }
}

#[test]
fn an_interrupted_import_is_removed_and_one_in_progress_is_not() {
    let node = TestNode::new();
    let staging = Staging::claim(&node.volumes.named.join("source")).unwrap();
    let interrupted = node.volumes.named.join("other").join(IMPORTING);
    for path in [&staging.path, &interrupted] {
        fs::create_dir_all(path.join("part")).unwrap();
    }
    assert!(node.import("source", &one_file()).unwrap_err().contains("in progress"));
    node.volumes.remove_interrupted_imports();
    assert!(staging.path.exists() && !interrupted.exists());
}

#[test]
fn an_export_counts_sockets_and_fails_if_the_volume_is_removed() {
    let node = TestNode::new();
    UnixListener::bind(node.data("source").join("socket")).unwrap();
    assert_eq!(node.volumes.export("source", None, io::sink()).unwrap(), 1);

    node.sh("source", "seq 50000 >file");
    let remove = worker_files::Cutter::new(|_| {
        let _ = NamedVolumes::new(node.dir.path()).remove("source", &|| None);
        Ok(())
    });
    assert!(matches!(node.volumes.export("source", None, remove), Err(TransferError::Removed)));
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), cases: 64, ..ProptestConfig::default() })]

    #[test]
    fn any_extended_attribute_survives(name in "user\\.(%|=|25|3D|a| ){1,8}", value: Vec<u8>) {
        let node = TestNode::new();
        xattr::set(node.data("source"), name, &value).unwrap();
        fs::create_dir_all(node.data("copy")).unwrap();
        extract::extract(node.export().as_slice(), &node.data("copy"), true).unwrap();
        prop_assert_eq!(node.listing("copy"), node.listing("source"));
    }
}
