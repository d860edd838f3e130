//! What is said of a mount is so in the container: every option of `--mount`, and of Compose's volumes.

use crate::volume_plugin::Plugin;
use anyhow::{Context, Result, ensure};
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use std::{
    fs,
    path::{Path, PathBuf},
};
use tests::cluster::{SOON, TestCluster};

/// Memory mounted on the node, which shares what is mounted below it; taken off again whatever happens.
struct Mounted(PathBuf);

impl Mounted {
    fn at(folder: &Path) -> Result<Self> {
        fs::create_dir_all(folder)?;
        let nothing = None::<&str>;
        mount(Some("tmpfs"), folder, Some("tmpfs"), MsFlags::empty(), nothing)?;
        let mounted = Self(folder.to_owned());
        mount(nothing, folder, nothing, MsFlags::MS_SHARED, nothing)?;
        Ok(mounted)
    }
}

impl Drop for Mounted {
    fn drop(&mut self) {
        if let Err(errno) = umount2(&self.0, MntFlags::MNT_DETACH) {
            eprintln!("{} could not be unmounted: {errno}", self.0.display());
        }
    }
}

/// What a container with this mount prints.
fn told(cluster: &TestCluster, mount: &str, script: &str) -> Result<String> {
    let options = ["job", "run", "-q", "--wait", "--rm", "--mount", mount, "test:1", "sh", "-c", script];
    let told = cluster.shoal(&options).with_context(|| mount.to_owned())?;
    Ok(told.split_whitespace().collect::<Vec<_>>().join(" "))
}

/// How the mount at `/m` stands to the node's: `shared`, `master` or nothing.
const PEERS: &str = "busybox grep ' /m ' /proc/self/mountinfo | busybox grep -Eo 'shared|master'; true";
/// Whether something can be written to the mount, and to what is mounted below it on the node.
const WRITE: &str =
    "touch /m/x 2>/dev/null && echo here; touch /m/below/x 2>/dev/null && echo below; ls /m/below";

#[test]
fn a_bind_mount_is_seen_as_it_was_asked_for() -> Result<()> {
    let cluster = TestCluster::start(1, 0)?;
    cluster.load_busybox()?;
    let folder = cluster.dir().join("host");
    let mounted = [Mounted::at(&folder)?, Mounted::at(&folder.join("below"))?];
    fs::write(folder.join("below/inner"), "")?;
    let folder = folder.display();
    for (options, script, expected) in [
        ("bind-propagation=rprivate", PEERS, ""),
        ("consistency=cached", PEERS, ""),
        ("bind-propagation=private", PEERS, ""),
        ("bind-propagation=rslave", PEERS, "master"),
        ("bind-propagation=slave", PEERS, "master"),
        ("bind-propagation=rshared", PEERS, "shared"),
        ("bind-propagation=shared", PEERS, "shared"),
        ("readonly", WRITE, "inner"),
        ("readonly,bind-recursive=readonly", WRITE, "inner"),
        ("bind-recursive=enabled,ro=false", "ls /m/below", "inner"),
        ("bind-recursive=disabled", "ls /m/below", ""),
        ("bind-nonrecursive", "ls /m/below", ""),
        ("readonly,bind-recursive=writable", WRITE, "below inner x"),
    ] {
        let mount = format!("type=bind,source={folder},target=/m,{options}");
        let told = told(&cluster, &mount, script)?;
        ensure!(told == expected, "{options}: `{told}` instead of `{expected}`");
    }
    let made = format!("type=bind,source={folder}/made/here,target=/m,bind-create-src");
    ensure!(told(&cluster, &made, "touch /m/file; ls /m")? == "file");
    ensure!(cluster.dir().join("host/made/here/file").exists());
    mounted.into_iter().rev().for_each(drop);
    cluster.finish()
}

