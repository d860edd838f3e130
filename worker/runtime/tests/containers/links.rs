//! Links that are put in the way of the runtime, in images and in volumes, while it mounts or before. The names are those of the
//! reports on runc.

use crate::{
    escapes::{LOOKS_FOR_THE_HOST, mount, outcome, outside},
    support::{Node, Request},
};
use nix::fcntl::{AT_FDCWD, RenameFlags, renameat2};
use proto::model::Propagation;
use std::{
    fs,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
    sync::atomic::{AtomicBool, Ordering},
    thread,
};
use worker_runtime::{StagedMount, StagedOrigin};

/// How often a race is run at least. Where it was possible to win, a few turns were enough.
const RACES: usize = 12;

fn names(folder: &Path) -> Vec<String> {
    fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect()
}

/// Starts containers while something meddles over and over, as a second container with the same volume may. It goes on until
/// enough of them were tried and one has run: if all are refused, nothing is proved.
fn race(meddle: impl Fn() + Sync, mut runs: impl FnMut(usize) -> bool) {
    struct Stop<'a>(&'a AtomicBool);
    impl Drop for Stop<'_> {
        fn drop(&mut self) {
            self.0.store(true, Ordering::Relaxed);
        }
    }
    let is_over = AtomicBool::new(false);
    thread::scope(|scope| {
        scope.spawn(|| {
            while !is_over.load(Ordering::Relaxed) {
                meddle();
            }
        });
        // Also if a check panics.
        let _stop = Stop(&is_over);
        let (mut turn, mut has_run) = (0, false);
        while turn < RACES || !has_run {
            assert!(turn < 100 * RACES, "every container was refused");
            has_run |= runs(turn);
            turn += 1;
        }
    });
}

fn exchange(one: &Path, other: &Path) {
    renameat2(AT_FDCWD, one, AT_FDCWD, other, RenameFlags::RENAME_EXCHANGE).unwrap();
}

/// CVE-2026-41579, CVE-2019-19921: links in the places where the runtime mounts and makes devices, by paths of the host.
#[test]
fn an_image_with_links_for_system_folders_changes_nothing_on_the_host() {
    for name in ["dev", "proc", "sys"] {
        let node = Node::new();
        let outside = outside(&node);
        fs::write(outside.join("ptmx"), "").unwrap();
        let base = &node.layers()[0];
        fs::create_dir_all(base.join(outside.strip_prefix("/").unwrap())).unwrap();
        symlink(&outside, base.join(name)).unwrap();
        let refused = node.refusal(&Request::command(&["true"]));
        assert!(refused.contains(&format!("the image has a symlink at /{name}")), "{refused}");
        let mut left = names(&outside);
        left.sort();
        assert_eq!(left, ["ptmx", "secret"]);
    }
}

/// A volume, which another container may have as well, with a folder, and a link to another place in containers.
fn volume_with_link(node: &Node, to: &str) -> PathBuf {
    let volume = node.folder().join("volume");
    fs::create_dir_all(volume.join("folder")).unwrap();
    symlink(to, volume.join("link")).unwrap();
    volume
}

/// One that would do harm as a container's `/dev`.
fn devices(node: &Node) -> PathBuf {
    let devices = node.folder().join("devices");
    fs::create_dir(&devices).unwrap();
    for name in ["null", "console", "theirs"] {
        symlink("/proc/sys/kernel/core_pattern", devices.join(name)).unwrap();
    }
    devices
}

#[test]
fn a_link_that_leads_a_volume_to_a_containers_devices_is_refused() {
    let node = Node::new();
    let (volume, devices) = (volume_with_link(&node, "/dev"), devices(&node));
    symlink("folder", volume.join("inner")).unwrap();
    let request = |at: &str, script: &str| {
        let mut request = Request::script(script);
        request.mounts = vec![mount("/volume", &volume), mount(at, &devices)];
        request
    };
    let refused = node.refusal(&request("/volume/link", "true"));
    assert!(
        refused.contains("at `/volume/link`: a symlink in the enclosing volume points outside"),
        "{refused}"
    );
    // Others are followed.
    let (_, listed) = node.run(&request("/volume/inner/made", "ls /volume/folder/made"));
    assert_eq!(listed, "console\nnull\ntheirs");
    // By a link in the image it is refused, too.
    symlink("dev", node.layers()[0].join("data")).unwrap();
    let refused = node.refusal(&request("/data", "true"));
    assert!(refused.contains("cannot mount at /data: a symlink in the image resolves"), "{refused}");
}

