//! The images of a node in the list format of Docker's API, their names and their filters.

use crate::{
    fields::sorted,
    filters::{FilterError, Filters},
    version::ApiVersion,
};
use proto::wire::{ImageSummary, PruneImagesRequest};
use serde::Serialize;
use std::{cmp::Reverse, collections::BTreeMap};

/// The filters of an image list.
pub const FILTERS: &[&str] = &["before", "dangling", "label", "reference", "since", "until"];
/// The filters of an image prune.
pub const PRUNE_FILTERS: &[&str] = &["dangling", "label", "label!", "until"];

/// Stands for the tag of an image that has none.
const NO_TAG: &str = "<none>";
/// The first version that lists an image without names with empty lists instead of placeholders.
const NO_PLACEHOLDERS_SINCE: ApiVersion = ApiVersion(1, 43);

/// Since when docker tells an image's size once, and not as `VirtualSize` too.
const ONE_SIZE_SINCE: ApiVersion = ApiVersion(1, 44);

/// An image's size as `VirtualSize`, for clients that want it there.
pub(crate) fn virtual_size(bytes: u64, version: ApiVersion) -> Option<u64> {
    (version < ONE_SIZE_SINCE).then_some(bytes)
}

/// One image of a list.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct ListedImage {
    id: String,
    parent_id: &'static str,
    repo_tags: Vec<String>,
    repo_digests: Vec<String>,
    /// In seconds.
    created: i64,
    size: u64,
    shared_size: u64,
    #[serde(skip_serializing_if = "crate::omit::empty")]
    virtual_size: Option<u64>,
    /// Null, as docker has it for an image without labels.
    labels: Option<BTreeMap<String, String>>,
    containers: u32,
}

impl ListedImage {
    /// Describes an image as clients of a version read it.
    pub fn new(image: ImageSummary, version: ApiVersion) -> Self {
        let is_nameless = image.references.is_empty() && image.digests.is_empty();
        let names = |names: &[String], placeholder: &str| -> Vec<String> {
            if is_nameless && version < NO_PLACEHOLDERS_SINCE {
                return vec![placeholder.to_owned()];
            }
            names.iter().map(|name| familiar(name).to_owned()).collect()
        };
        ListedImage {
            parent_id: "",
            repo_tags: names(&image.references, "<none>:<none>"),
            repo_digests: names(&image.digests, "<none>@<none>"),
            created: image.created_at.div_euclid(1000),
            size: image.size_bytes,
            shared_size: image.shared_size_bytes,
            virtual_size: virtual_size(image.size_bytes, version),
            labels: (!image.labels.is_empty()).then(|| sorted(&image.labels)),
            containers: image.containers,
            id: image.id,
        }
    }
}

/// The reason why the filters of an image list cannot be applied.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ImageFilterError {
    /// A value is invalid.
    #[error(transparent)]
    Filter(#[from] FilterError),
    /// `before` or `since` names an unknown image.
    #[error("No such image: {0}")]
    NoSuchImage(String),
}

/// Returns the images that match all [`FILTERS`], newest first. With `reference`, each has only its matching names.
pub fn matching(
    mut images: Vec<ImageSummary>,
    filters: &Filters,
    now_ms: i64,
) -> Result<Vec<ImageSummary>, ImageFilterError> {
    let times = |key: &str| -> Result<Vec<i64>, ImageFilterError> {
        let created_at = |name: &String| {
            find(&images, name)
                .map(|image| image.created_at)
                .ok_or_else(|| ImageFilterError::NoSuchImage(name.clone()))
        };
        filters.values(key).iter().map(created_at).collect()
    };
    let before = times("before")?.into_iter().chain(filters.until_ms(now_ms)?).min();
    let since = times("since")?.into_iter().max();
    let dangling = filters.flag("dangling")?;
    images.retain_mut(|image| {
        dangling.is_none_or(|dangling| dangling == image.references.is_empty())
            && before.is_none_or(|before| image.created_at < before)
            && since.is_none_or(|since| image.created_at > since)
            && filters.labels("label", |name| image.labels.get(name).map(String::as_str))
            && (filters.values("reference").is_empty() || keep_matching_names(image, filters))
    });
    images.sort_by_key(|image| Reverse(image.created_at));
    Ok(images)
}

