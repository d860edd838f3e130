//! A real cluster of the test's own: every node a daemon in a network namespace, driven by the real
//! command line, removed whatever happens.

mod agreement;
mod client;
mod clocks;
mod container;
mod datagrams;
mod http;
mod image_stores;
mod lan;
mod leftovers;
mod load;
mod memory_limit;
mod pool;
mod program;
mod reach;
mod response;
mod standalone;
mod tls;
mod usage;
mod waiter;

pub use clocks::Wrong;
pub use container::{Container, inside};
pub use datagrams::{Asker, Echo};
pub use http::get;
pub use lan::Lan;
pub(crate) use leftovers::await_gone;
pub use load::{Load, Manner, Tally};
pub use memory_limit::MemoryLimit;
pub use pool::remove_pool;
pub use program::{program, program_before};
pub use reach::{answerers, namespace_of};
pub use response::Response;
pub use tls::{TlsClient, TlsStream};
pub use waiter::Waiter;

use anyhow::{Context, Result, anyhow, bail, ensure};
use dev_cluster::{Cluster, DownOptions, Node, Roots, UpOptions};
use proto::{
    error_chain::full_chain,
    wire::{DesiredState, ListTasksRequest, TaskState},
};
use std::{
    collections::BTreeMap,
    net::Ipv4Addr,
    path::{Path, PathBuf},
    process::{Child, Command, Output, Stdio},
    sync::atomic::{AtomicU32, Ordering},
    time::{Duration, Instant},
};
use tokio::runtime::Runtime;

/// How long a condition may take that needs no fault to be noticed first; generous, because machines
/// are shared and slow at times.
pub const SOON: Duration = Duration::from_secs(60);
/// How often a condition is looked at: soon at first, and ever more seldom. A look is mostly a run of the program, which takes a
/// processor from the daemons for as long as the first pause lasts.
const LOOK: Duration = Duration::from_millis(50);
const LOOK_MAX: Duration = Duration::from_millis(400);
/// However full the machine's disk is, the nodes take tasks and keep their images.
pub const ANY_DISK: [&str; 2] = ["--image-gc-high-threshold=100", "--disk-pressure-threshold=100"];

/// A cluster that one test has to itself: its own, or one leased from the pool.
pub struct TestCluster {
    cluster: Cluster,
    roots: Roots,
    runtime: Runtime,
    /// Holds the test's files, and the cluster's directories unless it is pooled.
    dir: tempfile::TempDir,
    lease: Option<pool::Lease>,
}

/// The nodes of a new cluster.
#[derive(Clone, Copy)]
struct Layout {
    managers: u8,
    workers: u8,
    /// Whether the nodes stay outside any cluster.
    standalone: bool,
}

impl Layout {
    fn new(managers: u8, workers: u8) -> Self {
        Self { managers, workers, standalone: false }
    }
}

impl TestCluster {
    /// Starts a cluster and waits until every node is ready.
    pub fn start(managers: u8, workers: u8) -> Result<Self> {
        Self::start_with(managers, workers, &[])
    }

    /// Starts a cluster whose daemons have further arguments.
    pub fn start_with(managers: u8, workers: u8, daemon_args: &[&str]) -> Result<Self> {
        Self::start_program(Layout::new(managers, workers), &[&ANY_DISK, daemon_args].concat(), |_| program())
    }

    /// Starts a cluster whose nodes have clocks that can be set.
    pub fn start_with_clocks(managers: u8, workers: u8) -> Result<Self> {
        Self::start_program(Layout::new(managers, workers), &ANY_DISK, |dir| {
            clocks::program_with_clocks(dir, managers, workers)
        })
    }

    /// Starts a cluster whose daemons are this program, with no arguments but these.
    pub fn start_as(program: &Path, managers: u8, workers: u8, daemon_args: &[&str]) -> Result<Self> {
        Self::start_program(Layout::new(managers, workers), daemon_args, |_| Ok(program.to_owned()))
    }

