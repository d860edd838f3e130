//! The cluster itself: its settings, its certificate authority and its join tokens.

use super::{
    AddressPools, Backups, ClusterId, Constraint, DataPathSpec, EdgeSpec, Encryption, ExternalCa, Generation,
    LimitedJoinToken, Lock, NodeId, Permission, PersonId, PlacementStrategy, Rebalance, RootRotation,
    SharedLogin, Timestamp, User,
    backups::{BACKUP_INTERVAL, BACKUPS_KEPT},
    log::LogRetention,
};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    time::Duration,
};

/// The newest feature level this program understands. Raised when a change to the state is added
/// that older programs can't apply; what nodes and managers say to each other needs none, as it is only added to.
///
/// | Level | What is new in the state |
/// | --- | --- |
/// | 1 | services, tasks, nodes, rollouts |
/// | 2 | networks, their leases, published ports of every node, tasks connected one by one |
/// | 3 | secrets and configs |
/// | 4 | stacks, jobs, probes |
/// | 5 | aliases with dots, services that another runtime runs |
/// | 6 | managers that the group has let go, backups, generations of a cluster, trust in several roots, people and their roles, locked managers |
/// | 7 | updates of services without what the state has already, changes that are put into bytes once for all logs and messages, with a short form for those of most tasks, certificates that others sign, managers that are replaced, where managers were before a founding, where slots have the data of their volumes, how nodes' disks are, limits of tasks on swap and disks, volumes of plugins, single containers in networks, logins of registries for all services, log drivers that send output elsewhere, affinities of services, taints of nodes, strategies of placement, jobs on a schedule, services whose number of tasks follows their load, down to none while nobody connects, services that read standard input, services that follow their image's tag, priorities of services and tasks that made room, tasks that are moved to nodes with fewer, devices by name, decisions that rest on what services can spare, which certificates of a node still count after their end |
/// | 8 | the node access setting, tmpfs mount options, more permissive names |
/// | 9 | the image catalog |
/// | 10 | build constraints |
/// | 11 | fixed IPv4 addresses of services, task addresses outside a network's IP range |
/// | 12 | routes, certificates and the edge service, request-based autoscaling and rollouts, the data path port and encryption |
/// | 13 | reasons in the status of tasks and rollouts, volume records, the path MTU, DNS zones, compression, forward auth and client data |
/// | 14 | substitutes of lost tasks, host directories and anonymous volumes as volumes, scopes of services, followers, hooks, shared devices, long names |
pub const FEATURE_LEVEL: u32 = 14;

/// How much is kept of who did what, in bytes, if nothing else is asked for: some 5,000 changes.
pub const AUDIT_BYTES: u64 = 1 << 20;

/// First level at which the state records the volume bindings of slots. Replay of older logs depends on it.
pub const HOMES_LEVEL: u32 = 7;

/// First level at which [`ClusterSpec::node_access`] can be enabled.
pub const NODE_ACCESS_LEVEL: u32 = 8;

/// First level at which the cluster stores images.
pub const IMAGE_CATALOG_LEVEL: u32 = 9;

/// First level at which [`ClusterSpec::build_constraints`] can be set, and at which a node can build.
pub const BUILDS_LEVEL: u32 = 10;

/// First level at which a service can have a fixed IPv4 address, which may be outside the network's IP range.
pub const FIXED_ADDRESS_LEVEL: u32 = 11;

/// First level with routes and everything that depends on them, [`ClusterSpec::edge`] and [`ClusterSpec::data_path`].
pub const INGRESS_LEVEL: u32 = 12;

/// First level at which the state stores a [`TaskReason`](super::TaskReason) or a [`RolloutReason`](super::RolloutReason).
pub const REASONS_LEVEL: u32 = 13;

/// First level with volume records, bindings to host paths, and project files.
pub const VOLUMES_LEVEL: u32 = 13;

/// First level with releases.
pub const RELEASES_LEVEL: u32 = 13;

/// First level with [`DataPathSpec::mtu`].
pub const PATH_MTU_LEVEL: u32 = 13;

/// First level with DNS zones, the [newer route options](super::Route::level_13_option), and their Traefik labels.
pub const ROUTE_OPTIONS_LEVEL: u32 = 13;

