//! `node add` against a real sshd in its own namespaces.

use crate::servers::site::{Machine, Site};
use anyhow::{Result, ensure};
use std::process::Command;
use tests::cluster::program;

const ROOT: &str = "ssh://root@10.0.2.10:2222";

/// Makes a host like a cloud image that has just booted: it lacks nftables, and apt's lists are locked for the first two attempts.
const FRESH_IMAGE: &str = r#"mv /usr/sbin/nft /root/nft
printf '%s\n' '#!/bin/sh' 'echo >>/root/attempts; [ $(wc -l </root/attempts) -gt 2 ] || exit 100' \
  'echo "$*" | grep -q " nftables$" && mv /root/nft /usr/sbin/nft' >/usr/local/sbin/apt-get
printf '%s\n' '#!/bin/sh' '[ $(wc -l </root/attempts) -gt 2 ] || echo /var/lib/apt/lists/lock' >/usr/local/sbin/lslocks
chmod 755 /usr/local/sbin/apt-get /usr/local/sbin/lslocks"#;
/// Rejects logins as cloud-init does for root.
const NO_ROOT: &str =
    r#"sed -i 's/^/command="echo Please login as the user ubuntu; exit 142" /' /run/authorized_keys"#;

/// Replaces the installed binary with a script that only reports a version.
fn fake_version(host: &Machine, version: &str) -> Result<()> {
    let script = format!("#!/bin/sh\necho shoal {version}");
    host.sh(&format!("cd /usr/local/bin && rm shoal && echo '{script}' >shoal && chmod 755 shoal")).map(drop)
}

#[test]
fn the_version_is_one_line_and_only_an_unoptimized_binary_warns() -> Result<()> {
    let output = Command::new(program()?).arg("--version").output()?;
    let (version, stderr) = (String::from_utf8(output.stdout)?, String::from_utf8(output.stderr)?);
    let prefix = concat!("shoal ", env!("CARGO_PKG_VERSION"), " (");
    ensure!(version.starts_with(prefix) && version.lines().count() == 1, "{version}");
    ensure!(stderr.contains("is unoptimized") == version.ends_with("(debug)\n"), "{version}{stderr}");
    Ok(())
}

#[test]
fn a_host_is_installed_joined_and_upgraded_over_ssh() -> Result<()> {
    let site = Site::start()?;
    let [manager, host] = &[site.server("manager", &["10.0.1."])?, site.server("added", &["10.0.2."])?];
    manager.install()?;
    manager.sh("shoal swarm init")?;
    let add =
        |args: &str, status, expected| manager.expect(&format!("shoal node add {args}"), status, &[expected]);
    add("10.0.2.10", 2, "expected ssh://")?;
    add(&format!("--package /dev/null {ROOT}"), 1, "is not a package")?;
    add("ssh://10.0.2.10:1", 1, "cannot log in")?;
    add("ssh://guest@10.0.2.10:2222", 1, "cannot become root")?;
    host.sh(NO_ROOT)?;
    add(ROOT, 1, "Please login as the user ubuntu")?;
    host.sh("cp $SHARED/key.pub /run/authorized_keys; rmdir /run/systemd/system")?;
    add(ROOT, 1, "does not run systemd")?;
    host.sh("mkdir /run/systemd/system")?;

    host.sh(FRESH_IMAGE)?;
    add(ROOT, 0, "is ready as a worker")?;
    let files =
        "cd /etc; md5sum systemd/system/shoal* systemd/network/*shoal* NetworkManager/conf.d/*shoal* shoal/*
                 md5sum needrestart/conf.d/shoal.conf
                 find /usr/local -name '*shoal*' | sort";
    ensure!(host.sh(files)? == manager.sh(files)?, "the files differ from those of deploy/install");
    host.sh("echo '# edited' >/etc/shoal/config.toml")?;
    let state = "cat /run/systemctl.log; stat -c '%i %y' /usr/local/bin/shoal /etc/systemd/system/shoal*";
    let before = host.sh(state)?;
    add(ROOT, 0, "is already installed")?;
    add(&format!("--role manager {ROOT}"), 1, "already a worker")?;
    ensure!(host.sh(state)? == before, "a second run changed the host");

    fake_version(host, "999.0.0")?;
    add(ROOT, 1, "may be a downgrade")?;
    fake_version(host, "0.0.1")?;
    add(ROOT, 0, "Installing shoal")?;
    let calls = host.sh("cat /run/systemctl.log")?;
    ensure!(calls == "daemon-reload\nenable shoal.service\nrestart shoal.service\n".repeat(2), "{calls}");
    ensure!(host.sh("cat /etc/shoal/config.toml")? == "# edited\n");
    ensure!(!host.sh("ls -A /usr/local /usr/local/bin")?.contains(".shoal"), "an upload was left behind");

    host.sh("shoal swarm leave && shoal swarm init")?;
    manager.sh("shoal node rm --force added")?;
    add(ROOT, 1, "in another cluster")?;
    host.sh("shoal swarm leave --force && systemctl stop shoal.service")?;
    add(&format!("--role manager --advertise-addr 10.0.2.10 {ROOT}"), 0, "is ready as a manager")
}
