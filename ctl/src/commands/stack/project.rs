//! Reading Compose files from the disk, and saying what is wrong with them.

use super::Session;
use crate::{
    args::stack::ProjectArgs,
    commands::payload::content,
    error::{CliError, ComposeErrors},
    stack::{self, stack_spec},
};
use compose::{Files, Loaded, Report, Source};
use proto::{
    convert::check_stack_size,
    wire::{ApplyStackRequest, Content, StackSpec},
};
use std::{
    io::{self, Read as _},
    path::Path,
};

/// Standard input.
const STDIN: &str = "-";
/// The files that are looked for if none is named, and what is added to each if it is there.
const USUAL: [&str; 4] = ["compose.yaml", "compose.yml", "docker-compose.yaml", "docker-compose.yml"];

struct Disk;

impl Files for Disk {
    fn read(&self, path: &str) -> io::Result<Vec<u8>> {
        if path == STDIN {
            let mut bytes = Vec::new();
            return io::stdin().lock().read_to_end(&mut bytes).map(|_| bytes);
        }
        std::fs::read(path)
    }
}

/// A project with the name of its stack.
pub struct Read {
    /// The project.
    pub loaded: Loaded,
    /// The stack's name.
    pub stack: String,
    report: Report,
}

/// Reads the project. What is not honoured is told on the way.
pub fn read(args: &ProjectArgs, stack: Option<&str>) -> Result<Read, CliError> {
    read_with(args, stack, false)
}

/// The same, with variables left as they are written if asked for.
pub fn read_with(args: &ProjectArgs, stack: Option<&str>, keeps_variables: bool) -> Result<Read, CliError> {
    let here = std::env::current_dir().map_err(CliError::Program)?;
    let here = here.to_string_lossy().into_owned();
    let absolute = |path: &String| if path == STDIN { path.clone() } else { compose::join(&here, path) };
    let paths: Vec<String> =
        if args.files.is_empty() { usual(&here)? } else { args.files.iter().map(absolute).collect() };
    let directory = match (&args.project_directory, paths.first()) {
        (Some(directory), _) => Some(compose::join(&here, directory)),
        (None, Some(first)) if first == STDIN => Some(here.clone()),
        (None, _) => None,
    };
    let env_files: Vec<String> = args.env_files.iter().map(absolute).collect();
    let variable = |name: &str| match (name, stack) {
        ("COMPOSE_PROJECT_NAME", Some(stack)) => Some(stack.to_owned()),
        _ => std::env::var(name).ok(),
    };
    let report = Report::default();
    let source = Source {
        paths: &paths,
        directory: directory.as_deref(),
        env_files: &env_files,
        files: &Disk,
        variable: &variable,
        keeps_variables,
    };
    let loaded = compose::read(&source, &args.profiles, &report);
    let stack =
        stack.map(str::to_owned).or_else(|| Some(loaded.as_ref()?.project.name.as_ref()?.value.clone()));
    match (loaded, stack) {
        (Some(loaded), Some(stack)) => Ok(Read { loaded, stack, report }),
        (Some(loaded), None) => Ok(Read { loaded, stack: String::new(), report }),
        (None, _) => Err(ComposeErrors(report.errors()).into()),
    }
}

impl Read {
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
        let request = ApplyStackRequest { spec: Some(spec), prune, dry_run, contents, ..Default::default() };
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
        for warning in self.report.warnings() {
            session.printer.note(&format!("shoal: warning: {warning}"));
        }
        if self.report.has_errors() {
            return Err(ComposeErrors(self.report.errors()).into());
        }
        Ok((spec, contents))
    }
}

/// The file that is usual here, and the changes beside it.
fn usual(here: &str) -> Result<Vec<String>, CliError> {
    let there = |name: &str| Some(compose::join(here, name)).filter(|path| Path::new(path).is_file());
    let Some(found) = USUAL.into_iter().find_map(there) else {
        return Err(CliError::NoComposeFile { folder: here.to_owned() });
    };
    let stem =
        found.strip_suffix(".yaml").or_else(|| found.strip_suffix(".yml")).unwrap_or(&found).to_owned();
    let over = [".override.yaml", ".override.yml"].map(|end| format!("{stem}{end}"));
    let over = over.into_iter().find(|path| Path::new(path).is_file());
    Ok([Some(found), over].into_iter().flatten().collect())
}
