//! The value of `--alert-threshold`, such as `disk=80,errors=10`.

use proto::wire::AlertThresholds;

/// An invalid entry.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum ThresholdError {
    /// The key is unknown.
    #[error("`{0}` is not a threshold: use disk, memory, cpu or errors, as in disk=80")]
    Key(String),
    /// The key's value is missing or out of range.
    #[error("{0} needs a whole percentage from 1 to 100, as in {0}=80; 100 disables the check")]
    Percentage(String),
    /// The key occurs twice.
    #[error("{0} is set twice")]
    Repeated(String),
}

/// Parses the thresholds to change. The others are zero.
pub fn parse(text: &str) -> Result<AlertThresholds, ThresholdError> {
    let mut thresholds = AlertThresholds::default();
    for entry in text.split(',').map(str::trim) {
        let (key, value) = entry.split_once('=').unwrap_or((entry, ""));
        let field = match key {
            "disk" => &mut thresholds.disk,
            "memory" => &mut thresholds.memory,
            "cpu" => &mut thresholds.cpu,
            "errors" => &mut thresholds.errors,
            _ => return Err(ThresholdError::Key(key.to_owned())),
        };
        match value.strip_suffix('%').unwrap_or(value).parse::<u32>() {
            _ if *field != 0 => return Err(ThresholdError::Repeated(key.to_owned())),
            Ok(percentage @ 1..=100) => *field = percentage,
            _ => return Err(ThresholdError::Percentage(key.to_owned())),
        }
    }
    Ok(thresholds)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::{prelude::*, test_runner::RngSeed};

    #[test]
    fn invalid_entries_are_named() {
        assert_eq!(parse("swap=1"), Err(ThresholdError::Key("swap".into())));
        assert_eq!(parse("cpu=1,cpu=2"), Err(ThresholdError::Repeated("cpu".into())));
        for text in ["disk", "disk=0", "disk=101", "disk=0.8"] {
            assert_eq!(parse(text), Err(ThresholdError::Percentage("disk".into())));
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..Default::default() })]

        #[test]
        fn only_the_given_thresholds_are_set(disk in 1..=100u32, errors in 1..=100u32) {
            let parsed = parse(&format!("errors={errors}%, disk={disk}"));
            prop_assert_eq!(parsed, Ok(AlertThresholds { disk, memory: 0, cpu: 0, errors }));
        }
    }
}
