//! The steps of a takeover that change no container.

use super::{TakeoverError, local_containers, stack_exists};
use crate::{
    client::Client,
    commands::{
        Session,
        image::{pull, resolve::image_of},
    },
    error::CliError,
};
use deployment::{
    convert::takeover::{Container, Plan},
    project::LoadedProject,
};
use proto::{
    convert::registry_of,
    image_reference::CLUSTER_REGISTRY,
    wire::{
        ApplyStackRequest, InfoRequest, InspectImageRequest, InspectProjectRequest,
        ListClusterVolumesRequest, PullImageRequest, StackSpec,
    },
};
use std::collections::BTreeSet;

/// Returns the containers of the Compose project with the stack's name; none if the stack has already replaced them.
pub async fn find_project(client: &Client, stack: &str) -> Result<Vec<Container>, CliError> {
    if client.is_context() {
        return Err(TakeoverError::Context.into());
    }
    let listed = local_containers(client).await?.into_iter();
    let containers: Vec<Container> = listed.filter_map(|it| Container::of_project(it, stack)).collect();
    match stack_exists(client, stack).await? {
        true if containers.iter().any(|it| it.was_running) => {
            Err(TakeoverError::Deployed(stack.to_owned()).into())
        }
        true => Ok(Vec::new()),
        false if containers.is_empty() => Err(TakeoverError::NoProject(stack.to_owned()).into()),
        false => Ok(containers),
    }
}

/// Fails if the managers reject a dry run, or if it places a service away from its data. `data` has pairs of a service and
/// a path on this node.
pub(super) async fn dry_run(
    client: &Client,
    read: &LoadedProject,
    request: &ApplyStackRequest,
    data: &[(String, String)],
) -> Result<(), CliError> {
    let trial = ApplyStackRequest { dry_run: true, ..request.clone() };
    let planned =
        client.control().apply_stack(trial).await.map_err(|status| read.rejection(status))?.into_inner();
    let info = client.node().info(InfoRequest::default()).await.map_err(CliError::node)?.into_inner();
    let node = info.description.map(|it| it.hostname).unwrap_or_default();
    for (service, path) in data {
        let tasks = planned.changes.iter().filter(|it| it.name == *service).flat_map(|it| &it.tasks);
        let nodes: Vec<&str> = tasks.map(|it| it.node_id.as_str()).filter(|id| !id.is_empty()).collect();
        if nodes.is_empty() || nodes.contains(&info.node_id.as_str()) {
            continue;
        }
        let probe = InspectProjectRequest {
            stack: read.stack.clone(),
            host_paths: vec![path.clone()],
            ..Default::default()
        };
        let probed = client.inventory().inspect_project(probe).await.map_err(CliError::cluster)?.into_inner();
        let found = probed.nodes.into_iter().find(|it| it.hostname == node).and_then(|it| it.found);
        // The scheduler does not follow an empty volume.
        if found.is_none_or(|it| it.host_paths.get(path) == Some(&true)) {
            return Err(TakeoverError::Elsewhere { service: service.clone(), node }.into());
        }
    }
    Ok(())
}

/// Fails if a node has a volume with the name of a planned copy.
pub(super) async fn copies_are_new(client: &Client, plan: &Plan) -> Result<(), CliError> {
    if plan.copies.is_empty() {
        return Ok(());
    }
    let listed = client.inventory().list_cluster_volumes(ListClusterVolumesRequest::default()).await;
    let volumes = listed.map_err(CliError::cluster)?.into_inner().volumes;
    let Some(found) = volumes.iter().find(|it| plan.copies.contains_key(it.name())) else { return Ok(()) };
    Err(TakeoverError::VolumeExists { volume: found.name().to_owned(), node: found.hostname.clone() }.into())
}

/// Returns whether a stack has an image that the cluster builds.
pub(super) fn has_builds(spec: &StackSpec) -> bool {
    spec.services
        .iter()
        .filter_map(|it| it.spec.as_ref())
        .any(|it| registry_of(image_of(it)) == CLUSTER_REGISTRY)
}

/// Pulls the images that this node lacks, so that the pulls are no part of the downtime.
pub(super) async fn pull_images(session: &Session, client: &Client, spec: &StackSpec) {
    let images: BTreeSet<&str> =
        spec.services.iter().filter_map(|it| it.spec.as_ref()).map(image_of).collect();
    for image in images.into_iter().filter(|image| registry_of(image) != CLUSTER_REGISTRY) {
        // The task may still get the image from another node.
        if let Err(error) = pull_missing(session, client, image).await {
            session.printer.warning(&format!("cannot pull {image} in advance: {}", error.report()));
        }
    }
}

async fn pull_missing(session: &Session, client: &Client, image: &str) -> Result<(), CliError> {
    if client.node().inspect_image(InspectImageRequest { image: image.to_owned() }).await.is_ok() {
        return Ok(());
    }
    session.printer.note(&format!("Pulling {image}"));
    let request =
        PullImageRequest { reference: image.to_owned(), registry_login: pull::login(session, image) };
    let steps = client.node().pull_image(request).await.map_err(CliError::node)?.into_inner();
    pull::follow(session, steps, true).await
}
