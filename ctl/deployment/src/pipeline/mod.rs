//! The stages of a deployment. [`Deployment::prepare`] completes the request, and [`Deployment::apply`] sends it.
//!
//! A dry run passes through the same stages, but builds, converts and stores nothing.

mod anonymous_volumes;
mod builds;
mod image_ports;
mod images;
mod images_from;
mod left_over;
mod networks;
mod outcome;
mod project_files;
mod rendering;

pub use networks::mtu_warnings;
pub use outcome::{Outcome, data_warnings};

use crate::{
    convert::{apply_compose_defaults, image_source::BuildMode, project_files::Archive},
    error::DeployError,
    frontend::{Frontend, Notice, Output},
    output::stack_changes,
    parse::choice::ResolveImage,
    project::LoadedProject,
    resolve::image_of,
};
use builds::Plan;
use images::Pinned;
use proto::{client::Client, wire::ApplyStackRequest};
use std::{
    collections::{BTreeMap, BTreeSet},
    mem,
};

/// The choices of a deployment that are not part of its request.
pub struct Options {
    /// When tags are resolved to digests.
    pub resolve_image: ResolveImage,
    /// Which services are built.
    pub build_mode: BuildMode,
    /// The stack whose last release provides the images. Nothing is built then.
    pub images_from: Option<String>,
    /// Whether builds ignore their cache.
    pub no_cache: bool,
    /// The arguments of every build.
    pub build_args: Vec<(String, String)>,
    /// The maximum total size of the project files that are sent, in bytes.
    pub project_files_limit: u64,
    /// Whether tracked files replace those that a container has changed.
    pub overwrite_project_files: bool,
    /// Whether anonymous volumes start empty.
    pub renew_anonymous_volumes: bool,
    /// Whether known databases follow their tags.
    pub update_databases: bool,
    /// Whether a diff has the values of variables.
    pub show_values: bool,
}

impl Options {
    /// Returns the options of a deployment that sends no project files.
    pub fn new(resolve_image: ResolveImage) -> Self {
        Self {
            resolve_image,
            build_mode: BuildMode::Auto,
            images_from: None,
            no_cache: false,
            build_args: Vec::new(),
            project_files_limit: 0,
            overwrite_project_files: false,
            renew_anonymous_volumes: false,
            update_databases: false,
            show_values: false,
        }
    }
}

/// A deployment whose request is complete, and has not been sent.
pub struct Deployment<'a> {
    /// The request.
    pub request: ApplyStackRequest,
    client: &'a Client,
    project: &'a LoadedProject,
    options: &'a Options,
    output: &'a dyn Output,
    /// The project files that the cluster lacks.
    archives: Vec<(String, Archive)>,
    /// The services whose images come from builds, or from another stack.
    built: BTreeSet<String>,
    pinned: Pinned,
}

impl<'a> Deployment<'a> {
    /// Completes a request from [`LoadedProject::request`], and stores the images and files that it refers to.
    pub async fn prepare<F: Frontend>(
        frontend: &'a F,
        client: &'a Client,
        project: &'a LoadedProject,
        request: ApplyStackRequest,
        options: &'a Options,
    ) -> Result<Self, F::Error> {
        let (archives, built, pinned) = Default::default();
        let mut deployment =
            Self { request, client, project, options, output: frontend, archives, built, pinned };
        deployment.record_source().await;
        deployment.plan_project_files().await?;
        deployment.add_registry_logins(frontend)?;
        deployment.prepare_networks().await?;
        let builds = match &options.images_from {
            Some(stack) => deployment.take_images(stack).await?,
            None => deployment.build_images(frontend).await?,
        };
        if let Some(run) = project.run().filter(|_| !deployment.request.dry_run) {
            deployment.request.rendering =
                Some(rendering::of(project, run, &deployment.request.contents, &builds));
        }
        deployment.pin_images().await?;
        deployment.apply_compose_defaults();
        deployment.keep_anonymous_volumes().await?;
        deployment.send_project_files().await?;
        Ok(deployment)
    }

    /// Sends the request.
    pub async fn apply(self) -> Result<Outcome, DeployError> {
        let Self { client, project, request, pinned, options, .. } = self;
        let (is_dry_run, prunes) = (request.dry_run, request.prune);
        let applied =
            client.control().apply_stack(request).await.map_err(|status| project.rejection(status))?;
        let applied = outcome::with_new_specs(applied.into_inner());
        if applied.is_unchanged {
            let note =
                "the stack's files, builds and variables are those of the last run, so nothing is deployed";
            return Ok(Outcome {
                applied,
                changes: String::new(),
                notices: vec![Notice::Note(note.to_owned())],
            });
        }
        let changes = match is_dry_run {
            true => outcome::diff(client, &applied, options.show_values).await?,
            false => stack_changes::done(&applied.changes).into_iter().map(|line| line + "\n").collect(),
        };
        let mut notices = outcome::notices(&applied, &pinned);
        if !prunes {
            // The stack is deployed by now, so a failure of this query must not look like a rejection.
            let unknown =
                |error| Some(format!("cannot list the services that the Compose files lack: {error}"));
            notices.extend(
                left_over::warning(client, &applied).await.unwrap_or_else(unknown).map(Notice::Warning),
            );
        }
        Ok(Outcome { applied, changes, notices })
    }

