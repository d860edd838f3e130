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

/// How much is kept of who did what, in bytes, if nothing else is asked for: some 5,000 changes.
pub const AUDIT_BYTES: u64 = 1 << 20;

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
    /// Unused. Versions 0.3 and 0.4 stored the time before which services had fewer Traefik labels translated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub basic_labels_until: Option<Timestamp>,
    /// The current or last round of reboots. Needs feature level 15.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reboots: Option<super::reboots::RebootRound>,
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
    /// The starts of the windows in which nodes that ask for it are rebooted. Needs feature level 15.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reboot_window: Option<super::CronExpression>,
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
            reboot_window: None,
        }
    }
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
