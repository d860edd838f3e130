//! Retries of an image whose update was rolled back because it could not be pulled.
//!
//! A failed pull says nothing about the image, so its digest is not rejected. The attempts are read from the service's
//! revisions, which every leader has.

use crate::queries::watched_image::digest_of;
use proto::model::{Rollout, RolloutReason, RolloutState, Service, Timestamp};
use std::time::Duration;

/// The longest delay before a retry, unless the poll interval is longer.
const MAX_DELAY: Duration = Duration::from_secs(3600);

/// Whether the next attempt to update to `digest` is not due yet.
///
/// The delay is the time between the first and the last failed attempt. So the first retry comes with the next poll,
/// and the delay then about doubles with each failure.
pub(super) fn is_backing_off(service: &Service, digest: &str, now: Timestamp) -> bool {
    let attempts = service.revisions.iter().filter(|revision| digest_of(&revision.spec) == Some(digest));
    let rollouts = attempts.rev().map_while(|revision| revision.rollout.as_ref());
    let mut failures = rollouts.map_while(|rollout| rollout.ended_at.filter(|_| is_pull_failure(rollout)));
    let Some(last) = failures.next() else { return false };
    failures.last().is_some_and(|first| now < last + last.since(first).min(MAX_DELAY))
}

fn is_pull_failure(rollout: &Rollout) -> bool {
    // The message of a completed rollback quotes the failure of another image.
    rollout.state != RolloutState::RolledBack && rollout.reason == Some(RolloutReason::PullFailed)
}
