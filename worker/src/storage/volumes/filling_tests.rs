//! Existing volumes are populated when they are empty, and only then. Needs root.

use super::{
    tests::{Fixture, device},
    *,
};
use std::{
    os::unix::fs::{MetadataExt, symlink},
    thread,
};

/// The entries of the fixture's image at `/srv/data`.
const CONTENT: [&str; 3] = ["deep", "link", "new"];

fn names(dir: &Path) -> Vec<String> {
    let entries = fs::read_dir(dir).unwrap();
    let mut names: Vec<_> = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
    names.sort();
    names
}

fn mode_and_owner(dir: &Path) -> (u32, u32, u32) {
    let found = fs::metadata(dir).unwrap();
    (found.mode() & 0o7777, found.uid(), found.gid())
}

fn create(fixture: &Fixture, name: &str, options: &VolumeOptions) -> PathBuf {
    NamedVolumes::new(fixture.dir.path()).create(name, options).unwrap().data
}

#[test]
fn an_empty_volume_is_filled_in_place_whoever_created_it() {
    let fixture = Fixture::new();
    let layers = fixture.layers();
    let origin = Origin { layers: &layers, target: "/srv/data" };
    let (bound, moved) = (fixture.dir.path().join("bound"), fixture.dir.path().join("moved"));
    [&bound, &moved].into_iter().for_each(|dir| fs::create_dir(dir).unwrap());
    create(&fixture, "device", &device("none", &bound, "bind"));
    let link = create(&fixture, "relocated", &VolumeOptions::default());
    fs::remove_dir(&link).unwrap();
    symlink(&moved, link).unwrap();
    let volumes = [
        ("by-hand", create(&fixture, "by-hand", &VolumeOptions::default())),
        ("used", fixture.plain("used", Origin { target: "/nothing/there", ..origin })),
        ("device", bound),
        ("relocated", moved),
    ];
    for (name, dir) in volumes {
        let inode = fs::metadata(&dir).unwrap().ino();
        let no_copy = VolumeOptions { no_copy: true, ..Default::default() };
        fixture.volumes.named(name, origin, &no_copy).unwrap();
        assert!(names(&dir).is_empty(), "{name}");
        fixture.plain(name, origin);
        assert_eq!(names(&dir), CONTENT, "{name}");
        assert_eq!(mode_and_owner(&dir), (0o750, 33, 44), "{name}");
        assert_eq!(fs::metadata(&dir).unwrap().ino(), inode, "{name}: running containers have it mounted");
        fs::remove_file(dir.join("new")).unwrap();
        fixture.plain(name, origin);
        assert_eq!(names(&dir), ["deep", "link"], "{name}");
    }
}

#[test]
fn an_empty_directory_of_the_image_gives_its_owner_and_mode() {
    let fixture = Fixture::new();
    let layers = fixture.layers();
    let empty = layers[0].join("empty");
    fs::DirBuilder::new().mode(0o700).create(&empty).unwrap();
    std::os::unix::fs::chown(&empty, Some(70), Some(71)).unwrap();
    let data = create(&fixture, "db", &VolumeOptions::default());
    fixture.plain("db", Origin { layers: &layers, target: "/empty" });
    assert_eq!(mode_and_owner(&data), (0o700, 70, 71));
}

#[test]
fn a_subpath_is_filled_instead_of_its_volume_and_a_read_only_device_is_not() {
    let fixture = Fixture::new();
    let layers = fixture.layers();
    let origin = Origin { layers: &layers, target: "/srv/data" };
    let outside = fixture.dir.path().join("outside");
    fs::create_dir(&outside).unwrap();
    let data = create(&fixture, "db", &VolumeOptions::default());
    fs::create_dir(data.join("part")).unwrap();
    symlink(&outside, data.join("away")).unwrap();
    for subpath in ["part", "away", "missing"] {
        let options = VolumeOptions { subpath: Some(subpath.into()), ..Default::default() };
        fixture.volumes.named("db", origin, &options).unwrap();
    }
    fixture.volumes.named("read-only", origin, &device("none", &outside, "bind,ro")).unwrap();
    assert_eq!(names(&data), ["away", "part"]);
    assert_eq!(names(&data.join("part")), CONTENT);
    assert!(names(&outside).is_empty());
}

#[test]
fn concurrent_containers_all_find_the_whole_content() {
    let fixture = Fixture::new();
    let layers = fixture.layers();
    let origin = Origin { layers: &layers, target: "/srv/data" };
    create(&fixture, "db", &VolumeOptions::default());
    thread::scope(|scope| {
        for _ in 0..8 {
            scope.spawn(|| {
                let data = fixture.plain("db", origin);
                assert_eq!(names(&data), CONTENT);
                assert_eq!(mode_and_owner(&data), (0o750, 33, 44));
            });
        }
    });
}

#[test]
fn after_a_crash_an_incomplete_copy_is_discarded_and_a_complete_one_is_moved() {
    let fixture = Fixture::new();
    let layers = fixture.layers();
    let origin = Origin { layers: &layers, target: "/srv/data" };
    let crashed = |name: &str, staging: &str| {
        let data = create(&fixture, name, &VolumeOptions::default());
        let staging = data.with_file_name(staging);
        fs::create_dir(&staging).unwrap();
        ["one", "two"].into_iter().for_each(|name| fs::write(staging.join(name), "image").unwrap());
        (data, staging)
    };
    let (data, staging) = crashed("copying", MAKING);
    fixture.plain("copying", origin);
    assert_eq!(names(&data), CONTENT);
    assert!(!staging.exists());

    let (data, staging) = crashed("moving", MOVING);
    fs::write(data.join("one"), "mine").unwrap();
    fixture.plain("moving", origin);
    assert_eq!(names(&data), ["one", "two"]);
    assert_eq!(fs::read_to_string(data.join("one")).unwrap(), "mine");
    assert!(!staging.exists());

    let (_, staging) = crashed("removed", MOVING);
    NamedVolumes::new(fixture.dir.path()).remove("removed", &|| None).unwrap();
    assert!(!staging.exists(), "it would end up in the next volume of this name");
}
