//! The kinds of actions, and their texts.

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Scale,
    Restart,
    RollBack,
    RollBackStack,
    SyncStack,
    ConfirmRun,
    UnfollowStack,
    Promote,
    Resume,
    StartJob,
    SnapshotStack,
    RestoreStack,
    UndoRestore,
    RestoreVolume,
    Schedule,
    Drain,
    Activate,
    Reboot,
    RemoveService,
    RemoveStack,
    RemoveNode,
    RemoveNetwork,
    RemoveSecret,
    RemoveConfig,
    RemoveImage,
    RemoveUser,
}

pub struct Entry {
    pub kind: Kind,
    /// The name in URLs.
    pub slug: &'static str,
    pub label: &'static str,
    /// The CLI's arguments before the value and the target.
    pub command: &'static str,
    pub effect: &'static str,
    pub is_destructive: bool,
}

impl Kind {
    pub(super) fn parse(slug: &str) -> Option<Self> {
        ENTRIES.iter().find(|entry| entry.slug == slug).map(|entry| entry.kind)
    }

    pub(super) fn entry(self) -> &'static Entry {
        ENTRIES.iter().find(|entry| entry.kind == self).expect("every kind has an entry")
    }
}

pub const ENTRIES: &[Entry] = &[
    Entry {
        kind: Kind::Scale,
        slug: "scale",
        label: "Scale",
        command: "service scale",
        effect: "Starts or stops tasks until the service has this many.",
        is_destructive: false,
    },
    Entry {
        kind: Kind::Restart,
        slug: "restart",
        label: "Restart",
        command: "service update --force",
        effect: "Replaces all tasks in a rolling update.",
        is_destructive: false,
    },
    Entry {
        kind: Kind::RollBack,
        slug: "rollback",
        label: "Roll back",
        command: "service rollback",
        effect: "Restores the earlier spec in a rolling update.",
        is_destructive: false,
    },
    Entry {
        kind: Kind::RollBackStack,
        slug: "rollback-stack",
        label: "Roll back",
        command: "stack rollback",
        effect: "Restores the services of that release, and removes those that were added since. No step runs again, \
                 and no data in volumes changes: migrations are not undone.",
        is_destructive: false,
    },
    Entry {
        kind: Kind::SyncStack,
        slug: "sync-stack",
        label: "Sync",
        command: "stack sync",
        effect: "Deploys the head of the repository, also over changes by hand, updates images whose tags have moved, and \
                 resumes following.",
        is_destructive: false,
    },
    Entry {
        kind: Kind::ConfirmRun,
        slug: "confirm-run",
        label: "Confirm",
        command: "stack sync --yes",
        effect: "Deploys this run's commit, and accepts what its output asks. A newer commit asks again.",
        is_destructive: true,
    },
    Entry {
        kind: Kind::UnfollowStack,
        slug: "unfollow-stack",
        label: "Unfollow",
        command: "stack unfollow",
        effect: "Stops deploying new commits, and deletes the credentials and the webhook. Services and variables stay.",
        is_destructive: true,
    },
    Entry {
        kind: Kind::Promote,
        slug: "promote",
        label: "Promote",
        command: "service promote",
        effect: "Updates the remaining tasks to the spec of the canaries.",
        is_destructive: false,
    },
    Entry {
        kind: Kind::Resume,
        slug: "resume",
        label: "Resume",
        command: "service rollout resume",
        effect: "Continues the paused rollout.",
        is_destructive: false,
    },
    Entry {
        kind: Kind::StartJob,
        slug: "start-job",
        label: "Run now",
        command: "job start",
        effect: "Starts a run of the job.",
        is_destructive: false,
    },
    Entry {
        kind: Kind::SnapshotStack,
        slug: "snapshot-stack",
        label: "Take snapshot",
        command: "stack snapshot",
        effect: "Stores all volumes of the stack at one instant. The services that write to them pause briefly.",
        is_destructive: false,
    },
    Entry {
        kind: Kind::RestoreStack,
        slug: "restore-stack",
        label: "Restore",
        command: "stack restore --snapshot",
        effect: "Stops the services that use the stack's volumes, and switches all of those to the snapshot. The \
                 current data is kept, so this can be undone.",
        is_destructive: true,
    },
    Entry {
        kind: Kind::UndoRestore,
        slug: "undo-restore",
        label: "Undo restore",
        command: "stack restore --undo",
        effect: "Stops the services that use the stack's volumes, and returns to the data that the last restore \
                 replaced. The current data is kept.",
        is_destructive: true,
    },
    Entry {
        kind: Kind::RestoreVolume,
        slug: "restore-volume",
        label: "Restore on another node",
        command: "volume restore --any-node --from",
        effect: "Restores the newest snapshot of this volume, and of those that are mounted with it, on a node that fits \
                 their services. Later writes are not in it: if the old node returns, it keeps them in a separate volume.",
        is_destructive: true,
    },
    Entry {
        kind: Kind::Schedule,
        slug: "schedule",
        label: "Schedule",
        command: "volume update --backup",
        effect: "Takes snapshots of the volume on a schedule. Volumes of a stack with the same schedule are taken at one \
                 instant.",
        is_destructive: false,
    },
    Entry {
        kind: Kind::Drain,
        slug: "drain",
        label: "Drain",
        command: "node update --availability drain",
        effect: "Stops the node's tasks, and reschedules them on other nodes where possible.",
        is_destructive: true,
    },
    Entry {
        kind: Kind::Activate,
        slug: "activate",
        label: "Activate",
        command: "node update --availability active",
        effect: "Lets the scheduler place tasks on the node again.",
        is_destructive: false,
    },
    Entry {
        kind: Kind::Reboot,
        slug: "reboot",
        label: "Reboot",
        command: "node reboot",
        effect: "Hands over what can move, reboots the server, and waits until it is healthy.",
        is_destructive: true,
    },
    Entry {
        kind: Kind::RemoveService,
        slug: "remove-service",
        label: "Remove",
        command: "service rm",
        effect: "Stops all tasks, and deletes the service and its history. This cannot be undone.",
        is_destructive: true,
    },
    Entry {
        kind: Kind::RemoveStack,
        slug: "remove-stack",
        label: "Remove",
        command: "stack rm",
        effect: "Deletes the stack's services, networks, secrets, configs and source. Its volumes and variables stay. This cannot be undone.",
        is_destructive: true,
    },
    Entry {
        kind: Kind::RemoveNode,
        slug: "remove-node",
        label: "Remove",
        command: "node rm",
        effect: "Removes the node from the cluster. To return, it has to join again.",
        is_destructive: true,
    },
    Entry {
        kind: Kind::RemoveNetwork,
        slug: "remove-network",
        label: "Remove",
        command: "network rm",
        effect: "Deletes the network. This cannot be undone.",
        is_destructive: true,
    },
    Entry {
        kind: Kind::RemoveSecret,
        slug: "remove-secret",
        label: "Remove",
        command: "secret rm",
        effect: "Deletes the secret and its content. This cannot be undone.",
        is_destructive: true,
    },
    Entry {
        kind: Kind::RemoveConfig,
        slug: "remove-config",
        label: "Remove",
        command: "config rm",
        effect: "Deletes the config and its content. This cannot be undone.",
        is_destructive: true,
    },
    Entry {
        kind: Kind::RemoveImage,
        slug: "remove-image",
        label: "Remove",
        command: "image rm --cluster",
        effect: "Deletes the image from the cluster's store. This cannot be undone.",
        is_destructive: true,
    },
    Entry {
        kind: Kind::RemoveUser,
        slug: "remove-user",
        label: "Remove",
        command: "user rm",
        effect: "Revokes the user's token, certificates and sessions. This cannot be undone.",
        is_destructive: true,
    },
];
