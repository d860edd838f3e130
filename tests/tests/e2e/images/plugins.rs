//! Plugins for volumes: they come from a registry, and run in containers of the node's own.

use super::{busybox, names, registry::Registry, says};
use crate::volume_plugin;
use anyhow::{Context, Result, ensure};
use nix::mount::{MsFlags, mount};
use serde_json::json;
use std::{env, fs, path::Path, thread};
use tests::{
    cluster::{SOON, TestCluster},
    docker_clients::{docker, docker_clients},
    images,
};

/// What tells this program that it is to be the plugin.
const SERVE: &str = "SERVE_VOLUMES";

/// What runs in the plugin's container: this very program. Its volumes are on a disk that it mounts itself, so that nobody sees
/// them who does not see its mounts.
#[test]
fn serve() -> Result<()> {
    if env::var_os(SERVE).is_none() {
        return Ok(());
    }
    let disk = Path::new("/volumes/disk");
    if !disk.join("mounted").exists() {
        fs::create_dir_all(disk)?;
        mount(Some("none"), disk, Some("tmpfs"), MsFlags::empty(), None::<&str>)?;
        fs::write(disk.join("mounted"), "")?;
    }
    let _plugin = volume_plugin::Plugin::listen(Path::new("/run/docker/plugins/array.sock"), disk);
    loop {
        thread::park();
    }
}

/// Pushes the plugin as `team/array:1`; returns what it is pulled by.
fn push(cluster: &TestCluster, registry: &Registry) -> Result<String> {
    let program = env::current_exe()?;
    let (folder, name) = program.parent().zip(program.file_name()).context("this program has no path")?;
    // The machine's libraries are where they are on the machine.
    let mut layer = tar::Builder::new(Vec::new());
    for (link, to) in [("lib", "usr/lib"), ("lib64", "usr/lib64")] {
        let mut header = tar::Header::new_ustar();
        header.set_entry_type(tar::EntryType::Symlink);
        header.set_size(0);
        layer.append_link(&mut header, link, to)?;
    }
    let layer = layer.into_inner()?;
    let shown = |source: &Path, target: &str| {
        json!({
            "Name": target, "Description": "", "Settable": null, "Source": source, "Destination": target,
            "Type": "bind", "Options": ["rbind", "ro"],
        })
    };
    // Those have it that attach disks.
    let devices = json!({ "Source": "/dev", "Destination": "/dev", "Type": "bind", "Options": ["rbind"] });
    let config = json!({
        "Description": "The volumes of a test",
        "Interface": { "Types": ["docker.volumedriver/1.0"], "Socket": "array.sock" },
        "Entrypoint": [format!("/program/{}", name.to_string_lossy()), "--exact", "images::plugins::serve", "--nocapture"],
        "WorkDir": "",
        "Network": { "Type": "" },
        "Linux": { "Capabilities": ["CAP_SYS_ADMIN"], "AllowAllDevices": false, "Devices": null },
        "PropagatedMount": "/volumes",
        "IpcHost": false,
        "PidHost": false,
        "Mounts": [shown(Path::new("/usr"), "/usr"), shown(folder, "/program"), devices],
        "Env": [{ "Name": SERVE, "Description": "", "Settable": ["value"], "Value": null }],
        "Args": { "Name": "", "Description": "", "Settable": null, "Value": null },
        "rootfs": { "type": "layers", "diff_ids": [format!("sha256:{}", images::digest(&layer))] },
    });
    registry.push_plugin(cluster, "team/array:1", &config, layer)
}

/// What a container prints that has the volume `data` of the plugin `array`.
fn told(cluster: &TestCluster, script: &str) -> Result<String> {
    let mount = "source=data,target=/m,volume-driver=array";
    let job = ["job", "run", "-q", "--wait", "--rm", "--mount", mount, "test:1", "sh", "-c", script];
    Ok(cluster.shoal(&job)?.trim().to_owned())
}

