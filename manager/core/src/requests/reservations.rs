//! That tasks may use all that is set aside for them.

use crate::amounts::{bytes, cpus};
use proto::model::{
    ServiceSpec, TaskSpec,
    field_path::{Field, RESERVE_CPU, RESERVE_MEMORY},
};

/// Says that more is set aside for tasks than they may use.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "--reserve-{resource}: reservation {reserved} exceeds the limit of {limit}: lower it, or raise \
     --limit-{resource}"
)]
pub struct BeyondLimit {
    resource: &'static str,
    reserved: String,
    limit: String,
}

impl BeyondLimit {
    /// Returns the reservation's field.
    pub(super) fn field(&self) -> Field {
        if self.resource == "cpu" { RESERVE_CPU } else { RESERVE_MEMORY }
    }
}

/// How much of a resource is set aside for a task, and how much it may use.
type Amounts = (u64, Option<u64>);

/// Refuses to set aside what no task could use. Services that have it so from earlier programs can be changed otherwise.
pub(super) fn check(known: Option<&ServiceSpec>, spec: &ServiceSpec) -> Result<(), BeyondLimit> {
    let fits = |resource, amounts: fn(&TaskSpec) -> Amounts, words: fn(u64) -> String| {
        let new = amounts(&spec.task);
        match new {
            (reserved, Some(limit))
                if reserved > limit && known.is_none_or(|known| amounts(&known.task) != new) =>
            {
                Err(BeyondLimit { resource, reserved: words(reserved), limit: words(limit) })
            }
            _ => Ok(()),
        }
    };
    fits("cpu", |task| (task.reservations.nano_cpus, task.limits.nano_cpus), cpus)?;
    fits("memory", |task| (task.reservations.memory_bytes, task.limits.memory_bytes), bytes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::service;

    fn refused(known: Option<&ServiceSpec>, spec: &ServiceSpec) -> String {
        check(known, spec).map_or_else(|error| error.to_string(), |()| String::new())
    }

    #[test]
    fn no_more_is_set_aside_than_tasks_may_use() {
        let mut spec = service("web").cpus(500).memory(64 << 20).build();
        assert_eq!(refused(None, &spec), "", "without limits they may use all");
        spec.task.limits.nano_cpus = Some(500_000_000);
        spec.task.limits.memory_bytes = Some(32 << 20);
        let too_much = "--reserve-memory: reservation 64 MiB exceeds the limit of 32 MiB: lower it, or raise \
                        --limit-memory";
        assert_eq!(refused(None, &spec), too_much);
        spec.task.limits.nano_cpus = Some(250_000_000);
        assert!(refused(None, &spec).starts_with("--reserve-cpu: reservation 0.5 exceeds"));
    }

    #[test]
    fn a_service_that_has_it_so_can_be_changed_otherwise() {
        let mut known = service("web").memory(64 << 20).build();
        known.task.limits.memory_bytes = Some(32 << 20);
        let mut spec = known.clone();
        spec.task.container.image = "web:2".into();
        spec.task.limits.pids = Some(100);
        spec.task.limits.nano_cpus = Some(250_000_000);
        assert_eq!(refused(Some(&known), &spec), "");
        spec.task.limits.memory_bytes = Some(48 << 20);
        assert!(refused(Some(&known), &spec).contains("the limit of 48 MiB"));
    }
}
