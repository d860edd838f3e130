//! Services.

use crate::{ApiError, ApiResponse, Backend, Call, service_changes::present};
use docker_core::{
    matching,
    service::{InspectedService, in_known_words},
    version::ApiVersion,
};
use proto::wire::ListServicesRequest;

const FILTERS: &[&str] = &["id", "label", "mode", "name"];
/// Since when lists tell the numbers of tasks.
const STATUS_SINCE: ApiVersion = ApiVersion(1, 41);

/// The services that match. One that is being removed is gone for docker's clients.
pub async fn list(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let filters = call.query.filters(FILTERS)?;
    let with_status = call.query.flag("status") && call.version >= STATUS_SINCE;
    let mut services = backend.control()?.list_services(ListServicesRequest {}).await?.into_inner().services;
    services.retain(|service| !service.removing && matching::service(service, &filters));
    let describe = if with_status { InspectedService::with_status } else { InspectedService::from };
    Ok(ApiResponse::ok(&services.into_iter().map(in_known_words).map(describe).collect::<Vec<_>>()))
}

/// One service.
pub async fn inspect(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let service = in_known_words(present(backend, &call.name).await?);
    Ok(ApiResponse::ok(&InspectedService::from(service)))
}
