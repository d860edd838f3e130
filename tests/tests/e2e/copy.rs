//! Files copied out of containers and into them, on whichever node they are.

use anyhow::{Context, Result, ensure};
use std::{fs, io::Write, os::unix::fs::MetadataExt, path::Path};
use tests::{
    cluster::TestCluster,
    docker_clients::{docker, docker_clients},
};

/// More than all that could be on its way somewhere in between.
const MUCH: usize = 24 << 20;

/// Creates a service `app` with one task on the worker, and a directory for the test's files.
fn prepare(cluster: TestCluster, options: &[&str]) -> Result<(TestCluster, String)> {
    cluster.load_busybox()?;
    let create = ["service", "create", "-q", "--name", "app", "--constraint", "node.role==worker"];
    cluster.shoal(&[&create[..], options, &["test:1"]].concat())?;
    let folder = cluster.dir().join("copies");
    fs::create_dir(&folder)?;
    let folder = folder.display().to_string();
    Ok((cluster, folder))
}

#[test]
fn files_are_copied_both_ways_through_every_node() -> Result<()> {
    let (cluster, folder) = prepare(TestCluster::start(2, 1)?, &[])?;
    let content: Vec<u8> = (0..MUCH).map(|place| (place * 7 / 3) as u8).collect();
    fs::create_dir_all(format!("{folder}/tree/inner"))?;
    fs::write(format!("{folder}/tree/inner/much"), &content)?;
    std::os::unix::fs::symlink("inner/much", format!("{folder}/tree/link"))?;
    std::os::unix::fs::chown(format!("{folder}/tree/inner/much"), Some(1234), Some(1234))?;
    for node in ["m1", "m2", "w1"] {
        let copy = |args: &[&str]| cluster.shoal_on(node, &[&["cp"], args].concat());
        // A new folder, then the same into one that is there.
        copy(&[&format!("{folder}/tree"), &format!("app:/tmp/{node}")])?;
        copy(&["-a", &format!("{folder}/tree"), &format!("app.1:/tmp/{node}")])?;
        let listed = cluster.shoal(&["exec", "app", "ls", "-ln", &format!("/tmp/{node}/inner/much")])?;
        ensure!(listed.split_whitespace().nth(2) == Some("0"), "copies are root's: {listed}");
        let kept = format!("/tmp/{node}/tree/inner/much");
        let listed = cluster.shoal(&["exec", "app", "ls", "-ln", &kept])?;
        ensure!(listed.split_whitespace().nth(2) == Some("1234"), "unless they are kept: {listed}");

        let back = format!("{folder}/{node}");
        copy(&[&format!("app:/tmp/{node}/tree"), &back])?;
        ensure!(fs::read(format!("{back}/inner/much"))? == content, "{node}: it came back whole");
        ensure!(fs::metadata(format!("{back}/inner/much"))?.uid() == 0);
        ensure!(fs::read_link(format!("{back}/link"))? == Path::new("inner/much"));
        copy(&["-L", &format!("app:/tmp/{node}/tree/link"), &format!("{back}/followed")])?;
        ensure!(fs::read(format!("{back}/followed"))? == content);

        // As archives.
        let archive = cluster.run(node, &["cp", "app:/etc/passwd", "-"])?;
        ensure!(archive.status.success() && archive.stderr.is_empty(), "{archive:?}");
        let mut unpacked = tar::Archive::new(&archive.stdout[..]);
        let entry = unpacked.entries()?.next().context("an entry")??;
        ensure!(entry.path()? == Path::new("passwd"));
        let mut taking = cluster.spawn_with_input(node, &["cp", "-", "app:/data"])?;
        taking.stdin.take().context("its input")?.write_all(&archive.stdout)?;
        let taken = taking.wait_with_output()?;
        ensure!(taken.status.success(), "{taken:?}");
        ensure!(cluster.shoal(&["exec", "app", "cat", "/data/passwd"])?.starts_with("root:"));
        cluster.shoal(&["exec", "app", "busybox", "rm", "/data/passwd"])?;
    }

    // What a container has left is there until it is removed.
    let leave = ["test:1", "sh", "-c", "echo left >/tmp/file; echo kept >/data/file"];
    cluster.load_on(&["w1"], &cluster.busybox()?)?;
    cluster.shoal_on("w1", &[&["run", "--name", "over", "-v", "kept:/data"], &leave[..]].concat())?;
    cluster.shoal(&[&["job", "run", "-q", "--wait", "--name", "once"], &leave[..]].concat())?;
    let copy = format!("{folder}/left");
    for (node, source, content) in [
        ("w1", "over:/data/file", "kept\n"),
        ("w1", "over:/tmp/file", "left\n"),
        ("m2", "once:/tmp/file", "left\n"),
    ] {
        cluster.shoal_on(node, &["cp", source, &copy])?;
        ensure!(fs::read_to_string(&copy)? == content, "{source}");
    }
    cluster.shoal_on("w1", &["cp", &copy, "over:/tmp"])?;
    let refused = cluster.refused_on("m2", &["cp", &copy, "once:/tmp"])?;
    ensure!(!refused.is_empty() && !refused.contains("not found"), "a task never runs again: {refused}");
    cluster.shoal_on("w1", &["rm", "over"])?;
    cluster.finish()
}

