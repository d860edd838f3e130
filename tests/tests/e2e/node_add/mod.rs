//! `node add` against a real sshd in its own namespaces.

use anyhow::{Result, ensure};
use std::{
    env,
    ffi::OsStr,
    fs,
    process::{Child, Command, Stdio},
};
use tests::cluster::{SOON, TestCluster, program};

const ROOT: &str = "ssh://root@192.0.2.2:2222";

/// The host of `host.sh`. Dropping it stops all of its processes.
struct SshHost<'a> {
    cluster: &'a TestCluster,
    init: Child,
}

impl<'a> SshHost<'a> {
    fn start(cluster: &'a TestCluster) -> Result<Self> {
        let dir = cluster.dir().join("host");
        fs::create_dir(&dir)?;
        let init = Command::new("unshare")
            .args(["--mount", "--net", "--uts", "--pid", "--mount-proc", "--kill-child"])
            .args(["sh", "-c", include_str!("host.sh"), "host.sh"])
            .arg(cluster.node("m1").namespace())
            .current_dir(&dir)
            .stdin(Stdio::piped())
            .spawn()?;
        let host = Self { cluster, init };
        cluster.wait_until("sshd accepts a login", SOON, || host.sh("true").map(|_| true))?;
        Ok(host)
    }

    /// Returns a command that runs in the manager's network, with the test's ssh settings.
    fn command(&self, program: impl AsRef<OsStr>) -> Result<Command> {
        let manager = self.cluster.node("m1");
        let mut command = Command::new("nsenter");
        command.arg(format!("--net={}", manager.namespace().display())).arg("--").arg(program);
        command.env("PATH", format!("{}/host/bin:{}", self.cluster.dir().display(), env::var("PATH")?));
        command.env("SHOAL_HOST", format!("unix://{}", manager.socket().display()));
        Ok(command)
    }

    fn sh(&self, script: &str) -> Result<String> {
        let output = self.command(self.cluster.dir().join("host/bin/ssh"))?.args([ROOT, script]).output()?;
        ensure!(output.status.success(), "{script}: {output:?}");
        Ok(String::from_utf8(output.stdout)?)
    }

    /// Runs `node add`, and checks its exit status and a part of its output.
    fn add(&self, args: &[&str], status: i32, expected: &str) -> Result<()> {
        let output = self.command(program()?)?.args(["node", "add"]).args(args).output()?;
        let text = String::from_utf8([output.stderr, output.stdout].concat())?;
        ensure!(
            output.status.code() == Some(status) && text.contains(expected),
            "{args:?}, `{expected}`: {text}"
        );
        Ok(())
    }

    /// Replaces the installed binary with a script that only reports a version.
    fn fake_version(&self, version: &str) -> Result<()> {
        let script = format!("#!/bin/sh\necho shoal {version}");
        self.sh(&format!("cd /usr/local/bin && rm shoal && echo '{script}' >shoal && chmod 755 shoal"))
            .map(drop)
    }
}

impl Drop for SshHost<'_> {
    fn drop(&mut self) {
        // `wait` closes stdin, on which the script exits.
        let _ = self.init.wait();
    }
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
    let cluster = TestCluster::start(1, 0)?;
    let host = SshHost::start(&cluster)?;
    host.add(&["192.0.2.2"], 2, "expected ssh://")?;
    host.add(&["--package", "/dev/null", ROOT], 1, "is not a package")?;
    host.add(&["ssh://192.0.2.2:1"], 1, "cannot log in")?;
    host.add(&["ssh://guest@192.0.2.2:2222"], 1, "cannot become root")?;
    host.add(&[ROOT], 1, "does not run systemd")?;
    host.sh("mkdir -p /run/systemd/system")?;

    host.add(&[ROOT], 0, "is ready as a worker")?;
    host.sh("grep /usr/local/bin/shoal /etc/systemd/system/shoal-containers.service")?;
    host.sh("test -s /etc/shoal/config.toml && echo '# edited' >/etc/shoal/config.toml")?;
    let state = "cat /run/systemctl.log; stat -c '%i %y' /usr/local/bin/shoal /etc/systemd/system/shoal*";
    let before = host.sh(state)?;
    host.add(&[ROOT], 0, "is already installed")?;
    host.add(&["--role", "manager", ROOT], 1, "already a worker")?;
    ensure!(host.sh(state)? == before, "a second run changed the host");

    host.fake_version("999.0.0")?;
    host.add(&[ROOT], 1, "may be a downgrade")?;
    host.fake_version("0.0.1")?;
    host.add(&[ROOT], 0, "Installing shoal")?;
    let calls = host.sh("cat /run/systemctl.log")?;
    ensure!(calls == "daemon-reload\nenable shoal.service\nrestart shoal.service\n".repeat(2), "{calls}");
    ensure!(host.sh("cat /etc/shoal/config.toml")? == "# edited\n");
    ensure!(!host.sh("ls -A /usr/local /usr/local/bin")?.contains(".shoal"), "an upload was left behind");

    host.sh("shoal swarm leave && shoal swarm init --advertise-addr 192.0.2.2")?;
    cluster.shoal(&["node", "rm", "--force", "added"])?;
    host.add(&[ROOT], 1, "in another cluster")?;
    host.sh("shoal swarm leave --force && systemctl stop shoal.service")?;

    host.add(&["--role", "manager", "--advertise-addr", "192.0.2.2", ROOT], 0, "is ready as a manager")?;
    cluster.shoal(&["node", "demote", "added"])?;
    cluster.wait_until("the demoted node is removed", SOON, || {
        cluster.shoal(&["node", "rm", "--force", "added"]).map(|_| true)
    })?;
    host.sh("shoal swarm leave --force && systemctl stop shoal.service")?;
    drop(host);
    cluster.finish()
}
