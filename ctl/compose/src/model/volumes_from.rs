//! Expands `volumes_from` into mounts, so that the managers authorize them like any other mount.

use super::{Mount, MountKind, Project, Volume, links::is_in_stack};
use crate::{fields::Fields, place::At, report::Report};
use std::collections::BTreeSet;

/// An entry of `volumes_from`: `[service:]SERVICE[:ro|rw]`.
#[derive(Debug, Clone, PartialEq)]
pub struct VolumesFrom {
    /// The key of the service that has the mounts.
    pub service: At<String>,
    /// Whether all of them become read-only.
    pub read_only: bool,
}

pub(super) fn read(service: &Fields) -> Vec<VolumesFrom> {
    let entry = |text: At<String>| {
        let parts: Vec<&str> = text.split(':').collect();
        let (key, mode) = match parts[..] {
            [key] => (key, "rw"),
            [key, mode @ ("ro" | "rw")] | ["service", key, mode @ ("ro" | "rw")] => (key, mode),
            ["service", key] => (key, "rw"),
            ["container", ..] => {
                let message = "no service of this project has that container_name: mount its volumes by name";
                service.report.error(&text.place, &text.path, message);
                return None;
            }
            _ => {
                let message = "expected SERVICE, SERVICE:ro or SERVICE:rw";
                service.report.error(&text.place, &text.path, message);
                return None;
            }
        };
        Some(VolumesFrom { service: text.with(key.to_owned()), read_only: mode == "ro" })
    };
    service.nonempty_texts("volumes_from").into_iter().filter_map(entry).collect()
}

impl Project {
    /// Adds to each service the binds and volumes of the services in its `volumes_from`, including those that they inherit.
    pub(crate) fn expand_volumes_from(&mut self, report: &Report) {
        let keys: BTreeSet<String> = self.services.keys().cloned().collect();
        let mut pending = BTreeSet::new();
        for (key, service) in &mut self.services {
            service.volumes_from.retain(|source| is_in_stack(&source.service, &keys, report));
            if !service.volumes_from.is_empty() {
                pending.insert(key.clone());
            }
        }
        loop {
            let is_ready = |key: &&String| {
                self.services[*key].volumes_from.iter().all(|source| !pending.contains(&source.service.value))
            };
            let ready: Vec<String> = pending.iter().filter(is_ready).cloned().collect();
            if ready.is_empty() {
                break;
            }
            for key in ready {
                self.inherit_mounts(&key, report);
                pending.remove(&key);
            }
        }
        let sources = pending.iter().flat_map(|key| &self.services[key].volumes_from);
        for source in sources.map(|source| &source.service).filter(|it| pending.contains(&it.value)) {
            let message = "it leads to a cycle of volumes_from: remove one entry";
            report.error(&source.place, &source.path, message);
        }
        for (_, service) in self.services.iter_mut().filter(|(key, _)| pending.contains(*key)) {
            service.volumes_from.clear();
        }
    }

    /// At the same target, the service's own mount takes precedence, and then that of the last entry, as in Docker.
    fn inherit_mounts(&mut self, key: &str, report: &Report) {
        let target = |mount: &Mount| mount.target.trim_end_matches('/').to_owned();
        let mut targets: BTreeSet<String> = self.services[key].mounts.iter().map(target).collect();
        let mut inherited = Vec::new();
        for source in self.services[key].volumes_from.clone().iter().rev() {
            for mut mount in self.share_mounts(&source.service, report) {
                mount.read_only |= source.read_only;
                if targets.insert(target(&mount)) {
                    inherited.push(mount);
                }
            }
        }
        if let Some(service) = self.services.get_mut(key) {
            service.mounts.extend(inherited);
        }
    }

    /// Returns the binds and volumes of a service. Its anonymous volumes get names, because each task would have its own.
    fn share_mounts(&mut self, key: &At<String>, report: &Report) -> Vec<Mount> {
        let Some(service) = self.services.get_mut(&key.value) else { return Vec::new() };
        if !report.has_room(service.mounts.len(), &key.place) {
            return Vec::new();
        }
        let has_several_tasks = service.has_several_tasks();
        let mut shared = Vec::new();
        for mount in service.mounts.iter_mut().filter(|mount| mount.kind.value != MountKind::Tmpfs) {
            if mount.kind.value == MountKind::Volume && mount.source.is_none() {
                // The deployment shares that of the first slot, with the volumes of the image.
                if has_several_tasks {
                    continue;
                }
                let name = mount.target.with(volume_key(key, &mount.target));
                mount.source = Some(name.clone());
                self.volumes.entry(name.value.clone()).or_insert(Volume {
                    key: name,
                    name: None,
                    external: false,
                    driver: None,
                    driver_opts: Vec::new(),
                    labels: Vec::new(),
                    backup: None,
                    replication: None,
                });
            }
            shared.push(mount.clone());
        }
        shared
    }
}

/// Returns the key for a shared anonymous volume. It must stay the same across versions, because it names stored data.
fn volume_key(service: &str, target: &str) -> String {
    let escape = |byte: u8| match byte {
        b'/' => ".".to_owned(),
        _ if byte.is_ascii_alphanumeric() => char::from(byte).to_string(),
        _ => format!("-{byte:02x}"),
    };
    format!("{service}_anonymous_{}", target.trim_matches('/').bytes().map(escape).collect::<String>())
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #![proptest_config(crate::seeded())]

        #[test]
        fn different_targets_get_different_valid_keys(one in "a[a2e/._ é-]{0,4}a", other in "a[a2e/._ é-]{0,4}a") {
            let key = volume_key("db", &one);
            prop_assert!(key.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_.-".contains(&byte)));
            prop_assert_eq!(key == volume_key("db", &other), one == other);
        }
    }
}
