//! `env_file` and `label_file`: files whose variables become a service's, and variables passed on from the caller.

use super::{Loader, Scope};
use crate::{
    dotenv,
    interpolate::Lookup,
    node::{Key, Map, Node, Value},
    place::KeyPath,
};

impl Loader<'_> {
    /// Merges env files and label files into each service, whose own entries take precedence. A variable without a value
    /// takes it from the project's variables, or is omitted, and so does a build argument.
    pub(super) fn fill_environments(&self, tree: &mut Node, scope: &Scope) {
        self.note_values(tree, scope);
        let Some(services) =
            tree.as_map_mut().and_then(|root| root.get_mut("services")).and_then(Node::as_map_mut)
        else {
            return;
        };
        for (key, node) in services.iter_mut() {
            let path = KeyPath::root().key("services").key(&key.text);
            let Some(service) = node.as_map_mut() else { continue };
            for (files, of) in [("env_file", "environment"), ("label_file", "labels")] {
                self.add_files(service, files, of, &path, scope);
            }
            if let Some(environment) = service.get_mut("environment").and_then(Node::as_map_mut) {
                self.inherit(environment, scope);
            }
            for key in crate::canonical::HOOK_KEYS {
                let Some(Node { value: Value::List(steps), .. }) = service.get_mut(key) else { continue };
                let own = steps
                    .iter_mut()
                    .filter_map(|step| step.as_map_mut()?.get_mut("environment")?.as_map_mut());
                own.for_each(|environment| self.inherit(environment, scope));
            }
            if let Some(Node { value: Value::Map(build), place, .. }) = service.get_mut("build") {
                // The default is set after merging, so that it cannot override the context of an earlier file.
                if build
                    .get("context")
                    .is_none_or(|context| context.is_null() || context.as_text() == Some(""))
                {
                    build.set(
                        Key { text: "context".into(), place: place.clone() },
                        Node::text(scope.directory, place),
                    );
                }
                if let Some(args) = build.get_mut("args").and_then(Node::as_map_mut) {
                    self.inherit(args, scope);
                }
            }
        }
    }

    /// Fills in the entries without a value from the project's variables, and removes those that are unset.
    fn inherit(&self, entries: &mut Map, scope: &Scope) {
        for (key, node) in entries.iter_mut().filter(|(_, node)| node.is_null()) {
            let value = scope.variables.get(&key.text);
            self.report.used_variable(&key.text, value.as_ref().is_some_and(|it| !it.is_empty()));
            if let Some(value) = value
                && self.report.has_room(value.len() / 64, &node.place)
            {
                node.value = Value::Text(value);
            }
        }
        for (key, _) in entries.iter().filter(|(_, node)| node.is_null() && self.report.is_unattended) {
            let message =
                format!("{} is omitted, because it has no value: add it to the stack's variables", key.text);
            self.report.warn(&key.place, &KeyPath::root(), message);
        }
        entries.retain(|_, node| !node.is_null());
    }

    fn add_files(&self, service: &mut Map, files: &str, of: &str, path: &KeyPath, scope: &Scope) {
        // A list of something else is left to whoever reads it.
        let is_list =
            |node: &Node| node.as_list().is_some_and(|list| list.iter().all(|one| one.as_map().is_some()));
        if !service.get(files).is_some_and(is_list) {
            return;
        }
        let Some(node) = service.remove(files) else { return };
        let mut values = Map::default();
        for (nth, one) in node.as_list().into_iter().flatten().enumerate() {
            let at = path.key(files).nth(nth);
            // Interpolation prefers the project's variables, then the service's own entries, then the files.
            let own = service.get(of).and_then(Node::as_map);
            let outer = |name: &str| scope.variables.get(name).or_else(|| own?.get(name)?.scalar_text());
            let earlier = |name: &str| values.get(name)?.scalar_text();
            for (name, value) in self.env_file(one, &at, &outer, &earlier) {
                if !self.report.has_room(1 + value.len() / 64, &one.place) {
                    return;
                }
                self.report.used_variable(&name, !value.is_empty());
                values.set(Key { text: name, place: one.place.clone() }, Node::text(value, &one.place));
            }
        }
        let place = node.place;
        match service.get_mut(of) {
            Some(Node { value: Value::Map(own), .. }) => {
                for (key, node) in std::mem::take(own) {
                    values.set(key, node);
                }
                *own = values;
            }
            // Something else is an error of its own.
            Some(node) if !node.is_null() => {}
            _ => service
                .set(Key { text: of.to_owned(), place: place.clone() }, Node::new(Value::Map(values), place)),
        }
    }

    fn env_file(&self, node: &Node, at: &KeyPath, outer: Lookup, earlier: Lookup) -> Vec<(String, String)> {
        let Some(map) = node.as_map() else { return Vec::new() };
        for (key, _) in
            map.iter().filter(|(key, _)| !matches!(key.text.as_str(), "path" | "required" | "format"))
        {
            self.report.error(
                &key.place,
                &at.key(&key.text),
                "unknown key: valid keys are path, required and format",
            );
        }
        let Some(path) = map.get("path").and_then(Node::as_text) else {
            self.report.error(&node.place, at, "a file is required: add path: FILE");
            return Vec::new();
        };
        let is_optional = map
            .get("required")
            .is_some_and(|node| node.value == Value::Bool(false) || node.as_text() == Some("false"));
        let text = match map.get("format").and_then(Node::as_text) {
            Some("raw") => self.files.read_raw(path).and_then(|bytes| crate::text::decode(&bytes)),
            _ => self.decoded(path),
        };
        if is_optional {
            // Its variables are lost with it. The directory differs between checkouts.
            let name = path.rsplit('/').next().unwrap_or(path);
            self.report.used_variable(&format!("env_file {name}"), text.is_ok());
        }
        let text = match text {
            Ok(text) => Ok(text),
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
                Err(format!("cannot read {path}: {error}"))
            }
            Err(_) if is_optional => return Vec::new(),
            Err(error) => {
                Err(format!("cannot read {path}: {error}; if the file is optional, set required: false"))
            }
        };
        let Some(text) = self.report.take(&node.place, at, text) else { return Vec::new() };
        match map.get("format").and_then(Node::as_text) {
            None => dotenv::parse(path, &text, outer, earlier, self.report),
            Some("raw") => dotenv::parse_raw(path, &text, outer, self.report),
            Some(other) => {
                let message = format!("unknown format `{other}`: use raw, or remove the key");
                self.report.error(&node.place, &at.key("format"), message);
                Vec::new()
            }
        }
    }
}
