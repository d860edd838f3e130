//! Manager rediscovery for a worker that cannot reach any: all the managers it knew may have been replaced
//! while it was offline.
//!
//! The leader knocks at nodes that are down (`manager/src/leader/down_node_probe.rs`). So the worker listens for that at the port that a
//! manager of its own would have, and calls back. Others may knock too: they are called once, and can't answer as a leader of this
//! cluster does. Who says anything does not knock: two workers that are lost would call each other back for ever.

use crate::{managers::Managers, node::at_work};
use futures::{StreamExt, stream::FuturesUnordered};
use pki::{ConnectionLimit, Credentials, Peer, Permit};
use proto::{
    error_chain::full_chain,
    model::Role,
    wire::{RenewRequest, ca_client::CaClient},
};
use std::{future::pending, io, net::SocketAddr, time::Duration};
use tokio::{
    io::AsyncReadExt,
    net::{TcpListener, TcpStream},
    time::timeout,
};
use tracing::{debug, info, warn};

/// How long whoever has knocked may take to hang up, and to answer.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(3);

/// Waits until this worker has called everybody it knows in vain and another manager has found it, by which it goes from then on.
pub(crate) async fn be_found(managers: &Managers, credentials: &Credentials) {
    managers.lost().await;
    let membership = managers.membership();
    // At a manager's node that port is its manager's.
    if membership.role == Role::Manager {
        return pending().await;
    }
    let ask = |addr: String| async move {
        // Who is known is called anyway, and may have refused this node.
        !managers.addrs().contains(&addr) && takes_in(&addr, credentials).await
    };
    let found = async { first_to_take_in(pki::bind(&membership.listen_addr).await?, ask).await };
    match found.await {
        Ok(manager) => {
            info!(%manager, "contacted by a previously unknown manager");
            if let Err(error) = managers.go_by(manager) {
                warn!(error = full_chain(&error), "cannot save the address of the new manager");
            }
        }
        Err(error) => {
            debug!(%error, "cannot listen for manager rediscovery");
            pending().await
        }
    }
}

/// The first of those that knock of which it is true, as `HOST:PORT`. Nobody is kept waiting by others, and an address is heard once at
/// a time.
async fn first_to_take_in<Asked: Future<Output = bool>>(
    listener: TcpListener,
    ask: impl Fn(String) -> Asked,
) -> io::Result<String> {
    let port = listener.local_addr()?.port();
    let crowd = ConnectionLimit::new(1);
    let mut callers = FuturesUnordered::new();
    loop {
        tokio::select! {
            // Cancel safe: who was not accepted yet stays in the kernel's queue.
            accepted = listener.accept() => {
                let (stream, from) = accepted?;
                if let Some(seat) = crowd.enter(from.ip().to_canonical()) {
                    let addr = SocketAddr::new(from.ip().to_canonical(), port).to_string();
                    callers.push(hear(stream, seat, addr.clone(), ask(addr)));
                }
            }
            // Cancel safe: they stay in the set.
            Some(found) = callers.next() => if let Some(addr) = found {
                return Ok(addr);
            }
        }
    }
}

/// The caller's address, if they hang up without a word and it is true of them.
async fn hear(
    mut stream: TcpStream,
    _seat: Permit,
    addr: String,
    asked: impl Future<Output = bool>,
) -> Option<String> {
    let hung_up = timeout(ANSWER_TIME_MAX, stream.read(&mut [0])).await;
    (matches!(hung_up, Ok(Ok(0))) && asked.await).then_some(addr)
}

/// Whether a manager is there that knows a leader, for whom this node is one of the cluster's: only that one finds fault with a request
/// that has no key. One that was let go, or has no majority, would lead the node astray.
pub(super) async fn takes_in(addr: &str, credentials: &Credentials) -> bool {
    let Ok(channel) = pki::channel(addr, Peer::AnyManager, credentials) else { return false };
    let answer = timeout(ANSWER_TIME_MAX, CaClient::new(channel).renew(RenewRequest::default())).await;
    answer.is_ok_and(|answer| answer.is_err_and(|refused| at_work::takes_in(refused.code())))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Mutex;
    use tokio::{io::AsyncWriteExt, net::TcpSocket};

    /// Connects from one of this machine's own addresses.
    async fn connect(from: [u8; 4], to: SocketAddr) -> TcpStream {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind((from, 0).into()).unwrap();
        socket.connect(to).await.unwrap()
    }

    #[tokio::test]
    async fn a_knock_is_heard_beside_callers_who_stay_and_who_says_anything_is_not_called_back() {
        let [stays, talks, knocks] = [2, 3, 4].map(|last| [127, 0, 0, last]);
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let door = listener.local_addr().unwrap();
        let asked = Mutex::new(Vec::new());
        let found = first_to_take_in(listener, |addr| {
            let asked = &asked;
            async move {
                asked.lock().unwrap().push(addr);
                true
            }
        });
        let visits = async {
            let mut staying = Vec::new();
            for _ in 0..40 {
                staying.push(connect(stays, door).await);
            }
            let mut talker = connect(talks, door).await;
            talker.write_all(b"?").await.unwrap();
            // Until it is hung up on.
            let _ = talker.read(&mut [0]).await;
            drop(connect(knocks, door).await);
            staying
        };
        let both = timeout(Duration::from_secs(20), async { tokio::join!(found, visits) }).await;
        let (found, _staying) = both.expect("some callers keep others waiting");
        let knocker = SocketAddr::from((knocks, door.port())).to_string();
        assert_eq!(found.unwrap(), knocker);
        assert_eq!(*asked.lock().unwrap(), [knocker]);
    }
}
