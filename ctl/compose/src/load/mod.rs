//! Reading a project: files, what they include and extend, and variables, all put together in one tree.

mod container_references;
mod env_files;
mod extends;
mod include;
mod seccomp;
mod values;

pub use values::Values;

use crate::{
    canonical::{self, Home},
    dotenv,
    files::{Files, join, parent},
    interpolate,
    merge::{merge, without_reset},
    node::{Node, Value},
    place::{KeyPath, SourceLocation},
    report::Report,
    text,
    variables::Variables,
    yaml,
};
use std::{
    cell::RefCell,
    collections::BTreeMap,
    io::{self, ErrorKind},
};

/// What a project is read from.
pub struct Source<'a> {
    /// The files to merge, in this order.
    pub paths: &'a [String],
    /// The folder that paths in the files are relative to; without one, that of the first file.
    pub directory: Option<&'a str>,
    /// Files of variables instead of `.env`.
    pub env_files: &'a [String],
    /// Reads files.
    pub files: &'a dyn Files,
    /// The caller's environment.
    pub variable: &'a dyn Fn(&str) -> Option<String>,
    /// Whether variables stay as they are written, for who wants to look at the files only.
    pub keeps_variables: bool,
}

/// Reads the project into one tree in its long form, without `include`, `extends` and `env_file`, with the values of variables
/// that are not to be in it, and the variables of its `.env`. `None` if not even a tree came of it.
pub fn load(source: &Source, report: &Report) -> Option<(Node, Values, BTreeMap<String, String>)> {
    let first = source.paths.first()?;
    let directory = source.directory.map_or_else(|| parent(first), str::to_owned);
    let loader = Loader::new(source, report);
    let place = SourceLocation::outside("");
    let own = loader.variables(source.env_files, &directory, &place, source.variable);
    let mut variables = Variables { outer: source.variable, own };
    if variables.get(crate::PROJECT_NAME).is_none() {
        let name = source.paths.iter().rev().find_map(|path| loader.project_name(path, &variables));
        variables.own.extend(name.map(|name| (crate::PROJECT_NAME.to_owned(), name)));
    }
    let scope = Scope { directory: &directory, variables: &variables };
    let Some(mut tree) = loader.project(source.paths, &place, &scope, &mut Vec::new()) else {
        if !report.has_errors() {
            let message = "the file is empty: a Compose file is a map with `services:`";
            report.error(&SourceLocation::start_of(first), &KeyPath::root(), message);
        }
        return None;
    };
    loader.fill_environments(&mut tree, &scope);
    loader.fill_profiles(&mut tree, &scope);
    container_references::resolve(&mut tree);
    Some((tree, loader.values.into_inner(), variables.own))
}

/// Reads only the project's variables: those of `source.env_files`, or else of `.env` in `source.directory`. They can select
/// the Compose files, so `source.paths` is not used.
pub fn project_variables(source: &Source, report: &Report) -> BTreeMap<String, String> {
    let (directory, place) = (source.directory.unwrap_or("."), SourceLocation::outside(""));
    Loader::new(source, report).variables(source.env_files, directory, &place, source.variable)
}

/// How deep files may include each other.
const INCLUDES_MAX: usize = 32;
/// What a file takes up beside the values in it.
const FILE_WEIGHT: usize = 500;

/// What stays the same over all files.
struct Loader<'a> {
    files: &'a dyn Files,
    report: &'a Report,
    keeps_variables: bool,
    values: RefCell<Values>,
}

/// What a file's paths and variables mean.
struct Scope<'a> {
    directory: &'a str,
    variables: &'a Variables<'a>,
}

/// The files that lead to one, so that none includes itself.
type Chain = Vec<String>;

impl<'a> Loader<'a> {
    fn new(source: &Source<'a>, report: &'a Report) -> Self {
        Self {
            files: source.files,
            report,
            values: RefCell::default(),
            keeps_variables: source.keeps_variables,
        }
    }

    /// The variables of `.env`, or of the files given instead.
    fn variables(
        &self,
        env_files: &[String],
        directory: &str,
        place: &SourceLocation,
        outer: &dyn Fn(&str) -> Option<String>,
    ) -> BTreeMap<String, String> {
        if env_files.is_empty() {
            let path = join(directory, ".env");
            let text = match self.decoded(&path) {
                Ok(text) => text,
                // A directory named `.env` is usually a Python virtual environment.
                Err(error)
                    if matches!(
                        error.kind(),
                        ErrorKind::NotFound | ErrorKind::IsADirectory | ErrorKind::NotADirectory
                    ) =>
                {
                    String::new()
                }
                Err(error) => {
                    let message = format!("cannot be read: {error}");
                    self.report.error(&SourceLocation::outside(&path), &KeyPath::root(), message);
                    String::new()
                }
            };
            return dotenv::parse(&path, &text, outer, &|_| None, self.report).into_iter().collect();
        }
        let mut all = BTreeMap::new();
        for path in env_files {
            if let Some(text) = self.text(path, place, &KeyPath::root()) {
                let more = dotenv::parse(path, &text, outer, &|name| all.get(name).cloned(), self.report);
                all.extend(more);
            }
        }
        all
    }

