//! The rules for the `Backups` check, which the volume lists share.

use crate::{
    causes::LostNodes,
    problem::{Check, Harm, Object, Problem},
    wording::counted,
};
use docker_core::times::{self, rfc3339};
use proto::{
    byte_size::docker_decimal,
    model::{BackupPolicy, host_path::is_host_path},
    shell::quote_if_needed,
    wire::{BackupMode, ListVolumeBackupsResponse, Node, VolumeBackupStatus},
};
use serde::Serialize;
use std::fmt;

/// A problem with a volume's backups, or one that they can solve.
#[derive(Debug, Clone)]
pub struct BackupProblem {
    /// The cause, with the age of the last good snapshot.
    pub reason: String,
    /// The command that solves it.
    pub command: Option<String>,
}

impl fmt::Display for BackupProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.reason)?;
        self.command.iter().try_for_each(|command| write!(f, "; run '{command}'"))
    }
}

/// The size and the last good snapshot of a volume.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Volume {
    name: String,
    node: String,
    size: Option<u64>,
    last_backup: Option<String>,
    unprotected: bool,
    /// The same as text.
    #[serde(skip)]
    pub line: String,
}

/// Returns the volumes that have or need backups.
fn relevant(listed: &ListVolumeBackupsResponse) -> impl Iterator<Item = &VolumeBackupStatus> {
    let existing = listed.volumes.iter().filter(|volume| !volume.is_removed);
    existing.filter(|volume| {
        let is_scheduled = volume.policy.as_ref().is_some_and(|policy| policy.cron != "off");
        is_scheduled || volume.is_unprotected || !volume.snapshots.is_empty()
    })
}

/// Describes the volumes that have or need backups, starting with the least recently backed up.
pub(crate) fn volumes(listed: &ListVolumeBackupsResponse) -> Vec<Volume> {
    let taken_at = |volume: &VolumeBackupStatus| volume.snapshots.first().map(|it| it.created_at);
    let mut volumes: Vec<_> = relevant(listed).collect();
    volumes.sort_by_key(|&volume| taken_at(volume));
    let describe = |volume: &VolumeBackupStatus| {
        let size = volume.size_bytes.map(|bytes| docker_decimal(bytes) + ", ").unwrap_or_default();
        Volume {
            name: volume.name.clone(),
            node: volume.hostname.clone(),
            size: volume.size_bytes,
            last_backup: taken_at(volume).map(rfc3339),
            unprotected: volume.is_unprotected,
            line: format!(
                "{} on {}: {size}{}",
                volume.name,
                volume.hostname,
                last_snapshot(volume, listed.now)
            ),
        }
    };
    volumes.into_iter().map(describe).collect()
}

