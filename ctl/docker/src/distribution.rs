//! Images at their registries.

use crate::{ApiError, ApiResponse, Backend, Call};
use docker_core::distribution::DistributionInspect;
use http::StatusCode;
use proto::wire::ResolveImageRequest;

/// What a name stands for now. Clients that are told nothing go on with the name.
pub async fn inspect(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let registry_login = call.registry_login(&call.name)?;
    let request = ResolveImageRequest { reference: call.name.clone(), registry_login, ..Default::default() };
    let resolved = backend.node().resolve_image(request).await?.into_inner();
    let warning = match resolved.is_published {
        true => "it is a local image, which the cluster distributes by its tag".to_owned(),
        false => resolved.warning.clone(),
    };
    let image = DistributionInspect::new(resolved).ok_or_else(|| {
        let why = if warning.is_empty() { "its digest is unknown".to_owned() } else { warning };
        ApiError::new(StatusCode::NOT_FOUND, format!("image {} not found at its registry: {why}", call.name))
    })?;
    Ok(ApiResponse::ok(&image))
}
