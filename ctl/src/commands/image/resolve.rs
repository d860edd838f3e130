//! Pins the image of a single service, as its flags ask.

pub use deployment::resolve::{apply, image_of, in_cluster, resolve};

use super::Session;
use crate::{args::service::ImageArgs, client::Client, docker_config, error::CliError};
use proto::{
    convert::registry_of,
    image_reference::CLUSTER_REGISTRY,
    wire::{RegistryLogin, ResolveImageResponse, ServiceSpec},
};

/// The login for an image's registry, if it is to go with the service.
pub fn login(session: &Session, args: &ImageArgs, image: &str) -> Result<Option<RegistryLogin>, CliError> {
    let registry = registry_of(image);
    if !args.with_registry_auth || registry == CLUSTER_REGISTRY {
        return Ok(None);
    }
    let login = docker_config::login(registry)?;
    if login.is_none() {
        let text = "no Docker credentials found, so nodes pull anonymously";
        session.printer.note(&format!("shoal: warning: registry {registry}: {text} (see `docker login`)"));
    }
    Ok(login)
}

/// Writes what the image of a new service stands for into its spec, and gives the login for its registry, each unless the
/// options say otherwise.
pub async fn pin(
    session: &Session,
    client: &Client,
    args: &ImageArgs,
    spec: &mut ServiceSpec,
) -> Result<Option<RegistryLogin>, CliError> {
    let image = image_of(spec).to_owned();
    let login = login(session, args, &image)?;
    if !args.no_resolve_image {
        let resolved = resolve(client, &image, login.as_ref()).await;
        warn(session, &resolved);
        apply(&resolved, spec);
    }
    Ok(login)
}

/// Tells why an image is not pinned.
pub fn warn(session: &Session, resolved: &ResolveImageResponse) {
    if !resolved.warning.is_empty() {
        session.printer.note(&format!("shoal: warning: {}", resolved.warning));
    }
}
