//! Preselects the containers that a name or an ID may refer to, so that only those have to be described.

use proto::{
    container_id::task_id,
    model::{ServiceSpec, SlotKey, TaskId, stack::CONTAINER_NAME_LABEL},
};

/// Returns whether `reference` is a prefix of a task's ID, one of its names, or `SERVICE.SLOT` with any suffix.
pub fn may_refer_to(reference: &str, id: TaskId, slot: SlotKey, spec: &ServiceSpec) -> bool {
    let is_in_slot = |rest: &str| rest.split('.').take(2).eq(["", &slot.to_string()]);
    reference.strip_prefix(spec.name.as_str()).is_some_and(|rest| rest.is_empty() || is_in_slot(rest))
        || spec.labels.get(CONTAINER_NAME_LABEL).is_some_and(|name| name == reference)
        || !reference.contains('.') && id.to_string().starts_with(task_id(reference))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agent::tests::task;
    use proto::model::DesiredState;

    #[test]
    fn a_reference_selects_one_slot_of_a_service() {
        let mut spec = ServiceSpec::clone(&task(1, DesiredState::Running).spec);
        spec.name = "web".parse().unwrap();
        spec.labels.insert(CONTAINER_NAME_LABEL.into(), "my.site".into());
        let (id, slot) =
            (proto::container_id::generate(u128::MAX / 7), SlotKey::Replica(1.try_into().unwrap()));
        let long = proto::container_id::long(&id.to_string());
        for reference in ["web", "web.1", &format!("web.1.{id}"), "my.site", &long, &long[..3], &long[..40]] {
            assert!(may_refer_to(reference, id, slot, &spec), "{reference}");
        }
        for reference in ["web.12", "web.2.1", "web1", "we", "web."] {
            assert!(!may_refer_to(reference, id, slot, &spec), "{reference}");
        }
    }
}
