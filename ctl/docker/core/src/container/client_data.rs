//! The fields of a create request that inspect must return as they were sent. The node stores them as opaque JSON.

use crate::container::{host::HostConfig, parts::KnownContainer};
use proto::wire::TerminalSize;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// The content of `ContainerOptions.client_data`. It is stored, so fields may only be added.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(crate) struct ClientData {
    pub attach_stdin: bool,
    pub attach_stdout: bool,
    pub attach_stderr: bool,
    pub args_escaped: bool,
    pub network_disabled: bool,
    pub mac_address: String,
    pub on_build: Option<Vec<String>>,
    pub shell: Vec<String>,
    pub volumes: BTreeSet<String>,
    pub stop_signal: String,
    /// Seconds; negative for no limit.
    pub stop_timeout: Option<i64>,
    /// Absent unless the container was created through the Docker API.
    pub host_config: Option<HostConfig>,
}

impl ClientData {
    /// Reads a container's data. Other gRPC clients can store anything there, which counts as nothing.
    pub fn of(known: &KnownContainer) -> Self {
        serde_json::from_str(&known.options().client_data).unwrap_or_default()
    }
}

impl KnownContainer {
    /// Returns the initial size of its terminal, if the create request had one.
    pub fn console_size(&self) -> Option<TerminalSize> {
        let [rows, columns] = ClientData::of(self).host_config?.console_size;
        (rows > 0 && columns > 0).then_some(TerminalSize { columns, rows })
    }
}
