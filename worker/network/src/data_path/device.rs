//! The WireGuard device in the underlay namespace: the kernel's, or the TUN device of a userspace process.

use std::fs::{self, DirBuilder};
use std::io::ErrorKind;
use std::net::IpAddr;
use std::os::fd::AsFd;
use std::os::unix::fs::DirBuilderExt;
use std::path::PathBuf;

use ipnet::IpNet;
use nix::errno::Errno;
use proto::model::TunnelKey;
use proto::model::data_path::TUNNEL_BASE;
use rtnetlink::LinkWireguard;
use rtnetlink::packet_route::link::InfoKind;
use tracing::info;
use worker_core::overlay::wireguard::{DeviceState, DeviceStep, KEEPALIVE, PeerPlan, PeerState};
use worker_wireguard::{Device, Launch, Peer, PrivateKey, State};

use crate::config::NetworkConfig;
use crate::data_path::error::DataPathError;
use crate::data_path::support::check_tun;
use crate::data_path::underlay::OpenUnderlay;
use crate::link_error::LinkError;
use crate::links::{Link, Links, is};
use crate::namespace::Namespace;
use crate::routes::{NextHop, Route, host_prefix};

/// The name of the link. It is not `wg0`, because some kernels also compare it with the names of the host's links.
const NAME: &str = "shoal-wg";

/// The prefix length of the subnet of tunnel addresses.
const SUBNET_PREFIX: u8 = 8;

/// A device, with its state at the time it was opened.
#[derive(Debug)]
pub(super) struct WireGuard {
    pub(super) device: Device,
    pub(super) state: State,
    link: Link,
    links: Links,
}

