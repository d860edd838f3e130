//! Selects the Compose files of a project, and reads them from disk.

use crate::error::DeployError;
use compose::{Files, KeyPath, Report, SourceLocation, text};
use proto::model::variables::Variables;
use std::{cell::RefCell, collections::HashMap, io, path::Path};

/// The file name that stands for standard input.
pub const STDIN: &str = "-";
/// The default file names, in order of preference.
const DEFAULT_NAMES: [&str; 4] = ["compose.yaml", "compose.yml", "docker-compose.yaml", "docker-compose.yml"];

/// The local file system and standard input.
#[derive(Default)]
pub struct Disk {
    /// The results of reading pipes, which can be read only once.
    streams: RefCell<HashMap<String, io::Result<Vec<u8>>>>,
    /// The path and the text of a file that differs from the disk.
    substitute: Option<(String, String)>,
}

impl Disk {
    /// Appends a stack's variables to `.env`, which the repository may lack. Builds do not see them.
    pub fn with_env_file(directory: &str, variables: &Variables) -> Self {
        let path = compose::join(directory, ".env");
        let tracked = if Path::new(&path).exists() { text::read(&path).ok() } else { Some(String::new()) };
        let text = tracked
            .filter(|_| !variables.0.is_empty())
            .map(|text| text + "\n" + &compose::format_env_file(&variables.0));
        Self { substitute: text.map(|text| (path, text)), ..Self::default() }
    }
}

impl Files for Disk {
    fn read(&self, path: &str) -> io::Result<Vec<u8>> {
        if let Some((_, text)) = self.substitute.as_ref().filter(|(own, _)| own == path) {
            return Ok(text.clone().into_bytes());
        }
        if path != STDIN && Path::new(path).is_file() {
            return text::read_bytes(path);
        }
        let read =
            || if path == STDIN { text::read_stream(io::stdin().lock()) } else { text::read_bytes(path) };
        match self.streams.borrow_mut().entry(path.to_owned()).or_insert_with(read) {
            Ok(bytes) => Ok(bytes.clone()),
            Err(error) => Err(io::Error::new(error.kind(), error.to_string())),
        }
    }
}

/// Resolves a path against the working directory.
pub fn absolute(working_dir: &str, path: &str) -> String {
    if path == STDIN { path.to_owned() } else { compose::join(working_dir, path) }
}

/// The files to use without `-c`: those in `COMPOSE_FILE`, or else the nearest default file and its override file.
pub fn select(
    working_dir: &str,
    project_dir: &str,
    searches_parents: bool,
    variable: &dyn Fn(&str) -> Option<String>,
    report: &Report,
) -> Result<Vec<String>, DeployError> {
    let separator = variable("COMPOSE_PATH_SEPARATOR").filter(|separator| !separator.is_empty());
    let listed = variable("COMPOSE_FILE").unwrap_or_default();
    let listed = listed.split(separator.as_deref().unwrap_or(":")).filter(|path| !path.is_empty());
    let listed: Vec<String> = listed.map(|path| absolute(working_dir, path)).collect();
    if !listed.is_empty() {
        return Ok(listed);
    }
    let parents = Path::new(project_dir).ancestors().filter(|_| searches_parents);
    let mut directories = [Path::new(working_dir)].into_iter().chain(parents);
    let found = directories.find_map(|directory| defaults(&directory.to_string_lossy(), report));
    found.ok_or_else(|| DeployError::NoComposeFile { folder: project_dir.to_owned() })
}

/// The default file of a directory, and its override file if there is one.
fn defaults(directory: &str, report: &Report) -> Option<Vec<String>> {
    let main = first_existing(directory, DEFAULT_NAMES.map(String::from), report)?;
    let mut overrides = DEFAULT_NAMES.map(|name| name.replace('.', ".override."));
    // An override file with the same base name takes precedence.
    if Path::new(&main).file_stem().is_some_and(|stem| stem == "docker-compose") {
        overrides.rotate_left(2);
    }
    Some([main].into_iter().chain(first_existing(directory, overrides, report)).collect())
}

fn first_existing(directory: &str, names: [String; 4], report: &Report) -> Option<String> {
    let paths = names.into_iter().map(|name| compose::join(directory, &name));
    let mut existing = paths.filter(|path| Path::new(path).is_file());
    let first = existing.next()?;
    for other in existing {
        let message = format!("ignored: {first} takes precedence; select files with -c");
        report.warn(&SourceLocation::outside(&other), &KeyPath::root(), message);
    }
    Some(first)
}
