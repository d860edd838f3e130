//! The `swarm backup` commands that use the bucket.

use super::{Session, backup::BackupFault};
use crate::{
    args::{
        service::WaitArgs,
        swarm::backup::{BucketArgs, ResumeArgs, TargetCommand},
    },
    client::Client,
    commands::{project_delivery, retry::is_lost, service::converge},
    error::CliError,
    output::{progress::Goal, times, volume_operations::snapshot_with_age},
    terminal,
};
use proto::{
    model::Problems,
    wire::{
        BackupTarget, GetRecoveryRequest, GetRecoveryResponse, GetServiceRequest, ListVolumeBackupsRequest,
        ListVolumeBackupsResponse, RestoreFromBucketRequest, ResumeBackupsRequest, SetBackupTargetRequest,
    },
};
use std::time::Duration;
use tokio::time::{sleep, timeout};
use tonic::{Code, Status};

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// How many polls in a row may fail, as during an election.
const LOST_POLLS_MAX: u32 = 80;
/// Limits the wait for services, which may never fit on fewer nodes than they had.
const SERVICES_TIMEOUT: Duration = Duration::from_secs(300);
const STANDBY: &str = "The cluster is in standby: the bucket is read-only, and scheduled snapshots, scheduled jobs and \
                       ACME requests are off. If it replaces the original cluster, run 'shoal swarm backup resume'.";
const HELD: &str =
    "Tasks and volumes are on hold: add nodes, then run 'shoal swarm backup resume --services'.";

/// Runs `swarm backup target`.
pub(super) async fn target(session: &Session, command: TargetCommand) -> Result<(), CliError> {
    let target = match command {
        TargetCommand::Set(args) => Some(BackupTarget {
            verify_limit_bytes: args.verify_limit,
            ..read_target(args.url, args.bucket)?
        }),
        TargetCommand::Rm => None,
        TargetCommand::Show => return show(session).await,
    };
    let client = session.client().await?;
    let before = list(&client).await.map_err(CliError::cluster)?;
    let url = target.as_ref().map(|target| target.url.clone());
    let all = ListVolumeBackupsRequest { all_snapshots: true, ..Default::default() };
    let all = client.volume_backups().list_volume_backups(all).await.map_err(CliError::cluster)?.into_inner();
    client
        .volume_backups()
        .set_backup_target(SetBackupTargetRequest { target })
        .await
        .map_err(CliError::cluster)?;
    if let Some(warning) = left_behind(&all).filter(|_| url.as_ref() != Some(&before.target_url)) {
        session.printer.warning(&warning);
    }
    if url.is_some() && !before.is_standby {
        wait_for_copy(&client, before.now).await?;
        session.printer.note(
            "shoal: a restore needs the key from 'shoal swarm backup key': store it outside the cluster",
        );
    }
    Ok(session.printer.line(&url.unwrap_or(before.target_url))?)
}

/// Names the volumes with snapshots that only the current bucket has, which the cluster forgets with it.
fn left_behind(listed: &ListVolumeBackupsResponse) -> Option<String> {
    let volumes = listed.volumes.iter().filter(|it| it.snapshots.iter().any(|it| it.holders.is_empty()));
    let names = Vec::from_iter(volumes.map(|it| it.name.as_str())).join(", ");
    (!names.is_empty()).then(|| format!(
        "some snapshots of {names} are only in {}, and are no longer listed: keep that bucket, from which restic can restore them",
        listed.target_url
    ))
}

async fn show(session: &Session) -> Result<(), CliError> {
    let status = list(&session.client().await?).await.map_err(CliError::cluster)?;
    let status = Some(status).filter(|status| !status.target_url.is_empty()).ok_or(BackupFault::NoBucket)?;
    let access = if status.is_standby { "read-only (standby)" } else { "read-write" };
    let copied = status.cluster_backup_at.map_or_else(|| "never".to_owned(), times::go_text);
    session
        .printer
        .line(&format!("URL: {}\nAccess: {access}\nCluster state copied: {copied}", status.target_url))?;
    if let Some(limit) = status.verify_limit_bytes {
        session.printer.line(&format!("Verify limit: {} a day", proto::byte_size::format(limit)))?;
    }
    if !status.cluster_backup_error.is_empty() {
        session.printer.line(&format!("Error: {}", status.cluster_backup_error))?;
    }
    Ok(())
}

