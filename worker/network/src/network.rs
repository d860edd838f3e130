//! The node's network in operation: containers come and go.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::{Mutex, MutexGuard, PoisonError};

use proto::model::NetworkId;
use tracing::{info, warn};
use worker_core::network::{
    Access, Attachment, HostPort, Ledger, LedgerError, Relay, Ruleset, Subnets, TaskShort,
};
use worker_core::overlay::{Container, Interface, Mac};

use crate::config::NetworkConfig;
use crate::container;
use crate::data_path::DataPathState;
use crate::error::NetworkError;
use crate::held::HeldNamespaces;
use crate::links::Links;
use crate::macvlan::Macvlans;
use crate::namespace::Namespace;
use crate::netlink_watch::{NetlinkChanges, Watch};
use crate::nft::Nft;
use crate::nft_loaded::Loaded;
use crate::overlay::Overlays;
use crate::port_faults::PortFaults;
use crate::redirects::RedirectsByTask;
use crate::relay::OpenRelay;
use crate::repairs::Journal;
use crate::spare::Spare;

/// What a container held before the daemon restarted, from the daemon's own ledger.
#[derive(Debug, Clone)]
pub struct Adopted {
    /// Its namespace and addresses.
    pub attachment: Attachment,
    /// The ports it publishes.
    pub ports: Vec<HostPort>,
    /// Its process, whose namespace is bound to the file again if it is not any more.
    pub pid: Option<u32>,
    /// The networks that span nodes which it is in.
    pub joined: BTreeMap<NetworkId, Container>,
}

/// What [`Network::open`] gives back.
#[derive(Debug)]
pub struct Opened {
    /// The network, ready for use.
    pub network: Network,
    /// Tasks whose namespace is gone, as after a reboot: they hold nothing any more and their containers cannot run.
    pub lost: Vec<String>,
}

/// One node's network.
///
/// Calls for different tasks may overlap; calls for one task must follow each other. A call that was cancelled half-way
/// leaves what [`Network::detach`] removes.
#[derive(Debug)]
pub struct Network {
    pub(crate) config: NetworkConfig,
    pub(crate) host: Namespace,
    pub(crate) sandbox: Namespace,
    pub(crate) host_links: Links,
    pub(crate) sandbox_links: Links,
    pub(crate) nft: Nft,
    pub(crate) overlays: Overlays,
    pub(crate) macvlans: Macvlans,
    pub(crate) ledger: Mutex<Ledger>,
    pub(crate) containers: HeldNamespaces,
    pub(crate) spare: Spare,
    /// The networks whose bridges are in `tables`, for callers that cannot wait for its lock.
    pub(crate) bridge_ids: Mutex<BTreeSet<NetworkId>>,
    /// The relays for IPv6 clients; `None` for one that could not listen.
    pub(crate) relays: tokio::sync::Mutex<BTreeMap<Relay, Option<OpenRelay>>>,
    /// The desired relays of ingress ports.
    pub(crate) ingress_relays: tokio::sync::watch::Receiver<BTreeSet<Relay>>,
    pub(crate) redirects: Mutex<RedirectsByTask>,
    pub(crate) port_faults: PortFaults,
    /// See [`Network::take_published`].
    pub(crate) published: tokio::sync::watch::Sender<BTreeSet<String>>,
    /// The desired node access setting; `tables` has the one that is loaded.
    pub(crate) node_access: tokio::sync::watch::Sender<bool>,
    pub(crate) data_path: DataPathState,
    /// Held while a change of ports is planned and loaded: the plan is true until it is carried out.
    pub(crate) tables: tokio::sync::Mutex<NodeTables>,
    /// Read by those who make or remove a container's link, written by those who look for lost ones.
    pub(crate) links_change: tokio::sync::RwLock<()>,
    pub(crate) alarms: NetlinkChanges,
    pub(crate) journal: Mutex<Journal>,
    /// Notice changes as long as the network is open.
    pub(crate) watches: tokio::sync::Mutex<[Watch; 2]>,
}

/// The rules of the node's own network, as they were loaded.
#[derive(Debug, Clone)]
pub(crate) struct NodeTables {
    pub(crate) rules: Ruleset,
    /// The MTU of containers' links, in bytes.
    pub(crate) mtu: u32,
    pub(crate) sandbox: Loaded,
    pub(crate) host: Loaded,
    /// The host's conntrack timeouts, if the kernel supports them.
    pub(crate) timeouts: Option<Loaded>,
}

impl Network {
    /// Gives a task a namespace with a link and addresses, by which it reaches its siblings and the world; a task that has
    /// them gets the same again.
    pub async fn attach(&self, task: &str) -> Result<Attachment, NetworkError> {
        self.attach_with(task, Access::SIBLINGS).await
    }

    /// Does so with other neighbours on the node; what a task may reach stays as it was first.
    pub async fn attach_with(&self, task: &str, access: Access) -> Result<Attachment, NetworkError> {
        let short = TaskShort::of(task)?;
        // A container's first connection must not race with a pending change of these settings.
        self.apply_node_access().await?;
        self.apply_data_path_rules().await?;
        let mtu = self.tables.lock().await.mtu;
        let changing = self.links_change.read().await;
        let attachment = self.ledger().attach(task, &self.config.netns_dir(), access)?;
        let made = container::make(&attachment, &short, &self.sandbox_links, mtu, &self.spare).await;
        drop(changing);
        self.spare.renew();
        self.keep_namespace(task, made).await?;
        info!(task, ipv4 = ?attachment.ipv4(), ipv6 = ?attachment.ipv6(), "container attached");
        Ok(attachment)
    }

