//! Decides when a stack's service starts and stops keeping its anonymous volumes.

use proto::model::{Mount, ServiceSpec, anonymous_volumes::is_same_target};

/// Keeps the anonymous volumes of `present` in a spec that does not know them: that of an older release or client.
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

/// Undoes the adoptions that `present` lacks, which must not be the only reason to replace tasks. Returns the original mounts.
pub(super) fn defer_adoptions(spec: &mut ServiceSpec, present: &ServiceSpec) -> Vec<Mount> {
    let wanted = std::mem::take(&mut spec.task.container.mounts);
    for mount in &wanted {
        let is_known =
            present.task.container.mounts.iter().any(|it| it.kept_anonymous() == mount.kept_anonymous());
        if is_known || !mount.is_adopted() {
            spec.task.container.mounts.push(mount.clone());
        } else if !mount.is_from_image() {
            spec.task.container.mounts.push(mount.clone().per_task());
        }
    }
    wanted
}
