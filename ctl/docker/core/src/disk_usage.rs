//! The disk usage of a node's images, containers, volumes and build cache in Docker's format.

use crate::{
    container::{list::ListedContainer, parts::KnownContainer},
    image::ListedImage,
    times::rfc3339,
    version::ApiVersion,
    volume::InspectedVolume,
};
use proto::wire::{BuildCacheRecord, ContainerSize, ImageSummary, LocalVolume};
use serde::Serialize;
use std::collections::HashMap;

/// The first version that reports totals.
const SUMS_SINCE: ApiVersion = ApiVersion(1, 52);
/// The size of a volume that is not in the data directory.
const NOT_COUNTED: i64 = -1;

/// The objects that were measured; `None` for a type that was not requested.
#[derive(Debug, Default)]
pub struct Measurements {
    /// The images.
    pub images: Option<Images>,
    /// The containers.
    pub containers: Option<Containers>,
    /// The volumes.
    pub volumes: Option<Volumes>,
    /// The records of the build cache.
    pub build_cache: Option<Vec<BuildCacheRecord>>,
}

/// A node's images.
#[derive(Debug)]
pub struct Images {
    /// All of them.
    pub all: Vec<ImageSummary>,
    /// The size of their layers, each counted once.
    pub layers_bytes: u64,
}

/// A node's containers.
#[derive(Debug)]
pub struct Containers {
    /// All of them.
    pub all: Vec<KnownContainer>,
    /// Their sizes, by ID.
    pub sizes: HashMap<String, ContainerSize>,
}

/// A node's volumes.
#[derive(Debug)]
pub struct Volumes {
    /// All of them.
    pub all: Vec<LocalVolume>,
    /// The sizes in bytes of those in the data directory, by name.
    pub sizes: HashMap<String, u64>,
}

/// The response to `/system/df`.
#[derive(Debug, Serialize)]
#[serde(untagged)]
pub enum DiskUsage {
    /// The format before version 1.52: all objects, and null for a type that was not requested.
    #[serde(rename_all = "PascalCase")]
    Objects {
        /// The total size of the images.
        layers_size: u64,
        /// The images.
        images: Option<Vec<ListedImage>>,
        /// The containers.
        containers: Option<Vec<ListedContainer>>,
        /// The volumes.
        volumes: Option<Vec<UsedVolume>>,
        /// The records of the build cache.
        build_cache: Option<Vec<CacheRecord>>,
    },
    /// Totals for each requested type.
    #[serde(rename_all = "PascalCase")]
    Sums {
        /// Of the images.
        #[serde(skip_serializing_if = "crate::omit::empty")]
        image_usage: Option<Sum<ListedImage>>,
        /// Of the containers.
        #[serde(skip_serializing_if = "crate::omit::empty")]
        container_usage: Option<Sum<ListedContainer>>,
        /// Of the volumes.
        #[serde(skip_serializing_if = "crate::omit::empty")]
        volume_usage: Option<Sum<UsedVolume>>,
        /// Of the build cache.
        #[serde(skip_serializing_if = "crate::omit::empty")]
        build_cache_usage: Option<Sum<CacheRecord>>,
    },
}

/// The number and the total size of the objects of one type.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct Sum<T> {
    active_count: usize,
    total_count: usize,
    total_size: u64,
    /// The bytes that removing the unused objects would free.
    reclaimable: u64,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    items: Vec<T>,
}

impl<T> Sum<T> {
    /// Adds up objects, each with its size and whether it is in use. Keeps the objects if `keeps_items` is set.
    fn of(objects: impl Iterator<Item = (T, u64, bool)>, keeps_items: bool) -> Self {
        let mut sum =
            Sum { active_count: 0, total_count: 0, total_size: 0, reclaimable: 0, items: Vec::new() };
        for (item, size, is_active) in objects {
            sum.total_count += 1;
            sum.total_size += size;
            if is_active {
                sum.active_count += 1;
            } else {
                sum.reclaimable += size;
            }
            if keeps_items {
                sum.items.push(item);
            }
        }
        sum
    }
}

/// A volume with its size and the number of its users.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct UsedVolume {
    #[serde(flatten)]
    volume: InspectedVolume,
    usage_data: UsageData,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct UsageData {
    ref_count: usize,
    size: i64,
}

/// A record of the build cache.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct CacheRecord {
    #[serde(rename = "ID")]
    id: String,
    r#type: String,
    description: String,
    in_use: bool,
    /// Always false: removing a record frees its whole size.
    shared: bool,
    size: u64,
    created_at: String,
    last_used_at: String,
}

impl From<BuildCacheRecord> for CacheRecord {
    fn from(record: BuildCacheRecord) -> Self {
        Self {
            id: record.id,
            r#type: record.r#type,
            description: record.description,
            in_use: record.in_use,
            shared: false,
            size: record.size_bytes,
            created_at: rfc3339(record.created_at),
            last_used_at: rfc3339(record.last_used_at),
        }
    }
}

