//! Decodes request bodies as Go's `encoding/json` does: field names in any letter case, and `null` for any value.
//!
//! A body is normalized once, before it is deserialized or inspected by path. Field names get their canonical spelling,
//! null fields are dropped, and a null in a map or a list becomes the zero value of its type. Map keys are left unchanged.

mod schemas;

pub use schemas::{CLUSTER, ENGINE, SERVICE};

use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

/// The field names and container types of a group of request bodies.
#[derive(Debug)]
pub struct Schema {
    /// Returns the canonical spelling of a field name, if the field is known.
    spelling: fn(&str) -> Option<&'static str>,
    /// The fields whose objects are maps, with the zero value of their entries.
    maps: &'static [(&'static str, Zero)],
    /// The fields whose lists hold something other than strings, with the zero value of their items.
    lists: &'static [(&'static str, Zero)],
    /// Whether a null differs from an absent field.
    keeps_null: fn(&str) -> bool,
}

/// The zero value of a Go type.
#[derive(Debug, Clone, Copy)]
enum Zero {
    String,
    Number,
    Struct,
    List,
}

impl Zero {
    fn value(self) -> Value {
        match self {
            Zero::String => Value::from(""),
            Zero::Number => Value::from(0),
            Zero::Struct => Value::Object(Map::new()),
            Zero::List => Value::Array(Vec::new()),
        }
    }
}

impl Schema {
    /// Parses, normalizes and deserializes a body. A body of `null` is an empty object, unless `T` is optional.
    pub fn decode<T: DeserializeOwned>(&self, body: &[u8]) -> Result<T, serde_json::Error> {
        match serde_json::from_slice(body)? {
            Value::Null => {
                serde_json::from_value(Zero::Struct.value()).or_else(|_| serde_json::from_value(Value::Null))
            }
            value => serde_json::from_value(self.normalize(value)),
        }
    }

    /// Normalizes a body. Idempotent.
    pub fn normalize(&self, body: Value) -> Value {
        self.value(body, Zero::String)
    }

    /// Normalizes a struct, a list or a scalar. `item` replaces the nulls in a list.
    fn value(&self, value: Value, item: Zero) -> Value {
        match value {
            Value::Object(fields) => Value::Object(self.fields(fields)),
            Value::Array(items) => items.into_iter().map(|value| self.element(value, item)).collect(),
            scalar => scalar,
        }
    }

    /// Normalizes a map's entry or a list's item.
    fn element(&self, value: Value, zero: Zero) -> Value {
        if value.is_null() { zero.value() } else { self.value(value, Zero::String) }
    }

    fn fields(&self, fields: Map<String, Value>) -> Map<String, Value> {
        let mut normalized = Map::new();
        for (sent, value) in fields {
            let name = (self.spelling)(&sent).map_or_else(|| sent.clone(), str::to_owned);
            // Of two spellings of one field, the canonical one wins.
            let is_shadowed = name != sent && normalized.contains_key(&name);
            if !is_shadowed && (!value.is_null() || (self.keeps_null)(&name)) {
                let value = self.field(&name, value);
                normalized.insert(name, value);
            }
        }
        normalized
    }

    fn field(&self, name: &str, value: Value) -> Value {
        let zero_in =
            |table: &[(&str, Zero)]| table.iter().find(|(field, _)| *field == name).map(|(_, zero)| *zero);
        match (value, zero_in(self.maps)) {
            (Value::Object(entries), Some(zero)) => {
                let entry = |(key, value): (String, Value)| match value {
                    // The only map of lists is `PortBindings`, whose items are structs.
                    Value::Array(_) => (key, self.value(value, Zero::Struct)),
                    _ => (key, self.element(value, zero)),
                };
                Value::Object(entries.into_iter().map(entry).collect())
            }
            (value, _) => self.value(value, zero_in(self.lists).unwrap_or(Zero::String)),
        }
    }
}

#[cfg(test)]
mod tests;
