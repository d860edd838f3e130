//! Why a request or a transition is rejected.

use super::{plan::NAME_BYTES_MAX, stacks::STACK_VOLUMES_MAX};
use crate::queries::{backups::Busy, find::FindError};
use proto::model::{Name, volume_backup::BackupPolicyError};

/// Why a request or a transition is rejected. The fields are the names that the message shows.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[allow(missing_docs)] // Each variant's message documents it.
pub enum BackupError {
    #[error("{0}")]
    Invalid(&'static str),
    #[error(
        "invalid volume name {0:?}: use at most {NAME_BYTES_MAX} letters, digits, `_`, `.` and `-`, or a host path as `shoal volume ls --cluster` lists it"
    )]
    InvalidName(String),
    #[error(transparent)]
    Policy(#[from] BackupPolicyError),
    #[error("cannot set {subject}: {cause}")]
    InvalidPolicy { subject: String, cause: BackupPolicyError },
    #[error(transparent)]
    Node(#[from] FindError),
    #[error(transparent)]
    Busy(#[from] Busy),
    #[error(
        "not all data of the stack is covered: {0}; to go on without it, pass --partial to `shoal stack snapshot` or `shoal stack restore`"
    )]
    Partial(String),
    #[error(
        "the holder {0} is down, and cannot erase the backup key: start it, or if it is lost, run `shoal node rm {0}`"
    )]
    HolderDown(String),
    #[error("volume {0} is outside your stacks")]
    Denied(String),
    #[error("{0} is a directory of the host: ask an admin to do this")]
    HostDenied(String),
    #[error("host path {path} is part of {root}, which its stack also writes to: use that name")]
    Nested { path: String, root: String },
    #[error(
        "service {service} reads {path} through {parent}, which would stay behind: mount the parent writable, so that both move, or mount its parts separately"
    )]
    SeenThroughParent { service: Name, path: String, parent: String },
    #[error("only an admin may set the cluster's default backup policy")]
    DefaultDenied,
    #[error("volume {0} was not found: list the volumes with `shoal volume ls --cluster`")]
    NoVolume(String),
    #[error("volume {0} has no snapshot: list the snapshots with `shoal volume snapshot ls`")]
    NoSnapshots(String),
    #[error(
        "snapshot {id} of volume {volume} was not found: list them with `shoal volume snapshot ls {volume}`"
    )]
    NoSnapshot { volume: String, id: String },
    #[error("volume operation {0} was not found: only recent ones are kept")]
    NoOperation(String),
    #[error("several snapshots start with {0}: use the full ID")]
    AmbiguousSnapshot(String),
    #[error(
        "volume {volume} has copies on nodes {nodes}: select one with --node, or with --from for a restore or move"
    )]
    AmbiguousVolume { volume: String, nodes: String },
    #[error("volume {0} is not stored on a node's disk: use the tools of its driver or file server")]
    External(String),
    #[error(
        "volume {volume} on node {node} was given up: make it current with `shoal volume adopt`, or export it"
    )]
    Abandoned { volume: String, node: String },
    #[error(
        "volume {volume} is in use on node {node}, where it has other snapshots or another owner: restore those, or use --as; for a global service, pass --node"
    )]
    Superseded { volume: String, node: String },
    #[error(
        "the backup policy of volume {volume} is set by stack {stack}: remove x-backup from one of the two stacks"
    )]
    PolicyTaken { volume: String, stack: String },
    #[error("volume {0} already exists: choose another name, or remove it")]
    NameTaken(String),
    #[error(
        "the snapshots of a removed volume reserve the name {0}: pass their owner with --stack, or remove them with `shoal volume snapshot rm --all {0}`"
    )]
    NameReserved(String),
    #[error(
        "volume {0} has no restore to undo: its node has no `.replaced-TIME` copy of it; see `shoal volume ls --cluster`"
    )]
    NothingReplaced(String),
    /// No node has a retired copy of the volume.
    #[error(
        "no retired copy of {0} was found: see `shoal volume ls --retired`, or restore a snapshot with `shoal volume restore`"
    )]
    NothingRetired(String),
    #[error(
        "service {service} mounts volume {volume}, which has the replaced data: remove that mount, and retry"
    )]
    ReplacedInUse { volume: String, service: String },
    #[error(
        "volume {volume} on node {node} holds other data that is in use or has another owner: choose another node, or restore with --as"
    )]
    Occupied { volume: String, node: String },
    #[error("volume {volume} is already on node {node}")]
    AlreadyThere { volume: String, node: String },
    #[error(
        "node {0} is down or was removed: retry when it is ready, or restore a snapshot with `shoal volume restore --node NODE`"
    )]
    NodeDown(String),
    #[error("no other node can take volume {0}: add or activate one")]
    NoTarget(String),
    #[error("service {service} cannot run on node {node}: {why}")]
    Unfit { service: Name, node: String, why: String },
    #[error(
        "service {service} needs host path {path}, which does not move to node {node} unasked: if the service writes to it, move or restore it by that name; or provide it there, and set x-anywhere on the mount"
    )]
    HostPath { service: Name, path: String, node: String },
    #[error(
        "volume {volume} cannot change nodes: service {service} is global, or its mount is not bound to one copy; use `shoal volume export` and `import`"
    )]
    PerNode { volume: String, service: Name },
    #[error(
        "volume {volume} is mounted together with {other}, which would stay behind: move both with `shoal volume move`"
    )]
    Apart { volume: String, other: String },
    #[error(
        "volume {volume} is mounted together with {other}, which has no usable snapshot: import and adopt a copy of {other}, or \
         remove node {node} and give it up with `shoal volume rm --force --node {node} {other}`; then retry"
    )]
    Incomplete { volume: String, other: String, node: String },
    #[error(
        "snapshot {id} of volume {volume} is a dump: read it with `shoal volume restore --snapshot {id} -o FILE {volume}`"
    )]
    Dump { volume: String, id: String },
    #[error(
        "snapshot {id} of volume {volume} is only on nodes that are down: start one, or choose another snapshot"
    )]
    Unreachable { volume: String, id: String },
    #[error(
        "the snapshots of volume {volume} in {location} are unavailable: start or remove the node, or end the standby with `shoal swarm backup resume`"
    )]
    Unavailable { volume: String, location: String },
    #[error("volume {0} has too many snapshots: remove some with `shoal volume snapshot rm`")]
    TooManySnapshots(String),
    #[error(
        "no running task of the volume's stack can run the backup commands of volume {0}: start its service, or correct `service` in the policy"
    )]
    NoCommandTask(String),
    #[error(
        "several services write to volume {0}: set `service` in its backup policy to the one that runs the commands"
    )]
    SeveralWriters(String),
    #[error("stack {0} is outside your stacks")]
    StackDenied(String),
    #[error("stack {0} was not found: list the stacks with `shoal stack ls`, or deploy it first")]
    NoStack(String),
    #[error("stack {0} has no volume to take a snapshot of: see `shoal volume ls --cluster`")]
    NoStackVolumes(String),
    #[error(
        "stack {0} has more than {STACK_VOLUMES_MAX} volumes: give those that it can do without the backup policy `off`"
    )]
    TooManyVolumes(String),
    #[error("stack {0} has no such snapshot: list them with `shoal stack snapshots {0}`")]
    NoStackSnapshot(String),
    #[error(
        "the last snapshot of all volumes of stack {stack} is {gap} older than the last of volume {volume}: use --snapshot \
         {shared} for one instant, or --snapshot {newest} for the closest of each volume"
    )]
    StaleInstant { stack: String, volume: String, gap: String, shared: String, newest: String },
    #[error(
        "snapshot {id} of volume {volume} is a dump, which only its database can load: read it with `shoal volume restore \
         --snapshot {id} -o FILE {volume}`, and restore the other volumes with `shoal volume restore`"
    )]
    StackDump { volume: String, id: String },
    #[error("stack {0} has no restore to undo: none of its volumes has a `.replaced-TIME` copy on its node")]
    NoStackUndo(String),
    #[error(
        "the last restore of stack {0} took over from an incomplete one, so the data that it replaced is from two instants: restore a snapshot instead"
    )]
    MixedUndo(String),
    #[error(
        "volume {volume} has no snapshot left from the time of snapshot {id}: choose a later one, or restore the other volumes with `shoal volume restore`"
    )]
    InstantLost { volume: String, id: String },
    #[error("none of the stack's data can be in a snapshot: {0}")]
    AllLeftOut(String),
    #[error(
        "stacks {from} and {stack} both mount volume {volume}, so a clone would change {from}: give {stack} its own"
    )]
    SharedVolume { volume: String, from: String, stack: String },
    #[error(
        "no volume of stack {stack} has the key or the mount of a volume of stack {from}: deploy both from the same Compose file"
    )]
    NothingToClone { from: String, stack: String },
    #[error("volume {0} does not exist yet: start its service once, and retry")]
    NotCreated(String),
    #[error(
        "the node of volume {0} was removed during the switch, and only the other volumes were restored: restore the stack again"
    )]
    RemovedInSwitch(String),
    #[error("job {0} is running on the volume: retry when it has finished")]
    JobRunning(Name),
    #[error("the tasks that mount volume {0} have not stopped: check them with `shoal service ps`")]
    NotStopped(String),
    #[error("the operation timed out on node {0}: check that node's log, and retry")]
    TimedOut(String),
    #[error("the operation is switching to the new data, and can no longer be canceled")]
    Switching,
    #[error("the operation has finished, or is in another phase")]
    WrongPhase,
    #[error("a failover needs three managers, and the cluster has {0}: add more with `shoal node promote`")]
    TooFewManagers(usize),
    #[error("only an admin may set the cluster's default for volume replication")]
    ReplicationDenied,
    #[error(
        "the replication of volume {volume} is set by stack {stack}: remove x-replication from one of the two stacks"
    )]
    ReplicationTaken { volume: String, stack: String },
    #[error("node {node} cannot store a replicated volume: {cause}")]
    NoDrbd { node: String, cause: String },
    #[error(
        "volume {volume} cannot fail over with service {service}: it needs a service that is not global, constraints that two nodes meet, and a mount without x-anywhere or a name that depends on the node or task"
    )]
    NoFailover { volume: String, service: Name },
    #[error(
        "volume {on} is mounted together with {off}, and cannot fail over without it: replicate both, set one to follow the default, or set x-anywhere on the mount of {off}"
    )]
    MixedReplication { on: String, off: String },
    #[error(
        "host directory {0} must fail over too, but is outside the project: move it into a replicated volume with `shoal volume update --replication on {0}`, or set x-anywhere on its mount"
    )]
    UnreplicatedDirectory(String),
    #[error("node {node} has its own volume {volume}: give each replica its own volume name, or add a node")]
    StandbyOccupied { volume: String, node: String },
    #[error(
        "cannot convert replicated volume {volume} back for this operation: {cause}; fix that, or restore it to another node with `shoal volume restore --node NODE`"
    )]
    StillReplicated { volume: String, cause: String },
}

/// The class of a [`BackupError`], which selects its status code.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ErrorKind {
    /// The request is malformed.
    Invalid,
    /// It names something that does not exist.
    NotFound,
    /// The user may not make it.
    Denied,
    /// The state does not allow it now.
    Precondition,
}

impl BackupError {
    /// Returns its class.
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::NoVolume(_)
            | Self::NoSnapshots(_)
            | Self::NoSnapshot { .. }
            | Self::NoOperation(_)
            | Self::NoStack(_)
            | Self::NoStackVolumes(_)
            | Self::NoStackSnapshot(_)
            | Self::Node(FindError::NotFound { .. }) => ErrorKind::NotFound,
            Self::Invalid(_)
            | Self::InvalidName(_)
            | Self::Policy(_)
            | Self::InvalidPolicy { .. }
            | Self::Node(_)
            | Self::AmbiguousSnapshot(_) => ErrorKind::Invalid,
            Self::Denied(_)
            | Self::StackDenied(_)
            | Self::HostDenied(_)
            | Self::DefaultDenied
            | Self::ReplicationDenied => ErrorKind::Denied,
            _ => ErrorKind::Precondition,
        }
    }
}
