//! The CLI's side of the deployment pipeline: its output, its builds and its flags.

use super::Session;
use crate::{
    args::stack::{BuildChoiceArgs, ProjectFilesArgs},
    builds::{self, BuildInput, ProgressMode},
    docker_config,
    error::CliError,
    parse::choice,
};
use deployment::{
    convert::image_source::BuildMode,
    frontend::{Frontend, Notice, Output},
    pipeline::Options,
};
use proto::{
    model::Problems,
    wire::{BuildResult, RegistryLogin},
};

/// The frontend of `stack deploy` and `stack diff`.
pub struct Cli<'a> {
    pub session: &'a Session,
    pub progress: ProgressMode,
    pub with_registry_auth: bool,
}

impl Output for Session {
    fn notify(&self, notice: Notice) {
        self.printer.note(&notice.to_string());
    }
}

impl Output for Cli<'_> {
    fn notify(&self, notice: Notice) {
        self.session.notify(notice);
    }
}

impl Frontend for Cli<'_> {
    type Error = CliError;

    async fn build(&self, builds: Vec<(String, BuildInput)>) -> Result<Vec<BuildResult>, CliError> {
        builds::run(self.session, builds, self.progress).await
    }

    fn login(&self, registry: &str) -> Result<Option<RegistryLogin>, CliError> {
        Ok(if self.with_registry_auth { docker_config::login(registry)? } else { None })
    }
}

/// Reads the flags that both commands have.
pub fn options(
    resolve_image: &str,
    builds: &BuildChoiceArgs,
    files: &ProjectFilesArgs,
) -> Result<Options, Problems> {
    let resolve_image =
        choice::resolve_image(resolve_image).map_err(|error| Problems::one("--resolve-image", error))?;
    Ok(Options {
        build_mode: match (builds.build, builds.no_build) {
            (true, _) => BuildMode::Always,
            (_, true) => BuildMode::Never,
            _ => BuildMode::Auto,
        },
        project_files_limit: files.limit,
        images_from: builds.images_from.clone(),
        overwrite_project_files: files.overwrite_project_files,
        ..Options::new(resolve_image)
    })
}