    async fn record_source(&mut self) {
        // The dry run of a followed stack runs as a user, who may not replace its files.
        let is_users = self.request.dry_run && self.project.run().is_some();
        self.request.text = self.project.stored_text().filter(|_| !is_users);
        if !self.request.dry_run {
            self.request.release.get_or_insert_default().commit = self.project.commit().await;
        }
    }

    async fn plan_project_files(&mut self) -> Result<(), DeployError> {
        self.archives =
            project_files::plan(self.output, self.client, self.project, &mut self.request, self.options)
                .await?;
        Ok(())
    }

    fn add_registry_logins<F: Frontend>(&mut self, frontend: &F) -> Result<(), F::Error> {
        self.request.registry_logins = images::logins(frontend, self.request.spec.get_or_insert_default())?;
        Ok(())
    }

    async fn prepare_networks(&mut self) -> Result<(), DeployError> {
        let spec = self.request.spec.get_or_insert_default();
        mtu_warnings(self.client, &spec.networks)
            .await
            .into_iter()
            .for_each(|warning| self.output.warn(warning));
        // Only a node's own socket reaches its local networks.
        if !self.request.dry_run && !self.client.is_context() {
            networks::promote_external(self.client, spec).await?;
        }
        Ok(())
    }

    /// Returns what identifies each build.
    async fn build_images<F: Frontend>(
        &mut self,
        frontend: &F,
    ) -> Result<BTreeMap<String, String>, F::Error> {
        let mut plan = Plan::new(self.output, self.client, self.project, &self.request, self.options).await?;
        if self.request.dry_run {
            plan.note_skipped(self.output);
        } else if plan.has_builds() {
            self.validate(&plan).await?;
            plan.build(frontend, self.options).await?;
        }
        plan.apply(self.client, self.request.spec.get_or_insert_default()).await?;
        self.built = plan.services();
        Ok(plan.identities())
    }

    /// Returns the images that are taken, by service.
    async fn take_images(&mut self, stack: &str) -> Result<BTreeMap<String, String>, DeployError> {
        let spec = self.request.spec.get_or_insert_default();
        let taken =
            images_from::take(self.output, self.client, self.project, stack, spec, self.options).await?;
        self.built = taken.services;
        if let Some(release) = &mut self.request.release {
            release.commit = taken.commit;
        }
        let specs =
            spec.services.iter().filter_map(|it| it.spec.as_ref()).filter(|it| self.built.contains(&it.name));
        Ok(specs.map(|it| (it.name.clone(), image_of(it).to_owned())).collect())
    }

    /// Makes a spec that the managers reject fail before the builds, which can take minutes.
    async fn validate(&self, plan: &Plan<'_>) -> Result<(), DeployError> {
        let mut trial = ApplyStackRequest { dry_run: true, ..self.request.clone() };
        let spec = trial.spec.get_or_insert_default();
        plan.apply(self.client, spec).await?;
        apply_compose_defaults(spec, &self.project.loaded.project, &plan.deployed());
        self.client
            .control()
            .apply_stack(trial)
            .await
            .map(drop)
            .map_err(|status| self.project.rejection(status))
    }

    async fn pin_images(&mut self) -> Result<(), DeployError> {
        let (spec, logins) = (self.request.spec.get_or_insert_default(), &self.request.registry_logins);
        let built = mem::take(&mut self.built);
        self.pinned = images::pin(self.client, self.project, spec, self.options, logins, built).await?;
        self.pinned.warnings.drain(..).for_each(|warning| self.output.warn(warning));
        // A service without a digest runs the image that its tag had when its tasks started.
        let stale =
            self.pinned.services.iter().filter(|spec| self.pinned.republished.contains(image_of(spec)));
        self.request.replaced_services.extend(stale.map(|spec| spec.name.clone()));
        Ok(())
    }

    fn apply_compose_defaults(&mut self) {
        apply_compose_defaults(
            self.request.spec.get_or_insert_default(),
            &self.project.loaded.project,
            &self.pinned.services,
        );
    }

    async fn keep_anonymous_volumes(&mut self) -> Result<(), DeployError> {
        let renews = self.options.renew_anonymous_volumes;
        let warnings =
            anonymous_volumes::keep(self.client, &mut self.request, &self.pinned.services, renews).await?;
        let spec = self.request.spec.get_or_insert_default();
        crate::convert::anonymous_volumes::share(spec, &self.project.loaded.project, &self.pinned.services);
        warnings.into_iter().for_each(|warning| self.output.warn(warning));
        Ok(())
    }

    async fn send_project_files(&mut self) -> Result<(), DeployError> {
        if self.request.dry_run {
            return Ok(());
        }
        project_files::send(self.output, self.client, &self.project.stack, mem::take(&mut self.archives))
            .await
    }
}
