//! Loads a project from a directory, with the environment of the process or the variables of a run.

use super::{
    LoadedProject, Origin, RunInput,
    files::{self, Disk, STDIN},
    preview,
};
use crate::{
    convert::project_files::Checkout,
    error::{ComposeErrors, DeployError},
};
use compose::{Report, Source};
use proto::content_digest::{Algorithm, ContentDigest};
use std::{collections::BTreeMap, path::Path, sync::Arc};

/// The files and profiles of a project. Empty lists select Compose's defaults.
pub struct Selection<'a> {
    /// The Compose files; `-` is standard input.
    pub files: &'a [String],
    /// The files of variables, in place of `.env`.
    pub env_files: &'a [String],
    /// The active profiles.
    pub profiles: &'a [String],
    /// The base of relative paths.
    pub directory: Option<&'a str>,
    /// Set in a run of a followed stack.
    pub run: Option<Arc<RunInput>>,
}

/// Loads a project from the file system. `keeps_variables` turns interpolation off.
pub fn load(
    args: &Selection<'_>,
    stack: Option<&str>,
    keeps_variables: bool,
) -> Result<LoadedProject, DeployError> {
    let here = std::env::current_dir().map_err(DeployError::WorkingDirectory)?;
    let here = here.to_string_lossy().into_owned();
    let directory = args.directory.map(|directory| compose::join(&here, directory));
    let start = directory.as_deref().unwrap_or(&here);
    let run = args.run.clone();
    let environment = |name: &str| match (name, stack, &args.run) {
        ("COMPOSE_PROJECT_NAME", Some(stack), _) => Some(stack.to_owned()),
        ("PWD", _, Some(_)) => Some(here.clone()),
        ("SOURCE_COMMIT", _, Some(run)) => Some(run.variables.0.get(name).unwrap_or(&run.commit).clone()),
        (_, _, Some(run)) => run.variables.0.get(name).cloned(),
        (_, _, None) => std::env::var(name).ok(),
    };
    let env_files = env_files(args, &here, &environment("COMPOSE_ENV_FILES").unwrap_or_default());
    let (report, disk) = match &run {
        Some(run) => {
            let first = args.files.first().map(|file| compose::join(&files::absolute(&here, file), ".."));
            (Report::unattended(), Disk::of_run(first.as_ref().unwrap_or(&here), run.clone()))
        }
        None => (Report::default(), Disk::default()),
    };
    let source = Source {
        paths: &[],
        directory: Some(start),
        env_files: &env_files,
        files: &disk,
        variable: &environment,
        keeps_variables,
    };
    let mut paths: Vec<String> = args.files.iter().map(|path| files::absolute(&here, path)).collect();
    let mut local = BTreeMap::new();
    if paths.is_empty() {
        // Diagnostics are discarded here, because the same files are read again below.
        let variables = compose::project_variables(&source, &Report::default());
        let variable = |name: &str| environment(name).or_else(|| variables.get(name).cloned());
        // A run that fell back on the file of a parent directory would prune the stack.
        paths = files::select(&here, start, run.is_none(), &variable, &report)?;
        // The `.env` of the working directory still applies if the selected files are in another directory.
        let is_elsewhere =
            |path: &String| path != STDIN && Path::new(path).parent() != Some(Path::new(&here));
        if directory.is_none() && env_files.is_empty() && paths.first().is_some_and(is_elsewhere) {
            local = compose::project_variables(&source, &report);
        }
    }
    let is_stdin = paths.first().is_some_and(|first| first == STDIN);
    let variable = |name: &str| environment(name).or_else(|| local.get(name).cloned());
    let directory = (directory.is_some() || is_stdin).then_some(start);
    let source = Source { paths: &paths, directory, variable: &variable, ..source };
    let loaded = compose::read(&source, args.profiles, &report);
    let stack =
        stack.map(str::to_owned).or_else(|| Some(loaded.as_ref()?.project.name.as_ref()?.value.clone()));
    let checkout = checkout(directory, &paths, run.as_deref());
    let mut loaded = loaded.ok_or_else(|| ComposeErrors(report.errors()))?;
    let stack = stack.unwrap_or_default();
    if run.as_ref().is_some_and(|run| run.is_preview) {
        preview::isolate(&mut loaded.project, &stack);
    }
    let origin = run.map_or(Origin::Directory, Origin::Run);
    Ok(LoadedProject { loaded, stack, report, checkout, origin, read_files: disk.read.take() })
}

/// Identifies a project, whose default directory is that of its first Compose file.
fn checkout(directory: Option<&str>, paths: &[String], run: Option<&RunInput>) -> Checkout {
    let directory = directory.or_else(|| Path::new(paths.first()?).parent()?.to_str()).unwrap_or("/");
    let files = paths.iter().filter(|path| *path != STDIN && Path::new(path).is_file());
    let digest = |path: &String| {
        Some((path.clone(), ContentDigest::of(Algorithm::Sha256, &std::fs::read(path).ok()?).to_string()))
    };
    Checkout {
        directory: directory.to_owned(),
        root: run.map_or(directory, |run| run.root.as_str()).to_owned(),
        compose_files: files.filter_map(digest).collect(),
    }
}

/// The env files that replace `.env`: those of `--env-file`, or else those `listed` in `COMPOSE_ENV_FILES`.
fn env_files(args: &Selection<'_>, working_dir: &str, listed: &str) -> Vec<String> {
    let mut paths: Vec<&str> = args.env_files.iter().map(String::as_str).collect();
    if paths.is_empty() {
        paths.extend(listed.split(',').filter(|path| !path.is_empty()));
    }
    paths.into_iter().map(|path| files::absolute(working_dir, path)).collect()
}
