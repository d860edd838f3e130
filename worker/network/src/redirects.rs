//! Applies the [redirects](worker_core::network::redirects) in containers, and runs their relays.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, SocketAddr, SocketAddrV6};
use std::sync::{Arc, MutexGuard, PoisonError};

use proto::error_chain::Chain;
use tracing::warn;
use worker_core::network::redirects::{Exposure, Redirect, TABLE};
use worker_core::network::{ConntrackQuery, Flow, PortKey, Protocol, Relay};
use worker_core::overlay::sets::Family;

use crate::error::NetworkError;
use crate::kept_table::KeptTable;
use crate::namespace::Namespace;
use crate::network::Network;
use crate::nft::NftError;
use crate::nft_dump::Dump;
use crate::port_faults::PortOperation;
use crate::relay::{OpenRelay, bind};
use crate::sysctl::kernel_has_ipv6;
use crate::{conntrack, half_close};

/// The redirects of each task.
pub(crate) type RedirectsByTask = BTreeMap<String, Arc<tokio::sync::Mutex<Redirects>>>;

/// The redirects of one container.
#[derive(Debug, Default)]
pub(crate) struct Redirects {
    active: BTreeMap<(PortKey, Family), ActiveRedirect>,
    /// The script that is in effect; `None` until this daemon has applied one.
    script: Option<String>,
    /// The table, if the container ever needed it.
    table: Option<KeptTable>,
}

#[derive(Debug)]
struct ActiveRedirect {
    redirect: Redirect,
    /// The target of DNAT.
    socket: SocketAddr,
    _relay: Option<OpenRelay>,
}

impl Network {
    /// Redirects a task's ports to the addresses at which they have `listeners`. A port without one keeps its redirects,
    /// because a server that reloads or stops closes its listener before its connections.
    pub async fn redirect_ports(
        &self,
        task: &str,
        exposure: &Exposure,
        listeners: &BTreeMap<PortKey, Vec<IpAddr>>,
    ) -> Result<(), NetworkError> {
        let (container, redirects) = {
            // Under the lock, so that a task that is being detached gets no new entry.
            let mut all = self.redirects();
            let Some(container) = self.containers.get(task) else { return Ok(()) };
            (container, all.entry(task.to_owned()).or_default().clone())
        };
        let (mut redirects, mut result) = (redirects.lock().await, Ok(()));
        let families: &[Family] =
            if kernel_has_ipv6() { &[Family::Ipv4, Family::Ipv6] } else { &[Family::Ipv4] };
        for (&port, bound) in listeners {
            for &family in families {
                let wanted = exposure.redirect(port, family, bound);
                if bound.is_empty() || wanted == redirects.active.get(&(port, family)).map(|it| it.redirect) {
                    continue;
                }
                redirects.active.remove(&(port, family));
                let Some(redirect) = wanted else { continue };
                match self.activate(&container, exposure, port, redirect).await {
                    Ok(active) => drop(redirects.active.insert((port, family), active)),
                    // The other ports must not depend on this one.
                    Err(source) => result = Err(NetworkError::Relay { port, source }),
                }
            }
        }
        self.load_redirects(&container, exposure, &mut redirects).await.and(result)
    }

    async fn activate(
        &self,
        container: &Namespace,
        exposure: &Exposure,
        key: PortKey,
        redirect: Redirect,
    ) -> io::Result<ActiveRedirect> {
        let at_port = |address| SocketAddr::new(address, key.port.get());
        let (listen, target) = match redirect {
            Redirect::Dnat(address) => {
                return Ok(ActiveRedirect { redirect, socket: at_port(address), _relay: None });
            }
            Redirect::Relay { listen, target } => (listen, at_port(target)),
        };
        // From inside the container, clients would get whatever trust the server has in its own addresses.
        let origin = match exposure.relay_network {
            Some(network) => self.overlays.sandbox(network).await.ok_or(io::ErrorKind::NetworkDown)?,
            None => self.sandbox.clone(),
        };
        let mapped = match listen {
            IpAddr::V4(address) => address.to_ipv6_mapped(),
            IpAddr::V6(address) => address,
        };
        let relay = Relay {
            protocol: key.protocol,
            listen: SocketAddrV6::new(mapped, 0, 0, 0),
            target,
            via_sandbox: true,
        };
        let bound = container.run(move || bind(relay)).await.map_err(io::Error::other)??;
        let socket = SocketAddr::new(listen, bound.port()?);
        Ok(ActiveRedirect { redirect, socket, _relay: Some(OpenRelay::open(relay, bound, origin)?) })
    }

