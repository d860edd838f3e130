//! Go's `omitempty`: JSON omits an empty field, but a template can still read it.
//!
//! The switch is thread-local because serde passes no context to `skip_serializing_if`, and does not tell a serializer the
//! type of a skipped field.

use serde::Serialize;
use std::{cell::Cell, collections::BTreeMap};

thread_local! {
    static KEEPS_EMPTY: Cell<bool> = const { Cell::new(false) };
}

/// A type with a zero value, in Go's sense.
pub trait ZeroValue {
    /// Whether this is the zero value.
    fn is_zero_value(&self) -> bool;
}

/// Returns whether to omit a field. Use it for every `skip_serializing_if` of an object that templates read.
pub fn empty<T: ZeroValue>(field: &T) -> bool {
    field.is_zero_value() && !KEEPS_EMPTY.get()
}

/// Serializes an object with its empty fields.
pub fn with_empty_fields<T: Serialize>(object: &T) -> serde_json::Result<serde_json::Value> {
    let previous = KEEPS_EMPTY.replace(true);
    let value = serde_json::to_value(object);
    KEEPS_EMPTY.set(previous);
    value
}

impl<T> ZeroValue for Option<T> {
    fn is_zero_value(&self) -> bool {
        self.is_none()
    }
}

impl<T> ZeroValue for Vec<T> {
    fn is_zero_value(&self) -> bool {
        self.is_empty()
    }
}

impl<K, V> ZeroValue for BTreeMap<K, V> {
    fn is_zero_value(&self) -> bool {
        self.is_empty()
    }
}

macro_rules! zero_is_default {
    ($($name:ty),*) => {$(
        impl ZeroValue for $name {
            fn is_zero_value(&self) -> bool {
                *self == Self::default()
            }
        }
    )*};
}

zero_is_default!(bool, i32, i64, u32, u64, String);
