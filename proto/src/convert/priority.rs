//! Priorities, and tasks that made room for others.

use super::{bounds::TEXT_BYTES_MAX, error::WireError, error::well_formed};
use crate::{
    model::{Preemption, Preemptor, Priority, Problems, field_path as field, priority::PRIORITIES},
    wire,
};

/// Nothing is said of a service that has what one has by itself.
pub(super) fn to_wire(priority: Priority) -> Option<wire::Priority> {
    let never_preempts = priority.preemption == Preemption::Never;
    (priority != Priority::default()).then_some(wire::Priority { value: priority.value, never_preempts })
}

/// Reads a service's priority.
pub(super) fn priority(wire: Option<wire::Priority>, problems: &mut Problems) -> Priority {
    let Some(wire::Priority { value, never_preempts }) = wire else { return Priority::default() };
    if !PRIORITIES.contains(&value) {
        let (min, max) = (PRIORITIES.start(), PRIORITIES.end());
        problems.add(field::PRIORITY, format!("{value} is out of range: use a number from {min} to {max}"));
    }
    let preemption = if never_preempts { Preemption::Never } else { Preemption::Lower };
    Priority { value, preemption }
}

impl From<&Preemptor> for wire::Preemptor {
    fn from(preemptor: &Preemptor) -> Self {
        wire::Preemptor { task_id: preemptor.task.to_string(), name: preemptor.name.clone() }
    }
}

impl TryFrom<wire::Preemptor> for Preemptor {
    type Error = WireError;

    fn try_from(wire: wire::Preemptor) -> Result<Self, WireError> {
        let mut name = wire.name;
        name.truncate(name.floor_char_boundary(TEXT_BYTES_MAX));
        Ok(Preemptor { task: well_formed("preempted_by", wire.task_id.parse())?, name })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_priority_out_of_range_is_refused_by_its_option() {
        let read = |value| {
            let mut problems = Problems::default();
            let read = priority(Some(wire::Priority { value, never_preempts: true }), &mut problems);
            problems.finish(read)
        };
        assert_eq!(read(-1000), Ok(Priority { value: -1000, preemption: Preemption::Never }));
        assert_eq!(read(1001).unwrap_err().0[0].field, "--priority");
    }
}
