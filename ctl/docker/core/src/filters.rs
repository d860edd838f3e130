//! Filters of lists: values of one key are alternatives, keys must all match.

use crate::times;
use regex_lite::Regex;
use serde::Deserialize;
use std::collections::BTreeMap;

/// Says why filters can't be used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum FilterError {
    /// Not the JSON that clients send.
    #[error("invalid filter: {0}; expected {{\"KEY\":{{\"VALUE\":true}}}} or {{\"KEY\":[\"VALUE\"]}}")]
    Form(String),
    /// A key this list does not know.
    #[error("invalid filter '{key}': valid filters are {}", .known.join(", "))]
    Key {
        /// What was given.
        key: String,
        /// What would be right.
        known: &'static [&'static str],
    },
    /// An invalid value.
    #[error("invalid filter '{key}={value}': expected {expected}")]
    Value {
        /// The key.
        key: String,
        /// The value that was given.
        value: String,
        /// The valid values.
        expected: &'static str,
    },
}

/// The filters of one list.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Filters(BTreeMap<String, Vec<String>>);

/// The values of a key, in the form of today or in that of old clients and small libraries.
#[derive(Deserialize)]
#[serde(untagged)]
enum Values {
    Set(BTreeMap<String, bool>),
    List(Vec<String>),
}

impl Filters {
    /// Reads what clients send, each key of which must be in `known`.
    pub fn from_json(text: &str, known: &'static [&'static str]) -> Result<Filters, FilterError> {
        if text.trim().is_empty() {
            return Ok(Filters::default());
        }
        let all: Option<BTreeMap<String, Values>> =
            serde_json::from_str(text).map_err(|error| FilterError::Form(error.to_string()))?;
        let mut filters = Filters::default();
        for (key, values) in all.unwrap_or_default() {
            if !known.contains(&key.as_str()) {
                return Err(FilterError::Key { key, known });
            }
            let values: Vec<String> = match values {
                Values::Set(set) => {
                    set.into_iter().filter(|(_, is_set)| *is_set).map(|(text, _)| text).collect()
                }
                Values::List(list) => list,
            };
            if !values.is_empty() {
                filters.0.insert(key, values);
            }
        }
        Ok(filters)
    }

    /// Gathers keys and values.
    pub fn new(pairs: impl IntoIterator<Item = (String, String)>) -> Filters {
        let mut filters = Filters::default();
        for (key, value) in pairs {
            filters.0.entry(key).or_default().push(value);
        }
        filters
    }

    /// Whether `key` is not filtered by, or one of its values satisfies `test`.
    pub fn any(&self, key: &str, test: impl Fn(&str) -> bool) -> bool {
        self.0.get(key).is_none_or(|values| values.iter().any(|value| test(value)))
    }

    /// Whether `labels` has every label asked for under `key`, each `NAME` or `NAME=VALUE`.
    pub fn labels<'a>(&self, key: &str, labels: impl Fn(&str) -> Option<&'a str>) -> bool {
        self.values(key).iter().all(|wanted| has(wanted, &labels))
    }

    /// Whether `key` is not filtered by, or one of its values equals `text` or matches a part of it as a regular expression.
    pub fn any_pattern(&self, key: &str, text: &str) -> bool {
        self.any(key, |pattern| {
            pattern == text || Regex::new(pattern).is_ok_and(|regex| regex.is_match(text))
        })
    }

    /// Whether a container passes the filters `label` and `label!` of a prune. As in Docker, it takes all of the `label!`
    /// labels to protect it.
    pub fn prunes<'a>(&self, labels: impl Fn(&str) -> Option<&'a str>) -> bool {
        let protected = self.values("label!");
        let is_protected = !protected.is_empty() && protected.iter().all(|label| has(label, &labels));
        self.values("label").iter().all(|label| has(label, &labels)) && !is_protected
    }

    /// Reads a boolean filter; `None` if it is absent.
    pub fn flag(&self, key: &str) -> Result<Option<bool>, FilterError> {
        let mut flag = None;
        for value in self.values(key) {
            let parsed = match value.as_str() {
                "true" | "1" => Some(true),
                "false" | "0" => Some(false),
                _ => None,
            };
            if parsed.is_none() || flag.is_some_and(|earlier| Some(earlier) != parsed) {
                return Err(invalid(key, value, "either true or false"));
            }
            flag = parsed;
        }
        Ok(flag)
    }

    /// Reads the filter `until` as milliseconds since 1970; `None` if it is absent.
    pub fn until_ms(&self, now_ms: i64) -> Result<Option<i64>, FilterError> {
        match self.values("until") {
            [] => Ok(None),
            // Local time, as in dockerd.
            [value] => times::read_in_zone(value, now_ms, &jiff::tz::TimeZone::system())
                .map(Some)
                .ok_or_else(|| invalid("until", value, "a timestamp, a date, or a duration such as 24h")),
            [_, second, ..] => Err(invalid("until", second, "only one value")),
        }
    }

    /// The values given for `key`.
    pub fn values(&self, key: &str) -> &[String] {
        self.0.get(key).map_or(&[], Vec::as_slice)
    }

    /// Returns whether no filter is set.
    pub fn is_empty(&self) -> bool {
        self.0.values().all(Vec::is_empty)
    }
}

