//! Selects the Compose files of a project, and reads them from disk.

use super::RunInput;
use crate::error::DeployError;
use compose::{Files, KeyPath, Report, SourceLocation, text};
use proto::model::variables::{EnvFile, Variables};
use std::{
    cell::RefCell,
    collections::{BTreeSet, HashMap},
    io,
    path::Path,
    sync::Arc,
};

/// The name under which Portainer provides all variables of a stack.
pub const PORTAINER_ENV_FILE: &str = "stack.env";
/// The file name that stands for standard input.
pub const STDIN: &str = "-";
/// The default file names, in order of preference.
const DEFAULT_NAMES: [&str; 4] = ["compose.yaml", "compose.yml", "docker-compose.yaml", "docker-compose.yml"];

/// The local file system and standard input.
#[derive(Default)]
pub struct Disk {
    /// The results of reading pipes, which can be read only once.
    streams: RefCell<HashMap<String, io::Result<Vec<u8>>>>,
    /// The project directory and the input of a run.
    run: Option<(String, Arc<RunInput>)>,
    /// The paths that were read.
    pub read: RefCell<BTreeSet<String>>,
}

impl Disk {
    /// Appends a stack's variables to the env files that they stand for, which the repository may lack. Builds do not see them.
    pub fn of_run(directory: &str, run: Arc<RunInput>) -> Self {
        Self { run: Some((directory.to_owned(), run)), ..Self::default() }
    }

    fn stored(&self, path: &str) -> Option<&Variables> {
        let (directory, run) = self.run.as_ref()?;
        let in_project = Path::new(path).strip_prefix(directory);
        let has_all = in_project.as_ref().is_ok_and(|&it| {
            it == Path::new(".env") || it == Path::new(PORTAINER_ENV_FILE) && !Path::new(path).exists()
        });
        if has_all {
            return Some(&run.variables).filter(|it| !it.0.is_empty());
        }
        let relative = in_project.or_else(|_| Path::new(path).strip_prefix(&run.root)).ok()?;
        best_match(&run.env_files, relative).map(|file| &file.variables)
    }
}

/// Returns the file whose path ends with `path`, or is its end: the closest, and then the newest. `.env` alone is the project's own.
fn best_match<'a>(files: &'a [EnvFile], path: &Path) -> Option<&'a EnvFile> {
    let score = |file: &'a EnvFile| {
        let stored = Path::new(file.path.trim_start_matches("./"));
        let is_match = stored.ends_with(path) || stored != Path::new(".env") && path.ends_with(stored);
        is_match.then(|| ((stored == path, stored.iter().count().min(path.iter().count())), file))
    };
    files.iter().filter_map(score).max_by_key(|(score, _)| *score).map(|(_, file)| file)
}

/// Returns a file that may be missing, followed by more lines.
fn appended(path: &str, lines: &str) -> io::Result<Vec<u8>> {
    let tracked = match text::read(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => String::new(),
        tracked => tracked?,
    };
    Ok(format!("{tracked}\n{lines}").into_bytes())
}

/// Formats variables as an env file without quoting.
pub fn raw_lines(variables: &Variables) -> io::Result<String> {
    let line = |(name, value): (&String, &String)| match value.contains(['\n', '\r']) {
        true => Err(io::Error::other(format!(
            "the stored variable {name} has several lines: remove `format: raw`"
        ))),
        false => Ok(format!("{name}={value}\n")),
    };
    variables.0.iter().map(line).collect()
}

impl Files for Disk {
    fn read_raw(&self, path: &str) -> io::Result<Vec<u8>> {
        let content = self.read(path)?;
        self.stored(path).map_or(Ok(content), |variables| appended(path, &raw_lines(variables)?))
    }

    fn read(&self, path: &str) -> io::Result<Vec<u8>> {
        self.read.borrow_mut().insert(path.to_owned());
        if let Some(variables) = self.stored(path) {
            return appended(path, &compose::format_env_file(&variables.0));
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stored_file_stands_only_for_the_paths_that_it_ends_like() {
        let paths = [".env", "./api/.env", "db.env", "/home/ann/secrets/mail.env", "old/db.env"];
        let files = paths.map(|path| EnvFile { path: path.into(), variables: Variables::default() });
        let found = |path| best_match(&files, Path::new(path)).map_or("", |it| it.path.as_str());
        assert_eq!(
            ["api/.env", "web/.env", "db.env", "env/db.env", "mail.env", "other.env"].map(found),
            ["./api/.env", "", "db.env", "db.env", "/home/ann/secrets/mail.env", ""]
        );
    }
}
