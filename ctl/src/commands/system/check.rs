//! `system check`.

use super::Session;
use crate::{
    args::system::CheckArgs,
    commands::{cluster_support, inspection},
    error::CliError,
    host::Host,
};
use preflight::{Check, Options, State};
use proto::model::{Problems, data_path::DATA_PATH_PORT};
use proto::wire::{InfoRequest, ListNodesRequest, Role};
use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::time::Duration;
use tokio::time::timeout;

/// How long to wait for the local daemon. The check also works without it.
const DAEMON_TIMEOUT: Duration = Duration::from_secs(3);

/// The addresses and ports that the local daemon reports.
#[derive(Debug, Default)]
struct Membership {
    /// This node's advertised port.
    port: Option<u16>,
    /// Addresses of this and other nodes.
    nodes: Vec<IpAddr>,
    /// The cluster's VXLAN port.
    data_path_port: Option<u16>,
    /// The cluster's WireGuard port, while encryption is on.
    wireguard_port: Option<u16>,
}

/// Checks this host against the requirements for a node, and fails if one is not met.
pub async fn run(session: &Session, args: CheckArgs) -> Result<(), CliError> {
    match &session.host {
        Host::Usual | Host::Unix(_) => {}
        elsewhere => return Err(CliError::Elsewhere(elsewhere.clone())),
    }
    let mut listen_addr =
        daemon::listen_addr(args.listen_addr.as_deref().unwrap_or_default()).map_err(|error| {
            let mut problems = Problems::default();
            problems.add("--listen-addr", error.to_string());
            problems
        })?;
    let mut membership = Membership::default();
    // Whatever was learned before an error or the timeout is used.
    let _ = timeout(DAEMON_TIMEOUT, ask_daemon(session, &mut membership)).await;
    if let (None, Some(port)) = (&args.listen_addr, membership.port) {
        listen_addr.set_port(port);
    }
    let options = Options {
        data_dir: args.data_dir,
        listen_addr,
        nft_program: "nft".into(),
        nodes: membership.nodes,
        data_path_port: args.data_path_port.or(membership.data_path_port).unwrap_or(DATA_PATH_PORT),
        wireguard_port: args.wireguard_port.or(membership.wireguard_port),
    };
    let mut checks = preflight::run(&options).await;
    checks.push(replication(&options.data_dir));
    match args.format.as_deref() {
        None => session.printer.data(preflight::table(&checks))?,
        format => inspection::print(session, &checks, format)?,
    }
    preflight::unfit(&checks).map_or(Ok(()), |unfit| Err(unfit.into()))
}

/// Reports whether the host can hold replicated volumes. They are optional, so this never warns.
fn replication(data_dir: &Path) -> Check {
    let found = match replicator::probe(data_dir) {
        Ok(()) => "available".to_owned(),
        Err(cause) => format!("optional, and not available: {cause}"),
    };
    Check { name: "replication".to_owned(), state: State::Ok, found, remedy: String::new() }
}

/// Collects the cluster's ports, the addresses of this node and the managers and, on a manager, those of all nodes.
async fn ask_daemon(session: &Session, membership: &mut Membership) -> Option<()> {
    let client = session.client().await.ok()?;
    let info = client.node().info(InfoRequest::default()).await.ok()?.into_inner();
    membership.port = info.advertise_addr.parse::<SocketAddr>().ok().map(|addr| addr.port());
    let reported = |port: u32| u16::try_from(port).ok().filter(|&port| port != 0);
    membership.data_path_port = reported(info.data_path_port);
    membership.wireguard_port = reported(info.wireguard_port);
    membership.nodes.extend(ip_of(&info.advertise_addr));
    membership.nodes.extend(info.description.as_ref().and_then(|own| ip_of(&own.data_path_addr)));
    membership.nodes.extend(info.managers.iter().filter_map(|manager| ip_of(&manager.addr)));
    if info.role() == Role::Manager {
        let nodes = client.control().list_nodes(ListNodesRequest {}).await.ok()?.into_inner().nodes;
        for node in nodes {
            membership.nodes.extend(node.status.and_then(|status| ip_of(&status.addr)));
            membership.nodes.extend(node.description.and_then(|other| ip_of(&other.data_path_addr)));
        }
        let cluster = cluster_support::cluster(&client).await.ok()?;
        let port = docker_core::cluster::data_path_port(&cluster.spec.unwrap_or_default());
        membership.data_path_port = u16::try_from(port).ok();
        membership.wireguard_port = cluster.encryption.and_then(|status| u16::try_from(status.port).ok());
    }
    Some(())
}

/// Parses `ADDRESS` or `ADDRESS:PORT`.
fn ip_of(text: &str) -> Option<IpAddr> {
    text.parse::<SocketAddr>().map(|addr| addr.ip()).or_else(|_| text.parse::<IpAddr>()).ok()
}
