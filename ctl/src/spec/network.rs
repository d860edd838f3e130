//! The spec of a new network, from the options of `network create`.

pub use deployment::spec::network::Pools;

use super::{add_refused, each, lists};
use crate::{
    args::network::CreateArgs,
    parse::{network, pairs},
};
use proto::{
    model::{Name, NetworkSpec, Problems},
    wire::{self, CreateLocalNetworkRequest, IpamPool},
};

const SUBNET: &str = "--subnet";

/// Builds the spec of a cluster network, or returns all invalid options.
pub fn create_network(args: &CreateArgs) -> Result<wire::NetworkSpec, Problems> {
    let mut problems = Problems::default();
    let driver = args.driver.as_deref().unwrap_or("overlay");
    let mut spec = common_spec(args, driver, &mut problems);
    for option in &args.options {
        problems.take("--opt", network::apply_option(option, &mut spec));
    }
    lists::put_labels(&mut spec.labels, "--label", &args.labels, &mut problems);
    if !args.aux_addresses.is_empty() {
        problems.add("--aux-address", "applies only to local networks: use --ip-range, or add --scope local");
    }
    add_refused(&mut problems, || NetworkSpec::try_from(spec.clone()));
    problems.finish(spec)
}

/// Builds the request for a local network. The node validates the driver and its options.
pub fn create_local_network(args: &CreateArgs) -> Result<CreateLocalNetworkRequest, Problems> {
    let mut problems = Problems::default();
    let mut spec = common_spec(args, args.driver.as_deref().unwrap_or("bridge"), &mut problems);
    for (key, value) in each(&mut problems, "--opt", &args.options, pairs::label) {
        let key = if key == "mtu" { "com.docker.network.driver.mtu".to_owned() } else { key };
        spec.options.insert(key, value);
    }
    lists::put_labels(&mut spec.labels, "--label", &args.labels, &mut problems);
    let reserved_addresses =
        each(&mut problems, "--aux-address", &args.aux_addresses, named_address).into_iter().collect();
    problems.finish(CreateLocalNetworkRequest { spec: Some(spec), reserved_addresses })
}

fn common_spec(args: &CreateArgs, driver: &str, problems: &mut Problems) -> wire::NetworkSpec {
    problems.take("NETWORK", args.name.parse::<Name>());
    if let Some(scope) = &args.scope {
        problems.take("--scope", network::check_scope(scope, driver));
    }
    if !args.ipv4 {
        problems.add("--ipv4", "IPv4 cannot be disabled: add --ipv6 for a dual-stack network");
    }
    wire::NetworkSpec {
        name: args.name.clone(),
        ipv6: args.ipv6,
        internal: args.internal,
        attachable: args.attachable,
        ingress: args.ingress,
        pools: pools(args, problems),
        driver: if driver == "overlay" { String::new() } else { driver.to_owned() },
        ..Default::default()
    }
}

fn named_address(text: &str) -> Result<(String, String), String> {
    let (name, address) = pairs::label(text).map_err(|error| error.to_string())?;
    let address = network::address(&address).map_err(|error| format!("{name}: {error}"))?;
    Ok((name, address.to_string()))
}

