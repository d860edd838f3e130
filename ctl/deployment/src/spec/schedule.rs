//! A job's schedule.

use proto::convert::cron_labels::{ENABLE, QUERY_REGISTRY, SCHEDULE, SKIP_RUNNING, is_enabled, names_zone};
use std::collections::HashMap;

/// The error for the schedule `none` with other settings.
pub const NONE_CONFLICT: &str = "none removes the whole schedule: omit the other schedule options";

/// A setting that swarm-cronjob labels can override.
#[derive(Clone, Copy)]
#[expect(missing_docs, reason = "named after the options")]
pub enum Setting {
    Cron,
    TimeZone,
    Overlap,
    Resume,
    FollowImage(bool),
}

impl Setting {
    /// Fails if a service's labels override this setting.
    pub fn check(self, labels: &HashMap<String, String>) -> Result<(), String> {
        let (Some(is_active), Some(cron)) = (is_enabled(labels.get(ENABLE)), labels.get(SCHEDULE)) else {
            return Ok(());
        };
        let label = match self {
            Self::Cron => SCHEDULE,
            Self::TimeZone if names_zone(cron) => SCHEDULE,
            Self::Overlap => SKIP_RUNNING,
            Self::Resume if !is_active => ENABLE,
            Self::FollowImage(follows) if is_enabled(labels.get(QUERY_REGISTRY)) == Some(!follows) => {
                QUERY_REGISTRY
            }
            Self::TimeZone | Self::Resume | Self::FollowImage(_) => return Ok(()),
        };
        Err(format!("is controlled by label {label}: change that label, or remove label {ENABLE}"))
    }
}
