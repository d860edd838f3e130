//! Parses and formats sizes in bytes.

const BINARY_UNITS: [&str; 6] = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];
const DECIMAL_UNITS: [&str; 6] = ["B", "kB", "MB", "GB", "TB", "PB"];

/// A string that is not a size.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("`{0}` is not a size: expected a number with b, k, m, g or t, such as 64m or 1.5g")]
pub struct SizeError(String);

/// Parses a size such as `64m` or `1.5 GiB`. Units are powers of 1024, in either case, with or without `b` or `ib`.
pub fn parse(text: &str) -> Result<u64, SizeError> {
    let (number, unit) = split_number(text);
    multiply(number, unit.strip_prefix(' ').unwrap_or(unit))
        .filter(|_| !number.starts_with('.') && !number.ends_with('.'))
        .ok_or_else(|| SizeError(text.chars().take(40).collect()))
}

/// Parses a size in a Dockerfile. Unlike [`parse`], it accepts `.5g`, `1.g` and any white space before the unit.
pub fn parse_lenient(text: &str) -> Option<u64> {
    let (number, unit) = split_number(text);
    multiply(number, unit.trim_start())
}

fn split_number(text: &str) -> (&str, &str) {
    text.split_at(text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len()))
}

fn multiply(number: &str, unit: &str) -> Option<u64> {
    let unit = unit.to_ascii_lowercase();
    let prefix = unit.strip_suffix("ib").or_else(|| unit.strip_suffix('b')).unwrap_or(&unit);
    let power = ["", "k", "m", "g", "t", "p"].iter().position(|known| *known == prefix)?;
    let factor = 1u64 << (10 * power);
    if !number.contains('.') {
        return number.parse::<u64>().ok()?.checked_mul(factor);
    }
    let bytes = number.parse::<f64>().ok()? * factor as f64;
    (bytes < u64::MAX as f64).then_some(bytes as u64)
}

/// Formats a size for a message or a page: `1.5 GiB`. It rounds down, so that too little free space never looks sufficient.
pub fn format(bytes: u64) -> String {
    let (size, unit) = scale(bytes, 1024, BINARY_UNITS);
    format!("{} {unit}", (size * 10.0).floor() / 10.0)
}

/// Formats a size as Docker formats memory: `7.655GiB`.
pub fn docker_binary(bytes: u64) -> String {
    let (size, unit) = scale(bytes, 1024, BINARY_UNITS);
    significant(size, 4) + unit
}

/// Formats a size as Docker formats images: `142MB`.
pub fn docker_decimal(bytes: u64) -> String {
    let (size, unit) = scale(bytes, 1000, DECIMAL_UNITS);
    significant(size, 3) + unit
}

/// Converts to the largest unit that does not exceed the size.
fn scale(bytes: u64, base: u64, units: [&'static str; 6]) -> (f64, &'static str) {
    let power = (bytes.max(1).ilog(base) as usize).min(units.len() - 1);
    ((0..power).fold(bytes as f64, |size, _| size / base as f64), units[power])
}

/// Rounds to significant digits, without trailing zeros.
fn significant(number: f64, digits: usize) -> String {
    let before_point = format!("{:.0}", number.trunc()).len();
    let text = format!("{number:.*}", digits.saturating_sub(before_point));
    if text.contains('.') { text.trim_end_matches('0').trim_end_matches('.').to_owned() } else { text }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn sizes_are_read_as_docker_reads_them() {
        for (text, bytes) in [
            ("0", 0),
            ("32", 32),
            ("64m", 64 << 20),
            ("64MiB", 64 << 20),
            ("64 mb", 64 << 20),
            ("1.5g", 3 << 29),
            ("2K", 2048),
            ("10b", 10),
        ] {
            assert_eq!(parse(text), Ok(bytes), "{text}");
        }
    }

    #[test]
    fn a_malformed_size_says_what_would_be_right() {
        for bad in ["", "m", "64x", "-1", "1.", ".5g", "1.2.3m", "64  m", "99999999999999t", "1e3"] {
            assert!(parse(bad).is_err(), "{bad}");
        }
        assert!(parse("64x").unwrap_err().to_string().contains("64m"));
    }

    #[test]
    fn a_dockerfile_may_omit_a_zero_and_add_white_space() {
        assert_eq!([".5k", "1.k", "2 \tk"].map(parse_lenient), [512, 1024, 2048].map(Some));
        assert_eq!(["", ".", "1.2.3", "1x"].map(parse_lenient), [None; 4]);
    }

    #[test]
    fn a_size_in_a_message_is_rounded_down() {
        assert_eq!(
            [0, 512, 1536, 4 << 20, (1 << 30) - 1, (12 << 30) / 10 + 1].map(format),
            ["0 B", "512 B", "1.5 KiB", "4 MiB", "1023.9 MiB", "1.2 GiB"]
        );
    }

    proptest! {
        #![proptest_config(crate::testing::seeded())]

        #[test]
        fn a_formatted_size_parses_to_at_most_a_tenth_less(bits: u64, shift in 16..64u32) {
            let bytes = bits >> shift;
            prop_assert!((bytes - bytes / 10..=bytes).contains(&parse(&format(bytes)).unwrap()));
        }

        #[test]
        fn any_size_is_survived_and_means_the_same_in_a_dockerfile(text in r"[0-9.]{0,22} {0,2}[kMpé]?i?b?|\PC{0,9}") {
            let lenient = parse_lenient(&text);
            prop_assert!(parse(&text).ok().is_none_or(|bytes| lenient == Some(bytes)));
        }
    }
}