    /// Returns the top-level `name` of a file. Errors are reported when the file is loaded.
    fn project_name(&self, path: &str, variables: &Variables) -> Option<String> {
        let (text, report) =
            (self.decoded(path).ok().filter(|text| text.contains("name"))?, Report::default());
        let documents = yaml::documents(path, &text, &report);
        let node = documents.iter().rev().find_map(|document| document.as_map()?.get("name"))?;
        interpolate::expand(
            node.as_text()?,
            &|name| variables.get(name),
            &node.place,
            &KeyPath::root(),
            &report,
        )
    }

    fn decoded(&self, path: &str) -> io::Result<String> {
        text::decode(&self.files.read(path)?)
    }

    /// Reads a required text file, and reports a failure at the location that references it.
    fn text(&self, path: &str, place: &SourceLocation, at: &KeyPath) -> Option<String> {
        // A location without a line is a command-line argument.
        let itself = SourceLocation::outside(path);
        let (place, what) = match place.line {
            0 => (&itself, "cannot be read".to_owned()),
            _ => (place, format!("cannot read {path}")),
        };
        if !self.report.has_room(FILE_WEIGHT, place) {
            return None;
        }
        self.report.take(place, at, self.decoded(path).map_err(|error| format!("{what}: {error}")))
    }

    /// Several files as one tree.
    fn project(
        &self,
        paths: &[String],
        place: &SourceLocation,
        scope: &Scope,
        chain: &mut Chain,
    ) -> Option<Node> {
        let mut merged: Option<Node> = None;
        for path in paths {
            if chain.len() > INCLUDES_MAX {
                let message = format!("includes are nested more than {INCLUDES_MAX} deep");
                self.report.error(place, &KeyPath::root(), message);
                return None;
            }
            if chain.contains(path) {
                let message = format!("{path} includes itself through {}", chain.join(", "));
                self.report.error(place, &KeyPath::root(), message);
                continue;
            }
            chain.push(path.clone());
            for document in self.file(path, place, scope) {
                let included = self.include(&document, scope, chain);
                let extended = self.extend(document, path, scope);
                merged = Some(match merged {
                    Some(first) => merge(first, extended, self.report),
                    None => extended,
                });
                if let (Some(into), Some(included)) = (&mut merged, included) {
                    self.take_in(into, included);
                }
            }
            chain.pop();
        }
        let mut merged = merged?;
        without_reset(&mut merged);
        if let Some(root) = merged.as_map_mut() {
            root.remove("include");
        }
        Some(merged)
    }

    /// The documents of one file, filled in and in their long form.
    fn file(&self, path: &str, place: &SourceLocation, scope: &Scope) -> Vec<Node> {
        let Some(text) = self.text(path, place, &KeyPath::root()) else { return Vec::new() };
        let mut documents = yaml::documents(path, &text, self.report);
        documents.retain(|document| {
            let is_map = document.as_map().is_some();
            if !is_map && !document.is_null() {
                let message =
                    format!("a Compose file must be a map with `services:`, got {}", document.value.kind());
                self.report.error(&document.place, &KeyPath::root(), message);
            }
            is_map
        });
        let user = scope.variables.get("HOME");
        let home = Home { dir: scope.directory, user: user.as_deref() };
        for document in &mut documents {
            if !self.keeps_variables {
                self.interpolate(document, &KeyPath::root(), scope);
            }
            canonical::file(document, &home, self.report);
        }
        documents
    }

    fn interpolate(&self, node: &mut Node, path: &KeyPath, scope: &Scope) {
        match &mut node.value {
            Value::Text(text) => {
                let lookup = |name: &str| scope.variables.get(name);
                if let Some(expanded) = interpolate::expand(text, &lookup, &node.place, path, self.report) {
                    *text = expanded;
                }
            }
            Value::List(list) => {
                for (nth, one) in list.iter_mut().enumerate() {
                    self.interpolate(one, &path.nth(nth), scope);
                }
            }
            Value::Map(map) => {
                for (key, one) in map.iter_mut() {
                    self.interpolate(one, &path.key(&key.text), scope);
                }
            }
            Value::Null | Value::Bool(_) | Value::Int(_) | Value::Float(_) => {}
        }
    }
}
