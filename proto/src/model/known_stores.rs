//! Well-known databases and stores. Each needs its data directory to itself.

use super::ServiceSpec;

/// A database, cache or broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct KnownStore {
    /// The last components of the names of its images.
    pub images: &'static [&'static str],
    /// The TCP ports that identify it. Those that other programs often use, such as 9000, are omitted.
    pub ports: &'static [u16],
}

const fn store(images: &'static [&'static str], ports: &'static [u16]) -> KnownStore {
    KnownStore { images, ports }
}

/// All of them.
pub const KNOWN_STORES: &[KnownStore] = &[
    store(
        &[
            "postgres",
            "postgresql",
            "postgis",
            "pgvector",
            "pgvecto-rs",
            "timescaledb",
            "timescaledb-ha",
            "pgautoupgrade",
        ],
        &[5432, 5433],
    ),
    store(&["mysql", "mysql-server", "mariadb", "percona", "percona-server"], &[3306]),
    store(&["mongo", "mongodb", "mongodb-community-server"], &[27017]),
    store(&["redis", "redis-stack", "redis-stack-server", "valkey", "keydb", "dragonfly"], &[6379]),
    store(&["mssql/server", "azure-sql-edge"], &[1433]),
    store(&["oracle-free", "oracle-xe"], &[1521]),
    store(&["cassandra", "scylla"], &[9042]),
    store(&["cockroach"], &[26257]),
    store(&["etcd"], &[2379]),
    store(&["memcached"], &[11211]),
    store(&["elasticsearch", "opensearch", "solr", "meilisearch", "typesense", "qdrant"], &[]),
    store(&["couchdb", "arangodb", "neo4j", "surrealdb"], &[]),
    store(&["clickhouse", "clickhouse-server", "influxdb", "prometheus", "victoria-metrics"], &[]),
    store(&["rabbitmq", "kafka", "cp-kafka", "redpanda", "zookeeper", "minio"], &[]),
];

impl KnownStore {
    /// Returns the store that an image reference names.
    pub fn of_image(image: &str) -> Option<&'static Self> {
        let name = crate::image_reference::Parts::split(image).name;
        let is_named = |known: &&str| {
            name.strip_suffix(known).is_some_and(|rest| rest.is_empty() || rest.ends_with('/'))
        };
        KNOWN_STORES.iter().find(|store| store.images.iter().any(is_named))
    }
}

impl ServiceSpec {
    /// Returns whether it runs a known store, by its image or a published port. A job with such an image runs a client.
    pub fn is_known_store(&self) -> bool {
        !self.mode.is_job()
            && is_known_store(&self.task.container.image, self.ports.iter().map(|port| port.target.get()))
    }
}

/// Returns whether an image, or one of the container ports that are published, identifies a store.
pub fn is_known_store(image: &str, mut ports: impl Iterator<Item = u16>) -> bool {
    KnownStore::of_image(image).is_some()
        || ports.any(|port| KNOWN_STORES.iter().any(|store| store.ports.contains(&port)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_end_of_a_repository_name_identifies_a_store() {
        for image in ["postgres", "redis:7", "localhost:5000/a/mariadb:11@sha256:0", "mcr.test/mssql/server"]
        {
            assert!(KnownStore::of_image(image).is_some(), "{image}");
        }
        for image in ["postgres-exporter", "my-redis", "redis/app", "app:mysql", "bitwarden/server"] {
            assert_eq!(KnownStore::of_image(image), None, "{image}");
        }
    }
}
