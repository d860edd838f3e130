//! Ranges of versions: which other tags of its image a service goes on to.

use semver::{Prerelease, Version, VersionReq};
use serde::{Deserialize, Serialize};
use std::{fmt, str::FromStr};

/// How the word after the numbers begins in tags of pre-releases. Any other says what the image is made of, such as `-alpine`.
const PRE_RELEASES: [&str; 4] = ["alpha", "beta", "pre", "rc"];

/// A range of versions, such as `1.25.x`. One that this program can't read, as a newer one wrote it, has no tags.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct TagRange(String);

/// Says why a text is no range of versions.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("`{text}` is not a version range ({why}): use one such as 1.x, 1.25.x, ^1.2 or '>=1.2, <1.5'")]
pub struct TagRangeError {
    text: String,
    why: String,
}

impl TagRange {
    /// The newest tag of the range that is newer than the present one, if any is.
    ///
    /// Tags of versions have one to three numbers, maybe after a `v`, and then what makes them a pre-release, such as `-rc.1`. These
    /// count only if the range names one, as `^2.0.0-rc.1` does. What follows, such as `-alpine`, has to be the same as at present.
    pub fn newest<'a>(&self, present: &str, tags: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
        let range = parse(&self.0).ok()?;
        let (present, variant) = match read(present) {
            Some((version, variant)) => (Some(version), variant),
            // Such as stable-alpine.
            None => (None, present.find('-').map_or("", |at| &present[at..])),
        };
        let is_next = |(version, rest): &(Version, &str)| {
            let is_newer = present.as_ref().is_none_or(|present| version > present);
            is_newer && *rest == variant && range.matches(version)
        };
        let found = tags.into_iter().filter_map(|tag| {
            let (version, _) = read(tag).filter(is_next)?;
            // 1.26 and 1.26.0 are the same version: the longer name says more.
            Some((version, tag.len(), tag))
        });
        found.max().map(|(.., tag)| tag)
    }
}

/// A tag as a version, and what follows it.
fn read(tag: &str) -> Option<(Version, &str)> {
    let tag = tag.strip_prefix('v').unwrap_or(tag);
    let end = tag.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(tag.len());
    let (numbers, rest) = tag.split_at(end);
    let numbers = numbers.split('.').map(|number| number.parse().ok()).collect::<Option<Vec<u64>>>()?;
    let version = match numbers[..] {
        [major] => Version::new(major, 0, 0),
        [major, minor] => Version::new(major, minor, 0),
        [major, minor, patch] => Version::new(major, minor, patch),
        _ => return None,
    };
    let Some(words) = rest.strip_prefix('-') else { return rest.is_empty().then_some((version, rest)) };
    let (first, others) = words.split_at(words.find('-').unwrap_or(words.len()));
    let is_pre_release = PRE_RELEASES.iter().any(|pre| first.to_ascii_lowercase().starts_with(pre));
    match is_pre_release {
        true => Some((Version { pre: Prerelease::new(first).ok()?, ..version }, others)),
        false => Some((version, rest)),
    }
}

fn parse(text: &str) -> Result<VersionReq, semver::Error> {
    // 1.25 is 1.25.x wherever people write such ranges but for Rust's packages, which would go on to 1.26.
    let exact = |bound: &str| match bound.chars().all(|c| c.is_ascii_digit() || c == '.') {
        true => format!("={bound}"),
        false => bound.to_owned(),
    };
    text.split(',').map(|bound| exact(bound.trim())).collect::<Vec<_>>().join(",").parse()
}

impl FromStr for TagRange {
    type Err = TagRangeError;

    fn from_str(text: &str) -> Result<Self, TagRangeError> {
        match parse(text) {
            Ok(_) => Ok(Self(text.trim().to_owned())),
            Err(why) => Err(TagRangeError { text: text.to_owned(), why: why.to_string() }),
        }
    }
}

impl fmt::Display for TagRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TAGS: [&str; 19] = [
        "latest",
        "1",
        "1.25",
        "1.25.3",
        "1.25.10",
        "1.25.10-alpine",
        "1.26",
        "1.26.0",
        "1.27.0-rc.1",
        "1.27.0-rc.2",
        "1.28rc1",
        "v2.0.1",
        "2.0.1-alpine",
        "2.0.1-alpine-arm64",
        "8.0-rc2",
        "8.0-rc2-alpine",
        "20240101",
        "1.2.3.4",
        "3f2a",
    ];

    #[test]
    fn the_newest_tag_of_the_range_follows_the_present_one() {
        for (range, present, expected) in [
            ("1.x", "1.25.3", Some("1.26.0")),
            ("1.25.x", "1.25.3", Some("1.25.10")),
            ("1.25", "1.25.3", Some("1.25.10")),
            ("~1.25.1", "1.25.3", Some("1.25.10")),
            ("^1.2", "1.25.3", Some("1.26.0")),
            (">=1.2, <1.26", "1.25.3", Some("1.25.10")),
            ("2.x", "1.25.3", Some("v2.0.1")),
            ("*", "20230101", Some("20240101")),
            // Nothing says how new these are.
            ("1.x", "latest", Some("1.26.0")),
            ("1.x", "stable-alpine", Some("1.25.10-alpine")),
            // What the image is made of stays.
            ("1.x", "1.25.3-alpine", Some("1.25.10-alpine")),
            ("2.x", "1.25.3-alpine", Some("2.0.1-alpine")),
            ("1.x", "1.25.3-bookworm", None),
            // None goes back, nor from one name of a version to another.
            ("1.x", "1.26.0", None),
            ("1.x", "1.26", None),
            ("1.x", "2.0.1", None),
            ("1.25.x", "1.26.0", None),
            // Pre-releases have to be named, and end with the version itself.
            ("1.27.x", "1.26.0", None),
            ("^1.27.0-rc.1", "1.26.0", Some("1.27.0-rc.2")),
            ("^1.27.0-rc.1", "1.27.0-rc.2", None),
            ("1.x", "1.26.0-rc.1", Some("1.26.0")),
            ("^8.0.0-rc1", "8.0-rc1", Some("8.0-rc2")),
            ("^8.0.0-rc1", "8.0-rc1-alpine", Some("8.0-rc2-alpine")),
        ] {
            let range: TagRange = range.parse().unwrap();
            assert_eq!(range.newest(present, TAGS), expected, "{range} from {present}");
        }
    }

    #[test]
    fn what_is_no_range_is_refused_with_what_would_be_right() {
        for wrong in ["", "often", "v1", "1.x || 2.x", "1.x-alpine", ">=1.2 <1.5", "1.2,"] {
            let refused = wrong.parse::<TagRange>().unwrap_err().to_string();
            assert!(refused.contains("use one such as 1.x, 1.25.x"), "{wrong}: {refused}");
        }
    }
}
