//! The images of a stack's services, pinned to what their names stand for.

use super::{Options, image_ports};
use crate::{
    convert::{pre_start, scoped},
    error::{ComposeErrors, DeployError},
    frontend::Frontend,
    parse::choice::ResolveImage,
    project::LoadedProject,
    resolve::{apply, image_of, in_cluster, resolve},
};
use compose::{At, model::PullPolicy};
use docker_core::image::familiar;
use futures::future::join_all;
use proto::{
    client::Client,
    convert::{registry_of, split_tag},
    image_reference::CLUSTER_REGISTRY,
    model::{TagRange, known_stores::KnownStore},
    wire::{
        InspectImageRequest, ListServicesRequest, RegistryLogin, ResolveImageResponse, Service, ServiceSpec,
        StackSpec,
    },
};
use std::collections::{BTreeMap, BTreeSet, HashMap, hash_map::Entry};

/// The result of [`pin`].
#[derive(Default)]
pub struct Pinned {
    /// The specs of the cluster's services before the deployment.
    pub services: Vec<ServiceSpec>,
    /// The tags whose published image the deployment replaces.
    pub republished: BTreeSet<String>,
    /// The warnings about images.
    pub warnings: Vec<String>,
    /// The notes about databases whose tags have moved.
    pub notes: Vec<String>,
}

/// Pins images to digests. A service with an unchanged image keeps its digest
/// if the registry is unreachable, so that no tasks are replaced. Each image is resolved, and warned about, once.
/// The services in `built` are skipped.
pub async fn pin(
    client: &Client,
    read: &LoadedProject,
    spec: &mut StackSpec,
    options: &Options,
    logins: &HashMap<String, RegistryLogin>,
    built: BTreeSet<String>,
) -> Result<Pinned, DeployError> {
    let when = options.resolve_image;
    let listed = client.control().list_services(ListServicesRequest {}).await?;
    let by_name = |service: Service| Some((service.spec.as_ref()?.name.clone(), service));
    let present = listed.into_inner().services.into_iter().filter_map(by_name).collect();
    let services = read.loaded.project.services.values();
    let policies = services
        .filter_map(|service| Some((scoped(&read.stack, &service.key), service.pull_policy.clone()?)))
        .collect();
    let choice = Choice { present, when, built, policies };
    let specs = spec.services.iter().filter_map(|service| service.spec.as_ref());
    // A login is a registry's, so services of one image have the same.
    let wanted: BTreeMap<&str, Option<&RegistryLogin>> =
        specs.filter(|spec| choice.asks(spec)).map(|spec| (image_of(spec), logins.get(&spec.name))).collect();
    let answers = wanted.into_iter().map(async |(image, login)| {
        let resolved = resolve(client, image, login).await;
        (image.to_owned(), resolved)
    });
    let mut answers: BTreeMap<String, ResolveImageResponse> = join_all(answers).await.into_iter().collect();
    for service in spec.services.iter().filter_map(|service| service.spec.as_ref()) {
        let image = image_of(service);
        if choice.follows_published(service) && !answers.contains_key(image) {
            answers.insert(image.to_owned(), in_cluster(client, image).await);
        }
    }
    let notes = if options.update_databases { Vec::new() } else { choice.keep_databases(spec, &mut answers) };
    for service in spec.services.iter().filter_map(|service| service.spec.as_ref()) {
        let image = image_of(service);
        if let Some(policy) = choice.policies.get(&service.name).filter(|it| it.value == PullPolicy::Always)
            && choice.kept_digest_warning(service, &answers).is_some()
        {
            let message = format!(
                "image {image} cannot be resolved in its registry: try again, or pass --resolve-image never"
            );
            return Err(ComposeErrors(vec![read.report.finding(&policy.place, &policy.path, message)]).into());
        }
        if choice.needs_local_image(service, &answers)
            && !is_on_node(client, image).await
            && let Some(policy) = choice.policies.get(&service.name)
        {
            let message =
                format!("image {image} is not in the cluster: load or build it, or remove this key");
            return Err(ComposeErrors(vec![read.report.finding(&policy.place, &policy.path, message)]).into());
        }
    }

    let specs = spec.services.iter().filter_map(|service| service.spec.as_ref());
    let mut warnings = Vec::from_iter(specs.filter_map(|spec| choice.kept_digest_warning(spec, &answers)));
    warnings.extend(choice.kept_tags_warning(spec, &answers));
    warnings.extend(choice.apply(spec, &answers).into_iter().map(|resolved| resolved.warning));
    let republished = answers.into_iter().filter(|(_, resolved)| resolved.replaces_published);
    pre_start::share_images(spec, &read.loaded.project);
    for service in spec.services.iter_mut().filter_map(|service| service.spec.as_mut()) {
        let deployed = choice.present.get(&service.name).and_then(|deployed| deployed.spec.as_ref());
        let login = logins.get(&service.name);
        let may_query = !matches!(when, ResolveImage::Never);
        warnings.extend(image_ports::label(client, service, deployed, login, may_query).await);
    }
    Ok(Pinned {
        services: choice.present.into_values().filter_map(|service| service.spec).collect(),
        republished: republished.map(|(image, _)| image).collect(),
        warnings,
        notes,
    })
}

