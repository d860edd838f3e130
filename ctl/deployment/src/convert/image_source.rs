//! Chooses between building a service's image, using the image that the file names, and keeping the deployed one.

use super::{builds::is_built, service::IMAGE};
use crate::resolve::image_of;
use compose::model::PullPolicy;
use proto::{
    image_reference::{DEFAULT_TAG, Parts, canonical_name},
    wire::ServiceSpec,
};

/// The effect of `--build` and `--no-build`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum BuildMode {
    /// Neither flag.
    #[default]
    Auto,
    /// `--build`.
    Always,
    /// `--no-build`.
    Never,
}

/// The origin of the image of a service that has a `build` section.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ImageSource {
    /// A new build.
    Build,
    /// The file's `image`.
    Image,
    /// The file's `image` if it exists, otherwise a new build.
    ImageOrBuild,
    /// The image that the service runs.
    Deployed,
}

/// The inputs of the choice for one service.
pub struct Candidate<'a> {
    /// The stack's name.
    pub stack: &'a str,
    /// The file's `image`.
    pub image: Option<&'a str>,
    /// The file's `pull_policy`.
    pub policy: PullPolicy,
    /// Whether the build context exists.
    pub has_context: bool,
    /// The service in the cluster.
    pub deployed: Option<&'a ServiceSpec>,
}

impl Candidate<'_> {
    /// Chooses the source. Returns `None` if there is none, which only `--no-build` causes.
    ///
    /// A deployed service stays with its source, so that a registry outage cannot replace a released image with a build of the
    /// working directory, and a service that is built needs no registry.
    pub fn choose(&self, mode: BuildMode) -> Option<ImageSource> {
        let Some(image) = self.image else {
            return match mode {
                BuildMode::Never => self.deployed.map(|_| ImageSource::Deployed),
                BuildMode::Auto | BuildMode::Always => Some(ImageSource::Build),
            };
        };
        let named = Parts::split(image);
        let runs_build = self.deployed.is_some_and(|spec| {
            let has_same_name = spec.labels.get(IMAGE).is_some_and(|label| is_same_image(label, image));
            has_same_name && is_built(self.stack, image_of(spec))
        });
        let runs_image = self.deployed.is_some_and(|spec| {
            let image = image_of(spec);
            !is_built(self.stack, image)
                && canonical_name(Parts::split(image).name) == canonical_name(named.name)
        });
        Some(if mode == BuildMode::Always {
            ImageSource::Build
        } else if self.policy == PullPolicy::Always || named.digest.is_some() {
            ImageSource::Image
        } else if mode == BuildMode::Never || !self.has_context {
            if runs_build { ImageSource::Deployed } else { ImageSource::Image }
        } else if self.policy == PullPolicy::Build || runs_build {
            ImageSource::Build
        } else if runs_image {
            ImageSource::Image
        } else {
            ImageSource::ImageOrBuild
        })
    }
}

/// Returns whether two references are equal after Docker's defaults are applied.
pub fn is_same_image(one: &str, other: &str) -> bool {
    let [one, other] = [one, other]
        .map(Parts::split)
        .map(|parts| (canonical_name(parts.name), parts.tag.unwrap_or(DEFAULT_TAG), parts.digest));
    one == other
}

#[cfg(test)]
mod tests {
    use super::{
        BuildMode::{Always, Auto, Never},
        ImageSource::{Build, Deployed, Image, ImageOrBuild},
        *,
    };
    use proto::wire::{ContainerSpec, TaskSpec};

    fn deployed(image: &str) -> ServiceSpec {
        let container = Some(ContainerSpec { image: image.to_owned(), ..Default::default() });
        ServiceSpec {
            labels: [(IMAGE.to_owned(), "app:1".to_owned())].into(),
            task: Some(TaskSpec { container, ..Default::default() }),
            ..Default::default()
        }
    }

    #[test]
    fn the_source_follows_flags_policy_context_and_the_deployed_service() {
        let (built, pulled) = (deployed("shoal.internal/shop/web@sha256:a"), deployed("app:1@sha256:a"));
        let (built, pulled) = (Some(&built), Some(&pulled));
        let (app, missing) = (Some("app:1"), PullPolicy::Missing);
        let cases = [
            (None, missing, true, built, Auto, Some(Build)),
            (None, missing, false, built, Never, Some(Deployed)),
            (None, missing, true, None, Never, None),
            (app, missing, true, None, Auto, Some(ImageOrBuild)),
            (app, missing, true, built, Auto, Some(Build)),
            (app, missing, true, pulled, Auto, Some(Image)),
            (Some("app:2"), missing, true, pulled, Auto, Some(Image)),
            (Some("app:2"), missing, true, built, Auto, Some(ImageOrBuild)),
            (Some("other:1"), missing, true, pulled, Auto, Some(ImageOrBuild)),
            (Some("app@sha256:b"), missing, true, None, Auto, Some(Image)),
            (app, missing, true, pulled, Always, Some(Build)),
            (app, PullPolicy::Build, true, pulled, Auto, Some(Build)),
            (app, PullPolicy::Always, true, built, Auto, Some(Image)),
            (app, PullPolicy::Build, false, None, Auto, Some(Image)),
            (app, PullPolicy::Build, true, None, Never, Some(Image)),
            (app, missing, false, built, Auto, Some(Deployed)),
            (app, missing, true, built, Never, Some(Deployed)),
        ];
        for (index, (image, policy, has_context, deployed, mode, expected)) in cases.into_iter().enumerate() {
            let candidate = Candidate { stack: "shop", image, policy, has_context, deployed };
            assert_eq!(candidate.choose(mode), expected, "case {index}");
        }
    }

    #[test]
    fn references_are_compared_with_their_defaults() {
        assert!(is_same_image("app", "docker.io/library/app:latest"));
        assert!(!is_same_image("app", "app:1") && !is_same_image("app", "app@sha256:a"));
    }
}