#[test]
fn a_plugin_serves_volumes_for_as_long_as_it_is_enabled() -> Result<()> {
    let cluster = TestCluster::start(1, 0)?;
    cluster.load_busybox()?;
    let registry = Registry::start(&cluster)?;
    let array = push(&cluster, &registry)?;
    let asked = cluster.refused(&["plugin", "install", &array])?;
    ensure!(asked.contains("mount: [/usr]") && asked.contains("capabilities: [CAP_SYS_ADMIN]"), "{asked}");
    let install = ["plugin", "install", "--grant-all-permissions", "--alias", "array", &array];
    let ended = cluster.refused(&install)?;
    ensure!(
        ended.contains("plugin array:latest is not running"),
        "nothing has told it yet what it is: {ended}"
    );
    let shown = || cluster.shoal(&["plugin", "ls", "--format", "{{.Name}} {{.Enabled}}"]);
    ensure!(shown()? == "array:latest false\n", "{}", shown()?);
    cluster.shoal(&["plugin", "set", "array", &format!("{SERVE}=1")])?;
    cluster.shoal(&["plugin", "enable", "array"])?;
    ensure!(shown()? == "array:latest true\n", "{}", shown()?);
    ensure!(!names(&cluster)?.contains("<none>:<none>"), "a plugin is no image");

    ensure!(told(&cluster, "touch /m/x; ls /m")? == "x", "the volume can be written to");
    cluster.on(cluster.node("m1").kill())?;
    cluster.on(cluster.node("m1").start())?;
    ensure!(told(&cluster, "ls /m")? == "x", "it runs on while the daemon does not");
    let container = cluster.shoal(&["ps", "-q", "--filter", "name=plugin-"])?;
    cluster.shoal(&["rm", "--force", container.trim()])?;
    ensure!(told(&cluster, "ls /m")? == "x", "it is started anew when it has ended");

    says(&cluster.refused(&["plugin", "rm", "array"])?, &["plugin array:latest is enabled"])?;
    cluster.shoal(&["plugin", "disable", "--force", "array"])?;
    says(&cluster.refused(&["plugin", "rm", "array"])?, &["in use by volume data"])?;
    cluster.shoal(&["plugin", "rm", "--force", "array"])?;
    cluster.wait_until("nothing is left of it", SOON, || {
        Ok(shown()?.is_empty() && cluster.shoal(&["ps", "-aq"])?.is_empty())
    })?;
    cluster.finish()
}

#[test]
fn what_is_no_plugin_for_volumes_is_refused() -> Result<()> {
    let cluster = TestCluster::start(1, 0)?;
    let registry = Registry::start(&cluster)?;
    let image = registry.push(&cluster, &busybox(&cluster, "app.tar", "app:1")?, "app:1")?;
    says(&cluster.refused(&["plugin", "install", &image])?, &["not a Docker plugin"])?;
    let logs = json!({
        "Interface": { "Types": ["docker.logdriver/1.0"], "Socket": "logs.sock" },
        "rootfs": { "type": "layers", "diff_ids": [] },
    });
    let logs = registry.push_plugin(&cluster, "logs:1", &logs, b"layer".to_vec())?;
    says(&cluster.refused(&["plugin", "install", &logs])?, &["docker.logdriver/1.0", "only volume plugins"])?;
    says(&cluster.refused(&["pull", &logs])?, &["not a container image"])?;
    cluster.finish()
}

#[test]
fn dockers_client_installs_plugins() -> Result<()> {
    let clients = docker_clients()?;
    if clients.is_empty() {
        return Ok(());
    }
    let cluster = TestCluster::start(1, 0)?;
    let registry = Registry::start(&cluster)?;
    let array = push(&cluster, &registry)?;
    for client in clients {
        let ask = |args: &[&str]| docker(&client, &cluster.node("m1").docker_socket(), args);
        let serve = format!("{SERVE}=1");
        ask(&["plugin", "install", "--grant-all-permissions", "--alias", "array", &array, &serve])?;
        let listed = ask(&["plugin", "ls", "--format", "{{.Name}} {{.Enabled}}"])?;
        ensure!(listed == "array:latest true\n", "{listed}");
        let drivers = ask(&["info", "--format", "{{.Plugins.Volume}}"])?;
        ensure!(drivers.contains("array"), "{drivers}");
        let inspected = ask(&["plugin", "inspect", "-f", "{{.PluginReference}} {{.Settings.Env}}", "array"])?;
        ensure!(inspected.contains(&array) && inspected.contains(&serve), "{inspected}");
        ask(&["volume", "create", "-d", "array", "data"])?;
        ask(&["volume", "rm", "data"])?;
        ask(&["plugin", "disable", "array"])?;
        ask(&["plugin", "rm", "array"])?;
        ensure!(ask(&["plugin", "ls", "-q"])?.is_empty());
    }
    cluster.finish()
}
