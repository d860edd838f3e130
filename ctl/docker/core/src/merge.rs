//! Puts back what a client left out of an object only because it can't say it. Clients read an object, change a field and
//! send all of it back: without the members they don't know, and, if they are written in Go, without many zeros.

use crate::{members, version::ApiVersion};
use serde_json::{Map, Value};

/// What stays as it is if nothing is said of it. How many tasks there are is left to whoever scales the service.
const LEFT: &[&str] = &["Mode", "Replicas"];

/// Members that Go writes even if they are zero, so that their absence means something.
const WRITTEN_IF_ZERO: &[&str] = &["Delay", "StopGracePeriod"];

/// What tells the items of a list apart, as far as they have it.
const KEYS: &[&str] =
    &["/Target", "/SecretID", "/ConfigID", "/File/Name", "/Protocol", "/TargetPort", "/PublishedPort"];

/// Leaves out members that are null, which is how Go writes what is not given.
pub fn without_nulls(value: Value) -> Value {
    match value {
        Value::Object(members) => {
            let given = members.into_iter().filter(|(_, value)| !value.is_null());
            Value::Object(given.map(|(name, value)| (name, without_nulls(value))).collect())
        }
        Value::Array(items) => Value::Array(items.into_iter().map(without_nulls).collect()),
        other => other,
    }
}

/// Adds to what a client sent the members of `shown`, the object as it was told, that it can't have sent back.
pub fn restore(sent: &mut Value, shown: &Value, client: ApiVersion) {
    match (sent, shown) {
        (Value::Object(sent), Value::Object(shown)) => restore_members(sent, shown, client),
        (Value::Array(sent), Value::Array(shown)) => {
            for item in sent {
                let same = |other: &&Value| KEYS.iter().all(|key| item.pointer(key) == other.pointer(key));
                if let Some(shown) = shown.iter().find(same).filter(|shown| shown.is_object()) {
                    restore(item, shown, client);
                }
            }
        }
        _ => {}
    }
}

fn restore_members(sent: &mut Map<String, Value>, shown: &Map<String, Value>, client: ApiVersion) {
    for (name, value) in shown {
        match sent.get_mut(name) {
            Some(_) if members::is_map(name) => {}
            // Routes and hooks have no key that pairs them with earlier ones, so these are replaced as a whole.
            Some(_) if ["Routes", "PostStart", "PreStop", "Follows"].contains(&name.as_str()) => {}
            // Only who knows one of ours can send it, and so means it.
            Some(Value::Null) if members::is_own(name) => {}
            Some(sent) if !sent.is_null() => restore(sent, value, client),
            _ if is_unsaid(name, value, client) => {
                sent.insert(name.clone(), value.clone());
            }
            _ => {}
        }
    }
}

fn is_unsaid(name: &str, value: &Value, client: ApiVersion) -> bool {
    let is_zero = match value {
        Value::Number(number) => number.as_f64() == Some(0.0),
        Value::Bool(is_set) => !is_set,
        _ => false,
    };
    LEFT.contains(&name) || !members::knows(client, name) || is_zero && !WRITTEN_IF_ZERO.contains(&name)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn what_a_client_does_not_know_comes_back_and_what_it_took_away_does_not() {
        let shown = json!({
            "Mode": {"Replicated": {"Replicas": 3}},
            "Ports": [{"TargetPort": 80, "HostIP": "10.0.0.5"}, {"TargetPort": 81, "HostIP": "10.0.0.6"}],
            "Healthcheck": {"Retries": 3, "StartInterval": 5, "Timeout": 0},
            "Labels": {"Traffic": "much"}, "Hostname": "web", "StopGracePeriod": 0, "MinAvailable": "1",
        });
        let sent = json!({
            "Mode": {"Replicated": {}}, "Ports": [{"TargetPort": 81}], "Healthcheck": {"Retries": 4},
            "Labels": {}, "Hostname": null, "MinAvailable": null,
        });
        let restored = |client| {
            let mut sent = sent.clone();
            restore(&mut sent, &shown, client);
            without_nulls(sent)
        };
        let mut expected = json!({
            "Mode": {"Replicated": {"Replicas": 3}}, "Ports": [{"TargetPort": 81, "HostIP": "10.0.0.6"}],
            "Healthcheck": {"Retries": 4, "Timeout": 0}, "Labels": {},
        });
        assert_eq!(restored(ApiVersion::NEWEST), expected);
        expected["Healthcheck"]["StartInterval"] = json!(5);
        assert_eq!(restored(ApiVersion(1, 41)), expected);
    }
}
