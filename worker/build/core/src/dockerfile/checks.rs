//! Build checks: warnings with the rule names of BuildKit, and the `check` directive that configures them.

use super::parse_bool;
use crate::diagnostic::{Position, quote, suggest};
use std::collections::BTreeSet;

/// A build check. Its `Debug` form is its name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Rule {
    ConsistentInstructionCasing,
    DuplicateStageName,
    ExposeInvalidFormat,
    ExposeProtoCasing,
    FromAsCasing,
    FromPlatformFlagConstDisallowed,
    InvalidBaseImagePlatform,
    JSONArgsRecommended,
    LegacyKeyValueFormat,
    MaintainerDeprecated,
    MultipleInstructionsDisallowed,
    NoEmptyContinuation,
    RedundantTargetPlatform,
    ReservedStageName,
    SecretsUsedInArgOrEnv,
    StageNameCasing,
    UndefinedArgInFrom,
    UndefinedVar,
    WorkdirRelativePath,
}

/// A violation of a rule.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Warning {
    pub rule: Rule,
    pub position: Position,
    pub message: String,
}

/// The value of the `check` directive.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct CheckConfig {
    skipped: BTreeSet<String>,
    /// Whether a violation fails the build.
    pub is_error: bool,
}

impl CheckConfig {
    /// Parses `skip=RULE,...;error=true`. Unknown rules are accepted, because BuildKit has more of them.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let mut config = Self::default();
        for option in text.split(';').map(str::trim).filter(|option| !option.is_empty()) {
            let Some((key, value)) = option.split_once('=') else {
                return Err(format!(
                    "invalid check option {}: use `skip=RULE,...;error=true`",
                    quote(option)
                ));
            };
            match key.trim() {
                "skip" => config.skipped.extend(value.split(',').map(|rule| rule.trim().to_owned())),
                "error" => {
                    config.is_error = parse_bool(value.trim()).ok_or_else(|| {
                        format!("invalid check option {}: use true or false", quote(option))
                    })?;
                }
                // It enables experimental rules, of which there are none.
                "experimental" => {}
                key => {
                    let next = suggest(key, &["skip", "error", "experimental"]);
                    return Err(format!("unknown check option {}: {next}", quote(key)));
                }
            }
        }
        Ok(config)
    }

    pub(crate) fn skips(&self, rule: Rule) -> bool {
        self.skipped.contains("all") || self.skipped.contains(&format!("{rule:?}"))
    }
}

/// Checks whether a variable's name suggests that it holds credentials.
pub(crate) fn looks_secret(name: &str) -> bool {
    const SECRET: &[&str] = &[
        "apikey",
        "auth",
        "credential",
        "credentials",
        "key",
        "passwd",
        "password",
        "pword",
        "secret",
        "token",
    ];
    let name = name.to_ascii_lowercase();
    let has_any = |words: &[&str]| name.split('_').any(|part| words.contains(&part));
    has_any(SECRET) && !has_any(&["file", "public", "version"])
}
