//! Loads the AppArmor profile for containers, on nodes whose kernel has AppArmor enabled.

use std::{
    fs,
    io::{self, Write},
    path::Path,
    process::{Command, Stdio},
};
use worker_core::apparmor::{DEFAULT_PROFILE, Plan, Seen, plan, profile};

/// Whether AppArmor decides what programs may do, `Y` or `N`.
const ENABLED: &str = "/sys/module/apparmor/parameters/enabled";
const PROFILES: &str = "/sys/kernel/security/apparmor/profiles";
/// What this process itself runs under.
const OWN_LABEL: &str = "/proc/self/attr/current";
/// The policy ABI that the profile is written for. AppArmor 2 does not have it.
const ABI: &str = "/etc/apparmor.d/abi/3.0";
/// Where distributions have the program that loads profiles.
const PARSERS: [&str; 2] = ["/sbin/apparmor_parser", "/usr/sbin/apparmor_parser"];

/// Says why the profile can't be loaded.
#[derive(Debug, thiserror::Error)]
pub(crate) enum AppArmorError {
    #[error("cannot run `{0}` to load the AppArmor profile {DEFAULT_PROFILE}")]
    Parser(&'static str, #[source] io::Error),
    #[error(
        "`{parser}` cannot load the AppArmor profile {DEFAULT_PROFILE}: {said}; containers with \
         --security-opt apparmor=unconfined do not need it"
    )]
    Refused { parser: &'static str, said: String },
}

/// Whether the kernel runs AppArmor.
pub(crate) fn is_enabled() -> bool {
    enabled().starts_with('Y')
}

fn enabled() -> String {
    fs::read_to_string(ENABLED).unwrap_or_default()
}

fn parser() -> Option<&'static str> {
    PARSERS.into_iter().find(|path| Path::new(path).exists())
}

fn planned() -> Plan {
    let profiles = fs::read_to_string(PROFILES).unwrap_or_default();
    // Only a missing file disables confinement, not a failure to check for it.
    let has_securityfs = Path::new(PROFILES).try_exists().unwrap_or(true);
    plan(Seen { enabled: &enabled(), profiles: &profiles, has_parser: parser().is_some(), has_securityfs })
}

/// Loads or replaces the profile at startup, which also applies to running containers. Returns a remedy if AppArmor is enabled
/// but containers run without it.
pub(crate) fn load_at_start() -> Result<Option<&'static str>, AppArmorError> {
    match planned() {
        Plan::Load | Plan::Ready => load().map(|()| None),
        Plan::Unloadable(remedy) => Ok(Some(remedy)),
        Plan::Without => Ok(None),
    }
}

/// Names the profile for a container that asks for none, and loads it again if somebody unloaded it.
pub(crate) fn of_containers() -> Result<Option<String>, AppArmorError> {
    match planned() {
        Plan::Without | Plan::Unloadable(_) => return Ok(None),
        Plan::Load => load()?,
        Plan::Ready => {}
    }
    Ok(Some(DEFAULT_PROFILE.to_owned()))
}

fn load() -> Result<(), AppArmorError> {
    // Without one, whoever loaded the profile removed it meanwhile: it is still there.
    let Some(parser) = parser() else { return Ok(()) };
    let label = fs::read_to_string(OWN_LABEL).unwrap_or_default();
    parse(parser, &["--replace", "--skip-cache"], &profile(&label, Path::new(ABI).exists()))
}

/// Gives a profile to the program that loads them.
fn parse(parser: &'static str, options: &[&str], text: &str) -> Result<(), AppArmorError> {
    let failed = |error| AppArmorError::Parser(parser, error);
    let mut command = Command::new(parser);
    command.args(options).stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::piped());
    let mut child = command.spawn().map_err(failed)?;
    // It ends early if it has something to say against the text, which is told below.
    let _ = child.stdin.take().map(|mut stdin| stdin.write_all(text.as_bytes()));
    let output = child.wait_with_output().map_err(failed)?;
    match output.status.success() {
        true => Ok(()),
        false => {
            let said = String::from_utf8_lossy(&output.stderr);
            let said =
                said.lines().map(str::trim).filter(|line| !line.is_empty()).collect::<Vec<_>>().join("; ");
            Err(AppArmorError::Refused { parser, said })
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_profile_is_one_to_the_program_that_loads_it() {
        let Some(parser) = parser() else {
            test_skip::missing_tool("apparmor_parser");
            return;
        };
        for (label, has_abi) in [("unconfined", Path::new(ABI).exists()), ("/usr/bin/shoal (enforce)", false)]
        {
            parse(parser, &["--skip-kernel-load", "--skip-cache"], &profile(label, has_abi)).unwrap();
        }
        let wrong = profile("", false).replace("deny mount,", "deny mounts,");
        let refused = parse(parser, &["--skip-kernel-load", "--skip-cache"], &wrong).unwrap_err().to_string();
        assert!(refused.contains("syntax error"), "{refused}");
    }
}
