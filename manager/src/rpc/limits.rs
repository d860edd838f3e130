//! Rate limits for remote callers, and limits on how much they may send at once. Nodes are exempt, since
//! their traffic grows with the cluster and its operators admitted them; a removed node with an expired
//! certificate counts as unauthenticated.

use crate::{
    caller::{Caller, CallerKind},
    rpc::body_limit::Room,
};
use manager_core::authz::Proof;
use proto::rate_limit::{Rate, Rates};
use std::{
    net::{IpAddr, Ipv6Addr},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Instant,
};
use tonic::Status;

/// Of everyone at one address who shows nothing: enough for a hundred machines that are set up at once, of which each asks
/// twice.
const STRANGERS: Rate = Rate { per_second: 20, at_once: 200 };
/// What is kept of requests of people, until they are answered, and of those of everybody else: a few are large.
const PEOPLES_ROOM: usize = 64 << 20;
const STRANGERS_ROOM: usize = 16 << 20;
/// Of one person, whose scripts may be busy.
const PEOPLE: Rate = Rate { per_second: 200, at_once: 1_000 };

/// Counts the calls. Clones share the counts.
#[derive(Debug, Clone)]
pub struct Limits(Arc<Counts>);

#[derive(Debug)]
struct Counts {
    since: Instant,
    strangers: Mutex<Rates<IpAddr>>,
    people: Mutex<Rates<Proof>>,
    strangers_room: Room,
    peoples_room: Room,
}

impl Default for Limits {
    fn default() -> Self {
        Self(Arc::new(Counts {
            since: Instant::now(),
            strangers: Mutex::new(Rates::new(STRANGERS)),
            people: Mutex::new(Rates::new(PEOPLE)),
            strangers_room: Room::new(STRANGERS_ROOM),
            peoples_room: Room::new(PEOPLES_ROOM),
        }))
    }
}

impl Limits {
    /// Counts a call, or refuses it; answers with the room for its request, if that is bounded. Who is not known by what they
    /// show is a stranger: anybody can make tokens up.
    pub(crate) fn count(&self, caller: &Caller, is_known: bool) -> Result<Option<Room>, Status> {
        let now = self.0.since.elapsed();
        let (counted, room) = match caller.kind {
            CallerKind::Local | CallerKind::Node { is_late: false, .. } => return Ok(None),
            CallerKind::Node { .. } if is_known => return Ok(None),
            CallerKind::Person(proof) if is_known => {
                (lock(&self.0.people).count(proof, now), &self.0.peoples_room)
            }
            CallerKind::Node { .. } | CallerKind::Person(_) | CallerKind::Stranger => {
                (lock(&self.0.strangers).count(site(caller), now), &self.0.strangers_room)
            }
        };
        counted.map_err(|too_often| Status::resource_exhausted(too_often.to_string()))?;
        Ok(Some(room.clone()))
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The site that counts.
fn site(caller: &Caller) -> IpAddr {
    caller.addr.map_or(Ipv6Addr::UNSPECIFIED.into(), pki::site)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::model::{NodeId, Role, Timestamp, TokenDigest};

    fn calls(limits: &Limits, addr: &str, kind: CallerKind, is_known: bool) -> usize {
        let caller = Caller { kind, addr: Some(addr.parse().unwrap()) };
        (0..5_000).take_while(|_| limits.count(&caller, is_known).is_ok()).count()
    }

    #[test]
    fn strangers_share_what_their_address_has_and_nodes_are_not_counted() {
        let limits = Limits::default();
        assert!(calls(&limits, "fd00::1", CallerKind::Stranger, false) < 1_000);
        assert!(calls(&limits, "fd00::2", CallerKind::Stranger, false) < 10, "the same site");
        assert!(calls(&limits, "fd00:0:0:1::1", CallerKind::Stranger, false) >= 200);
        let token = |n| CallerKind::Person(Proof::Token(TokenDigest([n; 32])));
        assert!(calls(&limits, "fd00::1", token(1), false) < 10, "a made-up token is no way around it");
        assert!(calls(&limits, "fd00::1", token(2), true) >= 1_000);
        let node = |is_late| {
            let (node, issued) = (NodeId::from_bits(1), Timestamp(0));
            CallerKind::Node { node, role: Role::Worker, issued, is_late }
        };
        assert_eq!(calls(&limits, "fd00::1", node(false), true), 5_000);
        assert_eq!(calls(&limits, "fd00::1", node(true), true), 5_000);
        assert!(calls(&limits, "fd00::1", node(true), false) < 10, "it was removed");
    }
}