#[test]
fn no_link_of_a_container_leads_to_the_node_or_to_who_copies() -> Result<()> {
    let (cluster, folder) = prepare(TestCluster::shared(1, 1)?, &[])?;
    fs::write(format!("{folder}/secret"), "of the node")?;
    let links = format!(
        "cd /tmp; busybox ln -s {folder} out; busybox ln -s /proc/1/root root; busybox ln -s ../../../..{folder} up"
    );
    cluster.shoal(&["exec", "app", "sh", "-c", &links])?;
    for link in ["out", "up", "root"] {
        for source in [format!("app:/tmp/{link}/secret"), format!("app:/tmp/{link}{folder}/secret")] {
            let refused = cluster.refused(&["cp", "-L", &source, &format!("{folder}/stolen")])?;
            ensure!(!Path::new(&format!("{folder}/stolen")).exists(), "{source}: {refused}");
        }
        cluster.refused(&["cp", &format!("{folder}/secret"), &format!("app:/tmp/{link}/planted")])?;
        ensure!(!Path::new(&format!("{folder}/planted")).exists(), "{link}");
    }
    // The kernel's files show the daemon, which reads them, more than the container.
    let refused = cluster.refused(&["cp", "app:/proc/kallsyms", &folder])?;
    ensure!(refused.contains("'exec'"), "{refused}");
    cluster.finish()
}

#[test]
fn what_can_not_be_copied_is_told() -> Result<()> {
    let (cluster, folder) = prepare(TestCluster::shared(1, 1)?, &["--read-only"])?;
    fs::write(format!("{folder}/file"), "")?;
    let (file, new) = (format!("{folder}/file"), format!("{folder}/new"));
    for (from, to, expected) in [
        (file.as_str(), "app:/tmp", "Read-only file system"),
        ("app:/nothing", &folder, "`app:/nothing` not found"),
        (&new, "app:/tmp", "` not found"),
        (&file, "app:/etc/new/", "is not a directory"),
        (&file, "app:/new/new", "directory `/new` not found"),
        (&file, "app:/etc/hosts", "is a mount point"),
        ("app:/etc", &file, "cannot overwrite file"),
        ("app:/etc", "app:/tmp", "between containers is not supported"),
        (&file, &new, "CONTAINER:PATH"),
        ("nothing:/etc", &new, "`nothing`"),
    ] {
        let refused = cluster.refused(&["cp", from, to])?;
        ensure!(refused.contains(expected), "{from} {to}: {refused}");
    }
    cluster.finish()
}

#[test]
fn dockers_client_copies_too() -> Result<()> {
    let clients = docker_clients()?;
    if clients.is_empty() {
        return Ok(());
    }
    let (cluster, folder) = prepare(TestCluster::shared(1, 1)?, &[])?;
    fs::write(format!("{folder}/file"), vec![7; 3 << 20])?;
    for client in clients {
        for node in ["m1", "w1"] {
            let socket = cluster.node(node).docker_socket();
            let back = format!("{folder}/{node}");
            docker(&client, &socket, &["cp", &format!("{folder}/file"), "app.1:/tmp/copy"])?;
            docker(&client, &socket, &["cp", "app.1:/tmp", &back])?;
            ensure!(fs::read(format!("{back}/copy"))? == vec![7; 3 << 20]);
            fs::remove_dir_all(&back)?;
            let missing = docker(&client, &socket, &["cp", "app.1:/nothing", &back]);
            let missing = missing.err().context("nothing was copied")?.to_string();
            ensure!(missing.contains("/nothing") && missing.contains("container"), "{missing}");
        }
    }
    cluster.finish()
}