/// First level at which a lost task is kept until its substitute has a node. An older leader could run both at once.
pub const SUBSTITUTES_LEVEL: u32 = 14;

/// First level at which everything that a stack writes on a node's disk is a volume.
pub const STORAGE_LEVEL: u32 = 14;

/// First level at which a service has a [`ServiceScope`](super::ServiceScope).
pub const SCOPES_LEVEL: u32 = 14;

/// First level with followers, lifecycle hooks, shared devices, and long names of services and networks.
pub const FOLLOWERS_LEVEL: u32 = 14;

/// The feature level at which stacks have sources: repositories, stored files and variables.
pub const SOURCES_LEVEL: u32 = 14;
pub use unreleased_levels::*;

/// Levels of features that predate the first release, which has level 7.
mod unreleased_levels {
    macro_rules! levels {
        ($($name:ident = $level:literal,)*) => {$(
            /// Feature level that introduced the feature of this name.
            #[deprecated(note = "every released version has this feature")]
            pub const $name: u32 = $level;
        )*};
    }

    levels! {
        PAYLOADS_LEVEL = 3,
        DOTTED_ALIASES_LEVEL = 5,
        RUNTIMES_LEVEL = 5,
        BACKUPS_LEVEL = 6,
        LET_GO_LEVEL = 6,
        LOCKS_LEVEL = 6,
        PEOPLE_LEVEL = 6,
        ROOT_ROTATION_LEVEL = 6,
        TRUST_LEVEL = 6,
        ATTACHED_LEVEL = 7,
        AUTOSCALE_LEVEL = 7,
        BRIEF_UPDATES_LEVEL = 7,
        BUDGETS_LEVEL = 7,
        DISKS_LEVEL = 7,
        ENDPOINTS_LEVEL = 7,
        ENTRY_BYTES_LEVEL = 7,
        IMAGE_UPDATES_LEVEL = 7,
        IO_LIMITS_LEVEL = 7,
        LOG_DRIVERS_LEVEL = 7,
        PLACEMENT_RULES_LEVEL = 7,
        PRIORITIES_LEVEL = 7,
        REBALANCING_LEVEL = 7,
        REGISTRY_LOGINS_LEVEL = 7,
        RENEWALS_LEVEL = 7,
        REPLACEMENT_LEVEL = 7,
        SCHEDULES_LEVEL = 7,
        STDIN_LEVEL = 7,
        VOLUME_PLUGINS_LEVEL = 7,
    }
}

/// The cluster object; there is exactly one, made at init.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Cluster {
    /// Its id; also the organisation in its nodes' certificates.
    pub id: ClusterId,
    /// Version of the state at its last change.
    pub version: u64,
    /// When it was made.
    pub created_at: Timestamp,
    /// When its settings last changed.
    pub updated_at: Timestamp,
    /// Its settings.
    pub spec: ClusterSpec,
    /// Its certificate authority.
    pub root_ca: RootCa,
    /// What is to take the authority's place, while that is under way.
    #[serde(default)]
    pub root_rotation: Option<RootRotation>,
    /// What lets nodes in.
    pub join_tokens: JoinTokens,
    /// What else lets nodes in, for a while or a number of times.
    #[serde(default)]
    pub grants: Vec<LimitedJoinToken>,
    /// What all managers understand: it rises with the oldest one's program, and none that understands less joins them.
    pub feature_level: u32,
    /// The VXLAN network identifier that was given out last. The next network has the next one, so that a node that was
    /// away for long, and still has containers of a removed network, is not in another one with them.
    #[serde(default)]
    pub last_vni: u32,
    /// Whom the consensus group does not listen to any more. One entry a node that was ever let go.
    #[serde(default)]
    pub let_go: BTreeMap<NodeId, RemovedMember>,
    /// Who may work with the cluster besides root on its managers.
    #[serde(default)]
    pub people: BTreeMap<PersonId, User>,
    /// What it remembers of its backups.
    #[serde(default)]
    pub backups: Backups,
    /// How often it was founded anew.
    #[serde(default)]
    pub generation: Generation,
    /// What managers are unlocked with.
    #[serde(default)]
    pub lock: Lock,
    /// Who asks registries for images, by their hosts. Nodes are told with the tasks that need it.
    #[serde(default)]
    pub registry_logins: BTreeMap<String, SharedLogin>,
    /// Since when tasks are moved because a person asked for it; `None` once there is nothing left to move.
    #[serde(default)]
    pub rebalancing_since: Option<Timestamp>,
    /// The state of data path encryption; `None` while it is off.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub encryption: Option<Encryption>,
    /// The DNS zones whose records it can change.
    #[serde(default, skip_serializing_if = "super::ClusterDns::is_default")]
    pub dns: super::ClusterDns,
    /// The time at which it reached [`ROUTE_OPTIONS_LEVEL`] while it translated Traefik's labels. Older services keep the
    /// translation of level 12 until they opt in, so that an upgrade publishes nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub basic_labels_until: Option<Timestamp>,
}

