//! Builds the images of a stack, and writes their references into its spec.

use super::Options;
use crate::{
    build_input::BuildInput,
    convert::{
        build_source::{self, BuildSource},
        builds::{input, is_built, shared_repository},
        image_source::{BuildMode, Candidate, ImageSource, is_same_image},
        scoped,
    },
    error::{ComposeErrors, DeployError},
    frontend::{Frontend, Notice, Output},
    parse::choice::ResolveImage,
    project::LoadedProject,
    resolve::{self, image_of},
};
use compose::model::{Build, PullPolicy, Service};
use futures::future::join_all;
use proto::{
    client::Client,
    convert::registry_of,
    image_reference::{CLUSTER_REGISTRY, Parts},
    wire::{
        ApplyStackRequest, BuildOptions, ListServicesRequest, ResolveImageResponse, ServiceSpec, StackSpec,
    },
};
use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
};

/// The builds of a deployment. Services are identified by their keys in the Compose file.
pub struct Plan<'a> {
    read: &'a LoadedProject,
    /// The specs of the cluster's services, by name. Empty if the project has no `build` section.
    deployed: BTreeMap<String, ServiceSpec>,
    /// The builds that have not run.
    pending: BTreeMap<&'a str, BuildInput>,
    /// The services that do not run the image that the file names, each with the service whose image it gets.
    origins: BTreeMap<&'a str, &'a str>,
    /// The references of the finished builds.
    built: BTreeMap<&'a str, String>,
    /// The inputs of the finished builds.
    sources: BTreeMap<&'a str, BuildSource>,
}

