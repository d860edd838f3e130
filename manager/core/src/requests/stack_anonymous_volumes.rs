//! Carries the anonymous volumes of a stack's service over to its next spec.

use proto::model::{ServiceSpec, anonymous_volumes::is_same_target};

/// Keeps the anonymous volumes of `present` in a spec that does not know them: that of an earlier release of the stack, or of another client.
pub(super) fn inherit(spec: &mut ServiceSpec, present: &ServiceSpec) {
    let mounts = &mut spec.task.container.mounts;
    for kept in present.task.container.mounts.iter().filter(|it| it.kept_anonymous().is_some()) {
        match mounts.iter().position(|it| is_same_target(&it.target, &kept.target)) {
            Some(index) if mounts[index] == kept.clone().per_task() => mounts[index] = kept.clone(),
            None if kept.is_from_image() => mounts.push(kept.clone()),
            Some(_) | None => {}
        }
    }
    // The client's order, because any other would replace the tasks.
    mounts.sort_by_key(|it| it.is_from_image().then(|| it.target.clone()));
}
