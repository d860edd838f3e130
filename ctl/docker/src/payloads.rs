//! Secrets and configs.

use crate::{ApiError, ApiResponse, Backend, Call};
use docker_core::{fields::Created, matching, payload::InspectedPayload, payload_spec::PayloadBody};
use http::StatusCode;
use proto::wire::{
    CreatePayloadRequest, GetPayloadRequest, ListPayloadsRequest, PayloadKind, RemovePayloadRequest,
    UpdatePayloadRequest,
};

const FILTERS: &[&str] = &["id", "label", "name", "names"];

/// Those of a kind that match; configs with what they hold.
pub async fn list(backend: &Backend, call: Call, kind: PayloadKind) -> Result<ApiResponse, ApiError> {
    let filters = call.query.filters(FILTERS)?;
    let request = ListPayloadsRequest { kind: kind.into(), with_content: true };
    let mut payloads = backend.control()?.list_payloads(request).await?.into_inner().payloads;
    payloads.retain(|payload| matching::payload(payload, &filters));
    Ok(ApiResponse::ok(&payloads.into_iter().map(InspectedPayload::from).collect::<Vec<_>>()))
}

/// One of a kind.
pub async fn inspect(backend: &Backend, call: Call, kind: PayloadKind) -> Result<ApiResponse, ApiError> {
    let request = GetPayloadRequest { kind: kind.into(), payload: call.name.clone() };
    let payload = backend.control()?.get_payload(request).await;
    let payload = payload.map_err(|status| ApiError::about(word(kind), &call.name, status))?;
    Ok(ApiResponse::ok(&InspectedPayload::from(payload.into_inner())))
}

/// Makes one.
pub async fn create(backend: &Backend, mut call: Call, kind: PayloadKind) -> Result<ApiResponse, ApiError> {
    let (spec, content) = call.json::<PayloadBody>().await?.read(kind)?;
    let exists = format!("{} {} already exists", word(kind), spec.name);
    let request = CreatePayloadRequest { spec: Some(spec), content };
    let made = backend.control()?.create_payload(request).await;
    let made = made.map_err(|status| ApiError::creating(exists, status))?.into_inner();
    Ok(ApiResponse::json(StatusCode::CREATED, &Created { id: made.id }))
}

/// Gives one other labels, and another content if one is sent that it has not: whoever deploys a stack sends all of them
/// each time, and services are to stay as they are if nothing is new.
pub async fn update(backend: &Backend, mut call: Call, kind: PayloadKind) -> Result<ApiResponse, ApiError> {
    let version = call.version_seen(word(kind))?;
    let (spec, content) = call.json::<PayloadBody>().await?.read(kind)?;
    let request = UpdatePayloadRequest {
        kind: kind.into(),
        payload: call.name.clone(),
        version,
        content,
        spec: Some(spec),
        only_if_changed: true,
        ..Default::default()
    };
    let updated = backend.control()?.update_payload(request).await;
    updated.map_err(|status| ApiError::about(word(kind), &call.name, status))?;
    Ok(ApiResponse::empty(StatusCode::OK))
}

/// Removes one that no service uses.
pub async fn remove(backend: &Backend, call: Call, kind: PayloadKind) -> Result<ApiResponse, ApiError> {
    let request = RemovePayloadRequest { kind: kind.into(), payload: call.name.clone() };
    let removed = backend.control()?.remove_payload(request).await;
    removed.map_err(|status| ApiError::about(word(kind), &call.name, status))?;
    Ok(ApiResponse::empty(StatusCode::NO_CONTENT))
}

fn word(kind: PayloadKind) -> &'static str {
    match kind {
        PayloadKind::Config => "config",
        _ => "secret",
    }
}
