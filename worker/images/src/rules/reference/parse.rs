//! Builds a normalized [`Reference`] with the grammar of [`proto::image_reference`].

use std::str::FromStr;

use proto::image_reference::{
    DEFAULT_REGISTRY, DEFAULT_TAG, MAX_NAME, Parts, canonical_registry, is_component, is_registry, is_tag,
    split_registry,
};

use super::{OFFICIAL, Reference, ReferenceError};
use crate::rules::digest::Digest;

impl FromStr for Reference {
    type Err = ReferenceError;

    fn from_str(text: &str) -> Result<Self, ReferenceError> {
        let owned = || text.to_owned();
        if text.is_empty() {
            return Err(ReferenceError::Empty);
        }
        if let Some((scheme, _)) = text.split_once("://") {
            return Err(ReferenceError::Url { text: owned(), scheme: format!("{scheme}://") });
        }
        if Digest::from_hex(text).is_some() {
            return Err(ReferenceError::Id { text: owned() });
        }
        let Parts { name, tag, digest } = Parts::split(text);
        let digest = digest.map(str::parse::<Digest>).transpose();
        let digest = digest.map_err(|source| ReferenceError::Digest { text: owned(), source })?;
        if let Some(tag) = tag.filter(|tag| !is_tag(tag)) {
            return Err(ReferenceError::Tag { text: owned(), tag: tag.to_owned() });
        }
        let (registry, repository) = normalize(name);
        if !is_registry(&registry, is_port) {
            return Err(ReferenceError::Registry { text: owned(), registry });
        }
        check_repository(text, &repository)?;
        let length = registry.len() + 1 + repository.len();
        if length > MAX_NAME {
            return Err(ReferenceError::TooLong { length });
        }
        let tag = tag.or((digest.is_none()).then_some(DEFAULT_TAG)).map(str::to_owned);
        Ok(Self { registry, repository, tag, digest })
    }
}

/// Returns the registry and the repository of a name, with Docker Hub's defaults filled in.
fn normalize(name: &str) -> (String, String) {
    let (registry, path) = split_registry(name);
    let registry = canonical_registry(registry);
    let official = registry == DEFAULT_REGISTRY && !path.contains('/');
    let repository = if official { format!("{OFFICIAL}{path}") } else { path.to_owned() };
    (registry.to_owned(), repository)
}

fn is_port(port: &str) -> bool {
    port.bytes().all(|byte| byte.is_ascii_digit()) && port.parse::<u16>().is_ok()
}

fn check_repository(text: &str, repository: &str) -> Result<(), ReferenceError> {
    let Some(wrong) = repository.split('/').find(|component| !is_component(component)) else {
        return Ok(());
    };
    let text = text.to_owned();
    let lowered = repository.to_ascii_lowercase();
    if lowered.split('/').all(is_component) {
        let given = repository.strip_prefix(OFFICIAL).unwrap_or(repository);
        let suggestion = text.replacen(given, &given.to_ascii_lowercase(), 1);
        return Err(ReferenceError::Uppercase { text, suggestion });
    }
    Err(ReferenceError::Component { text, component: wrong.to_owned() })
}
