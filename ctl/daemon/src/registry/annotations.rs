//! The annotations of a manifest, kept as JSON. A map of short strings would take about ten times the memory.

use serde::de::{Deserialize, Deserializer, MapAccess, Visitor};
use serde_json::Value;
use std::fmt;

/// The members of a JSON object whose values are strings, without the braces.
#[derive(Debug, Default)]
pub(super) struct Annotations(String);

impl Annotations {
    /// Serializes a non-empty JSON object, with these as its `annotations` if there are any.
    pub(super) fn add_to(&self, object: &Value) -> String {
        let json = object.to_string();
        match json.strip_suffix('}') {
            Some(open) if !self.0.is_empty() => [open, ",\"annotations\":{", &self.0, "}}"].concat(),
            _ => json,
        }
    }
}

impl<'de> Deserialize<'de> for Annotations {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Self::default())
    }
}

impl<'de> Visitor<'de> for Annotations {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a map of strings")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Self, A::Error> {
        while let Some((key, value)) = map.next_entry::<String, String>()? {
            let separator = if self.0.is_empty() { "" } else { "," };
            self.0 += &format!("{separator}{}:{}", Value::String(key), Value::String(value));
        }
        Ok(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn annotations_are_validated_and_reproduced() {
        let added = |annotations: &Value| {
            let parsed: Annotations = serde_json::from_str(&annotations.to_string()).ok()?;
            Some(serde_json::from_str::<Value>(&parsed.add_to(&json!({ "size": 1 }))).unwrap())
        };
        let escaped = json!({ "a\"}": "\\\n", "": "é" });
        assert_eq!(added(&escaped), Some(json!({ "size": 1, "annotations": escaped })));
        assert_eq!(added(&json!({})), Some(json!({ "size": 1 })));
        assert_eq!([json!({ "a": 1 }), json!(["a"])].map(|invalid| added(&invalid)), [None, None]);
    }
}
