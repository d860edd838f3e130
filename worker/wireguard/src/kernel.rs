//! The kernel's WireGuard, configured through generic netlink (`include/uapi/linux/wireguard.h`).

use crate::{Error, Peer, PeerState, PrivateKey, State, netlink};
use ipnet::IpNet;
use netlink_packet_core::{NLM_F_ACK, NLM_F_DUMP};
use netlink_packet_generic::{
    GenlMessage,
    ctrl::{GenlCtrl, GenlCtrlCmd, nlas::GenlCtrlAttrs},
};
use netlink_packet_wireguard::{
    WireguardAddressFamily, WireguardAllowedIp, WireguardAllowedIpAttr, WireguardAttribute, WireguardCmd,
    WireguardMessage, WireguardPeer, WireguardPeerAttribute, WireguardPeerFlags, WireguardTimeSpec,
};
use netlink_sys::Socket;
use nix::libc::NETLINK_GENERIC;
use proto::model::TunnelKey;
use std::{
    io,
    sync::{Arc, Mutex, PoisonError},
    time::{Duration, SystemTime},
};

/// The number of peers in one request. Each takes about 120 bytes of an attribute that holds 64 KiB.
const PEERS_PER_REQUEST: usize = 256;

/// A link of the kernel.
#[derive(Debug)]
pub(crate) struct Kernel {
    name: String,
    family: u16,
    socket: Arc<Mutex<Socket>>,
}

impl Kernel {
    pub(crate) fn open(name: &str) -> Result<Self, Error> {
        let failed = |source| Error::Kernel { action: "open", link: name.to_owned(), source };
        let socket = netlink::open(NETLINK_GENERIC).map_err(failed)?;
        let family = family(&socket, "wireguard").map_err(failed)?;
        Ok(Self { name: name.to_owned(), family, socket: Arc::new(Mutex::new(socket)) })
    }

    pub(crate) async fn configure(&self, key: &PrivateKey, port: u16) -> Result<(), Error> {
        let attributes =
            vec![WireguardAttribute::PrivateKey(key.clamped()), WireguardAttribute::ListenPort(port)];
        self.request("configure", WireguardCmd::SetDevice, attributes).await.map(drop)
    }

    pub(crate) async fn put_peers(&self, peers: &[Peer]) -> Result<(), Error> {
        self.set_peers(peers.iter().map(put).collect()).await
    }

    pub(crate) async fn remove_peers(&self, keys: &[TunnelKey]) -> Result<(), Error> {
        self.set_peers(keys.iter().map(removal).collect()).await
    }

    pub(crate) async fn state(&self) -> Result<State, Error> {
        let attributes = self.request("read", WireguardCmd::GetDevice, Vec::new()).await?;
        Ok(read_state(attributes, SystemTime::now()))
    }

    async fn set_peers(&self, peers: Vec<WireguardPeer>) -> Result<(), Error> {
        for chunk in peers.chunks(PEERS_PER_REQUEST) {
            let attributes = vec![WireguardAttribute::Peers(chunk.to_vec())];
            self.request("change the peers of", WireguardCmd::SetDevice, attributes).await?;
        }
        Ok(())
    }

    /// Returns the attributes of all responses. The request runs on a blocking thread, because it waits for the RTNL lock.
    async fn request(
        &self,
        action: &'static str,
        cmd: WireguardCmd,
        mut attributes: Vec<WireguardAttribute>,
    ) -> Result<Vec<WireguardAttribute>, Error> {
        attributes.insert(0, WireguardAttribute::IfName(self.name.clone()));
        let mut message = GenlMessage::from_payload(WireguardMessage { cmd, attributes });
        message.set_resolved_family_id(self.family);
        let flags = if cmd == WireguardCmd::GetDevice { NLM_F_DUMP } else { NLM_F_ACK };
        let socket = Arc::clone(&self.socket);
        let exchange = move || {
            let socket = socket.lock().unwrap_or_else(PoisonError::into_inner);
            netlink::request(&socket, message, flags)
        };
        match tokio::task::spawn_blocking(exchange).await.unwrap_or_else(|error| Err(io::Error::other(error)))
        {
            Ok(responses) => {
                Ok(responses.into_iter().flat_map(|response| response.payload.attributes).collect())
            }
            Err(source) => Err(Error::Kernel { action, link: self.name.clone(), source }),
        }
    }
}

/// Resolves the ID of a generic netlink family.
fn family(socket: &Socket, name: &str) -> io::Result<u16> {
    let lookup =
        GenlCtrl { cmd: GenlCtrlCmd::GetFamily, nlas: vec![GenlCtrlAttrs::FamilyName(name.to_owned())] };
    let responses = netlink::request(socket, GenlMessage::from_payload(lookup), NLM_F_ACK)?;
    let id =
        responses.into_iter().flat_map(|response| response.payload.nlas).find_map(
            |attribute| match attribute {
                GenlCtrlAttrs::FamilyId(id) => Some(id),
                _ => None,
            },
        );
    id.ok_or_else(|| io::Error::other("the netlink family has no ID"))
}

fn put(peer: &Peer) -> WireguardPeer {
    let allowed = WireguardAllowedIp(vec![
        WireguardAllowedIpAttr::Family(WireguardAddressFamily::Ipv4),
        WireguardAllowedIpAttr::IpAddr(peer.address.into()),
        WireguardAllowedIpAttr::Cidr(32),
    ]);
    let mut attributes = vec![
        WireguardPeerAttribute::PublicKey(peer.key.0),
        WireguardPeerAttribute::Flags(WireguardPeerFlags::ReplaceAllowedIps),
        WireguardPeerAttribute::AllowedIps(vec![allowed]),
        WireguardPeerAttribute::PersistentKeepalive(peer.keepalive),
    ];
    attributes.extend(peer.endpoint.map(WireguardPeerAttribute::Endpoint));
    WireguardPeer(attributes)
}

