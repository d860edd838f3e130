//! What `network create` reads: options of drivers, subnets and addresses.

use super::number::{self, NumberError};
use ipnet::IpNet;
use proto::wire::NetworkSpec;
use std::net::IpAddr;

/// An invalid `--scope`.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ScopeError {
    /// The driver has no local networks.
    #[error("`{0}` networks span all nodes: omit --scope, or use the bridge driver for a node-local network")]
    Spans(String),
    /// No such scope.
    #[error("invalid scope `{0}`: expected swarm or local")]
    Unknown(String),
}

/// Says why an option of the driver can't be used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum OptionError {
    /// A size that is none.
    #[error("mtu: {0}")]
    Mtu(NumberError),
    /// No such option.
    #[error(
        "unknown driver option `{0}`: expected mtu=BYTES, encrypted, or for macvlan parent=LINK and macvlan_mode=MODE"
    )]
    Unknown(String),
}

/// Says why a text is no address.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AddressError {
    /// Not a range.
    #[error("invalid subnet `{0}`: expected ADDRESS/PREFIX, such as 10.0.9.0/24")]
    Subnet(String),
    /// Not a single one.
    #[error("invalid address `{0}`: expected an IP address such as 10.0.9.1 or fd00:9::1")]
    Address(String),
}

/// Checks the value of `--scope` for networks of a driver.
pub fn check_scope(text: &str, driver: &str) -> Result<(), ScopeError> {
    match (text, driver) {
        ("local", "overlay") => Err(ScopeError::Spans(shown(driver))),
        // Docker accepts `global` for `swarm`.
        ("local" | "swarm" | "global", _) => Ok(()),
        _ => Err(ScopeError::Unknown(shown(text))),
    }
}

/// Carries one `--opt` over to the spec.
pub fn apply_option(text: &str, spec: &mut NetworkSpec) -> Result<(), OptionError> {
    let (key, value) = text.split_once('=').unwrap_or((text, ""));
    set_option(key, value, spec)
}

/// Sets one driver option.
pub fn set_option(key: &str, value: &str, spec: &mut NetworkSpec) -> Result<(), OptionError> {
    match (key, value) {
        ("mtu" | "com.docker.network.driver.mtu", bytes) => {
            spec.mtu = Some(number::count(bytes).map_err(OptionError::Mtu)?);
            Ok(())
        }
        (key @ ("parent" | "macvlan_mode"), value) => {
            spec.options.insert(key.to_owned(), value.to_owned());
            Ok(())
        }
        ("encrypted", value) => {
            spec.encrypted = value != "false";
            Ok(())
        }
        (key, _) => Err(OptionError::Unknown(shown(key))),
    }
}

/// Reads `ADDRESS/PREFIX`.
pub fn subnet(text: &str) -> Result<IpNet, AddressError> {
    text.trim().parse().map_err(|_| AddressError::Subnet(shown(text)))
}

/// Reads an address.
pub fn address(text: &str) -> Result<IpAddr, AddressError> {
    text.trim().parse().map_err(|_| AddressError::Address(shown(text)))
}

fn shown(text: &str) -> String {
    text.chars().take(60).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_overlay_networks_cannot_be_local() {
        for (scope, driver) in
            [("swarm", "overlay"), ("global", "macvlan"), ("local", "bridge"), ("swarm", "bridge")]
        {
            assert_eq!(check_scope(scope, driver), Ok(()), "{scope} {driver}");
        }
        for (scope, driver, says) in
            [("local", "overlay", "use the bridge driver"), ("galaxy", "overlay", "expected swarm")]
        {
            let error = check_scope(scope, driver).unwrap_err().to_string();
            assert!(error.contains(says), "{scope} {driver}: {error}");
        }
    }

    #[test]
    fn the_mtu_has_two_names_and_nothing_is_silently_ignored() {
        let applied = |text: &str| {
            let mut spec = NetworkSpec::default();
            apply_option(text, &mut spec).map(|()| spec.mtu)
        };
        assert_eq!(applied("mtu=1400"), Ok(Some(1400)));
        assert_eq!(applied("com.docker.network.driver.mtu=9000"), Ok(Some(9000)));
        for (bad, says) in [
            ("mtu", "mtu: `` is not a count"),
            ("com.docker.network.driver.overlay.vxlanid_list=5000", "expected mtu=BYTES"),
        ] {
            let error = applied(bad).unwrap_err().to_string();
            assert!(error.contains(says), "{bad}: {error}");
        }
    }

    #[test]
    fn a_network_is_encrypted_unless_the_option_is_false() {
        for (text, expected) in [("encrypted", true), ("encrypted=1", true), ("encrypted=false", false)] {
            let mut spec = NetworkSpec::default();
            assert_eq!(apply_option(text, &mut spec).map(|()| spec.encrypted), Ok(expected), "{text}");
        }
    }

    #[test]
    fn subnets_and_addresses_are_told_apart() {
        assert!(subnet("fd00:9::/64").is_ok() && address("10.0.9.1").is_ok());
        assert!(subnet("10.0.9.1").unwrap_err().to_string().contains("ADDRESS/PREFIX"));
        assert!(address("10.0.9.0/24").unwrap_err().to_string().contains("such as 10.0.9.1"));
    }
}
