//! Parses Compose values for the fields of a spec, reports the invalid ones, and records the origins of the others.

use super::origins::{Origins, is_within};
use crate::spec::lists;
use compose::{At, Report};
use proto::model::{Problem, Problems, field_path::Field};
use std::{
    collections::{BTreeSet, HashMap},
    fmt::Display,
};

/// The state of converting one service, network, secret or config.
pub struct Converter<'a> {
    /// The diagnostics of the project.
    pub report: &'a Report,
    /// The origins of the fields so far.
    pub origins: Origins,
    /// The paths of the fields that lack a value because it was invalid.
    incomplete: BTreeSet<String>,
}

impl<'a> Converter<'a> {
    /// Starts to convert the object with this key.
    pub fn new(key: &At<String>, report: &'a Report) -> Self {
        Self { report, origins: Origins::new(key), incomplete: BTreeSet::new() }
    }

    /// Records the origin of a field.
    pub fn record<T>(&mut self, field: Field, at: &At<T>) {
        self.origins.insert(field.path(), at.with(()));
    }

    /// Records the origin of an entry of a map.
    pub fn record_key<T>(&mut self, field: Field, key: &str, at: &At<T>) {
        self.origins.insert(format!("{}[{key}]", field.path()), at.with(()));
    }

    /// Reports a warning.
    pub fn warn<T>(&self, at: &At<T>, message: impl Display) {
        self.report.warn(&at.place, &at.path, message);
    }

    /// Reports an invalid value for a field.
    pub fn reject<T>(&mut self, field: Field, at: &At<T>, message: impl Display) {
        let problem = Problem::new(field, message);
        self.report.error(&at.place, &at.path, self.origins.message(&problem));
        self.incomplete.insert(problem.path);
    }

    /// Returns the value of a result, or reports its error.
    pub fn take<T, U>(&mut self, field: Field, at: &At<T>, result: Result<U, impl Display>) -> Option<U> {
        result.map_err(|error| self.reject(field, at, error)).ok()
    }

    /// Returns a value that needs no parsing.
    pub fn copy<T: Clone>(&mut self, field: Field, value: &Option<At<T>>) -> Option<T> {
        value.as_ref().inspect(|at| self.record(field, at)).map(|at| at.value.clone())
    }

    /// Returns a string, which is empty if the key is unset.
    pub fn text(&mut self, field: Field, value: &Option<At<String>>) -> String {
        self.copy(field, value).unwrap_or_default()
    }

    /// Parses a scalar. An empty string, typically from `${NAME:-}`, counts as unset.
    pub fn parse<T, E: Display>(
        &mut self,
        field: Field,
        value: &Option<At<impl ToString>>,
        parse: impl FnOnce(&str) -> Result<T, E>,
    ) -> Option<T> {
        let text = value.as_ref().map(|at| at.with(at.value.to_string()));
        self.parse_strict(field, &text.filter(|text| !text.is_empty()), parse)
    }

    /// Parses a scalar, even if it is empty.
    pub fn parse_strict<T, E: Display>(
        &mut self,
        field: Field,
        text: &Option<At<String>>,
        parse: impl FnOnce(&str) -> Result<T, E>,
    ) -> Option<T> {
        let text = text.as_ref()?;
        self.record(field, text);
        self.take(field, text, parse(text))
    }

    /// Parses an entry of a list. [`Self::list`] records its origin once its index is known.
    pub fn entry<T, E: Display>(
        &mut self,
        field: Field,
        text: &At<String>,
        parse: impl FnOnce(&str) -> Result<T, E>,
    ) -> Option<At<T>> {
        self.take(field, text, parse(text)).map(|value| text.with(value))
    }

    /// Parses the entries of a list, and returns the valid ones.
    pub fn entries<T, E: Display>(
        &mut self,
        field: Field,
        texts: &[At<String>],
        parse: impl Fn(&str) -> Result<T, E>,
    ) -> Vec<At<T>> {
        texts.iter().filter_map(|text| self.entry(field, text, &parse)).collect()
    }

    /// Returns the final entries of a list, and records their origins.
    pub fn list<T>(&mut self, field: Field, entries: Vec<At<T>>) -> Vec<T> {
        entries.iter().enumerate().for_each(|(index, entry)| self.record(field.at(index), entry));
        entries.into_iter().map(|entry| entry.value).collect()
    }

    /// Like [`Self::list`], for a field whose entries are strings.
    pub fn strings(&mut self, field: Field, entries: &[At<impl ToString>]) -> Vec<String> {
        self.list(field, entries.iter().map(|entry| entry.with(entry.value.to_string())).collect())
    }

    /// Returns labels with their keys as written.
    pub fn labels(&mut self, field: Field, pairs: &[(String, At<String>)]) -> HashMap<String, String> {
        let mut labels = HashMap::new();
        for (key, value) in pairs {
            if key.trim().is_empty() {
                self.reject(field, value, "a label has no key: add one, or remove the label");
            } else {
                self.record_key(field, key, value);
                labels.insert(key.clone(), value.value.clone());
            }
        }
        labels
    }

    /// Reports the problems that validation found in the spec, except those that follow from an invalid value.
    pub fn report_problems(&self, problems: Option<Problems>) {
        for problem in problems.unwrap_or_default().0 {
            if !self.incomplete.iter().any(|path| is_within(path, &problem.path)) {
                let message = self.origins.explain(&problem);
                self.report.error(&message.place, &message.path, &message.value);
            }
        }
    }
}

/// Removes duplicates. The last one wins, at the index of the first.
pub fn unique<T>(entries: Vec<At<T>>, is_same: impl Fn(&T, &T) -> bool) -> Vec<At<T>> {
    let mut kept = Vec::new();
    for entry in entries {
        lists::put(&mut kept, entry, |old, new| is_same(&old.value, &new.value));
    }
    kept
}

/// Returns `None` for a message with no field set.
pub fn unless_default<T: Default + PartialEq>(message: T) -> Option<T> {
    Some(message).filter(|message| *message != T::default())
}

/// Returns whether a key is set to `true`.
pub fn is_true(value: &Option<At<bool>>) -> bool {
    value.as_deref() == Some(&true)
}
