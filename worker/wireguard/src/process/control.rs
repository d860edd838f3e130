//! The control socket's server, which applies the daemon's requests to gotatun.

use super::{Failure, cannot, tun::Tun, udp::Udp};
use crate::{
    Peer, PeerState, State,
    protocol::{self, Request, Response, in_time},
};
use futures::future::join_all;
use gotatun::{
    device::{self, DeviceBuilder, configure::PeerStats},
    x25519::{PublicKey, StaticSecret},
};
use ipnet::IpNet;
use proto::model::TunnelKey;
use std::{io, net::IpAddr, os::unix::net as std_unix, time::Duration};
use tokio::{
    net::UnixListener,
    time::{MissedTickBehavior, interval, timeout},
};

/// The interval of handshakes with the keepalive peers that have no session. gotatun gives up after 90 s; the kernel never does.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);

/// The time for sending those handshakes. Their responses need no waiting.
const SEND_TIME: Duration = Duration::from_millis(50);

type Device = device::Device<(Udp, Tun, Tun)>;

/// Forwards packets and serves requests. Returns the connection that requested the stop, or `None` if the link was deleted.
pub(super) async fn serve(
    listener: std_unix::UnixListener,
    udp: std::net::UdpSocket,
    tun: gotatun::tun::tun::Device,
) -> Result<Option<std_unix::UnixStream>, Failure> {
    let listener = UnixListener::from_std(listener).map_err(cannot("poll the control socket"))?;
    let port = udp.local_addr().map_err(cannot("read the UDP port"))?.port();
    let udp = Udp::new(udp).map_err(cannot("poll the UDP socket"))?;
    let tun = Tun::new(tun).map_err(cannot("poll the TUN link"))?;
    let mut device = create(&udp, &tun, port).await?;
    let mut retries = interval(RETRY_INTERVAL);
    retries.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        // All four only wait, so cancelling them loses nothing.
        let accepted = tokio::select! {
            biased;
            deleted = tun.deleted() => return deleted.map(|()| None).map_err(cannot("poll the TUN link")),
            () = device.wait() => return Err(cannot("forward packets")(io::Error::other("the link or the UDP socket failed"))),
            accepted = listener.accept() => Some(accepted),
            _ = retries.tick() => None,
        };
        let Some(accepted) = accepted else {
            start_handshakes(&device).await;
            continue;
        };
        let (mut stream, _) = accepted.map_err(cannot("accept a connection"))?;
        let response = match in_time(protocol::read::<Request>(&mut stream)).await {
            Ok(Request::Configure { port: wanted, .. }) if wanted != port => {
                Response::PortFixed { present: port, wanted }
            }
            Ok(Request::Configure { key, .. }) => {
                // A new key ends all sessions.
                retries.reset_immediately();
                let key = StaticSecret::from(key);
                let wanted = TunnelKey(PublicKey::from(&key).to_bytes());
                let mut peers = Vec::new();
                // gotatun restarts its tasks for a new key, and can then report their shutdown as a fatal error. A new
                // device has no tasks to restart.
                if public_key(&device).await.is_some_and(|present| present != wanted) {
                    peers.extend(device.peers().await.into_iter().map(|found| found.peer));
                    device.stop().await;
                    device = create(&udp, &tun, port).await?;
                }
                outcome(configure(&device, key, peers).await)
            }
            Ok(Request::PutPeers(peers)) => put_peers(&mut device, peers).await,
            Ok(Request::RemovePeers(keys)) => remove_peers(&device, keys).await,
            Ok(Request::State) => Response::State(state(&device, port).await),
            Ok(Request::Stop) => {
                device.stop().await;
                return stream.into_std().map(Some).map_err(cannot("keep the connection"));
            }
            Err(error) => Response::Rejected(format!("invalid request: {error}")),
        };
        // The daemon may have exited, or have connected only to find the process.
        let _ = in_time(protocol::write(&mut stream, &response)).await;
    }
}

/// Creates a device without a key and without peers.
async fn create(udp: &Udp, tun: &Tun, port: u16) -> Result<Device, Failure> {
    let builder = DeviceBuilder::new().with_udp(udp.clone()).with_ip(tun.clone()).with_listen_port(port);
    builder.build().await.map_err(io::Error::other).map_err(cannot("create the device"))
}

/// Sets the key, and then adds peers, which need it.
async fn configure(
    device: &Device,
    key: StaticSecret,
    peers: Vec<device::Peer>,
) -> Result<(), device::Error> {
    device.set_private_key(key).await?;
    for peer in peers {
        device.add_peer(peer).await?;
    }
    Ok(())
}

async fn put_peers(device: &mut Device, peers: Vec<Peer>) -> Response {
    if public_key(device).await.is_none() {
        return Response::Rejected("the device has no key yet".to_owned());
    }
    // The lock is taken for each peer, so that packets flow during a large change.
    for peer in peers {
        let (key, address) = (PublicKey::from(peer.key.0), IpAddr::V4(peer.address));
        let keepalive = Some(peer.keepalive).filter(|&seconds| seconds > 0);
        let mut added = device::Peer::new(key).with_allowed_ip(address.into());
        (added.endpoint, added.keepalive) = (peer.endpoint, keepalive);
        let result = match device.add_peer(added).await {
            Ok(false) => {
                let modified = device.modify_peer(&key, |present| {
                    present.clear_allowed_ips();
                    present.add_allowed_ip(address);
                    present.set_keepalive(keepalive);
                    if peer.endpoint.is_some() {
                        present.set_endpoint(peer.endpoint);
                    }
                });
                modified.await
            }
            result => result,
        };
        if result.is_err() {
            return outcome(result);
        }
    }
    Response::Done
}

async fn remove_peers(device: &Device, keys: Vec<TunnelKey>) -> Response {
    for key in keys {
        let result = device.remove_peer(&PublicKey::from(key.0)).await;
        if result.is_err() {
            return outcome(result);
        }
    }
    Response::Done
}

fn outcome<T>(result: Result<T, device::Error>) -> Response {
    result.map_or_else(|error| Response::Rejected(error.to_string()), |_| Response::Done)
}

async fn state(device: &Device, port: u16) -> State {
    let peers = device.peers().await.into_iter().map(peer_state).collect();
    State { key: public_key(device).await, port, peers }
}

async fn public_key(device: &Device) -> Option<TunnelKey> {
    device
        .read(async |device| device.private_key().map(|key| TunnelKey(PublicKey::from(key).to_bytes())))
        .await
}

fn peer_state(found: PeerStats) -> PeerState {
    let (peer, stats) = (found.peer, found.stats);
    PeerState {
        key: TunnelKey(peer.public_key.to_bytes()),
        endpoint: peer.endpoint,
        allowed: peer
            .allowed_ips
            .iter()
            .filter_map(|subnet| IpNet::new(subnet.network(), subnet.prefix()).ok())
            .collect(),
        keepalive: peer.keepalive.unwrap_or(0),
        last_handshake: stats.last_handshake,
        rx_bytes: stats.rx_bytes as u64,
        tx_bytes: stats.tx_bytes as u64,
    }
}

/// Starts a handshake with each keepalive peer that has neither a session nor a handshake in progress.
async fn start_handshakes(device: &Device) {
    let peers = device.peers().await;
    let silent =
        peers.iter().filter(|found| found.peer.keepalive.is_some() && found.stats.last_handshake.is_none());
    let handshakes = silent.map(|found| device.force_handshake(&found.peer.public_key));
    // An unreachable peer shows in the state, by its missing handshake.
    let _ = timeout(SEND_TIME, join_all(handshakes)).await;
}
