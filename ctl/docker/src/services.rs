//! Services.

use crate::{ApiError, ApiResponse, Backend, Call, service_changes::present};
use docker_core::{matching, service::InspectedService, version::ApiVersion};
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
    let describe = |service| InspectedService::for_docker(service, with_status, wants_defaults(&call));
    Ok(ApiResponse::ok(&services.into_iter().map(describe).collect::<Vec<_>>()))
}

/// One service.
pub async fn inspect(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let service = present(backend, &call.name).await?;
    Ok(ApiResponse::ok(&InspectedService::for_docker(service, false, wants_defaults(&call))))
}

/// Docker's CLI always gets the defaults. It fills a missing `UpdateConfig` with zeros, so that `service update --update-delay`
/// would replace all tasks at once.
fn wants_defaults(call: &Call) -> bool {
    let agent = call.headers.get(http::header::USER_AGENT);
    call.query.flag("insertDefaults")
        || agent.is_some_and(|agent| agent.as_bytes().starts_with(b"Docker-Client/"))
}
