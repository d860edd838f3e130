//! What each task of a service is, as docker's API describes it.

use crate::{
    container::ContainerSpec,
    generic_resource::{GenericResource, wanted},
    io_limits::IoLimits,
    times::nanos,
    words,
};
use proto::wire;
use serde::{Deserialize, Serialize};
use std::{borrow::Cow, collections::BTreeMap};

mod read;

pub(crate) use read::swappiness;

/// What each task of a service is.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct TaskTemplate {
    container_spec: ContainerSpec,
    resources: Resources,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    restart_policy: Option<RestartPolicy>,
    placement: Placement,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    networks: Vec<Network>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    log_driver: Option<LogDriver>,
    force_update: u64,
    runtime: Cow<'static, str>,
    /// An extension.
    #[serde(skip_serializing_if = "crate::omit::empty")]
    follows: Option<Follows>,
}

/// The owner of a follower, and the namespaces that they share.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct Follows {
    owner: String,
    network: bool,
    pid: bool,
    ipc: bool,
    awaits_health: bool,
}

impl TaskTemplate {
    /// Adds what Docker always returns, and removes the log driver if it is a default that the client has not sent.
    pub(crate) fn adapt_to_docker(&mut self, omits_log_driver: bool) {
        self.container_spec.isolation = Some("default");
        self.log_driver.take_if(|_| omits_log_driver);
    }
}
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct Resources {
    #[serde(skip_serializing_if = "crate::omit::empty")]
    limits: Option<Amounts>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    reservations: Option<Amounts>,
    /// Of memory and swap together, with a limit of memory; -1 is no limit.
    #[serde(skip_serializing_if = "crate::omit::empty")]
    swap_bytes: Option<i64>,
    /// -1 is as if nothing had been said.
    #[serde(skip_serializing_if = "crate::omit::empty")]
    memory_swappiness: Option<i64>,
    #[serde(flatten)]
    io: IoLimits,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct Amounts {
    #[serde(rename = "NanoCPUs", skip_serializing_if = "crate::omit::empty")]
    nano_cpus: u64,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    memory_bytes: u64,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    pids: u64,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    generic_resources: Vec<GenericResource>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct RestartPolicy {
    condition: Cow<'static, str>,
    /// Five seconds, if a client does not say.
    #[serde(skip_serializing_if = "crate::omit::empty")]
    delay: Option<u64>,
    max_attempts: u32,
    window: u64,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct Placement {
    #[serde(skip_serializing_if = "crate::omit::empty")]
    constraints: Vec<String>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    preferences: Vec<Preference>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    max_replicas: u64,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    platforms: Vec<Platform>,
    /// Not docker's, as those that follow.
    #[serde(skip_serializing_if = "crate::omit::empty")]
    affinities: Vec<String>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    anti_affinities: Vec<String>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    max_replicas_per: Vec<String>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    tolerations: Vec<String>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    strategy: String,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    shared_devices: Vec<String>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct Platform {
    #[serde(skip_serializing_if = "crate::omit::empty")]
    architecture: String,
    #[serde(rename = "OS")]
    os: String,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct Preference {
    spread: Spread,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct Spread {
    spread_descriptor: String,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
/// A network that the tasks are in.
pub struct Network {
    target: String,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    aliases: Vec<String>,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    fixed_address: String,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct LogDriver {
    name: Cow<'static, str>,
    options: BTreeMap<Cow<'static, str>, String>,
}

impl From<wire::TaskSpec> for TaskTemplate {
    fn from(task: wire::TaskSpec) -> Self {
        let own = match task.network() {
            wire::TaskNetwork::Node => None,
            wire::TaskNetwork::Host => Some("host"),
            wire::TaskNetwork::None => Some("none"),
        };
        let own = own.map(|target| Network {
            target: target.to_owned(),
            aliases: Vec::new(),
            fixed_address: Default::default(),
        });
        let generic = wanted(&task);
        let preference = |text: String| {
            let spread_descriptor = text.strip_prefix("spread=").map(str::to_owned).unwrap_or(text);
            Preference { spread: Spread { spread_descriptor } }
        };
        TaskTemplate {
            container_spec: task.container.unwrap_or_default().into(),
            resources: Resources {
                swap_bytes: task.limits.map(|limits| limits.memory_swap_bytes).filter(|bytes| *bytes != 0),
                memory_swappiness: task.limits.and_then(|limits| limits.memory_swappiness).map(i64::from),
                io: task.io.into(),
                limits: task.limits.map(Into::into),
                reservations: reservations(task.reservations, generic),
            },
            restart_policy: task.restart.map(|policy| RestartPolicy {
                condition: words::restart(policy.condition()).into(),
                delay: Some(nanos(policy.delay_ms)),
                max_attempts: policy.max_attempts,
                window: nanos(policy.window_ms),
            }),
            placement: Placement {
                constraints: task.constraints,
                preferences: task.preferences.into_iter().map(preference).collect(),
                max_replicas: task.max_replicas_per_node.into(),
                platforms: task.platforms.iter().map(|text| platform(text)).collect(),
                affinities: task.affinities,
                anti_affinities: task.anti_affinities,
                max_replicas_per: task.max_replicas_per,
                tolerations: task.tolerations,
                strategy: task.strategy,
                shared_devices: task.shared_devices,
            },
            networks: own.into_iter().chain(task.attachments.into_iter().map(Network::from)).collect(),
            log_driver: task.log.map(|log| LogDriver {
                name: words::log_driver(log.driver()).into(),
                options: log_options(&log),
            }),
            force_update: task.force_update,
            runtime: "container".into(),
            follows: task.follows.map(|wire::Follows { owner, network, pid, ipc, awaits_health }| Follows {
                owner,
                network,
                pid,
                ipc,
                awaits_health,
            }),
        }
    }
}

fn reservations(
    amounts: Option<wire::Resources>,
    generic_resources: Vec<GenericResource>,
) -> Option<Amounts> {
    if amounts.is_none() && generic_resources.is_empty() {
        return None;
    }
    Some(Amounts { generic_resources, ..Amounts::from(amounts.unwrap_or_default()) })
}

fn platform(text: &str) -> Platform {
    let (os, architecture) = text.split_once('/').unwrap_or((text, ""));
    Platform { architecture: architecture.to_owned(), os: os.to_owned() }
}

/// How a log is kept, if it is, and what its driver is told.
pub fn log_options(log: &wire::LogConfig) -> BTreeMap<Cow<'static, str>, String> {
    if log.driver() == wire::LogDriver::None {
        return BTreeMap::new();
    }
    let limits =
        [("max-size".into(), log.max_size_bytes.to_string()), ("max-file".into(), log.max_files.to_string())];
    let of_driver = log.options.iter().map(|(name, value)| (name.clone().into(), value.clone()));
    of_driver.chain(limits).collect()
}

impl From<wire::NetworkAttachment> for Network {
    fn from(attachment: wire::NetworkAttachment) -> Self {
        Network {
            target: attachment.network,
            aliases: attachment.aliases,
            fixed_address: attachment.ipv4_address,
        }
    }
}

impl From<wire::Resources> for Amounts {
    fn from(resources: wire::Resources) -> Self {
        Amounts {
            nano_cpus: resources.nano_cpus,
            memory_bytes: resources.memory_bytes,
            pids: resources.pids,
            generic_resources: Vec::new(),
        }
    }
}
