//! Fetches the input of the health rules.

use crate::{
    Observed,
    checks::services::needs_tasks,
    notices,
    observed::{is_ready, stack_of},
};
use docker_core::cluster::data_path_port;
use futures::future::{BoxFuture, join_all};
use proto::wire::{
    GetClusterRequest, GetHealthSignalsRequest, GetNodeLossForecastRequest, ListAlertsRequest,
    ListClusterImagesRequest, ListNodesRequest, ListReleasesRequest, ListReplicatedVolumesRequest,
    ListRoutesRequest, ListServicesRequest, ListStackSourcesRequest, ListTasksRequest,
    ListVolumeBackupsRequest, Release, ReplicatedVolume, StackSource, Task, alerts_client::AlertsClient,
    cluster_images_client::ClusterImagesClient, control_client::ControlClient, ingress_client::IngressClient,
    monitoring_client::MonitoringClient, replication_client::ReplicationClient,
    stack_sources_client::StackSourcesClient, volume_backups_client::VolumeBackupsClient,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};
use tokio::time::timeout;
use tonic::{Code, Response, Status, transport::Channel};

const RESPONSE_BYTES_MAX: usize = 1 << 30;
const CONCURRENT_RPCS: usize = 8;
const FORECAST_TIMEOUT: Duration = Duration::from_secs(3);

macro_rules! client {
    ($client:ident, $channel:expr) => {
        $client::new($channel.clone()).max_decoding_message_size(RESPONSE_BYTES_MAX)
    };
}

/// Fetches what the channel's user may see.
pub fn observe(channel: Channel) -> BoxFuture<'static, Result<Observed, Status>> {
    Box::pin(async move {
        let mut observed = objects(&channel).await?;
        let (services, stacks) = (services_to_explain(&observed), changed_stacks(&observed));
        (observed.tasks, observed.releases) =
            tokio::try_join!(tasks(&channel, &services), releases(&channel, &stacks))?;
        Ok(observed)
    })
}

/// Like [`observe()`], with the forecast of each node's loss. That is only a notice, so it is left out if it fails or is slow.
pub fn observe_with_forecast(channel: Channel) -> BoxFuture<'static, Result<Observed, Status>> {
    Box::pin(async move {
        let mut client = client!(MonitoringClient, channel);
        let forecast = async {
            let response =
                timeout(FORECAST_TIMEOUT, client.get_node_loss_forecast(GetNodeLossForecastRequest {})).await;
            Ok::<_, Status>(response.ok().and_then(Result::ok).map(Response::into_inner))
        };
        let (observed, forecast) = tokio::try_join!(observe(channel), forecast)?;
        Ok(Observed { forecast, ..observed })
    })
}

/// Lists the volumes that are replicated, or should be. A cluster without the feature has none.
pub fn replicated_volumes(channel: Channel) -> BoxFuture<'static, Result<Vec<ReplicatedVolume>, Status>> {
    Box::pin(async move {
        let listed = client!(ReplicationClient, channel)
            .list_replicated_volumes(ListReplicatedVolumesRequest {})
            .await;
        Ok(listed?.into_inner().volumes)
    })
}

/// Lists the sources of stacks. A cluster without the feature has none.
pub fn stack_sources(channel: Channel) -> BoxFuture<'static, Result<Vec<StackSource>, Status>> {
    Box::pin(async move {
        let listed =
            client!(StackSourcesClient, channel).list_stack_sources(ListStackSourcesRequest {}).await;
        Ok(listed?.into_inner().sources)
    })
}