    /// Starts a cluster of a program, which may need files in the test's folder.
    fn start_program(
        layout: Layout,
        daemon_args: &[&str],
        program: impl FnOnce(&Path) -> Result<PathBuf>,
    ) -> Result<Self> {
        static COUNT: AtomicU32 = AtomicU32::new(0);
        let number = COUNT.fetch_add(1, Ordering::Relaxed);
        let dir = test_dir()?;
        let name = format!("t{:x}{number}", std::process::id());
        let program = program(dir.path())?;
        Self::up(&name, roots_in(dir.path()), dir, layout, daemon_args, program)
    }

    /// Starts the daemons in `roots` and waits until every node is ready.
    fn up(
        name: &str,
        roots: Roots,
        dir: tempfile::TempDir,
        Layout { managers, workers, standalone }: Layout,
        daemon_args: &[&str],
        program: PathBuf,
    ) -> Result<Self> {
        let runtime = runtime()?;
        let options = UpOptions {
            managers: Some(managers),
            workers: Some(workers),
            roots: roots.clone(),
            host_link: false,
            separate_images: true,
            standalone,
            daemon_args: daemon_args.iter().map(ToString::to_string).collect(),
            patience: SOON,
            ..UpOptions::new(name, program)
        };
        let guard = Guard { name: name.to_owned(), roots: roots.clone(), armed: true };
        let up = runtime.block_on(dev_cluster::up(options, &|line| eprintln!("up: {line}")));
        let up = up.map_err(|error| anyhow!("{} {}", full_chain(&error), logs(&roots)))?;
        guard.disarm();
        let cluster = Self { cluster: up.cluster, roots, runtime, dir, lease: None };
        if managers > 0 && !standalone {
            cluster.stop_automatic_snapshots("m1")?;
        }
        Ok(cluster)
    }

    /// They would pause containers at times that a test does not control. Those that need them turn them on.
    fn stop_automatic_snapshots(&self, manager: &str) -> Result<()> {
        self.shoal_on(manager, &["swarm", "update", "--volume-backup", "off"]).map(drop)
    }

    /// Brings the cluster up once more, as people do to have more workers.
    pub fn grow(&mut self, workers: u8) -> Result<()> {
        let options = UpOptions {
            workers: Some(workers),
            roots: self.roots.clone(),
            host_link: false,
            daemon_args: ANY_DISK.map(str::to_owned).to_vec(),
            patience: SOON,
            ..UpOptions::new(self.cluster.name(), program()?)
        };
        self.cluster = self.on(dev_cluster::up(options, &|line| eprintln!("up: {line}")))?.cluster;
        Ok(())
    }

    /// Returns the test's directory. The nodes do not find a project in it; see [`Self::shared_dir`].
    pub fn dir(&self) -> PathBuf {
        self.dir.path().to_owned()
    }

    /// A node by name: `m1`, `w1`, ...
    pub fn node(&self, name: &str) -> &Node {
        self.cluster.node(name).unwrap_or_else(|| panic!("the cluster has no node {name}"))
    }

    /// The names of all nodes.
    pub fn names(&self) -> Vec<String> {
        self.cluster.nodes().iter().map(|node| node.name().to_owned()).collect()
    }

    /// Returns the network namespace of the nodes' gateway, which stands in for a host outside the cluster.
    pub fn outside(&self) -> PathBuf {
        self.node("m1").namespace().with_file_name("fabric")
    }

    /// Returns the address of the host [outside](Self::outside) the cluster.
    pub fn outside_addr(&self) -> Ipv4Addr {
        self.cluster.subnet().host(1)
    }

    /// Does something with a node that takes a runtime.
    pub fn on<T>(&self, work: impl Future<Output = Result<T, dev_cluster::Error>>) -> Result<T> {
        self.runtime.block_on(work).map_err(|error| anyhow!(full_chain(&error)))
    }

    /// Makes calls that no command makes.
    pub fn call<T>(&self, work: impl Future<Output = Result<T>>) -> Result<T> {
        self.runtime.block_on(work)
    }

    /// Runs `shoal` against the first manager; its standard output if it succeeds.
    pub fn shoal(&self, args: &[&str]) -> Result<String> {
        self.shoal_on("m1", args)
    }

