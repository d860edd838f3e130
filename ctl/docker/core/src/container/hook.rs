//! A lifecycle hook in a service's `ContainerSpec`; an extension.

use proto::wire;
use serde::{Deserialize, Serialize};

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(super) struct Hook {
    command: Vec<String>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    user: String,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    dir: String,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    env: Vec<String>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    privileged: bool,
}

impl From<wire::Hook> for Hook {
    fn from(wire::Hook { command, user, workdir, env, privileged }: wire::Hook) -> Self {
        Self { command, user, dir: workdir, env, privileged }
    }
}

impl From<Hook> for wire::Hook {
    fn from(Hook { command, user, dir, env, privileged }: Hook) -> Self {
        Self { command, user, workdir: dir, env, privileged }
    }
}