/// Finds an image by name, by digest, or by a prefix of its ID.
fn find<'a>(images: &'a [ImageSummary], name: &str) -> Option<&'a ImageSummary> {
    let name = familiar(name);
    let names = [name.to_owned(), format!("{name}:latest")];
    let is_named = |image: &&ImageSummary| {
        let mut known = image.references.iter().chain(&image.digests);
        known.any(|known| names.iter().any(|name| name == familiar(known)))
    };
    let id = format!("sha256:{}", name.strip_prefix("sha256:").unwrap_or(name));
    let has_prefix = |image: &&ImageSummary| id != "sha256:" && image.id.starts_with(&id);
    images.iter().find(is_named).or_else(|| images.iter().find(has_prefix))
}

/// Removes the names that `reference` does not match, and returns whether any is left. A tag keeps its digests.
fn keep_matching_names(image: &mut ImageSummary, filters: &Filters) -> bool {
    let matches = |name: &str| filters.any("reference", |pattern| name_matches(familiar(name), pattern));
    image.references.retain(|name| matches(name));
    let tags = &image.references;
    image.digests.retain(|name| matches(name) || tags.iter().any(|tag| repository(tag) == repository(name)));
    !image.references.is_empty() || !image.digests.is_empty()
}

/// Translates [`PRUNE_FILTERS`]. Only `dangling=false` includes images that have a tag.
pub fn prune_request(filters: &Filters, now_ms: i64) -> Result<PruneImagesRequest, FilterError> {
    Ok(PruneImagesRequest {
        all: filters.flag("dangling")? == Some(false),
        created_before: filters.until_ms(now_ms)?,
        labels: filters.values("label").to_vec(),
        without_labels: filters.values("label!").to_vec(),
    })
}

/// Returns whether the filters of a prune select an image, given its creation time in milliseconds and its labels.
pub fn is_pruned(request: &PruneImagesRequest, created_at: i64, labels: &BTreeMap<String, String>) -> bool {
    let has = |label: &String| match label.split_once('=') {
        Some((name, value)) => labels.get(name).is_some_and(|known| known == value),
        None => labels.contains_key(label),
    };
    request.created_before.is_none_or(|before| created_at < before)
        && request.labels.iter().all(has)
        && (request.without_labels.is_empty() || !request.without_labels.iter().all(has))
}

/// A name without what docker leaves out: its own registry and library.
pub fn familiar(reference: &str) -> &str {
    let name = reference.strip_prefix("docker.io/").unwrap_or(reference);
    name.strip_prefix("library/").unwrap_or(name)
}

/// Joins a name that a client sends in two parts. The second is a digest, or a tag that replaces any in the first.
pub fn reference(name: &str, tag: Option<&str>) -> String {
    match tag {
        None => name.to_owned(),
        Some(digest) if digest.contains(':') => format!("{name}@{digest}"),
        Some(tag) => format!("{}:{tag}", split_tag(name).0),
    }
}

/// Returns a name without its tag and digest.
pub fn repository(reference: &str) -> &str {
    split_tag(reference.split_once('@').map_or(reference, |(name, _)| name)).0
}

/// Repository and tag of a name that has no digest; `<none>` if it has no tag.
pub fn split_tag(reference: &str) -> (&str, &str) {
    match reference.rsplit_once(':') {
        Some((repository, tag)) if !tag.contains('/') => (repository, tag),
        _ => (reference, NO_TAG),
    }
}

/// Whether a name is the one wanted, with any tag if none is given; `*` stands for anything but `/`.
pub fn name_matches(name: &str, pattern: &str) -> bool {
    let pattern = familiar(pattern);
    glob(name.as_bytes(), pattern.as_bytes()) || glob(repository(name).as_bytes(), pattern.as_bytes())
}

