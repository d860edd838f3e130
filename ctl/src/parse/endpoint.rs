//! `--network` of a standalone container: `front`, or `name=front,alias=www,ip=10.0.9.5`.

use super::csv;
use docker_core::container::builder::Endpoint;
use proto::model::{Alias, MacAddress};
use std::net::{Ipv4Addr, Ipv6Addr};

/// Parses the short or the long form.
pub fn parse(text: &str) -> Result<Endpoint, String> {
    if !text.contains('=') {
        return Ok(Endpoint { network: text.to_owned(), ..Default::default() });
    }
    let fields = csv::split(text)
        .ok_or_else(|| format!("`{}` has an unterminated or misplaced quote", shown(text)))?;
    let mut endpoint = Endpoint::default();
    for field in &fields {
        match field.split_once('=').unwrap_or((field.as_str(), "")) {
            ("name", _) if !endpoint.network.is_empty() => {
                return Err(format!("`{}` names two networks: repeat the option for each", shown(text)));
            }
            ("name", value) => endpoint.network = value.to_owned(),
            ("alias", value) => {
                endpoint.aliases.push(value.parse::<Alias>().map_err(|error| error.to_string())?.to_string());
            }
            ("ip", value) => endpoint.options.ipv4_address = ipv4(value)?,
            ("ip6", value) => endpoint.options.ipv6_address = ipv6(value)?,
            ("mac-address", value) => endpoint.options.mac_address = mac_address(value)?,
            (key, _) => {
                let key = shown(key);
                return Err(format!(
                    "unknown network option `{key}`: expected name, alias, ip, ip6 or mac-address"
                ));
            }
        }
    }
    if endpoint.network.is_empty() {
        return Err(format!("`{}` has no network name: add name=NETWORK", shown(text)));
    }
    Ok(endpoint)
}

/// Validates an IPv4 address.
pub fn ipv4(text: &str) -> Result<String, String> {
    let invalid = |_| format!("invalid IPv4 address `{}`: expected one such as 10.0.9.5", shown(text));
    text.parse::<Ipv4Addr>().map(|address| address.to_string()).map_err(invalid)
}

/// Validates an IPv6 address, and returns its canonical form.
pub fn ipv6(text: &str) -> Result<String, String> {
    let invalid = |_| format!("invalid IPv6 address `{}`: expected one such as fd00:9::5", shown(text));
    text.parse::<Ipv6Addr>().map(|address| address.to_string()).map_err(invalid)
}

fn mac_address(text: &str) -> Result<String, String> {
    text.parse::<MacAddress>().map(|address| address.to_string()).map_err(|error| error.to_string())
}

fn shown(text: &str) -> String {
    text.chars().take(60).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::parse::text_tests::{given, line};
    use proptest::prelude::*;
    use proto::testing::near;
    use proto::wire::EndpointOptions;

    const LONG: &str = "name=front,alias=www,ip=10.0.9.5,ip6=fd00:9:0::5,mac-address=02:42:0a:00:09:05";

    #[test]
    fn the_long_form_sets_aliases_and_addresses() {
        let options = EndpointOptions {
            ipv4_address: "10.0.9.5".into(),
            ipv6_address: "fd00:9::5".into(),
            mac_address: "02:42:0a:00:09:05".into(),
            links: Vec::new(),
        };
        assert_eq!(
            parse(LONG),
            Ok(Endpoint { network: "front".into(), aliases: vec!["www".into()], options })
        );
    }

    #[test]
    fn an_invalid_field_is_named() {
        for (text, expected) in [
            ("name=front,ip=fd00::5", "invalid IPv4 address `fd00::5`"),
            ("name=front,ip6=10.0.9.5", "invalid IPv6 address"),
            ("name=front,driver-opt=a=b", "unknown network option `driver-opt`"),
            ("name=front,name=back", "two networks"),
            ("alias=www", "add name=NETWORK"),
        ] {
            let error = parse(text).unwrap_err();
            assert!(error.contains(expected), "{text}: {error}");
        }
    }

    proptest! {
        #[test]
        fn any_endpoint_is_survived(text in near(&[LONG, "front", "container:web", "name=a,\"alias=b\""])) {
            if let Ok(endpoint) = parse(&text) && !endpoint.network.is_empty() {
                let fields = [
                    given("name", &endpoint.network),
                    given("ip", &endpoint.options.ipv4_address),
                    given("ip6", &endpoint.options.ipv6_address),
                    given("mac-address", &endpoint.options.mac_address),
                ];
                let aliases = endpoint.aliases.iter().map(|alias| given("alias", alias));
                let written = line(fields.into_iter().chain(aliases));
                prop_assert_eq!(parse(&written), Ok(endpoint));
            }
        }
    }
}