    /// Runs `shoal` against a node; its standard output if it succeeds.
    pub fn shoal_on(&self, node: &str, args: &[&str]) -> Result<String> {
        let output = self.run(node, args)?;
        ensure!(
            output.status.success(),
            "shoal {} failed: {}{}",
            args.join(" "),
            String::from_utf8_lossy(&output.stderr),
            logs(&self.roots)
        );
        Ok(String::from_utf8(output.stdout)?)
    }

    /// Runs `shoal` against the first manager; its standard error if it fails, as it should.
    pub fn refused(&self, args: &[&str]) -> Result<String> {
        self.refused_on("m1", args)
    }

    /// Runs `shoal` against a node; its standard error if it fails, as it should.
    pub fn refused_on(&self, node: &str, args: &[&str]) -> Result<String> {
        let output = self.run(node, args)?;
        let said = String::from_utf8(output.stderr)?;
        ensure!(!output.status.success(), "shoal {} should have failed; it said: {said}", args.join(" "));
        Ok(said)
    }

    /// Runs `shoal` against a node.
    pub fn run(&self, node: &str, args: &[&str]) -> Result<Output> {
        self.command(node, args)?.output().context("shoal can't be run")
    }

    /// Starts `shoal` against a node and leaves it running.
    pub fn spawn(&self, node: &str, args: &[&str]) -> Result<Child> {
        Ok(self.command(node, args)?.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?)
    }

    /// The same with a pipe for its standard input.
    pub fn spawn_with_input(&self, node: &str, args: &[&str]) -> Result<Child> {
        let mut command = self.command(node, args)?;
        Ok(command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?)
    }

    fn command(&self, node: &str, args: &[&str]) -> Result<Command> {
        let mut command;
        // Only these commands read a project.
        if let ["stack", "deploy" | "diff", ..] = args {
            command = self.client(program()?.canonicalize()?, &self.dir());
            command.args(args.iter().map(|arg| self.client_path(Path::new(arg))));
        } else {
            command = Command::new(program()?);
            command.args(args);
        }
        command
            .env("SHOAL_HOST", format!("unix://{}", self.node(node).socket().display()))
            .env("NO_COLOR", "1");
        Ok(command)
    }

    /// Keeps a killed daemon's tasks from being replaced. By default its node is down after 1.5 s, which a restart can exceed.
    pub fn tolerate_slow_restarts(&self) -> Result<()> {
        self.shoal(&["swarm", "update", "--dispatcher-heartbeat", "30s"]).map(drop)
    }

    /// Keeps this machine's disk, memory and CPU usage out of `status` and alerts.
    pub fn ignore_machine_load(&self) -> Result<()> {
        self.shoal(&["swarm", "update", "--alert-threshold", "disk=100,memory=100,cpu=100"]).map(drop)
    }

    /// What a node answers to an HTTP request at one of its ports, asked from another node's network.
    pub fn http(&self, from: &str, node: &str, port: u16) -> Result<String> {
        let addr = (self.node(node).addr(), port).into();
        self.on(self.node(from).exec_in_netns(move || get(addr)))?
    }

    /// The tasks of a service that run, as `(slot name, node, task id)`.
    pub fn running(&self, service: &str) -> Result<Vec<(String, String, String)>> {
        self.running_via("m1", service)
    }

    /// The same, asked through another manager.
    pub fn running_via(&self, manager: &str, service: &str) -> Result<Vec<(String, String, String)>> {
        let format = "{{.Name}} {{.Node}} {{.ID}} {{.CurrentState}}";
        let args =
            ["service", "ps", "--no-trunc", "--filter", "desired-state=running", "--format", format, service];
        let listed = self.shoal_on(manager, &args)?;
        let tasks = listed.lines().filter_map(|line| {
            let mut words = line.split_whitespace();
            let task = (words.next()?.to_owned(), words.next()?.to_owned(), words.next()?.to_owned());
            (words.next()? == "Running").then_some(task)
        });
        Ok(tasks.collect())
    }

