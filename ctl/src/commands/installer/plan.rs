//! Rules that decide whether a build is installed on a host.

use super::{error::InstallError, facts::Facts, source::Format};

/// Rejects a build for another platform. `arch` is the name that Rust, dpkg or rpm uses.
pub fn check_platform(facts: &Facts, arch: &str) -> Result<(), InstallError> {
    let machine = match arch {
        "amd64" => "x86_64",
        "arm64" => "aarch64",
        other => other,
    };
    let build = format!("Linux {machine}");
    if facts.platform == build {
        Ok(())
    } else {
        Err(InstallError::Platform { host: facts.platform.clone(), build })
    }
}

/// Decides whether to install a build. `offered` is a binary's version line, or `shoal VERSION` for a package.
pub fn needs_install(
    facts: &Facts,
    format: Format,
    offered: &str,
    force: bool,
) -> Result<bool, InstallError> {
    let is_package = format.is_package();
    let uses_package = is_package || facts.packaged.is_some();
    // Next to a package, a unit in /etc alone is the administrator's override.
    if uses_package && facts.local.is_some() {
        return Err(InstallError::Shadowed);
    }
    let Some(installed) = facts.version(format) else { return Ok(true) };
    if installed == offered && !force {
        Ok(!uses_package && !facts.has_local_unit)
    } else if uses_package && !is_package {
        Err(InstallError::Packaged(installed.to_owned()))
    } else if force || is_upgrade(installed, offered) {
        Ok(true)
    } else {
        Err(InstallError::NotNewer { installed: installed.to_owned(), offered: offered.to_owned() })
    }
}

/// Returns whether a build lies between the one before an upgrade that is not final, and the installed one.
pub fn is_rollback(facts: &Facts, format: Format, offered: &str) -> bool {
    let is_reversible = |before: &str| before == offered || is_upgrade(before, offered);
    facts.version(format) != Some(offered) && facts.held_from.as_deref().is_some_and(is_reversible)
}

/// Returns whether `offered` is a higher version.
pub fn is_upgrade(installed: &str, offered: &str) -> bool {
    rank(installed).zip(rank(offered)).is_some_and(|(installed, offered)| installed < offered)
}

/// Returns the sort key of `shoal VERSION [(COMMIT)]` or `shoal VERSION.COMMIT_TIME.gCOMMIT`. Commits have no order, but a
/// binary that names none predates those that do.
fn rank(line: &str) -> Option<(Vec<u64>, bool)> {
    let mut words = line.strip_prefix("shoal ")?.split(' ');
    let version = words.next()?.split(".g").next()?;
    let numbers = version.split('.').map(|number| number.parse().ok()).collect::<Option<_>>()?;
    Some((numbers, words.next().is_some()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::{prelude::*, test_runner::RngSeed};

    const OFFERED: &str = "shoal 0.2.0 (abc)";

    fn decide(probe: &str, format: Format, force: bool) -> Result<bool, InstallError> {
        needs_install(&Facts::parse(probe), format, OFFERED, force)
    }

    #[test]
    fn the_same_build_is_installed_again_only_if_forced_or_without_its_unit() {
        let complete = format!("local={OFFERED}\nlocal_unit=yes");
        assert!(!decide(&complete, Format::Binary, false).unwrap());
        assert!(decide(&complete, Format::Binary, true).unwrap());
        assert!(decide(&format!("local={OFFERED}"), Format::Binary, false).unwrap());
        for format in [Format::Binary, Format::Deb] {
            assert!(decide("", format, false).unwrap());
            assert!(!decide(&format!("packaged={OFFERED}"), format, false).unwrap());
        }
    }

    #[test]
    fn a_possible_downgrade_needs_force() {
        for probe in ["local=shoal 0.10.0 (abc)", "local=shoal 0.2.0 (def)", "local="] {
            assert!(
                matches!(decide(probe, Format::Binary, false), Err(InstallError::NotNewer { .. })),
                "{probe}"
            );
            assert!(decide(probe, Format::Binary, true).unwrap());
        }
        assert!(decide("local=shoal 0.2.0", Format::Binary, false).unwrap());
    }

    #[test]
    fn packages_compare_by_commit_time() {
        let facts = Facts::parse("packaged=shoal 0.1.0 (bb)\npackage=shoal 0.1.0.20.gbb");
        let decisions = ["shoal 0.1.0.19.gcc", "shoal 0.1.0.20.gbb", "shoal 0.1.0.21.gaa"]
            .map(|offered| needs_install(&facts, Format::Deb, offered, false).ok());
        assert_eq!(decisions, [None, Some(false), Some(true)]);
    }

    #[test]
    fn an_upgrade_can_be_rolled_back_until_it_is_final_and_no_further_than_its_start() {
        let installed = "packaged=shoal 0.3.0 (cc)\npackage=shoal 0.3.0.30.gcc";
        let held = Facts::parse(&format!("{installed}\nheld_from=shoal 0.1.0.20.gbb"));
        let offers = ["shoal 0.1.0.19.gaa", "shoal 0.1.0.20.gbb", "shoal 0.2.0.25.gdd", "shoal 0.3.0.30.gcc"];
        assert_eq!(
            offers.map(|offered| is_rollback(&held, Format::Deb, offered)),
            [false, true, true, false]
        );
        assert!(!is_rollback(&Facts::parse(installed), Format::Deb, offers[1]));
    }

    #[test]
    fn a_package_is_never_shadowed() {
        assert!(matches!(
            decide("packaged=shoal 0.1.0", Format::Binary, true),
            Err(InstallError::Packaged(_))
        ));
        assert!(matches!(decide("local=shoal 0.1.0", Format::Rpm, true), Err(InstallError::Shadowed)));
    }

    #[test]
    fn another_architecture_is_rejected() {
        let facts = Facts::parse("platform=Linux aarch64");
        let fits = ["arm64", "aarch64", "amd64"].map(|arch| check_platform(&facts, arch).is_ok());
        assert_eq!(fits, [true, true, false]);
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn versions_compare_by_number(old in [0..12u8, 0..12, 0..12], new in [0..12u8, 0..12, 0..12], text in "\\PC*") {
            let line = |[major, minor, patch]: [u8; 3]| format!("shoal {major}.{minor}.{patch} ({text})");
            prop_assert_eq!(is_upgrade(&line(old), &line(new)), old < new);
            prop_assert!(!is_upgrade(&text, &line(new)));
        }
    }
}
