//! Tests both kinds of mirror on real directories.

use super::{
    Mirror, MirrorError, Pass, Sender, Totals,
    attributes::Attributes,
    blocks::{BLOCK_BYTES, punch_hole},
    receive,
    replica::{Change, Place, Special},
    scan::has_reliable_ctimes,
    wire::Encoder,
};
use crate::Walk;
use proptest::{collection::vec, prelude::*};
use proto::testing::seeded;
use rustix::fs::{CWD, FileType, Mode, OFlags, mknodat, open};
use sha2::{Digest, Sha256};
use std::{
    cell::RefCell,
    collections::BTreeMap,
    ffi::CString,
    fs::{self, File, Permissions},
    io,
    num::NonZeroU64,
    os::unix::fs::{FileExt, MetadataExt, PermissionsExt, lchown, symlink},
    path::{Path, PathBuf},
    time::{Duration, Instant, UNIX_EPOCH},
};
use tempfile::TempDir;

const BLOCK: u64 = BLOCK_BYTES as u64;
const LIVE: Pass<'static> =
    Pass { is_live: true, deadline: None, is_cancelled: &|| false, progress: &|_| {} };
const STILL: Pass<'static> = Pass { is_live: false, ..LIVE };

/// A source with a local and a streamed copy.
struct Fixture {
    root: TempDir,
    /// In memory, because the receiver syncs the whole file system.
    remote: TempDir,
    mirror: Mirror,
    sender: Sender,
}

impl Fixture {
    fn new() -> Self {
        let (root, remote) = (tempfile::tempdir().unwrap(), tempfile::tempdir_in("/dev/shm").unwrap());
        fs::create_dir(root.path().join("source")).unwrap();
        let (mut mirror, mut sender) = (Mirror::default(), Sender::default());
        // `await_new_ctime` replaces the settle time.
        (mirror.index.settle_time, sender.index.settle_time) = (Duration::ZERO, Duration::ZERO);
        Self { root, remote, mirror, sender }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.root.path().join(name)
    }

    fn copy(&mut self, pass: &Pass<'_>) -> Result<Totals, MirrorError> {
        let [source, copy, state] = ["source", "copy", "state"].map(|name| self.path(name));
        self.mirror.pass(&source, &copy, &state, pass)
    }

    fn send(&mut self, pass: &Pass<'_>) -> (Vec<u8>, Totals) {
        let (source, mut stream) = (self.path("source"), Vec::<u8>::new());
        let totals = self.sender.pass(&source, self.remote.path(), &mut stream, pass).unwrap();
        (stream, totals)
    }

    fn receive(&self, mut stream: &[u8]) -> Result<(), MirrorError> {
        receive(&mut stream, &self.remote.path().join("copy"), &self.remote.path().join("state"))
    }

    /// Updates both copies, and checks that they equal the source.
    fn sync(&mut self, pass: &Pass<'_>) -> [Totals; 2] {
        let (copied, (stream, sent)) = (self.copy(pass).unwrap(), self.send(pass));
        self.receive(&stream).unwrap();
        let expected = describe(&self.path("source"));
        assert_eq!(describe(&self.path("copy")), expected);
        assert_eq!(describe(&self.remote.path().join("copy")), expected);
        await_new_ctime(self.root.path());
        [copied, sent]
    }
}

fn ctime(path: &Path) -> (i64, i64) {
    let metadata = fs::symlink_metadata(path).unwrap();
    (metadata.ctime(), metadata.ctime_nsec())
}

/// Returns once the file system's clock has advanced.
fn await_new_ctime(directory: &Path) {
    let touch = || {
        fs::set_permissions(directory, Permissions::from_mode(0o700)).unwrap();
        ctime(directory)
    };
    let first = touch();
    while touch() == first {
        std::thread::yield_now();
    }
}

fn paths(root: &Path) -> Vec<PathBuf> {
    let mut all = vec![root.to_owned()];
    if fs::symlink_metadata(root).unwrap().is_dir() {
        all.extend(fs::read_dir(root).unwrap().flat_map(|entry| paths(&entry.unwrap().path())));
    }
    all.sort();
    all
}

/// Lists all that a copy must keep. Hard links appear as the first name of their inode.
fn describe(root: &Path) -> Vec<String> {
    let (mut lines, mut inodes) = (Vec::new(), BTreeMap::new());
    for path in paths(root) {
        let (name, stat) = (path.strip_prefix(root).unwrap(), fs::symlink_metadata(&path).unwrap());
        let first = inodes.entry(stat.ino()).or_insert_with(|| name.to_owned());
        let content = stat.is_file().then(|| hex::encode(Sha256::digest(fs::read(&path).unwrap())));
        let metadata = (stat.mode(), stat.uid(), stat.gid(), stat.rdev(), stat.modified().unwrap());
        let (target, xattr) = (fs::read_link(&path).ok(), xattr::get(&path, "trusted.a").ok().flatten());
        lines.push(format!("{:?}", (name, first, metadata, content, target, xattr)));
    }
    lines
}

