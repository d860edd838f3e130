//! Removes duplicate mounts, ports, secrets and configs of a service. As in Compose, the last entry wins.

use crate::{
    merge::identity,
    node::{Map, Node, Value},
};
use std::collections::{HashMap, hash_map::Entry};

/// The lists to deduplicate, each with the key that an entry needs in order to conflict with another.
const LISTS: [(&str, &str); 4] =
    [("volumes", "target"), ("ports", "published"), ("secrets", "source"), ("configs", "source")];

/// Deduplicates the lists of a service in long syntax.
pub fn remove(service: &mut Map) {
    for (key, required) in LISTS {
        let Some(Value::List(list)) = service.get_mut(key).map(|node| &mut node.value) else { continue };
        let location = ["services", "*", key].map(String::from);
        let mut positions: HashMap<String, usize> = HashMap::new();
        for node in std::mem::take(list) {
            if node.tag.is_some() || node.as_map().and_then(|map| map.get(required)).is_none_or(Node::is_null)
            {
                list.push(node);
                continue;
            }
            match positions.entry(identity(&location, &node)) {
                Entry::Occupied(entry) => list[*entry.get()] = node,
                Entry::Vacant(entry) => {
                    entry.insert(list.len());
                    list.push(node);
                }
            }
        }
    }
}
