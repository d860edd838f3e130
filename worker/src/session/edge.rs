//! The proxies' part of a session: their configuration comes in; acknowledgements, wake requests and usage reports go out.

use super::{message, usage::PERIOD_MIN};
use crate::proxies::Proxies;
use proto::{
    model::ServiceId,
    wire::{
        AgentMessage, AwaitedServices, EdgeAck, EdgeUpdate, UsageDemand, UsageReport, agent_message::Kind,
    },
};
use std::{collections::BTreeSet, future::pending, sync::Arc, time::Duration};
use tokio::{
    sync::{mpsc, watch},
    time::{Instant, sleep_until},
};
use worker_core::edge::{
    configuration::{Assembler, NoFullUpdate},
    roster::Roster,
};

/// The interval at which a wake request is repeated while requests wait. The leader may have been unable to act on it.
const WAKE_PERIOD: Duration = Duration::from_secs(2);

/// The state of one session.
pub(super) struct EdgeSession {
    proxies: Arc<Proxies>,
    roster: watch::Receiver<Roster>,
    assembler: Assembler,
    /// The version of the last complete change, until it is acknowledged.
    unacknowledged: Option<u64>,
    /// The services of the last wake request that still have waiting requests.
    woken: BTreeSet<ServiceId>,
    wake_again_at: Instant,
    period: Duration,
    /// The time of the next usage report, while the leader wants them.
    report_at: Option<Instant>,
}

impl EdgeSession {
    pub(super) fn new(proxies: Arc<Proxies>) -> Self {
        Self {
            roster: proxies.roster(),
            proxies,
            assembler: Assembler::default(),
            unacknowledged: None,
            woken: BTreeSet::new(),
            wake_again_at: Instant::now(),
            period: PERIOD_MIN,
            report_at: None,
        }
    }

    /// Applies one part of a change, and passes a complete change to the proxies.
    pub(super) fn update(&mut self, update: EdgeUpdate) -> Result<(), NoFullUpdate> {
        if let Some(configuration) = self.assembler.apply(update)? {
            self.unacknowledged = Some(configuration.version());
            self.proxies.configure(Some(configuration));
        }
        Ok(())
    }

    /// Drops the configuration of an earlier session if none preceded this one's full assignments: the node's proxy has ended.
    pub(super) fn on_full_assignments(&self) {
        if self.assembler.is_empty() {
            self.proxies.configure(None);
        }
    }

    /// Sets the services to report. A repeated demand does not postpone the next report.
    pub(super) fn demand(&mut self, demand: &UsageDemand) {
        self.proxies.measure(&demand.routed_service_ids);
        self.period = Duration::from_millis(demand.period_ms).max(PERIOD_MIN);
        let next = self.report_at.unwrap_or_else(|| Instant::now() + self.period);
        self.report_at = (!demand.routed_service_ids.is_empty()).then_some(next);
    }

    /// Waits until a message is due and the queue has room, and sends it. Cancel safe.
    pub(super) async fn send_next(&mut self, outbound: &mpsc::Sender<AgentMessage>) {
        if self.assembler.is_empty() {
            return pending().await;
        }
        loop {
            // It fails only when the session is over, which the inbound stream reports too.
            let Ok(permit) = outbound.reserve().await else { return pending().await };
            match self.next_message(Instant::now()) {
                Some(kind) => return permit.send(message(kind)),
                None => drop(permit),
            }
            let wake_again_at = (!self.woken.is_empty()).then_some(self.wake_again_at);
            let due = self.report_at.into_iter().chain(wake_again_at).min();
            tokio::select! {
                // The sender is in `self.proxies`.
                _ = self.roster.changed() => {}
                () = sleep_until(due.unwrap_or_else(Instant::now)), if due.is_some() => {}
            }
        }
    }

    /// Returns the message that is due, and records it as sent.
    fn next_message(&mut self, now: Instant) -> Option<Kind> {
        let waiting = {
            let roster = self.roster.borrow_and_update();
            if let Some(version) = self.unacknowledged.take_if(|version| roster.serves(*version)) {
                return Some(Kind::Edge(EdgeAck { version }));
            }
            roster.waiting()
        };
        let is_wake_due =
            !waiting.is_subset(&self.woken) || (!waiting.is_empty() && now >= self.wake_again_at);
        self.woken = waiting;
        if is_wake_due {
            self.wake_again_at = now + WAKE_PERIOD;
            let service_ids = self.woken.iter().map(ToString::to_string).collect();
            return Some(Kind::Awaited(AwaitedServices { service_ids }));
        }
        if self.report_at? > now {
            return None;
        }
        self.report_at = Some(now + self.period);
        let requests = self.proxies.usage();
        (!requests.is_empty()).then(|| Kind::Usage(UsageReport { requests, ..UsageReport::default() }))
    }
}

impl Drop for EdgeSession {
    /// Stops measuring, so that the next leader gets no responses from before its demand.
    fn drop(&mut self) {
        self.proxies.measure(&[]);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::model::TaskId;
    use std::path::Path;

    /// Returns a session that follows a roster of the test's own, which has one proxy.
    fn session() -> (EdgeSession, watch::Sender<Roster>) {
        let mut session = EdgeSession::new(Arc::new(Proxies::new(Path::new("/nonexistent"))));
        let roster = watch::Sender::new(Roster::default());
        roster.send_modify(|roster| roster.add(TaskId::from_bits(1)));
        session.roster = roster.subscribe();
        (session, roster)
    }

    #[test]
    fn a_change_is_acknowledged_once_when_it_is_complete_and_served() {
        let ((mut session, roster), now) = (session(), Instant::now());
        let part = |full, more| EdgeUpdate { version: 4, full, more, ..EdgeUpdate::default() };
        session.update(part(true, true)).unwrap();
        session.update(part(false, false)).unwrap();
        assert_eq!(session.next_message(now), None);
        roster.send_modify(|roster| assert!(roster.remove(TaskId::from_bits(1))));
        assert_eq!(session.next_message(now), Some(Kind::Edge(EdgeAck { version: 4 })));
        session.update(part(false, true)).unwrap();
        assert_eq!(session.next_message(now), None);
    }

    #[test]
    fn a_service_is_woken_at_once_and_again_while_requests_wait() {
        let ((mut session, roster), now, web) = (session(), Instant::now(), ServiceId::from_bits(2));
        let set_waiting = |services: &[ServiceId]| {
            roster.send_modify(|roster| {
                let id = roster.connect(TaskId::from_bits(1)).unwrap();
                roster.link_mut(id).unwrap().waiting.extend(services);
            });
        };
        let wake = Some(Kind::Awaited(AwaitedServices { service_ids: vec![web.to_string()] }));
        set_waiting(&[web]);
        assert_eq!(session.next_message(now), wake);
        assert_eq!(session.next_message(now + WAKE_PERIOD / 2), None);
        assert_eq!(session.next_message(now + WAKE_PERIOD), wake);
        set_waiting(&[]);
        assert_eq!(session.next_message(now + WAKE_PERIOD * 2), None);
    }
}
