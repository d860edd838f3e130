//! During a release, the managers never stop the last serving task of a start-first service.
//!
//! A task may still fail, or be lost with its node. Services whose tasks cannot overlap are updated stop-first, and are exempt.
//!
//! Seen red: when `order_in` always falls back to stop-first.

use super::{Broken, Kept, Step, budgets_are_kept, named};
use proto::model::{RolloutOrder, stack::stack_of};

/// Checks the tasks that a transaction has stopped.
pub(super) fn check(step: &Step<'_>) -> Kept {
    for service in step.services().into_iter().filter_map(|id| step.after.service(id)) {
        let spec = &service.spec;
        let stack = step.after.stacks().find(|it| stack_of(&spec.labels) == Some(it.spec.name.as_str()));
        let release = stack.and_then(|stack| step.after.latest_release(stack.id));
        let overlaps = [&spec.update, &spec.rollback].iter().all(|it| it.order == RolloutOrder::StartFirst)
            && spec.task.container.mounts.is_empty()
            && spec.host_ports().next().is_none();
        if overlaps
            && release.is_some_and(|it| it.is_running())
            && let Some(task) = budgets_are_kept::stopped(step, service).first()
            && budgets_are_kept::served(step.after, service).is_empty()
        {
            return Err(Broken::new(
                "releases_keep_serving",
                format!("{}, was the last one that served", named(task)),
            ));
        }
    }
    Ok(())
}
