//! The node's disk usage, for `shoal system df`.

use super::volumes;
use crate::{distribution, images::of_store, node::Node};
use proto::{
    error_chain::full_chain,
    wire::{DiskUsage, GetDiskUsageResponse},
};
use tonic::Status;
use worker_images::ImageStore;

/// Measures images, containers, volumes, replicas and the build cache.
pub async fn measure(node: &Node, store: &ImageStore) -> Result<GetDiskUsageResponse, Status> {
    let totals = store.totals().await.map_err(|error| of_store(&error))?;
    let images = DiskUsage {
        total_count: totals.count as u64,
        active_count: totals.in_use as u64,
        size_bytes: totals.size,
        reclaimable_bytes: totals.reclaimable,
    };
    let data_dir = node.config.data_dir.clone();
    let containers = proto::blocking(move || {
        worker::container_sizes(&data_dir)
            .map_err(|error| Status::internal(format!("cannot measure containers: {}", full_chain(&error))))
    });
    let (containers, agent) = (containers.await?, node.running_engine());
    // Without an agent it is unknown which of them run, so none is reported as reclaimable.
    let containers = containers
        .into_iter()
        .map(|(task, size)| (size, agent.as_ref().is_none_or(|agent| agent.is_running(task))));
    let containers = sum(containers);
    let replicas = node.distribution.replicas().await?;
    let replicas = distribution::blocking(move || replicas.blob_sizes()).await?;
    let build_cache = node.build_cache.records("").await?;
    Ok(GetDiskUsageResponse {
        images: Some(images),
        containers: Some(containers),
        volumes: Some(sum(volumes::sizes(node).await?)),
        // Only the leader deletes replicas.
        replicas: Some(sum(replicas.into_iter().map(|size| (size, true)))),
        build_cache: Some(sum(build_cache.iter().map(|record| (record.size_bytes, record.in_use)))),
    })
}

/// Adds up objects, given the size of each and whether it is in use.
fn sum(objects: impl IntoIterator<Item = (u64, bool)>) -> DiskUsage {
    let mut usage = DiskUsage::default();
    for (size, is_active) in objects {
        usage.total_count += 1;
        usage.size_bytes += size;
        if is_active {
            usage.active_count += 1;
        } else {
            usage.reclaimable_bytes += size;
        }
    }
    usage
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_unused_objects_are_reclaimable() {
        let expected = DiskUsage { total_count: 3, active_count: 1, size_bytes: 111, reclaimable_bytes: 101 };
        assert_eq!(sum([(1, false), (10, true), (100, false)]), expected);
    }
}
