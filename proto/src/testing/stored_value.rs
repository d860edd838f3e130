//! Schema-free view of MessagePack or JSON data, for comparing golden files with their re-encoded form.

use serde::{
    Deserialize, Deserializer,
    de::{Error, MapAccess, SeqAccess, Visitor},
};
use std::fmt;

/// Any value of a self-describing format. Unlike a JSON value it can hold byte strings and maps with non-string keys.
#[derive(Debug, PartialEq)]
pub struct StoredValue(Shape);

#[derive(Debug, PartialEq)]
enum Shape {
    /// A scalar in its `Debug` form.
    Scalar(String),
    List(Vec<StoredValue>),
    Map(Vec<(StoredValue, StoredValue)>),
}

impl StoredValue {
    /// Lists the path of each key or value that `reencoded` has lost or changed. Keys that it adds are ignored.
    pub fn lost_in(&self, reencoded: &Self) -> Vec<String> {
        match (&self.0, &reencoded.0) {
            (Shape::Map(old), Shape::Map(new)) => {
                let lost = |(key, value): &(Self, Self)| match new.iter().find(|(other, _)| other == key) {
                    Some((_, other)) => prefixed(key, value.lost_in(other)),
                    None => vec![format!("/{key}: missing")],
                };
                old.iter().flat_map(lost).collect()
            }
            (Shape::List(old), Shape::List(new)) if old.len() == new.len() => {
                let pairs = old.iter().zip(new).enumerate();
                pairs.flat_map(|(index, (old, new))| prefixed(index, old.lost_in(new))).collect()
            }
            _ if self == reencoded => Vec::new(),
            _ => vec![format!(": {self} became {reencoded}")],
        }
    }
}

fn prefixed(segment: impl fmt::Display, paths: Vec<String>) -> Vec<String> {
    paths.iter().map(|path| format!("/{segment}{path}")).collect()
}

impl fmt::Display for StoredValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            Shape::Scalar(scalar) => f.write_str(scalar),
            Shape::List(items) => write!(f, "a list of {}", items.len()),
            Shape::Map(entries) => write!(f, "a map of {}", entries.len()),
        }
    }
}

impl<'de> Deserialize<'de> for StoredValue {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(ShapeVisitor).map(Self)
    }
}

struct ShapeVisitor;

macro_rules! visit_scalars {
    ($($method:ident: $type:ty),*) => {
        $(fn $method<E: Error>(self, value: $type) -> Result<Shape, E> {
            Ok(Shape::Scalar(format!("{value:?}")))
        })*
    };
}

impl<'de> Visitor<'de> for ShapeVisitor {
    type Value = Shape;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("any value")
    }

    visit_scalars!(visit_bool: bool, visit_i64: i64, visit_u64: u64, visit_f64: f64, visit_str: &str, visit_bytes: &[u8]);

    fn visit_unit<E: Error>(self) -> Result<Shape, E> {
        Ok(Shape::Scalar("null".to_owned()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Shape, A::Error> {
        std::iter::from_fn(|| items.next_element().transpose()).collect::<Result<_, _>>().map(Shape::List)
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<Shape, A::Error> {
        std::iter::from_fn(|| entries.next_entry().transpose()).collect::<Result<_, _>>().map(Shape::Map)
    }
}