/// Checks the backups. Returns `None` if the cluster has neither data nor a bucket.
pub(crate) fn check(
    listed: &ListVolumeBackupsResponse,
    nodes: &[Node],
    lost: &LostNodes<'_>,
) -> Option<Check> {
    let mut problems = Vec::new();
    for volume in &listed.volumes {
        let is_lost = nodes.iter().all(|node| node.id != volume.node_id);
        let Some(BackupProblem { reason, command }) = backup_problem(listed, volume, is_lost) else {
            continue;
        };
        let object = Object::new("volume", &volume.name, &volume.stack, "volumes");
        let harm = if needs_restore(volume) { Harm::Data } else { Harm::Risk };
        let problem = match command {
            Some(command) => object.problem(harm, reason, &command).advise_command(),
            None => object.problem(
                harm,
                reason,
                &format!("shoal volume snapshot ls {}", quote_if_needed(&volume.name)),
            ),
        };
        // The leader makes a missing copy by itself. If that fails or takes too long, the volume has an error or is late.
        let is_copying = harm == Harm::Risk && volume.error.is_empty() && !volume.is_late;
        let restore_from =
            if awaits_restore(listed, volume) { volume.node_id.clone() } else { String::new() };
        problems.push(Problem {
            restore_from,
            ..problem.caused_by(lost.of_backup(volume)).alerts_if(!is_copying)
        });
    }
    for VolumeBackupStatus { name, hostname, stack, .. } in &listed.left_behind {
        let copy = format!("--node {} {}", quote_if_needed(hostname), quote_if_needed(name));
        let reason = format!(
            "its task runs without the data on node {hostname}; to return to it, scale the service to 0 and run \
             'shoal volume adopt {copy}'; to discard it, run 'shoal volume rm {copy}'"
        );
        problems.push(Object::new("volume", name, stack, "volumes").problem(Harm::Data, reason, ""));
    }
    let cluster = Object::new("backup", "cluster", "", "volumes");
    if listed.is_standby {
        let (reason, command) =
            ("in standby after a restore, so no backups are scheduled", "shoal swarm backup resume");
        let problem =
            cluster.problem(Harm::Risk, format!("{reason}; unless this is a drill, run '{command}'"), "");
        problems.push(problem.alerts_if(false));
    } else if !listed.cluster_backup_error.is_empty() {
        let reason = format!("cannot copy its state to the bucket: {}", listed.cluster_backup_error);
        problems.push(cluster.problem(Harm::Risk, reason, "shoal swarm backup target show"));
    }
    if let Some(holder) = listed.state_holder.as_ref().filter(|it| !it.error.is_empty()) {
        let reason = format!("cannot copy its state to node {}: {}", holder.hostname, holder.error);
        problems.push(cluster.problem(Harm::Risk, reason, "shoal swarm backup holder show"));
    }
    let has_data = relevant(listed).next().is_some() || listed.writable_binds > 0;
    (has_data || !listed.target_url.is_empty() || !problems.is_empty())
        .then(|| Check { notices: notices(listed), ..Check::new(summary(listed, nodes), problems) })
}

/// Names the data that the loss of one disk would destroy, with the cause and the command.
fn notices(listed: &ListVolumeBackupsResponse) -> Vec<String> {
    let (mut notices, mut local) = (Vec::new(), Vec::new());
    for volume in relevant(listed) {
        let (name, quoted) = (&volume.name, quote_if_needed(&volume.name));
        match volume.snapshots.first() {
            _ if volume.is_unprotected => notices.push(format!(
                "{name} has no backup policy; run 'shoal volume update --backup @hourly {quoted}'"
            )),
            None if volume.error.is_empty() => notices.push(format!(
                "{name} has no snapshot yet; wait, or run 'shoal volume snapshot create {quoted}'"
            )),
            Some(it)
                if !it.is_in_bucket && !volume.has_standby && it.holders == [volume.hostname.as_str()] =>
            {
                local.push(name.as_str())
            }
            _ => {}
        }
    }
    if let Some(first) = local.first() {
        let more = if local.len() > 1 { format!(" and {} more", local.len() - 1) } else { String::new() };
        notices.insert(0, format!("the snapshots of {first}{more} are on the same server as the data; run 'shoal node add' or 'shoal swarm backup target set'"));
    }
    if listed.has_single_key {
        notices.insert(0, "only the manager's disk has the backup key; store the output of 'shoal swarm backup key' elsewhere".to_owned());
    }
    notices
}

fn summary(listed: &ListVolumeBackupsResponse, nodes: &[Node]) -> String {
    let backed_up = relevant(listed).filter(|volume| !volume.snapshots.is_empty()).count();
    let mut summary = format!("{backed_up} of {} volumes backed up", relevant(listed).count());
    let volumes =
        relevant(listed).filter(|volume| volume.is_unprotected && !is_host_path(&volume.name)).count();
    let unprotected: Vec<String> = [(volumes, "volume"), (listed.writable_binds as usize, "host path")]
        .into_iter()
        .filter(|(count, _)| *count > 0)
        .map(|(count, noun)| counted(count, noun))
        .collect();
    if !unprotected.is_empty() {
        summary += &format!("; {} unprotected", unprotected.join(" and "));
    }
    if let Some(volume) = relevant(listed).find(|volume| has_short_keep(volume)) {
        summary += &format!(
            "; no snapshot of {} expires until its `keep` covers the schedule's interval",
            volume.name
        );
    }
    match listed.cluster_backup_at {
        _ if listed.target_url.is_empty()
            && let Some(holder) = listed.state_holder.as_ref().filter(|it| it.copied_at.is_some()) =>
        {
            format!("{summary}; no bucket; {} holds the cluster state", holder.hostname)
        }
        _ if listed.target_url.is_empty()
            && nodes.iter().filter(|node| node.manager.is_some()).count() == 1 =>
        {
            format!("{summary}; no bucket, so only one manager has the cluster state")
        }
        _ if listed.target_url.is_empty() => format!("{summary}; no bucket"),
        Some(at) => format!("{summary}; cluster state copied {}", times::ago(at, listed.now).to_lowercase()),
        None => format!("{summary}; cluster state not copied yet"),
    }
}

