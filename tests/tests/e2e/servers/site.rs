//! Servers that share nothing but a router: each has its own namespaces, file system, sshd and stand-in for systemd.

use anyhow::{Context, Result, bail, ensure};
use std::{
    fs,
    io::{BufRead, BufReader},
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    thread,
    time::{Duration, Instant},
};
use tempfile::TempDir;
use tests::cluster::{SOON, program};

const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
const POLL: Duration = Duration::from_millis(300);

/// Namespaces that last until they are dropped.
pub struct Machine {
    name: String,
    /// Exits when its stdin is closed.
    process: Child,
    /// The process that is in all of the namespaces.
    pid: u32,
    /// The arguments of `nsenter`.
    namespaces: &'static [&'static str],
    shared: PathBuf,
}

/// A router, which also stands for clients on the internet, and a directory that all servers see as `$SHARED`.
pub struct Site {
    pub router: Machine,
    dir: TempDir,
}

impl Site {
    /// Starts the router. The directory has the ssh key and the binary under test, `shoal`.
    pub fn start() -> Result<Self> {
        let dir = tempfile::Builder::new().prefix("shoal-t").tempdir()?;
        // Symbols are most of a test binary, which is copied to every server.
        let stripped =
            Command::new("strip").arg(program()?).arg("-o").arg(dir.path().join("shoal")).status()?;
        ensure!(stripped.success(), "cannot strip the binary");
        let script = "ip link set lo up; sysctl -qw net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1 \
                      net.ipv6.conf.default.accept_dad=0 net.ipv4.conf.all.rp_filter=0 net.ipv4.conf.default.rp_filter=0
                      ssh-keygen -q -t ed25519 -N '' -f key; echo ready; exec cat";
        let process = spawn(Command::new("unshare").args(["--net", "sh", "-ec", script]).current_dir(&dir))?;
        let (name, pid, shared) = ("router".to_owned(), process.id(), dir.path().to_owned());
        Ok(Self { router: Machine { name, process, pid, namespaces: &["--net"], shared }, dir })
    }

    pub fn dir(&self) -> &Path {
        self.dir.path()
    }

    /// Starts a server whose `eth0` leads to the router's link `name`. Each network is a prefix such as `10.0.1.` or
    /// `2001:db8:1::`: the router gets host 1 in it, and the server host 10.
    pub fn server(&self, name: &str, networks: &[&str]) -> Result<Machine> {
        let dir = self.dir().join(name);
        fs::create_dir(&dir)?;
        let mut unshare = Command::new("unshare");
        unshare.args(["--mount", "--net", "--uts", "--pid", "--mount-proc", "--kill-child"]);
        let process =
            spawn(unshare.args(["sh", "-c", include_str!("host.sh"), "host.sh", name]).current_dir(dir))?;
        let pid = fs::read_to_string(format!("/proc/{0}/task/{0}/children", process.id()))?.trim().parse()?;
        let (namespaces, shared) = (&["--mount", "--net", "--uts", "--pid"], self.dir().to_owned());
        let server = Machine { name: name.to_owned(), process, pid, namespaces, shared };
        self.router.sh(&format!("ip link add name {name} up type veth peer name eth0 netns {pid}"))?;
        server.sh("ip link set eth0 up")?;
        for network in networks {
            let prefix = if network.contains(':') { "64 nodad" } else { "24" };
            self.router.sh(&format!("ip address add dev {name} {network}1/{prefix}"))?;
            server.sh(&format!(
                "ip address add dev eth0 {network}10/{prefix}; ip route add default via {network}1"
            ))?;
        }
        Ok(server)
    }

    /// Starts a machine that has the binary under test and ssh, but no daemon.
    pub fn laptop(&self) -> Result<Machine> {
        let laptop = self.server("laptop", &["10.0.100."])?;
        laptop.sh("ln -s $SHARED/shoal /usr/local/bin/shoal")?;
        Ok(laptop)
    }

