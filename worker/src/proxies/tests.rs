//! The daemon's side of the control socket, with the test as the proxy.

use super::*;
use crate::network::kernel::{Extent, Kernel, KernelError};
use proto::{
    framing::{self, Decoder},
    model::{Id, Ipv4Pool, NetworkId, NetworkInfo, NetworkUpdate},
    wire::{
        EdgeApplied, EdgeBackendsUpdate, EdgeCommand, EdgeHello, EdgeMetrics, EdgeReport, EdgeSeries,
        EdgeUpdate, edge_command::Kind as Command, edge_report::Kind as Report,
    },
};
use std::os::unix::fs::PermissionsExt;
use tempfile::TempDir;
use tokio::{
    io::AsyncWriteExt,
    net::UnixStream,
    sync::mpsc,
    task::{JoinSet, yield_now},
};
use tokio_util::sync::CancellationToken;
use worker_core::{
    edge::{CONTROL_SOCKET, REGISTRY_SOCKET, configuration::Assembler},
    tables::TablesUpdate,
};

/// A node with one running proxy.
struct TestNode {
    proxies: Arc<Proxies>,
    networks: Arc<Networks>,
    registry: mpsc::Receiver<UnixStream>,
    run_dir: TempDir,
    _tasks: JoinSet<()>,
}

struct Proxy(UnixStream, Decoder);

struct NoKernel;

impl Kernel for NoKernel {
    fn list(&self) -> Vec<NetworkId> {
        Vec::new()
    }

    async fn apply(&self, _: &NetworkTable) -> Result<Extent, KernelError> {
        Ok(Extent::Whole)
    }

    async fn remove(&self, _: NetworkId) -> Result<(), KernelError> {
        Ok(())
    }
}

fn task() -> TaskId {
    TaskId::from_bits(1)
}

impl TestNode {
    fn new() -> Self {
        let run_dir = tempfile::tempdir().unwrap();
        let (proxies, networks) = (Arc::new(Proxies::new(run_dir.path())), Arc::new(Networks::default()));
        let ((connections, registry), mut tasks) = (mpsc::channel(1), JoinSet::new());
        proxies.add(task());
        let builtin = crate::BuiltinConnections { registry: connections, dashboard: mpsc::channel(1).0 };
        tasks.spawn(proxies.clone().serve(Some(builtin)));
        let (following, followed) = (proxies.clone(), networks.clone());
        tasks.spawn(async move {
            let stop = CancellationToken::new();
            tokio::join!(following.follow(&followed), followed.follow(&NoKernel, &stop));
        });
        Self { proxies, networks, registry, run_dir, _tasks: tasks }
    }

    async fn dial(&self, socket: &str) -> UnixStream {
        let path = self.proxies.create_directory().unwrap().join(socket);
        loop {
            match UnixStream::connect(&path).await {
                Ok(stream) => return stream,
                Err(_) => yield_now().await,
            }
        }
    }

    async fn connect(&self, task: TaskId) -> Proxy {
        let mut proxy = Proxy(self.dial(CONTROL_SOCKET).await, Decoder::default());
        proxy.report(Report::Hello(EdgeHello { task_id: task.to_string() })).await;
        proxy
    }

    fn configure(&self, version: u64) {
        let update = EdgeUpdate { version, full: true, ..EdgeUpdate::default() };
        self.proxies.configure(Assembler::default().apply(update).unwrap());
    }

    /// Assigns an empty ingress network, and returns the edition.
    fn assign_ingress(&self) -> u64 {
        let subnet = "10.0.0.0/24".parse().unwrap();
        let info = NetworkInfo {
            id: Id::from_bits(1),
            name: "ingress".parse().unwrap(),
            vni: 4096,
            ipv4: Ipv4Pool { subnet, gateway: "10.0.0.1".parse().unwrap(), range: subnet },
            ipv6: None,
            mtu: None,
            internal: false,
            ingress: true,
            kind: Default::default(),
        };
        let update = NetworkUpdate {
            full: true,
            info,
            put_peers: Vec::new(),
            remove_peers: Vec::new(),
            put_services: Vec::new(),
            remove_services: Vec::new(),
            change_services: Vec::new(),
        };
        self.networks.take(TablesUpdate { full: true, updates: vec![update], remove: Vec::new() }).unwrap()
    }

    /// Acknowledges a version, and waits until the daemon has read that and all reports before it.
    async fn acknowledge(&self, proxy: &mut Proxy, version: u64, sequence: u64) {
        proxy.report(Report::Applied(EdgeApplied { version, sequence })).await;
        drop(self.proxies.roster().wait_for(|roster| roster.serves(version)).await.unwrap());
    }

