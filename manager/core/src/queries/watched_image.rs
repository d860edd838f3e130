//! Updates that the image watch started: they roll back on failure, and the failed digest is not retried.

use proto::model::{FailureAction, ImageWatch, RolloutConfig, RolloutReason, Service, ServiceSpec};

/// The maximum number of rejected digests for one service.
const REJECTED_MAX: usize = 10;

/// Returns the action for an update in which too many tasks fail.
pub(crate) fn failure_action(service: &Service, config: &RolloutConfig) -> FailureAction {
    let is_default = !config.pause_is_explicit && service.rollout.as_ref().is_some_and(|it| it.rolls_back);
    match config.failure_action {
        FailureAction::Pause if is_default || is_rolling_out(service) => FailureAction::Rollback,
        action => action,
    }
}

/// Returns whether the watch's image is still being rolled out, even if the service was changed otherwise since.
fn is_rolling_out(service: &Service) -> bool {
    let Some(last) = service.image_watch.as_ref().and_then(|watch| watch.last.as_ref()) else { return false };
    let has_it = |spec: &ServiceSpec| digest_of(spec) == Some(last.digest.as_str());
    // If a user has named the image since, the service's own failure action applies.
    let mut since = service.revisions.iter().filter(|known| known.mark.number >= last.revision);
    // All tasks ran the previous spec.
    let is_everywhere = service.previous.as_ref().is_some_and(|previous| has_it(&previous.spec));
    has_it(&service.spec) && !is_everywhere && since.all(|known| has_it(&known.spec))
}

/// Returns the watch state of a service that rolls back to `to`. The digest that it leaves is rejected, unless the `reason`
/// of an automatic rollback is a failed pull.
pub(crate) fn gone_back(
    service: &Service,
    to: &ServiceSpec,
    reason: Option<RolloutReason>,
) -> Option<Box<ImageWatch>> {
    let mut watch = service.image_watch.clone();
    let (left, wanted) = (digest_of(&service.spec), digest_of(to));
    if service.spec.image_updates.is_some() && left != wanted {
        let rejected = &mut watch.get_or_insert_default().rejected;
        rejected.retain(|known| ![left, wanted].contains(&Some(known.as_str())));
        rejected.extend(left.filter(|_| reason != Some(RolloutReason::PullFailed)).map(str::to_owned));
        rejected.drain(..rejected.len().saturating_sub(REJECTED_MAX));
    }
    watch
}

pub(crate) fn digest_of(spec: &ServiceSpec) -> Option<&str> {
    digest(&spec.task.container.image)
}

pub(crate) fn digest(reference: &str) -> Option<&str> {
    reference.split_once('@').map(|(_, digest)| digest)
}
