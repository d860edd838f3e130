//! Asks the daemon what an image's name stands for now, so that every node runs the same, at any time.

pub use proto::kept_volumes::image_of;
use proto::{
    client::Client,
    wire::{RegistryLogin, ResolveImageRequest, ResolveImageResponse, ServiceSpec},
};

/// Resolves an image to a digest. A failure is only a warning, because nodes can resolve tags too.
pub async fn resolve(client: &Client, image: &str, login: Option<&RegistryLogin>) -> ResolveImageResponse {
    let request = ResolveImageRequest { registry_login: login.cloned(), ..Default::default() };
    send(client, image, request).await
}

/// Resolves an image only if it is local to the manager or stored in the cluster.
pub async fn in_cluster(client: &Client, image: &str) -> ResolveImageResponse {
    send(client, image, ResolveImageRequest { cluster_only: true, ..Default::default() }).await
}

/// Returns the exposed ports and volumes of an image, or why it cannot be read. `may_query` allows requests to its registry.
pub async fn config(
    client: &Client,
    image: &str,
    login: Option<&RegistryLogin>,
    may_query: bool,
) -> Result<ResolveImageResponse, String> {
    let request = ResolveImageRequest {
        registry_login: login.cloned(),
        cluster_only: !may_query,
        ports_only: true,
        ..Default::default()
    };
    let response = call(client, image, request).await.map_err(|status| status.message().to_owned())?;
    if response.warning.is_empty() { Ok(response) } else { Err(response.warning) }
}

async fn call(
    client: &Client,
    image: &str,
    options: ResolveImageRequest,
) -> Result<ResolveImageResponse, tonic::Status> {
    let request = ResolveImageRequest { reference: image.to_owned(), pin_all: true, ..options };
    let resolved = match client.manager_images() {
        Some(mut manager) => manager.resolve_image(request).await,
        None => client.node().resolve_image(request).await,
    };
    Ok(resolved?.into_inner())
}

async fn send(client: &Client, image: &str, options: ResolveImageRequest) -> ResolveImageResponse {
    let warning = match call(client, image, options).await {
        Ok(resolved) => return resolved,
        Err(status) => format!(
            "cannot resolve image {image} to a digest, so each node uses its local image or pulls that name ({})",
            status.message()
        ),
    };
    ResolveImageResponse { reference: image.to_owned(), warning, ..Default::default() }
}

/// Writes what was found out into a service's spec.
pub fn apply(resolved: &ResolveImageResponse, spec: &mut ServiceSpec) {
    let task = spec.task.get_or_insert_default();
    task.container.get_or_insert_default().image.clone_from(&resolved.reference);
    // What a person asked for counts.
    if task.platforms.is_empty() {
        task.platforms.clone_from(&resolved.platforms);
    }
}
