//! Reads the `VOLUME` paths of a stack's images, and adds the anonymous volumes that its services keep.

use crate::{
    convert::anonymous_volumes as rules,
    error::DeployError,
    frontend::Notice,
    resolve::{self, image_of},
};
use futures::future::join_all;
use proto::{
    client::Client,
    convert::registry_of,
    image_reference::CLUSTER_REGISTRY,
    kept_volumes::{Inputs, keeps_volumes, kept, named},
    model::anonymous_volumes::UNREAD_LABEL,
    wire::{ApplyStackRequest, ApplyStackResponse, ListClusterVolumesRequest, RegistryLogin, ServiceSpec},
};
use std::collections::BTreeMap;

/// Names the anonymous volumes in a request whose images are pinned. Returns warnings about those that may not be kept.
pub async fn keep(
    client: &Client,
    request: &mut ApplyStackRequest,
    present: &[ServiceSpec],
    renews: bool,
) -> Result<Vec<String>, DeployError> {
    let (mut services, mut logins) = (Vec::new(), BTreeMap::new());
    for service in &mut request.spec.get_or_insert_default().services {
        let Some(spec) = &mut service.spec else { continue };
        let deployed = present.iter().find(|it| it.name == spec.name);
        let may_add = keeps_volumes(spec);
        if may_add {
            logins.insert(image_of(spec).to_owned(), request.registry_logins.get(&spec.name));
        }
        services.push((spec, deployed, may_add));
    }
    let mut reads = Vec::new();
    for (image, login) in &logins {
        reads.push(declared_volumes(client, image, *login));
    }
    let results = join_all(reads).await;
    let images: BTreeMap<String, Result<Vec<String>, String>> = logins.into_keys().zip(results).collect();

    let (mut warnings, mut existing) = (Vec::new(), None::<Vec<String>>);
    for (spec, deployed, may_add) in services {
        let image = image_of(spec);
        let mut inputs = Inputs { deployed, may_add, renews, ..Default::default() };
        // A dry run builds nothing.
        let is_unbuilt = request.dry_run
            && registry_of(image) == CLUSTER_REGISTRY
            && deployed.is_none_or(|it| !it.labels.contains_key(UNREAD_LABEL));
        let read = images.get(image).filter(|read| may_add && (read.is_ok() || !is_unbuilt));
        inputs.is_unreadable = read.is_some_and(Result::is_err);
        if let Some(Ok(paths)) = read {
            inputs.declared = paths.as_slice();
        }
        let draft = named(spec, &inputs);
        // The service keeps its image. If it is from before 0.5, its volumes have never been read.
        if let Some(Err(cause)) = read
            && !draft.labels.contains_key(UNREAD_LABEL)
        {
            warnings.push(format!(
                "service {}: cannot read the VOLUME paths of its image ({cause}): list them under `volumes`, or their data may \
                 be lost with each task",
                spec.name
            ));
        }
        let added = added_targets(&draft, deployed);
        if added.is_empty() {
            *spec = draft;
            continue;
        }
        if existing.is_none() {
            existing = Some(volume_names(client).await?);
        }
        let login = request.registry_logins.get(&spec.name);
        let before = match deployed {
            Some(deployed) => declared_volumes(client, image_of(deployed), login).await.ok(),
            None => None,
        };
        let existing = existing.as_deref().unwrap_or_default();
        *spec = named(spec, &Inputs { declared_before: before.as_deref(), existing, ..inputs });
    }
    Ok(warnings)
}

/// Returns the notices for an applied stack. `before` has the services from before the deployment.
pub fn notices(applied: &ApplyStackResponse, before: &[ServiceSpec]) -> Vec<Notice> {
    let after: Vec<&ServiceSpec> = applied.services.iter().filter_map(|it| it.spec.as_ref()).collect();
    rules::notices(before, &after)
}

/// Lists the targets of the kept volumes that the deployed service lacks.
fn added_targets(spec: &ServiceSpec, deployed: Option<&ServiceSpec>) -> String {
    let added =
        kept(spec).filter(|new| deployed.into_iter().flat_map(kept).all(|old| old.source != new.source));
    added.map(|mount| mount.target.as_str()).collect::<Vec<_>>().join(", ")
}

async fn declared_volumes(
    client: &Client,
    image: &str,
    login: Option<&RegistryLogin>,
) -> Result<Vec<String>, String> {
    Ok(resolve::config(client, image, login, true).await?.volumes)
}

async fn volume_names(client: &Client) -> Result<Vec<String>, DeployError> {
    let listed = client.inventory().list_cluster_volumes(ListClusterVolumesRequest::default()).await;
    let copies = listed?.into_inner().volumes;
    Ok(copies.into_iter().filter_map(|copy| copy.volume).map(|volume| volume.name).collect())
}
