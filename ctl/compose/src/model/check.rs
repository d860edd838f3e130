//! What the parts of a project say of each other: profiles, and names that must be there.

use super::{Build, MountKind, Project, Service};
use crate::{place::At, report::Report};
use std::collections::{BTreeMap, BTreeSet};

/// The profile that means all of them.
const EVERY_PROFILE: &str = "*";

impl Project {
    /// Leaves out the services that are part of none of these profiles. Those without any stay.
    pub fn choose(&mut self, profiles: &[String], report: &Report) {
        let is_chosen = |service: &Service| {
            let chosen = |own: &At<String>| {
                // As in Compose, the empty name is active unless another one is.
                profiles.is_empty() && own.is_empty()
                    || profiles.iter().any(|profile| profile == EVERY_PROFILE || *profile == own.value)
            };
            service.profiles.is_empty() || service.profiles.iter().any(chosen)
        };
        let left_out: BTreeSet<String> = self
            .services
            .iter()
            .filter(|(_, service)| !is_chosen(service))
            .map(|(name, _)| name.clone())
            .collect();
        let active = self.services.keys().map(String::as_str).filter(|name| !left_out.contains(*name));
        let needed: BTreeSet<String> = self.build_closure(active).into_iter().map(str::to_owned).collect();
        for name in &left_out {
            self.build_only.extend(self.services.remove_entry(name).filter(|_| needed.contains(name)));
        }
        for service in self.services.values_mut() {
            service.depends_on.retain(|dependency| {
                let name = &dependency.service;
                if left_out.contains(&name.value) && dependency.required {
                    let message = format!("service `{}` is not in an active profile: enable one with --profile, or set required: false", name.value);
                    report.error(&name.place, &name.path, message);
                }
                !left_out.contains(&name.value)
            });
        }
        if self.services.is_empty() && !left_out.is_empty() && !report.has_errors() {
            let message = format!(
                "no service is in an active profile: enable one with --profile (disabled services: {})",
                left_out.into_iter().collect::<Vec<_>>().join(", ")
            );
            report.error(&crate::SourceLocation::outside("--profile"), &crate::KeyPath::root(), message);
        }
    }

    /// Returns a service, also if it is only built.
    pub fn any_service(&self, key: &str) -> Option<&Service> {
        self.services.get(key).or_else(|| self.build_only.get(key))
    }

    /// Returns these services and all that their builds use as contexts, directly or indirectly.
    pub fn build_closure<'a>(&'a self, keys: impl IntoIterator<Item = &'a str>) -> BTreeSet<&'a str> {
        let (mut seen, mut next) = (BTreeSet::new(), Vec::from_iter(keys));
        while let Some(key) = next.pop() {
            if seen.insert(key) {
                let build = self.any_service(key).and_then(|service| service.build.as_ref());
                next.extend(
                    build.into_iter().flat_map(Build::service_contexts).map(|(_, service)| service.value),
                );
            }
        }
        seen
    }

    /// Notes names of things that the project does not have.
    pub fn check_names(&self, report: &Report) {
        for service in self.services.values() {
            for attachment in &service.networks {
                if attachment.network.value != "default" {
                    known(&self.networks, "network", &attachment.network, report);
                }
            }
            for mount in service.mounts.iter().filter(|mount| mount.kind.value == MountKind::Volume) {
                if let Some(source) = &mount.source {
                    known(&self.volumes, "volume", source, report);
                }
            }
            service.secrets.iter().for_each(|secret| known(&self.secrets, "secret", &secret.source, report));
            for secret in service.routes.iter().flat_map(|route| route.secrets()) {
                known(&self.secrets, "secret", secret, report);
            }
            service.configs.iter().for_each(|config| known(&self.configs, "config", &config.source, report));
            for dependency in service.depends_on.iter().filter(|dependency| dependency.required) {
                known(&self.services, "service", &dependency.service, report);
            }
        }
        self.check_order(report);
    }

    /// Notes services that wait for each other.
    fn check_order(&self, report: &Report) {
        let mut settled: BTreeSet<&str> = BTreeSet::new();
        loop {
            let is_settled = |service: &Service| {
                let there = |name: &str| settled.contains(name) || !self.services.contains_key(name);
                service.depends_on.iter().all(|dependency| there(&dependency.service))
            };
            let next: Vec<&str> = self
                .services
                .iter()
                .filter(|(name, service)| !settled.contains(name.as_str()) && is_settled(service))
                .map(|(name, _)| name.as_str())
                .collect();
            if next.is_empty() {
                break;
            }
            settled.extend(next);
        }
        // Of those left, some only wait for the ones in a circle: what waits for itself is in one.
        for (name, service) in self.services.iter().filter(|(name, _)| !settled.contains(name.as_str())) {
            if let Some(dependency) =
                service.depends_on.iter().find(|dependency| self.leads_to(&dependency.service, name))
            {
                let place = &dependency.service;
                let message = format!(
                    "services `{name}` and `{}` form a dependency cycle: remove one of the dependencies",
                    place.value
                );
                report.error(&place.place, &place.path, message);
            }
        }
    }

    /// Returns whether `from` is `to`, or depends on it directly or indirectly.
    pub(super) fn leads_to(&self, from: &str, to: &str) -> bool {
        let (mut seen, mut next) = (BTreeSet::new(), vec![from]);
        while let Some(name) = next.pop() {
            if name == to {
                return true;
            }
            if seen.insert(name) {
                let service = self.services.get(name);
                next.extend(
                    service
                        .into_iter()
                        .flat_map(|service| &service.depends_on)
                        .map(|dependency| dependency.service.as_str()),
                );
            }
        }
        false
    }
}

fn known<T>(all: &BTreeMap<String, T>, kind: &str, name: &At<String>, report: &Report) {
    if all.contains_key(&name.value) {
        return;
    }
    let those = match all.is_empty() {
        true => format!("the project has no {kind}s"),
        false => {
            format!("defined {kind}s: {}", all.keys().map(String::as_str).collect::<Vec<_>>().join(", "))
        }
    };
    report.error(
        &name.place,
        &name.path,
        format!("{kind} `{}` is not defined under {kind}s; {those}", name.value),
    );
}
