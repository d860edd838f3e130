//! The directory of a release: selects a node's package from `SHA256SUMS`, and verifies it.

use super::UpgradeError;
use crate::commands::installer::Format;
use proto::content_digest::{Algorithm, ContentDigest};
use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
};

/// The files of a release.
pub struct Packages {
    dir: PathBuf,
    sums: String,
    verified: BTreeSet<PathBuf>,
}

impl Packages {
    /// Reads the list of files.
    pub fn open(dir: &Path) -> Result<Self, UpgradeError> {
        let path = dir.join("SHA256SUMS");
        let sums = compose::text::read(&path).map_err(|error| UpgradeError::Read(path, error))?;
        Ok(Self { dir: dir.to_owned(), sums, verified: BTreeSet::new() })
    }

    /// Returns the verified package for a host whose `uname -sm` is `platform`, if the release has one.
    pub fn find(&mut self, format: Format, platform: &str) -> Result<Option<PathBuf>, UpgradeError> {
        let Some((digest, name)) = select(&self.sums, format, platform) else { return Ok(None) };
        let path = self.dir.join(name);
        if self.verified.insert(path.clone()) {
            let content = fs::read(&path).map_err(|error| UpgradeError::Read(path.clone(), error))?;
            let actual = ContentDigest::of(Algorithm::Sha256, &content);
            if !actual.as_str().eq_ignore_ascii_case(&format!("sha256:{digest}")) {
                return Err(UpgradeError::Digest(path));
            }
        }
        Ok(Some(path))
    }
}

/// Returns the digest and the name of the highest version that fits, by the rules of `install.sh`.
fn select<'a>(sums: &'a str, format: Format, platform: &str) -> Option<(&'a str, &'a str)> {
    let machine = platform.strip_prefix("Linux ")?;
    let arch = match machine {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        _ => return None,
    };
    let (prefix, suffix) = match format {
        Format::Deb => ("shoal_", format!("_{arch}.deb")),
        Format::Rpm => ("shoal-", format!("-1.{machine}.rpm")),
        Format::Tar | Format::Binary => ("shoal-", format!("-linux-{arch}.tar.gz")),
    };
    let candidates = sums.lines().filter_map(|line| {
        let (digest, name) = line.trim().split_once(char::is_whitespace)?;
        let name = name.trim_start().trim_start_matches('*');
        let version = name.strip_prefix(prefix)?.strip_suffix(&suffix)?;
        let is_version = version.starts_with(|c: char| c.is_ascii_digit())
            && version.chars().all(|c| c.is_ascii_alphanumeric() || c == '.');
        let numbers: Vec<u64> = version.split('.').map_while(|part| part.parse().ok()).collect();
        is_version.then_some((numbers, (digest, name)))
    });
    candidates.max().map(|(_, found)| found)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::{prelude::*, test_runner::RngSeed};

    const SUMS: &str = "1  shoal_0.9.0_amd64.deb\r\n2 *shoal_0.10.0.7.gabc_amd64.deb\n3  shoal-docker_1.0_amd64.deb\n\
                        4  shoal-docker-1.0-1.aarch64.rpm\n5  shoal-0.3.0-1.aarch64.rpm\n6  shoal-0.3.0-linux-arm64.tar.gz\n";

    #[test]
    fn the_highest_version_of_the_hosts_format_and_architecture_is_selected() {
        let digests =
            |platform| [Format::Deb, Format::Rpm, Format::Tar].map(|it| Some(select(SUMS, it, platform)?.0));
        assert_eq!(digests("Linux x86_64"), [Some("2"), None, None]);
        assert_eq!(digests("Linux aarch64"), [None, Some("5"), Some("6")]);
        assert_eq!(digests("Linux riscv64"), [None; 3]);
    }

    #[test]
    fn a_corrupt_package_is_rejected() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("SHA256SUMS"), SUMS).unwrap();
        fs::write(dir.path().join("shoal-0.3.0-1.aarch64.rpm"), "").unwrap();
        let found = Packages::open(dir.path()).unwrap().find(Format::Rpm, "Linux aarch64");
        assert!(matches!(found, Err(UpgradeError::Digest(_))), "{found:?}");
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn a_selected_name_never_leaves_the_directory(noise in "\\PC*", version in "[0-9][0-9a-z./]{0,8}") {
            let sums = format!("{noise}\n0  shoal_{version}_amd64.deb");
            let selected = select(&sums, Format::Deb, "Linux x86_64");
            prop_assert_eq!(selected.is_some(), !version.contains('/'));
        }
    }
}