/// CVE-2025-31133, CVE-2025-52565: what hides parts of `/proc` is a mount of `/dev/null`, and a terminal one at `/dev/console`.
/// Either may be a link to a file of the kernel's where a volume is `/dev`: a link in another volume led it there.
#[test]
fn no_volume_becomes_a_containers_devices_by_a_link_in_another() {
    let node = Node::new();
    let (volume, devices) = (volume_with_link(&node, "/dev"), devices(&node));
    let looks = format!("[ -L /dev/theirs ] && echo escaped by other devices; {LOOKS_FOR_THE_HOST}");
    race(
        || exchange(&volume.join("folder"), &volume.join("link")),
        |turn| {
            let mut request = Request::script(&looks);
            request.mounts = vec![mount("/volume", &volume), mount("/volume/folder", &devices)];
            request.container.tty = turn % 2 == 1;
            let said = outcome(&node, &request);
            assert!(said == "looked" || said.starts_with("refused: "), "{said}");
            said == "looked"
        },
    );
}

/// CVE-2025-52881: a container's settings are written to files of `/proc`, or to what a volume has under their names, where a link
/// in another volume led it there.
#[test]
fn no_volume_gets_what_is_written_to_the_kernel() {
    let setting = "sys/net/ipv4/ip_unprivileged_port_start";
    let node = Node::new();
    let (volume, kernel) = (volume_with_link(&node, "/proc"), node.folder().join("kernel"));
    fs::create_dir_all(kernel.join("sys/net/ipv4")).unwrap();
    fs::write(kernel.join(setting), "theirs").unwrap();
    race(
        || exchange(&volume.join("folder"), &volume.join("link")),
        |_| {
            let mut request = Request::script(&format!("cat /proc/{setting}"));
            request.mounts = vec![mount("/volume", &volume), mount("/volume/folder", &kernel)];
            let said = outcome(&node, &request);
            assert!(said == "0" || said.starts_with("refused: "), "{said}");
            said == "0"
        },
    );
    assert_eq!(fs::read_to_string(kernel.join(setting)).unwrap(), "theirs");
}

/// CVE-2021-30465, CVE-2024-45310: a folder in a volume is exchanged for a link while something is mounted in it.
#[test]
fn a_mount_in_a_volume_does_not_follow_links_to_the_host() {
    let node = Node::new();
    let outside = outside(&node);
    let [volume, inner] = ["volume", "inner"].map(|name| node.folder().join(name));
    fs::create_dir_all(volume.join("folder")).unwrap();
    fs::create_dir(&inner).unwrap();
    let climbing = format!("{}{}", "../".repeat(30), outside.strip_prefix("/").unwrap().display());
    for away in [outside.display().to_string(), climbing] {
        let link = volume.join("link");
        let _ = fs::remove_file(&link);
        symlink(away, &link).unwrap();
        race(
            || exchange(&volume.join("folder"), &link),
            |_| {
                let mut request =
                    Request::script("cat /volume/*/secret /volume/*/*/secret 2>/dev/null; echo looked");
                request.mounts = vec![mount("/volume", &volume), mount("/volume/folder/made", &inner)];
                let said = outcome(&node, &request);
                assert!(said == "looked" || said.starts_with("refused: "), "{said}");
                said == "looked"
            },
        );
        // An even number of exchanges or not: the link has to go.
        if !volume.join("folder").symlink_metadata().unwrap().is_dir() {
            exchange(&volume.join("folder"), &link);
        }
    }
    assert_eq!(names(&outside), ["secret"], "nothing was made on the host");
}

/// The same with a part of a volume, which is looked for by the host.
#[test]
fn a_part_of_a_volume_does_not_lead_to_the_host() {
    let node = Node::new();
    let outside = outside(&node);
    let volume = node.folder().join("volume");
    fs::create_dir_all(volume.join("part")).unwrap();
    symlink(&outside, volume.join("link")).unwrap();
    race(
        || exchange(&volume.join("part"), &volume.join("link")),
        |_| {
            let mut request = Request::script("ls /part");
            let at = node.runtime.dir(request.task).staged(0);
            request.mounts = vec![mount("/part", &at)];
            request.staged = vec![StagedMount {
                at,
                origin: StagedOrigin::Path(volume.clone()),
                subpath: Some("part".into()),
                propagation: Propagation::default(),
                is_containers: true,
            }];
            let said = outcome(&node, &request);
            assert!(said.is_empty() || said.contains("follows a symlink out of the volume"), "{said}");
            said.is_empty()
        },
    );
}
