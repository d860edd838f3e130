//! Selects the containers that a prune removes.

use crate::{
    container::parts::KnownContainer,
    filters::{FilterError, Filters},
};
use proto::wire::ContainerState;

/// The filter keys of a container prune.
pub const FILTERS: &[&str] = &["label", "label!", "until"];

/// The label of a plugin's container, which belongs to the daemon.
const PLUGIN_LABEL: &str = "shoal.plugin";

/// Returns the stopped standalone containers that match. Those of services are left to the task history limit.
pub fn candidates(
    mut containers: Vec<KnownContainer>,
    filters: &Filters,
    now_ms: i64,
) -> Result<Vec<KnownContainer>, FilterError> {
    let until = filters.until_ms(now_ms)?;
    containers.retain(|known| {
        let labels = known.labels();
        known.is_standalone()
            && matches!(known.state(), ContainerState::Created | ContainerState::Exited)
            && !known.spec().labels.contains_key(PLUGIN_LABEL)
            && until.is_none_or(|until| known.task_ref().created_at <= until)
            && filters.prunes(|name| labels.get(name).map(String::as_str))
    });
    Ok(containers)
}
