//! Disruption budgets.

use crate::{
    model::{MinAvailable, Problems, field_path as field},
    wire::{self, min_available::Amount},
};

impl From<MinAvailable> for wire::MinAvailable {
    fn from(min: MinAvailable) -> Self {
        wire::MinAvailable {
            amount: Some(match min {
                MinAvailable::Count(count) => Amount::Count(count),
                MinAvailable::Percent(percent) => Amount::Percent(percent.into()),
            }),
        }
    }
}

/// Reads a budget; zero asks for nothing, as if it were not given.
pub(super) fn min_available(
    wire: Option<wire::MinAvailable>,
    problems: &mut Problems,
) -> Option<MinAvailable> {
    let min = match wire?.amount? {
        Amount::Count(count) => MinAvailable::Count(count),
        Amount::Percent(percent) => match u8::try_from(percent) {
            Ok(percent @ 0..=100) => MinAvailable::Percent(percent),
            Ok(_) | Err(_) => {
                problems
                    .add(field::MIN_AVAILABLE, format!("{percent}% is out of range: must be at most 100%"));
                return None;
            }
        },
    };
    Some(min).filter(|min| !min.is_zero())
}
