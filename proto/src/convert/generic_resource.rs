//! Generic resources.

use super::{
    bounds,
    error::{WireError, well_formed},
};
use crate::{
    model::{GenericResource, GenericResources, Problems, check_generic_name, field_path as field},
    wire::{
        self,
        generic_resource::{Amount, Names},
    },
};
use std::collections::{BTreeMap, HashMap};

pub(super) fn to_wire(all: &GenericResources) -> HashMap<String, wire::GenericResource> {
    let amount = |of: &GenericResource| match of {
        GenericResource::Count(count) => Amount::Count(*count),
        GenericResource::Named(names) => Amount::Names(Names { names: names.iter().cloned().collect() }),
    };
    all.iter().map(|(kind, of)| (kind.clone(), wire::GenericResource { amount: Some(amount(of)) })).collect()
}

/// Reads what a machine sent.
pub(super) fn from_wire(all: HashMap<String, wire::GenericResource>) -> Result<GenericResources, WireError> {
    let mut read = GenericResources::new();
    for (kind, of) in all {
        well_formed("generic", check_generic_name(&kind))?;
        let of = match of.amount {
            None => return Err(WireError::Missing { field: "generic.amount" }),
            Some(Amount::Count(count)) => GenericResource::Count(count),
            Some(Amount::Names(Names { names })) => {
                for name in &names {
                    well_formed("generic.names", check_generic_name(name))?;
                }
                GenericResource::Named(names.into_iter().collect())
            }
        };
        read.insert(kind, of);
    }
    Ok(read)
}

impl From<&GenericResources> for wire::GenericResources {
    fn from(all: &GenericResources) -> Self {
        Self { kinds: to_wire(all) }
    }
}

impl TryFrom<wire::GenericResources> for GenericResources {
    type Error = WireError;

    fn try_from(all: wire::GenericResources) -> Result<Self, WireError> {
        from_wire(all.kinds)
    }
}

/// Reads what a service asks for; zero asks for nothing.
pub(super) fn wanted(all: HashMap<String, u64>, problems: &mut Problems) -> BTreeMap<String, u64> {
    bounds::count(field::GENERIC_RESOURCE, all.len(), problems);
    let kinds: BTreeMap<String, u64> = all.into_iter().filter(|(_, wanted)| *wanted > 0).collect();
    for kind in kinds.keys() {
        if let Err(error) = check_generic_name(kind) {
            problems.add(field::GENERIC_RESOURCE, error.to_string());
        }
    }
    kinds
}