impl DiskUsage {
    /// Returns the usage in the format of an API version. The totals include their objects only if `verbose` is set.
    pub fn new(measured: Measurements, version: ApiVersion, verbose: bool, now_ms: i64) -> Self {
        let keeps_items = verbose || version < SUMS_SINCE;
        let image_usage = measured.images.map(|images| images.sum(version, keeps_items));
        let container_usage = measured.containers.map(|containers| containers.sum(now_ms, keeps_items));
        let volume_usage = measured.volumes.map(|volumes| volumes.sum(keeps_items));
        let cached = |record: BuildCacheRecord| {
            let (size, in_use) = (record.size_bytes, record.in_use);
            (CacheRecord::from(record), size, in_use)
        };
        let build_cache_usage =
            measured.build_cache.map(|records| Sum::of(records.into_iter().map(cached), keeps_items));
        if version >= SUMS_SINCE {
            return DiskUsage::Sums { image_usage, container_usage, volume_usage, build_cache_usage };
        }
        DiskUsage::Objects {
            layers_size: image_usage.as_ref().map_or(0, |sum| sum.total_size),
            images: image_usage.map(|sum| sum.items),
            containers: container_usage.map(|sum| sum.items),
            volumes: volume_usage.map(|sum| sum.items),
            build_cache: build_cache_usage.map(|sum| sum.items),
        }
    }
}

impl Images {
    fn sum(self, version: ApiVersion, keeps_items: bool) -> Sum<ListedImage> {
        let listed = |image: ImageSummary| {
            let (unshared, is_used) =
                (image.size_bytes.saturating_sub(image.shared_size_bytes), image.containers > 0);
            (ListedImage::new(image, version), unshared, is_used)
        };
        Sum { total_size: self.layers_bytes, ..Sum::of(self.all.into_iter().map(listed), keeps_items) }
    }
}

impl Containers {
    fn sum(self, now_ms: i64, keeps_items: bool) -> Sum<ListedContainer> {
        let listed = |known: &KnownContainer| {
            let size = self.sizes.get(known.id());
            let writable = size.map_or(0, |size| size.writable_bytes);
            (ListedContainer::new(known, now_ms).with_size(size), writable, known.is_running())
        };
        Sum::of(self.all.iter().map(listed), keeps_items)
    }
}

impl Volumes {
    fn sum(self, keeps_items: bool) -> Sum<UsedVolume> {
        let Volumes { all, sizes } = self;
        let used = |volume: LocalVolume| {
            let (bytes, ref_count) = (sizes.get(&volume.name).copied(), volume.users.len());
            let size = bytes.and_then(|bytes| i64::try_from(bytes).ok()).unwrap_or(NOT_COUNTED);
            let used = UsedVolume { volume: volume.into(), usage_data: UsageData { ref_count, size } };
            (used, bytes.unwrap_or(0), ref_count > 0)
        };
        Sum::of(all.into_iter().map(used), keeps_items)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn usage(minor: u16) -> Value {
        let image = |size_bytes, containers| ImageSummary {
            size_bytes,
            shared_size_bytes: 1,
            containers,
            ..Default::default()
        };
        let volume = |name: &str, users| LocalVolume { name: name.into(), users, ..Default::default() };
        let measured = Measurements {
            images: Some(Images { all: vec![image(11, 2), image(101, 0)], layers_bytes: 111 }),
            containers: None,
            volumes: Some(Volumes {
                all: vec![
                    volume("db", vec!["container db".into()]),
                    volume("old", vec![]),
                    volume("nfs", vec![]),
                ],
                sizes: [("db".into(), 7), ("old".into(), 70)].into(),
            }),
            build_cache: Some(vec![BuildCacheRecord { size_bytes: 5, ..Default::default() }]),
        };
        serde_json::to_value(DiskUsage::new(measured, ApiVersion(1, minor), false, 0)).unwrap()
    }

    #[test]
    fn older_clients_get_every_object_with_its_size() {
        let usage = usage(41);
        assert_eq!((&usage["LayersSize"], &usage["Images"][0]["Containers"]), (&json!(111), &json!(2)));
        assert_eq!(usage["Volumes"][0]["UsageData"], json!({"RefCount": 1, "Size": 7}));
        assert_eq!(usage["Volumes"][2]["UsageData"], json!({"RefCount": 0, "Size": -1}));
        assert_eq!((&usage["Containers"], &usage["BuildCache"][0]["Size"]), (&Value::Null, &json!(5)));
    }

    #[test]
    fn newer_clients_get_totals_in_which_shared_layers_are_not_reclaimable() {
        let expected = json!({
            "ImageUsage": {"ActiveCount": 1, "TotalCount": 2, "TotalSize": 111, "Reclaimable": 100},
            "VolumeUsage": {"ActiveCount": 1, "TotalCount": 3, "TotalSize": 77, "Reclaimable": 70},
            "BuildCacheUsage": {"ActiveCount": 0, "TotalCount": 1, "TotalSize": 5, "Reclaimable": 5},
        });
        assert_eq!(usage(52), expected);
    }
}
