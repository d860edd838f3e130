//! This node's plugins.

use crate::{ApiError, ApiResponse, Backend, Call, absent, image_transfers::pulling_in};
use docker_core::{
    image::familiar,
    plugin::{InspectedPlugin, Privilege},
};
use http::{HeaderValue, StatusCode};
use proto::wire::{
    DisablePluginRequest, EnablePluginRequest, GetPluginPrivilegesRequest, InstallPluginRequest,
    ListPluginsRequest, RemovePluginRequest, SetPluginRequest,
};
use tonic::{Code, Status};

const FILTERS: &[&str] = &["capability", "enabled"];

/// The plugins that match.
pub async fn list(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let filters = call.query.filters(FILTERS)?;
    let mut plugins = all(backend).await?;
    plugins.retain(|plugin| plugin.matches(&filters));
    Ok(ApiResponse::ok(&plugins))
}

async fn all(backend: &Backend) -> Result<Vec<InspectedPlugin>, ApiError> {
    let listed = backend.plugins().list_plugins(ListPluginsRequest { plugin: String::new() }).await?;
    Ok(listed.into_inner().plugins.into_iter().map(InspectedPlugin::from).collect())
}

/// One plugin.
pub async fn inspect(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    find(backend, &call.name).await.map(|plugin| ApiResponse::ok(&plugin))
}

async fn find(backend: &Backend, name: &str) -> Result<InspectedPlugin, ApiError> {
    let request = ListPluginsRequest { plugin: name.to_owned() };
    let found = backend.plugins().list_plugins(request).await.map_err(|status| about(name, status))?;
    let found = found.into_inner().plugins.into_iter().next();
    found.map(InspectedPlugin::from).ok_or_else(|| absent::plugin(name))
}

/// What a plugin would ask of the node.
pub async fn privileges(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let reference = remote(&call)?;
    let registry_login = call.registry_login(&reference)?;
    let request = GetPluginPrivilegesRequest { reference, registry_login };
    let asked = backend.plugins().get_plugin_privileges(request).await?.into_inner().privileges;
    Ok(ApiResponse::ok(&asked.into_iter().map(Privilege::from).collect::<Vec<_>>()))
}

/// Installs a plugin with what the client has granted.
pub async fn pull(backend: &Backend, mut call: Call) -> Result<ApiResponse, ApiError> {
    let reference = remote(&call)?;
    let name = familiar(call.query.get("name").unwrap_or(&reference)).to_owned();
    let registry_login = call.registry_login(&reference)?;
    let granted: Option<Vec<Privilege>> = call.json().await?;
    let granted = granted.unwrap_or_default().into_iter().map(Into::into).collect();
    let request =
        InstallPluginRequest { reference: reference.clone(), name: name.clone(), granted, registry_login };
    let steps = backend.plugins().install_plugin(request).await?.into_inner();
    let mut answer = pulling_in(reference, steps).await?;
    // By this name the client enables it.
    let name = HeaderValue::from_str(&name).map_err(|error| ApiError::bad_request(error.to_string()))?;
    answer.0.headers_mut().insert("docker-plugin-name", name);
    Ok(answer)
}

fn remote(call: &Call) -> Result<String, ApiError> {
    let remote = call.query.get("remote").map(str::to_owned);
    remote.ok_or_else(|| ApiError::bad_request("the parameter `remote` is required: set it to a plugin name"))
}

/// Starts a plugin.
pub async fn enable(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let timeout_seconds = call.query.value("timeout")?.unwrap_or_default();
    let request = EnablePluginRequest { plugin: call.name.clone(), timeout_seconds };
    backend.plugins().enable_plugin(request).await.map_err(|status| about(&call.name, status))?;
    Ok(ApiResponse::empty(StatusCode::OK))
}

/// Ends a plugin.
pub async fn disable(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let request = DisablePluginRequest { plugin: call.name.clone(), force: call.query.flag("force") };
    backend.plugins().disable_plugin(request).await.map_err(|status| about(&call.name, status))?;
    Ok(ApiResponse::empty(StatusCode::OK))
}

/// Changes the settings of a plugin.
pub async fn set(backend: &Backend, mut call: Call) -> Result<ApiResponse, ApiError> {
    let settings: Option<Vec<String>> = call.json().await?;
    let request = SetPluginRequest { plugin: call.name.clone(), settings: settings.unwrap_or_default() };
    backend.plugins().set_plugin(request).await.map_err(|status| about(&call.name, status))?;
    Ok(ApiResponse::empty(StatusCode::NO_CONTENT))
}

/// Removes a plugin, and tells what it was.
pub async fn remove(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    let plugin = find(backend, &call.name).await?;
    let request = RemovePluginRequest { plugin: call.name.clone(), force: call.query.flag("force") };
    backend.plugins().remove_plugin(request).await.map_err(|status| about(&call.name, status))?;
    Ok(ApiResponse::ok(&plugin))
}

fn about(name: &str, status: Status) -> ApiError {
    match status.code() {
        Code::NotFound => absent::plugin(name),
        _ => status.into(),
    }
}
