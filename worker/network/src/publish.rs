//! Publishes and withdraws the ports of single containers.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;
use std::net::{IpAddr, SocketAddr};

use futures::future::join_all;
use proto::error_chain::Chain;
use tracing::{info, warn};
use worker_core::network::{
    ConntrackQuery, Flow, Forward, HostPort, Opening, PortChange, PortKey, Protocol, Ruleset, UplinkAddresses,
};

use crate::conntrack;
use crate::error::NetworkError;
use crate::network::{Network, NodeTables};
use crate::nft_loaded::Loaded;
use crate::open::load_table;
use crate::overlay::OverlayFault;
use crate::port_faults::{PortFaults, PortOperation};
use crate::relay::{OpenRelay, bind};
use crate::sysctl::kernel_has_ipv6;

impl Network {
    /// Sets the ports that a task publishes. Open TCP connections continue, and UDP flows follow the change.
    pub async fn publish(&self, task: &str, ports: &[HostPort]) -> Result<(), NetworkError> {
        self.set_ports(&mut *self.tables.lock().await, task, ports).await?;
        self.sync_relays().await;
        self.published.send_if_modified(|tasks| !ports.is_empty() && tasks.insert(task.to_owned()));
        Ok(())
    }

    /// Whether a task has published ports.
    pub fn has_published_ports(&self, task: &str) -> bool {
        self.ledger().has_published_ports(task)
    }

    /// Waits until [`Network::take_published`] has a task.
    pub async fn published(&self) {
        // Fails only without a sender, which `self` holds.
        drop(self.published.subscribe().wait_for(|tasks| !tasks.is_empty()).await);
    }

    /// Returns the tasks that were adopted or have published ports since the previous call.
    pub fn take_published(&self) -> BTreeSet<String> {
        self.published.send_replace(BTreeSet::new())
    }

    /// Returns the container's ports whose IPv6 clients can take either DNAT or a relay.
    pub fn dual_stack_targets(&self, task: &str) -> BTreeSet<PortKey> {
        self.ledger().dual_stack_targets(task)
    }

    /// Relays the IPv6 clients of these ports of a container, unless it has exited.
    pub async fn set_ipv4_only(&self, task: &str, targets: BTreeSet<PortKey>) -> Result<(), NetworkError> {
        let mut tables = self.tables.lock().await;
        let Ok(ports) = self.ledger().set_ipv4_only(task, targets) else { return Ok(()) };
        self.set_ports(&mut tables, task, &ports).await
    }

    /// Returns the addresses at which relays listen.
    pub async fn relay_addresses(&self) -> BTreeSet<(Protocol, SocketAddr)> {
        let relays = self.relays.lock().await;
        relays
            .iter()
            .filter(|(_, open)| open.is_some())
            .map(|(relay, _)| (relay.protocol, relay.listen.into()))
            .collect()
    }

    /// Returns the current failures of redirects and relays.
    pub fn port_faults(&self) -> &PortFaults {
        &self.port_faults
    }

    /// Frees the relays' ports for the next [`Network`] of this process.
    pub async fn close_relays(&self) {
        for open in take(&mut *self.relays.lock().await).into_values().flatten() {
            open.close().await;
        }
    }

    /// Opens and closes relays as the published ports require. The first failure is reported, and the next call retries all.
    pub async fn sync_relays(&self) {
        let mut relays = self.relays.lock().await;
        let mut wanted = self.ledger().relays();
        wanted.extend(self.ingress_relays.borrow().iter().copied());
        let unwanted: Vec<_> =
            relays.extract_if(.., |relay, _| !wanted.contains(relay)).filter_map(|(_, open)| open).collect();
        join_all(unwanted.into_iter().map(OpenRelay::close)).await;
        wanted.retain(|relay| relays.get(relay).is_none_or(Option::is_none));
        if wanted.is_empty() || !kernel_has_ipv6() {
            self.port_faults.set(PortOperation::Relays, None);
            return;
        }
        let mut is_logged = false;
        let bound =
            self.host.run(|| wanted.into_iter().map(|relay| (relay, bind(relay))).collect::<Vec<_>>()).await;
        let mut fault =
            bound.as_ref().err().map(|error| format!("cannot open IPv6 relays: {}", Chain(error)));
        for (relay, socket) in
            bound.inspect_err(|error| warn!(%error, "cannot open relays; retrying")).unwrap_or_default()
        {
            let origin = if relay.via_sandbox { &self.sandbox } else { &self.host };
            let opened = socket.and_then(|socket| OpenRelay::open(relay, socket, origin.clone()));
            if let (Err(error), None, false) = (&opened, relays.get(&relay), is_logged) {
                is_logged = true;
                warn!(address = %relay.listen, %error, "cannot listen for IPv6 clients of a published port; retrying");
            }
            if let (Err(error), None) = (&opened, &fault) {
                fault = Some(format!(
                    "cannot listen for IPv6 clients on {}/{}: {error}",
                    relay.listen, relay.protocol
                ));
            }
            relays.insert(relay, opened.ok());
        }
        self.port_faults.set(PortOperation::Relays, fault);
    }