#[test]
fn a_container_and_its_node_see_each_others_mounts_if_they_share_them() -> Result<()> {
    let cluster = TestCluster::start(1, 0)?;
    cluster.load_busybox()?;
    let folder = cluster.dir().join("host");
    let mounted = Mounted::at(&folder)?;
    fs::create_dir(folder.join("theirs"))?;
    let mount = format!("type=bind,source={},target=/m,bind-propagation=rshared", folder.display());
    let script = "busybox mount -t tmpfs none /m/theirs && touch /m/theirs/file && sleep 1000000";
    let create = ["service", "create", "-q", "--name", "plugin", "--cap-add", "SYS_ADMIN", "--mount", &mount];
    cluster.shoal(&[&create[..], &["test:1", "sh", "-c", script]].concat())?;
    cluster.wait_until("the node sees the container's mount", tests::cluster::SOON, || {
        Ok(folder.join("theirs/file").exists())
    })?;
    cluster.shoal(&["service", "rm", "plugin"])?;
    drop(mounted);
    cluster.finish()
}

#[test]
fn a_volume_and_memory_are_seen_as_they_were_asked_for() -> Result<()> {
    let cluster = TestCluster::start(1, 0)?;
    cluster.load_busybox()?;
    let device = cluster.dir().join("device");
    fs::create_dir_all(device.join("part"))?;
    fs::write(device.join("part/inner"), "")?;
    let bound = format!(
        "source=bound,target=/m,volume-opt=type=none,\"volume-opt=o=bind,ro\",volume-opt=device={}",
        device.display()
    );
    let kind =
        "busybox stat -c %a /m; busybox grep ' /m ' /proc/self/mountinfo | busybox grep -Eo 'tmpfs|size=.*'";
    let fill = "busybox mkdir /m/part; touch /m/part/inner; busybox ln -s /etc /m/away; ls /m";
    for (mount, script, expected) in [
        ("source=copied,target=/etc", "ls /etc/group", "/etc/group"),
        ("source=empty,target=/etc,volume-nocopy", "ls /etc/group 2>/dev/null; true", ""),
        ("source=data,target=/m,volume-label=team=front,volume-driver=local", fill, "away part"),
        ("source=data,target=/m,volume-subpath=part", "ls /m", "inner"),
        ("source=data,target=/m,readonly", "touch /m/x 2>/dev/null; ls /m", "away part"),
        ("source=data,target=/m,readonly,volume-subpath=part", "touch /m/x 2>/dev/null; ls /m", "inner"),
        (&bound, "touch /m/x 2>/dev/null; ls /m", "part"),
        // What it shows was said when it was made.
        ("source=bound,target=/m,volume-subpath=part", "ls /m", "inner"),
        (
            "source=memory,target=/m,volume-opt=type=tmpfs,volume-opt=device=tmpfs,\"volume-opt=o=size=1m,mode=700\"",
            kind,
            "700 tmpfs tmpfs size=1024k,mode=700",
        ),
        ("type=tmpfs,target=/m,tmpfs-size=1m,tmpfs-mode=0750", kind, "750 tmpfs tmpfs size=1024k,mode=750"),
        ("type=tmpfs,target=/m", "busybox stat -c %a /m", "1777"),
    ] {
        let told = told(&cluster, mount, script)?;
        ensure!(told == expected, "{mount}: `{told}` instead of `{expected}`");
    }
    let record = fs::read_to_string(cluster.node("m1").data_dir().join("volumes/data/volume.json"))?;
    ensure!(record.contains(r#""team":"front""#), "{record}");
    let changed = "source=data,target=/m,volume-opt=type=tmpfs,volume-opt=device=x";
    let error = cluster.refused(&["service", "create", "--name", "no", "--mount", changed, "test:1"])?;
    ensure!(error.contains("exists with another driver or other options"), "{error}");
    for (mount, says) in [
        ("source=data,target=/m,volume-subpath=away", "follows a symlink out of the volume"),
        ("source=data,target=/m,volume-subpath=nothing", "not found in the volume: create it first"),
        (
            "source=odd,target=/m,volume-opt=type=nosuchfs,volume-opt=device=x",
            "does not support the file system type",
        ),
    ] {
        let create =
            ["service", "create", "-q", "--name", "no", "--restart-condition", "none", "--mount", mount];
        let refused = cluster.refused(&[&create[..], &["test:1"]].concat())?;
        ensure!(refused.contains(says), "{mount}: {refused}");
        cluster.shoal(&["service", "rm", "no"])?;
    }
    cluster.finish()
}

#[test]
fn volumes_of_compose_files_say_the_same() -> Result<()> {
    let cluster = TestCluster::start(1, 0)?;
    cluster.load_busybox()?;
    let folder = cluster.dir().join("host");
    let file = cluster.dir().join("compose.yaml");
    let text = format!(
        "services:\n  web:\n    image: test:1\n    init: true\n    tty: true\n    volumes:\n      \
         - {{type: bind, source: {}, target: /m, bind: {{create_host_path: true, propagation: rslave}}}}\n      \
         - {{type: volume, source: memory, target: /n, volume: {{nocopy: true}}}}\nvolumes:\n  memory:\n    \
         labels: {{team: front}}\n    driver_opts: {{type: tmpfs, device: tmpfs, o: size=1m}}\n",
        folder.display()
    );
    fs::write(&file, text)?;
    cluster.shoal(&["stack", "deploy", "-q", "-c", &file.display().to_string(), "shop"])?;
    ensure!(folder.is_dir(), "the folder of the bind mount is made");
    let shown = cluster.shoal(&["service", "inspect", "shop_web"])?;
    for part in [
        "\"Init\": true",
        "\"TTY\": true",
        "\"Propagation\": \"rslave\"",
        "\"CreateMountpoint\": true",
        "\"NoCopy\": true",
        "\"team\": \"front\"",
        "\"o\": \"size=1m\"",
    ] {
        ensure!(shown.contains(part), "no {part} in {shown}");
    }
    cluster.finish()
}

#[test]
fn a_volume_can_go_right_after_its_service() -> Result<()> {
    let cluster = TestCluster::start(1, 0)?;
    cluster.load_busybox()?;
    // It takes its time to end.
    let script = "trap 'busybox sleep 1; exit' TERM; while :; do busybox sleep 0.1; done";
    let mount = ["--name", "slow", "--mount", "source=data,target=/m", "test:1", "sh", "-c", script];
    cluster.shoal(&[&["service", "create", "-q"], &mount[..]].concat())?;
    ensure!(cluster.refused(&["volume", "rm", "data"])?.contains("it is in use by task slow.1"));
    cluster.shoal(&["service", "rm", "slow"])?;
    cluster.shoal(&["volume", "rm", "data"])?;
    cluster.finish()
}

#[test]
fn a_volume_of_a_plugin_is_mounted_for_a_task_and_given_back_after_it() -> Result<()> {
    let cluster = TestCluster::start(1, 0)?;
    cluster.load_busybox()?;
    let array = Plugin::start(&cluster.node("m1").data_dir(), "array", &cluster.dir().join("array"));
    let mount = "source=shared,target=/m,volume-driver=array";
    // The first task waits until the managers know of the plugin.
    ensure!(told(&cluster, mount, "touch /m/x; ls /m")? == "x", "the volume can be written to");
    ensure!(told(&cluster, mount, "ls /m")? == "x", "the next task finds what is there");
    let asked = || array.asked.lock().expect("nothing panics with it").clone();
    let count = |call: &str| asked().iter().filter(|asked| asked.starts_with(call)).count();
    cluster.wait_until("the plugin is told that both are over", SOON, || {
        Ok(count("Mount shared for ") == 2 && count("Unmount shared for ") == 2)
    })?;
    ensure!(count("Create shared") == 1, "{:?}", asked());
    let listed = cluster.shoal(&["volume", "ls", "--format", "{{.Driver}} {{.Name}}"])?;
    ensure!(listed.lines().any(|line| line == "array shared"), "{listed}");
    fs::create_dir(cluster.dir().join("array/theirs"))?;
    fs::write(cluster.dir().join("array/theirs/before"), "")?;
    ensure!(told(&cluster, "source=theirs,target=/m", "ls /m")? == "before", "its name is enough");
    let listed = cluster.shoal(&["volume", "ls", "--filter", "driver=array", "-q"])?;
    ensure!(listed.trim() == "shared\ntheirs", "the plugin's other volumes are listed as well: {listed}");
    cluster.shoal(&["volume", "rm", "shared"])?;
    ensure!(count("Remove shared") == 1 && !cluster.dir().join("array/shared").exists(), "{:?}", asked());

    let other = "source=x,target=/m,volume-driver=tape";
    cluster.shoal(&["service", "create", "--detach", "--name", "lost", "--mount", other, "test:1"])?;
    cluster.wait_until("the service says which plugin is missing", SOON, || {
        Ok(cluster.shoal(&["service", "explain", "lost"])?.contains("lacks volume plugin tape"))
    })?;
    cluster.finish()
}