async fn objects(channel: &Channel) -> Result<Observed, Status> {
    let (cluster, nodes, services, images, routes, backups, signals, alerts, replicated, sources) = tokio::try_join!(
        async { client!(ControlClient, channel).get_cluster(GetClusterRequest {}).await },
        async { client!(ControlClient, channel).list_nodes(ListNodesRequest {}).await },
        async { client!(ControlClient, channel).list_services(ListServicesRequest {}).await },
        async {
            client!(ClusterImagesClient, channel)
                .list_cluster_images(ListClusterImagesRequest {})
                .await
                .map(Response::into_inner)
        },
        async {
            client!(IngressClient, channel).list_routes(ListRoutesRequest {}).await.map(Response::into_inner)
        },
        async {
            let request = ListVolumeBackupsRequest::default();
            client!(VolumeBackupsClient, channel).list_volume_backups(request).await.map(Response::into_inner)
        },
        async {
            client!(MonitoringClient, channel)
                .get_health_signals(GetHealthSignalsRequest {})
                .await
                .map(Response::into_inner)
        },
        async {
            client!(AlertsClient, channel).list_alerts(ListAlertsRequest {}).await.map(Response::into_inner)
        },
        replicated_volumes(channel.clone()),
        stack_sources(channel.clone()),
    )?;
    let spec = cluster.get_ref().spec.clone().unwrap_or_default();
    let firing = alerts.alerts.iter().filter(|it| it.resolved_at == 0).filter_map(|it| it.incident.as_ref());
    Ok(Observed {
        root_ca: pki::validity(&cluster.get_ref().root_ca_pem),
        nodes: nodes.into_inner().nodes,
        services: services.into_inner().services,
        images,
        routes,
        backups,
        data_path_port: data_path_port(&spec),
        autolock: spec.autolock(),
        edge: spec.edge.unwrap_or_default(),
        replicated,
        sources,
        firing: firing.flat_map(|it| it.effects.iter().chain([it])).map(|it| it.subject.clone()).collect(),
        needs_encryption_choice: cluster.get_ref().needs_encryption_choice,
        reboots: cluster.get_ref().reboots.clone(),
        encryption: cluster.into_inner().encryption,
        signals,
        channels: alerts.channels,
        ..Default::default()
    })
}

/// Returns the IDs of the services whose tasks the rules need.
fn services_to_explain(observed: &Observed) -> Vec<String> {
    let has_lost_node = !observed.nodes.iter().all(is_ready);
    let routes = observed.signals.nodes.values().flat_map(|node| &node.routes);
    let failing: BTreeSet<&String> =
        routes.filter(|it| has_lost_node && it.errors > 0).map(|it| &it.service_id).collect();
    observed
        .live_services()
        .filter(|it| needs_tasks(it) || failing.contains(&it.id))
        .map(|it| it.id.clone())
        .collect()
}

/// Returns the stacks that may have a running or recently failed release. Each costs an RPC.
fn changed_stacks(observed: &Observed) -> Vec<String> {
    // This time is by the leader's clock. A release can fail long after it has changed a service.
    let since = observed.backups.now - 2 * notices::LIFETIME_MS;
    let changed = observed.live_services().filter(|it| it.updated_at > since || needs_tasks(it));
    let stacks: BTreeSet<&str> = changed.map(stack_of).filter(|stack| !stack.is_empty()).collect();
    stacks.into_iter().map(str::to_owned).collect()
}

async fn tasks(channel: &Channel, service_ids: &[String]) -> Result<Vec<Task>, Status> {
    let (mut tasks, mut batches) = (Vec::new(), vec![service_ids]);
    while let Some(batch) = batches.pop().filter(|batch| !batch.is_empty()) {
        let request = ListTasksRequest { services: batch.to_vec(), brief: true, ..Default::default() };
        match client!(ControlClient, channel).list_tasks(request).await {
            Ok(listed) => tasks.extend(listed.into_inner().tasks),
            // A service that was removed meanwhile must not hide the others' tasks.
            Err(error) if error.code() == Code::NotFound && batch.len() > 1 => {
                batches.extend(batch.chunks(batch.len().div_ceil(2)));
            }
            Err(error) if error.code() == Code::NotFound => {}
            Err(error) => return Err(error),
        }
    }
    Ok(tasks)
}

async fn releases(channel: &Channel, stacks: &[String]) -> Result<BTreeMap<String, Vec<Release>>, Status> {
    let mut releases = BTreeMap::new();
    for batch in stacks.chunks(CONCURRENT_RPCS) {
        let requests: Vec<_> =
            batch.iter().map(|stack| releases_of(channel.clone(), stack.clone())).collect();
        let responses = join_all(requests).await;
        for (stack, listed) in batch.iter().zip(responses) {
            releases.insert(stack.clone(), listed?);
        }
    }
    Ok(releases)
}

async fn releases_of(channel: Channel, stack: String) -> Result<Vec<Release>, Status> {
    match client!(ControlClient, channel)
        .list_releases(ListReleasesRequest { stack, with_specs: false })
        .await
    {
        Ok(listed) => Ok(listed.into_inner().releases),
        // The name is from a label, which need not identify a stack that the user may read.
        Err(error)
            if matches!(error.code(), Code::NotFound | Code::InvalidArgument | Code::PermissionDenied) =>
        {
            Ok(Vec::new())
        }
        Err(error) => Err(error),
    }
}
