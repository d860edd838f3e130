//! Generic resources: what a node has besides processors and memory, under names that people chose.
//!
//! A node offers a number of something (`ssd=3`) or things with names of their own (`gpu=UUID1`, `gpu=UUID2`). A service
//! asks for a number of them on its task's node; of named things each task is told which ones are its own.

use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

/// The longest name of a kind or a thing, in bytes.
pub const GENERIC_NAME_MAX: usize = 128;

/// So much of a kind.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum GenericResource {
    /// A number of things that are all the same.
    Count(u64),
    /// Things that have names.
    Named(BTreeSet<String>),
}

/// What there is of each kind.
pub type GenericResources = BTreeMap<String, GenericResource>;

/// Says what is wrong with a list of generic resources.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum GenericResourceError {
    /// Not of the form `KIND=VALUE`.
    #[error("`{0}` is not of the form KIND=NUMBER or KIND=NAME, such as ssd=3 or gpu=UUID1")]
    Malformed(String),
    /// A name that can't be one.
    #[error("invalid name `{0}`: use 1 to {GENERIC_NAME_MAX} letters, digits, `-`, `_`, `.`, `:` and `/`")]
    Name(String),
    /// A number and names of one kind, or two numbers.
    #[error("`{0}` is specified twice: use one count (ssd=3), or each name once (gpu=UUID1 gpu=UUID2)")]
    Mixed(String),
}

impl GenericResource {
    /// How many there are.
    #[must_use]
    pub fn amount(&self) -> u64 {
        match self {
            GenericResource::Count(count) => *count,
            GenericResource::Named(names) => names.len() as u64,
        }
    }

    /// Takes so many out; of named things the first ones. `None`, with nothing taken, if there are fewer.
    pub fn take(&mut self, wanted: u64) -> Option<GenericResource> {
        match self {
            GenericResource::Count(count) => {
                *count = count.checked_sub(wanted)?;
                Some(GenericResource::Count(wanted))
            }
            GenericResource::Named(names) => {
                let wanted = usize::try_from(wanted).ok().filter(|wanted| *wanted <= names.len())?;
                let taken: BTreeSet<String> = names.iter().take(wanted).cloned().collect();
                names.retain(|name| !taken.contains(name));
                Some(GenericResource::Named(taken))
            }
        }
    }

    /// Whether all of another is part of it.
    #[must_use]
    pub fn contains(&self, other: &GenericResource) -> bool {
        match (self, other) {
            (GenericResource::Named(names), GenericResource::Named(others)) => others.is_subset(names),
            _ => self.amount() >= other.amount(),
        }
    }

    /// Takes out what a task holds, as far as it is there: the node may offer something else by now.
    pub fn remove(&mut self, held: &GenericResource) {
        match (self, held) {
            (GenericResource::Named(names), GenericResource::Named(held)) => {
                names.retain(|name| !held.contains(name));
            }
            (GenericResource::Count(count), held) => *count = count.saturating_sub(held.amount()),
            (GenericResource::Named(names), GenericResource::Count(held)) => {
                for _ in 0..*held {
                    names.pop_last();
                }
            }
        }
    }
}

impl fmt::Display for GenericResource {
    /// A number, or names with commas between them.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            GenericResource::Count(count) => write!(f, "{count}"),
            GenericResource::Named(names) => {
                let names: Vec<&str> = names.iter().map(String::as_str).collect();
                f.write_str(&names.join(","))
            }
        }
    }
}

/// Whether a text can be the name of a kind or of a thing.
pub fn check_generic_name(name: &str) -> Result<(), GenericResourceError> {
    let is_good = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.:/".contains(&byte);
    match (1..=GENERIC_NAME_MAX).contains(&name.len()) && name.bytes().all(is_good) {
        true => Ok(()),
        false => Err(GenericResourceError::Name(name.to_owned())),
    }
}

/// Reads what a node offers: `KIND=NUMBER` or `KIND=NAME`, a kind's names one by one.
pub fn parse_generic_resources<'a>(
    texts: impl IntoIterator<Item = &'a str>,
) -> Result<GenericResources, GenericResourceError> {
    let mut all = GenericResources::new();
    for text in texts {
        let malformed = || GenericResourceError::Malformed(text.to_owned());
        let (kind, value) = text.split_once('=').ok_or_else(malformed)?;
        check_generic_name(kind)?;
        check_generic_name(value)?;
        let is_new = match (value.parse(), all.get_mut(kind)) {
            (Ok(count), None) => all.insert(kind.to_owned(), GenericResource::Count(count)).is_none(),
            (Err(_), None) => {
                all.insert(kind.to_owned(), GenericResource::Named([value.to_owned()].into())).is_none()
            }
            (Err(_), Some(GenericResource::Named(names))) => names.insert(value.to_owned()),
            (Ok(_), Some(_)) | (Err(_), Some(GenericResource::Count(_))) => false,
        };
        if !is_new {
            return Err(GenericResourceError::Mixed(kind.to_owned()));
        }
    }
    Ok(all)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn named(names: &[&str]) -> GenericResource {
        GenericResource::Named(names.iter().map(|name| (*name).to_owned()).collect())
    }

    #[test]
    fn numbers_and_names_are_told_apart() {
        let read = parse_generic_resources(["ssd=3", "gpu=UUID2", "gpu=UUID1"]).unwrap();
        let expected = [("gpu", named(&["UUID1", "UUID2"])), ("ssd", GenericResource::Count(3))];
        assert_eq!(read, expected.map(|(kind, of)| (kind.to_owned(), of)).into());
    }

    #[test]
    fn what_makes_no_sense_is_refused_by_name() {
        let refused =
            |texts: &[&str]| parse_generic_resources(texts.iter().copied()).unwrap_err().to_string();
        assert_eq!(
            refused(&["gpu"]),
            "`gpu` is not of the form KIND=NUMBER or KIND=NAME, such as ssd=3 or gpu=UUID1"
        );
        assert!(refused(&["=1"]).starts_with("invalid name ``"));
        assert!(refused(&["gpu=a b"]).starts_with("invalid name `a b`"));
        for twice in [["gpu=1", "gpu=2"], ["gpu=1", "gpu=a"], ["gpu=a", "gpu=1"], ["gpu=a", "gpu=a"]] {
            assert!(refused(&twice).starts_with("`gpu` is specified twice"), "{twice:?}");
        }
    }

    #[test]
    fn what_is_taken_is_there_no_more() {
        let mut gpus = named(&["a", "b", "c"]);
        assert_eq!(gpus.take(2), Some(named(&["a", "b"])));
        assert_eq!((gpus.take(2), gpus.amount()), (None, 1));
        let mut disks = GenericResource::Count(3);
        assert_eq!(
            (disks.take(4), disks.take(3), disks.amount()),
            (None, Some(GenericResource::Count(3)), 0)
        );
    }

    proptest! {
        #[test]
        fn no_list_is_more_than_refused(texts in prop::collection::vec("[a-z]{0,2}=?[ -~]{0,4}", 0..6)) {
            if let Ok(all) = parse_generic_resources(texts.iter().map(String::as_str)) {
                let given = texts.iter().filter(|text| text.contains('=')).count();
                prop_assert!(all.len() <= given);
                prop_assert!(all.keys().all(|kind| check_generic_name(kind).is_ok()));
            }
        }
    }
}
