//! Pointer-sized storage for collections that are empty in most objects, of which there may be millions.

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::{
    collections::BTreeMap,
    fmt::{self, Debug},
    ops::{Deref, DerefMut},
};

/// A collection that takes no more than a pointer while it is empty. It is used like the collection itself.
#[derive(Clone)]
pub struct SparseBox<T>(Option<Box<T>>);

/// What can be empty.
pub trait Empty: Default + 'static {
    /// An empty one.
    const EMPTY: &'static Self;
}

impl<T: 'static> Empty for Vec<T> {
    const EMPTY: &'static Self = &Vec::new();
}

impl<K: 'static, V: 'static> Empty for BTreeMap<K, V> {
    const EMPTY: &'static Self = &BTreeMap::new();
}

impl<T: Empty> Deref for SparseBox<T> {
    type Target = T;

    fn deref(&self) -> &T {
        self.0.as_deref().unwrap_or(T::EMPTY)
    }
}

impl<T: Empty> DerefMut for SparseBox<T> {
    fn deref_mut(&mut self) -> &mut T {
        self.0.get_or_insert_default()
    }
}

impl<T> SparseBox<T> {
    /// An empty one.
    pub const fn none() -> Self {
        Self(None)
    }
}

impl<T> Default for SparseBox<T> {
    fn default() -> Self {
        Self::none()
    }
}

impl<T: Empty + PartialEq> From<T> for SparseBox<T> {
    fn from(all: T) -> Self {
        Self((all != *T::EMPTY).then(|| Box::new(all)))
    }
}

impl<T: Empty + PartialEq + FromIterator<I>, I> FromIterator<I> for SparseBox<T> {
    fn from_iter<A: IntoIterator<Item = I>>(all: A) -> Self {
        all.into_iter().collect::<T>().into()
    }
}

impl<'a, T: Empty> IntoIterator for &'a SparseBox<T>
where
    &'a T: IntoIterator,
{
    type Item = <&'a T as IntoIterator>::Item;
    type IntoIter = <&'a T as IntoIterator>::IntoIter;

    fn into_iter(self) -> Self::IntoIter {
        (**self).into_iter()
    }
}

impl<T: Empty + PartialEq> PartialEq for SparseBox<T> {
    fn eq(&self, other: &Self) -> bool {
        **self == **other
    }
}

impl<T: Empty + Eq> Eq for SparseBox<T> {}

impl<T: Empty + Debug> Debug for SparseBox<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        (**self).fmt(f)
    }
}

impl<T: Empty + Serialize> Serialize for SparseBox<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        (**self).serialize(serializer)
    }
}

impl<'de, T: Empty + PartialEq + Deserialize<'de>> Deserialize<'de> for SparseBox<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        T::deserialize(deserializer).map(Into::into)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_that_ran_empty_is_as_good_as_one_that_never_had_anything() {
        let mut some: SparseBox<Vec<u8>> = vec![1, 2].into();
        assert_eq!((&some).into_iter().sum::<u8>(), 3);
        some.clear();
        assert_eq!(some, SparseBox::default());
        some.push(3);
        assert_eq!(*some, [3]);
        assert_eq!(size_of_val(&some), size_of::<usize>());
    }
}
