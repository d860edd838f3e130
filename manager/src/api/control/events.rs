//! Following what happens in the cluster.

use super::{ControlService, service::Answers};
use crate::{
    api::event_log::{Moment, Next, Reader, Start},
    clock::Clock,
    consensus::leadership::Leadership,
    rpc::status::leader_changing,
};
use futures::{StreamExt, stream};
use manager_core::events::ClusterEvent;
use proto::{
    model::Timestamp,
    wire::{self, ClusterEvents, WatchEventsRequest},
};
use tonic::Status;

impl ControlService {
    /// What happens, and what has happened as far as it is asked for.
    pub(super) async fn read_events(
        &self,
        request: WatchEventsRequest,
    ) -> Result<Answers<ClusterEvents>, Status> {
        let WatchEventsRequest { since, until, after, .. } = request;
        let state = self.state().await?;
        let term = self.leadership.my_term().ok_or_else(leader_changing)?;
        let start = match (after, since) {
            (Some(version), _) => Start::After(version),
            (None, Some(time)) => Start::Since(Timestamp(time)),
            (None, None) => Start::Now,
        };
        let reader = self.events.read(&state, start).await;
        // Who is cut off before anything happens goes on from here.
        let version = after.unwrap_or(if since.is_some() { 0 } else { state.version() });
        let greeting = ClusterEvents { at: self.clock.now().0, version, ..Default::default() };
        let watch = Watch {
            reader,
            after: after.unwrap_or(0),
            is_viewer: self.person().is_some_and(|user| user.level < proto::model::UserRole::Operator),
            until: until.map(Timestamp),
            clock: self.clock,
            leadership: self.leadership.clone(),
            term,
        };
        let events =
            stream::try_unfold(watch, async |mut watch| Ok(watch.next().await?.map(|next| (next, watch))));
        Ok(Box::pin(stream::iter([Ok(greeting)]).chain(events)))
    }
}

/// One person who follows the events.
struct Watch {
    reader: Reader,
    /// What happened up to this version of the state is known already.
    after: u64,
    is_viewer: bool,
    until: Option<Timestamp>,
    clock: Clock,
    leadership: Leadership,
    /// The leadership that answers.
    term: u64,
}

impl Watch {
    /// The next message; `None` at the end.
    async fn next(&mut self) -> Result<Option<ClusterEvents>, Status> {
        let (clock, until) = (self.clock, self.until);
        let ended = async {
            match until {
                Some(until) => tokio::time::sleep(until.since(clock.now())).await,
                None => std::future::pending().await,
            }
        };
        let next = tokio::select! {
            // What has happened comes before the end.
            biased;
            next = self.reader.next() => next,
            () = ended => return Ok(None),
            // The caller then asks again, and is passed on to the new leader.
            () = self.leadership.my_term_changed(Some(self.term)) => {
                return Err(Status::unavailable("the cluster's leader has changed; try again"));
            }
        };
        Ok(match next {
            Next::Missed => Some(ClusterEvents { at: clock.now().0, missed: true, ..Default::default() }),
            Next::Moment(moment) if until.is_some_and(|until| moment.at > until) => None,
            Next::Moment(moment) => Some(message(&moment, self.after, self.is_viewer)),
        })
    }
}

/// A moment's events without those that are known.
fn message(moment: &Moment, after: u64, is_viewer: bool) -> ClusterEvents {
    let event = |event: &ClusterEvent| wire::ClusterEvent {
        r#type: event.kind.to_string(),
        action: event.action.to_string(),
        id: event.id.clone(),
        attributes: if is_viewer { event.public_attributes() } else { event.attributes() }
            .into_iter()
            .collect(),
    };
    let events = moment.events.iter().filter(|event| event.version > after).map(event).collect();
    ClusterEvents { at: moment.at.0, version: moment.version, events, missed: false }
}
