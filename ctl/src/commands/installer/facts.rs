//! The state of the remote host, as the `probe` step prints it.

use super::source::Format;

/// Facts about a host.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Facts {
    /// The output of `uname -sm`.
    pub platform: String,
    /// Whether systemd is the init system.
    pub has_systemd: bool,
    /// Whether `/etc/systemd/system/shoal.service` exists.
    pub has_local_unit: bool,
    /// The version line of `/usr/local/bin/shoal`, if that exists.
    pub local: Option<String>,
    /// The version line of `/usr/bin/shoal`, if that exists.
    pub packaged: Option<String>,
    /// `shoal VERSION` with the version of the installed package, which includes the commit time.
    pub package: Option<String>,
    /// Whether rpm, not dpkg, has installed it.
    pub is_rpm: bool,
    /// Whether the daemon runs a binary that has been replaced.
    pub is_stale: bool,
    /// The version before an upgrade that is not final, as [`Facts::version`] returned it.
    pub held_from: Option<String>,
    /// Whether the configuration file sets `advertise-addr`.
    pub has_advertise_addr: bool,
    /// The daemon's cluster state, such as `active`, if it responds.
    pub state: Option<String>,
    /// The node ID, if the host is in a cluster.
    pub node: Option<String>,
}

impl Facts {
    /// Parses `KEY=VALUE` lines. Other lines are the stderr of the probed commands.
    pub fn parse(output: &str) -> Self {
        let values = |key: &'static str| output.lines().filter_map(move |line| line.strip_prefix(key));
        let value = |key| values(key).find(|value| !value.is_empty()).map(str::to_owned);
        let exists = |key| values(key).next().is_some();
        let version = |key| exists(key).then(|| value(key).unwrap_or_else(|| "unknown version".into()));
        Self {
            platform: value("platform=").unwrap_or_default(),
            has_systemd: exists("systemd="),
            has_local_unit: exists("local_unit="),
            local: version("local="),
            packaged: version("packaged="),
            package: value("package="),
            is_rpm: exists("rpm="),
            is_stale: exists("stale="),
            held_from: version("held_from="),
            has_advertise_addr: value("advertise_addr=").is_some(),
            state: value("state="),
            node: value("node="),
        }
    }

    /// Returns the installed version, in the form that compares with a build of this format.
    pub fn version(&self, format: Format) -> Option<&str> {
        let package = self.package.as_ref().filter(|_| format.is_package());
        package.or(self.packaged.as_ref()).or(self.local.as_ref()).map(String::as_str)
    }

    /// Returns the format that replaces the present installation.
    pub fn format(&self) -> Format {
        match (&self.packaged, self.is_rpm) {
            (None, _) => Format::Tar,
            (Some(_), true) => Format::Rpm,
            (Some(_), false) => Format::Deb,
        }
    }

    /// Returns whether the daemon responds, and runs the installed binary.
    pub fn runs_installed_binary(&self) -> bool {
        self.state.is_some() && !self.is_stale
    }
}

#[cfg(test)]
mod tests {
    use super::Facts;
    use proptest::{prelude::*, test_runner::RngSeed};

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn facts_are_found_among_other_output(noise in "(sh: \\PC*\n){0,3}", node in "[a-z0-9]{25}") {
            let parsed = Facts::parse(&format!("{noise}local=\nnode=\n{noise}node={node}\n"));
            let local = Some("unknown version".to_owned());
            prop_assert_eq!(parsed, Facts { local, node: Some(node), ..Facts::default() });
        }
    }
}
