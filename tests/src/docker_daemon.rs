//! A machine on which people start this program as docker's daemon: `dockerd`, with that one's flags and files.

use crate::cluster::{SOON, await_gone, program};
use anyhow::{Context, Result, bail, ensure};
use std::{
    fs::{self, File},
    os::unix::{fs::symlink, process::ExitStatusExt},
    path::{Path, PathBuf},
    process::{Child, Command, Output},
    thread::sleep,
    time::{Duration, Instant},
};

/// How often a condition is looked at.
const LOOK: Duration = Duration::from_millis(50);

/// A network namespace of its own, with one link besides loopback, and folders. Gone when dropped.
pub struct Machine {
    dir: tempfile::TempDir,
}

/// A daemon on it. Dropping it removes its containers, takes it out of its cluster and stops it.
pub struct Daemon<'a> {
    machine: &'a Machine,
    name: String,
    child: Child,
}

impl Machine {
    /// Makes one. Links to the program under test are in its folder `bin`, by docker's names.
    pub fn new() -> Result<Self> {
        // Short, since a socket's path has at most 107 characters.
        let machine = Self { dir: tempfile::Builder::new().prefix("shoal-d").tempdir()? };
        fs::write(machine.namespace(), "")?;
        let namespace = format!("--net={}", machine.namespace().display());
        done(Command::new("unshare").arg(namespace).arg("true"))?;
        for arguments in [
            "link set lo up",
            "link add eth0 type veth peer name outside",
            "address add 192.0.2.1/24 dev eth0",
            "link set eth0 up",
            "link set outside up",
            "route add default dev eth0",
        ] {
            done(machine.command("ip").args(arguments.split(' ')))?;
        }
        fs::create_dir(machine.path("bin"))?;
        for name in ["docker", "dockerd", "shoal"] {
            symlink(fs::canonicalize(program()?)?, machine.path("bin").join(name))?;
        }
        Ok(machine)
    }

    fn namespace(&self) -> PathBuf {
        self.path("net")
    }

    /// A file of the machine's folder.
    pub fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// The same as text.
    pub fn text(&self, name: &str) -> String {
        self.path(name).display().to_string()
    }

    /// A program that runs there and knows nothing of this machine's daemons.
    pub fn command(&self, program: impl AsRef<Path>) -> Command {
        let mut command = Command::new("nsenter");
        command.arg(format!("--net={}", self.namespace().display())).arg("--").arg(program.as_ref());
        for name in ["DOCKER_HOST", "DOCKER_CONTEXT", "DOCKER_TLS_VERIFY", "DOCKER_CERT_PATH", "SHOAL_HOST"] {
            command.env_remove(name);
        }
        command.env("DOCKER_CONFIG", self.path("settings")).env("NO_COLOR", "1");
        command
    }

    /// A daemon with roots of its own, as test suites start docker's, and what else `args` say. It listens at `NAME.sock`.
    pub fn dockerd(&self, name: &str, args: &[&str]) -> Result<Command> {
        let mut command = self.command(self.path("bin/dockerd"));
        for (flag, file) in [("--data-root", "data"), ("--exec-root", "run"), ("--pidfile", "pid")] {
            command.arg(flag).arg(self.path(&format!("{name}.{file}")));
        }
        command.arg("--host").arg(format!("unix://{}", self.text(&format!("{name}.sock")))).args(args);
        let log = File::options().create(true).append(true).open(self.path(&format!("{name}.log")))?;
        command.stdout(log.try_clone()?).stderr(log);
        Ok(command)
    }

