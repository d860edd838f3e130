//! The RPCs behind each action.

use super::{Action, Kind, WITH_VOLUMES, backups};
use crate::api::Api;
use proto::wire::{
    ApplyStackResponse, Availability, ControlRolloutRequest, GetNodeRequest, GetServiceRequest,
    ListReleasesRequest, PayloadKind, RebootNodesRequest, RemoveClusterImageRequest, RemoveNetworkRequest,
    RemoveNodeRequest, RemovePayloadRequest, RemoveServiceRequest, RemoveStackRequest, RemoveUserRequest,
    RollbackServiceRequest, RollbackStackRequest, Service, ServiceSpec, StackSourceName, StartJobRequest,
    SyncStackRequest, UpdateNodeRequest, UpdateServiceRequest, control_rollout_request::Action as Rollout,
    service_spec::Mode,
};
use tonic::{Code, Status};

const ATTEMPTS: usize = 10;

/// Applies an action, and retries if the object changes between the read and the write. Returns the warnings.
pub async fn run(api: &Api, action: &Action) -> Result<Vec<String>, Status> {
    for _ in 1..ATTEMPTS {
        match attempt(api, action).await {
            Err(error) if error.code() == Code::Aborted => {}
            outcome => return outcome,
        }
    }
    attempt(api, action).await
}

async fn attempt(api: &Api, action: &Action) -> Result<Vec<String>, Status> {
    let target = action.target.clone();
    let applied = match action.kind {
        Kind::SnapshotStack | Kind::RestoreStack | Kind::UndoRestore | Kind::RestoreVolume => {
            return Ok(backups::start(api, action, false).await?.warnings);
        }
        Kind::Schedule => return backups::schedule(api, action).await,
        Kind::Scale => update_service(api, action, scale).await,
        Kind::Restart => update_service(api, action, restart).await,
        Kind::RollBack => roll_back(api, action, false).await.map(drop),
        Kind::RollBackStack => roll_back_stack(api, action, false).await.map(drop),
        Kind::SyncStack => {
            api.sync_stack(SyncStackRequest { stack: target, ..Default::default() }).await.map(drop)
        }
        Kind::ConfirmRun => {
            let confirmed_run = action
                .seen
                .filter(|&run| run > 0)
                .ok_or_else(|| Status::invalid_argument("the action names no run: reload the page"))?;
            api.sync_stack(SyncStackRequest { stack: target, confirmed_run, ..Default::default() })
                .await
                .map(drop)
        }
        Kind::UnfollowStack => api.unfollow_stack(StackSourceName { stack: target }).await.map(drop),
        Kind::Promote => control_rollout(api, action, Rollout::Promote).await,
        Kind::Resume => control_rollout(api, action, Rollout::Resume).await,
        Kind::StartJob => api.start_job(StartJobRequest { service: target }).await.map(drop),
        Kind::Drain => set_availability(api, target, Availability::Drain).await,
        Kind::Activate => set_availability(api, target, Availability::Active).await,
        Kind::Reboot => {
            api.reboot_nodes(RebootNodesRequest { nodes: vec![target], ..Default::default() }).await.map(drop)
        }
        Kind::RemoveService => api.remove_service(RemoveServiceRequest { service: target }).await.map(drop),
        Kind::RemoveStack => api
            .remove_stack(RemoveStackRequest { stack: target, variables: action.value == WITH_VOLUMES })
            .await
            .map(drop),
        Kind::RemoveNode => api.remove_node(RemoveNodeRequest { node: target, force: false }).await.map(drop),
        Kind::RemoveNetwork => api.remove_network(RemoveNetworkRequest { network: target }).await.map(drop),
        Kind::RemoveSecret => remove_payload(api, PayloadKind::Secret, target).await,
        Kind::RemoveConfig => remove_payload(api, PayloadKind::Config, target).await,
        Kind::RemoveImage => {
            api.remove_cluster_image(RemoveClusterImageRequest { reference: target }).await.map(drop)
        }
        Kind::RemoveUser => api.remove_user(RemoveUserRequest { user: target }).await.map(drop),
    };
    applied.map(|()| Vec::new())
}

