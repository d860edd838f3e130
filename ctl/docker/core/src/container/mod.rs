//! Container spec in the Docker Engine API's format.

use crate::{confinement::Confinement, fields::sorted, health::Healthcheck, mount::Mount, times::nanos};
use proto::{model, wire};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

pub mod builder;
mod client_data;
mod config;
pub mod create;
pub mod endpoint;
pub mod file;
mod filter;
mod hook;
pub mod host;
pub mod inspect;
mod kernel_options;
pub mod list;
pub mod log_details;
pub mod mount_point;
pub mod names;
pub mod parts;
pub mod ports;
pub mod prune;
mod read;
mod restart_policy;
pub mod start_failure;
#[cfg(test)]
mod tests;
pub mod update;
pub mod usage;

/// What runs in each container.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ContainerSpec {
    image: String,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    labels: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    command: Vec<String>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    args: Vec<String>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    hostname: String,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    env: Vec<String>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    dir: String,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    user: String,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    groups: Vec<String>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    stop_signal: String,
    #[serde(rename = "TTY", skip_serializing_if = "crate::omit::empty")]
    tty: bool,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    open_stdin: bool,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    read_only: bool,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    init: bool,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    mounts: Vec<Mount>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    stop_grace_period: Option<u64>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    healthcheck: Option<Healthcheck>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    startup_probe: Option<Healthcheck>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    readiness_probe: Option<Healthcheck>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    hosts: Vec<String>,
    #[serde(rename = "DNSConfig", skip_serializing_if = "crate::omit::empty")]
    dns_config: Option<DnsConfig>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    secrets: Vec<SecretReference>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    configs: Vec<ConfigReference>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    sysctls: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    ulimits: Vec<Ulimit>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    oom_score_adj: i32,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    capability_add: Vec<String>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    capability_drop: Vec<String>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    kernel_options: Option<kernel_options::KernelOptions>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    post_start: Vec<hook::Hook>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    pre_stop: Vec<hook::Hook>,
    /// Only the Docker API returns it.
    #[serde(skip_deserializing, skip_serializing_if = "crate::omit::empty")]
    pub(crate) isolation: Option<&'static str>,
    #[serde(flatten)]
    confinement: Confinement,
}

/// A secret that is found as a file; the version of its content is not docker's.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct SecretReference {
    file: PayloadFile,
    #[serde(rename = "SecretID")]
    secret_id: String,
    secret_name: String,
    content_version: u64,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct ConfigReference {
    file: PayloadFile,
    #[serde(rename = "ConfigID")]
    config_id: String,
    config_name: String,
    content_version: u64,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct PayloadFile {
    name: String,
    #[serde(rename = "UID")]
    uid: String,
    #[serde(rename = "GID")]
    gid: String,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    mode: Option<u32>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct DnsConfig {
    #[serde(skip_serializing_if = "crate::omit::empty")]
    nameservers: Vec<String>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    search: Vec<String>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    options: Vec<String>,
}

/// A process resource limit; -1 is no limit.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Ulimit {
    name: String,
    hard: i64,
    soft: i64,
}

impl From<wire::ContainerSpec> for ContainerSpec {
    fn from(container: wire::ContainerSpec) -> Self {
        ContainerSpec {
            image: container.image,
            labels: sorted(&container.labels),
            command: container.entrypoint,
            args: container.args,
            hostname: container.hostname,
            env: container.env,
            dir: container.workdir,
            user: container.user,
            groups: container.groups,
            stop_signal: container.stop_signal,
            tty: container.tty,
            open_stdin: container.stdin_open,
            read_only: container.read_only,
            init: container.init,
            mounts: container.mounts.into_iter().map(Into::into).collect(),
            stop_grace_period: container.stop_grace_period_ms.map(nanos),
            healthcheck: container.health.map(Into::into),
            startup_probe: container.startup.map(Into::into),
            readiness_probe: container.readiness.map(Into::into),
            hosts: container.hosts.iter().map(|line| host(line)).collect(),
            dns_config: container.dns.map(Into::into),
            secrets: container.secrets.into_iter().map(Into::into).collect(),
            configs: container.configs.into_iter().map(Into::into).collect(),
            sysctls: container.sysctls.iter().filter_map(|text| setting(text)).collect(),
            ulimits: container.ulimits.iter().filter_map(|text| text.parse().ok()).map(ulimit).collect(),
            oom_score_adj: container.oom_score_adj,
            capability_add: capabilities(&container.cap_add),
            capability_drop: capabilities(&container.cap_drop),
            kernel_options: container.kernel.map(Into::into),
            post_start: container.post_start.into_iter().map(Into::into).collect(),
            pre_stop: container.pre_stop.into_iter().map(Into::into).collect(),
            isolation: None,
            confinement: container.confinement.unwrap_or_default().into(),
        }
    }
}

impl From<wire::PayloadUse> for SecretReference {
    fn from(used: wire::PayloadUse) -> Self {
        let (secret_id, secret_name, content_version) =
            (used.payload.clone(), used.name.clone(), used.edition);
        SecretReference { file: used.into(), secret_id, secret_name, content_version }
    }
}

impl From<wire::PayloadUse> for ConfigReference {
    fn from(used: wire::PayloadUse) -> Self {
        let (config_id, config_name, content_version) =
            (used.payload.clone(), used.name.clone(), used.edition);
        ConfigReference { file: used.into(), config_id, config_name, content_version }
    }
}

impl From<wire::PayloadUse> for PayloadFile {
    fn from(used: wire::PayloadUse) -> Self {
        let (uid, gid) = (used.uid.to_string(), used.gid.to_string());
        PayloadFile { name: used.target, uid, gid, mode: used.mode }
    }
}

impl From<wire::DnsConfig> for DnsConfig {
    fn from(dns: wire::DnsConfig) -> Self {
        DnsConfig { nameservers: dns.servers, search: dns.searches, options: dns.options }
    }
}

/// A limit in docker's names.
pub fn ulimit(limit: model::Ulimit) -> Ulimit {
    let number = |limit: Option<u64>| limit.map_or(-1, |limit| i64::try_from(limit).unwrap_or(i64::MAX));
    Ulimit { name: limit.name().to_owned(), hard: number(limit.hard()), soft: number(limit.soft()) }
}

/// The name and the value of `NAME=VALUE`.
pub fn setting(text: &str) -> Option<(String, String)> {
    text.split_once('=').map(|(name, value)| (name.to_owned(), value.to_owned()))
}

/// A line of `/etc/hosts` as docker writes it, the address first.
fn host(line: &str) -> String {
    line.split_once(':').map_or_else(|| line.to_owned(), |(name, address)| format!("{address} {name}"))
}

/// Capabilities with the prefix docker writes.
pub fn capabilities(names: &[String]) -> Vec<String> {
    names.iter().map(|name| if name == "ALL" { name.clone() } else { format!("CAP_{name}") }).collect()
}
