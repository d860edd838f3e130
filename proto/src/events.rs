//! What happens in the cluster and on one of its nodes, told as one.

use crate::wire::ClusterEvents;
use futures::{Stream, StreamExt};
use std::{collections::VecDeque, future::pending, time::Duration};
use tokio::time::sleep;
use tonic::Status;

/// How long the cluster tells nothing until what else had happened on the node is told.
const QUIET: Duration = Duration::from_millis(200);

/// Events of both, either of which may be missing.
#[derive(Debug)]
pub struct Events<S> {
    cluster: Option<S>,
    node: Option<S>,
    /// What had happened on the node before it was asked, the oldest first.
    past: VecDeque<ClusterEvents>,
}

impl<S: Stream<Item = Result<ClusterEvents, Status>> + Unpin> Events<S> {
    /// Hears first what had happened on the node, which ends with a message without events.
    pub async fn new(cluster: Option<S>, mut node: Option<S>) -> Result<Self, Status> {
        let mut past = VecDeque::new();
        while node.is_some()
            && let Some(moment) = next_of(&mut node).await?
            && !moment.events.is_empty()
        {
            past.push_back(moment);
        }
        Ok(Self { cluster, node, past })
    }

    /// Hears the cluster by another stream, after an error.
    pub fn go_on(&mut self, cluster: S) {
        self.cluster = Some(cluster);
    }

    /// What is told next, the oldest first; nothing at the end.
    pub async fn next(&mut self) -> Result<Vec<ClusterEvents>, Status> {
        while self.cluster.is_some() || (self.node.is_some() && self.past.is_empty()) {
            tokio::select! {
                // Cancel-safe, as is the other one: a message that has not come yet comes later.
                moment = next_of(&mut self.cluster) => {
                    let Some(moment) = moment? else { continue };
                    // One without events says that the cluster listens, and may be followed by its past.
                    let is_earlier = |own: &ClusterEvents| !moment.events.is_empty() && own.at <= moment.at;
                    let earlier = self.past.partition_point(is_earlier);
                    return Ok(self.past.drain(..earlier).chain([moment]).collect());
                }
                () = sleep(QUIET), if !self.past.is_empty() => break,
                moment = next_of(&mut self.node), if self.past.is_empty() => {
                    let Some(moment) = moment? else { continue };
                    return Ok(vec![moment]);
                }
            }
        }
        Ok(self.past.drain(..).collect())
    }
}

/// The next message, for which a stream that is missing is waited for in vain. One that ends is missing from then on.
async fn next_of<S: Stream<Item = Result<ClusterEvents, Status>> + Unpin>(
    stream: &mut Option<S>,
) -> Result<Option<ClusterEvents>, Status> {
    let Some(open) = stream else { return pending().await };
    let moment = open.next().await.transpose()?;
    if moment.is_none() {
        *stream = None;
    }
    Ok(moment)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::ClusterEvent;
    use futures::stream::{self, BoxStream};

    type EventSource = Option<BoxStream<'static, Result<ClusterEvents, Status>>>;

    /// Moments at these times, of which those below zero have no events.
    fn told(times: &[i64]) -> EventSource {
        let moment = |at: &i64| {
            let events = vec![ClusterEvent::default(); usize::from(*at > 0)];
            Ok(ClusterEvents { at: at.abs(), events, ..Default::default() })
        };
        Some(stream::iter(times.iter().map(moment).collect::<Vec<_>>()).boxed())
    }

    #[tokio::test]
    async fn what_had_happened_on_the_node_is_told_among_what_had_happened_in_the_cluster() {
        let times = async |cluster: EventSource, node: EventSource| {
            let mut events = Events::new(cluster, node).await.unwrap();
            let mut times = Vec::new();
            loop {
                let next = events.next().await.unwrap();
                if next.is_empty() {
                    return times;
                }
                times.extend(next.iter().filter(|moment| !moment.events.is_empty()).map(|moment| moment.at));
            }
        };
        assert_eq!(times(told(&[-50, 10, 30]), told(&[5, 20, 40, -50])).await, [5, 10, 20, 30, 40]);
        assert_eq!(times(None, told(&[5, -50, 60])).await, [5, 60]);
        assert_eq!(times(told(&[-50, 10]), None).await, [10]);
    }
}
