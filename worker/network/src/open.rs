//! Opening a network: makes what is missing, takes over what is there, removes what nobody holds.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::Path;
use std::sync::Mutex;

use proto::model::{NetworkId, TaskId};
use tracing::{info, warn};
use worker_core::network::names::{SANDBOX_FILE, UNDERLAY_FILE};
use worker_core::network::{Forward, Ledger, Ruleset, Subnets, TaskShort};
use worker_core::overlay::names::network_of_file;
use worker_core::overlay::{Container, Transport};

use crate::config::NetworkConfig;
use crate::container;
use crate::data_path::{DataPathState, Underlay};
use crate::error::NetworkError;
use crate::forwarding;
use crate::half_close;
use crate::held::HeldNamespaces;
use crate::links::Links;
use crate::macvlan::Macvlans;
use crate::namespace::Namespace;
use crate::netlink_watch::{ChangeScope, NetlinkChanges, Watch};
use crate::network::{Adopted, Network, NodeTables, Opened};
use crate::nft::{Nft, NftError};
use crate::nft_loaded::Loaded;
use crate::overlay::{HostSide, Overlays};
use crate::preflight;
use crate::sandbox;
use crate::spare::Spare;
use crate::sysctl::kernel_has_ipv6;
use crate::uplink::{UplinkPlace, check_owner};

impl Network {
    /// Opens a node's network; containers that ran before the daemon restarted keep their connections.
    pub async fn open(config: NetworkConfig, adopted: Vec<Adopted>) -> Result<Opened, NetworkError> {
        let node = config.node()?;
        let ipv6 = kernel_has_ipv6();
        let subnets = Subnets { ipv4: config.ipv4, ipv6: ipv6.then_some(config.ipv6) };
        let (ledger, kept, lost) = take_over(subnets, adopted)?;
        let alarms = NetlinkChanges::default();
        let nft = Nft::new(&config.nft);

        let host = Namespace::open(config.host())?;
        let host_links = Links::of(&host).await?;
        let sandbox = Namespace::create(&config.sandbox()).await?;
        let sandbox_links = Links::of(&sandbox).await?;
        let watches = [
            Watch::begin(&host, ChangeScope::Host, &alarms).await,
            Watch::begin(&sandbox, ChangeScope::Sandbox, &alarms).await,
        ];
        sandbox::prepare(&sandbox, &sandbox_links, &subnets).await?;

        let switches = forwarding::read(&host).await?;
        let (guard, exempt) = (switches.guard(), forwarding::exempt(&switches, &host_links).await?);
        let place = UplinkPlace {
            config: &config,
            name: &node.uplink(),
            host: &host,
            host_links: &host_links,
            sandbox: &sandbox,
            sandbox_links: &sandbox_links,
            guard,
            ipv6,
            mtu: config.mtu,
        };
        let uplink = place.ensure().await?;

        // The rules of a bridge must not apply to another program's interface that has taken its name.
        let (present, mut bridges) = (host_links.list().await?, config.bridges.clone());
        bridges.retain(|_, bridge| {
            present.iter().all(|link| link.name != bridge.name || check_owner(&config, &host, link).is_ok())
        });
        let node_access = config.node_access.clone();
        let transport = Transport::of(&config.data_path.data_path);
        let (vxlan_port, is_encrypted) = (transport.port, transport.is_encrypted());
        let rules = Ruleset {
            node,
            uplink: uplink.addresses,
            subnets,
            node_access,
            guard,
            exempt,
            vxlan_port,
            is_encrypted,
            bridges,
            host_access: ledger.host_access(),
            direct: ledger.direct_forwards(),
        };
        let node = rules.node.clone();
        let forwards: Vec<_> = ledger.forwards().into_iter().cloned().collect();
        let tables = load_tables(&nft, rules, uplink.mtu, &forwards, (&sandbox, &host), None).await?;

        for held in kept.iter().filter(|held| !held.attachment.addresses.is_empty()) {
            let short = TaskShort::of(&held.attachment.task)?;
            container::rejoin(&held.attachment, &short, &sandbox_links, uplink.mtu).await?;
        }
        remove_orphans(&config, &ledger, &sandbox_links).await?;
        let held = ledger.attachments().map(|held| held.task.clone()).collect();
        let macvlans = Macvlans::open(&config, host_links.clone(), nft.clone(), ipv6).await?;
        let containers = namespaces_of(&kept)?;
        let ingress_relays = tokio::sync::watch::Sender::new(Default::default());
        let host_side = HostSide {
            namespace: host.clone(),
            links: host_links.clone(),
            alarms: alarms.clone(),
            containers: containers.clone(),
            guard,
            subnets,
            ipv6,
            awaited: Default::default(),
            ingress_relays: ingress_relays.clone(),
            is_ingress_closed: false.into(),
            transport: tokio::sync::watch::Sender::new(transport),
            underlay: Underlay::new(config.underlay()),
        };
        let overlays = Overlays::open(&config, host_side, nft.clone(), &held, joined_by(&kept)).await?;
        info!(%node, adopted = kept.len(), lost = lost.len(), "network open");
        let network = Self {
            node_access: tokio::sync::watch::Sender::new(config.node_access.enabled),
            data_path: DataPathState::new(config.data_path.clone()),
            config,
            host,
            sandbox,
            host_links,
            sandbox_links,
            nft,
            overlays,
            macvlans,
            containers,
            bridge_ids: Mutex::new(tables.rules.bridges.keys().copied().collect()),
            relays: Default::default(),
            ingress_relays: ingress_relays.subscribe(),
            redirects: Mutex::default(),
            port_faults: Default::default(),
            published: tokio::sync::watch::Sender::new(held),
            spare: Spare::default(),
            ledger: Mutex::new(ledger),
            tables: tokio::sync::Mutex::new(tables),
            links_change: tokio::sync::RwLock::default(),
            alarms,
            journal: Mutex::default(),
            watches: tokio::sync::Mutex::new(watches),
        };
        network.apply_forwarding(&mut *network.tables.lock().await).await?;
        let rules = network.tables.lock().await.rules.clone();
        network.sync_host_routes(&rules).await?;
        network.restore_bridges(&*network.tables.lock().await).await?;
        network.sync_relays().await;
        Ok(Opened { network, lost })
    }
}