    /// Writes a deb, a tarball and `SHA256SUMS` for a binary to `$SHARED/name`.
    pub fn packages(&self, name: &str, binary: &Path, version: &str) -> Result<()> {
        let mut bash = Command::new("bash");
        bash.args(["-c", include_str!("packages.sh"), "packages.sh"])
            .arg(repository())
            .arg(binary.canonicalize()?);
        let output = bash.arg(version).arg(self.dir().join(name)).output()?;
        ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        Ok(())
    }
}

impl Machine {
    /// Returns a command that runs a shell script on the machine.
    pub fn command(&self, script: &str) -> Command {
        let mut command = Command::new("nsenter");
        command
            .args(["--target", &self.pid.to_string()])
            .args(self.namespaces)
            .args(["--", "sh", "-ec", script]);
        command
            .env_clear()
            .envs([("PATH", PATH), ("HOME", "/root"), ("NO_COLOR", "1")])
            .env("SHARED", &self.shared);
        command
    }

    /// Runs a script that must succeed, and returns its stdout.
    pub fn sh(&self, script: &str) -> Result<String> {
        let output = self.command(script).output()?;
        let (stdout, stderr) = (String::from_utf8(output.stdout)?, String::from_utf8_lossy(&output.stderr));
        ensure!(output.status.success(), "{}: {script}: {stdout}{stderr}{}", self.name, self.log());
        Ok(stdout)
    }

    /// Runs a script, and checks its exit status and that its output has the `expected` parts in this order.
    pub fn expect(&self, script: &str, status: i32, expected: &[&str]) -> Result<()> {
        let output = self.command(&format!("exec 2>&1; {script}")).output()?;
        let text = String::from_utf8(output.stdout)?;
        let rest = expected.iter().try_fold(text.as_str(), |rest, part| Some(rest.split_once(part)?.1));
        let is_expected = output.status.code() == Some(status) && rest.is_some();
        ensure!(
            is_expected,
            "{}: {script}: expected {status}, {expected:?}: {}: {text}{}",
            self.name,
            output.status,
            self.log()
        );
        Ok(())
    }

    /// Repeats [`Machine::expect`] until it holds.
    pub fn wait_for(&self, script: &str, status: i32, expected: &[&str]) -> Result<()> {
        let deadline = Instant::now() + SOON;
        loop {
            match self.expect(script, status, expected) {
                Err(_) if Instant::now() < deadline => thread::sleep(POLL),
                result => return result,
            }
        }
    }

    /// Installs the binary under test without a package, and starts the daemon.
    pub fn install(&self) -> Result<()> {
        let copy = format!("cp -r {}/deploy $SHARED/{}", repository().display(), self.name);
        ensure!(Command::new("sh").args(["-c", &copy]).env("SHARED", &self.shared).status()?.success());
        self.sh(&format!("$SHARED/{}/deploy/install --binary $SHARED/shoal", self.name)).map(drop)
    }

    pub fn network_namespace(&self) -> PathBuf {
        format!("/proc/{}/ns/net", self.pid).into()
    }

    fn log(&self) -> String {
        let log = fs::read_to_string(format!("/proc/{}/root/run/daemon.log", self.pid)).unwrap_or_default();
        let lines: Vec<&str> = log.lines().collect();
        format!("\n--- daemon log:\n{}", lines[lines.len().saturating_sub(25)..].join("\n"))
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        if self.namespaces.contains(&"--pid") {
            // The containers would end with the namespaces, but their cgroups would stay.
            let _ = self.command("systemctl start shoal; shoal swarm leave --force").output();
        }
        // `wait` closes stdin.
        let _ = self.process.wait();
    }
}

pub fn repository() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

/// Starts a process, and waits for its first line.
fn spawn(command: &mut Command) -> Result<Child> {
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
    let mut line = String::new();
    BufReader::new(child.stdout.take().context("stdout is piped")?).read_line(&mut line)?;
    if line.is_empty() {
        bail!("{command:?} exited: {}", child.wait()?);
    }
    Ok(child)
}
