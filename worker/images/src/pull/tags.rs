//! The tags that a registry has of an image.

use std::collections::HashSet;

use serde::Deserialize;

use super::registry::Registry;
use super::{PullError, PullOptions};
use crate::rules::reference::Reference;

/// The number of tags to request. Most registries send no more than this in one page.
const PAGE_SIZE: usize = 1000;
/// So many pages are read at most, ...
const PAGES_MAX: usize = 100;
/// ... and none after so many tags: a page may have more than it was asked for.
const TAGS_MAX: usize = 100_000;

#[derive(Deserialize)]
struct Listed {
    /// Some send nothing for an image without tags.
    tags: Option<Vec<String>>,
}

/// Lists the tags of an image, in no order. Mirrors are not used, because they can lack the newest.
pub async fn list_tags(reference: &Reference, options: &PullOptions) -> Result<Vec<String>, PullError> {
    let registry = Registry::of(reference, &options.for_lookup());
    let (mut tags, mut seen, mut received) = (Vec::new(), HashSet::new(), 0);
    let mut query = format!("n={PAGE_SIZE}");
    let (mut sends_links, mut is_probe) = (false, false);
    for _ in 0..PAGES_MAX {
        let (bytes, links) = match registry.tags(&query).await {
            // A registry without pagination can reject `last`.
            Err(PullError::NotFound { .. }) if is_probe => return Ok(tags),
            Err(PullError::Registry { source, .. }) if is_probe && !source.is_transient() => return Ok(tags),
            result => result?,
        };
        let listed: Listed = serde_json::from_slice(&bytes).map_err(|source| PullError::Tags {
            image: reference.name(),
            registry: registry.name(),
            source,
        })?;
        let page = listed.tags.unwrap_or_default();
        let known = tags.len();
        received += page.len();
        tags.extend(page.iter().filter(|tag| seen.insert((*tag).clone())).cloned());
        query = match (next(&links), page.last()) {
            (Some(query), _) => {
                (sends_links, is_probe) = (true, false);
                query.to_owned()
            }
            // `Link` is optional, and a registry without it can have a smaller page size than was requested. One that ignores
            // `last` repeats its page.
            (None, Some(last)) if tags.len() > known && (page.len() >= PAGE_SIZE || !sends_links) => {
                is_probe = page.len() != PAGE_SIZE;
                format!("n={PAGE_SIZE}&last={last}")
            }
            (None, _) => return Ok(tags),
        };
        if received >= TAGS_MAX {
            break;
        }
    }
    Err(PullError::TooManyTags { image: reference.name(), registry: registry.name(), count: received })
}

/// Returns the query of the `next` link. The rest of its URL is ignored, so that credentials stay with the registry.
fn next(links: &str) -> Option<&str> {
    links.split('<').skip(1).find_map(|link| {
        let (url, parameters) = link.split_once('>')?;
        let (_, query) = url.split_once('?')?;
        parameters.contains("next").then_some(query)
    })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::next;

    #[test]
    fn the_next_page_is_found_in_the_link_to_it() {
        let links = [
            r#"</v2/app/tags/list?last=1.2&n=1000>; rel="next""#,
            "<https://r.example/v2/app/tags/list?next_page=ab>; rel=next",
            r#"</v2/app/tags/list?n=1>; rel="first""#,
            "</v2/app/tags/list>; rel=next",
            "nonsense",
        ];
        assert_eq!(links.map(next), [Some("last=1.2&n=1000"), Some("next_page=ab"), None, None, None]);
    }

    proptest! {
        #[test]
        fn the_next_link_is_found_among_others(other in "[a-z=&,;]{0,20}", query in "[a-z=&,;]{0,20}") {
            let links = format!("</a?{other}>; rel=prev, </a?{query}>; rel=next, </a?{other}>; rel=last");
            prop_assert_eq!(next(&links), Some(query.as_str()));
        }
    }
}