pub(super) async fn roll_back(api: &Api, action: &Action, dry_run: bool) -> Result<Service, Status> {
    let Service { id, version, .. } = read_service(api, action).await?;
    let revision = action.to.unwrap_or(0);
    api.rollback_service(RollbackServiceRequest {
        service: id,
        version,
        revision,
        dry_run,
        ..Default::default()
    })
    .await
}

pub(super) async fn roll_back_stack(
    api: &Api,
    action: &Action,
    dry_run: bool,
) -> Result<ApplyStackResponse, Status> {
    let stack = action.target.clone();
    let listed = api.list_releases(ListReleasesRequest { stack: stack.clone(), with_specs: false }).await?;
    let newest = listed.releases.last().map_or(0, |release| release.number);
    if action.seen.is_some_and(|seen| seen != newest) {
        return Err(Status::failed_precondition(format!(
            "stack {stack} has changed to release {newest} meanwhile: close this dialog and review it"
        )));
    }
    let request = RollbackStackRequest { stack, to: action.to.unwrap_or(0), dry_run, ..Default::default() };
    api.rollback_stack(request).await
}

pub(super) async fn read_service(api: &Api, action: &Action) -> Result<Service, Status> {
    let service = api.get_service(GetServiceRequest { service: action.target.clone() }).await?;
    if action.seen.is_some_and(|seen| seen != service.revision) {
        return Err(Status::failed_precondition(format!(
            "service {} has changed to revision {} meanwhile: close this dialog and review it",
            action.name, service.revision
        )));
    }
    Ok(service)
}

async fn update_service(
    api: &Api,
    action: &Action,
    edit: fn(&mut ServiceSpec, &Action) -> Result<(), Status>,
) -> Result<(), Status> {
    let Service { id, version, mut spec, .. } = read_service(api, action).await?;
    edit(spec.get_or_insert_default(), action)?;
    api.update_service(UpdateServiceRequest {
        service: id,
        version,
        spec,
        registry_login: None,
        rollback_on_failure: true,
    })
    .await
    .map(drop)
}

fn scale(spec: &mut ServiceSpec, action: &Action) -> Result<(), Status> {
    let Some(Mode::Replicated(mode)) = &mut spec.mode else {
        return Err(Status::failed_precondition(format!(
            "cannot scale {}: it is not a replicated service",
            spec.name
        )));
    };
    mode.replicas =
        action.replicas.ok_or_else(|| Status::invalid_argument("enter the number of replicas"))?;
    Ok(())
}

fn restart(spec: &mut ServiceSpec, _: &Action) -> Result<(), Status> {
    let task = spec.task.get_or_insert_default();
    task.force_update = task.force_update.wrapping_add(1);
    Ok(())
}

async fn control_rollout(api: &Api, action: &Action, step: Rollout) -> Result<(), Status> {
    let service = read_service(api, action).await?.id;
    api.control_rollout(ControlRolloutRequest { service, action: step.into() }).await.map(drop)
}

async fn set_availability(api: &Api, node: String, availability: Availability) -> Result<(), Status> {
    let node = api.get_node(GetNodeRequest { node }).await?;
    let mut spec = node.spec.unwrap_or_default();
    spec.set_availability(availability);
    spec.drain_deadline_ms = spec.drain_deadline_ms.filter(|_| availability == Availability::Drain);
    api.update_node(UpdateNodeRequest { node: node.id, version: node.version, spec: Some(spec) })
        .await
        .map(drop)
}

async fn remove_payload(api: &Api, kind: PayloadKind, payload: String) -> Result<(), Status> {
    api.remove_payload(RemovePayloadRequest { kind: kind.into(), payload }).await.map(drop)
}
