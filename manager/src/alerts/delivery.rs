//! Delivers the outboxes, with one task for each channel so that a slow receiver delays only its own messages.

use super::{Heartbeats, send::send, store::AlertStore};
use crate::clock::Clock;
use manager_core::{
    alerts::{Timing, record_attempt, record_partial_delivery},
    state::State,
};
use proto::model::alert::{ChannelKind, ChannelSpec, Notification};
use std::sync::Arc;
use tokio::{
    task::JoinSet,
    time::{sleep, timeout},
};
use tokio_util::task::AbortOnDropHandle;
use tracing::{info, warn};

/// How often a receiver may reject a message before it is dropped, so that it cannot block the later ones.
const REJECTIONS_MAX: u32 = 10;

/// The tasks of the channels that have work.
pub(super) struct Deliveries {
    timing: Timing,
    tasks: Vec<(Arc<ChannelSpec>, AbortOnDropHandle<()>)>,
}

impl Deliveries {
    pub(super) fn new(timing: Timing) -> Self {
        Self { timing, tasks: Vec::new() }
    }

    /// Starts the missing tasks, and ends those of removed channels. Heartbeats stop without `heartbeats`.
    pub(super) fn update(&mut self, store: &AlertStore, state: &State, heartbeats: Option<&Heartbeats>) {
        self.tasks.retain(|(spec, task)| {
            !task.is_finished()
                && state.alerts().channel(spec).is_some()
                && (spec.kind != ChannelKind::Heartbeat || heartbeats.is_some())
        });
        for channel in state.alerts().channels.values() {
            let spec = &channel.spec;
            if self.tasks.iter().any(|(running, _)| running.name == spec.name) {
                continue;
            }
            let task = match heartbeats.filter(|_| spec.kind == ChannelKind::Heartbeat) {
                Some(heartbeats) => {
                    tokio::spawn(heartbeats.clone().run(store.clone(), spec.clone(), self.timing))
                }
                None if channel.outbox.is_empty() => continue,
                None => tokio::spawn(drain(store.clone(), spec.clone(), self.timing)),
            };
            self.tasks.push((spec.clone(), AbortOnDropHandle::new(task)));
        }
    }

    pub(super) fn stop(&mut self) {
        self.tasks.clear();
    }
}

/// Sends a channel's messages in order, until none is left or the leadership ends.
async fn drain(store: AlertStore, spec: Arc<ChannelSpec>, timing: Timing) {
    let (mut retries, mut rejections) = (0, 0);
    let mut deferred = JoinSet::new();
    loop {
        let next =
            store.current().await.ok().and_then(|it| it.alerts().channel(&spec)?.outbox.front().cloned());
        let Some(message) = next else {
            match timeout(timing.evaluation(), deferred.join_next()).await {
                Ok(None) => return,
                _ => continue,
            }
        };
        let failure = send(&spec, &message).await.err();
        rejections += u32::from(failure.as_ref().is_some_and(|error| error.is_permanent));
        let is_partial = failure.as_ref().is_some_and(|error| error.is_partial());
        let dequeue =
            (failure.is_none() || is_partial || rejections >= REJECTIONS_MAX).then_some(message.id.as_str());
        let (cause, at) = (failure.as_ref().map_or("", |error| error.cause.as_str()), Clock::wall());
        let mut record = |state: &State| {
            if is_partial {
                record_partial_delivery(state, &spec, &message.id, cause, at)
            } else {
                record_attempt(state, &spec, dequeue, cause, at)
            }
        };
        // A delivery that is not recorded would be repeated.
        while let Err(error) = store.commit(&mut record).await {
            warn!(channel = %spec.name, %error, "cannot record the delivery of an alert");
            sleep(timing.evaluation()).await;
        }
        if dequeue.is_some() {
            (retries, rejections) = (0, 0);
        }
        match &failure {
            None => info!(channel = %spec.name, id = %message.id, "alert delivered"),
            Some(error) if is_partial => {
                warn!(channel = %spec.name, id = %message.id, %error, "alert delivered to only some recipients");
                if !error.is_permanent {
                    let to = error.remaining_recipients.clone();
                    deferred.spawn(retry_deferred(store.clone(), spec.clone(), message.clone(), to, timing));
                }
            }
            Some(error) => {
                warn!(channel = %spec.name, %error, dropped = dequeue.is_some(), "cannot deliver an alert");
                sleep(timing.retry(retries).max(error.retry_after.unwrap_or_default())).await;
                retries += 1;
            }
        }
    }
}