/// Builds a bucket's settings from the options and stdin. The server validates them.
pub(super) fn read_target(url: String, args: BucketArgs) -> Result<BackupTarget, CliError> {
    let Some(access_key) = args.access_key else {
        return Err(Problems::one("--access-key", "is required for a bucket, with --secret-key-stdin").into());
    };
    let ca_pem = match args.ca_file {
        Some(path) => {
            compose::text::read(&path).map_err(|source| BackupFault::Read { path: path.into(), source })?
        }
        None => String::new(),
    };
    let secret_key = terminal::read_hidden().map_err(CliError::Stdin)?.trim().to_owned();
    Ok(BackupTarget {
        url,
        access_key,
        secret_key,
        region: args.region.unwrap_or_default(),
        ca_pem,
        verify_limit_bytes: None,
    })
}

pub(super) async fn list(client: &Client) -> Result<ListVolumeBackupsResponse, Status> {
    Ok(client.volume_backups().list_volume_backups(ListVolumeBackupsRequest::default()).await?.into_inner())
}

/// Waits until the bucket has a copy of the state from `since` or later. The request for it has cleared any earlier error.
pub(super) async fn wait_for_copy(client: &Client, since: i64) -> Result<(), CliError> {
    let mut lost_polls = 0;
    loop {
        match tolerate(list(client).await, &mut lost_polls)? {
            Some(status) if status.target_url.is_empty() => return Err(BackupFault::NoBucket.into()),
            Some(status) if !status.cluster_backup_error.is_empty() => {
                return Err(BackupFault::NotCopied(status.cluster_backup_error).into());
            }
            Some(status) if status.cluster_backup_at >= Some(since) => return Ok(()),
            _ => sleep(POLL_INTERVAL).await,
        }
    }
}

/// Returns `None` for a poll that is to be retried.
fn tolerate<T>(polled: Result<T, Status>, lost_polls: &mut u32) -> Result<Option<T>, CliError> {
    *lost_polls = if polled.is_ok() { 0 } else { *lost_polls + 1 };
    match polled {
        Err(status) if is_lost(&status) && *lost_polls < LOST_POLLS_MAX => Ok(None),
        polled => polled.map(Some).map_err(CliError::cluster),
    }
}

/// Runs `swarm backup restore` with a URL.
pub(super) async fn restore(session: &Session, request: RestoreFromBucketRequest) -> Result<(), CliError> {
    let (nodes_lost, hold) = (request.nodes_lost, request.hold);
    let client = session.client().await?;
    let restored =
        client.node_backups().restore_from_bucket(request).await.map_err(CliError::node)?.into_inner();
    session
        .printer
        .line(&format!("Restored the cluster state of {}.", times::go_text(restored.created_at)))?;
    let summary = if nodes_lost {
        "The old nodes were removed, and this node is the only manager.\n\n".to_owned()
    } else {
        super::founded_anew(&restored.cluster.unwrap_or_default())
    };
    super::backup::print_restored(session, &client, summary).await?;
    let recovered = if nodes_lost {
        wait_for_recovery(session, &client, restored.warnings).await
    } else {
        fail_for(restored.warnings)
    };
    if hold {
        session.printer.line(HELD)?;
    }
    session.printer.line(STANDBY)?;
    recovered
}

