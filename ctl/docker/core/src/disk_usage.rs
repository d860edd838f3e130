//! The disk usage of a node's images, volumes and build cache in Docker's format.

use crate::{
    container::{list::image, parts::KnownContainer},
    image::{ListedImage, is_meant},
    times::rfc3339,
    version::ApiVersion,
    volume::InspectedVolume,
};
use proto::wire::{BuildCacheRecord, ImageSummary, LocalVolume};
use serde::Serialize;

/// Since when the room taken is told in sums.
const SUMS_SINCE: ApiVersion = ApiVersion(1, 52);
/// Docker's word for a size that nobody has counted: a volume may be a server's.
const NOT_COUNTED: i64 = -1;

/// The answer to `/system/df`: of old with all objects, since lately with sums.
#[derive(Debug, Serialize)]
#[serde(untagged)]
pub enum DiskUsage {
    /// All objects.
    #[serde(rename_all = "PascalCase")]
    Objects {
        /// What the images take together.
        layers_size: u64,
        /// The images.
        images: Vec<ListedImage>,
        /// None are shown.
        containers: [(); 0],
        /// The volumes.
        volumes: Vec<UsedVolume>,
        /// The records of the build cache.
        build_cache: Vec<CacheRecord>,
    },
    /// Sums.
    #[serde(rename_all = "PascalCase")]
    Sums {
        /// Of the images.
        image_usage: Sum<ListedImage>,
        /// None are shown.
        container_usage: Sum<()>,
        /// Of the volumes.
        volume_usage: Sum<UsedVolume>,
        /// Of the build cache.
        build_cache_usage: Sum<CacheRecord>,
    },
}

/// How many objects of a kind there are, and what they take.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct Sum<T> {
    active_count: usize,
    total_count: usize,
    total_size: u64,
    /// What would be free without those that nothing uses.
    reclaimable: u64,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    items: Vec<T>,
}

impl<T> Default for Sum<T> {
    fn default() -> Self {
        Sum { active_count: 0, total_count: 0, total_size: 0, reclaimable: 0, items: Vec::new() }
    }
}

/// A volume with how many need it.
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

