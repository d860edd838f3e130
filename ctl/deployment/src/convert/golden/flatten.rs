//! Prints a spec with one line per field. Fields with their default value are omitted, so a new field changes no line.

use proto::wire::{StackService, StackSpec, rollout_config::Order};
use std::{fmt::Debug, str::Lines};

/// The protobuf defaults as `Debug` prints them.
const DEFAULTS: [&str; 8] = ["\"\"", "0", "0.0", "false", "None", "[]", "{}", "Unspecified"];
/// The messages that are too large for one line.
const EXPANDED: [&str; 4] = ["StackService {", "ServiceSpec {", "TaskSpec {", "ContainerSpec {"];

/// A value in the output of `{:#?}`.
struct Node {
    /// The field name or map key. Empty in a list or tuple.
    name: String,
    /// A scalar, or the text up to the opening bracket.
    head: String,
    children: Vec<Node>,
}

/// Returns the lines of a stack.
pub fn stack(stack: &StackSpec) -> Vec<String> {
    let mut lines = Vec::new();
    for service in &stack.services {
        let spec = service.spec.as_ref().unwrap();
        let name = &spec.name;
        Node::of(&as_released(service.clone())).expand(name, &mut lines);
        // `Debug` hides parts of these two messages.
        if let Some(query) = spec.autoscale.as_ref().and_then(|autoscale| autoscale.query.as_ref()) {
            lines.push(format!("{name} query: {:?}", (&query.url, &query.query, query.target, &query.login)));
        }
        for auth in spec.routes.iter().flat_map(|routes| &routes.list).flat_map(|route| &route.basic_auth) {
            lines.push(format!("{name} basic_auth: {:?}", (&auth.users, &auth.users_from)));
        }
    }
    lines.extend(stack.networks.iter().map(|spec| format!("network: {}", Node::of(spec).inline())));
    lines.extend(stack.payloads.iter().map(|spec| format!("payload: {}", Node::of(spec).inline())));
    lines
}

/// Replaces an unspecified order with stop-first, which released versions sent instead, and which their services keep.
/// Drops the spellings, which alone update no service.
fn as_released(mut service: StackService) -> StackService {
    let spec = service.spec.as_mut().unwrap();
    spec.client_data.clear();
    for config in spec.update.iter_mut().chain(&mut spec.rollback) {
        if config.order() == Order::Unspecified {
            config.set_order(Order::StopFirst);
        }
    }
    service
}

impl Node {
    fn of(message: &impl Debug) -> Self {
        Self::parse(&mut format!("{message:#?}").lines(), false).remove(0)
    }

    /// Parses values up to the next closing bracket.
    fn parse(lines: &mut Lines, are_named: bool) -> Vec<Self> {
        let mut nodes = Vec::new();
        while let Some(line) = lines.next().map(str::trim).filter(|line| !line.starts_with(['}', ']', ')'])) {
            let line = line.trim_end_matches(',');
            let (name, head) = line.split_once(": ").filter(|_| are_named).unwrap_or(("", line));
            let is_open = head.ends_with(['{', '[', '(']);
            let mut children = if is_open { Self::parse(lines, head.ends_with('{')) } else { Vec::new() };
            if head == "{" {
                children.sort_by(|one, other| one.name.cmp(&other.name));
            } else if head.ends_with('{') {
                children.retain(|field| !DEFAULTS.contains(&field.head.as_str()));
            }
            nodes.push(Self { name: name.to_owned(), head: head.to_owned(), children });
        }
        nodes
    }

    fn unwrapped(&self) -> &Self {
        if self.head == "Some(" { &self.children[0] } else { self }
    }

    fn expand(&self, path: &str, lines: &mut Vec<String>) {
        for field in &self.children {
            let value = field.unwrapped();
            if !EXPANDED.contains(&value.head.as_str()) {
                lines.push(format!("{path}.{}", field.inline()));
            } else if field.name == "spec" {
                value.expand(path, lines);
            } else {
                value.expand(&format!("{path}.{}", field.name), lines);
            }
        }
    }

    fn inline(&self) -> String {
        let Self { head, children, .. } = self.unwrapped();
        let inner = children.iter().map(Self::inline).collect::<Vec<_>>().join(", ");
        let value = match head.chars().next_back() {
            Some('{') => format!("{{{inner}}}"),
            Some('[') => format!("[{inner}]"),
            Some('(') => format!("{head}{inner})"),
            _ => head.clone(),
        };
        if self.name.is_empty() { value } else { format!("{}: {value}", self.name) }
    }
}