    /// The main processes of a service's running tasks, by task, asked through a manager.
    pub fn processes(&self, manager: &str, service: &str) -> Result<BTreeMap<String, i32>> {
        let node = self.node(manager);
        let request = ListTasksRequest { services: vec![service.to_owned()], ..Default::default() };
        let client = self.on(node.client())?;
        let listed = self.runtime.block_on(async { client.control().list_tasks(request).await })?;
        let running = listed.into_inner().tasks.into_iter().filter_map(|task| {
            let status = task.status?;
            let runs =
                status.state() == TaskState::Running && task.desired == i32::from(DesiredState::Running);
            runs.then_some((task.id, i32::try_from(status.pid?).ok()?))
        });
        Ok(running.collect())
    }

    /// How many containers a node's daemon says it runs.
    pub fn containers_running(&self, node: &str) -> Result<u32> {
        Ok(self.node_info(node)?.containers_running)
    }

    /// The end of every daemon's log.
    pub fn logs(&self) -> String {
        logs(&self.roots)
    }

    /// Waits until something holds; errors while it is looked at count as "not yet".
    pub fn wait_until(
        &self,
        what: &str,
        longest: Duration,
        mut holds: impl FnMut() -> Result<bool>,
    ) -> Result<()> {
        let begin = Instant::now();
        loop {
            let last = holds();
            if let Ok(true) = last {
                return Ok(());
            }
            if begin.elapsed() > longest {
                let why = last.err().map(|error| format!(" ({error:#})")).unwrap_or_default();
                bail!("not within {longest:?}: {what}{why}{}", logs(&self.roots));
            }
            std::thread::sleep((begin.elapsed() / 4).clamp(LOOK, LOOK_MAX));
        }
    }
}

impl Drop for TestCluster {
    fn drop(&mut self) {
        if self.lease.as_ref().is_some_and(|lease| lease.released) {
            return;
        }
        let name = self.cluster.name().to_owned();
        drop(Guard { name, roots: self.roots.clone(), armed: true });
        let gone = await_gone(self.dir.path());
        // A test that fails already says something more important.
        if !std::thread::panicking()
            && let Err(error) = gone
        {
            panic!("{error:#}");
        }
    }
}

/// Takes a cluster down when dropped, also one that never came up whole.
struct Guard {
    name: String,
    roots: Roots,
    armed: bool,
}

impl Guard {
    fn disarm(mut self) {
        self.armed = false;
    }
}

impl Drop for Guard {
    fn drop(&mut self) {
        if !self.armed {
            return;
        }
        let options = DownOptions { roots: self.roots.clone(), ..DownOptions::new(&self.name) };
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let down = runtime.map(|runtime| runtime.block_on(dev_cluster::down(options, &|_| {})));
        match down {
            Ok(Ok(_)) => {}
            Ok(Err(error)) => eprintln!("the test's cluster could not be removed: {}", full_chain(&error)),
            Err(error) => eprintln!("the test's cluster could not be removed: {error}"),
        }
    }
}

/// Creates a directory with a short path: a socket's path has at most 107 bytes.
fn test_dir() -> Result<tempfile::TempDir> {
    Ok(tempfile::Builder::new().prefix("shoal-t").tempdir()?)
}

fn roots_in(dir: &Path) -> Roots {
    Roots::new(dir.join("run"), dir.join("data"))
}

fn runtime() -> Result<Runtime> {
    Ok(tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?)
}

/// The end of every daemon's log, for the message of a test that fails.
fn logs(roots: &Roots) -> String {
    let Ok(nodes) = std::fs::read_dir(roots.run()) else { return String::new() };
    let mut all = String::new();
    for node in nodes.filter_map(Result::ok) {
        if let Ok(log) = std::fs::read_to_string(node.path().join("daemon.log")) {
            let lines: Vec<&str> = log.lines().collect();
            let end = lines[lines.len().saturating_sub(15)..].join("\n");
            all.push_str(&format!("\n--- {}:\n{end}", node.file_name().to_string_lossy()));
        }
    }
    all
}
