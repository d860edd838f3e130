//! The list of the cluster's images.

use super::{
    listing::{Listing, Row},
    quote, sizes, times,
};
use docker_core::{
    filters::Filters,
    image::{familiar, name_matches},
};
use gotmpl::Value;
pub use health::wording::image_reference as reference;
use proto::wire::{ClusterImage, ListClusterImagesResponse};

/// The fields and default formats of `image ls --cluster`.
pub const LISTING: Listing = Listing {
    fields: &[
        ("Reference", "REFERENCE"),
        ("Repository", "REPOSITORY"),
        ("Tag", "TAG"),
        ("Digest", "DIGEST"),
        ("PushedSince", "PUSHED"),
        ("PushedAt", "PUSHED AT"),
        ("Size", "SIZE"),
        ("Copies", "COPIES"),
        ("Nodes", "NODES"),
    ],
    table: "{{.Repository}}\t{{.Tag}}\t{{.Digest}}\t{{.PushedSince}}\t{{.Size}}\t{{.Copies}}\t{{.Nodes}}",
    quiet: "{{.Reference}}",
};

/// The filter keys of `image ls --cluster`.
pub const FILTERS: &[&str] = &["dangling", "reference"];
const NONE: &str = "<none>";

/// Returns the rows of the images that match, in the order of the response.
pub fn rows(listed: &ListClusterImagesResponse, filters: &Filters, shorten: bool, now_ms: i64) -> Vec<Row> {
    let row = |image: &ClusterImage| {
        let (repository, is_untagged) = (familiar(&image.repository), image.tag.is_empty());
        let tag = if is_untagged { NONE } else { image.tag.as_str() };
        let matches = filters.any("dangling", |word| matches!(word, "true" | "1") == is_untagged)
            && filters.any("reference", |pattern| name_matches(&format!("{repository}:{tag}"), pattern));
        matches.then(|| {
            Row::from([
                ("Reference", Value::from(reference(image))),
                ("Repository", Value::from(repository)),
                ("Tag", Value::from(tag)),
                ("Digest", Value::from(quote::id(&image.digest, shorten))),
                ("PushedSince", Value::from(times::ago(image.pushed_at, now_ms))),
                ("PushedAt", Value::from(times::go_text(image.pushed_at))),
                ("Size", Value::from(sizes::decimal(image.size_bytes))),
                ("Copies", Value::from(format!("{}/{}", image.copies, listed.desired_copies))),
                ("Nodes", Value::from(image.nodes.join(","))),
            ])
        })
    };
    listed.images.iter().filter_map(row).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::{
        fixtures::NOW_MS,
        listing::{Format, render},
    };

    fn listed(filters: &[(&str, &str)], quiet: bool) -> String {
        let image = |repository: &str, tag: &str| ClusterImage {
            repository: repository.into(),
            tag: tag.into(),
            digest: "sha256:0123456789abcdef".into(),
            size_bytes: 142_300_000,
            copies: 2,
            nodes: vec!["m1".into(), "w1".into()],
            pushed_at: NOW_MS - 7_200_000,
            replicating: false,
        };
        let images = vec![image("docker.io/library/app", "1"), image("shoal.internal/db", "")];
        let filters = Filters::new(filters.iter().map(|(key, value)| (key.to_string(), value.to_string())));
        let rows = rows(&ListClusterImagesResponse { images, desired_copies: 3 }, &filters, true, NOW_MS);
        render(&LISTING, &Format::choose(&LISTING, None, quiet), rows).unwrap()
    }

    #[test]
    fn the_table_shows_where_the_copies_are() {
        let expected = "\
REPOSITORY          TAG       DIGEST         PUSHED        SIZE      COPIES    NODES
app                 1         0123456789ab   2 hours ago   142MB     2/3       m1,w1
shoal.internal/db   <none>    0123456789ab   2 hours ago   142MB     2/3       m1,w1
";
        assert_eq!(listed(&[], false), expected);
    }

    #[test]
    fn quiet_prints_the_references_of_the_images_that_match() {
        assert_eq!(listed(&[("reference", "app")], true), "app:1\n");
        assert_eq!(listed(&[("dangling", "true")], true), "shoal.internal/db@sha256:0123456789abcdef\n");
    }
}
