use super::{
    schemas::{CLUSTER_FIELDS, ENGINE_FIELDS},
    *,
};
use proptest::prelude::*;
use serde_json::json;
use std::collections::BTreeSet;

fn container() -> Value {
    json!({
        "Image": "nginx", "Tty": true, "Env": ["a=B"], "Labels": {"image": "x", "IMAGE": "y"},
        "ExposedPorts": {"80/tcp": {}}, "Volumes": {"/cmd": {}},
        "HostConfig": {
            "NanoCpus": 5, "Dns": ["192.0.2.1"], "PortBindings": {"80/tcp": [{"HostIp": "", "HostPort": "8"}]},
            "LogConfig": {"Type": "json-file", "Config": {"labels": "tier"}},
            "Mounts": [{"Type": "volume", "VolumeOptions": {"DriverConfig": {"Options": {"type": "nfs"}}}}],
        },
        "NetworkingConfig": {"EndpointsConfig": {"name": {"IPAMConfig": {"IPv4Address": "10.0.0.9"}}}},
    })
}

/// Changes the case of each letter in a field name by the next bit, and adds a null field to each struct.
fn garble(value: Value, is_map: bool, bits: &mut impl Iterator<Item = bool>) -> Value {
    match value {
        Value::Object(fields) => {
            let mut garbled = Map::new();
            for (name, value) in fields {
                let holds_map = !is_map && ENGINE.maps.iter().any(|(map, _)| *map == name);
                let value = garble(value, holds_map, bits);
                let flip = |letter: char| match bits.next() {
                    Some(true) => letter.to_ascii_uppercase(),
                    _ => letter.to_ascii_lowercase(),
                };
                garbled.insert(if is_map { name } else { name.chars().map(flip).collect() }, value);
            }
            if !is_map {
                garbled.insert("stopsignal".into(), Value::Null);
            }
            Value::Object(garbled)
        }
        Value::Array(items) => items.into_iter().map(|item| garble(item, false, bits)).collect(),
        scalar => scalar,
    }
}

fn any_json() -> impl Strategy<Value = Value> {
    let leaf = prop_oneof![
        Just(Value::Null),
        any::<i32>().prop_map(Value::from),
        "[a-z]{0,3}".prop_map(Value::from)
    ];
    leaf.prop_recursive(4, 48, 5, |inner| {
        let key = "[lL]abels|[cC]onfig|PortBindings|volumes|[mM]ounts|OPTIONS|canary|[a-z]{1,3}";
        prop_oneof![
            prop::collection::vec(inner.clone(), 0..5).prop_map(Value::Array),
            prop::collection::btree_map(key, inner, 0..5)
                .prop_map(|fields| Value::Object(fields.into_iter().collect())),
        ]
    })
}

fn has_nested_null(value: &Value) -> bool {
    let is_or_has = |value: &Value| value.is_null() || has_nested_null(value);
    match value {
        Value::Object(fields) => fields.values().any(is_or_has),
        Value::Array(items) => items.iter().any(is_or_has),
        _ => false,
    }
}

proptest! {
    #[test]
    fn letter_case_and_null_fields_do_not_change_a_body(bits in prop::collection::vec(any::<bool>(), 1..64)) {
        let garbled = garble(container(), false, &mut bits.into_iter().cycle());
        prop_assert_eq!(ENGINE.normalize(garbled), container());
    }

    #[test]
    fn normalization_is_idempotent_and_leaves_no_null(body in any_json()) {
        for schema in [&ENGINE, &CLUSTER, &SERVICE] {
            let once = schema.normalize(body.clone());
            prop_assert_eq!(schema.normalize(once.clone()), once);
        }
        prop_assert!(!has_nested_null(&ENGINE.normalize(body)));
    }
}

#[test]
fn a_null_in_a_map_or_a_list_is_the_zero_value() {
    let sent = json!({
        "Env": [null], "Labels": {"a": null}, "ExposedPorts": {"80/tcp": null},
        "HostConfig": {"PortBindings": {"80/tcp": null, "81/tcp": [null]}, "Ulimits": [null]},
    });
    let expected = json!({
        "Env": [""], "Labels": {"a": ""}, "ExposedPorts": {"80/tcp": {}},
        "HostConfig": {"PortBindings": {"80/tcp": [], "81/tcp": [{}]}, "Ulimits": [{}]},
    });
    assert_eq!(ENGINE.normalize(sent), expected);
}

#[test]
fn a_null_body_is_empty() {
    assert_eq!(ENGINE.decode::<Value>(b"null").unwrap(), json!({}));
    assert_eq!(ENGINE.decode::<Option<Vec<String>>>(b"null").unwrap(), None);
}

#[test]
fn the_canonical_spelling_wins_over_another() {
    let sent = json!({"IMAGE": "a", "Image": "b", "image": "c"});
    assert_eq!(ENGINE.normalize(sent), json!({"Image": "b"}));
}

#[test]
fn a_service_keeps_the_null_that_clears_an_extension() {
    let sent = json!({"minavailable": null, "name": null, "autoscale": {"max": 3}});
    assert_eq!(SERVICE.normalize(sent), json!({"MinAvailable": null, "Autoscale": {"Max": 3}}));
}

#[test]
fn no_schema_has_two_spellings_of_a_field() {
    for fields in [ENGINE_FIELDS, CLUSTER_FIELDS] {
        let distinct: BTreeSet<String> = fields.split_ascii_whitespace().map(str::to_lowercase).collect();
        assert_eq!(distinct.len(), fields.split_ascii_whitespace().count());
    }
}
