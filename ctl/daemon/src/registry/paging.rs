//! Pagination of tags and repositories with `n` and `last`.

use super::{
    error::{ApiError, Code},
    range::number,
};

/// A requested page. The default is the whole list.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Page {
    limit: Option<usize>,
    last: Option<String>,
}

impl Page {
    pub(super) fn parse(limit: Option<&str>, last: Option<String>) -> Result<Self, ApiError> {
        let parse = |text: &str| match number(text) {
            Some(limit) => Ok(usize::try_from(limit).unwrap_or(usize::MAX)),
            None => Err(ApiError::new(
                Code::Unsupported,
                format!("invalid page size `{text:.40}`: `n` must be zero or a positive integer"),
            )),
        };
        Ok(Self { limit: limit.map(parse).transpose()?, last })
    }

    /// Selects the page from sorted names. If more follow, also returns the `Link` header for the list at `path`.
    pub(super) fn select<'a>(
        &self,
        sorted: impl Iterator<Item = &'a str>,
        path: &str,
    ) -> (Vec<&'a str>, Option<String>) {
        let mut rest = sorted.skip_while(|name| self.last.as_deref().is_some_and(|last| *name <= last));
        let names: Vec<&str> = rest.by_ref().take(self.limit.unwrap_or(usize::MAX)).collect();
        let last = names.last().filter(|_| rest.next().is_some());
        let link =
            last.map(|last| next_link(path, &[("n", names.len().to_string().as_str()), ("last", *last)]));
        (names, link)
    }
}

/// Formats the `Link` header that points to the next page.
pub(super) fn next_link(path: &str, parameters: &[(&str, &str)]) -> String {
    let query = form_urlencoded::Serializer::new(String::new()).extend_pairs(parameters).finish();
    format!("<{path}?{query}>; rel=\"next\"")
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn select(limit: Option<&str>, last: Option<&str>) -> (String, Option<String>) {
        let page = Page::parse(limit, last.map(str::to_owned)).unwrap();
        let (names, link) = page.select(["a", "b/c", "d"].into_iter(), "/list");
        (names.join(" "), link)
    }

    #[test]
    fn a_link_is_sent_only_if_more_names_follow() {
        let link = "</list?n=2&last=b%2Fc>; rel=\"next\"".to_owned();
        assert_eq!(select(None, None), ("a b/c d".into(), None));
        assert_eq!(select(Some("2"), None), ("a b/c".into(), Some(link)));
        assert_eq!(select(Some("2"), Some("a")), ("b/c d".into(), None));
        assert_eq!(select(None, Some("c")), ("d".into(), None));
        assert_eq!(select(Some("0"), None), (String::new(), None));
    }

    proptest! {
        #![proptest_config(crate::registry::seeded())]

        #[test]
        fn the_pages_together_are_the_list(
            names in proptest::collection::btree_set("[a-cA-C_.]{1,3}", 0..20),
            limit in 1usize..6,
        ) {
            let (mut page, mut seen) = (Page { limit: Some(limit), last: None }, Vec::new());
            loop {
                let (selected, link) = page.select(names.iter().map(String::as_str), "/list");
                prop_assert!(selected.len() == limit || (selected.len() < limit && link.is_none()));
                page.last = selected.last().map(ToString::to_string);
                seen.extend(selected);
                if link.is_none() {
                    break;
                }
            }
            prop_assert!(seen.into_iter().eq(names.iter().map(String::as_str)));
        }
    }
}