    async fn load_redirects(
        &self,
        container: &Namespace,
        exposure: &Exposure,
        redirects: &mut Redirects,
    ) -> Result<(), NetworkError> {
        let targets: Vec<_> = redirects.active.iter().map(|((port, _), it)| (*port, it.socket)).collect();
        let script = exposure.script(&targets);
        if redirects.script.as_ref() == Some(&script) {
            return Ok(());
        }
        redirects.script = None;
        if !targets.is_empty() || redirects.table.is_some() || has_table(container).await? {
            redirects.table =
                Some(KeptTable::load(&self.config.nft, container, TABLE, script.clone()).await?);
            flush_udp_conntrack(container, exposure, targets).await;
        }
        half_close::raise_timeouts(container).await?;
        redirects.script = Some(script);
        Ok(())
    }

    /// Reloads the tables that another process has changed.
    pub(crate) async fn repair_redirects(&self) {
        let all = self.redirects().clone();
        let mut fault = None;
        for (task, redirects) in all {
            let mut redirects = redirects.lock().await;
            let Some(table) = &mut redirects.table else { continue };
            match table.put_back().await {
                Ok(differences) => self.note_repairs(&differences),
                Err(error) => {
                    fault =
                        Some(format!("cannot repair the port redirects of task {task}: {}", Chain(&error)));
                    warn!(task, error = %Chain(&error), "cannot check or repair port redirects");
                }
            }
        }
        self.port_faults.set(PortOperation::Repair, fault);
    }

    pub(crate) fn redirects(&self) -> MutexGuard<'_, RedirectsByTask> {
        self.redirects.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns whether a previous daemon left the table.
async fn has_table(container: &Namespace) -> Result<bool, NftError> {
    let tables = container.run(|| Dump::open()?.tables(TABLE)).await?;
    let failed = |source| NftError::Look { namespace: container.path().to_owned(), source };
    Ok(!tables.map_err(failed)?.parts.is_empty())
}

/// Deletes the conntrack entries of UDP flows that take an old path, which a continuous sender would keep alive.
async fn flush_udp_conntrack(
    container: &Namespace,
    exposure: &Exposure,
    targets: Vec<(PortKey, SocketAddr)>,
) {
    let mut expected = BTreeMap::new();
    for key in exposure.ports().filter(|key| key.protocol == Protocol::Udp) {
        for family in [Family::Ipv4, Family::Ipv6] {
            let sockets =
                || exposure.addresses(family).map(|address| SocketAddr::new(address, key.port.get()));
            let redirected = targets.iter().find(|(port, to)| *port == key && Family::of(to.ip()) == family);
            let target = redirected.map(|(_, to)| *to).or(sockets().next());
            expected.extend(sockets().map(|socket| (socket, target)));
        }
    }
    if expected.is_empty() {
        return;
    }
    let is_stale = move |flow: &Flow| {
        flow.protocol == Some(Protocol::Udp)
            && expected.get(&flow.destination).is_some_and(|target| *target != Some(flow.answerer))
    };
    if let Err(error) =
        conntrack::forget(container, BTreeSet::from([ConntrackQuery::Of(Protocol::Udp)]), is_stale).await
    {
        warn!(error = %Chain(&error), "cannot flush UDP conntrack entries; active flows may miss a port redirect");
    }
}