/// Retries a mail for the recipients that lack it. It has left the outbox, so that a full mailbox delays no later alert, and a
/// new leader sends no duplicate to the others.
async fn retry_deferred(
    store: AlertStore,
    spec: Arc<ChannelSpec>,
    message: Arc<Notification>,
    to: Vec<String>,
    timing: Timing,
) {
    let mut remaining = ChannelSpec { to, ..ChannelSpec::clone(&spec) };
    for retries in 0..REJECTIONS_MAX {
        sleep(timing.retry(retries)).await;
        let failure = send(&remaining, &message).await.err();
        let (cause, at) = (failure.as_ref().map_or("", |error| error.cause.as_str()), Clock::wall());
        if let Err(error) = store.commit(&mut |state| record_attempt(state, &spec, None, cause, at)).await {
            warn!(channel = %spec.name, %error, "cannot record the delivery of an alert");
        }
        let Some(error) = failure else { return };
        if error.is_partial() {
            remaining.to = error.remaining_recipients;
        }
        if error.is_permanent {
            break;
        }
    }
    warn!(channel = %spec.name, id = %message.id, to = ?remaining.to, "alert dropped for some recipients");
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::alerts::{
        send::tests::{
            channel,
            mock::{ALWAYS_ACCEPTED, Mock, Security},
            problem,
        },
        store::LocalState,
    };
    use manager_core::{alerts::list, state::records::alerts::AlertChange, testing::TestHarness};
    use proto::wire::AlertChannel;
    use std::time::Duration;

    /// Delivers without backoff.
    struct Sender {
        state: LocalState,
        deliveries: Deliveries,
    }

    impl Sender {
        fn new() -> Self {
            let state = LocalState::new(TestHarness::new().state);
            Self { state, deliveries: Deliveries::new(Timing { delay: Duration::ZERO }) }
        }

        /// Adds a channel with queued messages, and returns its receiver.
        async fn add(&mut self, name: &str, kind: ChannelKind, message_ids: &[&str]) -> Mock {
            let mock = Mock::bind(Security::Off).await;
            let url = match kind {
                ChannelKind::Smtp => format!("smtp://{}?tls=off", mock.addr),
                _ => format!("http://{}/hook", mock.addr),
            };
            let to = vec!["eve@example.com".to_owned(), ALWAYS_ACCEPTED.to_owned()];
            let spec = Arc::new(ChannelSpec { name: name.parse().unwrap(), to, ..channel(kind, &url) });
            let mut changes = vec![AlertChange::AddChannel(spec.clone())];
            for &id in message_ids {
                let message = Notification { id: id.to_owned(), ..problem("web") };
                changes.push(AlertChange::Enqueue(spec.name.clone(), Arc::new(message)));
            }
            self.state.change(&mut |_| changes.clone());
            self.update(None);
            mock
        }

        /// Returns the number of running tasks.
        fn update(&mut self, heartbeats: Option<&Heartbeats>) -> usize {
            self.deliveries.update(
                &AlertStore::Local(self.state.clone()),
                &self.state.snapshot(),
                heartbeats,
            );
            self.deliveries.tasks.len()
        }

        fn listed(&self, name: &str) -> AlertChannel {
            let channels = list(&self.state.snapshot(), None, Clock::wall()).channels;
            channels.into_iter().find(|it| it.name == name).unwrap()
        }

        async fn finish_last_channel(&mut self) {
            self.deliveries.tasks.pop().unwrap().1.await.unwrap();
        }
    }

    async fn respond(mock: &Mock, head: &str, message_id: &str) {
        assert_eq!(mock.http(head, "").await.unwrap().headers["webhook-id"], message_id);
    }

    #[tokio::test]
    async fn messages_wait_in_order_for_a_receiver_that_is_down() {
        let mut sender = Sender::new();
        let mock = sender.add("ops", ChannelKind::Webhook, &["a", "b"]).await;
        for _ in 0..=REJECTIONS_MAX {
            respond(&mock, "503 Down", "a").await;
        }
        let down = sender.listed("ops");
        assert_eq!((down.queued, down.error.is_empty()), (2, false));
        respond(&mock, "200 OK", "a").await;
        respond(&mock, "200 OK", "b").await;
        sender.finish_last_channel().await;
        let up = sender.listed("ops");
        assert_eq!((up.queued, up.error.as_str()), (0, ""));
    }

    #[tokio::test]
    async fn slow_limited_and_rejecting_receivers_do_not_block_each_other() {
        let mut sender = Sender::new();
        let _slow = sender.add("slow", ChannelKind::Webhook, &["a"]).await;
        let limited = sender.add("limited", ChannelKind::Webhook, &["b"]).await;
        respond(&limited, "429 Wait\r\nretry-after: 3600", "b").await;
        let rejecting = sender.add("rejecting", ChannelKind::Webhook, &["c"]).await;
        for _ in 0..REJECTIONS_MAX {
            respond(&rejecting, "404 Missing", "c").await;
        }
        sender.finish_last_channel().await;
        assert!(!limited.has_pending_connection(), "Retry-After was ignored");
        let channels = ["slow", "limited", "rejecting"].map(|name| sender.listed(name));
        assert_eq!(channels.map(|it| (it.queued, it.dropped)), [(1, 0), (1, 0), (0, 1)]);

        assert_eq!(sender.update(None), 2);
        sender.state.change(&mut |_| vec![AlertChange::RemoveChannel("limited".parse().unwrap())]);
        assert_eq!(sender.update(None), 1);
    }

    /// Serves one SMTP session. Returns the number of recipients, and the ID of the mail if one was sent.
    async fn receive_mail(mock: &Mock, reply: &str) -> (usize, Option<char>) {
        let lines = mock.smtp(reply).await;
        let id = lines.iter().find_map(|line| line.strip_prefix("Message-ID: <")?.chars().next());
        (lines.iter().filter(|line| line.starts_with("RCPT")).count(), id)
    }

    #[tokio::test]
    async fn a_closed_mailbox_is_reported_and_the_others_get_each_mail_once() {
        let mut sender = Sender::new();
        let mock = sender.add("ops", ChannelKind::Smtp, &["a", "b"]).await;
        for id in ['a', 'b'] {
            assert_eq!(receive_mail(&mock, "550 unknown").await, (2, Some(id)));
        }
        sender.finish_last_channel().await;
        let AlertChannel { queued, dropped, error, .. } = sender.listed("ops");
        assert_eq!((queued, dropped, mock.has_pending_connection()), (0, 0, false));
        assert!(error.contains("1 of 2") && error.contains("eve@example.com with 550"), "{error}");
    }

    #[tokio::test]
    async fn a_deferred_recipient_is_retried_alone_and_outside_the_queue() {
        let mut sender = Sender::new();
        let mock = sender.add("ops", ChannelKind::Smtp, &["a"]).await;
        assert_eq!(receive_mail(&mock, "450 later").await, (2, Some('a')));
        assert_eq!(receive_mail(&mock, "450 later").await, (1, None));
        let deferred = sender.listed("ops");
        assert_eq!((deferred.queued, deferred.error.is_empty()), (0, false));
        assert_eq!(receive_mail(&mock, "250 ok").await, (1, Some('a')));
        sender.finish_last_channel().await;
        assert_eq!(sender.listed("ops").error, "");
    }

    #[tokio::test]
    async fn heartbeats_repeat_while_health_is_evaluated_and_record_only_changes() {
        let mut sender = Sender::new();
        let mock = sender.add("pulse", ChannelKind::Heartbeat, &[]).await;
        let version = sender.state.snapshot().version();
        assert_eq!(sender.update(Some(&Heartbeats::default())), 1);
        for (head, is_working) in [("503 Down", false), ("200 OK", true)] {
            for _ in 0..3 {
                assert_eq!(mock.http(head, "").await.unwrap().line, "GET /hook");
            }
            assert_eq!(sender.listed("pulse").error.is_empty(), is_working);
        }
        assert_eq!(sender.state.snapshot().version(), version + 2);
        assert_eq!(sender.update(None), 0);
    }
}