/// What of a node the consensus group does not listen to any more.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemovedMember {
    /// How often it had become a manager when the group last let it go; `None` if it never was a member.
    pub incarnation: Option<u32>,
    /// When it was last to be a manager no more; `None` if it always was to be one, and has only lost its log. Certificates by
    /// which it was a manager before then are void.
    pub at: Option<Timestamp>,
}

/// Former name of [`RemovedMember`].
#[deprecated(note = "renamed to `RemovedMember`")]
pub type LetGo = RemovedMember;

/// The cluster's settings.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterSpec {
    /// Ended tasks kept per slot.
    pub task_history_limit: u32,
    /// How often an agent tells that it is alive; it counts as down after three of these.
    pub heartbeat_period: Duration,
    /// How long a node's certificate is valid.
    pub cert_expiry: Duration,
    /// Log entries between two snapshots.
    pub snapshot_interval: u64,
    /// Where networks have their subnets from.
    #[serde(default)]
    pub address_pools: AddressPools,
    /// What services may ask for that confines their containers less. It is asked when a service is made or changed.
    #[serde(default)]
    pub allowed: BTreeSet<Permission>,
    /// How much is kept of who did what, in bytes. Each manager has it in memory and in its snapshots.
    #[serde(default = "audit_bytes")]
    pub audit_bytes: u64,
    /// How often backups are made; zero: never.
    #[serde(default = "backup_interval")]
    pub backup_interval: Duration,
    /// How many of them each manager keeps.
    #[serde(default = "backups_kept")]
    pub backups_kept: u32,
    /// Whether managers ask for a key after a restart.
    #[serde(default)]
    pub autolock: bool,
    /// Who signs certificates instead of the managers, in the order in which they are asked.
    #[serde(default)]
    pub external_cas: Vec<ExternalCa>,
    /// How long a manager is down before an eligible worker takes its place; zero: none does.
    #[serde(default)]
    pub replace_managers_after: Duration,
    /// How nodes are chosen for services that don't say.
    #[serde(default)]
    pub strategy: PlacementStrategy,
    /// Whether tasks are moved to nodes that have fewer, such as new ones.
    #[serde(default)]
    pub rebalance: Rebalance,
    /// Whether containers can connect to their own node's addresses. On in a new cluster, off in data stored without it.
    #[serde(default)]
    pub node_access: bool,
    /// Selects the nodes that run cluster builds. If empty, the manager that receives a request builds.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub build_constraints: Vec<Constraint>,
    /// Settings for routes.
    #[serde(default, skip_serializing_if = "EdgeSpec::is_default")]
    pub edge: EdgeSpec,
    /// Settings for container traffic between nodes.
    #[serde(default, skip_serializing_if = "DataPathSpec::is_default")]
    pub data_path: DataPathSpec,
    /// The limits of each node's log archive.
    #[serde(default, skip_serializing_if = "LogRetention::is_default")]
    pub log_retention: LogRetention,
}

fn audit_bytes() -> u64 {
    AUDIT_BYTES
}

fn backup_interval() -> Duration {
    BACKUP_INTERVAL
}

fn backups_kept() -> u32 {
    BACKUPS_KEPT
}

