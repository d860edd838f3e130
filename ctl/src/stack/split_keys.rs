//! Compatibility with 0.2 and older, which stored the label or volume option `"a=b": c` as `a` with the value `b=c`.
//!
//! Correcting a deployed key would replace healthy tasks, or fail for a network, which cannot be updated.

use super::spec::{name_of, scoped};
use compose::{Report, model::Project};
use proto::wire::{NetworkSpec, ServiceSpec, StackSpec};
use std::collections::HashMap;

/// Returns whether a key contains `=`.
pub fn are_in(map: &HashMap<String, String>) -> bool {
    map.keys().any(|key| key.contains('='))
}

/// Keeps the split keys of deployed containers and their volumes until the image changes. Images must be pinned first.
pub fn keep_in_services(spec: &mut StackSpec, project: &Project, deployed: &[ServiceSpec], report: &Report) {
    for service in project.services.values() {
        let name = scoped(&spec.name, &service.key);
        let Some((wanted, existing)) = super::deployed::with_same_image(spec, deployed, &name) else {
            continue;
        };
        let mut is_kept = keep(&mut wanted.labels, &existing.labels);
        for (wanted, existing) in wanted.mounts.iter_mut().zip(&existing.mounts) {
            if let (Some(wanted), Some(existing)) = (&mut wanted.volume, &existing.volume) {
                is_kept |= keep(&mut wanted.labels, &existing.labels);
                is_kept |= keep(&mut wanted.driver_options, &existing.driver_options);
            }
        }
        if is_kept {
            let message = "keys that contain `=` stay split there, as deployed, until the image changes";
            report.warn(&service.key.place, &service.key.path, message);
        }
    }
}

/// Keeps the split label keys of deployed networks.
pub fn keep_in_networks(spec: &mut StackSpec, project: &Project, deployed: &[NetworkSpec], report: &Report) {
    for network in project.networks.values() {
        let name = name_of(&spec.name, &network.key, network.name.as_ref(), network.external);
        if let Some(wanted) = spec.networks.iter_mut().find(|it| it.name == name)
            && let Some(existing) = deployed.iter().find(|it| it.name == name)
            && keep(&mut wanted.labels, &existing.labels)
        {
            let message = "keys that contain `=` stay split there, as deployed, until the network is removed";
            report.warn(&network.key.place, &network.key.path, message);
        }
    }
}

/// Replaces `wanted` with `existing` if that is its split form. Several keys can split to the same one.
fn keep(wanted: &mut HashMap<String, String>, existing: &HashMap<String, String>) -> bool {
    if !are_in(wanted) || are_in(existing) {
        return false;
    }
    let joined: Vec<String> = wanted.iter().map(|(key, value)| format!("{key}={value}")).collect();
    let is_split = joined.iter().all(|entry| existing.contains_key(crate::spec::lists::name_of(entry)))
        && existing.iter().all(|(key, value)| joined.contains(&format!("{key}={value}")));
    if is_split {
        wanted.clone_from(existing);
    }
    is_split
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::stack::tests::{loaded, shop_of};

    fn file(image: &str, entry: &str) -> String {
        format!(
            "services: {{web: {{image: {image}, labels: &map {{{entry}}}, volumes: ['data:/data']}}}}\n\
             volumes: {{data: {{driver: plugin, labels: *map, driver_opts: *map}}}}\n\
             networks: {{default: {{labels: *map}}}}"
        )
    }

    fn stack(text: &str) -> StackSpec {
        let (spec, errors, _) = shop_of("f.yml", &[("f.yml", text)]);
        assert_eq!(errors, [""; 0]);
        spec
    }

    #[test]
    fn a_key_keeps_its_equals_sign() {
        let mut spec = stack(&file("app, deploy: {labels: {'a=b': c}}", "'a=b': c"));
        let service = spec.services.remove(0).spec.unwrap();
        let mut container = service.task.unwrap().container.unwrap();
        let (volume, network) = (container.mounts.remove(0).volume.unwrap(), spec.networks.remove(0));
        for map in [service.labels, container.labels, volume.labels, volume.driver_options, network.labels] {
            assert_eq!((map["a=b"].as_str(), map.get("a")), ("c", None));
        }
    }

    #[test]
    fn split_keys_stay_until_the_tasks_are_replaced_anyway() {
        let old = stack(&file("app", "a: b=c"));
        let redeployed = |text: &str| {
            let (mut spec, (read, report)) = (stack(text), loaded("f.yml", &[("f.yml", text)]));
            keep_in_services(&mut spec, &read.project, old.services[0].spec.as_slice(), &report);
            keep_in_networks(&mut spec, &read.project, &old.networks, &report);
            (spec, report.warnings().len())
        };
        assert_eq!(redeployed(&file("app", "'a=b': c")), (old.clone(), 2));
        let (new_value, new_image) = (file("app", "'a=b': d"), file("other", "'a=b': c"));
        assert_eq!(redeployed(&new_value), (stack(&new_value), 0));
        assert_eq!(redeployed(&new_image).0.services, stack(&new_image).services);
    }
}
