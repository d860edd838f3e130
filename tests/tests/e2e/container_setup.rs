//! What images expect inside a container: streams, directories, devices and generated files.

use anyhow::{Result, ensure};
use serde_json::json;
use std::{
    fs::{self, Permissions},
    os::unix::fs::PermissionsExt,
};
use tests::{
    cluster::{ANY_DISK, TestCluster, program},
    images,
};

#[test]
fn generated_files_ignore_the_daemons_umask_and_health_checks_use_the_images_shell() -> Result<()> {
    let dir = tempfile::tempdir()?;
    let wrapper = dir.path().join("shoal");
    fs::write(&wrapper, format!("#!/bin/sh\numask 077\nexec '{}' \"$@\"\n", program()?.display()))?;
    fs::set_permissions(&wrapper, Permissions::from_mode(0o755))?;
    let cluster = TestCluster::start_as(&wrapper, 1, 0, &ANY_DISK)?;

    let mut layer = images::busybox_layer()?;
    let mut link = tar::Header::new_ustar();
    link.set_entry_type(tar::EntryType::Symlink);
    link.set_size(0);
    layer.append_link(&mut link, "etc/resolv.conf", "../run/systemd/resolve/stub-resolv.conf")?;
    let config = json!({
        "User": "web",
        "Shell": ["/bin/env", "SET_BY=shell", "sh", "-c"],
        "Healthcheck": { "Test": ["CMD-SHELL", "[ $SET_BY = shell ] >/dev/stdout"], "Interval": 200_000_000 },
    });
    let archive = dir.path().join("image.tar");
    images::archive(&archive, "app:1", &layer.into_inner()?, config)?;
    cluster.load(&archive)?;

    let bind = format!("{}:/bound", dir.path().join("new/source").display());
    let options = ["run", "--rm", "--tmpfs", "/run", "-v", &bind, "-v", "/new/volume", "-w", "/run/job"];
    let stat = "busybox stat -Lc %a /etc/hosts /etc/hostname /etc/resolv.conf / /bound /new /new/volume .";
    let modes = cluster.shoal(&[&options[..], &["app:1", "sh", "-c", stat]].concat())?;
    ensure!(modes == "644\n644\n644\n755\n755\n755\n755\n755\n", "{modes}");
    let data_dir = fs::metadata(cluster.node("m1").data_dir())?.permissions().mode();
    ensure!(data_dir & 0o777 == 0o710, "{data_dir:o}");

    // The command returns when the task is healthy.
    let create = "service create -q --name web --stop-signal SIGKILL app:1 sleep 1000000";
    cluster.shoal(&create.split(' ').collect::<Vec<_>>())?;
    ensure!(cluster.running("web")?.len() == 1);
    cluster.finish()
}
