//! A service that follows its image has what the tag stands for, or has gone back from that and says so.
//!
//! One that is held up by an update of a person's says that as well, and takes the image later.
//!
//! Seen red: with every digest taken for the one that the service has.

use super::{Broken, Kept, converged};
use crate::sim::World;
use proto::model::{RolloutState, Service};

/// Looks at every service that follows its image.
pub(super) fn check(world: &World) -> Kept {
    let state = world.state();
    let follows =
        |service: &&std::sync::Arc<Service>| service.spec.image_updates.is_some() && !service.removing;
    for service in state.services().filter(follows) {
        let image = service.spec.task.container.image.as_str();
        let (name, digest) = image.split_once('@').unwrap_or((image, ""));
        let newest = world.registry.digest(name);
        let watch = service.image_watch.as_deref();
        let waits = watch.and_then(|watch| watch.waits.as_deref()).unwrap_or_default();
        let rollout = service.rollout.as_ref().map(|rollout| rollout.state);
        let is_excused = match rollout {
            Some(RolloutState::Updating | RolloutState::RollingBack) => converged::is_held_up(state, service),
            Some(RolloutState::Paused | RolloutState::RollbackPaused | RolloutState::Held) => true,
            Some(RolloutState::Completed | RolloutState::RolledBack) | None => {
                let is_rejected = watch.is_some_and(|it| it.rejected.iter().any(|known| known == newest));
                is_rejected || waits.contains("cannot update to the newer image")
            }
        };
        let is_told = !waits.is_empty() || rollout.is_some_and(RolloutState::in_progress);
        if digest != newest && !(is_excused && is_told) {
            let name = &service.spec.name;
            let what = format!("service {name} has {image}, and the tag stands for {newest}: {watch:?}");
            return Err(Broken::new("tags_are_followed", what));
        }
    }
    Ok(())
}