/// A change to the source. There are few paths, so that edits interact. Many fail, and some need root.
#[derive(Debug, Clone, Copy)]
struct Edit {
    kind: u8,
    path: usize,
    number: u8,
}

impl Edit {
    const PATHS: [&'static str; 6] = ["a", "b", "c", "a/a", "a/b", "b/a"];

    fn list() -> impl Strategy<Value = Vec<Edit>> {
        let edit = (0..20u8, 0..Self::PATHS.len(), any::<u8>());
        vec(edit.prop_map(|(kind, path, number)| Edit { kind, path, number }), 0..16)
    }

    fn apply(self, root: &Path) -> io::Result<()> {
        let (path, number) = (root.join(Self::PATHS[self.path]), self.number);
        let other = root.join(Self::PATHS[usize::from(number) % Self::PATHS.len()]);
        let offset = u64::from(number) * 1000;
        let file =
            || open(&path, OFlags::RDWR | OFlags::CREATE | OFlags::NOFOLLOW, Mode::RWXU).map(File::from);
        match self.kind {
            0 | 1 => fs::create_dir(&path),
            2 | 3 => fs::remove_file(&path).or_else(|_| fs::remove_dir_all(&path)),
            4 | 5 => fs::rename(&path, other),
            6..=8 => fs::hard_link(&path, other),
            9 => symlink(format!("missing-{number}"), &path),
            10 => Ok(mknodat(CWD, &path, FileType::Fifo, Mode::RWXU, 0)?),
            11 => fs::set_permissions(&path, Permissions::from_mode(0o4700 | u32::from(number))),
            12 => lchown(&path, Some(number.into()), Some(7)),
            13 => xattr::remove(&path, "trusted.a").or_else(|_| xattr::set(&path, "trusted.a", &[number])),
            14 => file()?.set_len(offset),
            15 => punch_hole(&file()?, offset..offset + BLOCK),
            _ => {
                let file = file()?;
                file.write_all_at(&vec![number; 70_000], offset)?;
                file.set_modified(UNIX_EPOCH)
            }
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 48, ..seeded() })]

    #[test]
    fn copies_follow_any_edits_and_an_idle_pass_touches_nothing(rounds in vec((Edit::list(), any::<bool>()), 1..6)) {
        let mut fixture = Fixture::new();
        for (edits, is_live) in rounds {
            for edit in edits {
                let _ = edit.apply(&fixture.path("source"));
            }
            fixture.sync(&Pass { is_live, ..LIVE });
        }
        let copy = fixture.path("copy");
        let ctimes = || paths(&copy).iter().map(|path| ctime(path)).collect::<Vec<_>>();
        let before = ctimes();
        (fixture.mirror, fixture.sender) = (Mirror::default(), Sender::default());
        fixture.sync(&LIVE);
        prop_assert_eq!(ctimes(), before);
    }

    #[test]
    fn a_still_pass_repairs_edits_during_live_passes(rounds in vec(Edit::list(), 1..5)) {
        let mut fixture = Fixture::new();
        let (root, source) = (fixture.path(""), fixture.path("source"));
        for edits in rounds {
            let edits = RefCell::new(edits);
            let interfere = || {
                await_new_ctime(&root);
                let _ = edits.borrow_mut().pop().map(|edit| edit.apply(&source));
                false
            };
            let pass = Pass { is_cancelled: &interfere, ..LIVE };
            while !edits.borrow().is_empty() {
                fixture.copy(&pass).unwrap();
                let (stream, _) = fixture.send(&pass);
                fixture.receive(&stream).unwrap();
            }
        }
        fixture.sync(&STILL);
    }
}

#[test]
fn only_changed_blocks_are_sent_and_holes_stay_holes() {
    let mut fixture = Fixture::new();
    let file = File::create(fixture.path("source/table")).unwrap();
    file.write_all_at(&vec![1; 3 * BLOCK_BYTES], 32 * BLOCK).unwrap();
    file.set_modified(UNIX_EPOCH).unwrap();
    fixture.sync(&LIVE);
    let before = ctime(&fixture.path("copy/table"));
    file.write_all_at(&[2], 33 * BLOCK).unwrap();
    file.set_modified(UNIX_EPOCH).unwrap();
    let [_, sent] = fixture.sync(&STILL);
    assert_eq!(sent, Totals { size_bytes: 35 * BLOCK, read_bytes: 3 * BLOCK, written_bytes: BLOCK });
    assert_ne!(ctime(&fixture.path("copy/table")), before);
    for root in [&fixture.root, &fixture.remote] {
        assert!(fs::metadata(root.path().join("copy/table")).unwrap().blocks() * 512 < 16 * BLOCK);
    }
}