/// Returns whether the connected node has an image. A context cannot query the node's store.
async fn is_on_node(client: &Client, image: &str) -> bool {
    let request = InspectImageRequest { image: image.to_owned() };
    client.manager_images().is_none() && client.node().inspect_image(request).await.is_ok()
}

/// Returns whether the cluster serves a resolved image itself.
fn is_in_cluster(resolved: &ResolveImageResponse) -> bool {
    resolved.is_published
        || (registry_of(&resolved.reference) == CLUSTER_REGISTRY && resolved.warning.is_empty())
}

/// What decides which image a service gets.
struct Choice {
    /// The cluster's services as they are, by name.
    present: BTreeMap<String, Service>,
    when: ResolveImage,
    /// The services whose images come from builds.
    built: BTreeSet<String>,
    /// The pull policies that the file sets, by service name.
    policies: BTreeMap<String, At<PullPolicy>>,
}

impl Choice {
    fn policy(&self, spec: &ServiceSpec) -> Option<PullPolicy> {
        self.policies.get(&spec.name).map(|policy| policy.value)
    }

    /// Whether the service's image is resolved. Its pull policy overrides `--resolve-image`, unless that is `never`.
    fn asks(&self, spec: &ServiceSpec) -> bool {
        match (self.when, self.policy(spec)) {
            _ if self.built.contains(&spec.name) => false,
            (ResolveImage::Never, _) => false,
            (_, Some(PullPolicy::Always)) => true,
            (ResolveImage::Changed, _) => self.before(spec).is_none(),
            // Resolving a name in the cluster's own registry pulls nothing.
            (_, Some(PullPolicy::Missing)) => {
                self.before(spec).is_none() || registry_of(image_of(spec)) == CLUSTER_REGISTRY
            }
            (ResolveImage::Always, _) => true,
        }
    }

    /// Whether the service gets a new image under a published tag, even if its pull policy forbids a registry query.
    fn follows_published(&self, spec: &ServiceSpec) -> bool {
        matches!(self.when, ResolveImage::Always) && !self.built.contains(&spec.name)
    }

    /// Whether a service that runs its tag without a digest stays so. A digest replaces its tasks, so it is added only once
    /// the tag is known to have moved.
    fn keeps_tag(&self, spec: &ServiceSpec, found: &ResolveImageResponse) -> bool {
        let image = image_of(spec);
        let has = |spec: Option<&ServiceSpec>, image: &str| spec.is_some_and(|spec| image_of(spec) == image);
        let runs_tag = self.present.get(&spec.name).is_some_and(|it| has(it.spec.as_ref(), image));
        if !runs_tag || image.contains('@') || found.reference == image || found.has_moved == Some(true) {
            return false;
        }
        if found.is_published {
            // Another stack, or a release that failed halfway, may have published the new image already.
            let has_moved_on = |it: &Service| {
                has(it.previous_spec.as_ref(), image) && has(it.spec.as_ref(), &found.reference)
            };
            return !self.present.values().any(has_moved_on);
        }
        found.has_moved == Some(false)
            || (self.policy(spec) != Some(PullPolicy::Always) && registry_of(image) != CLUSTER_REGISTRY)
    }

