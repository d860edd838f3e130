//! Creating, updating and removing services.

use crate::{ApiError, ApiResponse, Backend, Call, settling::create_service};
use docker_core::{
    names,
    service::{self, as_sent},
};
use http::StatusCode;
use proto::{
    model::RolloutConfig,
    network_promotion::promote_for,
    wire::{
        CreateServiceRequest, GetServiceRequest, RemoveServiceRequest, RollbackServiceRequest, Service,
        ServiceSpec, UpdateServiceRequest, rollout_config::Order,
    },
};
use serde::Serialize;
use serde_json::Value;

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Created {
    #[serde(rename = "ID")]
    id: String,
    /// There are none.
    warnings: (),
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Updated {
    warnings: (),
}

/// Creates a service, with a name that is made up if there is none.
pub async fn create(backend: &Backend, mut call: Call) -> Result<ApiResponse, ApiError> {
    let sent: Value = call.json().await?;
    let mut spec = service::read(sent.clone(), None, call.version)?;
    as_sent::record(&sent, None, &mut spec);
    keep_swarm_order(&mut spec);
    if spec.name.is_empty() {
        spec.name = names::random()
            .map_err(|error| ApiError::new(StatusCode::INTERNAL_SERVER_ERROR, error.to_string()))?;
    }
    let exists = format!("name conflicts with an existing object: service {} already exists", spec.name);
    let registry_login = call.registry_login(image(&spec))?;
    let mut control = backend.control()?;
    promote_for(&mut backend.engine(), &mut control, &mut spec).await?;
    let created = create_service(control, CreateServiceRequest { spec: Some(spec), registry_login }).await;
    let created = created.map_err(|status| ApiError::creating(exists, status))?;
    Ok(ApiResponse::json(StatusCode::CREATED, &Created { id: created.id, warnings: () }))
}

/// Stores Swarm's stop-first where the managers might choose start-first for a published port. Routes are not Swarm's.
fn keep_swarm_order(spec: &mut ServiceSpec) {
    let is_routed = spec.routes.as_ref().is_some_and(|routes| !routes.list.is_empty());
    if !is_routed && !spec.ports.is_empty() {
        let update = spec.update.get_or_insert_with(|| (&RolloutConfig::default()).into());
        if update.order() == Order::Unspecified {
            update.set_order(Order::StopFirst);
        }
    }
}

/// Updates a service, or rolls it back.
pub async fn update(backend: &Backend, mut call: Call) -> Result<ApiResponse, ApiError> {
    let version = call.version_seen("service")?;
    let present = present(backend, &call.name).await?;
    let mut control = backend.control()?;
    match call.query.get("rollback") {
        // The Docker CLI sends `none` since version 29.
        None | Some("none") => {
            let sent: Value = call.json().await?;
            let mut spec = service::read(sent.clone(), present.spec.clone(), call.version)?;
            as_sent::record(&sent, Some(&present), &mut spec);
            keep_swarm_order(&mut spec);
            promote_for(&mut backend.engine(), &mut control, &mut spec).await?;
            // None: as before, which is what `registryAuthFrom` asks for. A spec that comes back has its own login.
            let registry_login = call.registry_login(image(&spec))?;
            let request = UpdateServiceRequest {
                service: present.id,
                version,
                spec: Some(spec),
                registry_login,
                ..Default::default()
            };
            control.update_service(request).await?;
        }
        // There is no revision to return to, but the client has seen a `PreviousSpec`.
        Some("previous")
            if present.previous_spec.is_none() && as_sent::spec_before_scaling(&present).is_some() =>
        {
            let spec = as_sent::spec_before_scaling(&present);
            control
                .update_service(UpdateServiceRequest {
                    service: present.id,
                    version,
                    spec,
                    ..Default::default()
                })
                .await?;
        }
        Some("previous") => {
            // Docker's clients expect the number of replicas back too.
            let (service, revision, with_replicas) = (present.id, 0, true);
            let request = RollbackServiceRequest {
                service,
                revision,
                with_replicas,
                version,
                force: true,
                includes_restarts: true,
                dry_run: false,
            };
            control.rollback_service(request).await?;
        }
        Some(other) => {
            let other: String = other.chars().take(40).collect();
            return Err(ApiError::bad_request(format!("unrecognized rollback option {other}: use previous")));
        }
    }
    Ok(ApiResponse::ok(&Updated { warnings: () }))
}

/// Removes a service; its tasks stop meanwhile.
pub async fn remove(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let service = present(backend, &call.name).await?.id;
    let removed = backend.control()?.remove_service(RemoveServiceRequest { service }).await;
    removed.map_err(|status| ApiError::about("service", &call.name, status))?;
    Ok(ApiResponse::empty(StatusCode::OK))
}

/// A service that is there for docker's clients: one that is being removed is gone.
pub async fn present(backend: &Backend, name: &str) -> Result<Service, ApiError> {
    let service = backend.control()?.get_service(GetServiceRequest { service: name.to_owned() }).await;
    let service = service.map_err(|status| ApiError::about("service", name, status))?.into_inner();
    match service.removing {
        true => Err(ApiError::not_found("service", name)),
        false => Ok(service),
    }
}

fn image(spec: &ServiceSpec) -> &str {
    let container = spec.task.as_ref().and_then(|task| task.container.as_ref());
    container.map_or("", |container| &container.image)
}
