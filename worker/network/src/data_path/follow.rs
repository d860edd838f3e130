//! Applies the data path to the WireGuard device, the firewall rules and the networks, and reports the result.

use std::future::Future;
use std::mem;
use std::net::{IpAddr, Ipv4Addr};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use proto::backoff::Backoff;
use proto::error_chain::full_chain;
use proto::model::network::IPV6_MTU_MIN;
use proto::model::{EncryptionStage, TunnelConfig, TunnelDevice, TunnelReport};
use tokio::time::sleep;
use tracing::{info, warn};
use worker_core::network::{Forward, Ruleset};
use worker_core::overlay::transport::{MTU_MIN, wireguard_mtu};
use worker_core::overlay::wireguard::{DevicePlan, DeviceStep, container_mtu};

use crate::data_path::device::{WireGuard, remove_device};
use crate::data_path::error::DataPathError;
use crate::data_path::support::check_link;
use crate::data_path::underlay::OpenUnderlay;
use crate::data_path::{DataPathConfig, DeviceRecord, NodeKey};
use crate::error::NetworkError;
use crate::link_mtus::LinkMtus;
use crate::netlink_watch::{ChangeScope, Watch};
use crate::network::Network;
use crate::open::load_tables;

/// The first and the longest delay before a failed change is retried.
const RETRY_MIN: Duration = Duration::from_millis(250);
const RETRY_MAX: Duration = Duration::from_secs(10);

/// The interval at which handshakes are polled while the managers wait for them.
const HANDSHAKE_POLL: Duration = Duration::from_millis(500);

/// The link MTU that is assumed for a host without addresses, in bytes.
const ETHERNET_MTU: u32 = 1500;

/// The name of the device in logs of repairs.
const SUBJECT: &str = "wireguard";

/// The description of a missing device.
pub(super) const MISSING: &str = "the device is missing";

impl Network {
    /// Applies every change of the data path until `stop` completes, and retries those that fail. Together with
    /// [`Network::keep`] it repairs the WireGuard device and restarts its process. It is idle while encryption is off.
    pub async fn follow_data_path(&self, stop: impl Future<Output = ()>) {
        let mut stop = pin!(stop);
        let mut changes = self.data_path.config.subscribe();
        let mut previous: Option<Arc<DataPathConfig>> = None;
        let mut report = TunnelReport::default();
        let mut backoff = Backoff::new(RETRY_MIN, RETRY_MAX);
        loop {
            let config = Arc::clone(&changes.borrow_and_update());
            let is_new = previous.replace(config.clone()).is_none_or(|before| !Arc::ptr_eq(&before, &config));
            let error =
                self.apply_data_path(&config, &mut report).await.err().map(|error| full_chain(&error));
            if error.is_some() && error != report.error {
                warn!(error = error.as_deref(), "cannot apply the data path; retrying");
            }
            report.error = error;
            let encryption = config.data_path.encryption.as_ref();
            self.data_path.report.send_if_modified(|current| {
                let before = mem::replace(current, encryption.map(|_| report.clone()));
                before != *current || (is_new && encryption.is_some())
            });

            let has_failed = report.error.is_some();
            let is_polling = encryption.is_some_and(|tunnel| awaits_handshakes(tunnel, &report));
            let delay = if has_failed {
                backoff.next_delay()
            } else {
                backoff.reset();
                HANDSHAKE_POLL
            };
            // No arm has state to lose when it is cancelled.
            tokio::select! {
                () = &mut stop => return,
                // Fails only without a sender, which `self` holds.
                _ = changes.changed() => {}
                // A failing attempt changes the namespace, and would trigger the next one without backoff.
                () = self.data_path.audit.notified(), if !has_failed => {}
                () = sleep(delay), if has_failed || is_polling => {}
            }
        }
    }

    /// Replaces the tables of the host and the sandbox if they were loaded for another port or without encryption.
    pub(crate) async fn apply_data_path_rules(&self) -> Result<(), NetworkError> {
        let mut tables = self.tables.lock().await;
        let transport = self.overlays.transport();
        let (vxlan_port, is_encrypted) = (transport.port, transport.is_encrypted());
        if (tables.rules.vxlan_port, tables.rules.is_encrypted) == (vxlan_port, is_encrypted) {
            return Ok(());
        }
        let rules = Ruleset { vxlan_port, is_encrypted, ..tables.rules.clone() };
        let forwards: Vec<Forward> = self.ledger().forwards().into_iter().cloned().collect();
        let mtu = tables.mtu;
        *tables = load_tables(
            &self.nft,
            rules,
            mtu,
            &forwards,
            (&self.sandbox, &self.host),
            tables.timeouts.clone(),
        )
        .await?;
        info!(port = vxlan_port, encrypted = is_encrypted, "data path changed");
        Ok(())
    }

