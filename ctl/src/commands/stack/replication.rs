//! The wait of a deployment for its replicated volumes.

use super::Session;
use crate::{
    args::service::WaitArgs,
    client::Client,
    commands::{replication, retry, service::converge},
    error::CliError,
    output::{progress, quote, replication::Goal},
};
use proto::wire::{ListServicesRequest, Service, replicated_volume::State};

/// Waits until the volumes that are in use are in sync, and then for the tasks that their conversion has restarted.
/// `volumes` are those with `x-replication: true`.
pub async fn wait(
    session: &Session,
    stack: &str,
    mut volumes: Vec<String>,
    args: &WaitArgs,
) -> Result<(), CliError> {
    let mut client = session.client().await?;
    let listed = retry::until_over(session, &mut client, async |client: &Client| {
        replication::list(client).await.map(Some)
    })
    .await?;
    for volume in listed.volumes.into_iter().filter(|it| it.stack == stack) {
        if volumes.contains(&volume.name) || volume.state() == State::Reverting {
            continue;
        }
        // The file did not ask for these, so a problem that is already known does not fail the deployment.
        if volume.problem.is_empty() {
            volumes.push(volume.name);
        } else {
            let warning = format!("volume {} is not protected: {}", volume.name, volume.problem);
            session.printer.warning(&quote::escaped(&warning));
        }
    }
    if volumes.is_empty() {
        return Ok(());
    }
    let mut users = retry::until_over(session, &mut client, async |client: &Client| {
        Ok(Some(client.control().list_services(ListServicesRequest {}).await?.into_inner().services))
    })
    .await?;
    users.retain(|it| {
        it.job.is_none() && it.desired_tasks > 0 && volumes.iter().any(|name| writes_to(it, name))
    });
    let required =
        volumes.iter().filter(|name| users.iter().any(|it| writes_to(it, name))).cloned().collect();
    let goal = Goal::InSync { volumes, required };
    if replication::wait_or_cancel(session, &mut client, &goal, args.quiet).await? {
        for service in &users {
            converge::wait(session, client.clone(), service, progress::Goal::Restart, args).await?;
        }
    }
    Ok(())
}

fn writes_to(service: &Service, volume: &str) -> bool {
    let container = service.spec.as_ref().and_then(|spec| spec.task.as_ref()?.container.as_ref());
    container.is_some_and(|it| it.mounts.iter().any(|mount| mount.source == volume && !mount.read_only))
}