fn has_short_keep(volume: &VolumeBackupStatus) -> bool {
    let policy = volume.policy.clone().and_then(|policy| BackupPolicy::try_from(policy).ok());
    policy.is_some_and(|policy| policy.check_keep().is_err())
}

/// A restore would discard the newer writes on a standby, so the `Replication` check reports those volumes.
fn needs_restore(volume: &VolumeBackupStatus) -> bool {
    volume.is_unreachable && !volume.services.is_empty() && !volume.has_standby
}

/// Returns whether a volume's services wait for its node, and a restore could start them on another now.
pub fn awaits_restore(listed: &ListVolumeBackupsResponse, volume: &VolumeBackupStatus) -> bool {
    needs_restore(volume)
        && !listed.holds_services
        && volume.snapshots.first().is_some_and(|it| it.mode() != BackupMode::Dump)
        && listed
            .operations
            .iter()
            .all(|it| it.is_finished || it.kind != "restore" || !it.volumes.contains(&volume.name))
}

/// Returns the most urgent problem of a volume. `is_lost` is whether its node was removed.
pub fn backup_problem(
    listed: &ListVolumeBackupsResponse,
    volume: &VolumeBackupStatus,
    is_lost: bool,
) -> Option<BackupProblem> {
    let (node, last) = (&volume.hostname, last_snapshot(volume, listed.now));
    let is_ambiguous = listed.volumes.iter().filter(|other| other.name == volume.name).count() > 1;
    let select = |flag: &str| {
        let node = if is_ambiguous { format!("{flag} {} ", quote_if_needed(node)) } else { String::new() };
        format!("{node}{}", quote_if_needed(&volume.name))
    };
    let running = listed.operations.iter().find(|it| !it.is_finished && it.volumes.contains(&volume.name));
    let (reason, command) = match volume.snapshots.first() {
        Some(_) if needs_restore(volume) && listed.holds_services => {
            let command = "shoal swarm backup resume --services".to_owned();
            (format!("its restore is on hold; {last}"), Some(command))
        }
        Some(snapshot) if needs_restore(volume) => {
            let options = match snapshot.mode() {
                BackupMode::Dump => "-o FILE ",
                _ if is_lost => "",
                _ => "--node NODE ",
            };
            let state = if is_lost { "was removed" } else { "is down" };
            let command = format!("shoal volume restore {options}{}", select("--from"));
            (format!("its node {node} {state}; {last}"), Some(command))
        }
        _ if !volume.error.is_empty() => (format!("backup failed ({last}): {}", volume.error), None),
        _ if volume.is_late
            && let Some(running) = running =>
        {
            let since = times::ago(running.started_at, listed.now).to_lowercase();
            (
                format!(
                    "backup is late, and waits for a {} that started {since} ({}); {last}",
                    running.kind, running.step
                ),
                None,
            )
        }
        _ if volume.is_late => {
            let command = format!("shoal volume snapshot create {}", select("--node"));
            (
                format!("backup is late on a node or in the bucket; {last}"),
                (!volume.is_unreachable).then_some(command),
            )
        }
        _ if !volume.missing_copy.is_empty() => (volume.missing_copy.clone(), None),
        _ => return None,
    };
    Some(BackupProblem { reason, command })
}

fn last_snapshot(volume: &VolumeBackupStatus, now_ms: i64) -> String {
    match volume.snapshots.first() {
        Some(snapshot) => format!("last snapshot {}", times::ago(snapshot.created_at, now_ms).to_lowercase()),
        None => "no snapshot".to_owned(),
    }
}