    /// Completes the rules from the ledger, and replaces the host's table if they differ from the loaded ones.
    pub(crate) async fn load_host_rules(
        &self,
        tables: &mut NodeTables,
        mut rules: Ruleset,
    ) -> Result<(), NetworkError> {
        rules.direct = self.ledger().direct_forwards();
        rules.host_access = self.ledger().host_access();
        if rules != tables.rules {
            let script = rules.host_table(&self.ledger().forwards());
            tables.host = load_table(&self.nft, &self.host, &rules.node.table(), || script.clone()).await?;
            tables.rules = rules;
        }
        Ok(())
    }

    async fn set_ports(
        &self,
        tables: &mut NodeTables,
        task: &str,
        ports: &[HostPort],
    ) -> Result<(), NetworkError> {
        let change = self.ledger().plan_ports(task, ports)?;
        if !change.is_empty()
            && let Err(error) = self.load(tables, &change).await
        {
            // The two tables are separate transactions.
            let back = PortChange { remove: change.add, add: change.remove };
            if let Err(error) = self.load(tables, &back).await {
                warn!(task, %error, "cannot restore published ports");
            }
            return Err(error);
        }
        self.ledger().set_ports(task, ports)?;
        let direct_of = |rules: &Ruleset| -> BTreeSet<_> {
            rules.direct.iter().map(|it| (it.opening(), it.targets.clone())).collect()
        };
        let (before, rules) = (direct_of(&tables.rules), tables.rules.clone());
        self.load_host_rules(tables, rules).await?;
        let direct: Vec<Opening> =
            before.symmetric_difference(&direct_of(&tables.rules)).map(|(port, _)| *port).collect();
        let changed: BTreeSet<PortKey> = change
            .add
            .iter()
            .chain(&change.remove)
            .map(|it| it.key)
            .chain(direct.iter().map(|it| it.key))
            .collect();
        if changed.iter().any(|port| port.protocol == Protocol::Udp)
            && let Err(error) = self.flush_stale_udp_conntrack(tables.rules.uplink, direct).await
        {
            warn!(task, %error, "cannot flush UDP conntrack entries; active flows may use the old port mapping");
        }
        if !changed.is_empty() {
            info!(task, published = ports.len(), "published ports changed");
        }
        Ok(())
    }

    /// Loads the sandbox's part first: a port is never handed to a sandbox that does not know it yet.
    async fn load(&self, tables: &mut NodeTables, change: &PortChange) -> Result<(), NetworkError> {
        let (rules, table) = (&tables.rules, tables.rules.node.table());
        let after = change.after(self.ledger().forwards());
        let whole = || rules.sandbox_table(&after.iter().collect::<Vec<_>>());
        let script = rules.sandbox_change(change);
        let before = Some(tables.sandbox.clone());
        let sandbox = Loaded::load(&self.nft, &self.sandbox, &table, before, script, whole).await?;
        tables.sandbox = sandbox.loaded;
        let whole = || rules.host_table(&after.iter().collect::<Vec<_>>());
        let script = rules.host_change(change);
        let before = Some(tables.host.clone());
        let host = Loaded::load(&self.nft, &self.host, &table, before, script, whole).await?;
        tables.host = host.loaded;
        self.note_repairs(&[sandbox.undone, host.undone].concat());
        Ok(())
    }

    /// Deletes the conntrack entries of UDP flows that take an old path, which a continuous sender would keep alive. `direct`
    /// has the changed ports that bypass the sandbox.
    async fn flush_stale_udp_conntrack(
        &self,
        uplink: UplinkAddresses,
        direct: Vec<Opening>,
    ) -> Result<(), OverlayFault> {
        let forwards: Vec<Forward> = self.ledger().forwards().into_iter().cloned().collect();
        let is_datagram = |flow: &Flow| flow.protocol == Some(Protocol::Udp);
        let datagrams = || [ConntrackQuery::Of(Protocol::Udp)].into();
        let openings: BTreeSet<Opening> = forwards.iter().map(Forward::opening).collect();
        let addresses = self.host_links.addresses().await?;
        let local: BTreeSet<IpAddr> = addresses.into_iter().map(|present| present.address).collect();
        let by_host = move |flow: &Flow| {
            let is_direct = local.contains(&flow.destination.ip())
                && direct.iter().any(|port| port.is_at(Protocol::Udp, flow.destination));
            is_datagram(flow) && (is_direct || flow.is_misled_by_host(uplink, &openings, &local))
        };
        conntrack::forget(&self.host, datagrams(), by_host).await?;
        let sockets = |forward: &Forward| (forward.key, forward.targets.iter().copied().collect());
        let targets: BTreeMap<PortKey, BTreeSet<SocketAddr>> = forwards.iter().map(sockets).collect();
        let none = BTreeSet::new();
        let by_sandbox = move |flow: &Flow| {
            let of = |port| targets.get(&port).unwrap_or(&none);
            is_datagram(flow) && flow.is_misled_by_sandbox(uplink, of)
        };
        conntrack::forget(&self.sandbox, datagrams(), by_sandbox).await?;
        Ok(())
    }
}