    /// Returns one warning for all services that keep a tag which may have moved.
    fn kept_tags_warning(
        &self,
        stack: &StackSpec,
        answers: &BTreeMap<String, ResolveImageResponse>,
    ) -> Option<String> {
        let specs = stack.services.iter().filter_map(|service| service.spec.as_ref());
        let names: Vec<&str> = specs
            .filter(|spec| {
                self.found(spec, answers)
                    .is_some_and(|it| it.has_moved.is_none() && self.keeps_tag(spec, &it))
            })
            .map(|spec| spec.name.as_str())
            .collect();
        (!names.is_empty()).then(|| {
            format!(
                "these services were deployed without a digest, so their tasks may run an older image: {}; to pin one and \
                 replace its tasks, run `shoal service update --image IMAGE SERVICE`",
                names.join(", ")
            )
        })
    }

    /// Returns the resolved image that the service may use.
    fn found(
        &self,
        spec: &ServiceSpec,
        answers: &BTreeMap<String, ResolveImageResponse>,
    ) -> Option<ResolveImageResponse> {
        let image = image_of(spec);
        let mut found = answers
            .get(image)
            .filter(|found| self.asks(spec) || (found.is_published && self.follows_published(spec)))?
            .clone();
        match self.policy(spec) {
            Some(PullPolicy::Never) if !is_in_cluster(&found) => return None,
            Some(PullPolicy::Always) if found.is_published => {
                found.warning = format!(
                    "image {image} is not pulled despite pull_policy: always, because it was loaded, built or tagged in \
                     the cluster: run `shoal image pull {image}` on a manager to use the registry's"
                );
            }
            _ => {}
        }
        Some(found)
    }

    /// Whether a service must not pull its image, does not run it yet, and cannot get it from the cluster.
    fn needs_local_image(
        &self,
        spec: &ServiceSpec,
        answers: &BTreeMap<String, ResolveImageResponse>,
    ) -> bool {
        let deployed = self.present.get(&spec.name).and_then(|service| service.spec.as_ref());
        let is_deployed = self.before(spec).is_some()
            || deployed.is_some_and(|deployed| image_of(deployed) == image_of(spec));
        self.policy(spec) == Some(PullPolicy::Never)
            && self.asks(spec)
            && !is_deployed
            && self.found(spec, answers).is_none()
    }

    fn before(&self, spec: &ServiceSpec) -> Option<ResolveImageResponse> {
        pinned_before(self.present.get(&spec.name)?.spec.as_ref()?, image_of(spec))
    }

    /// What a service keeps that follows its image's tag and has gone back from what that stands for now.
    fn kept(&self, spec: &ServiceSpec, found: &ResolveImageResponse) -> Option<ResolveImageResponse> {
        let (_, digest) = found.reference.split_once('@')?;
        let present = self.present.get(&spec.name)?;
        present.spec.as_ref()?.image_updates.as_ref()?;
        let is_rejected = present.image_watch.as_ref()?.rejected.iter().any(|known| known == digest);
        let before = self.before(spec).filter(|before| is_rejected && !before.reference.ends_with(digest))?;
        let (name, image) = (&spec.name, image_of(spec));
        let warning = format!(
            "service {name} keeps its image because it was rolled back from the newer {image}: to retry that image, \
             run `shoal service update --image {image} {name}`"
        );
        Some(ResolveImageResponse { warning, ..before })
    }

    /// What a service has that has gone on to a newer tag than the file names, as the file says it is to.
    fn newer(&self, spec: &ServiceSpec) -> Option<ResolveImageResponse> {
        let range: TagRange = spec.image_updates.as_ref()?.tags.parse().ok()?;
        let present = self.present.get(&spec.name)?.spec.as_ref()?;
        let [(name, tag), (wanted, from)] = [present, spec].map(|spec| split_tag(familiar(image_of(spec))));
        (name == wanted && range.newest(from, [tag]).is_some()).then(|| as_it_is(present))
    }