    async fn until_carried_out(&self, edition: u64) {
        drop(self.proxies.carried_out().wait_for(|progress| progress.edition == edition).await.unwrap());
    }
}

impl Proxy {
    async fn report(&mut self, kind: Report) {
        self.0.write_all(&framing::encode(&EdgeReport { kind: Some(kind) }).unwrap()).await.unwrap();
    }

    /// Returns the next command; `None` once the daemon has closed the connection.
    async fn command(&mut self) -> Option<Command> {
        self.1.read::<EdgeCommand>(&mut self.0).await.unwrap()?.kind
    }
}

fn update(version: u64, full: bool) -> Option<Command> {
    Some(Command::Update(EdgeUpdate { version, full, ..EdgeUpdate::default() }))
}

fn first_backends() -> Option<Command> {
    Some(Command::Backends(EdgeBackendsUpdate { sequence: 1, full: true, services: Vec::new() }))
}

#[tokio::test]
async fn each_connection_starts_with_the_full_state_and_replaces_the_previous_one() {
    let node = TestNode::new();
    node.configure(5);
    node.assign_ingress();
    let mut first = node.connect(task()).await;
    assert_eq!([first.command().await, first.command().await], [update(5, true), first_backends()]);
    node.configure(6);
    assert_eq!(first.command().await, update(6, false));
    let mut second = node.connect(task()).await;
    assert_eq!([second.command().await, second.command().await], [update(6, true), first_backends()]);
    assert_eq!(first.command().await, None);
}

#[tokio::test]
async fn only_a_running_proxy_gets_the_configuration() {
    let node = TestNode::new();
    node.configure(5);
    assert_eq!(node.connect(TaskId::from_bits(2)).await.command().await, None);
    let mode = node.run_dir.path().join("edge").metadata().unwrap().permissions().mode();
    assert_eq!(mode & 0o077, 0);
}

#[tokio::test]
async fn without_a_leader_a_proxy_gets_backends_and_its_acknowledgement_confirms_them() {
    let node = TestNode::new();
    let mut proxy = node.connect(task()).await;
    let edition = node.assign_ingress();
    assert_eq!(proxy.command().await, first_backends());
    node.acknowledge(&mut proxy, 0, 1).await;
    node.until_carried_out(edition).await;
}

#[test]
fn progress_waits_for_the_proxies_until_its_deadline() {
    let (proxies, mut roster) = (Proxies::new(Path::new("/nonexistent")), Roster::default());
    roster.add(task());
    let entry = |edition: u64, wait: u64| Unconfirmed {
        progress: Progress { edition, ..Progress::default() },
        sequence: edition,
        deadline: Instant::now() + Duration::from_secs(wait),
    };
    let mut unconfirmed = VecDeque::from([entry(1, 0), entry(2, 3600), entry(3, 3600)]);
    proxies.confirm(&mut unconfirmed, &roster);
    assert_eq!(proxies.carried_out.borrow().edition, 1);
    let id = roster.connect(task()).unwrap();
    roster.link_mut(id).unwrap().applied = Some(EdgeApplied { version: 0, sequence: 2 });
    proxies.confirm(&mut unconfirmed, &roster);
    assert_eq!((proxies.carried_out.borrow().edition, unconfirmed.len()), (2, 1));
}

#[tokio::test]
async fn requests_before_a_daemon_restart_are_in_the_metrics_but_not_in_usage_reports() {
    let node = TestNode::new();
    node.proxies.measure(&["web".to_owned()]);
    assert!(node.proxies.usage().is_empty(), "no proxy is connected");
    let mut proxy = node.connect(task()).await;
    for (version, successes) in [(1, 1000), (2, 1003)] {
        let series = EdgeSeries {
            service_id: "web".to_owned(),
            task_version: 7,
            responses: vec![0, successes],
            ..EdgeSeries::default()
        };
        proxy.report(Report::Metrics(EdgeMetrics { series: vec![series] })).await;
        node.acknowledge(&mut proxy, version, 0).await;
    }
    assert_eq!(node.proxies.series()[0].counts.total(), 1003);
    assert_eq!(node.proxies.usage()[0].versions[0].total, 3);
    node.proxies.remove(task());
    assert!(node.proxies.series().is_empty());
}

#[tokio::test]
async fn connections_to_the_registry_socket_reach_the_daemon() {
    let mut node = TestNode::new();
    let _client = node.dial(REGISTRY_SOCKET).await;
    assert!(node.registry.recv().await.is_some());
}
