//! Records the source of a built image in its service, so that a rebuild of the same source replaces no task.

use crate::resolve::image_of;
use build_core::cache::Key;
use proto::{image_reference::Parts, wire::ServiceSpec};

/// The service label. It also covers the image's digest, so it stops matching after `service update --image`.
const LABEL: &str = "shoal.build.source";

/// The inputs of a build.
#[derive(Clone)]
pub struct BuildSource {
    key: Key,
    /// Whether a deployed image of the same source may stand in for the result.
    is_reusable: bool,
    /// Whether all inputs are known.
    is_complete: bool,
}

impl BuildSource {
    /// Starts with no inputs. A build that bypasses the cache is meant to give a new image.
    pub fn new(uses_cache: bool) -> Self {
        Self { key: Key::new(LABEL, ""), is_reusable: uses_cache, is_complete: true }
    }

    /// Adds an input. An empty one is unknown.
    #[must_use]
    pub fn and(self, input: &str) -> Self {
        Self { key: self.key.and(input), is_complete: self.is_complete && !input.is_empty(), ..self }
    }

    /// Adds the build of a context.
    #[must_use]
    pub fn and_build(self, other: &Self) -> Self {
        Self {
            key: self.key.and(other.key.clone().finish()),
            is_reusable: self.is_reusable && other.is_reusable,
            is_complete: self.is_complete && other.is_complete,
        }
    }

    /// Returns the digest of the inputs, if all are known.
    pub fn digest(&self) -> Option<String> {
        self.is_complete.then(|| self.key.clone().finish())
    }

    /// Records that the service's image was built from this source.
    pub fn record(&self, spec: &mut ServiceSpec) {
        let value = self.label_value(spec);
        spec.labels.insert(LABEL.to_owned(), value);
    }

    /// Returns whether the service's image may stand in for this build.
    pub fn matches(&self, spec: &ServiceSpec) -> bool {
        self.is_reusable && self.is_complete && spec.labels.get(LABEL) == Some(&self.label_value(spec))
    }

    fn label_value(&self, spec: &ServiceSpec) -> String {
        self.key.clone().and(Parts::split(image_of(spec)).digest.unwrap_or_default()).finish()
    }
}

/// Copies the record to a service that gets the image of `deployed`.
pub fn inherit(deployed: &ServiceSpec, spec: &mut ServiceSpec) {
    spec.labels.extend(deployed.labels.get(LABEL).map(|value| (LABEL.to_owned(), value.clone())));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_recorded_image_of_the_same_source_is_reused() {
        let source =
            |uses_cache, input| BuildSource::new(true).and_build(&BuildSource::new(uses_cache).and(input));
        let mut spec = ServiceSpec::default();
        source(true, "").record(&mut spec);
        assert!(!source(true, "").matches(&spec), "an older builder reports no source");
        source(false, "a").record(&mut spec);
        assert!(source(true, "a").matches(&spec));
        assert!(!source(true, "b").matches(&spec) && !source(false, "a").matches(&spec));
        spec.task.get_or_insert_default().container.get_or_insert_default().image = "app@sha256:b".into();
        assert!(!source(true, "a").matches(&spec));
    }
}