/// Runs `swarm backup resume`.
pub(super) async fn resume(session: &Session, args: ResumeArgs) -> Result<(), CliError> {
    let client = session.client().await?;
    let before = list(&client).await.map_err(CliError::cluster)?;
    let request = ResumeBackupsRequest { only_services: args.services };
    client.volume_backups().resume_backups(request).await.map_err(CliError::cluster)?;
    session.printer.line(if args.services { STANDBY } else { "The cluster has left standby." })?;
    if !args.services && !before.target_url.is_empty() {
        wait_for_copy(&client, before.now).await?;
    }
    wait_for_recovery(session, &client, Vec::new()).await
}

fn fail_for(failures: Vec<String>) -> Result<(), CliError> {
    if failures.is_empty() { Ok(()) } else { Err(BackupFault::NotRestored(failures).into()) }
}

/// Waits for the volumes and then the services. Fails with what needs the user, which starts with `failures`.
pub(super) async fn wait_for_recovery(
    session: &Session,
    client: &Client,
    mut failures: Vec<String>,
) -> Result<(), CliError> {
    let mut report = wait_for_volumes(session, client).await?;
    failures.append(&mut report.failures);
    fail_for(failures)?;
    let services = Box::pin(wait_for_services(session, client, report.service_ids));
    tokio::select! {
        biased;
        // Otherwise it would end only the wait for one service.
        signal = tokio::signal::ctrl_c() => signal.map_err(CliError::Signal),
        waited = timeout(SERVICES_TIMEOUT, services) => waited.map_err(|_| BackupFault::ServicesNotRunning)?,
    }
}

async fn wait_for_volumes(session: &Session, client: &Client) -> Result<GetRecoveryResponse, CliError> {
    let (mut shown, mut lost_polls) = (Vec::<String>::new(), 0);
    loop {
        let polled = client.backups().get_recovery(GetRecoveryRequest {}).await;
        if let Some(report) = tolerate(polled, &mut lost_polls)?.map(tonic::Response::into_inner)
            && !report.is_starting
        {
            if report.restoring.is_empty() {
                return Ok(report);
            }
            if report.restoring.iter().any(|name| !shown.contains(name))
                && let Some(listed) = tolerate(list(client).await, &mut lost_polls)?
            {
                for name in report.restoring.iter().filter(|name| !shown.contains(name)) {
                    let volume = listed.volumes.iter().find(|it| it.name == *name && it.is_unreachable);
                    let from = volume
                        .and_then(|it| it.snapshots.first())
                        .map(|it| format!(" from {}", snapshot_with_age(&it.id, it.created_at)));
                    session.printer.note(&format!("Restoring volume {name}{}", from.unwrap_or_default()));
                }
                shown.extend(report.restoring);
            }
        }
        sleep(POLL_INTERVAL).await;
    }
}

async fn wait_for_services(session: &Session, client: &Client, ids: Vec<String>) -> Result<(), CliError> {
    let args = WaitArgs { detach: None, quiet: false };
    let mut running = Vec::new();
    for service in ids {
        let service = match client.control().get_service(GetServiceRequest { service }).await {
            Err(status) if status.code() == Code::NotFound => continue,
            found => found.map_err(CliError::cluster)?.into_inner(),
        };
        converge::wait(session, client.clone(), &service, Goal::Restart, &args).await?;
        running.push(service);
    }
    project_delivery::verify(session, &running).await
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::wire::{VolumeBackupStatus, VolumeSnapshot};

    #[test]
    fn only_snapshots_without_a_holder_stay_behind_in_a_former_bucket() {
        let volume = |name: &str, holders: Vec<String>| VolumeBackupStatus {
            name: name.into(),
            snapshots: vec![VolumeSnapshot { holders, is_in_bucket: true, ..Default::default() }],
            ..Default::default()
        };
        let mut listed = ListVolumeBackupsResponse {
            volumes: vec![volume("db", vec!["w1".into()])],
            ..Default::default()
        };
        assert_eq!(left_behind(&listed), None);
        listed.volumes.push(volume("uploads", Vec::new()));
        assert!(left_behind(&listed).unwrap().starts_with("some snapshots of uploads are only in"));
    }
}
