//! IP forwarding in the host's namespace, as decided by [`worker_core::network::forwarding`].

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::os::unix::fs::FileExt;

use tracing::info;
use worker_core::network::forwarding::{GLOBAL_IPV4, GLOBAL_IPV6, HostForwarding, OWN, Switch, Switches};
use worker_core::network::{Exempt, Guard, Ruleset};

use crate::error::NetworkError;
use crate::link_error::LinkError;
use crate::links::Links;
use crate::namespace::Namespace;
use crate::network::{Network, NodeTables};
use crate::sysctl::{self, Setting, SysctlError, kernel_has_ipv6};

impl Network {
    /// Adapts the guard to the forwarding sysctls, and enables again what another program disabled.
    pub(crate) async fn sync_forwarding(&self) -> Result<(), NetworkError> {
        let disabled = self.apply_forwarding(&mut *self.tables.lock().await).await?;
        self.note_repairs(&disabled);
        Ok(())
    }

    /// Does the work of [`Network::sync_forwarding`] under the caller's lock, and returns what had been disabled.
    pub(crate) async fn apply_forwarding(
        &self,
        tables: &mut NodeTables,
    ) -> Result<Vec<String>, NetworkError> {
        let state = read(&self.host).await?;
        let (guard, exempt) = (state.guard(), exempt(&state, &self.host_links).await?);
        let rules = Ruleset { guard, exempt, ..tables.rules.clone() };
        if rules != tables.rules {
            self.load_host_rules(tables, rules).await?;
            if let Some(uplink) = self.host_links.find(&tables.rules.node.uplink()).await? {
                self.host_links.set_group(&uplink, guard.link_group()).await?;
            }
            info!(
                drop_ipv4 = guard.ipv4,
                drop_ipv6 = guard.ipv6,
                "filter for foreign forwarded traffic changed"
            );
        }
        enable(&self.host, &state).await?;
        Ok(differences(&state))
    }
}

/// Reads the host's forwarding sysctls.
pub(crate) async fn read(host: &Namespace) -> Result<HostForwarding, SysctlError> {
    let ipv4 = read_family(host, GLOBAL_IPV4, "ipv4/conf", "forwarding").await?;
    let ipv6 = if kernel_has_ipv6() {
        Some(read_family(host, GLOBAL_IPV6, "ipv6/conf", "force_forwarding").await?)
    } else {
        None
    };
    Ok(HostForwarding { ipv4, ipv6 })
}

async fn read_family(
    host: &Namespace,
    global: &str,
    directory: &'static str,
    key: &'static str,
) -> Result<Switches, SysctlError> {
    let global = Switch::of(&sysctl::read(host, global).await?);
    let mut interfaces = BTreeMap::new();
    if global != Switch::Foreign {
        let values = sysctl::read_per_interface(host, directory, key).await?;
        interfaces.extend(values.into_iter().map(|(name, value)| (name, Switch::of(&value))));
    }
    Ok(Switches { global, interfaces })
}

/// Looks up the interfaces for which another program enabled forwarding.
pub(crate) async fn exempt(state: &HostForwarding, links: &Links) -> Result<Exempt, LinkError> {
    let ipv4: BTreeSet<&str> = state.ipv4.foreign_interfaces().collect();
    let ipv6: BTreeSet<&str> = state.ipv6.iter().flat_map(Switches::foreign_interfaces).collect();
    if ipv4.is_empty() && ipv6.is_empty() {
        return Ok(Exempt::default());
    }
    let links = links.list().await?;
    let indexes = |names: BTreeSet<&str>| -> BTreeSet<u32> {
        links.iter().filter(|link| names.contains(link.name.as_str())).map(|link| link.index).collect()
    };
    Ok(Exempt { ipv4: indexes(ipv4), ipv6: indexes(ipv6) })
}

/// Enables what is disabled in `state`. The guard for that state must be loaded.
async fn enable(host: &Namespace, state: &HostForwarding) -> Result<(), SysctlError> {
    let keys = state.to_enable();
    if keys.is_empty() {
        return Ok(());
    }
    if keys.iter().any(|key| key == GLOBAL_IPV6) {
        // By default a router ignores router advertisements, and the host would lose its addresses.
        sysctl::keep_router_advertisements(host).await?;
    }
    sysctl::replace(host, "0", keys.into_iter().map(|key| Setting::new(key, OWN)).collect()).await?;
    info!("ip forwarding enabled for containers");
    Ok(())
}

/// Describes the sysctls that are disabled and should not be.
pub(crate) fn differences(state: &HostForwarding) -> Vec<String> {
    state.to_enable().iter().map(|key| format!("the host sysctl net/{key} is 0")).collect()
}

/// Disables what only Shoal had enabled, unless another daemon on this host still has an uplink.
pub(crate) async fn release(host: &Namespace, links: &Links) -> Result<(), NetworkError> {
    if links.list().await?.iter().any(|link| Guard::of_link_group(link.group).is_some()) {
        return Ok(());
    }
    let keys = read(host).await?.to_disable();
    if !keys.is_empty() {
        sysctl::replace(host, OWN, keys.into_iter().map(|key| Setting::new(key, "0")).collect()).await?;
        info!("ip forwarding for containers disabled");
    }
    Ok(())
}

/// Polls the global IPv6 switch: the kernel sends no notification when it changes from one nonzero value to another.
#[derive(Debug)]
pub(crate) struct Ipv6Switch {
    /// `None` on a kernel without IPv6.
    file: Option<File>,
    last: Option<u8>,
}

impl Ipv6Switch {
    pub(crate) async fn open(host: &Namespace) -> Self {
        let mut switch = Self { file: sysctl::open(host, GLOBAL_IPV6).await, last: None };
        switch.has_changed();
        switch
    }

    /// Returns whether the value changed since the previous call.
    pub(crate) fn has_changed(&mut self) -> bool {
        let mut value = [0; 16];
        let now = self.file.as_ref().and_then(|file| file.read_at(&mut value, 0).ok()).map(|_| value[0]);
        std::mem::replace(&mut self.last, now) != now
    }
}
