//! The image config and the variables of a stage, which a stage that is based on it inherits.

use super::{budget::ITEM_BYTES, platform::Platform, variables::Variables};
use serde_json::{Map, Value};
use std::collections::{BTreeMap, BTreeSet};

const DEFAULT_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

#[derive(Debug, Clone, Default)]
pub(super) struct State<'a> {
    /// The config of the base image.
    image: Option<&'a Map<String, Value>>,
    /// The image's `config` object, without `Env`.
    config: Map<String, Value>,
    pub author: Option<String>,
    pub platform: Platform,
    /// The image's environment.
    pub env: Variables,
    /// The environment and the build arguments that have a value.
    pub variables: Variables,
    /// The declared build arguments.
    pub args: Variables,
    /// Whether the base image's config is not known, so that any unset variable may come from it.
    pub has_unknown_base: bool,
    /// The variables whose value depends on an unknown base image.
    pub uncertain: BTreeSet<String>,
    /// Whether the Dockerfile has set the working directory.
    pub has_workdir: bool,
    /// The approximate size of a copy.
    pub size_bytes: usize,
}

impl<'a> State<'a> {
    /// Returns the initial state on top of an image, or of an empty directory.
    pub(super) fn new(image: Option<&'a Map<String, Value>>, platform: Platform) -> Self {
        let config = image.and_then(|image| image.get("config"));
        let size_bytes = config.map_or(0, |config| config.to_string().len()) + ITEM_BYTES;
        let config = config.and_then(Value::as_object).cloned().unwrap_or_default();
        let mut state = Self { image, config, platform, size_bytes, ..Self::default() };
        state.config.retain(|_, value| !value.is_null() && value.as_str() != Some(""));
        for entry in state.take_strings("Env") {
            let (name, value) = entry.split_once('=').unwrap_or((entry.as_str(), ""));
            state.env.set(name, value);
        }
        if state.env.get("PATH").is_none() {
            state.env.set("PATH", DEFAULT_PATH);
        }
        state.variables = state.env.clone();
        state
    }

    pub(super) fn string(&self, field: &str) -> &str {
        self.config.get(field).and_then(Value::as_str).unwrap_or_default()
    }

    pub(super) fn strings(&self, field: &str) -> Vec<String> {
        let items = self.config.get(field).and_then(Value::as_array).into_iter().flatten();
        items.filter_map(Value::as_str).map(str::to_owned).collect()
    }

    pub(super) fn take_strings(&mut self, field: &str) -> Vec<String> {
        let strings = self.strings(field);
        self.config.remove(field);
        strings
    }

    /// Sets a field. An empty string or array removes it.
    pub(super) fn set(&mut self, field: &str, value: impl Into<Value>) {
        let value: Value = value.into();
        if value.as_str() == Some("") || value.as_array().is_some_and(Vec::is_empty) {
            self.config.remove(field);
        } else {
            self.config.insert(field.to_owned(), value);
        }
    }

    /// Adds an entry to a field that is an object.
    pub(super) fn insert(&mut self, field: &str, key: String, value: Value) {
        match self.config.get_mut(field) {
            Some(Value::Object(entries)) => {
                entries.insert(key, value);
            }
            _ => self.set(field, Map::from_iter([(key, value)])),
        }
    }

    /// Adds an item to a field that is an array.
    pub(super) fn push(&mut self, field: &str, item: String) {
        match self.config.get_mut(field) {
            Some(Value::Array(items)) => items.push(item.into()),
            _ => self.set(field, vec![item]),
        }
    }

    /// Returns the arguments that run a command in the stage's shell.
    pub(super) fn with_shell(&self, command: String) -> Vec<String> {
        let mut args = self.strings("Shell");
        if args.is_empty() {
            args = vec!["/bin/sh".into(), "-c".into()];
        }
        args.push(command);
        args
    }

    /// Resolves a path against the working directory, and removes `.`, `..` and repeated slashes.
    pub(super) fn absolute(&self, path: &str) -> String {
        let directory = if path.starts_with('/') { "" } else { self.string("WorkingDir") };
        clean(&format!("{directory}/{path}"))
    }

    /// Returns the image's config. `platform` overrides that of the base image.
    pub(super) fn into_image(
        mut self,
        labels: &BTreeMap<String, String>,
        platform: Option<Platform>,
    ) -> Map<String, Value> {
        for (name, value) in labels {
            self.insert("Labels", name.clone(), value.as_str().into());
        }
        self.set("Env", self.env.assignments());
        let inherited = ["author", "history", "os.features", "os.version"];
        let mut image: Map<String, Value> = inherited
            .into_iter()
            .filter_map(|field| Some((field.to_owned(), self.image?.get(field)?.clone())))
            .collect();
        let platform = platform.or(self.image.and_then(Platform::of_image)).unwrap_or(self.platform);
        image.insert("os".into(), platform.os.into());
        image.insert("architecture".into(), platform.architecture.into());
        if !platform.variant.is_empty() {
            image.insert("variant".into(), platform.variant.into());
        }
        if let Some(author) = self.author {
            image.insert("author".into(), author.into());
        }
        image.insert("config".into(), self.config.into());
        image
    }
}

/// Returns the shortest absolute form of a path. `..` stops at the root.
pub(super) fn clean(path: &str) -> String {
    let mut components = Vec::new();
    for component in path.split('/') {
        match component {
            "" | "." => {}
            ".." => {
                components.pop();
            }
            name => components.push(name),
        }
    }
    format!("/{}", components.join("/"))
}