/// Returns the containers of each network that spans nodes.
fn joined_by(kept: &[Adopted]) -> BTreeMap<NetworkId, BTreeMap<TaskId, Container>> {
    let mut joined: BTreeMap<NetworkId, BTreeMap<TaskId, Container>> = BTreeMap::new();
    for held in kept {
        // A task whose id no cluster gave is in no network.
        let Ok(task) = held.attachment.task.parse() else { continue };
        for (network, container) in &held.joined {
            joined.entry(*network).or_default().insert(task, *container);
        }
    }
    joined
}

fn namespaces_of(kept: &[Adopted]) -> Result<HeldNamespaces, NetworkError> {
    let open = |held: &Adopted| -> Result<_, NetworkError> {
        Ok((held.attachment.task.clone(), Namespace::open(&held.attachment.netns)?))
    };
    kept.iter().map(open).collect()
}

/// Tells those whose namespace is there from those that lost it, and enters the former into a ledger.
fn take_over(
    subnets: Subnets,
    adopted: Vec<Adopted>,
) -> Result<(Ledger, Vec<Adopted>, Vec<String>), NetworkError> {
    let mut ledger = Ledger::new(subnets);
    let (mut kept, mut lost) = (Vec::new(), Vec::new());
    for held in adopted {
        if !Namespace::is_bound(&held.attachment.netns)? && !is_bound_again(&held) {
            warn!(task = %held.attachment.task, "namespace is gone");
            lost.push(held.attachment.task);
            continue;
        }
        ledger.adopt(&held.attachment, &held.ports)?;
        kept.push(held);
    }
    Ok((ledger, kept, lost))
}