impl From<LocalVolume> for UsedVolume {
    fn from(volume: LocalVolume) -> Self {
        let usage_data = UsageData { ref_count: volume.users.len(), size: NOT_COUNTED };
        UsedVolume { volume: volume.into(), usage_data }
    }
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
    /// Returns the usage in the format of an API version. The sums include their objects only if `verbose` is set.
    pub fn new(
        images: Vec<ImageSummary>,
        containers: &[KnownContainer],
        volumes: Vec<LocalVolume>,
        build_cache: Vec<BuildCacheRecord>,
        version: ApiVersion,
        verbose: bool,
    ) -> Self {
        let (image_count, total_size) = (images.len(), images.iter().map(|image| image.size_bytes).sum());
        let (volume_count, used) =
            (volumes.len(), volumes.iter().filter(|volume| !volume.users.is_empty()).count());
        let names: Vec<String> = containers.iter().map(|known| image(&known.task())).collect();
        let users = |image: &ImageSummary| names.iter().filter(|name| is_meant(image, name)).count();
        let unused = images.iter().filter(|image| users(image) == 0);
        let (unused_count, reclaimable) =
            unused.fold((0, 0), |(count, size), image| (count + 1, size + image.size_bytes));
        let listed = |image: ImageSummary| {
            let users = users(&image);
            ListedImage::new(image, version).used_by(users)
        };
        let mut images: Vec<ListedImage> = images.into_iter().map(listed).collect();
        let mut volumes: Vec<UsedVolume> = volumes.into_iter().map(UsedVolume::from).collect();
        let build_cache: Vec<CacheRecord> = build_cache.into_iter().map(CacheRecord::from).collect();
        if version < SUMS_SINCE {
            let containers = [];
            return DiskUsage::Objects { layers_size: total_size, images, containers, volumes, build_cache };
        }
        if !verbose {
            images.clear();
            volumes.clear();
        }
        DiskUsage::Sums {
            image_usage: Sum {
                active_count: image_count - unused_count,
                total_count: image_count,
                total_size,
                reclaimable,
                items: images,
            },
            container_usage: Sum::default(),
            volume_usage: Sum {
                active_count: used,
                total_count: volume_count,
                items: volumes,
                ..Sum::default()
            },
            build_cache_usage: Sum {
                active_count: build_cache.iter().filter(|record| record.in_use).count(),
                total_count: build_cache.len(),
                total_size: build_cache.iter().map(|record| record.size).sum(),
                reclaimable: build_cache
                    .iter()
                    .filter(|record| !record.in_use)
                    .map(|record| record.size)
                    .sum(),
                items: if verbose { build_cache } else { Vec::new() },
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::wire::{ContainerSpec, LocalContainer, ServiceSpec, Task, TaskSpec};

    fn of_image(image: &str) -> KnownContainer {
        let container = Some(ContainerSpec { image: image.into(), ..Default::default() });
        let task = Some(TaskSpec { container, ..Default::default() });
        let spec = Some(ServiceSpec { task, ..Default::default() });
        let container =
            LocalContainer { task: Some(Task { spec, ..Default::default() }), ..Default::default() };
        KnownContainer { container, ..Default::default() }
    }

    #[test]
    fn an_image_that_containers_have_is_not_told_to_be_there_for_nothing() {
        let image = |name: &str, size_bytes| ImageSummary {
            id: format!("sha256:{name}"),
            references: vec![format!("docker.io/library/{name}:1")],
            digests: vec![format!("docker.io/library/{name}@sha256:of-{name}")],
            size_bytes,
            ..Default::default()
        };
        let images = [("a", 1), ("b", 10), ("c", 100), ("d", 1000)].map(|(name, size)| image(name, size));
        let containers = ["a:1", "a:1", "b:1@sha256:of-b", "sha256:c"].map(of_image);
        let told = |minor| {
            let usage = DiskUsage::new(
                images.to_vec(),
                &containers,
                Vec::new(),
                Vec::new(),
                ApiVersion(1, minor),
                false,
            );
            serde_json::to_value(usage).unwrap()
        };
        let old = told(41);
        let counts = old["Images"].as_array().unwrap().iter().map(|image| image["Containers"].as_i64());
        assert_eq!(counts.collect::<Vec<_>>(), [2, 1, 1, 0].map(Some));
        let new = &told(52)["ImageUsage"];
        assert_eq!((&new["ActiveCount"], &new["Reclaimable"]), (&3.into(), &1000.into()));
    }

    #[test]
    fn the_room_taken_is_told_in_the_form_of_the_clients_version() {
        let image = ImageSummary { id: "sha256:a".into(), size_bytes: 7, ..Default::default() };
        let db = LocalVolume { name: "db".into(), users: vec!["service db".into()], ..Default::default() };
        let record = |size_bytes, in_use| BuildCacheRecord {
            r#type: "regular".into(),
            size_bytes,
            in_use,
            ..Default::default()
        };
        let cache = [record(1, true), record(10, false)];
        let told = |minor| {
            let usage = DiskUsage::new(
                vec![image.clone()],
                &[],
                vec![db.clone()],
                cache.to_vec(),
                ApiVersion(1, minor),
                false,
            );
            serde_json::to_value(usage).unwrap()
        };
        let (old, new) = (told(41), told(52));
        assert_eq!((&old["LayersSize"], &old["Images"][0]["Id"]), (&7.into(), &"sha256:a".into()));
        assert_eq!(
            (&old["Images"][0]["VirtualSize"], &told(44)["Images"][0]["VirtualSize"]),
            (&7.into(), &().into())
        );
        let volume = &old["Volumes"][0];
        assert_eq!((&volume["Name"], &volume["UsageData"]["RefCount"]), (&"db".into(), &1.into()));
        assert_eq!((&new["ImageUsage"]["TotalSize"], new.get("Images")), (&7.into(), None));
        assert_eq!(new["VolumeUsage"]["ActiveCount"], 1);
        assert_eq!(
            (&old["BuildCache"][1]["Type"], &old["BuildCache"][1]["Size"]),
            (&"regular".into(), &10.into())
        );
        let sums =
            serde_json::json!({ "ActiveCount": 1, "TotalCount": 2, "TotalSize": 11, "Reclaimable": 10 });
        assert_eq!(new["BuildCacheUsage"], sums);
    }
}
