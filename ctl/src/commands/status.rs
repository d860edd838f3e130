//! `status`: fetches what the health summary needs, and prints it.

use super::{Session, inspection, route, volume_backups};
use crate::{
    args::status::StatusArgs,
    client::Client,
    error::CliError,
    output::{
        status::{Observed, Status, needs_tasks},
        times,
    },
};
use proto::wire::{
    GetClusterRequest, InfoRequest, ListClusterImagesRequest, ListNodesRequest, ListServicesRequest,
    ListTasksRequest, Role,
};
use std::error::Error;
use tonic::Code;

/// Prints the cluster's health, and fails if anything is wrong.
pub async fn run(session: &Session, args: StatusArgs) -> Result<(), CliError> {
    let client = session.client().await?;
    let status = match observe(&client).await {
        Ok(observed) => Status::of(&observed, times::now_ms()),
        Err(error) if is_unavailable(&error) && is_manager(session, &client).await => {
            Status::without_quorum(error.message())
        }
        Err(error) => return Err(CliError::cluster(error)),
    };
    match args.format.as_deref() {
        None => session.printer.data(status.to_string())?,
        format => inspection::print(session, &[&status], format)?,
    }
    if status.healthy { Ok(()) } else { Err(CliError::Unhealthy) }
}

/// Fetches the objects of the summary, and the tasks of only those services that need them.
pub(super) async fn observe(client: &Client) -> Result<Observed, tonic::Status> {
    let (cluster, nodes, services, images, routes, backups) = tokio::try_join!(
        async { client.control().get_cluster(GetClusterRequest {}).await },
        async { client.control().list_nodes(ListNodesRequest {}).await },
        async { client.control().list_services(ListServicesRequest {}).await },
        async {
            match client.cluster_images().list_cluster_images(ListClusterImagesRequest {}).await {
                // Older managers store no images.
                Err(error) if error.code() == Code::Unimplemented => Ok(Default::default()),
                listed => listed.map(tonic::Response::into_inner),
            }
        },
        async {
            match route::list(client).await {
                // Older managers have no routes.
                Err(error) if error.code() == Code::Unimplemented => Ok(Default::default()),
                listed => listed,
            }
        },
        volume_backups::overview(client),
    )?;
    let mut observed = Observed {
        root_ca: pki::validity(&cluster.get_ref().root_ca_pem),
        nodes: nodes.into_inner().nodes,
        services: services.into_inner().services,
        tasks: Vec::new(),
        images,
        routes,
        backups,
        encryption: cluster.into_inner().encryption,
    };
    let ids: Vec<String> =
        observed.services.iter().filter(|it| needs_tasks(it)).map(|it| it.id.clone()).collect();
    let mut batches = vec![ids.as_slice()];
    while let Some(batch) = batches.pop().filter(|batch| !batch.is_empty()) {
        let request = ListTasksRequest { services: batch.to_vec(), brief: true, ..Default::default() };
        match client.control().list_tasks(request).await {
            Ok(listed) => observed.tasks.extend(listed.into_inner().tasks),
            // A service that was removed meanwhile must not hide the others' tasks.
            Err(error) if error.code() == Code::NotFound && batch.len() > 1 => {
                batches.extend(batch.chunks(batch.len().div_ceil(2)));
            }
            Err(error) if error.code() == Code::NotFound => {}
            Err(error) => return Err(error),
        }
    }
    Ok(observed)
}

/// Whether the daemon itself responded with `Unavailable`. A broken connection has the same code, and a source.
fn is_unavailable(error: &tonic::Status) -> bool {
    error.code() == Code::Unavailable && error.source().is_none()
}

/// Whether the daemon is a running manager. Other nodes fail RPCs for reasons unrelated to quorum.
async fn is_manager(session: &Session, client: &Client) -> bool {
    if session.host.is_cluster() {
        return true;
    }
    let info = client.node().info(InfoRequest {}).await;
    info.is_ok_and(|info| info.get_ref().state == "active" && info.get_ref().role() == Role::Manager)
}
