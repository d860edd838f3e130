//! Rediscovers Raft members whose addresses have changed.
//!
//! One that moves tells the others (see [`crate::consensus::raft::AddressBook`]). If all move at once nobody can be told; then they are looked
//! for where people say that managers are now.

use crate::consensus::{
    elections::PreVoter,
    raft::{Member, RaftId},
};
use proto::{aligned_timer::nap, model::NodeId};
use std::time::Duration;
use tokio::net::lookup_host;
use tracing::info;

/// How often they are looked for.
const PERIOD: Duration = Duration::from_secs(1);
/// A member that has not answered for so long may have moved, and so may a leader that is not heard.
const SILENCE_MAX: Duration = Duration::from_secs(3);

/// Looks for lost members at these places (`HOST:PORT`), for ever. A name may lead to several managers.
pub(crate) async fn look(voter: PreVoter, places: Vec<String>) {
    if places.is_empty() {
        return;
    }
    loop {
        nap(PERIOD).await;
        let lost = lost(&voter);
        if lost.is_empty() {
            continue;
        }
        let mut addrs = Vec::new();
        for place in &places {
            // A name that leads nowhere yet is looked up again.
            addrs.extend(lookup_host(place).await.into_iter().flatten());
        }
        for (id, node) in lost {
            for addr in &addrs {
                if voter.look_for(id, Member { node, addr: addr.to_string() }).await {
                    info!(%node, %addr, "found a manager at its new address");
                    break;
                }
            }
        }
    }
}

/// The members that this one should hear from and does not. Those that follow a leader leave it to that one.
fn lost(voter: &PreVoter) -> Vec<(RaftId, NodeId)> {
    let leads = voter.raft.server_metrics().borrow().current_leader == Some(voter.me);
    if !leads && voter.signs.silence() < SILENCE_MAX {
        return Vec::new();
    }
    let others = voter.others().into_iter();
    let lost = others.filter(|(id, _)| !voter.network.contacts.within(*id, SILENCE_MAX));
    lost.map(|(id, member)| (id, member.node)).collect()
}
