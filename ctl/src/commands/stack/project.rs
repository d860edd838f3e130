//! Loads a Compose project, reports its diagnostics, and builds the deployment request.

use super::{
    Session,
    files::{self, Disk, STDIN},
};
use crate::{
    args::stack::{ProjectArgs, RunInput},
    client::Client,
    commands::{cluster_support, payload::content},
    error::{CliError, ComposeErrors},
    stack::{
        self, backups, container_names, deployed, devices, fixed_addresses, hooks, kernel_options, one_shot,
        project_files::Checkout, rejected, replication, split_keys, stack_spec,
    },
};
use compose::{Loaded, Report, Source};
use proto::{
    content_digest::{Algorithm, ContentDigest},
    convert::check_stack_size,
    model::{
        cluster::{FOLLOWERS_LEVEL, STORAGE_LEVEL, VOLUMES_LEVEL},
        variables::STORED_BYTES_MAX,
    },
    wire::{
        ApplyStackRequest, Content, GetClusterRequest, ListNetworksRequest, ServiceSpec, StackSpec, StackText,
    },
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

    /// Rejects the keys that need a higher feature level than the cluster has.
    pub async fn require_support(&self, client: &Client, spec: &StackSpec) -> Result<(), CliError> {
        for (policies, level) in [
            (backups::unsupported(&self.loaded.project, &self.report), VOLUMES_LEVEL),
            (replication::unsupported(&self.loaded.project, &self.report), STORAGE_LEVEL),
        ] {
            if !policies.is_empty()
                && cluster_support::cluster(client).await.map_err(CliError::cluster)?.feature_level < level
            {
                return Err(ComposeErrors(policies).into());
            }
        }
        let problems = cluster_support::unsupported_in_stack(client, spec).await?;
        if problems.is_empty() {
            return Ok(());
        }
        let locate = stack::locator(&self.loaded.project, &self.stack, &self.report);
        Err(ComposeErrors(problems.iter().filter_map(locate).collect()).into())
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

    /// Marks the one-shot services, and adjusts the spec to the deployed networks and services. Returns the warnings.
    pub async fn reconcile(
        &self,
        client: &Client,
        spec: &mut StackSpec,
        services: &[ServiceSpec],
    ) -> Result<Report, CliError> {
        let report = Report::default();
        one_shot::disable_restarts(spec, &self.loaded.project);
        container_names::label(spec, &self.loaded.project);
        if devices::are_used(spec) || hooks::are_used(&self.loaded.project) {
            match cluster_support::cluster(client).await.map_err(CliError::cluster)?.feature_level {
                FOLLOWERS_LEVEL.. => devices::share(spec, &self.loaded.project),
                _ => hooks::drop_unsupported(spec, &self.loaded.project, &report),
            }
        }
        deployed::keep_binds(spec, &self.loaded.project, services);
        split_keys::keep_in_services(spec, &self.loaded.project, services, &report);
        crate::stack::ports::choose_free(spec, &self.loaded.project, services);
        if spec.networks.iter().any(|it| it.driver == deployed::BRIDGE || split_keys::are_in(&it.labels)) {
            let listed =
                client.control().list_networks(ListNetworksRequest {}).await.map_err(CliError::cluster)?;
            let networks: Vec<_> =
                listed.into_inner().networks.into_iter().filter_map(|it| it.spec).collect();
            deployed::convert_bridges(spec, &self.loaded.project, &networks, &report);
            split_keys::keep_in_networks(spec, &self.loaded.project, &networks, &report);
        }
        if fixed_addresses::are_used(&self.loaded.project) {
            let cluster =
                client.control().get_cluster(GetClusterRequest {}).await.map_err(CliError::cluster)?;
            fixed_addresses::drop_unsupported(
                spec,
                &self.loaded.project,
                cluster.into_inner().feature_level,
                &report,
            );
        }
        Ok(report)
    }

    /// Removes the fixed addresses and the implied aliases that the managers reject in a dry run. Returns the warnings,
    /// including those about kernel options that do not take effect yet.
    pub async fn drop_rejected(
        &self,
        client: &Client,
        request: &mut ApplyStackRequest,
        services: &[ServiceSpec],
    ) -> Report {
        let (project, report) = (&self.loaded.project, Report::default());
        // The managers report one error for each service, so a removal can reveal the next. Other errors recur in the real request.
        let mut is_unchecked = rejected::needs_dry_run(project)
            || kernel_options::users(request.spec.get_or_insert_default()).next().is_some();
        while is_unchecked {
            let trial = ApplyStackRequest { dry_run: true, ..request.clone() };
            is_unchecked = match client.control().apply_stack(trial).await {
                Err(status) if status.code() == Code::FailedPrecondition => rejected::remove(
                    request.spec.get_or_insert_default(),
                    project,
                    services,
                    &status,
                    &report,
                ),
                Ok(planned) => {
                    let spec = request.spec.get_or_insert_default();
                    kernel_options::warn_of_deferred(spec, project, &planned.get_ref().services, &report);
                    false
                }
                Err(_) => false,
            };
        }
        report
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