impl<'a> Plan<'a> {
    /// Decides which services are built, and validates their `build` sections.
    pub async fn new(
        output: &dyn Output,
        client: &Client,
        read: &'a LoadedProject,
        request: &ApplyStackRequest,
        options: &Options,
    ) -> Result<Plan<'a>, DeployError> {
        let project = &read.loaded.project;
        let mut plan = Plan {
            read,
            deployed: BTreeMap::new(),
            pending: BTreeMap::new(),
            origins: BTreeMap::new(),
            built: BTreeMap::new(),
            sources: BTreeMap::new(),
        };
        if project.services.values().all(|service| service.build.is_none()) {
            return Ok(plan);
        }
        let listed = client.control().list_services(ListServicesRequest {}).await?;
        let specs = listed.into_inner().services.into_iter().filter_map(|service| service.spec);
        plan.deployed = specs.map(|spec| (spec.name.clone(), spec)).collect();
        let (mode, when) = (options.build_mode, options.resolve_image);
        let choices = project
            .services
            .values()
            .map(|service| plan.choose(output, client, request, service, mode, when));
        let sources = join_all(choices).await;
        for (service, source) in project.services.values().zip(sources) {
            if source == ImageSource::Build {
                plan.add_build(service);
            }
            if source != ImageSource::Image {
                plan.origins.insert(service.key.as_str(), service.key.as_str());
            }
        }
        // A service in an inactive profile is built if another build needs its image.
        for key in project.build_closure(plan.pending.keys().copied()) {
            if let Some(service) = project.build_only.get(key) {
                plan.add_build(service);
            }
        }
        plan.add_users();
        if read.report.has_errors() {
            return Err(ComposeErrors(read.report.errors()).into());
        }
        Ok(plan)
    }

    /// Chooses the source of a service's image, and prints the reason where the file leaves it open.
    async fn choose(
        &self,
        output: &dyn Output,
        client: &Client,
        request: &ApplyStackRequest,
        service: &Service,
        mode: BuildMode,
        when: ResolveImage,
    ) -> ImageSource {
        let Some(build) = &service.build else { return ImageSource::Image };
        let name = scoped(&self.read.stack, &service.key);
        let policy = service.pull_policy.as_ref().map(|policy| policy.value).unwrap_or_default();
        let candidate = Candidate {
            stack: &self.read.stack,
            image: service.image.as_ref().map(|image| image.as_str()),
            policy,
            has_context: has_context(build),
            deployed: self.deployed.get(&name),
        };
        let image = candidate.image.unwrap_or_default();
        let source = match candidate.choose(mode) {
            None => {
                let message = "the service is not deployed and has no image: add image, or omit --no-build";
                self.read.report.error(&service.key.place, &service.key.path, message);
                return ImageSource::Image;
            }
            Some(ImageSource::ImageOrBuild) => {
                if !exists(client, request, &name, image, policy, when).await {
                    output.notify(Notice::Note(format!(
                        "service {name} is built from source, because image {image} was not found"
                    )));
                    return ImageSource::Build;
                }
                ImageSource::Image
            }
            Some(source) => source,
        };
        if source != ImageSource::Build && mode == BuildMode::Auto && policy != PullPolicy::Always {
            let reason = if candidate.has_context {
                format!("it uses image {image}; to build it, pass --build or set pull_policy: build")
            } else {
                format!("its build context {} does not exist", build.context.value)
            };
            output.notify(Notice::Note(format!("service {name} is not built: {reason}")));
        }
        source
    }

    fn add_build(&mut self, service: &'a Service) {
        let Some(build) = &service.build else { return };
        let LoadedProject { loaded, stack, report, .. } = self.read;
        if !has_context(build) {
            let message = format!(
                "{} is not a directory: correct the path, or pass --no-build to keep the deployed image",
                build.context.value
            );
            report.error(&build.context.place, &build.context.path, message);
        }
        let input = input(service, build, &loaded.project, stack, Some(&loaded.values), report);
        self.pending.insert(service.key.as_str(), input);
    }

    /// Adds the services without a `build` section that name the `image`, or one of the `tags`, of a service with one.
    fn add_users(&mut self) {
        let read = self.read;
        let services = &read.loaded.project.services;
        let owners: Vec<&Service> = self.origins.keys().filter_map(|key| services.get(*key)).collect();
        for user in services.values().filter(|service| service.build.is_none()) {
            let Some(image) = &user.image else { continue };
            let owner = owners.iter().copied().find(|owner| {
                let tags = owner.build.iter().flat_map(|build| &build.tags);
                owner.image.iter().chain(tags).any(|name| is_same_image(name, image))
            });
            if let Some(owner) = owner {
                self.origins.insert(user.key.as_str(), owner.key.as_str());
            }
        }
        for step in services.values() {
            if let Some(origin) = step.image_owner().and_then(|owner| self.origins.get(owner).copied()) {
                self.origins.insert(step.key.as_str(), origin);
            }
        }
    }

    /// Returns whether any build has yet to run.
    pub fn has_builds(&self) -> bool {
        !self.pending.is_empty()
    }

    /// Returns the specs of the cluster's services at the time of planning.
    pub fn deployed(&self) -> Vec<ServiceSpec> {
        self.deployed.values().cloned().collect()
    }

    /// Returns the names of the services whose images the plan sets.
    pub fn services(&self) -> BTreeSet<String> {
        self.origins.keys().map(|key| scoped(&self.read.stack, key)).collect()
    }

    /// Returns the source of each finished build or, if that is unknown, its image.
    pub fn identities(&self) -> BTreeMap<String, String> {
        let identity = |key: &str, image: &String| {
            self.sources.get(key).and_then(BuildSource::digest).unwrap_or_else(|| image.clone())
        };
        self.built.iter().map(|(key, image)| ((*key).to_owned(), identity(key, image))).collect()
    }

    /// Prints the builds that a dry run skips.
    pub fn note_skipped(&self, output: &dyn Output) {
        if self.has_builds() {
            let keys = self.pending.keys().copied().collect::<Vec<_>>().join(", ");
            output.notify(Notice::Note(format!(
                "a dry run builds nothing, so changes to the source of these services are not shown: {keys}"
            )));
        }
    }

    /// Runs all builds. Those that need no other pending build run concurrently, and identical ones run once.
    pub async fn build<F: Frontend>(&mut self, frontend: &F, options: &Options) -> Result<(), F::Error> {
        // Planning has rejected cycles, so each round has a build.
        while self.has_builds() {
            let ready: Vec<&'a str> = self.pending.keys().copied().filter(|key| self.is_ready(key)).collect();
            let mut inputs = Vec::new();
            for key in ready {
                let Some(mut input) = self.pending.remove(key) else { continue };
                for (name, service) in self.service_contexts(key) {
                    input
                        .contexts
                        .insert(name.to_owned(), format!("docker-image://{}", self.image_for(service)));
                }
                input.options.no_cache |= options.no_cache;
                input.options.build_args.extend(options.build_args.iter().cloned());
                inputs.push((key, input));
            }
            let (groups, mut inputs): (Vec<Vec<&'a str>>, Vec<BuildInput>) =
                deduplicate(inputs).into_iter().unzip();
            let mut sources = Vec::new();
            for (keys, input) in groups.iter().zip(&mut inputs) {
                input.options.repository = shared_repository(&self.read.stack, keys);
                sources.push(self.source_of(keys[0], input));
            }
            let repositories: Vec<String> =
                inputs.iter().map(|input| input.options.repository.clone()).collect();
            let named = groups.iter().map(|keys| keys.join(",")).zip(inputs).collect();
            let results = frontend.build(named).await?;
            for (((keys, repository), source), result) in
                groups.into_iter().zip(repositories).zip(sources).zip(results)
            {
                let source = source.and(&result.source_digest);
                self.sources.extend(keys.iter().map(|key| (*key, source.clone())));
                self.built
                    .extend(keys.into_iter().map(|key| (key, format!("{repository}@{}", result.digest))));
            }
        }
        Ok(())
    }

    /// Returns the inputs that the builder leaves to the client: the contexts that are images.
    fn source_of(&self, key: &str, input: &BuildInput) -> BuildSource {
        let mut source =
            BuildSource::new(!input.options.no_cache && input.options.no_cache_stages.is_empty());
        let services = BTreeMap::from_iter(self.service_contexts(key));
        for (name, image) in input.contexts.iter().filter(|(_, it)| it.starts_with("docker-image://")) {
            source = match services.get(name.as_str()).and_then(|service| self.sources.get(service)) {
                Some(other) => source.and(name).and_build(other),
                None => source.and(name).and(image),
            };
        }
        source
    }

    /// Returns a deployed service whose image has the same source as a finished build, and is still in the cluster.
    async fn with_same_source(&self, client: &Client, origin: &str, service: &str) -> Option<&ServiceSpec> {
        let (stack, source) = (&self.read.stack, self.sources.get(origin)?);
        // A new service gets the image of those that share its build.
        let same = self
            .deployed
            .get(service)
            .into_iter()
            .chain(self.deployed.values())
            .find(|spec| is_built(stack, image_of(spec)) && source.matches(spec))?;
        resolve::in_cluster(client, image_of(same)).await.warning.is_empty().then_some(same)
    }

    /// Returns the contexts of a build that are services, each with the service that provides the image.
    fn service_contexts(&self, key: &str) -> Vec<(&'a str, &'a str)> {
        let read = self.read;
        let build = read.loaded.project.any_service(key).and_then(|service| service.build.as_ref());
        build
            .into_iter()
            .flat_map(Build::service_contexts)
            .map(|(name, service)| (name, service.value))
            .collect()
    }

    fn is_ready(&self, key: &str) -> bool {
        self.service_contexts(key).iter().all(|(_, service)| !self.pending.contains_key(service))
    }

    /// Returns the image of a service that is not waiting to be built.
    fn image_for(&self, key: &str) -> &str {
        let kept =
            self.deployed.get(&scoped(&self.read.stack, key)).filter(|_| self.origins.get(key) == Some(&key));
        let named = self.read.loaded.project.any_service(key).and_then(|service| service.image.as_ref());
        let built = self.built.get(key).map(String::as_str);
        built.or(kept.map(image_of)).or(named.map(|image| image.as_str())).unwrap_or_default()
    }

    /// Sets the images of the plan's services. A service whose build has not run gets the image that it is deployed with.
    pub async fn apply(&self, client: &Client, spec: &mut StackSpec) -> Result<(), DeployError> {
        let stack = &self.read.stack;
        let origins: BTreeMap<String, &str> =
            self.origins.iter().map(|(key, origin)| (scoped(stack, key), *origin)).collect();
        let mut resolved: BTreeMap<&str, ResolveImageResponse> = BTreeMap::new();
        for spec in spec.services.iter_mut().filter_map(|service| service.spec.as_mut()) {
            let Some(origin) = origins.get(&spec.name) else { continue };
            let built = self.built.get(origin);
            let deployed = self.deployed.get(&spec.name);
            let kept = match built {
                // The same image under another repository would replace the tasks for nothing.
                Some(built) => deployed.filter(|deployed| {
                    let image = image_of(deployed);
                    is_built(stack, image) && Parts::split(image).digest == Parts::split(built).digest
                }),
                None => {
                    let provider = self.deployed.get(&scoped(stack, origin));
                    let digest = |spec| Parts::split(image_of(spec)).digest;
                    deployed
                        .filter(|own| provider.is_none_or(|provider| digest(provider) == digest(own)))
                        .or(provider)
                }
            };
            let kept = match kept {
                Some(kept) => Some(kept),
                None => self.with_same_source(client, origin, &spec.name).await,
            };
            if let Some(kept) = kept {
                build_source::inherit(kept, spec);
                resolve::apply(&super::images::as_it_is(kept), spec);
            } else if let Some(built) = built {
                if !resolved.contains_key(built.as_str()) {
                    let response = resolve::resolve(client, built, None).await;
                    // Collection removes an image that no service uses, for example while another build takes hours.
                    if !response.warning.is_empty() {
                        return Err(DeployError::Build(format!("{}; deploy again", response.warning)));
                    }
                    resolved.insert(
                        built.as_str(),
                        ResolveImageResponse { reference: built.clone(), ..response },
                    );
                }
                resolve::apply(&resolved[built.as_str()], spec);
                self.sources[origin].record(spec);
            }
        }
        Ok(())
    }
}

