//! The RPCs that the dashboard uses. Their futures are boxed, so that those of pages stay small.

use futures::future::BoxFuture;
use proto::wire::{
    access_client::AccessClient, alerts_client::AlertsClient, builds_client::BuildsClient,
    cluster_images_client::ClusterImagesClient, containers_client::ContainersClient,
    control_client::ControlClient, ingress_client::IngressClient, inventory_client::InventoryClient,
    log_search_client::LogSearchClient, monitoring_client::MonitoringClient,
    stack_sources_client::StackSourcesClient, volume_backups_client::VolumeBackupsClient, *,
};
use std::{error::Error, time::Duration};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Status, Streaming, transport::Channel};

const RESPONSE_BYTES_MAX: usize = 1 << 30;
/// Less than the minute after which the browser abandons a request.
const DRY_RUN_TIMEOUT: Duration = Duration::from_secs(45);

/// The cluster's API, as one user.
#[derive(Clone)]
pub struct Api(pub Channel);

macro_rules! rpcs {
    ($($client:ident { $($name:ident($request:ty) -> $response:ty;)* })*) => {
        impl Api {$($(
            pub fn $name(&self, request: $request) -> BoxFuture<'static, Result<$response, Status>> {
                let mut client = $client::new(self.0.clone()).max_decoding_message_size(RESPONSE_BYTES_MAX);
                Box::pin(async move { client.$name(request).await.map(tonic::Response::into_inner) })
            }
        )*)*}
    };
}

rpcs! {
    AccessClient {
        list_users(ListUsersRequest) -> ListUsersResponse;
        read_audit(ReadAuditRequest) -> Streaming<AuditRecords>;
        remove_user(RemoveUserRequest) -> RemoveUserResponse;
    }
    AlertsClient {
        list_alerts(ListAlertsRequest) -> ListAlertsResponse;
    }
    BuildsClient {
        list_build_cache(ListBuildCacheRequest) -> ListBuildCacheResponse;
    }
    ClusterImagesClient {
        list_cluster_images(ListClusterImagesRequest) -> ListClusterImagesResponse;
        remove_cluster_image(RemoveClusterImageRequest) -> RemoveImageResponse;
    }
    ContainersClient {
        open(ReceiverStream<ContainerInput>) -> Streaming<ContainerOutput>;
    }
    ControlClient {
        control_rollout(ControlRolloutRequest) -> Service;
        explain_service(ExplainServiceRequest) -> ExplainServiceResponse;
        get_cluster(GetClusterRequest) -> Cluster;
        get_node(GetNodeRequest) -> Node;
        get_service(GetServiceRequest) -> Service;
        get_stack(GetStackRequest) -> Stack;
        get_task(GetTaskRequest) -> Task;
        list_networks(ListNetworksRequest) -> ListNetworksResponse;
        list_nodes(ListNodesRequest) -> ListNodesResponse;
        list_payloads(ListPayloadsRequest) -> ListPayloadsResponse;
        list_releases(ListReleasesRequest) -> ListReleasesResponse;
        list_services(ListServicesRequest) -> ListServicesResponse;
        list_stacks(ListStacksRequest) -> ListStacksResponse;
        list_tasks(ListTasksRequest) -> ListTasksResponse;
        reboot_nodes(RebootNodesRequest) -> RebootNodesResponse;
        remove_network(RemoveNetworkRequest) -> RemoveNetworkResponse;
        remove_node(RemoveNodeRequest) -> RemoveNodeResponse;
        remove_payload(RemovePayloadRequest) -> RemovePayloadResponse;
        remove_service(RemoveServiceRequest) -> RemoveServiceResponse;
        remove_stack(RemoveStackRequest) -> RemoveStackResponse;
        rollback_service(RollbackServiceRequest) -> Service;
        rollback_stack(RollbackStackRequest) -> ApplyStackResponse;
        service_history(ServiceHistoryRequest) -> ServiceHistoryResponse;
        start_job(StartJobRequest) -> Service;
        update_node(UpdateNodeRequest) -> Node;
        update_service(UpdateServiceRequest) -> Service;
        watch_events(WatchEventsRequest) -> Streaming<ClusterEvents>;
    }
    IngressClient {
        list_certificates(ListCertificatesRequest) -> ListCertificatesResponse;
        list_routes(ListRoutesRequest) -> ListRoutesResponse;
    }
    InventoryClient {
        get_caller(GetCallerRequest) -> GetCallerResponse;
        get_service_counters(GetServiceCountersRequest) -> GetServiceCountersResponse;
        list_allocations(ListAllocationsRequest) -> ListAllocationsResponse;
        list_cluster_volumes(ListClusterVolumesRequest) -> ListClusterVolumesResponse;
        list_node_data(ListNodeDataRequest) -> ListNodeDataResponse;
    }
    LogSearchClient {
        search_logs(SearchLogsRequest) -> Streaming<LogBatch>;
    }
    MonitoringClient {
        get_health_signals(GetHealthSignalsRequest) -> HealthSignals;
        get_load_history(LoadHistoryRequest) -> LoadHistory;
    }
    StackSourcesClient {
        edit_stack(EditStackRequest) -> EditStackResponse;
        follow_stack(FollowStackRequest) -> StackSource;
        get_stack_source(GetStackSourceRequest) -> StackSource;
        plan_run(PlanRunRequest) -> EditStackResponse;
        sync_stack(SyncStackRequest) -> StackSource;
        unfollow_stack(StackSourceName) -> StackSource;
    }
    VolumeBackupsClient {
        list_volume_backups(ListVolumeBackupsRequest) -> ListVolumeBackupsResponse;
        set_backup_policy(SetBackupPolicyRequest) -> SetBackupPolicyResponse;
        start_stack_operation(StartStackOperationRequest) -> StartVolumeOperationResponse;
        start_volume_operation(StartVolumeOperationRequest) -> StartVolumeOperationResponse;
    }
}

/// Waits for a dry run of a stack. If it takes too long, as with a repository that hangs, the changes are unknown.
pub async fn dry_run(
    api: &Api,
    stack: &str,
    rpc: BoxFuture<'_, Result<EditStackResponse, Status>>,
) -> Result<EditStackResponse, Status> {
    if let Ok(response) = tokio::time::timeout(DRY_RUN_TIMEOUT, rpc).await {
        return response;
    }
    let cause = format!("the repository or a registry has not responded in {} s", DRY_RUN_TIMEOUT.as_secs());
    // A new stack has no version to hold the deployment to.
    let source =
        api.get_stack_source(GetStackSourceRequest { stack: stack.to_owned(), first_run: u64::MAX }).await;
    let source = source
        .map_err(|_| Status::deadline_exceeded(format!("{cause}, and nothing has changed: try again")))?;
    let warnings = vec![format!("the changes are unknown, because {cause}")];
    Ok(EditStackResponse {
        stack: source.stack,
        version: source.version,
        warnings,
        is_unknown: true,
        ..Default::default()
    })
}

/// Whether the connection failed. An error that a server sent has no source.
pub fn is_disconnected(error: &Status) -> bool {
    error.source().is_some() || matches!(error.code(), Code::Unknown | Code::Cancelled)
}

/// Whether an error is about the request, and not about the availability of the cluster.
pub fn is_rejection(error: &Status) -> bool {
    matches!(error.code(), Code::NotFound | Code::PermissionDenied | Code::InvalidArgument)
}

/// Returns the message of an error for a user.
pub fn describe(error: &Status) -> &str {
    match error.message() {
        _ if error.source().is_some() => "the connection to the cluster was lost",
        "" => error.code().description(),
        message => message,
    }
}
