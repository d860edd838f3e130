//! The restart policy of a standalone container.

use proto::wire::{ContainerRestartPolicy, container_restart_policy::Condition};
use serde::{Deserialize, Serialize};

/// Docker's `RestartPolicy`.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(crate) struct RestartPolicy {
    pub name: String,
    maximum_retry_count: i64,
}

impl RestartPolicy {
    /// Validates the policy. Returns `None` if it has no name.
    pub fn to_wire(&self) -> Result<Option<ContainerRestartPolicy>, String> {
        let condition = match self.name.as_str() {
            "" => return Ok(None),
            "no" => Condition::No,
            "always" => Condition::Always,
            "unless-stopped" => Condition::UnlessStopped,
            "on-failure" => Condition::OnFailure,
            other => {
                return Err(format!(
                    "invalid restart policy '{other}': use no, always, on-failure or unless-stopped"
                ));
            }
        };
        let max_retries = u32::try_from(self.maximum_retry_count)
            .map_err(|_| format!("maximum retry count cannot be negative or exceed {}", u32::MAX))?;
        if max_retries > 0 && condition != Condition::OnFailure {
            return Err(format!("maximum retry count cannot be used with restart policy '{}'", self.name));
        }
        Ok(Some(ContainerRestartPolicy { condition: condition.into(), max_retries }))
    }
}

impl From<ContainerRestartPolicy> for RestartPolicy {
    fn from(policy: ContainerRestartPolicy) -> Self {
        let name = match policy.condition() {
            Condition::No => "no",
            Condition::Always => "always",
            Condition::UnlessStopped => "unless-stopped",
            Condition::OnFailure => "on-failure",
        };
        RestartPolicy { name: name.to_owned(), maximum_retry_count: policy.max_retries.into() }
    }
}