fn has_context(build: &Build) -> bool {
    Build::is_remote(&build.context) || Path::new(&build.context.value).is_dir()
}

/// Returns whether a service can run the image that its file names. If no registry may be queried, it is assumed to have it.
async fn exists(
    client: &Client,
    request: &ApplyStackRequest,
    service: &str,
    image: &str,
    policy: PullPolicy,
    when: ResolveImage,
) -> bool {
    let may_pull = policy != PullPolicy::Never;
    let is_external = registry_of(image) != CLUSTER_REGISTRY;
    // Through a context, only the cluster's images are checked. A name without a namespace is usually a local one.
    let is_unverifiable = client.manager_images().is_some() && is_external && image.contains('/');
    if may_pull && (matches!(when, ResolveImage::Never) || is_unverifiable) {
        return true;
    }
    let resolved = if client.manager_images().is_some() {
        resolve::in_cluster(client, image).await
    } else {
        resolve::resolve(client, image, request.registry_logins.get(service)).await
    };
    resolved.is_published || (resolved.reference.contains('@') && (may_pull || !is_external))
}

/// Merges builds that differ only in their repository.
fn deduplicate(inputs: Vec<(&str, BuildInput)>) -> Vec<(Vec<&str>, BuildInput)> {
    let unnamed = |input: &BuildInput| BuildOptions { repository: String::new(), ..input.options.clone() };
    let mut groups: Vec<(Vec<&str>, BuildInput)> = Vec::new();
    for (key, input) in inputs {
        let same = groups.iter_mut().find(|(_, other)| {
            (&other.context, &other.dockerfile, &other.contexts, &other.secrets, &other.ssh)
                == (&input.context, &input.dockerfile, &input.contexts, &input.secrets, &input.ssh)
                && unnamed(other) == unnamed(&input)
        });
        match same {
            Some((keys, _)) => keys.push(key),
            None => groups.push((vec![key], input)),
        }
    }
    groups
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn identical_builds_run_once() {
        let input = |key: &'static str, target: &str| {
            let options =
                BuildOptions { repository: key.to_owned(), target: target.to_owned(), ..Default::default() };
            (key, BuildInput { options, ..Default::default() })
        };
        let groups = deduplicate(vec![input("a", ""), input("b", "test"), input("c", "")]);
        assert_eq!(groups.iter().map(|(keys, _)| keys.join(",")).collect::<Vec<_>>(), ["a,c", "b"]);
    }
}
