//! Loads a Compose project, reports its diagnostics, and builds the deployment request.

use super::{
    Session,
    files::{self, Disk, STDIN},
};
use crate::{
    args::stack::{ProjectArgs, RunInput},
    commands::payload::content,
    error::{CliError, ComposeErrors},
    stack::{
        self, backups, container_names, devices, one_shot, project_files::Checkout, replication, stack_spec,
    },
};
use compose::{Loaded, Report, Source};
use proto::{
    content_digest::{Algorithm, ContentDigest},
    convert::check_stack_size,
    model::variables::STORED_BYTES_MAX,
    wire::{ApplyStackRequest, Content, ServiceSpec, StackSpec, StackText},
};
use std::{collections::BTreeMap, path::Path, sync::Arc};
use tonic::{Code, Status};

/// A project with the name of its stack.
pub struct Read {
    /// The project.
    pub loaded: Loaded,
    /// The stack's name.
    pub stack: String,
    /// The diagnostics so far.
    pub report: Report,
    /// The location of the project on this machine.
    pub checkout: Checkout,
    /// Set in a run of a followed stack.
    pub run: Option<Arc<RunInput>>,
}

/// Reads the project. What is not honoured is told on the way.
pub fn read(args: &ProjectArgs, stack: Option<&str>) -> Result<Read, CliError> {
    read_with(args, stack, false)
}

