//! Passes the `EXPOSE` of images to the translation of Traefik's labels.

use crate::resolve;
use proto::{
    client::Client,
    traefik::{EXPOSED_PORTS_LABEL, IMAGE_PORTS_LABEL},
    wire::{RegistryLogin, ServiceSpec},
};

/// Two ports already rule out a default, and a range can have thousands.
const PORTS_MAX: usize = 8;

/// Labels a service with the TCP ports of its image, if its routers need a default port.
///
/// Returns a warning if the image cannot be read. The service then keeps the ports of `deployed`, so that a registry outage
/// removes no route.
pub async fn label(
    client: &Client,
    spec: &mut ServiceSpec,
    deployed: Option<&ServiceSpec>,
    login: Option<&RegistryLogin>,
    may_query: bool,
) -> Option<String> {
    if !needs_default_port(spec) {
        return None;
    }
    let image = resolve::image_of(spec);
    let is_pinned = image.contains('@');
    let mut ports = deployed.and_then(|deployed| deployed.labels.get(IMAGE_PORTS_LABEL)).cloned();
    let is_current = ports.is_some() && is_pinned && deployed.map(resolve::image_of) == Some(image);
    // Without a digest, the registry has failed, must not be queried, or may have another image than the nodes.
    let may_query = may_query && is_pinned;
    let mut warning = None;
    if !is_current {
        match resolve::config(client, image, login, may_query).await.map(|config| config.exposed_ports) {
            Ok(mut exposed) => {
                exposed.retain(|port| port.trim_end_matches("/tcp").parse::<u16>().is_ok());
                exposed.truncate(PORTS_MAX);
                ports = (!exposed.is_empty()).then(|| exposed.join(","));
            }
            Err(cause) => {
                let result = ports
                    .as_ref()
                    .map_or_else(|| "have no default port".to_owned(), |it| format!("keep {it}"));
                warning = Some(format!(
                    "service {}: cannot read the exposed ports of image {image} ({cause}), so its routers {result}: \
                     set the label traefik.http.services.NAME.loadbalancer.server.port",
                    spec.name,
                ));
            }
        }
    }
    spec.labels.extend(ports.map(|ports| (IMAGE_PORTS_LABEL.to_owned(), ports)));
    warning
}

fn needs_default_port(spec: &ServiceSpec) -> bool {
    let container = spec.task.iter().flat_map(|task| &task.container).flat_map(|it| it.labels.keys());
    let keys: Vec<String> = spec.labels.keys().chain(container).map(|key| key.to_ascii_lowercase()).collect();
    let is_port = |key: &String| {
        key.starts_with("traefik.http.services.") && key.ends_with(".loadbalancer.server.port")
    };
    keys.iter().any(|key| key.starts_with("traefik.http.routers."))
        && !keys.iter().any(is_port)
        && !spec.labels.contains_key(EXPOSED_PORTS_LABEL)
}
