//! Changes of a service: read, edit, send with the version that was read.

use crate::{client::Client, commands::retry, error::CliError};
use proto::{
    model::Problems,
    wire::{GetServiceRequest, RegistryLogin, Service, ServiceSpec, UpdateServiceRequest},
};

/// Changes a service and gives back what became of it.
pub async fn edit(
    client: &Client,
    service: &str,
    change: impl Fn(&mut ServiceSpec) -> Result<(), Problems>,
) -> Result<Service, CliError> {
    edit_with(client, service, None, change).await
}

/// The same, with another login for the registry of its image, if one is given.
pub async fn edit_with(
    client: &Client,
    service: &str,
    registry_login: Option<RegistryLogin>,
    change: impl Fn(&mut ServiceSpec) -> Result<(), Problems>,
) -> Result<Service, CliError> {
    retry::while_stale(async || {
        let mut control = client.control();
        let request = GetServiceRequest { service: service.to_owned() };
        let found = control.get_service(request).await.map_err(CliError::cluster)?.into_inner();
        let mut spec = found.spec.unwrap_or_default();
        change(&mut spec)?;
        let (service, version, registry_login) = (found.id, found.version, registry_login.clone());
        let request = UpdateServiceRequest {
            service,
            version,
            spec: Some(spec),
            registry_login,
            rollback_on_failure: true,
        };
        Ok(control.update_service(request).await.map_err(CliError::cluster)?.into_inner())
    })
    .await
}