    /// Returns the warning for a service that keeps its digest because its tag cannot be resolved.
    fn kept_digest_warning(
        &self,
        spec: &ServiceSpec,
        answers: &BTreeMap<String, ResolveImageResponse>,
    ) -> Option<String> {
        let (name, image) = (&spec.name, image_of(spec));
        let found = self.found(spec, answers)?;
        (found.reference == image && !found.is_published && self.before(spec).is_some()).then(|| {
            format!(
                "service {name} keeps its current digest because image {image} was not resolved in its registry: to \
                 update it, add a digest to the file, or run `shoal service update --image {image} {name}` on a manager, \
                 which reports any error of the registry"
            )
        })
    }

    /// Replaces the answer for the moved tag of a known database with the digest that the stack runs. Returns a note for each.
    fn keep_databases(
        &self,
        stack: &StackSpec,
        answers: &mut BTreeMap<String, ResolveImageResponse>,
    ) -> Vec<String> {
        let mut notes = Vec::new();
        // An image in the cluster changes only when a user replaces it.
        for (image, found) in answers
            .iter_mut()
            .filter(|(image, it)| KnownStore::of_image(image).is_some() && !is_in_cluster(it))
        {
            let specs = || {
                stack.services.iter().filter_map(|it| it.spec.as_ref()).filter(|spec| image_of(spec) == image)
            };
            let follows = specs()
                .any(|spec| self.policy(spec) == Some(PullPolicy::Always) || spec.image_updates.is_some());
            // One that was deployed without a digest keeps its tag.
            let deployed = |spec: &ServiceSpec| self.present.get(&spec.name)?.spec.as_ref();
            let unpinned = || {
                specs()
                    .filter_map(deployed)
                    .find(|it| image_of(it) == image && found.has_moved == Some(true))
                    .map(as_it_is)
            };
            let kept = specs().find_map(|spec| self.before(spec)).or_else(unpinned);
            if let Some(kept) =
                kept.filter(|it| !follows && found.reference.contains('@') && it.reference != found.reference)
            {
                notes.push(format!("tag {image} has moved, and its services keep their image: to update them, pass --update-databases"));
                *found = ResolveImageResponse { has_moved: Some(false), ..kept };
            }
        }
        notes
    }

    /// Pins the images of all services; gives what is to be warned of.
    fn apply(
        &self,
        spec: &mut StackSpec,
        answers: &BTreeMap<String, ResolveImageResponse>,
    ) -> Vec<ResolveImageResponse> {
        let mut warnings = BTreeMap::new();
        for spec in spec.services.iter_mut().filter_map(|service| service.spec.as_mut()) {
            if self.built.contains(&spec.name) {
                continue;
            }
            let image = image_of(spec).to_owned();
            let found = self.found(spec, answers);
            let found = found.as_ref();
            if found.is_some_and(|found| self.keeps_tag(spec, found)) {
                continue;
            }
            let kept = self.newer(spec).or_else(|| found.and_then(|found| self.kept(spec, found)));
            let pinned = kept
                .or_else(|| found.filter(|found| found.reference != image || found.is_published).cloned());
            let Some(resolved) = pinned.or_else(|| self.before(spec)).or_else(|| found.cloned()) else {
                continue;
            };
            apply(&resolved, spec);

            if !resolved.warning.is_empty() {
                warnings.insert(resolved.warning.clone(), resolved);
            }
        }
        warnings.into_values().collect()
    }
}

/// Returns the credentials for the images' registries, by service.
pub fn logins<F: Frontend>(
    frontend: &F,
    spec: &StackSpec,
) -> Result<HashMap<String, RegistryLogin>, F::Error> {
    let mut by_registry = HashMap::new();
    let mut logins = HashMap::new();
    for spec in spec.services.iter().filter_map(|service| service.spec.as_ref()) {
        let registry = registry_of(image_of(spec)).to_owned();
        let login = match by_registry.entry(registry) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(place) => {
                let login = frontend.login(place.key())?;
                place.insert(login)
            }
        };
        logins.extend(login.clone().map(|login| (spec.name.clone(), login)));
    }
    Ok(logins)
}

