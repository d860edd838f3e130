//! Reports tests, and parts of tests, that cannot run on this host.
//!
//! The test runner counts a test that returns early as passed, and hides its output. So each skip is appended to the file
//! that `SHOAL_SKIPS` names, which `deploy/check` prints below its table of steps.

use std::{env, fs::File, io::Write, path::PathBuf};

/// Reports that a tool which `deploy/check` installs is missing.
///
/// # Panics
///
/// In CI, which is any run with a non-empty `CI` variable.
pub fn missing_tool(tool: &str) {
    Run::current().missing_tool(tool);
}

/// Reports a limit of the host that no installation removes, such as a missing kernel feature. Does not fail in CI.
pub fn unsupported_host(reason: &str) {
    Run::current().record(reason);
}

struct Run {
    test: String,
    is_ci: bool,
    skips: Option<PathBuf>,
}

impl Run {
    fn current() -> Self {
        let thread = || std::thread::current().name().unwrap_or("unnamed test").to_owned();
        Self {
            test: env::var("NEXTEST_TEST_NAME").unwrap_or_else(|_| thread()),
            is_ci: env::var_os("CI").is_some_and(|value| !value.is_empty()),
            skips: env::var_os("SHOAL_SKIPS").map(PathBuf::from),
        }
    }

    fn missing_tool(&self, tool: &str) {
        assert!(
            !self.is_ci,
            "{tool} is missing: deploy/check must install it in the tier that runs this test"
        );
        self.record(&format!("{tool} is missing"));
    }

    fn record(&self, reason: &str) {
        // A single write, so that the lines of concurrent tests do not mix.
        let line = format!("{}: {reason}\n", self.test);
        let written = match &self.skips {
            Some(path) => {
                File::options().append(true).open(path).and_then(|mut file| file.write_all(line.as_bytes()))
            }
            // Unlike `eprint!`, this is not captured by `cargo test`.
            None => write!(std::io::stderr(), "skipped {line}"),
        };
        written.expect("SHOAL_SKIPS is unset or names a writable file");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn skips_are_appended_with_the_name_of_their_test() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let run = |test: &str, is_ci| Run { test: test.into(), is_ci, skips: Some(file.path().into()) };
        run("first", false).missing_tool("zsh");
        run("second", true).record("the kernel has no VLANs");
        let listed = std::fs::read_to_string(file.path()).unwrap();
        assert_eq!(listed, "first: zsh is missing\nsecond: the kernel has no VLANs\n");
    }

    #[test]
    #[should_panic(expected = "zsh is missing")]
    fn a_missing_tool_fails_in_ci() {
        Run { test: "first".into(), is_ci: true, skips: None }.missing_tool("zsh");
    }
}
