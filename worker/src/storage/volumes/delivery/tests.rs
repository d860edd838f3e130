//! Deliveries into a real directory.

use super::*;
use std::os::unix::fs::symlink;
use tempfile::TempDir;

fn volume() -> (TempDir, Delivery) {
    let dir = TempDir::new().unwrap();
    let delivery = Delivery::new(&dir.path().join("_data"));
    fs::create_dir(&delivery.data).unwrap();
    (dir, delivery)
}

/// Writes files that are given as `PATH=TEXT`.
fn write(root: &Path, files: &str) {
    for (path, text) in files.split(' ').filter_map(|file| file.split_once('=')) {
        fs::create_dir_all(root.join(path).parent().unwrap()).unwrap();
        fs::write(root.join(path), text).unwrap();
    }
}

fn read(root: &Path) -> String {
    let file =
        |path: PathBuf| Some(format!("{}={}", path.display(), fs::read_to_string(root.join(&path)).ok()?));
    Tree::open(root).unwrap().list().unwrap().into_keys().filter_map(file).collect::<Vec<_>>().join(" ")
}

fn deliver(delivery: &Delivery, files: &str) -> Vec<PathBuf> {
    let source = TempDir::new().unwrap();
    write(source.path(), files);
    delivery.run(source.path(), files).unwrap()
}

fn permission(delivery: &Delivery, conflicts: &[impl AsRef<Path>], time: u64) -> Vec<String> {
    vec![format!("{} {time} {}", file_list::digest_of_paths(conflicts), delivery.copy_id().unwrap())]
}

#[test]
fn updates_and_rollbacks_leave_the_changes_of_containers() {
    let (_dir, delivery) = volume();
    deliver(&delivery, "a=1 d/b=1 e/f=1 setup=1");
    write(&delivery.data, "d/upload=own");
    fs::remove_file(delivery.data.join("setup")).unwrap();
    assert!(deliver(&delivery, "a=2 e=2 setup=1").is_empty());
    assert_eq!(read(&delivery.data), "a=2 d/upload=own e=2");
    assert!(deliver(&delivery, "a=1 d/b=1 e/f=1 setup=1").is_empty());
    assert_eq!(read(&delivery.data), "a=1 d/b=1 d/upload=own e/f=1");
}

#[test]
fn a_conflict_stays_until_it_is_overwritten_once() {
    let (_dir, mut delivery) = volume();
    deliver(&delivery, "a=1");
    write(&delivery.data, "a=own");
    for _ in 0..2 {
        assert_eq!(deliver(&delivery, "a=2"), [PathBuf::from("a")]);
    }
    delivery.overwrite = permission(&delivery, &["a"], 1);
    for expected in ["a=2", "a=later"] {
        assert!(deliver(&delivery, "a=2").is_empty());
        assert_eq!(read(&delivery.data), expected);
        write(&delivery.data, "a=later");
    }
}

#[test]
fn no_symlink_of_a_container_is_followed() {
    let ((_dir, mut delivery), outside) = (volume(), TempDir::new().unwrap());
    deliver(&delivery, "d/a=1 d/b=1");
    write(outside.path(), "a=1 b=1");
    fs::remove_dir_all(delivery.data.join("d")).unwrap();
    symlink(outside.path(), delivery.data.join("d")).unwrap();
    delivery.overwrite = permission(&delivery, &deliver(&delivery, "d/a=2"), 1);
    deliver(&delivery, "d/a=2");
    assert_eq!([read(&delivery.data), read(outside.path())], ["d/a=2", "a=1 b=1"]);
}

#[test]
fn a_copy_of_the_data_alone_receives_later_versions() {
    let ((_dir, first), (_other, mut moved)) = (volume(), volume());
    deliver(&first, "a=1 d/gone=1 edited=1 kept=1");
    if first.file(UNMARKED).exists() {
        test_skip::unsupported_host("trusted extended attributes need root");
        return;
    }
    write(&first.data, "edited=own");
    copy::tree(&first.data, &moved.data).unwrap();
    moved.keep.push("kept".into());
    assert!(deliver(&moved, "a=2 edited=1").is_empty() && moved.is_done("a=2 edited=1"));
    assert_eq!(read(&moved.data), "a=2 edited=own kept=1");
}

#[test]
fn a_first_delivery_keeps_a_differing_file_of_any_age() {
    let (_dir, delivery) = volume();
    write(&delivery.data, "same=1 unzipped=own");
    fs::File::open(delivery.data.join("unzipped")).unwrap().set_modified(std::time::UNIX_EPOCH).unwrap();
    for files in ["same=1 unzipped=1", "same=2 unzipped=1"] {
        assert_eq!(deliver(&delivery, files), [PathBuf::from("unzipped")]);
    }
    assert_eq!(read(&delivery.data), "same=2 unzipped=own");
}

#[test]
fn a_rollback_does_not_repeat_an_overwrite() {
    let (_dir, mut delivery) = volume();
    for (time, expected) in [(1, "a=1"), (1, "a=own"), (2, "a=1")] {
        delivery.overwrite.clear();
        deliver(&delivery, "a=2");
        write(&delivery.data, "a=own");
        delivery.overwrite = permission(&delivery, &["a"], time);
        deliver(&delivery, "a=1");
        assert_eq!(read(&delivery.data), expected);
    }
}

#[test]
fn an_incomplete_delivery_is_reported_until_its_conflicts_are_resolved() {
    let (_dir, delivery) = volume();
    deliver(&delivery, "a=1 b=1");
    write(&delivery.data, "a=own b=own");
    deliver(&delivery, "a=2 b=1");
    assert_eq!(delivery.undelivered().unwrap(), Some(("a=2 b=1".to_owned(), vec![PathBuf::from("a")])));
    write(&delivery.data, "a=2");
    assert!(delivery.undelivered().unwrap().unwrap().1.is_empty());
    deliver(&delivery, "a=2 b=1");
    assert_eq!(delivery.undelivered().unwrap(), None);
}

#[test]
fn an_overwrite_does_not_apply_to_another_copy_of_the_data() {
    let ((_dir, first), (_other, mut moved)) = (volume(), volume());
    write(&moved.data, "a=own");
    moved.overwrite = permission(&first, &["a"], 1);
    assert_eq!(deliver(&moved, "a=1"), [PathBuf::from("a")]);
    assert_eq!(read(&moved.data), "a=own");
}

#[test]
fn a_delivery_writes_the_marks_of_the_golden_file() {
    let ((_dir, delivery), source) = (volume(), TempDir::new().unwrap());
    write(source.path(), "d/a=1");
    symlink("d/a", source.path().join("link")).unwrap();
    delivery.run(source.path(), "one").unwrap();
    if delivery.file(UNMARKED).exists() {
        test_skip::unsupported_host("trusted extended attributes need root");
        return;
    }
    let mut lines = BTreeSet::new();
    for path in [".", "d", "d/a", "link"] {
        let at = delivery.data.join(path);
        let names = xattr::list(&at).unwrap().map(|name| name.into_string().unwrap());
        for name in names.filter(|name| name.starts_with(marks::PREFIX)) {
            lines.insert(format!("{path} {name} {}\n", marks::get(&at, &name).unwrap()));
        }
    }
    assert_eq!(String::from_iter(lines), include_str!("golden/marks-14.txt"));
}
