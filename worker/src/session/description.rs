//! Node description that this node reports to the managers.

use nix::unistd::gethostname;
use procfs::{Current, Meminfo};
use proto::{
    feature_level::FEATURE_LEVEL,
    model::{DiskCondition, GenericResources, NodeDescription},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    env,
    net::IpAddr,
    thread,
};

/// Describes this node; what can't be found out is left zero or empty.
pub fn describe(
    engine_labels: BTreeMap<String, String>,
    generic: GenericResources,
    data_path_addr: Option<IpAddr>,
) -> NodeDescription {
    let hostname = gethostname().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default();
    NodeDescription {
        is_shutting_down: false,
        host: None,
        hostname,
        os: env::consts::OS.into(),
        arch: image_architecture(env::consts::ARCH).into(),
        // Counts only processors this daemon, and so its containers, may run on.
        nano_cpus: thread::available_parallelism().map_or(0, |cpus| cpus.get() as u64 * 1_000_000_000),
        memory_bytes: Meminfo::current().map_or(0, |memory| memory.mem_total),
        version: env!("CARGO_PKG_VERSION").into(),
        engine_labels,
        feature_level: FEATURE_LEVEL,
        data_path_addr,
        local_subnets: BTreeSet::new(),
        container_subnets: BTreeSet::new(),
        addresses: BTreeSet::new(),
        generic,
        runtimes: BTreeSet::new(),
        certificate_issuer: String::new(),
        disk: DiskCondition::default(),
        volume_plugins: BTreeSet::new(),
    }
}

/// An architecture as images name it, from Rust's name for it.
fn image_architecture(rust: &str) -> &str {
    match rust {
        "x86_64" => "amd64",
        "x86" => "386",
        "aarch64" => "arm64",
        "powerpc64" if cfg!(target_endian = "little") => "ppc64le",
        "powerpc64" => "ppc64",
        "loongarch64" => "loong64",
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn this_machine_describes_itself() {
        let node = describe(BTreeMap::new(), GenericResources::new(), None);
        assert_eq!(node.os, "linux");
        assert!(
            !node.hostname.is_empty() && node.nano_cpus >= 1_000_000_000 && node.memory_bytes > 1 << 20,
            "{node:?}"
        );
    }

    #[test]
    fn architectures_are_named_as_images_name_them() {
        assert_eq!(
            ["x86_64", "aarch64", "riscv64", "s390x"].map(image_architecture),
            ["amd64", "arm64", "riscv64", "s390x"]
        );
    }
}