impl WireGuard {
    /// Opens the device; `None` if its link or its process is gone.
    pub(super) async fn find(
        config: &NetworkConfig,
        underlay: &OpenUnderlay,
    ) -> Result<Option<Self>, DataPathError> {
        let Some(link) = underlay.links.find(NAME).await? else { return Ok(None) };
        let device = match link.kind {
            Some(InfoKind::Wireguard) => Some(open_kernel(underlay).await?),
            _ => adopt(config).await?,
        };
        let Some(device) = device else { return Ok(None) };
        match device.state().await {
            Ok(state) => Ok(Some(Self { device, state, link, links: underlay.links.clone() })),
            Err(error) if error.is_gone() => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    /// Creates the device, in place of any earlier one. Its UDP socket is in the host's namespace.
    pub(super) async fn create(
        config: &NetworkConfig,
        (host, host_links): (&Namespace, &Links),
        underlay: &OpenUnderlay,
        port: u16,
    ) -> Result<Self, DataPathError> {
        remove_device(config).await?;
        let device = if add_kernel_link(host_links, &underlay.namespace).await? {
            open_kernel(underlay).await?
        } else {
            spawn(config, host, &underlay.namespace, port).await?
        };
        info!(port, userspace = device.is_userspace(), "WireGuard device created");
        let link = underlay.links.expect(NAME).await?;
        let state = device.state().await?;
        Ok(Self { device, state, link, links: underlay.links.clone() })
    }

    /// Returns the state of the device, with its addresses and route.
    pub(super) async fn observe(&self) -> Result<DeviceState, LinkError> {
        let (addresses, routes) = (self.links.addresses().await?, self.links.routes_by(&self.link).await?);
        let own = addresses.iter().filter(|present| present.link == self.link.index);
        let subnet = (IpAddr::V4(TUNNEL_BASE), SUBNET_PREFIX);
        let peers = self.state.peers.iter().map(|peer| {
            let (endpoint, keepalive, last_handshake) = (peer.endpoint, peer.keepalive, peer.last_handshake);
            (peer.key, PeerState { endpoint, allowed: peer.allowed.clone(), keepalive, last_handshake })
        });
        Ok(DeviceState {
            key: self.state.key,
            is_up: self.link.up,
            mtu: self.link.mtu,
            addresses: own.filter_map(|present| IpNet::new(present.address, present.prefix).ok()).collect(),
            has_route: routes.iter().any(|route| route.made && (route.destination, route.prefix) == subnet),
            peers: peers.collect(),
        })
    }

    /// Performs one step.
    pub(super) async fn perform(
        &self,
        step: &DeviceStep,
        key: &PrivateKey,
        port: u16,
    ) -> Result<(), DataPathError> {
        let (links, link) = (&self.links, &self.link);
        match step {
            DeviceStep::RemovePeers(keys) => self.device.remove_peers(keys).await?,
            DeviceStep::SetKey => self.device.configure(key, port).await?,
            DeviceStep::SetMtu(mtu) => links.set_mtu(link, *mtu).await?,
            DeviceStep::RemoveAddress(net) => {
                links.delete_address(link, net.addr(), net.prefix_len()).await?
            }
            DeviceStep::AddAddress(address) => {
                let address = IpAddr::V4(*address);
                links.put_address(link, address, host_prefix(address)).await?;
            }
            DeviceStep::Raise => match links.set_up(link).await {
                // The kernel's device opens its socket now.
                Err(LinkError::Change { source, .. }) if is(&source, Errno::EADDRINUSE) => {
                    return Err(DataPathError::PortInUse(port));
                }
                raised => raised?,
            },
            DeviceStep::AddRoute => {
                let way = NextHop::Link(link.index);
                links
                    .put_route(Route { destination: TUNNEL_BASE.into(), prefix: SUBNET_PREFIX, way })
                    .await?;
            }
            DeviceStep::PutPeers(peers) | DeviceStep::ResetEndpoints(peers) => {
                let peers: Vec<Peer> = peers.iter().map(peer).collect();
                self.device.put_peers(&peers).await?;
            }
        }
        Ok(())
    }
}

/// Removes a node's device and stops its process, if it has them. The port is free afterwards.
pub(crate) async fn remove_device(config: &NetworkConfig) -> Result<(), DataPathError> {
    let stopped = stop_process(config).await;
    // This also ends a process whose control socket is lost.
    if Namespace::is_bound(&config.underlay())? {
        let underlay = Namespace::open(&config.underlay())?;
        Links::of(&underlay).await?.delete(NAME).await?;
    }
    stopped?;
    let path = config.wireguard_dir();
    match fs::remove_dir_all(&path) {
        Err(source) if source.kind() != ErrorKind::NotFound => {
            Err(DataPathError::Directory { verb: "remove", path, source })
        }
        Ok(()) | Err(_) => Ok(()),
    }
}

/// Creates the kernel's link in `target`, with its socket in the namespace of `origin`. Returns false if the kernel has no
/// WireGuard.
pub(super) async fn add_kernel_link(origin: &Links, target: &Namespace) -> Result<bool, LinkError> {
    let link = LinkWireguard::new(NAME).setns_by_fd(target.raw_fd()).build();
    match origin.add(NAME, link, "wireguard", "CONFIG_WIREGUARD").await {
        Ok(()) => Ok(true),
        Err(LinkError::KernelLacks { .. }) => Ok(false),
        Err(error) => Err(error),
    }
}

async fn open_kernel(underlay: &OpenUnderlay) -> Result<Device, DataPathError> {
    Ok(underlay.namespace.run(|| Device::kernel(NAME)).await??)
}

async fn spawn(
    config: &NetworkConfig,
    host: &Namespace,
    underlay: &Namespace,
    port: u16,
) -> Result<Device, DataPathError> {
    check_tun()?;
    let path = config.wireguard_dir();
    let created = DirBuilder::new().recursive(true).mode(0o700).create(&path);
    created.map_err(|source| DataPathError::Directory { verb: "create", path, source })?;
    let socket = control_socket(config);
    let launch = Launch {
        program: &config.wireguard_program,
        socket: &socket,
        host: host.as_fd(),
        underlay: underlay.as_fd(),
        name: NAME,
        port,
    };
    Ok(Device::spawn(launch).await?)
}

async fn adopt(config: &NetworkConfig) -> Result<Option<Device>, DataPathError> {
    let socket = control_socket(config);
    if !socket.exists() {
        return Ok(None);
    }
    Ok(Device::adopt(&socket).await?)
}

async fn stop_process(config: &NetworkConfig) -> Result<(), DataPathError> {
    if let Some(device) = adopt(config).await? {
        device.stop().await?;
        info!("WireGuard process stopped");
    }
    Ok(())
}

fn control_socket(config: &NetworkConfig) -> PathBuf {
    config.wireguard_dir().join("control.sock")
}

fn peer((key, plan): &(TunnelKey, PeerPlan)) -> Peer {
    Peer { key: *key, endpoint: Some(plan.endpoint), address: plan.address, keepalive: KEEPALIVE }
}