fn removal(key: &TunnelKey) -> WireguardPeer {
    WireguardPeer(vec![
        WireguardPeerAttribute::PublicKey(key.0),
        WireguardPeerAttribute::Flags(WireguardPeerFlags::RemoveMe),
    ])
}

fn read_state(attributes: Vec<WireguardAttribute>, now: SystemTime) -> State {
    let mut state = State::default();
    for attribute in attributes {
        match attribute {
            WireguardAttribute::PublicKey(key) => state.key = Some(TunnelKey(key)),
            WireguardAttribute::ListenPort(port) => state.port = port,
            WireguardAttribute::Peers(peers) => {
                for peer in peers.into_iter().map(|peer| read_peer(peer, now)) {
                    match state.peers.last_mut() {
                        // A peer that does not fit a message continues in the next, with its key and further addresses.
                        Some(last) if last.key == peer.key => last.allowed.extend(peer.allowed),
                        _ => state.peers.push(peer),
                    }
                }
            }
            _ => {}
        }
    }
    state
}

fn read_peer(peer: WireguardPeer, now: SystemTime) -> PeerState {
    let mut state = PeerState {
        key: TunnelKey([0; 32]),
        endpoint: None,
        allowed: Vec::new(),
        keepalive: 0,
        last_handshake: None,
        rx_bytes: 0,
        tx_bytes: 0,
    };
    for attribute in peer.0 {
        match attribute {
            WireguardPeerAttribute::PublicKey(key) => state.key = TunnelKey(key),
            WireguardPeerAttribute::Endpoint(endpoint) => state.endpoint = Some(endpoint),
            WireguardPeerAttribute::AllowedIps(list) => state.allowed.extend(list.iter().filter_map(subnet)),
            WireguardPeerAttribute::PersistentKeepalive(seconds) => state.keepalive = seconds,
            WireguardPeerAttribute::LastHandshake(time) => state.last_handshake = age(time, now),
            WireguardPeerAttribute::RxBytes(bytes) => state.rx_bytes = bytes,
            WireguardPeerAttribute::TxBytes(bytes) => state.tx_bytes = bytes,
            _ => {}
        }
    }
    state
}

fn subnet(allowed: &WireguardAllowedIp) -> Option<IpNet> {
    let (mut address, mut prefix) = (None, None);
    for attribute in &allowed.0 {
        match attribute {
            WireguardAllowedIpAttr::IpAddr(found) => address = Some(*found),
            WireguardAllowedIpAttr::Cidr(found) => prefix = Some(*found),
            _ => {}
        }
    }
    IpNet::new(address?, prefix?).ok()
}

/// Converts the wall-clock time of a handshake, which is zero if there was none.
fn age(time: WireguardTimeSpec, now: SystemTime) -> Option<Duration> {
    let at = Duration::new(u64::try_from(time.seconds).ok()?, u32::try_from(time.nano_seconds).ok()?);
    let now = now.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    (!at.is_zero()).then(|| now.saturating_sub(at))
}

#[cfg(test)]
mod tests {
    use super::*;
    use netlink_packet_core::Emitable;
    use nix::errno::Errno;
    use std::net::Ipv4Addr;

    fn peer(index: u8) -> Peer {
        let endpoint = Some("[2001:db8::1]:4789".parse().unwrap());
        Peer { key: TunnelKey([index; 32]), endpoint, address: Ipv4Addr::new(10, 0, 0, index), keepalive: 25 }
    }

    #[test]
    fn a_peer_that_spans_two_messages_is_merged() {
        let mut first = put(&peer(1));
        first
            .0
            .push(WireguardPeerAttribute::LastHandshake(WireguardTimeSpec { seconds: 90, nano_seconds: 0 }));
        let continued = put(&Peer { address: Ipv4Addr::new(10, 0, 0, 9), ..peer(1) });
        let mut second = put(&peer(2));
        second.0.push(WireguardPeerAttribute::LastHandshake(WireguardTimeSpec::default()));
        let dump = vec![
            WireguardAttribute::ListenPort(4789),
            WireguardAttribute::Peers(vec![first]),
            WireguardAttribute::Peers(vec![continued, second]),
        ];
        let state = read_state(dump, SystemTime::UNIX_EPOCH + Duration::from_secs(100));
        let peers: Vec<_> =
            state.peers.iter().map(|peer| (peer.allowed.len(), peer.last_handshake)).collect();
        assert_eq!(peers, [(2, Some(Duration::from_secs(10))), (1, None)]);
        assert_eq!((state.port, state.peers[0].endpoint), (4789, peer(1).endpoint));
    }

    #[test]
    fn the_peers_of_one_request_fit_an_attribute() {
        let peers = WireguardAttribute::Peers(vec![put(&peer(1)); PEERS_PER_REQUEST]);
        assert!(peers.buffer_len() <= usize::from(u16::MAX));
    }

    #[test]
    fn a_family_is_resolved_also_after_an_error() {
        let socket = netlink::open(NETLINK_GENERIC).unwrap();
        assert_eq!(family(&socket, "shoal-absent").unwrap_err().raw_os_error(), Some(Errno::ENOENT as i32));
        assert_eq!(family(&socket, "nlctrl").unwrap(), 16);
    }
}
