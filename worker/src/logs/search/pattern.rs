//! The regular expression of `--grep`.

use regex::bytes::Regex;

/// A regular expression for the text of lines.
pub(super) struct Pattern {
    regex: Regex,
    /// Whether each match in a text is also one in its JSON form, so that whole blocks can be searched without parsing.
    survives_escaping: bool,
}

impl Pattern {
    pub(super) fn new(pattern: &str) -> Result<Self, regex::Error> {
        Ok(Self { regex: Regex::new(pattern)?, survives_escaping: survives_escaping(pattern) })
    }

    /// Returns a position in the first line of a block, from `at` on, that may match.
    pub(super) fn candidate(&self, block: &[u8], at: usize) -> Option<usize> {
        if self.survives_escaping {
            self.regex.find_at(block, at).map(|found| found.start())
        } else {
            Some(at)
        }
    }

    /// Returns whether a text matches, without its line ending.
    pub(super) fn matches(&self, text: &[u8]) -> bool {
        let text = text.strip_suffix(b"\n").unwrap_or(text);
        self.regex.is_match(text.strip_suffix(b"\r").unwrap_or(text))
    }
}

/// Accepts only syntax that has no anchors, and matches a quote, backslash or control character only within `.*` or `.+`.
fn survives_escaping(pattern: &str) -> bool {
    let mut chars = pattern.strip_prefix("(?i)").unwrap_or(pattern).chars().peekable();
    while let Some(next) = chars.next() {
        let is_safe = match next {
            '\\' => chars.next().is_some_and(|escaped| "dw.+*?()|[]{}^$#&-~/".contains(escaped)),
            '.' => chars.next().is_some_and(|repetition| "*+".contains(repetition)),
            '(' => chars.peek() != Some(&'?'),
            '"' | '[' | '^' | '$' => false,
            other => !other.is_control(),
        };
        if !is_safe {
            return false;
        }
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log_archive::testing::line;
    use proptest::{prelude::*, test_runner::RngSeed};

    #[test]
    fn common_patterns_skip_blocks_without_parsing_them() {
        for pattern in ["timeout", "(?i)error|panic", r"GET /a\.png.* 5\d{2}"] {
            assert_eq!(
                Pattern::new(pattern).unwrap().candidate(line(1, "ok").as_bytes(), 0),
                None,
                "{pattern}"
            );
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn a_matching_line_is_a_candidate(
            pattern in r#"(x|x|"|\.|\.\+|\^|\$|\\\\|\\s|\\b|\[\^x\]|\|){1,3}"#,
            texts in proptest::collection::vec(r#"[x"\\\t]{0,4}"#, 30),
        ) {
            let pattern = Pattern::new(&pattern).unwrap();
            for text in texts.iter().filter(|text| pattern.matches(text.as_bytes())) {
                prop_assert!(pattern.candidate(line(1, text).as_bytes(), 0).is_some());
            }
        }
    }
}