/// What a service has, if that is an image of this name with its digest.
fn pinned_before(spec: &ServiceSpec, image: &str) -> Option<ResolveImageResponse> {
    let (name, _) = image_of(spec).split_once('@')?;
    let (name, image) = (familiar(name), familiar(image));
    let is_same = name == image || name.strip_suffix(":latest") == Some(image);
    is_same.then(|| as_it_is(spec))
}

/// Returns the image and the platforms of a deployed service.
pub fn as_it_is(spec: &ServiceSpec) -> ResolveImageResponse {
    let platforms = spec.task.as_ref().map(|task| task.platforms.clone()).unwrap_or_default();
    ResolveImageResponse { reference: image_of(spec).to_owned(), platforms, ..Default::default() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::wire::{ContainerSpec, ImageUpdates, ImageWatch, StackService, TaskSpec};

    fn service(name: &str, image: &str) -> ServiceSpec {
        let container = Some(ContainerSpec { image: image.to_owned(), ..Default::default() });
        let task = Some(TaskSpec { container, ..Default::default() });
        ServiceSpec { name: name.to_owned(), task, ..Default::default() }
    }

    /// The images that `web`, which runs version A of `app:1`, and `worker`, which is new, get, and how many warnings there are.
    fn deployed(when: ResolveImage, reference: &str, warning: &str) -> (Vec<String>, usize) {
        let web = Service { spec: Some(service("web", "app:1@sha256:a")), ..Default::default() };
        deployed_beside(web, when, reference, warning)
    }

    fn deployed_beside(
        web: Service,
        when: ResolveImage,
        reference: &str,
        warning: &str,
    ) -> (Vec<String>, usize) {
        let present = BTreeMap::from([("web".to_owned(), web)]);
        let new = |name| StackService { spec: Some(service(name, "app:1")), ..Default::default() };
        let mut stack = StackSpec { services: vec![new("web"), new("worker")], ..Default::default() };
        let answer = ResolveImageResponse {
            reference: reference.to_owned(),
            warning: warning.to_owned(),
            ..Default::default()
        };
        let warnings = Choice { present, when, built: BTreeSet::new(), policies: BTreeMap::new() }
            .apply(&mut stack, &[("app:1".to_owned(), answer)].into());
        let images = stack.services.iter().filter_map(|service| service.spec.as_ref());
        (images.map(|spec| image_of(spec).to_owned()).collect(), warnings.len())
    }

    #[test]
    fn a_running_tag_is_pinned_only_once_it_has_moved() {
        let pinned = "app:1@sha256:b";
        for (is_published, has_moved, other_had, expected, warns) in [
            (true, Some(false), "other:1", "app:1", false),
            (true, Some(false), "app:1", pinned, false),
            (true, Some(true), "other:1", pinned, false),
            (false, Some(false), "other:1", "app:1", false),
            (false, Some(true), "other:1", pinned, false),
            (false, None, "other:1", "app:1", true),
        ] {
            let web = Service { spec: Some(service("web", "app:1")), ..Default::default() };
            let other = Service {
                spec: Some(service("other", pinned)),
                previous_spec: Some(service("other", other_had)),
                ..Default::default()
            };
            let choice = Choice {
                present: [("web".to_owned(), web), ("other".to_owned(), other)].into(),
                when: ResolveImage::Always,
                built: BTreeSet::new(),
                policies: BTreeMap::new(),
            };
            let answer = ResolveImageResponse {
                reference: pinned.into(),
                is_published,
                has_moved,
                ..Default::default()
            };
            let answers = BTreeMap::from([("app:1".to_owned(), answer)]);
            let services = vec![StackService { spec: Some(service("web", "app:1")), ..Default::default() }];
            let mut stack = StackSpec { services, ..Default::default() };
            assert_eq!(choice.kept_tags_warning(&stack, &answers).is_some(), warns, "{answers:?}");
            choice.apply(&mut stack, &answers);
            assert_eq!(image_of(stack.services[0].spec.as_ref().unwrap()), expected, "{answers:?}");
        }
    }

    #[test]
    fn a_database_keeps_its_digest_with_all_services_of_its_image() {
        for (image, expected) in [("postgres:16", "a"), ("app:16", "b")] {
            let db =
                Service { spec: Some(service("db", &format!("{image}@sha256:a"))), ..Default::default() };
            let (built, policies) = Default::default();
            let choice = Choice {
                present: [("db".to_owned(), db)].into(),
                when: ResolveImage::Always,
                built,
                policies,
            };
            let member =
                |name| proto::wire::StackService { spec: Some(service(name, image)), ..Default::default() };
            let mut stack = StackSpec { services: ["db", "dump"].map(member).into(), ..Default::default() };
            let moved = ResolveImageResponse { reference: format!("{image}@sha256:b"), ..Default::default() };
            let mut answers = [(image.to_owned(), moved)].into();
            assert_eq!(choice.keep_databases(&stack, &mut answers).len(), usize::from(expected == "a"));
            choice.apply(&mut stack, &answers);
            for spec in stack.services.iter().flat_map(|it| &it.spec) {
                assert_eq!(image_of(spec), format!("{image}@sha256:{expected}"));
            }
        }
    }

    #[test]
    fn an_answer_for_a_new_service_replaces_no_tasks_of_one_whose_image_did_not_change() {
        let images = |when| deployed(when, "app:1@sha256:b", "").0;
        assert_eq!(images(ResolveImage::Changed), ["app:1@sha256:a", "app:1@sha256:b"]);
        assert_eq!(images(ResolveImage::Always), ["app:1@sha256:b", "app:1@sha256:b"]);
    }

    #[test]
    fn a_service_that_follows_its_tag_is_not_brought_back_to_what_it_has_left() {
        let mut spec = service("web", "app:1@sha256:a");
        spec.image_updates = Some(ImageUpdates::default());
        let watch = ImageWatch { rejected: vec!["sha256:b".to_owned()], ..Default::default() };
        let web = Service { spec: Some(spec), image_watch: Some(watch), ..Default::default() };
        let deployed = |reference| deployed_beside(web.clone(), ResolveImage::Always, reference, "");
        let images = |web: &str, worker: &str| vec![web.to_owned(), worker.to_owned()];
        assert_eq!(deployed("app:1@sha256:b"), (images("app:1@sha256:a", "app:1@sha256:b"), 1));
        assert_eq!(deployed("app:1@sha256:c"), (images("app:1@sha256:c", "app:1@sha256:c"), 0));
    }

    #[test]
    fn a_service_that_went_on_to_a_newer_tag_keeps_it_until_its_file_names_a_newer_one() {
        let following = |image: &str| {
            let image_updates = Some(ImageUpdates { tags: "1.x".to_owned(), ..Default::default() });
            ServiceSpec { image_updates, ..service("web", image) }
        };
        let web = Service { spec: Some(following("app:1.3.0@sha256:c")), ..Default::default() };
        let choice = Choice {
            present: [("web".to_owned(), web)].into(),
            when: ResolveImage::Always,
            built: BTreeSet::new(),
            policies: BTreeMap::new(),
        };
        let kept = |file: &str| choice.newer(&following(file)).map(|kept| kept.reference);
        for file in ["app:1.2.0", "docker.io/library/app:1.2.0"] {
            assert_eq!(kept(file).as_deref(), Some("app:1.3.0@sha256:c"), "{file}");
        }
        for file in ["app:1.3.0", "app:1.4.0", "other:1.2.0"] {
            assert_eq!(kept(file), None, "{file}");
        }
    }

    #[test]
    fn a_service_without_a_digest_is_warned_of_though_another_one_kept_its_own() {
        let deployed = deployed(ResolveImage::Always, "app:1", "no answer from the registry");
        assert_eq!(deployed, (vec!["app:1@sha256:a".to_owned(), "app:1".to_owned()], 1));
    }

    #[test]
    fn a_digest_kept_for_an_unresolved_tag_has_a_warning() {
        let web = Service { spec: Some(service("web", "app:1@sha256:a")), ..Default::default() };
        let choice = Choice {
            present: [("web".to_owned(), web)].into(),
            when: ResolveImage::Always,
            built: BTreeSet::new(),
            policies: BTreeMap::new(),
        };
        let warns = |name: &str, reference: &str| {
            let answer = ResolveImageResponse { reference: reference.into(), ..Default::default() };
            let answers = BTreeMap::from([("app:1".to_owned(), answer)]);
            choice.kept_digest_warning(&service(name, "app:1"), &answers).is_some()
        };
        assert!(warns("web", "app:1"));
        assert!(!warns("web", "app:1@sha256:a"));
        assert!(!warns("worker", "app:1"));
    }

    #[test]
    fn a_published_image_replaces_the_digest_that_its_tag_had_in_a_registry() {
        let web = Service { spec: Some(service("web", "app:1@sha256:a")), ..Default::default() };
        let choice = Choice {
            present: [("web".to_owned(), web)].into(),
            when: ResolveImage::Always,
            built: BTreeSet::new(),
            policies: BTreeMap::new(),
        };
        let services = vec![StackService { spec: Some(service("web", "app:1")), ..Default::default() }];
        let mut stack = StackSpec { services, ..Default::default() };
        let answer =
            ResolveImageResponse { reference: "app:1".into(), is_published: true, ..Default::default() };
        choice.apply(&mut stack, &[("app:1".to_owned(), answer)].into());
        assert_eq!(image_of(stack.services[0].spec.as_ref().unwrap()), "app:1");
    }

    #[test]
    fn the_pull_policy_decides_whether_the_registrys_image_is_used() {
        use PullPolicy::{Always, Missing, Never};
        let (old, new) = ("app:1@sha256:a", "app:1@sha256:b");
        let answer = ResolveImageResponse { reference: new.into(), ..Default::default() };
        let answers = BTreeMap::from([("app:1".to_owned(), answer)]);
        for (when, policy, name, image, needs_local_image) in [
            (ResolveImage::Changed, Always, "web", new, false),
            (ResolveImage::Never, Always, "web", old, false),
            (ResolveImage::Always, Missing, "web", old, false),
            (ResolveImage::Always, Missing, "worker", new, false),
            (ResolveImage::Always, Never, "web", old, false),
            (ResolveImage::Always, Never, "worker", "app:1", true),
        ] {
            let web = Service { spec: Some(service("web", old)), ..Default::default() };
            let at =
                At { value: policy, place: compose::SourceLocation::outside("f"), path: Default::default() };
            let choice = Choice {
                present: [("web".to_owned(), web)].into(),
                when,
                built: BTreeSet::new(),
                policies: [(name.to_owned(), at)].into(),
            };
            let spec = service(name, "app:1");
            assert_eq!(choice.needs_local_image(&spec, &answers), needs_local_image, "{policy:?} {name}");
            let services = vec![StackService { spec: Some(spec), ..Default::default() }];
            let mut stack = StackSpec { services, ..Default::default() };
            choice.apply(&mut stack, &answers);
            assert_eq!(image_of(stack.services[0].spec.as_ref().unwrap()), image, "{policy:?} {name}");
        }
    }

    #[test]
    fn a_service_keeps_its_digest_only_for_the_same_name() {
        let keeps =
            |has: &str, wanted: &str| pinned_before(&service("web", has), wanted).map(|kept| kept.reference);
        assert_eq!(keeps("web:1@sha256:a", "web:1").as_deref(), Some("web:1@sha256:a"));
        assert_eq!(keeps("web:latest@sha256:a", "web").as_deref(), Some("web:latest@sha256:a"));
        assert_eq!(keeps("a/web:1@sha256:a", "docker.io/a/web:1").as_deref(), Some("a/web:1@sha256:a"));
        assert_eq!(keeps("web:1@sha256:a", "web:2"), None);
        assert_eq!(keeps("web:1", "web:1"), None);
    }
}