/// Like [`read`], but optionally without interpolation.
pub fn read_with(args: &ProjectArgs, stack: Option<&str>, keeps_variables: bool) -> Result<Read, CliError> {
    let here = std::env::current_dir().map_err(CliError::Program)?;
    let here = here.to_string_lossy().into_owned();
    let directory = args.project_directory.as_ref().map(|directory| compose::join(&here, directory));
    let start = directory.as_deref().unwrap_or(&here);
    let run = args.run.clone();
    let environment = |name: &str| match (name, stack, &args.run) {
        ("COMPOSE_PROJECT_NAME", Some(stack), _) => Some(stack.to_owned()),
        ("PWD", _, Some(_)) => Some(here.clone()),
        (_, _, Some(run)) => run.variables.0.get(name).cloned(),
        (_, _, None) => std::env::var(name).ok(),
    };
    let env_files = env_files(args, &here, &environment("COMPOSE_ENV_FILES").unwrap_or_default());
    let (report, disk) = match &run {
        Some(run) => {
            let first = args.files.first().map(|file| compose::join(&files::absolute(&here, file), ".."));
            (Report::unattended(), Disk::with_env_file(first.as_ref().unwrap_or(&here), &run.variables))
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
    let loaded = compose::read(&source, &args.profiles, &report);
    let stack =
        stack.map(str::to_owned).or_else(|| Some(loaded.as_ref()?.project.name.as_ref()?.value.clone()));
    let checkout = checkout(directory, &paths);
    match (loaded, stack) {
        (Some(loaded), Some(stack)) => Ok(Read { loaded, stack, report, checkout, run }),
        (Some(loaded), None) => Ok(Read { loaded, stack: String::new(), report, checkout, run }),
        (None, _) => Err(ComposeErrors(report.errors()).into()),
    }
}

/// Identifies a project, whose default directory is that of its first Compose file.
fn checkout(directory: Option<&str>, paths: &[String]) -> Checkout {
    let directory = directory.or_else(|| Path::new(paths.first()?).parent()?.to_str());
    let files = paths.iter().filter(|path| *path != STDIN && Path::new(path).is_file());
    let digest = |path: &String| {
        Some((path.clone(), ContentDigest::of(Algorithm::Sha256, &std::fs::read(path).ok()?).to_string()))
    };
    Checkout {
        directory: directory.unwrap_or("/").to_owned(),
        compose_files: files.filter_map(digest).collect(),
    }
}

/// The env files that replace `.env`: those of `--env-file`, or else those `listed` in `COMPOSE_ENV_FILES`.
fn env_files(args: &ProjectArgs, working_dir: &str, listed: &str) -> Vec<String> {
    let mut paths: Vec<&str> = args.env_files.iter().map(String::as_str).collect();
    if paths.is_empty() {
        paths.extend(listed.split(',').filter(|path| !path.is_empty()));
    }
    paths.into_iter().map(|path| files::absolute(working_dir, path)).collect()
}

impl Read {
    /// In a run, returns the Compose files for the dashboard to show, unless they are too large.
    pub fn text_of_run(&self) -> Option<StackText> {
        let paths = self.run.as_ref().map(|_| self.checkout.compose_files.keys())?;
        let is_single = paths.len() == 1;
        let document = |path: &String| {
            let (name, text) = (Path::new(path).file_name()?.to_str()?, compose::text::read(path).ok()?);
            Some(if is_single { text } else { format!("--- # {name}\n{}\n", text.trim_end()) })
        };
        let text: String = paths.map(document).collect::<Option<_>>()?;
        (text.len() <= STORED_BYTES_MAX).then(|| StackText { text, ..Default::default() })
    }

    /// Returns the error for a failed `ApplyStack` RPC, with positions in the Compose files.
    pub fn rejection(&self, status: Status) -> CliError {
        let is_denied_run = self.run.is_some() && status.code() == Code::PermissionDenied;
        let error = CliError::cluster(stack::locate_rejection(
            status,
            &self.loaded.project,
            &self.stack,
            &self.report,
        ));
        if is_denied_run { CliError::RunDenied(Box::new(error)) } else { error }
    }

    /// Applies Compose's defaults where they differ from Swarm's, and chooses ports that the deployed `services` leave free.
    pub fn reconcile(&self, spec: &mut StackSpec, services: &[ServiceSpec]) {
        let project = &self.loaded.project;
        one_shot::disable_restarts(spec, project);
        container_names::label(spec, project);
        devices::share(spec, project);
        stack::ports::choose_free(spec, project, services);
        // Compose files expect all services on a network to reach each other, and a bridge does not span nodes.
        spec.networks
            .iter_mut()
            .filter(|network| network.driver == "bridge")
            .for_each(|network| network.driver.clear());
    }

    /// What the managers are asked for, if nothing is wrong with the files and those that secrets and configs are made of.
    pub fn request(
        &self,
        session: &Session,
        prune: bool,
        dry_run: bool,
    ) -> Result<ApplyStackRequest, CliError> {
        let Loaded { project, values, .. } = &self.loaded;
        let read = |spec: &StackSpec| {
            stack::contents(project, &spec.payloads, values, &content::read_file, &self.report)
        };
        let (spec, contents) = self.checked(session, read)?;
        let implicit_volumes = stack::implicit_volumes(project, &self.stack);
        let request = ApplyStackRequest {
            spec: Some(spec),
            prune,
            dry_run,
            contents,
            release: Some(Default::default()),
            implicit_volumes,
            volume_backups: backups::policies(project, &self.stack, &self.report),
            replication: replication::policies(project, &self.stack, &self.report),
            external_volumes: stack::external_volumes(project, &self.stack),
            ..Default::default()
        };
        check_stack_size(&request)?;
        Ok(request)
    }

    /// Notes everything that is wrong with the files, but for those that secrets and configs are made of.
    pub fn check(&self, session: &Session) -> Result<(), CliError> {
        self.checked(session, |_| Vec::new()).map(drop)
    }

    fn checked(
        &self,
        session: &Session,
        contents: impl FnOnce(&StackSpec) -> Vec<Content>,
    ) -> Result<(StackSpec, Vec<Content>), CliError> {
        if self.stack.is_empty() {
            let place = compose::SourceLocation::outside("STACK");
            let message = "a stack name is required: pass one, or set name: in the Compose file";
            self.report.error(&place, &compose::KeyPath::root(), message);
        }
        // Without a name there is still everything else to be said.
        let name = if self.stack.is_empty() { "stack" } else { &self.stack };
        let spec = stack_spec(&self.loaded.project, name, &self.report);
        let contents = contents(&spec);
        print_warnings(session, &self.report);
        if self.report.has_errors() {
            return Err(ComposeErrors(self.report.errors()).into());
        }
        Ok((spec, contents))
    }
}

/// Prints the warnings of a report.
pub fn print_warnings(session: &Session, report: &Report) {
    for warning in report.warnings() {
        session.printer.note(&format!("shoal: warning: {warning}"));
    }
}