#[test]
fn a_file_is_skipped_only_after_a_live_pass_saw_it_settled() {
    let mut fixture = Fixture::new();
    fs::write(fixture.path("source/file"), "x").unwrap();
    let is_reliable = has_reliable_ctimes(&Walk::at(fixture.root.path()).unwrap().unwrap());
    let read = [(LIVE, 3600), (STILL, 0), (LIVE, 0), (STILL, 0), (LIVE, 0)].map(|(pass, settle_seconds)| {
        fixture.mirror.index.settle_time = Duration::from_secs(settle_seconds);
        fixture.copy(&pass).unwrap().read_bytes
    });
    assert_eq!(read, if is_reliable { [1, 1, 1, 0, 0] } else { [1; 5] });
}

#[test]
fn an_interrupted_pass_and_a_removed_copy_are_repaired() {
    let mut fixture = Fixture::new();
    let deep = fixture.path("source").join("d/".repeat(40));
    fs::create_dir_all(&deep).unwrap();
    fs::write(deep.join("file"), "x").unwrap();
    assert!(matches!(fixture.copy(&Pass { is_cancelled: &|| true, ..LIVE }), Err(MirrorError::Cancelled)));
    assert!(matches!(
        fixture.copy(&Pass { deadline: Some(Instant::now()), ..STILL }),
        Err(MirrorError::Deadline)
    ));
    fixture.sync(&LIVE);
    fs::remove_dir_all(fixture.path("copy")).unwrap();
    fixture.sync(&STILL);
}

#[test]
fn a_write_during_a_still_pass_is_an_error() {
    let mut fixture = Fixture::new();
    let (root, file) = (fixture.path(""), File::create(fixture.path("source/file")).unwrap());
    let write = || {
        await_new_ctime(&root);
        file.write_all_at(b"x", 0).unwrap();
        false
    };
    assert!(matches!(
        fixture.copy(&Pass { is_cancelled: &write, ..STILL }),
        Err(MirrorError::Changed { .. })
    ));
}

#[test]
fn a_truncated_stream_is_an_error_and_no_pass_builds_on_it() {
    let mut fixture = Fixture::new();
    fs::write(fixture.path("source/file"), "x").unwrap();
    let (first, _) = fixture.send(&LIVE);
    for length in 0..first.len() {
        assert!(matches!(fixture.receive(&first[..length]), Err(MirrorError::Stream(_))), "{length}");
    }
    let (second, _) = fixture.send(&STILL);
    assert!(matches!(fixture.receive(&second), Err(MirrorError::OutOfSync)));
    fs::rename(fixture.path("source/file"), fixture.path("source/other")).unwrap();
    fixture.sender = Sender::default();
    fixture.sync(&STILL);
}

#[test]
fn the_receiver_follows_neither_paths_nor_symlinks() {
    let fixture = Fixture::new();
    let outside = fixture.remote.path().join("outside");
    fs::create_dir(&outside).unwrap();
    fs::write(outside.join("file"), "x").unwrap();
    let (before, stat) = (describe(&outside), fs::metadata(&outside).unwrap());
    let attributes =
        Attributes { mode: 0o120_700, uid: stat.uid(), gid: stat.gid(), ..Attributes::default() };
    for name in [c"link", c"link/file", c"..", c"../outside", c".", c""] {
        for (target, is_directory) in [(c"../outside", true), (c"../outside/file", false)] {
            let mut stream = Vec::<u8>::new();
            let mut encoder = Encoder::new(&mut stream);
            encoder.header(None, NonZeroU64::MIN).unwrap();
            let place = Place::Entry(c"link".to_owned());
            let special = Special { device: (0, 0), target: CString::from(target) };
            encoder.change(&Change::Special { place, special, attributes: attributes.clone() }).unwrap();
            if is_directory {
                encoder.change(&Change::Enter(name.to_owned())).unwrap();
                encoder.change(&Change::Leave(attributes.clone())).unwrap();
            } else {
                encoder.file(&Place::Entry(name.to_owned()), &attributes, 0, false).unwrap();
                encoder.end_file().unwrap();
            }
            encoder.change(&Change::Leave(attributes.clone())).unwrap();
            encoder.finish().unwrap();
            assert!(fixture.receive(&stream).is_err(), "{name:?}");
            assert_eq!(describe(&outside), before, "{name:?}");
        }
    }
}
