//! Takes the images of a deployment from the last release of another stack, so that what was tested there is what ships.

use super::{Options, images::as_it_is};
use crate::{
    convert::{IMAGE_LABEL, builds::is_built, image_source::is_same_image, scoped},
    error::DeployError,
    frontend::{Notice, Output},
    project::LoadedProject,
    resolve::{self, image_of},
};
use docker_core::words;
use proto::{
    client::Client,
    model::{Problems, known_stores::KnownStore},
    wire::{ListReleasesRequest, ListServicesRequest, Release, ServiceSpec, StackSpec, release::State},
};
use std::collections::BTreeSet;

const FLAG: &str = "--images-from";

/// The result of [`take`].
pub struct Taken {
    /// The names of the services that got an image.
    pub services: BTreeSet<String>,
    /// The commit of the other stack's release.
    pub commit: String,
}

/// The origin of one service's image.
enum Choice<'a> {
    /// The other stack's service.
    Tested(&'a ServiceSpec),
    /// The file, as in any deployment, for this reason.
    File(&'static str),
}

/// Gives the services of `spec` the images that those with the same keys have in stack `from`.
pub async fn take(
    output: &dyn Output,
    client: &Client,
    project: &LoadedProject,
    from: &str,
    spec: &mut StackSpec,
    options: &Options,
) -> Result<Taken, DeployError> {
    let request = ListReleasesRequest { stack: from.to_owned(), with_specs: true };
    let releases = client.control().list_releases(request).await?.into_inner().releases;
    let Release { number, commit, spec: tested, .. } =
        tested(from, releases).map_err(|it| Problems::one(FLAG, it))?;
    let tested = tested.unwrap_or_default();
    let deployed = client.control().list_services(ListServicesRequest {}).await?.into_inner().services;
    output.notify(Notice::Note(format!("the images are those of release {number} of stack {}", tested.name)));
    let (mut services, mut problems) = (BTreeSet::new(), Problems::default());
    for (key, service) in &project.loaded.project.services {
        let (name, other) = (scoped(&project.stack, key), scoped(&tested.name, key));
        let Some(own) = spec.services.iter_mut().filter_map(|it| it.spec.as_mut()).find(|it| it.name == name)
        else {
            continue;
        };
        let other = tested.services.iter().filter_map(|it| it.spec.as_ref()).find(|it| it.name == other);
        let running = deployed.iter().filter_map(|it| it.spec.as_ref()).find(|it| it.name == name);
        let needs_build = service.build.is_some() && service.image.is_none();
        let is_built = needs_build || other.is_some_and(|other| is_built(&tested.name, image_of(other)));
        match choose(own, other, is_built, running.filter(|_| !options.update_databases)) {
            Ok(Choice::Tested(other)) => {
                resolve::apply(&as_it_is(other), own);
                services.insert(name);
            }
            Ok(Choice::File(reason)) => {
                output.notify(Notice::Note(format!(
                    "service {name} gets no image from stack {from}: {reason}"
                )));
            }
            Err(cause) => problems
                .add(FLAG, format!("service {key} {cause} in stack {from}: deploy that stack with it first")),
        }
    }
    Ok(problems.finish(Taken { services, commit })?)
}

/// Returns the last release, if it has succeeded.
fn tested(stack: &str, mut releases: Vec<Release>) -> Result<Release, String> {
    match releases.pop() {
        Some(last) if last.state() == State::Succeeded => Ok(last),
        Some(last) => Err(format!(
            "release {} of stack {stack} has the outcome {}: wait for a successful one, and see 'shoal stack history {stack}'",
            last.number,
            words::release(&last)
        )),
        None => Err(format!("stack {stack} has no release: deploy it first")),
    }
}

/// `running` is the deployed service, if a known database is to keep its image.
fn choose<'a>(
    own: &ServiceSpec,
    other: Option<&'a ServiceSpec>,
    is_built: bool,
    running: Option<&ServiceSpec>,
) -> Result<Choice<'a>, &'static str> {
    let has_same_name =
        |it: &ServiceSpec| it.labels.get(IMAGE_LABEL).is_some_and(|name| is_same_image(name, image_of(own)));
    let Some(other) = other else {
        return if is_built {
            Err("is built from source, but is missing")
        } else {
            Ok(Choice::File("it lacks that service"))
        };
    };
    if !is_built && !has_same_name(other) {
        Ok(Choice::File("it names another image"))
    } else if !image_of(other).contains('@') {
        Err("has no image digest")
    } else if !is_built
        && KnownStore::of_image(image_of(own)).is_some()
        && running.is_some_and(|it| has_same_name(it) && image_of(it) != image_of(other))
    {
        Ok(Choice::File("a database keeps its image without --update-databases"))
    } else {
        Ok(Choice::Tested(other))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::wire::ResolveImageResponse;

    /// Returns a service whose file names the part of `image` before the digest.
    fn service(image: &str) -> ServiceSpec {
        let name = image.split('@').next().unwrap();
        let mut spec =
            ServiceSpec { labels: [(IMAGE_LABEL.into(), name.into())].into(), ..Default::default() };
        resolve::apply(&ResolveImageResponse { reference: image.into(), ..Default::default() }, &mut spec);
        spec
    }

    #[test]
    fn builds_and_equal_names_get_the_tested_digest() {
        let is_tested = |own, other: Option<&str>, is_built, running: Option<&str>| {
            choose(&service(own), other.map(service).as_ref(), is_built, running.map(service).as_ref())
                .map(|it| matches!(it, Choice::Tested(_)))
        };
        assert_eq!(is_tested("web", Some("shoal.internal/staging/web@a"), true, None), Ok(true));
        assert_eq!(is_tested("app:1", Some("app:1@a"), false, Some("app:1@b")), Ok(true));
        assert_eq!(is_tested("postgres:17", Some("postgres:17@a"), false, None), Ok(true));
        assert_eq!(is_tested("postgres:17", Some("postgres:17@a"), false, Some("postgres:17@b")), Ok(false));
        assert_eq!(is_tested("postgres:15", Some("postgres:17@a"), false, None), Ok(false));
        assert_eq!(is_tested("app:1", None, false, None), Ok(false));
        assert!(is_tested("web", None, true, None).is_err());
        assert!(is_tested("app:1", Some("app:1"), false, None).is_err());
    }

    #[test]
    fn only_a_successful_last_release_counts_as_tested() {
        let of = |states: &[State]| {
            tested(
                "staging",
                states.iter().map(|it| Release { state: (*it).into(), ..Default::default() }).collect(),
            )
            .is_ok()
        };
        assert!(of(&[State::Failed, State::Succeeded]));
        assert!(
            !of(&[]) && !of(&[State::Succeeded, State::Running]) && !of(&[State::Succeeded, State::Failed])
        );
    }
}