/// Only the last star can have to take more: what those before it took was enough.
fn glob(text: &[u8], pattern: &[u8]) -> bool {
    let (mut at, mut next, mut star) = (0, 0, None);
    while at < text.len() || next < pattern.len() {
        match (pattern.get(next), text.get(at)) {
            (Some(b'*'), _) => {
                star = Some((at, next));
                next += 1;
            }
            (Some(p), Some(c)) if p == c || *p == b'?' => (at, next) = (at + 1, next + 1),
            _ => match star {
                Some((taken, of)) if text.get(taken).is_some_and(|&c| c != b'/') => {
                    star = Some((taken + 1, of));
                    (at, next) = (taken + 1, of + 1);
                }
                _ => return false,
            },
        }
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_in_two_parts_ends_in_a_tag_or_a_digest() {
        assert_eq!(reference("nginx", Some("1")), "nginx:1");
        assert_eq!(reference("nginx", Some("sha256:00")), "nginx@sha256:00");
        assert_eq!(reference("nginx:1", None), "nginx:1");
        assert_eq!(reference("host:5000/nginx:1", Some("2")), "host:5000/nginx:2");
    }

    #[test]
    fn whoever_asks_for_a_name_gets_that_name_and_not_the_images_others() {
        let image = |names: &[&str]| ImageSummary {
            references: names.iter().map(ToString::to_string).collect(),
            ..Default::default()
        };
        let images = vec![image(&["docker.io/library/a:1", "docker.io/library/b:1"]), image(&[])];
        let found = |filters: &str| -> Vec<Vec<String>> {
            let filters = Filters::from_json(filters, &["dangling", "reference"]).unwrap();
            matching(images.clone(), &filters, 0).unwrap().into_iter().map(|image| image.references).collect()
        };
        assert_eq!(found(r#"{"reference":["a"]}"#), [["docker.io/library/a:1"]]);
        assert_eq!(found(r#"{"dangling":["true"]}"#), [[""; 0]]);
        assert_eq!(found("{}").len(), 2);
    }

    #[test]
    fn images_are_filtered_by_age_and_label_and_listed_newest_first() {
        let image = |name: &str, created_at| ImageSummary {
            id: format!("sha256:{name}0"),
            references: vec![format!("{name}:latest")],
            labels: [("name".to_owned(), name.to_owned())].into(),
            created_at,
            ..Default::default()
        };
        let images = vec![image("a", 1000), image("b", 2000), image("c", 3000)];
        let found = |filters: &str| {
            let found = matching(images.clone(), &Filters::from_json(filters, FILTERS).unwrap(), 0);
            found.map(|images| images.iter().map(|image| image.labels["name"].as_str()).collect::<String>())
        };
        for (filters, expected) in [
            ("{}", "cba"),
            (r#"{"before":["c"]}"#, "ba"),
            (r#"{"since":["sha256:a"],"before":["c0"]}"#, "b"),
            (r#"{"until":["2"]}"#, "a"),
            (r#"{"label":["name=b","name"]}"#, "b"),
        ] {
            assert_eq!(found(filters).unwrap(), expected, "{filters}");
        }
        assert_eq!(found(r#"{"since":["x"]}"#), Err(ImageFilterError::NoSuchImage("x".into())));
        assert!(found(r#"{"dangling":["maybe"]}"#).is_err());
    }

    #[test]
    fn a_prune_keeps_newer_images_and_those_with_all_excluded_labels() {
        let labels = BTreeMap::from([("a".to_owned(), "1".to_owned())]);
        for (filters, expected) in [
            ("{}", true),
            (r#"{"until":["5"]}"#, false),
            (r#"{"until":["6"],"label":["a=1"]}"#, true),
            (r#"{"label":["a=2"]}"#, false),
            (r#"{"label!":["a"]}"#, false),
            (r#"{"label!":["a","b"]}"#, true),
        ] {
            let request = prune_request(&Filters::from_json(filters, PRUNE_FILTERS).unwrap(), 0).unwrap();
            assert_eq!(is_pruned(&request, 5000, &labels), expected, "{filters}");
        }
    }

    #[test]
    fn stars_stand_for_all_but_slashes_and_many_of_them_take_no_time() {
        let name = "docker.io/library/aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa:1";
        assert!(name_matches(familiar(name), "a*a:?") && name_matches("ghcr.io/a/b:1", "ghcr.io/*/b"));
        assert!(!name_matches("ghcr.io/a/b:1", "ghcr.io/*") && !name_matches("ab:1", "a"));
        assert!(!name_matches(familiar(name), &format!("{}b", "*a".repeat(40))));
    }
}
