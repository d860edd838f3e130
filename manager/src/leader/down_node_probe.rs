//! Probes nodes that are down, so that they can rediscover the managers.
//!
//! Workers call the managers, never the other way round. One that was away while all those were replaced that it knew calls in
//! vain. So the leader connects now and then to where the node was last, at the port that managers have, says nothing and
//! hangs up. A worker that finds nobody waits for that, and calls back where it came from (`ctl/daemon/src/node/manager_rediscovery.rs`). An address
//! proves nothing: TLS tells the worker whether a manager of its cluster is there.

use crate::consensus::{leadership::Leadership, store::Store};
use futures::{StreamExt, stream};
use manager_core::state::State;
use proto::{aligned_timer::nap, model::NodeState};
use std::{net::SocketAddr, time::Duration};
use tokio::{net::TcpStream, time::timeout};

/// How often.
const PERIOD: Duration = Duration::from_secs(15);
/// How long a machine may take to answer.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(1);
/// How many are tried at the same time.
const AT_ONCE: usize = 64;

/// Knocks as long as this manager leads.
pub(crate) async fn knock_always(store: &Store, leadership: &Leadership) {
    loop {
        nap(PERIOD).await;
        let state = store.snapshot();
        let own = leadership.manager_addrs(&state).into_iter().next();
        let port = own.and_then(|own| own.rsplit_once(':')?.1.parse().ok());
        let doors = port.map(|port| doors(&state, port)).unwrap_or_default();
        let knock = |door: SocketAddr| async move {
            // Whether anybody heard it, the node tells by its next session.
            let _ = timeout(ANSWER_TIME_MAX, TcpStream::connect(door)).await;
        };
        stream::iter(doors).for_each_concurrent(AT_ONCE, knock).await;
    }
}

/// Where workers are that are down. Managers are called by their group.
fn doors(state: &State, port: u16) -> Vec<SocketAddr> {
    let down = state.nodes().filter(|node| node.status.state == NodeState::Down && node.manager.is_none());
    down.filter_map(|node| Some(SocketAddr::new(node.status.addr?, port))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use manager_core::testing::{TestHarness, node};
    use proto::model::ManagerStatus;

    #[test]
    fn workers_that_are_down_are_looked_for_where_they_were_last() {
        let mut harness = TestHarness::new();
        for (number, state) in [(1, NodeState::Down), (2, NodeState::Ready), (3, NodeState::Down)] {
            let id = harness.add(node(number));
            harness.edit_node(id, |node| {
                node.status.state = state;
                node.status.addr = Some([192, 0, 2, number as u8].into());
                let manager = ManagerStatus { raft_id: 1, addr: "192.0.2.3:2377".into() };
                node.manager = (number == 3).then_some(manager);
            });
        }
        assert_eq!(doors(&harness.state, 2377), ["192.0.2.1:2377".parse().unwrap()]);
    }
}