impl Default for ClusterSpec {
    fn default() -> Self {
        Self {
            task_history_limit: 5,
            // A node that lost power is replaced after 3 s, where Swarm's 5 s period takes 15 s.
            heartbeat_period: Duration::from_secs(1),
            cert_expiry: Duration::from_secs(90 * 24 * 3600),
            snapshot_interval: 10_000,
            address_pools: AddressPools::default(),
            allowed: BTreeSet::new(),
            audit_bytes: AUDIT_BYTES,
            backup_interval: BACKUP_INTERVAL,
            backups_kept: BACKUPS_KEPT,
            autolock: false,
            external_cas: Vec::new(),
            replace_managers_after: Duration::ZERO,
            strategy: PlacementStrategy::default(),
            rebalance: Rebalance::default(),
            node_access: true,
            build_constraints: Vec::new(),
            edge: EdgeSpec::default(),
            data_path: DataPathSpec::default(),
            log_retention: LogRetention::default(),
        }
    }
}

/// Error for enabling node access in a cluster whose feature level is too low to store it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("needs feature level {NODE_ACCESS_LEVEL}, but the cluster has level {0}: upgrade all managers first")]
pub struct NodeAccessUnsupported(pub u32);

/// Checks that a cluster at `feature_level` can store this value of [`ClusterSpec::node_access`].
pub fn check_node_access(enabled: bool, feature_level: u32) -> Result<(), NodeAccessUnsupported> {
    if enabled && feature_level < NODE_ACCESS_LEVEL {
        Err(NodeAccessUnsupported(feature_level))
    } else {
        Ok(())
    }
}

/// Error for setting build constraints in a cluster whose feature level is too low to store them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("needs feature level {BUILDS_LEVEL}, but the cluster has level {0}: upgrade all managers first")]
pub struct BuildConstraintsUnsupported(pub u32);

/// Checks that a cluster at `feature_level` can store `count` [`ClusterSpec::build_constraints`].
pub fn check_build_constraints(count: usize, feature_level: u32) -> Result<(), BuildConstraintsUnsupported> {
    if count > 0 && feature_level < BUILDS_LEVEL {
        Err(BuildConstraintsUnsupported(feature_level))
    } else {
        Ok(())
    }
}

/// Error for using routes or data path settings in a cluster whose feature level is too low to store them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("needs feature level {INGRESS_LEVEL}, but the cluster has level {0}: upgrade all managers first")]
pub struct IngressUnsupported(pub u32);

/// Checks that a cluster at `feature_level` can store the features of [`INGRESS_LEVEL`].
pub fn check_ingress_level(feature_level: u32) -> Result<(), IngressUnsupported> {
    if feature_level < INGRESS_LEVEL { Err(IngressUnsupported(feature_level)) } else { Ok(()) }
}

/// The certificate authority that signs the nodes' certificates.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RootCa {
    /// Its certificate.
    pub cert_pem: String,
    /// Its private key. Only managers hold it; empty if nobody but external authorities sign with it.
    pub key_pem: String,
}

impl fmt::Debug for RootCa {
    /// Leaves the key out, so that it can't get into a log.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RootCa").field("cert_pem", &self.cert_pem).finish_non_exhaustive()
    }
}

/// The secret parts of the join tokens, one for each role.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct JoinTokens {
    /// Lets a worker in.
    pub worker: String,
    /// Lets a manager in.
    pub manager: String,
}

impl fmt::Debug for JoinTokens {
    /// Leaves the secrets out, so that they can't get into a log.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("JoinTokens").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn build_constraints_cannot_be_set_below_their_feature_level() {
        assert_eq!(check_build_constraints(1, 10), Ok(()));
        assert_eq!(check_build_constraints(0, 9), Ok(()));
        assert_eq!(check_build_constraints(1, 9), Err(BuildConstraintsUnsupported(9)));
    }

    #[test]
    fn node_access_cannot_be_enabled_below_its_feature_level() {
        assert_eq!(check_node_access(true, 8), Ok(()));
        assert_eq!(check_node_access(false, 7), Ok(()));
        assert_eq!(
            check_node_access(true, 7).unwrap_err().to_string(),
            "needs feature level 8, but the cluster has level 7: upgrade all managers first"
        );
    }
}