    /// Starts one by a command that becomes it.
    pub fn spawn(&self, name: &str, command: &mut Command) -> Result<Daemon<'_>> {
        Ok(Daemon { machine: self, name: name.to_owned(), child: command.spawn()? })
    }

    /// Starts one and waits until it answers.
    pub fn start(&self, name: &str, args: &[&str]) -> Result<Daemon<'_>> {
        let mut daemon = self.spawn(name, &mut self.dockerd(name, args)?)?;
        let begin = Instant::now();
        while !daemon.shoal(&["info"])?.status.success() {
            if let Some(status) = daemon.child.try_wait()? {
                bail!("dockerd ended with {status}: {}", daemon.log());
            }
            ensure!(begin.elapsed() < SOON, "dockerd does not answer: {}", daemon.log());
            sleep(LOOK);
        }
        Ok(daemon)
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        if let Err(error) = unmount_below(self.dir.path()).and_then(|()| await_gone(self.dir.path())) {
            eprintln!("the test's machine could not be removed: {error:#}");
        }
    }
}

/// Unmounts the machine's namespace, and the sandbox that a daemon keeps outside a cluster.
fn unmount_below(dir: &Path) -> Result<()> {
    let mounts = fs::read_to_string("/proc/thread-self/mountinfo")?;
    let targets = mounts.lines().rev().filter_map(|mount| mount.split(' ').nth(4));
    for target in targets.filter(|target| Path::new(target).starts_with(dir)) {
        done(Command::new("umount").args(["--lazy", target]))?;
    }
    Ok(())
}

impl Daemon<'_> {
    /// Its process.
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Its socket.
    pub fn host(&self) -> String {
        format!("unix://{}", self.machine.text(&format!("{}.sock", self.name)))
    }

    /// What it has logged.
    pub fn log(&self) -> String {
        fs::read_to_string(self.machine.path(&format!("{}.log", self.name))).unwrap_or_default()
    }

    /// What a client of docker's prints that talks to it.
    pub fn docker(&self, client: &Path, args: &[&str]) -> Result<String> {
        done(self.machine.command(client).env("DOCKER_HOST", self.host()).args(args))
            .with_context(|| self.log())
    }

    fn shoal(&self, args: &[&str]) -> Result<Output> {
        let program = self.machine.path("bin/shoal");
        Ok(self.machine.command(program).env("SHOAL_HOST", self.host()).args(args).output()?)
    }

    /// Has it crash, with no limit to what that may leave behind; tells whether its memory was written to a file.
    pub fn crash(&mut self) -> Result<bool> {
        let pid = self.pid().to_string();
        done(Command::new("prlimit").args(["--core=unlimited", "--pid", &pid]))?;
        done(Command::new("kill").args(["-ABRT", &pid]))?;
        Ok(self.child.wait()?.core_dumped())
    }

    /// Stops it as systemd does, and waits for its end. Its containers go on.
    pub fn stop(&mut self) -> Result<()> {
        done(Command::new("kill").arg(self.pid().to_string()))?;
        let begin = Instant::now();
        while self.child.try_wait()?.is_none() {
            ensure!(begin.elapsed() < SOON, "dockerd goes on: {}", self.log());
            sleep(LOOK);
        }
        Ok(())
    }
}

impl Drop for Daemon<'_> {
    fn drop(&mut self) {
        if let Ok(None) = self.child.try_wait() {
            // Standalone containers would outlive both the membership and the daemon.
            let listed = self.shoal(&["ps", "-aq"]).map(|output| output.stdout).unwrap_or_default();
            for id in String::from_utf8_lossy(&listed).lines() {
                let _ = self.shoal(&["rm", "-f", id]);
            }
            // Outside of a cluster there is nothing to leave.
            let _ = self.shoal(&["swarm", "leave", "--force"]);
            if let Err(error) = self.stop() {
                eprintln!("the test's daemon could not be stopped: {error:#}");
            }
        }
    }
}

/// What a command prints if it succeeds.
pub fn done(command: &mut Command) -> Result<String> {
    let output = command.output().with_context(|| format!("{command:?} can't be run"))?;
    ensure!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8(output.stdout)?)
}

/// What a command says that fails, as it should.
pub fn refused(command: &mut Command) -> Result<String> {
    let output = command.output().with_context(|| format!("{command:?} can't be run"))?;
    let said = String::from_utf8_lossy(&output.stderr).into_owned();
    ensure!(!output.status.success(), "{command:?} should have failed; it said: {said}");
    Ok(said)
}
