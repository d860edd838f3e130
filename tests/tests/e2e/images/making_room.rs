//! A disk that fills up, with bytes or with files: unused images go, then the node takes no new tasks until there is room again.

use super::{
    busybox,
    disk_full::{SmallDisk, image_of},
    image_dir, names,
    registry::Registry,
};
use anyhow::{Context, Result, ensure};
use std::{
    fs::{self, File},
    time::{Duration, SystemTime},
};
use tests::cluster::{SOON, TestCluster, program};

/// What the images' disk has, in MiB. An image of random bytes takes its size twice.
const DISK: u32 = 64;

/// Makes an image look as if it had last been of use so long ago.
fn unused_for(cluster: &TestCluster, image: &str, hours: u64) -> Result<()> {
    let id = cluster.shoal(&["image", "inspect", "--format", "{{.Id}}", image])?;
    let config = id.trim().strip_prefix("sha256:").context("an id is a digest")?;
    let file = File::open(image_dir(cluster).join("blobs/sha256").join(config))?;
    Ok(file.set_modified(SystemTime::now() - Duration::from_secs(hours * 3600))?)
}

#[test]
fn unused_images_make_room_and_a_full_disk_gets_no_new_tasks() -> Result<()> {
    // With the marks that daemons have by themselves.
    let cluster = TestCluster::start_as(&program()?, 1, 0, &[])?;
    let node = cluster.node("m1");
    cluster.on(node.kill())?;
    let _disk = SmallDisk::over(&image_dir(&cluster), DISK)?;
    cluster.on(node.start())?;
    let registry = Registry::start(&cluster)?;
    let app = registry.push(&cluster, &busybox(&cluster, "app.tar", "app:1")?, "app:1")?;
    cluster.shoal(&["service", "create", "-q", "--name", "app", &app])?;
    let task = cluster.running("app")?;

    let mut pulled = Vec::new();
    for (name, mebibytes) in [("older", 8), ("newer", 8), ("newest", 11)] {
        let image = registry.push(&cluster, &image_of(&cluster, name, mebibytes)?, &format!("{name}:1"))?;
        cluster.shoal(&["image", "pull", "-q", &image])?;
        pulled.push(image);
    }
    let [older, newer, newest] = &pulled[..] else { unreachable!("three were pulled") };
    // Nothing is older than what runs.
    unused_for(&cluster, &running_image(&cluster)?, 9)?;
    unused_for(&cluster, older, 2)?;
    unused_for(&cluster, newer, 1)?;
    cluster.wait_until("the image goes that was unused for longest", SOON, || {
        Ok(!names(&cluster)?.contains(older))
    })?;
    let left = names(&cluster)?;
    // The third is what runs.
    ensure!(
        left.len() == 3 && left.contains(newer) && left.contains(newest),
        "no more goes than it takes: {left:?}"
    );
    ensure!(cluster.running("app")? == task);
    let told = || cluster.shoal(&["events", "--since", "1h", "--until", "0s", "--filter", "type=image"]);
    cluster.wait_until("the removal is told", SOON, || {
        let told = told()?;
        Ok(told.contains(" image prune ") && told.contains(older) && told.contains("reclaimed="))
    })?;
    ensure!(cluster.shoal(&["node", "inspect", "--pretty", "self"])?.contains("Images Last Removed:"));

    cluster.shoal(&["image", "rm", newer, newest])?;
    let ballast = image_dir(&cluster).join("ballast");
    let free = nix::sys::statvfs::statvfs(&image_dir(&cluster))?;
    let free = free.blocks_available() * free.fragment_size();
    fs::write(&ballast, vec![1; usize::try_from(free)? - (1 << 20)])?;
    cluster.wait_until("the node is known to be full", SOON, || {
        Ok(cluster.shoal(&["node", "ls"])?.contains("Ready (no room)"))
    })?;
    cluster.shoal(&["service", "create", "-d", "-q", "--name", "more", &app])?;
    cluster.wait_until("a new task says why it waits", SOON, || {
        let tasks = cluster.shoal(&["service", "ps", "--no-trunc", "more"])?;
        Ok(tasks.contains("under resource pressure") && tasks.contains("is over 95 % full"))
    })?;
    let explained = cluster.shoal(&["service", "explain", "more"])?;
    ensure!(explained.contains("under resource pressure"), "{explained}");
    ensure!(cluster.running("app")? == task, "what runs is left alone");

    fs::remove_file(&ballast)?;
    cluster.wait_until("it runs once there is room", SOON, || Ok(cluster.running("more")?.len() == 1))?;
    ensure!(!cluster.shoal(&["node", "ls"])?.contains("no room"));

    let crowd = image_dir(&cluster).join("crowd");
    fs::create_dir(&crowd)?;
    let files = nix::sys::statvfs::statvfs(&crowd)?.files_available();
    (100..files).try_for_each(|number| File::create(crowd.join(number.to_string())).map(drop))?;
    cluster.wait_until("the node is known to take no more files", SOON, || {
        let node = cluster.shoal(&["node", "inspect", "--pretty", "self"])?;
        Ok(node.contains("has used over 95 % of its inodes"))
    })?;
    fs::remove_dir_all(&crowd)?;
    cluster.finish()
}

/// The image of the service, which is known by its digest.
fn running_image(cluster: &TestCluster) -> Result<String> {
    let image = cluster.shoal(&[
        "service",
        "inspect",
        "--format",
        "{{.Spec.TaskTemplate.ContainerSpec.Image}}",
        "app",
    ])?;
    Ok(image.trim().to_owned())
}