/// Binds a container's namespace to its file again; tells whether that could be done.
fn is_bound_again(held: &Adopted) -> bool {
    let Some(pid) = held.pid else { return false };
    let bound = Namespace::bind_of_process(pid, &held.attachment.netns);
    if bound.is_ok() {
        warn!(task = %held.attachment.task, "container namespace bind mount restored");
    }
    bound.is_ok()
}

/// Loads the tables of the sandbox and the host. An error names the kernel feature that is missing.
pub(crate) async fn load_tables(
    nft: &Nft,
    rules: Ruleset,
    mtu: u32,
    forwards: &[Forward],
    (sandbox, host): (&Namespace, &Namespace),
    timeouts: Option<Loaded>,
) -> Result<NodeTables, NetworkError> {
    let table = rules.node.table();
    let forwards: Vec<&Forward> = forwards.iter().collect();
    let in_sandbox = load_table(nft, sandbox, &table, || rules.sandbox_table(&forwards)).await?;
    half_close::raise_timeouts(sandbox).await?;
    let timeouts = half_close::load_host_table(nft, host, &rules.node, timeouts).await?;
    let host = load_table(nft, host, &table, || rules.host_table(&forwards)).await?;
    Ok(NodeTables { rules, mtu, sandbox: in_sandbox, host, timeouts })
}

pub(crate) async fn load_table(
    nft: &Nft,
    namespace: &Namespace,
    table: &str,
    whole: impl Fn() -> String,
) -> Result<Loaded, NetworkError> {
    match Loaded::load(nft, namespace, table, None, whole(), &whole).await {
        Ok(loading) => Ok(loading.loaded),
        Err(source @ NftError::Refused { .. }) => Err(explained(nft, source).await),
        Err(error) => Err(error.into()),
    }
}

async fn explained(nft: &Nft, source: NftError) -> NetworkError {
    match preflight::first_missing_rule(nft).await {
        Some(check) => NetworkError::KernelLacks {
            missing: check.name.to_owned(),
            remedy: check.remedy.to_owned(),
            source,
        },
        None => source.into(),
    }
}

/// Removes namespaces and links of tasks nobody adopted, such as those whose attachment a crash interrupted.
async fn remove_orphans(
    config: &NetworkConfig,
    ledger: &Ledger,
    sandbox_links: &Links,
) -> Result<(), NetworkError> {
    let mut held = Vec::new();
    for attachment in ledger.attachments() {
        held.push(TaskShort::of(&attachment.task)?);
    }
    for link in sandbox_links.list().await? {
        let orphan =
            TaskShort::is_container_link(&link.name) && held.iter().all(|task| task.link() != link.name);
        if orphan {
            warn!(link = %link.name, "orphaned link removed");
            sandbox_links.delete(&link.name).await?;
        }
    }
    for name in names_in(&config.netns_dir())? {
        // `Overlays` removes the sandboxes of networks, and `follow_data_path` the underlay.
        let is_shared = name == SANDBOX_FILE || name == UNDERLAY_FILE || network_of_file(&name).is_some();
        if !is_shared && held.iter().all(|task| task.as_str() != name) {
            warn!(namespace = %name, "orphaned namespace removed");
            Namespace::remove(&config.netns_dir().join(&name))?;
        }
    }
    Ok(())
}

/// Lists a folder of namespaces; one that is not there is empty.
pub(crate) fn names_in(folder: &Path) -> Result<Vec<String>, NetworkError> {
    let failed = |source| NetworkError::Folder { verb: "list", path: folder.to_owned(), source };
    let entries = match fs::read_dir(folder) {
        Ok(entries) => entries,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        Err(error) => return Err(failed(error)),
    };
    entries
        .map(|entry| entry.map(|entry| entry.file_name().to_string_lossy().into_owned()).map_err(failed))
        .collect()
}
