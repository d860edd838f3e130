//! Loads a Compose project, reports its diagnostics, and builds the deployment request.

mod directory;
mod files;
pub(crate) mod git;
pub(crate) mod pasted;
#[cfg(test)]
mod pasted_tests;
mod preview;

pub use directory::{Selection, load};

use crate::{
    content,
    convert::{self, backups, project_files::Checkout, replication, stack_spec},
    error::{ComposeErrors, DeployError},
    frontend::Output,
};
use compose::{Loaded, Report};
use proto::{
    convert::check_stack_size,
    model::variables::{EnvFile, STORED_BYTES_MAX, Variables},
    wire::{ApplyStackRequest, Content, StackSpec, StackText},
};
use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
    sync::Arc,
};
use tonic::{Code, Status};

/// A project with the name of its stack.
pub struct LoadedProject {
    /// The project.
    pub loaded: Loaded,
    /// The stack's name.
    pub stack: String,
    /// The diagnostics so far.
    pub report: Report,
    /// The location of the project on this machine.
    pub checkout: Checkout,
    /// The source of its files.
    pub origin: Origin,
    /// The paths of the Compose, env and other files that loading it has read.
    pub read_files: BTreeSet<String>,
}

/// The source of a project's files.
pub enum Origin {
    /// A directory of the user.
    Directory,
    /// The checkout of a followed stack.
    Run(Arc<RunInput>),
    /// A self-contained file that the cluster stores.
    Pasted(StackText),
}

/// What a run gets from the leader, in place of the environment and of `git`.
#[derive(Debug)]
pub struct RunInput {
    /// The commit of the checkout.
    pub commit: String,
    /// The stack's variables.
    pub variables: Variables,
    /// The files that they were stored from.
    pub env_files: Vec<EnvFile>,
    /// Whether the stack is the preview of a branch.
    pub is_preview: bool,
    /// The directory of the checkout.
    pub root: String,
    /// The absolute paths of all files of the checkout.
    pub tracked: Vec<PathBuf>,
}

impl LoadedProject {
    /// Returns the input of a followed stack's run.
    pub(crate) fn run(&self) -> Option<&RunInput> {
        if let Origin::Run(run) = &self.origin { Some(run) } else { None }
    }

    /// Returns the Git commit of the files, or an empty string.
    pub(crate) async fn commit(&self) -> String {
        match &self.origin {
            Origin::Directory => git::commit(Path::new(&self.checkout.directory)).await.unwrap_or_default(),
            Origin::Run(run) => run.commit.clone(),
            Origin::Pasted(_) => String::new(),
        }
    }

    /// Returns the Compose files for the cluster to store. Those of a run are only shown, and are omitted if they are too large.
    pub(crate) fn stored_text(&self) -> Option<StackText> {
        let paths = match &self.origin {
            Origin::Directory => return None,
            Origin::Run(_) => self.checkout.compose_files.keys(),
            Origin::Pasted(text) => return Some(text.clone()),
        };
        let is_single = paths.len() == 1;
        let document = |path: &String| {
            let (name, text) = (Path::new(path).file_name()?.to_str()?, compose::text::read(path).ok()?);
            Some(if is_single { text } else { format!("--- # {name}\n{}\n", text.trim_end()) })
        };
        let text: String = paths.map(document).collect::<Option<_>>()?;
        (text.len() <= STORED_BYTES_MAX).then(|| StackText { text, ..Default::default() })
    }

    /// Returns the error for a failed `ApplyStack` RPC, with positions in the Compose files.
    pub fn rejection(&self, status: Status) -> DeployError {
        let status = convert::locate_rejection(status, &self.loaded.project, &self.stack, &self.report);
        if self.run().is_some() && status.code() == Code::PermissionDenied {
            DeployError::RunDenied(status)
        } else {
            DeployError::Cluster(status)
        }
    }

    /// Converts the project to a request, with the contents of its secrets and configs.
    pub fn request(
        &self,
        output: &dyn Output,
        prune: bool,
        dry_run: bool,
    ) -> Result<ApplyStackRequest, DeployError> {
        let Loaded { project, values, .. } = &self.loaded;
        let read_file =
            if matches!(self.origin, Origin::Pasted(_)) { pasted::reject_file } else { content::read_file };
        let read =
            |spec: &StackSpec| convert::contents(project, &spec.payloads, values, &read_file, &self.report);
        let (mut spec, contents) = self.checked(output, read)?;
        convert::substitutions::record(&mut spec, project, &self.report);
        let implicit_volumes = convert::implicit_volumes(project, &self.stack);
        let request = ApplyStackRequest {
            spec: Some(spec),
            prune,
            dry_run,
            is_confirmed: dry_run,
            contents,
            release: Some(Default::default()),
            implicit_volumes,
            volume_backups: backups::policies(project, &self.stack, &self.report),
            replication: replication::policies(project, &self.stack, &self.report),
            external_volumes: convert::external_volumes(project, &self.stack),
            ..Default::default()
        };
        check_stack_size(&request)?;
        Ok(request)
    }

    /// Validates the project, without reading the files of its secrets and configs.
    pub fn check(&self, output: &dyn Output) -> Result<(), DeployError> {
        self.report.unset_variables().iter().for_each(|unset| output.warn(unset.to_string()));
        self.checked(output, |_| Vec::new()).map(drop)
    }

    fn checked(
        &self,
        output: &dyn Output,
        contents: impl FnOnce(&StackSpec) -> Vec<Content>,
    ) -> Result<(StackSpec, Vec<Content>), DeployError> {
        if self.stack.is_empty() {
            let place = compose::SourceLocation::outside("STACK");
            let message = "a stack name is required: pass one, or set name: in the Compose file";
            self.report.error(&place, &compose::KeyPath::root(), message);
        }
        // The other errors are reported too.
        let name = if self.stack.is_empty() { "stack" } else { &self.stack };
        let spec = stack_spec(&self.loaded.project, name, &self.report);
        let contents = contents(&spec);
        output.report(&self.report);
        if self.report.has_errors() {
            return Err(ComposeErrors(self.report.errors()).into());
        }
        Ok((spec, contents))
    }
}