    /// Plans the device. The second value fails if the node's link cannot carry encrypted traffic; peers are planned anyway, so
    /// that the key of a removed node stops working.
    pub(super) async fn plan_device(
        &self,
        tunnel: &TunnelConfig,
        key: &NodeKey,
    ) -> Result<(DevicePlan, Result<(), DataPathError>), NetworkError> {
        let me = self.overlays.node()?;
        let mtus = LinkMtus::read(&self.host_links).await?;
        // The node learns its address with its registration. The cluster's MTU is the minimum, so an estimate must err upwards.
        let estimate = (IpAddr::V4(Ipv4Addr::UNSPECIFIED), mtus.largest().unwrap_or(ETHERNET_MTU));
        let ((address, link_mtu), link) = match tunnel.peers.get(&me).map(|own| own.addr) {
            Some(address) => match mtus.link(address).await {
                Some(link) => ((address, link.mtu), check_link(address, link.mtu)),
                None => (estimate, Err(DataPathError::NoAddress(address))),
            },
            None => (estimate, Ok(())),
        };
        let path_mtu = self.overlays.transport().path_mtu(address, link_mtu, true);
        let mtu = wireguard_mtu(address, path_mtu).clamp(MTU_MIN, u16::MAX.into());
        Ok((DevicePlan::of(tunnel, me, key.private.public(), mtu), link))
    }

    /// Applies every part, whether or not another one fails: a node must stop sending in clear even without a device.
    async fn apply_data_path(
        &self,
        config: &DataPathConfig,
        report: &mut TunnelReport,
    ) -> Result<(), NetworkError> {
        let mut record = self.data_path.device.lock().await;
        let Some(tunnel) = &config.data_path.encryption else {
            *report = TunnelReport { error: report.error.take(), ..TunnelReport::default() };
            *record = DeviceRecord::default();
            // First, because VXLAN may need its port.
            let removed = remove_device(&self.config).await;
            let switched = self.switch_networks().await;
            removed?;
            self.overlays.remove_underlay().await?;
            return switched;
        };
        let configured = self.apply_device(&mut record, tunnel, config.key.as_ref(), report).await;
        let switched = self.switch_networks().await;
        let is_registered = configured?;
        switched?;
        if is_registered {
            (report.stage, report.mtu) = (Some(tunnel.stage), tunnel.mtu);
        }
        Ok(())
    }

    async fn switch_networks(&self) -> Result<(), NetworkError> {
        let switched = self.overlays.apply_transport().await;
        self.apply_data_path_rules().await?;
        Ok(switched?)
    }

    /// Reconciles the device, and fills in its part of the report. Returns whether the node is registered.
    async fn apply_device(
        &self,
        record: &mut DeviceRecord,
        tunnel: &TunnelConfig,
        key: Option<&NodeKey>,
        report: &mut TunnelReport,
    ) -> Result<bool, NetworkError> {
        report.device = None;
        report.connected.clear();
        let previous = record.applied.take().filter(|(_, port)| *port == tunnel.port).map(|(plan, _)| plan);
        let Some(key) = key else {
            remove_device(&self.config).await?;
            return Err(DataPathError::NoKey.into());
        };
        let underlay = self.open_underlay(record).await?;
        let found =
            WireGuard::find(&self.config, &underlay).await?.filter(|found| found.state.port == tunnel.port);
        let is_created = found.is_none();
        let wireguard = match found {
            Some(found) => found,
            None => {
                if previous.is_some() {
                    record.journal.find(vec![MISSING.to_owned()]);
                }
                WireGuard::create(&self.config, (&self.host, &self.host_links), &underlay, tunnel.port)
                    .await?
            }
        };

        let userspace = wireguard.device.is_userspace();
        let (plan, link) = self.plan_device(tunnel, key).await?;
        let observed = wireguard.observe().await?;
        let steps = plan.steps(&observed, previous.as_ref());
        if !is_created && previous.as_ref() == Some(&plan) {
            record.journal.find(steps.iter().filter_map(DeviceStep::difference).collect());
        }
        for step in &steps {
            wireguard.perform(step, &key.private, tunnel.port).await?;
        }
        record.journal.put_back(&SUBJECT);

        if tunnel.stage != EncryptionStage::On && !steps.contains(&DeviceStep::SetKey) {
            report.connected = plan.connected(&observed);
        }
        // An estimate that is too small is raised, so that the node registers, learns its address, and can name the link.
        let mtu = container_mtu(plan.mtu).unwrap_or(IPV6_MTU_MIN);
        let device = TunnelDevice { key: plan.key, userspace, mtu, key_epoch: key.epoch };
        let is_registered = plan.registered.is_some();
        record.applied = Some((plan, tunnel.port));
        link?;
        report.device = Some(device);
        Ok(is_registered)
    }

    /// Opens the underlay namespace, watches it, and restores its file.
    async fn open_underlay(&self, record: &mut DeviceRecord) -> Result<OpenUnderlay, DataPathError> {
        let underlay = self.overlays.underlay().open().await.map_err(DataPathError::Underlay)?;
        match &mut record.watch {
            Some(watch) => watch.renew().await,
            None => {
                record.watch =
                    Some(Watch::begin(&underlay.namespace, ChangeScope::Underlay, &self.alarms).await)
            }
        }
        if underlay.namespace.ensure_in_place()? {
            record.journal.note(&SUBJECT, &["the underlay namespace is not bound to its file".to_owned()]);
        }
        Ok(underlay)
    }
}

/// Returns whether the managers may be waiting for a handshake of this registered node.
fn awaits_handshakes(tunnel: &TunnelConfig, report: &TunnelReport) -> bool {
    tunnel.stage != EncryptionStage::On
        && report.stage.is_some()
        && report.connected.len() + 1 < tunnel.peers.len()
}
