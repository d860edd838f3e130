//! Limits on what a node says of itself: all managers keep it, and people read it.

use crate::model::{DiskCondition, GenericResource, NodeDescription};

/// The longest name, as in DNS.
const NAME_BYTES_MAX: usize = 255;
/// The longest list of words, such as labels, all of them together.
const WORDS_BYTES_MAX: usize = 64 << 10;
/// The longest word on a disk.
const DISK_BYTES_MAX: usize = 4 << 10;
/// The most addresses, and the most subnets: some hosts have thousands.
const ADDRESSES_MAX: usize = 10_000;

/// Says what of a node's description can't be kept.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DescriptionError {
    /// There is too much of it.
    #[error(
        "node description is too large: its {what} {} {found} {unit}, and the limit is {max}",
        verb(what)
    )]
    TooLong {
        /// Which part.
        what: &'static str,
        /// How much there is.
        found: usize,
        /// Of what.
        unit: &'static str,
        /// How much there may be.
        max: usize,
    },
    /// It would do something to the terminals of those who read it.
    #[error("invalid node description: its {0} has control characters")]
    Control(&'static str),
}

fn verb(what: &str) -> &'static str {
    if what.ends_with('s') { "have" } else { "has" }
}

/// Refuses a description that is too long to be kept, naming what of it is.
pub fn check_description(said: &NodeDescription) -> Result<(), DescriptionError> {
    let names = [
        ("hostname", &said.hostname),
        ("OS type", &said.os),
        ("architecture", &said.arch),
        ("version", &said.version),
    ];
    for (what, name) in names {
        bytes(what, name.len(), NAME_BYTES_MAX)?;
        if name.contains(char::is_control) {
            return Err(DescriptionError::Control(what));
        }
    }
    let labels = said.engine_labels.iter().map(|(name, value)| name.len() + value.len()).sum();
    let generic = said.generic.iter().map(|(kind, of)| match of {
        GenericResource::Count(_) => kind.len(),
        GenericResource::Named(names) => kind.len() + names.iter().map(String::len).sum::<usize>(),
    });
    bytes("engine labels", labels, WORDS_BYTES_MAX)?;
    bytes("generic resources", generic.sum(), WORDS_BYTES_MAX)?;
    bytes("runtimes", said.runtimes.iter().map(String::len).sum(), WORDS_BYTES_MAX)?;
    bytes("volume plugins", said.volume_plugins.iter().map(String::len).sum(), WORDS_BYTES_MAX)?;
    for (what, found) in [
        ("addresses", said.addresses.len()),
        ("local subnets", said.local_subnets.len()),
        ("container subnets", said.container_subnets.len()),
    ] {
        at_most(what, found, "entries", ADDRESSES_MAX)?;
    }
    check_disk(&said.disk)
}

/// Refuses a word on disks that is too long to be kept.
fn check_disk(disk: &DiskCondition) -> Result<(), DescriptionError> {
    let images = disk.reclaimed.as_ref().map_or("", |reclaimed| &reclaimed.images);
    for (what, text) in
        [("resource pressure message", disk.pressure.as_str()), ("list of removed images", images)]
    {
        bytes(what, text.len(), DISK_BYTES_MAX)?;
        if text.contains(char::is_control) {
            return Err(DescriptionError::Control(what));
        }
    }
    Ok(())
}

fn bytes(what: &'static str, found: usize, max: usize) -> Result<(), DescriptionError> {
    at_most(what, found, "bytes", max)
}

fn at_most(what: &'static str, found: usize, unit: &'static str, max: usize) -> Result<(), DescriptionError> {
    match found > max {
        true => Err(DescriptionError::TooLong { what, found, unit, max }),
        false => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_too_long_is_named() {
        let refused = |edit: &dyn Fn(&mut NodeDescription)| {
            let mut said = NodeDescription::default();
            edit(&mut said);
            check_description(&said).unwrap_err().to_string()
        };
        assert_eq!(
            refused(&|said| said.hostname = "x".repeat(256)),
            "node description is too large: its hostname has 256 bytes, and the limit is 255"
        );
        assert_eq!(
            refused(&|said| drop(said.engine_labels.insert("a".into(), "x".repeat(70_000)))),
            "node description is too large: its engine labels have 70001 bytes, and the limit is 65536"
        );
        assert!(refused(&|said| said.hostname = "a\u{1b}[2J".into()).contains("control characters"));
        let gpus = (0..10_000).map(|number| format!("gpu-{number}")).collect();
        let gpus = GenericResource::Named(gpus);
        assert!(
            refused(&|said| drop(said.generic.insert("gpu".into(), gpus.clone())))
                .contains("generic resources")
        );
        assert_eq!(check_description(&NodeDescription::default()), Ok(()));
    }
}