/// The subnets, each with the gateway and the range that lie in it.
fn pools(args: &CreateArgs, problems: &mut Problems) -> Vec<IpamPool> {
    let subnets = each(problems, SUBNET, &args.subnets, network::subnet);
    let all_read = subnets.len() == args.subnets.len();
    let mut pools = Pools::new(subnets, all_read);
    for gateway in each(problems, "--gateway", &args.gateways, network::address) {
        problems.take("--gateway", pools.set_gateway(gateway));
    }
    for range in each(problems, "--ip-range", &args.ip_ranges, network::subnet) {
        problems.take("--ip-range", pools.set_range(range));
    }
    pools.finish()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::{Cli, Command, network::NetworkCommand};
    use clap::Parser;

    fn created(line: &str) -> Result<wire::NetworkSpec, Problems> {
        let words = crate::parse::words::split(line).unwrap();
        let full = ["shoal", "network", "create"].map(String::from).into_iter().chain(words);
        let Command::Network(NetworkCommand::Create(args)) = Cli::try_parse_from(full).unwrap().command
        else {
            panic!("not a network create");
        };
        create_network(&args)
    }

    fn pool(subnet: &str, gateway: &str, range: &str) -> IpamPool {
        IpamPool { subnet: subnet.into(), gateway: gateway.into(), range: range.into() }
    }

    #[test]
    fn gateways_and_ranges_find_the_subnet_they_lie_in() {
        let spec = created(
            "--subnet 10.5.0.0/16 --subnet fd00:5::/64 --gateway fd00:5::fe --gateway 10.5.0.254 \
             --ip-range 10.5.128.0/17 --ipv6 --internal --attachable=false --label team=a -o mtu=1400 front",
        )
        .unwrap();
        let expected = wire::NetworkSpec {
            name: "front".into(),
            labels: [("team".to_owned(), "a".to_owned())].into(),
            ipv6: true,
            internal: true,
            pools: vec![
                pool("10.5.0.0/16", "10.5.0.254", "10.5.128.0/17"),
                pool("fd00:5::/64", "fd00:5::fe", ""),
            ],
            mtu: Some(1400),
            ..Default::default()
        };
        assert_eq!(spec, expected);
        assert!(NetworkSpec::try_from(spec).is_ok());
    }

    #[test]
    fn what_is_not_given_is_left_to_the_managers() {
        let spec = created("-d overlay front").unwrap();
        assert_eq!(spec, wire::NetworkSpec { name: "front".into(), ..Default::default() });
    }

    #[test]
    fn every_problem_is_said_at_once() {
        let problems = created(
            "--subnet 10.5.0.0/24,10.6.0.1/24 --gateway 10.7.0.1 --gateway first --ip-range 10.5.0.0/16 \
             -d macvlan --scope galaxy --ipv4=false -o mtu=big -o mtu=60 --label =x front.",
        )
        .unwrap_err();
        let expected = "\
NETWORK: `front.` is not a valid name: use letters, digits, `-`, `_` and single dots between them, beginning with a letter or digit, at most 253 characters
--scope: invalid scope `galaxy`: expected swarm or local
--ipv4: IPv4 cannot be disabled: add --ipv6 for a dual-stack network
--gateway: invalid address `first`: expected an IP address such as 10.0.9.1 or fd00:9::1
--gateway: 10.7.0.1 is outside every subnet: it must be within 10.5.0.0/24 or 10.6.0.1/24
--ip-range: 10.5.0.0/16 is outside every subnet: it must be within 10.5.0.0/24 or 10.6.0.1/24
--opt: mtu: `big` is not a count: expected an integer from 0 to 4294967295
--label: `=x` has no key: expected KEY=VALUE, or KEY alone for an empty value
--subnet: 10.6.0.1/24 has host bits set: use 10.6.0.0/24
--opt mtu: 60 is out of range: use 68 to 65465, and at least 1280 with IPv6
--opt parent: a macvlan network requires a parent interface, such as parent=eth1";
        assert_eq!(problems.to_string(), expected);
    }

    #[test]
    fn an_address_without_its_subnet_is_refused() {
        let said = |line: &str| created(line).unwrap_err().to_string();
        assert_eq!(said("--gateway 10.5.0.1 front"), "--gateway: 10.5.0.1 requires a subnet: add --subnet");
        assert_eq!(
            said("--subnet 10.5.0.0/24 --gateway 10.5.0.1 --gateway 10.5.0.2 front"),
            "--gateway: 10.5.0.2 conflicts with 10.5.0.1 in subnet 10.5.0.0/24: specify only one"
        );
    }

    #[test]
    fn a_subnet_that_can_not_be_read_is_the_only_problem_it_makes() {
        let problems = created("--subnet 10.5.0.0 --gateway 10.5.0.1 front").unwrap_err();
        let fields: Vec<_> = problems.0.iter().map(|problem| problem.field.as_str()).collect();
        assert_eq!(fields, [SUBNET]);
    }
}
