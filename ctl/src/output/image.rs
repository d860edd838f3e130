//! The list of images.

use super::{
    listing::{Listing, Row},
    quote, sizes, times,
};
use docker_core::{
    filters::Filters,
    image::{familiar, name_matches, split_tag},
};
use gotmpl::Value;
use proto::{model::Problems, wire::ImageSummary};

/// What a list of images shows.
pub const LISTING: Listing = Listing {
    fields: &[
        ("Repository", "REPOSITORY"),
        ("Tag", "TAG"),
        ("Digest", "DIGEST"),
        ("ID", "IMAGE ID"),
        ("CreatedSince", "CREATED"),
        ("CreatedAt", "CREATED AT"),
        ("Size", "SIZE"),
        ("SharedSize", "SHARED SIZE"),
        ("UniqueSize", "UNIQUE SIZE"),
        ("Containers", "CONTAINERS"),
    ],
    table: "{{.Repository}}\t{{.Tag}}\t{{.ID}}\t{{.CreatedSince}}\t{{.Size}}",
    quiet: "{{.ID}}",
};

/// The table of `--digests`.
pub const DIGESTS_TABLE: &str =
    "table {{.Repository}}\t{{.Tag}}\t{{.Digest}}\t{{.ID}}\t{{.CreatedSince}}\t{{.Size}}";

const NONE: &str = "<none>";

/// Notes values of filters that can't match anything.
pub fn check_filters(filters: &Filters, problems: &mut Problems) {
    for word in filters.values("dangling") {
        if !["true", "false", "1", "0"].contains(&word.as_str()) {
            problems.add("--filter dangling", format!("invalid value `{word}`: expected true or false"));
        }
    }
}

/// The rows of the images that match, a row for each name, the newest image first.
pub fn rows(mut images: Vec<ImageSummary>, filters: &Filters, shorten: bool, now_ms: i64) -> Vec<Row> {
    images.sort_by_key(|image| (std::cmp::Reverse(image.created_at), image.id.clone()));
    images
        .iter()
        .flat_map(|image| names(image, filters).into_iter().map(|name| row(image, &name, shorten, now_ms)))
        .collect()
}

/// The names of an image that match. One without names, such as what a service pinned, is shown by its repositories; an
/// empty name stands for an image that has none either.
fn names(image: &ImageSummary, filters: &Filters) -> Vec<String> {
    let dangling = image.references.is_empty();
    if !filters.any("dangling", |word| matches!(word, "true" | "1") == dangling) {
        return Vec::new();
    }
    let mut names: Vec<String> =
        image.references.iter().map(|reference| familiar(reference).to_owned()).collect();
    if dangling {
        let repositories = image.digests.iter().filter_map(|digest| digest.split_once('@'));
        names.extend(repositories.map(|(repository, _)| format!("{}:{NONE}", familiar(repository))));
        names.dedup();
    }
    if names.is_empty() {
        names.push(String::new());
    }
    names.retain(|name| filters.any("reference", |pattern| name_matches(name, pattern)));
    names
}

fn row(image: &ImageSummary, name: &str, shorten: bool, now_ms: i64) -> Row {
    let (repository, tag) = if name.is_empty() { (NONE, NONE) } else { split_tag(name) };
    let of_repository =
        |digest: &&String| digest.split_once('@').is_some_and(|(name, _)| familiar(name) == repository);
    let digest = image
        .digests
        .iter()
        .find(of_repository)
        .and_then(|text| text.split_once('@'))
        .map_or(NONE, |(_, digest)| digest);
    Row::from([
        ("Repository", Value::from(repository)),
        ("Tag", Value::from(tag)),
        ("Digest", Value::from(digest)),
        ("ID", Value::from(quote::id(&image.id, shorten))),
        ("CreatedSince", Value::from(times::ago(image.created_at, now_ms))),
        ("CreatedAt", Value::from(times::go_text(image.created_at))),
        ("Size", Value::from(sizes::decimal(image.size_bytes))),
        ("SharedSize", Value::from(sizes::decimal(image.shared_size_bytes))),
        ("UniqueSize", Value::from(sizes::decimal(image.size_bytes.saturating_sub(image.shared_size_bytes)))),
        ("Containers", Value::from(image.containers.to_string())),
    ])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::{
        fixtures::NOW_MS,
        listing::{Format, render},
    };

    fn images() -> Vec<ImageSummary> {
        let image = |id: &str, references: &[&str], age_ms: i64| ImageSummary {
            id: format!("sha256:{id:0<64}"),
            references: references.iter().map(ToString::to_string).collect(),
            digests: vec!["docker.io/library/nginx@sha256:abc".into()],
            created_at: NOW_MS - age_ms,
            size_bytes: 142_300_000,
            ..Default::default()
        };
        vec![
            image("beef", &[], 90 * 86_400_000),
            image("cafe", &["docker.io/library/nginx:1.27", "registry:5000/team/web:v1"], 3_600_000),
        ]
    }

    fn listed(filters: &[(&str, &str)], format: Option<&str>) -> String {
        let filters = Filters::new(filters.iter().map(|(key, value)| (key.to_string(), value.to_string())));
        render(&LISTING, &Format::choose(&LISTING, format, false), rows(images(), &filters, true, NOW_MS))
            .unwrap()
    }

    #[test]
    fn images_are_listed_a_row_a_name() {
        let expected = "\
REPOSITORY               TAG       IMAGE ID       CREATED             SIZE
nginx                    1.27      cafe00000000   About an hour ago   142MB
registry:5000/team/web   v1        cafe00000000   About an hour ago   142MB
nginx                    <none>    beef00000000   3 months ago        142MB
";
        assert_eq!(listed(&[], None), expected);
        assert!(
            listed(&[], Some(DIGESTS_TABLE)).contains("nginx                    1.27      sha256:abc   cafe")
        );
    }

    #[test]
    fn images_are_filtered_by_name() {
        let names =
            |filters: &[(&str, &str)]| listed(filters, Some("{{.Repository}}:{{.Tag}}")).replace('\n', " ");
        assert_eq!(names(&[("reference", "nginx")]), "nginx:1.27 nginx:<none> ");
        assert_eq!(names(&[("reference", "registry:5000/*/web:v?")]), "registry:5000/team/web:v1 ");
        assert_eq!(names(&[("reference", "docker.io/library/nginx:1.26")]), "");
        assert_eq!(names(&[("dangling", "true")]), "nginx:<none> ");
    }
}
