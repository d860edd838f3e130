//! Rejects extensions that an older leader would ignore.

use crate::{ApiError, Backend};
use proto::wire::GetClusterRequest;

/// Fails if there are `options` and the cluster's feature level is too low for them.
pub(crate) async fn require(backend: &Backend, options: Vec<&'static str>) -> Result<(), ApiError> {
    if options.is_empty() {
        return Ok(());
    }
    let cluster = backend.control()?.get_cluster(GetClusterRequest {}).await?.into_inner();
    Ok(docker_core::feature_level::check(&options, cluster.feature_level)?)
}