/// Whether a volume or a network has all `required` labels and none of the `protected`. Each is `NAME` or `NAME=VALUE`.
pub(crate) fn is_pruned<'a>(
    required: &[String],
    protected: &[String],
    labels: impl Fn(&str) -> Option<&'a str>,
) -> bool {
    required.iter().all(|label| has(label, &labels)) && !protected.iter().any(|label| has(label, &labels))
}

fn invalid(key: &str, value: &str, expected: &'static str) -> FilterError {
    FilterError::Value { key: key.to_owned(), value: value.chars().take(60).collect(), expected }
}

fn has<'a>(label: &str, labels: impl Fn(&str) -> Option<&'a str>) -> bool {
    match label.split_once('=') {
        Some((name, value)) => labels(name) == Some(value),
        None => labels(label).is_some(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const KNOWN: &[&str] = &["name", "label", "label!"];

    fn filters(pairs: &[(&str, &str)]) -> Filters {
        Filters::new(pairs.iter().map(|(key, value)| (key.to_string(), value.to_string())))
    }

    #[test]
    fn values_of_one_key_are_alternatives_and_labels_must_all_be_there() {
        let by_name = filters(&[("name", "web"), ("name", "db")]);
        assert!(by_name.any("name", |name| "db".starts_with(name)));
        assert!(!by_name.any("name", |name| "cache".starts_with(name)));
        assert!(by_name.any("label", |_| false), "a key that is not given does not filter");
        let by_label = filters(&[("label", "tier=front"), ("label", "team")]);
        let labels = |team: Option<&'static str>| {
            move |name: &str| if name == "tier" { Some("front") } else { team.filter(|_| name == "team") }
        };
        assert!(by_label.labels("label", labels(Some(""))));
        assert!(!by_label.labels("label", labels(None)));
        let protected = filters(&[("label!", "tier=front"), ("label!", "team")]);
        assert!(protected.prunes(labels(None)));
        assert!(!protected.prunes(labels(Some(""))));
    }

    #[test]
    fn a_name_matches_as_a_part_or_as_a_regular_expression() {
        let passes = |pattern| filters(&[("name", pattern)]).any_pattern("name", "shop_db");
        assert_eq!(["op_d", "^shop_db$", "^db", "("].map(passes), [true, true, false, false]);
    }

    #[test]
    fn flags_and_times_are_validated() {
        assert_eq!(filters(&[("all", "1"), ("all", "true")]).flag("all"), Ok(Some(true)));
        assert_eq!(filters(&[]).flag("all"), Ok(None));
        assert!(filters(&[("all", "1"), ("all", "0")]).flag("all").is_err());
        let rejected = filters(&[("dangling", "x")]).flag("dangling").unwrap_err().to_string();
        assert!(rejected.starts_with("invalid filter 'dangling=x'"), "{rejected}");
        let until = |value| filters(&[("until", value)]).until_ms(10_000_000).ok().flatten();
        assert_eq!(
            ["1h30m", "500ms", "7", "1970-01-02T00:00:00Z", "soon"].map(until),
            [Some(4_600_000), Some(9_999_500), Some(7000), Some(86_400_000), None]
        );
    }

    #[test]
    fn both_forms_that_clients_send_are_read() {
        let expected = Ok(filters(&[("label", "a=b"), ("name", "web")]));
        let read = |text| Filters::from_json(text, KNOWN);
        assert_eq!(read(r#"{"name":{"web":true,"db":false},"label":{"a=b":true}}"#), expected);
        assert_eq!(read(r#"{"name":["web"],"label":["a=b"],"label!":[]}"#), expected);
        for nothing in ["", "{}", "null"] {
            assert_eq!(read(nothing), Ok(Filters::default()));
        }
    }

    #[test]
    fn an_unknown_key_is_refused_with_those_that_are_known() {
        let refused = |text| Filters::from_json(text, KNOWN).unwrap_err().to_string();
        assert_eq!(
            refused(r#"{"nmae":["web"]}"#),
            "invalid filter 'nmae': valid filters are name, label, label!"
        );
        assert!(refused("name=web").starts_with("invalid filter: "), "{}", refused("name=web"));
    }
}
