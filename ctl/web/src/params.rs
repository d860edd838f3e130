//! The parameters of a query string or a form.

use std::{collections::BTreeMap, str::FromStr};
use tonic::Status;

/// Decoded parameters. They have no `Debug`, because forms contain tokens.
#[derive(Clone, Default)]
pub struct Params(BTreeMap<String, String>);

impl Params {
    pub fn parse(encoded: &[u8]) -> Self {
        Self(form_urlencoded::parse(encoded).into_owned().collect())
    }

    /// Returns a value, which is empty if the parameter is missing.
    pub fn get(&self, name: &str) -> &str {
        self.0.get(name).map_or("", String::as_str)
    }

    /// Returns the rest of each name that has a prefix.
    pub fn names_after(&self, prefix: &str) -> Vec<String> {
        self.0.keys().filter_map(|name| name.strip_prefix(prefix)).map(str::to_owned).collect()
    }

    /// Parses an optional unsigned number.
    pub fn number<T: FromStr>(&self, name: &str) -> Result<Option<T>, Status> {
        let invalid =
            |_| Status::invalid_argument(format!("invalid {name}: expected a whole number, such as 3"));
        self.0.get(name).map(|text| text.parse().map_err(invalid)).transpose()
    }

    /// Sets a parameter.
    pub fn with(mut self, name: &str, value: impl ToString) -> Self {
        self.0.insert(name.to_owned(), value.to_string());
        self
    }

    /// Appends the parameters to a path.
    pub fn url(&self, path: &str) -> String {
        let query = form_urlencoded::Serializer::new(String::new()).extend_pairs(&self.0).finish();
        if query.is_empty() { path.to_owned() } else { format!("{path}?{query}") }
    }

    /// Returns the filter in the parameter `q`.
    pub fn filter(&self) -> Filter {
        Filter::new(self.get("q"))
    }
}

/// Words that must all occur, in any case.
pub struct Filter(Vec<String>);

impl Filter {
    pub fn new(words: &str) -> Self {
        Self(words.split_whitespace().map(str::to_lowercase).collect())
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn matches(&self, text: &str) -> bool {
        let text = text.to_lowercase();
        self.0.iter().all(|word| text.contains(word))
    }
}
