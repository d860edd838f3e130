//! Turns `container:NAME` into `service:KEY` where NAME is the `container_name` of a service in the project.

use crate::node::{Node, Value};
use std::collections::BTreeMap;

pub(super) fn resolve(tree: &mut Node) {
    let Some(services) =
        tree.as_map_mut().and_then(|root| root.get_mut("services")).and_then(Node::as_map_mut)
    else {
        return;
    };
    let keys: BTreeMap<String, String> = services
        .iter()
        .filter_map(|(key, node)| {
            Some((node.as_map()?.get("container_name")?.as_text()?.to_owned(), key.text.clone()))
        })
        .collect();
    let rewrite = |node: &mut Node| {
        let Some(reference) = node.as_text().and_then(|text| text.strip_prefix("container:")) else { return };
        let (name, mode) = reference.split_at(reference.find(':').unwrap_or(reference.len()));
        if let Some(key) = keys.get(name) {
            node.value = Value::Text(format!("service:{key}{mode}"));
        }
    };
    for service in services.iter_mut().filter_map(|(_, node)| node.as_map_mut()) {
        for key in ["network_mode", "pid", "ipc", "volumes_from"] {
            match service.get_mut(key) {
                Some(Node { value: Value::List(list), .. }) => list.iter_mut().for_each(rewrite),
                Some(node) => rewrite(node),
                None => {}
            }
        }
    }
}
