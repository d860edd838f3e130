//! The environment variables and `hosts` entries of Docker's legacy links.

use std::{collections::BTreeSet, net::IpAddr};

/// A running container as those that link to it see it.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct LinkTarget {
    /// Its name.
    pub name: String,
    /// Its host name.
    pub hostname: String,
    /// Its addresses in the network `bridge`.
    pub addresses: Vec<IpAddr>,
    /// Its exposed ports, as `PORT[/PROTOCOL]`.
    pub ports: BTreeSet<String>,
    /// Its variables, as `NAME=value`.
    pub env: Vec<String>,
}

impl LinkTarget {
    /// Returns the lines for the `hosts` file of a container that links to it.
    pub fn hosts_lines(&self, alias: &str) -> String {
        let name = if self.name == alias { String::new() } else { format!(" {}", self.name) };
        self.addresses.iter().map(|address| format!("{address}\t{alias} {}{name}\n", self.hostname)).collect()
    }

    /// Returns a `hosts` file with the lines of a link replaced by the current ones.
    pub fn updated_hosts(&self, hosts: &str, alias: &str) -> String {
        let prefix = format!("{alias} ");
        let is_link =
            |line: &&str| line.split_once('\t').is_some_and(|(_, names)| names.starts_with(&prefix));
        let kept: String =
            hosts.lines().filter(|line| !is_link(line)).flat_map(|line| [line, "\n"]).collect();
        kept + &self.hosts_lines(alias)
    }

    /// Returns the variables for the container `parent`, which links to it.
    pub fn variables(&self, parent: &str, alias: &str) -> Vec<String> {
        let prefix = alias.to_uppercase().replace('-', "_");
        let mut variables = match self.addresses.iter().find(|address| address.is_ipv4()) {
            Some(address) => self.port_variables(&prefix, *address),
            None => Vec::new(),
        };
        variables.push(format!("{prefix}_NAME=/{parent}/{alias}"));
        let is_shared = |variable: &&String| !variable.starts_with("HOME=") && !variable.starts_with("PATH=");
        variables
            .extend(self.env.iter().filter(is_shared).map(|variable| format!("{prefix}_ENV_{variable}")));
        variables
    }

    fn port_variables(&self, prefix: &str, address: IpAddr) -> Vec<String> {
        // TCP first, then by protocol and number.
        let parsed = self.ports.iter().filter_map(|port| {
            let (number, protocol) = port.split_once('/').unwrap_or((port.as_str(), "tcp"));
            Some((protocol != "tcp", protocol, number.parse::<u16>().ok()?))
        });
        let sorted: BTreeSet<(bool, &str, u16)> = parsed.collect();
        let ports: Vec<(&str, u16)> =
            sorted.into_iter().map(|(_, protocol, number)| (protocol, number)).collect();
        let url = |(protocol, number): (&str, u16)| format!("{protocol}://{address}:{number}");
        let name =
            |(protocol, number): (&str, u16)| format!("{prefix}_PORT_{number}_{}", protocol.to_uppercase());
        let mut variables: Vec<String> =
            ports.iter().take(1).map(|&port| format!("{prefix}_PORT={}", url(port))).collect();
        for &port in &ports {
            let name = name(port);
            variables.extend([
                format!("{name}={}", url(port)),
                format!("{name}_ADDR={address}"),
                format!("{name}_PORT={}", port.1),
                format!("{name}_PROTO={}", port.0),
            ]);
        }
        for run in ports.chunk_by(|one, next| one.0 == next.0 && one.1.checked_add(1) == Some(next.1)) {
            let &[first, .., last] = run else { continue };
            let name = name(first);
            variables.extend([
                format!("{name}_START={}", url(first)),
                format!("{name}_PORT_START={}", first.1),
                format!("{name}_END={}", url(last)),
                format!("{name}_PORT_END={}", last.1),
            ]);
        }
        variables
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn target(ports: &[&str]) -> LinkTarget {
        LinkTarget {
            name: "postgres".into(),
            hostname: "0123".into(),
            addresses: vec!["192.0.2.7".parse().unwrap()],
            ports: ports.iter().map(ToString::to_string).collect(),
            env: vec!["PATH=/bin".into(), "USER=a=b".into()],
        }
    }

    #[test]
    fn a_link_has_dockers_variables() {
        assert_eq!(
            target(&["5432/tcp", "5432"]).variables("web", "my-db"),
            [
                "MY_DB_PORT=tcp://192.0.2.7:5432",
                "MY_DB_PORT_5432_TCP=tcp://192.0.2.7:5432",
                "MY_DB_PORT_5432_TCP_ADDR=192.0.2.7",
                "MY_DB_PORT_5432_TCP_PORT=5432",
                "MY_DB_PORT_5432_TCP_PROTO=tcp",
                "MY_DB_NAME=/web/my-db",
                "MY_DB_ENV_USER=a=b",
            ]
        );
    }

    #[test]
    fn consecutive_ports_form_a_range_and_tcp_comes_first() {
        let variables = target(&["53/udp", "99/tcp", "100/tcp", "101/tcp"]).variables("web", "db");
        assert_eq!(variables[0], "DB_PORT=tcp://192.0.2.7:99");
        let ends: Vec<_> = variables.iter().filter(|it| it.contains("_PORT_END=")).collect();
        assert_eq!(ends, ["DB_PORT_99_TCP_PORT_END=101"]);
    }

    #[test]
    fn only_the_links_own_hosts_entry_is_replaced() {
        let hosts = "192.0.2.1\tdb 0123 postgres\n192.0.2.2\tdb2 4567\n192.0.2.3\tdb\n";
        assert_eq!(
            target(&[]).updated_hosts(hosts, "db"),
            "192.0.2.2\tdb2 4567\n192.0.2.3\tdb\n192.0.2.7\tdb 0123 postgres\n"
        );
    }
}
