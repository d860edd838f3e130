//! Stacks: services, networks, secrets and configs that are asked for, and removed, as one.

use super::{
    Name, NetworkId, NetworkSpec, PayloadId, PayloadSpec, ServiceId, ServiceSpec, StackId, Timestamp,
    variables::VariableUse,
};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// The label that says which stack something belongs to. It is docker's, so that its tools find their way.
pub const STACK_LABEL: &str = "com.docker.stack.namespace";

/// The label of a `pre_start` step. Its value is the name of the service that it prepares.
pub const PRE_START_LABEL: &str = "shoal.pre-start-of";

/// The stack that something with these labels belongs to.
pub fn stack_of(labels: &BTreeMap<String, String>) -> Option<&str> {
    labels.get(STACK_LABEL).map(String::as_str)
}

/// What a stack consists of. Everything in it has the stack's label.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct StackSpec {
    /// The stack's name, unique in the cluster.
    pub name: Name,
    /// Its services; no two have the same name.
    pub services: Vec<StackService>,
    /// The networks that it makes; no two have the same name.
    pub networks: Vec<NetworkSpec>,
    /// The secrets and configs that it makes; no two of a kind have the same name. What they hold is with the payloads
    /// themselves.
    #[serde(default)]
    pub payloads: Vec<PayloadSpec>,
    /// The variables of its Compose files.
    #[serde(default, skip_serializing_if = "VariableUse::is_empty")]
    pub variables: VariableUse,
}

/// A service of a stack.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct StackService {
    /// What is asked for.
    pub spec: ServiceSpec,
    /// Whether no number of tasks was asked for: a service that is there already keeps the one it has.
    pub keep_scale: bool,
    /// The conditions for its first start, and for its update in a release.
    pub depends_on: Vec<StackDependency>,
    /// Whether nothing was said of its schedule being suspended: one that is stays so.
    #[serde(default)]
    pub keep_suspended: bool,
}

/// A service of the same stack that another one waits for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StackDependency {
    /// Its name.
    pub service: Name,
    /// How far it must have come.
    pub condition: StackCondition,
}

/// How far a service must have come.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum StackCondition {
    /// All its tasks were started.
    Started,
    /// All its tasks run, and are healthy where that is checked.
    Healthy,
    /// All its tasks have done their work.
    Completed,
}

/// The time to live of a stack.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StackTtl {
    /// The time from each deployment to the removal.
    pub duration_ms: u64,
    /// When the removal is due.
    pub expires_at: Timestamp,
    /// The volumes that did not exist when the stack first mounted them.
    pub volumes: BTreeSet<String>,
    /// When the leader started the removal. Unset if a user removed the stack, which keeps the volumes.
    pub removed_at: Option<Timestamp>,
}

/// A stack as the managers hold it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Stack {
    /// Its id.
    pub id: StackId,
    /// Version of the state at its last change of any kind.
    pub version: u64,
    /// When it was created.
    pub created_at: Timestamp,
    /// When its spec last changed.
    pub updated_at: Timestamp,
    /// The applied spec. A service whose update waits or was withdrawn has its earlier entry.
    pub spec: Arc<StackSpec>,
    /// Services that are not started yet, because of what they depend on.
    pub waiting: BTreeSet<ServiceId>,
    /// Networks that are removed as soon as nothing is in them any more.
    pub leaving: BTreeSet<NetworkId>,
    /// Set when the user removed it: it goes when its services and networks are gone.
    pub removing: bool,
    /// Secrets and configs that are removed as soon as no service uses them, or may go back to them, any more.
    #[serde(default)]
    pub leaving_payloads: BTreeSet<PayloadId>,
    /// Always set, and unused. Version 0.4 defers the kernel options of a stack without it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub records_kernel_options: bool,
    /// Its time to live; `None` if it is permanent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ttl: Option<StackTtl>,
}

/// The label of a service whose containers are also found by this name: the `container_name` of its Compose file.
pub const CONTAINER_NAME_LABEL: &str = "shoal.container-name";

/// The label of a service whose task keeps its writable layer if it restarts on its node with the same spec.
pub const KEEP_FILES_LABEL: &str = "shoal.keep-files";

/// The label that lists a task's direct and transitive `depends_on`, separated by commas. Only its node's copy has it.
pub const DEPENDENCIES_LABEL: &str = "shoal.dependencies";

/// The longest time for which a stop waits for the containers that depend on the one to be stopped.
pub const DEPENDENTS_WAIT: std::time::Duration = std::time::Duration::from_secs(30);
/// The exit code of a deployment that changed nothing, because its effects were not confirmed.
pub const UNCONFIRMED_EXIT_CODE: u8 = 3;
