//! Converts the `x-replication` keys of volumes and bind mounts.

use super::spec::name_of;
use compose::{At, Report, model::Project};
use std::collections::HashMap;

/// Returns the policies by the cluster names of their volumes, and reports contradictions.
pub fn policies(project: &Project, stack: &str, report: &Report) -> HashMap<String, bool> {
    let mut policies = HashMap::new();
    for (name, key) in declared(project, stack) {
        if policies.insert(name, key.value).is_some_and(|other| other != key.value) {
            report.error(&key.place, &key.path, "another entry sets the opposite for this volume: keep one");
        }
    }
    policies
}

/// Returns the keys, with the names of their volumes or host paths.
fn declared<'a>(project: &'a Project, stack: &str) -> Vec<(String, &'a At<bool>)> {
    let volumes = project.volumes.values().filter_map(|it| {
        Some((name_of(stack, &it.key, it.name.as_ref(), it.external), it.replication.as_ref()?))
    });
    let mounts = project.services.values().flat_map(|service| &service.mounts);
    let binds = mounts.filter_map(|it| Some((it.source.as_ref()?.value.clone(), it.replication.as_ref()?)));
    volumes.chain(binds).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::convert::testing::{loaded, shop_of};

    #[test]
    fn policies_use_cluster_names_and_an_anchor_of_the_same_name_is_ignored() {
        let file = "
x-replication: {ROLE: primary}
services:
  db: {image: app, volumes: ['data:/data', {type: bind, source: /srv, target: /a, x-replication: false}]}
volumes: {data: {x-replication: true}}";
        let (loaded, report) = loaded("f.yml", &[("f.yml", file)]);
        let expected = HashMap::from([("shop_data".to_owned(), true), ("/srv".to_owned(), false)]);
        assert_eq!(policies(&loaded.project, "shop", &report), expected);
        assert!(!report.has_errors());
    }

    #[test]
    fn a_bad_or_misplaced_key_is_an_error() {
        let bind = |target: &str, value: &str| {
            format!("{{type: bind, source: /srv, target: {target}, x-replication: {value}}}")
        };
        for (keys, expected) in [
            ("x-replication: true".to_owned(), "has no effect here"),
            ("volumes: [{type: volume, target: /a, x-replication: true}]".to_owned(), "has no effect here"),
            (format!("volumes: [{}]", bind("/a", "true, read_only: true")), "has no effect here"),
            (format!("volumes: [{}]", bind("/a", "2")), "expected true or false"),
            (format!("volumes: [{}, {}]", bind("/a", "true"), bind("/b", "false")), "the opposite"),
        ] {
            let file = format!("services: {{db: {{image: app, {keys}}}}}");
            let (_, errors, _) = shop_of("f.yml", &[("f.yml", &file)]);
            assert!(errors.len() == 1 && errors[0].contains(expected), "{keys}: {errors:?}");
        }
    }
}