    /// Has a task that is not attached yet get the network namespace that a process is in.
    pub fn take_namespace(&self, task: &str, process: u32) -> Result<(), NetworkError> {
        let netns = self.config.netns_of(&TaskShort::of(task)?);
        Ok(Namespace::bind_of_process(process, &netns)?)
    }

    /// Gives an interface of a container, which is not used yet, another hardware address.
    pub async fn set_mac(
        &self,
        attachment: &Attachment,
        interface: Interface,
        mac: Mac,
    ) -> Result<(), NetworkError> {
        let inside = Links::of(&Namespace::open(&attachment.netns)?).await?;
        let link = inside.expect(&interface.to_string()).await?;
        Ok(inside.set_mac(&link, mac).await?)
    }

    /// Gives a task a namespace with a loopback only.
    pub async fn none(&self, task: &str) -> Result<Attachment, NetworkError> {
        self.none_but(task, false).await
    }

    /// Does so for a task of which it is noted whether other networks lead it out.
    pub async fn none_but(&self, task: &str, has_other_way_out: bool) -> Result<Attachment, NetworkError> {
        let attachment = self.ledger().attach_bare(task, &self.config.netns_dir(), has_other_way_out)?;
        self.keep_namespace(task, container::make_bare(&attachment).await).await?;
        Ok(attachment)
    }

    /// Keeps the namespace that was made for a task, or takes back what was made of it.
    async fn keep_namespace(
        &self,
        task: &str,
        made: Result<Namespace, NetworkError>,
    ) -> Result<(), NetworkError> {
        match made {
            Ok(namespace) => {
                self.containers.insert(task.to_owned(), namespace);
                Ok(())
            }
            Err(error) => {
                self.undo(task).await;
                Err(error)
            }
        }
    }

    /// Releases what others may be waiting for: a task's published ports, the host's routes to it, and its interfaces in
    /// user-defined networks. Idempotent.
    pub async fn withdraw(&self, task: &str) -> Result<(), NetworkError> {
        let short = TaskShort::of(task)?;
        if self.ledger().attachment(task).is_some() {
            self.publish(task, &[]).await?;
            self.set_routed(task, Vec::new()).await?;
            self.set_bridge_ports(task, Vec::new()).await?;
        } else if let Some(holder) = self.holder_of(&short) {
            let task = task.to_owned();
            return Err(LedgerError::ShortTaken { task, short, holder }.into());
        }
        self.overlays.leave_all(task).await?;
        let netns = self.config.netns_of(&short);
        if !self.macvlans.list().is_empty() && Namespace::is_bound(&netns)? {
            self.macvlans.leave_all(&Namespace::open(&netns)?).await?;
        }
        Ok(())
    }

    /// Takes back all a task has: published ports, links, namespace, addresses; nothing happens when it has nothing.
    ///
    /// The kernel takes 10 to 30 ms for it: who only waits for others to have their turn does with [`Network::withdraw`].
    pub async fn detach(&self, task: &str) -> Result<(), NetworkError> {
        self.withdraw(task).await?;
        let short = TaskShort::of(task)?;
        let _changing = self.links_change.read().await;
        self.containers.remove(task);
        self.redirects().remove(task);
        if Namespace::remove(&self.config.netns_of(&short))? {
            info!(task, "container detached");
        }
        self.sandbox_links.see_off(&short.link()).await?;
        Ok(self.ledger().release(task)?)
    }

    /// Returns what a task has.
    pub fn attachment(&self, task: &str) -> Option<Attachment> {
        self.ledger().attachment(task).cloned()
    }

    /// Returns what all tasks have.
    pub fn attachments(&self) -> Vec<Attachment> {
        self.ledger().attachments().cloned().collect()
    }

    /// Returns the networks that span nodes.
    pub fn overlays(&self) -> &Overlays {
        &self.overlays
    }

    /// Returns the networks that are on a link of this node.
    pub fn macvlans(&self) -> &Macvlans {
        &self.macvlans
    }

    /// Returns the addresses at which containers that may do so reach the host, IPv4 first.
    pub async fn host_gateway(&self) -> Vec<IpAddr> {
        let Ruleset { subnets, uplink, .. } = self.tables.lock().await.rules.clone();
        let ipv6 = subnets.ipv6.map(|_| uplink.host_ipv6().into());
        [uplink.host_ipv4().into()].into_iter().chain(ipv6).collect()
    }

    /// Returns the subnets of the node-local network.
    pub async fn subnets(&self) -> Subnets {
        self.tables.lock().await.rules.subnets
    }

    /// Returns the namespace that routes between containers and the host.
    pub fn sandbox(&self) -> &Namespace {
        &self.sandbox
    }

    /// Returns the namespace that plays the host.
    pub fn host(&self) -> &Namespace {
        &self.host
    }

    async fn undo(&self, task: &str) {
        if let Err(error) = self.detach(task).await {
            warn!(task, %error, "cannot roll back failed attachment");
        }
    }

    fn holder_of(&self, short: &TaskShort) -> Option<String> {
        let ledger = self.ledger();
        let mut tasks = ledger.attachments().map(|held| held.task.clone());
        tasks.find(|holder| TaskShort::of(holder).is_ok_and(|theirs| theirs == *short))
    }

    pub(crate) fn ledger(&self) -> MutexGuard<'_, Ledger> {
        // Every change of the ledger is complete before anything can panic.
        self.ledger.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
