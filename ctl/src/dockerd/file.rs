//! `daemon.json`: the same options as the flags, as JSON.

use super::{
    Given,
    options::{self, PROXY_OPTIONS},
};
use proto::model::Problems;
use serde_json::{Map, Value};

/// The options that a file gives, as if they were flags. An empty file gives none.
pub fn read(text: &str) -> Result<Result<Given, Problems>, serde_json::Error> {
    if text.trim().is_empty() {
        return Ok(Ok(Given::new()));
    }
    let keys: Map<String, Value> = serde_json::from_str(text)?;
    let mut problems = Problems::default();
    let mut given = Given::new();
    for (key, value) in keys {
        match options::find(|opt| opt.key == key) {
            Some(opt) if opt.key == "proxies" => proxies(value, &mut given, &mut problems),
            Some(opt) => {
                given.insert(opt.name, texts(opt.key, value));
            }
            None => problems.add(&key, "unknown key in the dockerd configuration file"),
        }
    }
    Ok(problems.finish(given))
}

/// Reads the `proxies` object, whose keys are the names of flags. Errors do not quote values, which can contain passwords.
fn proxies(value: Value, given: &mut Given, problems: &mut Problems) {
    let entries = match value {
        Value::Null => return,
        Value::Object(entries) => entries,
        _ => {
            return problems
                .add("proxies", "expected an object with the keys http-proxy, https-proxy and no-proxy");
        }
    };
    for (key, value) in entries {
        match (PROXY_OPTIONS.iter().find(|(name, _)| *name == key), value) {
            (Some(_), Value::Null) => {}
            (Some(&(name, _)), Value::String(value)) => drop(given.insert(name, vec![value])),
            (Some(_), _) => problems.add(format!("proxies.{key}"), "expected a string"),
            (None, _) => problems
                .add(format!("proxies.{key}"), "unknown key: expected http-proxy, https-proxy or no-proxy"),
        }
    }
}

/// What the flag would be given.
fn texts(key: &str, value: Value) -> Vec<String> {
    match value {
        Value::Array(pools) if key == "default-address-pools" => pools
            .iter()
            .map(|pool| format!("base={},size={}", member(pool, "base"), member(pool, "size")))
            .collect(),
        Value::Object(limits) if key == "default-ulimits" => limits
            .iter()
            .map(|(name, it)| format!("{name}={}:{}", member(it, "soft"), member(it, "hard")))
            .collect(),
        Value::Null => Vec::new(),
        Value::Array(values) => values.into_iter().map(text).collect(),
        Value::Object(pairs) => {
            pairs.into_iter().map(|(name, value)| format!("{name}={}", of_pair(value))).collect()
        }
        single => vec![text(single)],
    }
}

/// Returns a member as Go decodes it: its name has any case, and a missing one is zero. A non-object is returned as it is.
fn member(object: &Value, name: &str) -> String {
    let Some(members) = object.as_object() else { return object.to_string() };
    let found = members.iter().find(|(key, _)| key.eq_ignore_ascii_case(name));
    found.map_or_else(|| "0".to_owned(), |(_, value)| text(value.clone()))
}

fn text(value: Value) -> String {
    match value {
        Value::String(text) => text,
        other => other.to_string(),
    }
}

/// A runtime is an object; one that is more than a program stays one, to be refused.
fn of_pair(value: Value) -> String {
    let more =
        |(key, value): (&String, &Value)| key != "path" && value.as_array().is_none_or(|all| !all.is_empty());
    match (&value, value.get("path")) {
        (Value::Object(parts), Some(Value::String(path))) if !parts.iter().any(more) => path.clone(),
        _ => text(value),
    }
}
