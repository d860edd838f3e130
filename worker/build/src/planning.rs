//! Turns a request into a plan: reads the Dockerfile, resolves its images, and checks its entitlements.

use crate::{
    BuildError,
    files::{self, LayeredTree},
    solve::{Build, Snapshot},
};
use build_core::{
    diagnostic::Diagnostic,
    dockerfile,
    plan::{ImageRequest, Network, Operation, Options, Plan},
    planner::{self, Planned},
};
use futures::future::join_all;
use proto::{blocking, wire::named_build_context::Remote};
use serde_json::{Map, Value};
use std::{collections::BTreeMap, sync::PoisonError};
use worker::BuildNetwork;
use worker_images::Platform;

/// An image that is held for the duration of a build.
pub(crate) struct BaseImage {
    pub snapshot: Snapshot,
    pub config: Map<String, Value>,
    /// The descriptors in its manifest.
    pub layers: Vec<Value>,
}

pub(crate) type BaseImages = BTreeMap<ImageRequest, BaseImage>;

impl Build {
    pub(crate) fn dockerfile_name(&self) -> &str {
        Some(self.job.options.dockerfile_name.as_str())
            .filter(|name| !name.is_empty())
            .unwrap_or("Dockerfile")
    }

    pub(crate) async fn plan(&self) -> Result<(Plan, BaseImages), BuildError> {
        let invalid = |errors: Vec<Diagnostic>| {
            BuildError::Invalid(
                Vec::from_iter(errors.iter().map(|error| error.render(self.dockerfile_name()))).join("\n"),
            )
        };
        let file = dockerfile::parse(&self.dockerfile().await?).map_err(invalid)?;
        let (options, mut configs, mut images) = (self.plan_options(), BTreeMap::new(), BaseImages::new());
        let plan = loop {
            let requests = match planner::plan(&file, &options, &configs).map_err(invalid)? {
                Planned::Ready(plan) => break plan,
                Planned::Needs(requests) => requests,
            };
            let resolved = join_all(requests.iter().map(|request| self.base_image(request))).await;
            for (request, image) in requests.into_iter().zip(self.first_cause(resolved)?) {
                configs.insert(request.clone(), image.config.clone());
                images.insert(request, image);
            }
        };
        self.check(&plan)?;
        for warning in &plan.warnings {
            self.job.client.warn(warning.render(self.dockerfile_name())).await;
        }
        if let Some(warning) = self.job.runner.memory_warning(&self.settings) {
            self.job.client.warn(warning.to_owned()).await;
        }
        for name in &self.job.options.no_cache_stages {
            if !plan.stages.iter().any(|stage| stage.name.eq_ignore_ascii_case(name)) {
                self.job.client.warn(format!("--no-cache-filter: the target needs no stage `{name}`")).await;
            }
        }
        Ok((plan, images))
    }

    async fn dockerfile(&self) -> Result<Vec<u8>, BuildError> {
        let (options, name) = (&self.job.options, self.dockerfile_name().to_owned());
        if let Some(content) = &options.dockerfile {
            return Ok(content.clone());
        }
        let missing =
            BuildError::Invalid(format!("the context has no `{name}`: name the Dockerfile with --file"));
        if options.context_url.is_empty() {
            return Err(missing);
        }
        let tree = LayeredTree::new(self.remote_context("", &options.context_url).await?.layers.clone());
        blocking(move || {
            files::read_file(&tree, &name, dockerfile::MAX_BYTES).map_err(BuildError::other)?.ok_or(missing)
        })
        .await
    }

    fn plan_options(&self) -> Options {
        let (options, build_platform) = (&self.job.options, Platform::of_this_node().to_string());
        let given = |text: &String| Some(text.clone()).filter(|text| !text.is_empty());
        let contexts = options.contexts.iter().map(|context| match &context.remote {
            Some(Remote::Image(reference)) => (context.name.clone(), Some(reference.clone())),
            _ => (context.name.clone(), None),
        });
        Options {
            target: given(&options.target),
            build_args: options.build_args.clone().into_iter().collect(),
            labels: options.labels.clone().into_iter().collect(),
            contexts: contexts.collect(),
            target_platform: given(&options.platform).unwrap_or_else(|| build_platform.clone()),
            build_platform,
        }
    }

    async fn base_image(&self, request: &ImageRequest) -> Result<BaseImage, BuildError> {
        let (store, progress) =
            (&self.job.store, self.job.client.step(format!("FROM {}", request.reference)).await);
        let resolving = async {
            let image = self.cancel.run_until_cancelled(self.job.images.resolve(request, &progress)).await;
            let image = image.ok_or(BuildError::Canceled)?.map_err(BuildError::Other)?;
            let owner = {
                let mut holds = self.holds.lock().unwrap_or_else(PoisonError::into_inner);
                let owner = self.cache.hold_owner(&self.scratch, holds.len());
                holds.push(owner.clone());
                owner
            };
            let hold = store.hold(image.id, &owner).await.map_err(BuildError::other)?;
            let document = async |digest| -> Result<Map<String, Value>, BuildError> {
                let removed =
                    || BuildError::other(format!("image {} was removed: build again", request.reference));
                let path = store.blob_file(digest).ok_or_else(removed)?;
                serde_json::from_slice(&tokio::fs::read(path).await.map_err(BuildError::other)?)
                    .map_err(BuildError::other)
            };
            let (config, manifest) = (document(image.id.0).await?, document(image.manifest).await?);
            let snapshot = Snapshot::new(image.id.to_string(), hold.layers.into_iter().rev().collect());
            let layers = manifest.get("layers").and_then(Value::as_array).cloned().unwrap_or_default();
            Ok((BaseImage { snapshot, config, layers }, false))
        };
        let resolved = resolving.await;
        self.end_step(progress, resolved).await.map_err(|error| match error {
            BuildError::Canceled => error,
            error => BuildError::Image { reference: request.reference.clone(), source: Box::new(error) },
        })
    }

    fn check(&self, plan: &Plan) -> Result<(), BuildError> {
        for step in plan.stages.iter().flat_map(|stage| &stage.steps) {
            let Some(Operation::Run(run)) = &step.operation else { continue };
            let is_on_host = matches!(self.network_of(run.network), BuildNetwork::Host);
            for (is_needed, name) in [(is_on_host, "network.host"), (run.is_insecure, "security.insecure")] {
                if is_needed && !self.job.options.entitlements.iter().any(|granted| granted == name) {
                    let (file, line) = (self.dockerfile_name(), step.position.line);
                    let message =
                        format!("{file}:{line}: RUN needs the entitlement {name}: add --allow {name}");
                    return Err(BuildError::NotEntitled(message));
                }
            }
        }
        Ok(())
    }

    pub(crate) fn network_of(&self, network: Network) -> BuildNetwork {
        match network {
            Network::Default => self.network,
            Network::None => BuildNetwork::None,
            Network::Host => BuildNetwork::Host,
        }
    }
}
