//! `--filter KEY=VALUE`, given several times: read into docker's filters.

use docker_core::filters::Filters;
use proto::model::Problems;
use std::fmt::Display;

/// Says why a filter can't be used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum FilterError {
    /// No `=`.
    #[error("invalid filter `{0}`: expected KEY=VALUE")]
    Form(String),
    /// A key this list does not know.
    #[error("invalid filter `{key}`: expected one of {}", .known.join(", "))]
    Key {
        /// What was given.
        key: String,
        /// What would be right.
        known: &'static [&'static str],
    },
}

/// Reads filters, each of which must have a key in `known`.
pub fn parse(texts: &[String], known: &'static [&'static str]) -> Vec<Result<(String, String), FilterError>> {
    let read = |text: &String| {
        let (key, value) =
            text.split_once('=').ok_or_else(|| FilterError::Form(text.chars().take(40).collect()))?;
        let key = key.trim().to_ascii_lowercase();
        if !known.contains(&key.as_str()) {
            return Err(FilterError::Key { key, known });
        }
        Ok((key, value.trim().to_owned()))
    };
    texts.iter().map(read).collect()
}

/// Reads filters and has their values checked by `check`, or says everything that is wrong.
pub fn checked(
    texts: &[String],
    known: &'static [&'static str],
    check: impl FnOnce(&Filters, &mut Problems),
) -> Result<Filters, Problems> {
    let mut problems = Problems::default();
    let filters = Filters::new(problems.take_all("--filter", parse(texts, known)));
    check(&filters, &mut problems);
    problems.finish(filters)
}

/// Checks the value of an `until` filter.
pub fn check_until(filters: &Filters, problems: &mut Problems) {
    problems.take("--filter", filters.until_ms(0));
}

/// Converts an error about a filter's value to a usage error.
pub fn invalid(error: impl Display) -> Problems {
    Problems::one("--filter", error)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_key_is_refused_with_those_that_are_known() {
        let read = parse(&["nmae=web".into(), "web".into(), " NAME=db".into()], &["name", "label"]);
        assert_eq!(
            read[0].as_ref().unwrap_err().to_string(),
            "invalid filter `nmae`: expected one of name, label"
        );
        assert_eq!(read[1].as_ref().unwrap_err().to_string(), "invalid filter `web`: expected KEY=VALUE");
        assert_eq!(read[2], Ok(("name".to_owned(), "db".to_owned())));
    }
}
