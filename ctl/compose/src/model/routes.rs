//! `x-routes`: the HTTP routes of a service.

use crate::{
    fields::Fields,
    node::Node,
    place::{At, KeyPath},
    report::Report,
    route_text,
};

/// The keys that have one value.
const SCALARS: [&str; 15] = [
    "host",
    "path",
    "port",
    "protocol",
    "tls-secret",
    "tls-key-secret",
    "redirect",
    "redirect-status",
    "basic-auth-secret",
    "forward-auth",
    "sticky-cookie",
    "max-body",
    "timeout",
    "rate-limit",
    "max-requests",
];

/// The keys whose value is a key of the top-level `secrets`.
const SECRETS: [&str; 3] = ["tls-secret", "tls-key-secret", "basic-auth-secret"];

/// The keys that protect a route, and therefore cannot be given without a value.
const PROTECTIONS: [&str; 5] = ["allow", "basic-auth", "basic-auth-secret", "forward-auth", "tls-secret"];

type Options = Vec<(String, At<String>)>;

/// A route in either syntax. Its values are not validated yet.
#[derive(Debug, Clone, PartialEq)]
pub struct Route {
    /// Its location.
    pub at: At<()>,
    /// Its options, with the keys of `--route`.
    pub options: Vec<(String, At<String>)>,
}

impl Route {
    /// Returns whether the value of an option is a key of the top-level `secrets`.
    pub fn is_secret(key: &str) -> bool {
        SECRETS.contains(&key)
    }

    /// Returns the keys of the secrets that the route reads.
    pub fn secrets(&self) -> impl Iterator<Item = &At<String>> {
        self.options.iter().filter(|(key, _)| Self::is_secret(key)).map(|(_, value)| value)
    }
}

pub(super) fn read(service: &Fields) -> Vec<Route> {
    const KEY: &str = "x-routes";
    let Some(node) = service.get(KEY) else { return Vec::new() };
    let Some(list) = node.as_list() else {
        service.wrong(KEY, node, "a list");
        return Vec::new();
    };
    let path = service.at(KEY);
    list.iter().enumerate().filter_map(|(index, node)| route(node, path.nth(index), service.report)).collect()
}

/// Reads `expose`. Its entries are not validated, because they open no port.
pub(super) fn exposed_ports(service: &Fields) -> Vec<String> {
    let entries = service.get("expose").and_then(Node::as_list).unwrap_or_default();
    entries.iter().filter_map(Node::scalar_text).collect()
}

fn route(node: &Node, path: KeyPath, report: &Report) -> Option<Route> {
    let at = At { value: (), place: node.place.clone(), path: path.clone() };
    let options = match node.scalar_text() {
        Some(text) => {
            let pairs = report.take(&at.place, &at.path, route_text::options(&text))?;
            pairs.into_iter().map(|(key, value)| (key, at.with(value))).collect()
        }
        None => long_syntax(Fields::of(node, path, report)?),
    };
    Some(Route { at, options })
}

fn long_syntax(fields: Fields) -> Options {
    for key in PROTECTIONS {
        let is_empty = |node: &&Node| node.is_null() || node.as_list().is_some_and(<[Node]>::is_empty);
        if let Some(node) = fields.map.get(key).filter(is_empty) {
            fields.report.error(
                &node.place,
                &fields.at(key),
                "the value is empty: set one, or remove the key",
            );
        }
    }
    let mut options = Options::new();
    for key in SCALARS {
        add(&mut options, key, fields.text_or_number(key));
    }
    for key in route_text::SWITCHES.into_iter().chain(["access-log"]) {
        // `hsts` may also be a duration.
        let duration = key == "hsts" && fields.get(key).and_then(Node::as_text).is_some();
        let switch = || fields.truth(key).map(|switch| switch.with(switch.value.to_string()));
        add(&mut options, key, if duration { fields.text(key) } else { switch() });
    }
    for key in ["allow", "basic-auth", "forward-auth-header"] {
        add(&mut options, key, one_or_more(&fields, key));
    }
    for key in ["request-header", "response-header"] {
        add(&mut options, key, headers(&fields, key));
    }
    tls(&fields, &mut options);
    fields.finish();
    options
}

fn add(options: &mut Options, key: &str, values: impl IntoIterator<Item = At<String>>) {
    options.extend(values.into_iter().map(|value| (key.to_owned(), value)));
}

fn is_map(fields: &Fields, key: &'static str) -> bool {
    fields.get(key).is_some_and(|node| node.as_map().is_some())
}

fn one_or_more(fields: &Fields, key: &'static str) -> Vec<At<String>> {
    match fields.get(key).and_then(Node::as_text) {
        Some(_) => fields.text(key).into_iter().collect(),
        None => fields.texts(key),
    }
}

/// Reads headers as `NAME:VALUE`, from a map, a list or one string.
fn headers(fields: &Fields, key: &'static str) -> Vec<At<String>> {
    if !is_map(fields, key) {
        return one_or_more(fields, key);
    }
    let pairs = fields.pairs(key);
    for (_, value) in pairs.iter().filter(|(name, _)| name.contains(':')) {
        let message = "a header name ends at `:`, so the rest becomes part of the value: move it there";
        fields.report.error(&value.place, &value.path, message);
    }
    pairs.iter().map(|(name, value)| value.with(format!("{name}:{}", value.value))).collect()
}

/// Reads `tls`, which is a mode or a map of secrets.
fn tls(fields: &Fields, options: &mut Options) {
    if !is_map(fields, "tls") {
        add(options, "tls", fields.text("tls"));
    } else if let Some(secrets) = fields.fields("tls") {
        if secrets.get("secret").is_none() {
            secrets.report.error(secrets.place, &secrets.path, "a secret is required: add secret: NAME");
        }
        add(options, "tls-secret", secrets.text("secret"));
        add(options, "tls-key-secret", secrets.text("key-secret"));
        secrets.finish();
    }
}
