//! Replacement of project files in named volumes.

use super::*;
use crate::storage::volumes::Origin;
use proto::content_digest::Algorithm;
use std::io::{Seek, Write};
use tempfile::TempDir;

struct Fixture {
    volumes: Volumes,
    data: PathBuf,
    _dir: TempDir,
}

impl Fixture {
    /// Creates the volume `site`, filled with the file `page` that contains "one".
    fn new() -> Self {
        let dir = TempDir::new().unwrap();
        let volumes = Volumes::new(dir.path());
        let fixture = Self { data: create(&volumes, "site"), volumes, _dir: dir };
        fixture.send("one", true);
        fixture
    }

    fn send(&self, text: &str, are_others_unused: bool) {
        fs::write(create(&self.volumes, "client").join("page"), text).unwrap();
        let mut archive = tempfile::tempfile().unwrap();
        self.volumes.export("client", None, &mut archive).unwrap();
        std::io::Write::write_all(&mut archive, &worker_files::END_OF_ARCHIVE).unwrap();
        archive.rewind().unwrap();
        let (digest, own) =
            (ContentDigest::of(Algorithm::Sha256, text.as_bytes()), archive.metadata().unwrap());
        let seed =
            Seed { data: self.data.clone(), archive: Some((digest, archive)), owner: (own.uid(), own.gid()) };
        seed.fill_named(|| are_others_unused).unwrap();
    }

    /// Returns the text of `page`, and whether the volume holds data.
    fn state(&self) -> (String, bool) {
        let text = fs::read_to_string(self.data.join("page")).unwrap_or_default();
        (text, self.volumes.project_volume("site").unwrap().has_data)
    }
}

fn create(volumes: &Volumes, name: &str) -> PathBuf {
    let options = VolumeOptions { no_copy: true, is_local: true, ..Default::default() };
    volumes.named(name, Origin { layers: &[], target: "/site" }, &options).unwrap().data
}

#[test]
fn unchanged_files_follow_updates_and_rollbacks() {
    let fixture = Fixture::new();
    for text in ["one", "two", "one"] {
        fixture.send(text, true);
        assert_eq!(fixture.state(), (text.to_owned(), false));
        assert_eq!(versions(fixture.data.parent().unwrap()).count(), 1);
    }
}

#[test]
fn any_write_keeps_the_whole_volume() {
    let after = |write: fn(&Path) -> io::Result<()>| {
        let fixture = Fixture::new();
        write(&fixture.data).unwrap();
        fixture.send("two", true);
        fixture.state()
    };
    assert_eq!(after(|dir| fs::write(dir.join("page"), "own")), ("own".to_owned(), true));
    assert_eq!(after(|dir| fs::write(dir.join("upload"), "")), ("one".to_owned(), true));
    assert_eq!(after(|dir| fs::create_dir(dir.join("cache"))), ("one".to_owned(), true));
    assert_eq!(after(|dir| fs::remove_file(dir.join("page"))), (String::new(), true));
}

#[test]
fn a_late_write_of_an_old_task_is_kept_and_returns_with_a_rollback() {
    let fixture = Fixture::new();
    let mut open = File::options().append(true).open(fixture.data.join("page")).unwrap();
    fixture.send("two", false);
    open.write_all(b" more").unwrap();
    fixture.send("two", true);
    assert_eq!(fixture.state(), ("two".to_owned(), false));
    fixture.send("one", true);
    assert_eq!(fixture.state(), ("one more".to_owned(), true));
}

#[test]
fn a_writer_takes_over_the_files_until_they_are_data() {
    if !nix::unistd::geteuid().is_root() {
        test_skip::unsupported_host("changing owners needs root");
        return;
    }
    let fixture = Fixture::new();
    let owner_after = |user| {
        Seed { data: fixture.data.clone(), archive: None, owner: (user, user) }.make_writable().unwrap();
        fs::metadata(fixture.data.join("page")).unwrap().uid()
    };
    assert_eq!([1000, 0].map(owner_after), [1000, 1000]);
    fs::write(fixture.data.join("upload"), "").unwrap();
    assert_eq!(owner_after(2000), 1000);
}

#[test]
fn unchanged_files_follow_deployments_after_a_move_or_a_restore() {
    if !nix::unistd::geteuid().is_root() {
        test_skip::unsupported_host("trusted extended attributes need root");
        return;
    }
    for (is_moved, is_marked) in [(false, true), (true, true), (true, false)] {
        let (snapshot, fixture) = (Fixture::new(), Fixture::new());
        fixture.send("two", true);
        remove_tree(&fixture.data).unwrap();
        fs::rename(&snapshot.data, &fixture.data).unwrap();
        if is_moved {
            remove_tree(&fixture.data.with_file_name(PROJECT)).unwrap();
        }
        if !is_marked {
            xattr::remove(&fixture.data, "trusted.shoal.seed").unwrap();
            fixture.send("one", true);
        }
        assert_eq!(fixture.state(), ("one".to_owned(), false));
        fixture.send("two", true);
        assert_eq!(fixture.state(), ("two".to_owned(), false));
        assert_eq!(versions(fixture.data.parent().unwrap()).count(), 1);
    }
}
