//! The texts of the files below `/etc` that a container is given: `hosts` and `resolv.conf`.

use crate::dns::{Nameserver, Reach, is_on_node};
pub use proto::model::dns_config::NAME_SERVER;
use proto::model::{DnsConfig, ExtraHost, HostTarget, dns_config::NO_SEARCH};
use std::{fmt::Display, net::IpAddr};

/// Prefix of the resolver option that decides which names are tried in the search domains first.
const DOTS: &str = "ndots:";

/// How many search domains the embedded DNS server tries for one query.
const SEARCH_DOMAINS_MAX: usize = 6;

/// Names that every container knows, as Docker writes them.
const FIXED_HOSTS: &str = "127.0.0.1\tlocalhost
::1\tlocalhost ip6-localhost ip6-loopback
fe00::\tip6-localnet
ff00::\tip6-mcastprefix
ff02::1\tip6-allnodes
ff02::2\tip6-allrouters
";

/// Returns the `hosts` file of a container with its own network namespace. `domainname` may be empty.
pub fn hosts(hostname: &str, domainname: &str, addresses: &[IpAddr]) -> String {
    let qualified = if domainname.is_empty() { String::new() } else { format!("{hostname}.{domainname} ") };
    let own = addresses.iter().map(|address| format!("{address}\t{qualified}{hostname}\n"));
    std::iter::once(FIXED_HOSTS.to_owned()).chain(own).collect()
}

/// Writes the lines that a service adds to the `hosts` file; `gateway` has the addresses at which the container reaches
/// its node.
pub fn extra_hosts(extra: &[ExtraHost], gateway: &[IpAddr]) -> String {
    let line = |address: IpAddr, name: &str| format!("{address}\t{name}\n");
    let lines = extra.iter().flat_map(|host| match host.target {
        HostTarget::Address(address) => vec![line(address, &host.name)],
        HostTarget::Gateway => gateway.iter().map(|address| line(*address, &host.name)).collect(),
    });
    lines.collect()
}

/// The daemon's `dns`, `dns-search` and `dns-options`. Each replaces its part of the host's `resolv.conf` unless empty.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DnsDefaults {
    /// DNS servers, as the node reaches them.
    pub servers: Vec<Nameserver>,
    /// Search domains; `.` alone sets none.
    pub searches: Vec<String>,
    /// Resolver options.
    pub options: Vec<String>,
}

/// Returns the node's `resolv.conf`, from which those of containers derive: the host's with the daemon's settings.
pub fn node_resolv_conf(host: &str, defaults: &DnsDefaults) -> String {
    overridden(host, &defaults.servers, &defaults.searches, &defaults.options)
}

/// Returns the `resolv.conf` of a container that queries its servers directly: the node's with the container's settings.
pub fn resolv_conf(node: &str, dns: &DnsConfig) -> String {
    overridden(node, &dns.servers, &dns.searches, &dns.options)
}

/// Whether a container outside of cluster networks needs the embedded DNS server, because it cannot reach one of its
/// servers. Omitting that server would lose the names that only it knows.
pub fn needs_forwarder(node: &str, dns: &DnsConfig, reach: Reach) -> bool {
    if dns.servers.is_empty() {
        !Nameserver::all_in(node).iter().all(|server| reach.includes(server))
    } else {
        dns.servers.iter().any(|&server| is_on_node(server, reach.node_addresses))
    }
}

/// Returns a `resolv.conf` with only the servers that a container reaches, or `None` if it reaches none.
pub fn reachable_resolv_conf(node: &str, dns: &DnsConfig, reach: Reach) -> Option<String> {
    let mut servers = Nameserver::all_in(node);
    servers.retain(|server| reach.includes(server));
    (!servers.is_empty()).then(|| overridden(node, &servers, &dns.searches, &dns.options))
}

/// The names that a container's embedded DNS server resolves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scope {
    /// Outside names only: the container is in no cluster network.
    Outside,
    /// Those of its networks, and outside names.
    Both,
    /// Those of its networks only: all of them are internal.
    Cluster,
}

/// Returns the `resolv.conf` of a container that uses the embedded DNS server. Search domains and options are kept.
///
/// In cluster networks `ndots` defaults to 0, so that service names are not tried in the search domains first. Without
/// external access the node's value is overridden too: every search would fail, and musl stops at the first failure.
pub fn embedded_resolv_conf(node: &str, dns: &DnsConfig, scope: Scope) -> String {
    let text = overridden(node, &[NAME_SERVER], &dns.searches, &dns.options);
    let keeps_ndots = match scope {
        Scope::Outside => true,
        Scope::Both => options(&text).any(is_ndots),
        Scope::Cluster => dns.options.iter().any(|option| is_ndots(option)),
    };
    if keeps_ndots { text } else { text + &format!("options {DOTS}0\n") }
}

/// Returns the search domains that the embedded DNS server tries for a name without a dot: those of a container's
/// `resolv.conf`, unless that sets `ndots`. With the added `ndots:0`, musl does not search by itself.
pub fn fallback_search_domains(resolv_conf: &str) -> Vec<&str> {
    if options(resolv_conf).any(is_ndots) {
        return Vec::new();
    }
    let mut lines = resolv_conf.lines().rev().map(str::split_whitespace);
    let last = lines.find_map(|mut words| matches!(words.next(), Some("search" | "domain")).then_some(words));
    let domains = last.into_iter().flatten().take_while(|word| !word.starts_with(['#', ';']));
    domains.filter(|domain| *domain != NO_SEARCH).take(SEARCH_DOMAINS_MAX).collect()
}

fn is_ndots(option: &str) -> bool {
    option.strip_prefix(DOTS).is_some_and(|dots| dots.parse::<u32>().is_ok())
}

/// Replaces the servers, search domains and options of a `resolv.conf`, each unless its replacement is empty.
fn overridden(text: &str, servers: &[impl Display], searches: &[String], options: &[String]) -> String {
    if servers.is_empty() && searches.is_empty() && options.is_empty() {
        return text.to_owned();
    }
    let is_kept = |line: &&str| match line.split_whitespace().next() {
        Some("nameserver") => servers.is_empty(),
        Some("search" | "domain") => searches.is_empty(),
        Some("options") => options.is_empty(),
        Some(word) => !word.starts_with(['#', ';']),
        None => false,
    };
    let kept = text.lines().map(str::trim).filter(is_kept);
    let servers = servers.iter().map(|server| format!("nameserver {server}"));
    let line =
        |word: &str, values: &[String]| (!values.is_empty()).then(|| format!("{word} {}", values.join(" ")));
    let searches: Vec<_> = searches.iter().filter(|search| *search != NO_SEARCH).cloned().collect();
    let ours = servers.chain(line("search", &searches)).chain(line("options", options));
    ours.chain(kept.map(str::to_owned)).map(|line| line + "\n").collect()
}

/// The servers that a `resolv.conf` names, as they are written.
pub fn servers(resolv_conf: &str) -> impl Iterator<Item = &str> {
    resolv_conf.lines().filter_map(server)
}

/// Returns the resolver options of a `resolv.conf`, in their order.
pub fn options(resolv_conf: &str) -> impl Iterator<Item = &str> {
    let lines = resolv_conf.lines().map(str::split_whitespace);
    lines.filter_map(|mut words| (words.next() == Some("options")).then_some(words)).flatten()
}

/// The server that a line names.
fn server(line: &str) -> Option<&str> {
    let mut words = line.split_whitespace();
    words.next().filter(|word| *word == "nameserver").and_then(|_| words.next())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_container_finds_its_own_name() {
        let text = hosts("web-1", "", &["10.1.0.2".parse().unwrap(), "fd00::2".parse().unwrap()]);
        assert!(text.starts_with("127.0.0.1\tlocalhost\n"), "{text}");
        assert!(text.ends_with("\n10.1.0.2\tweb-1\nfd00::2\tweb-1\n"), "{text}");
        let text = hosts("web", "example.org", &["10.1.0.2".parse().unwrap()]);
        assert!(text.ends_with("\n10.1.0.2\tweb.example.org web\n"), "{text}");
    }

    #[test]
    fn the_word_for_the_node_stands_for_all_its_addresses() {
        let extra = ["db:192.0.2.7", "host.docker.internal:host-gateway"].map(|text| text.parse().unwrap());
        let gateway = ["169.254.8.1".parse().unwrap(), "fd73::1".parse().unwrap()];
        assert_eq!(
            extra_hosts(&extra, &gateway),
            "192.0.2.7\tdb\n169.254.8.1\thost.docker.internal\nfd73::1\thost.docker.internal\n"
        );
    }

    const NODE: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(192, 0, 2, 1));
    const REACH: Reach<'static> = Reach { node_addresses: &[NODE], has_ipv6: false };

    fn strings(texts: &[&str]) -> Vec<String> {
        texts.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn a_container_needs_the_forwarder_unless_it_reaches_all_of_its_servers() {
        let needs = |node: &str, servers: &[&str]| {
            let servers = servers.iter().map(|server| server.parse().unwrap()).collect();
            needs_forwarder(node, &DnsConfig { servers, ..DnsConfig::default() }, REACH)
        };
        assert!(!needs("nameserver 192.0.2.53\nnameserver 169.254.53.53\n", &[]));
        for server in ["127.0.0.53", "192.0.2.1", "fe80::1%eth0", "2001:db8::53"] {
            assert!(needs(&format!("nameserver {server}\nnameserver 192.0.2.53\n"), &[]), "{server}");
        }
        assert!(needs("", &[]));
        assert!(needs("nameserver 192.0.2.53\n", &["192.0.2.1"]));
        assert!(!needs("nameserver 127.0.0.53\n", &["127.0.0.1", "192.0.2.53"]));
    }

    #[test]
    fn unreachable_servers_can_be_omitted_while_one_remains() {
        let reachable = |node| reachable_resolv_conf(node, &DnsConfig::default(), REACH);
        let node = "nameserver 127.0.0.1\nnameserver 192.0.2.53\nsearch lan\n";
        assert_eq!(reachable(node).unwrap(), "nameserver 192.0.2.53\nsearch lan\n");
        assert_eq!(reachable("nameserver 127.0.0.1\n"), None);
    }

    #[test]
    fn the_nodes_ndots_stays_in_force_where_outside_names_resolve() {
        let embedded = |node, scope| embedded_resolv_conf(node, &DnsConfig::default(), scope);
        let node = "nameserver 192.0.2.1\nsearch example.org\n# comment\noptions edns0 ndots:5\n";
        let kept = "nameserver 127.0.0.11\nsearch example.org\noptions edns0 ndots:5\n";
        assert_eq!(embedded(node, Scope::Both), kept);
        assert_eq!(embedded(node, Scope::Outside), kept);
        // Resolvers use the last value.
        assert_eq!(embedded(node, Scope::Cluster), format!("{kept}options ndots:0\n"));
        assert_eq!(embedded("", Scope::Outside), "nameserver 127.0.0.11\n");
        assert_eq!(embedded("", Scope::Both), "nameserver 127.0.0.11\noptions ndots:0\n");
        assert!(embedded("options ndots:-1", Scope::Both).ends_with("\noptions ndots:0\n"));
    }

    #[test]
    fn the_embedded_server_searches_only_where_it_adds_ndots() {
        assert_eq!(fallback_search_domains("domain old\nsearch lan . corp. # by DHCP\n"), ["lan", "corp."]);
        assert_eq!(fallback_search_domains("search old\ndomain lan\n"), ["lan"]);
        assert!(fallback_search_domains("search lan\noptions ndots:0\n").is_empty());
    }

    #[test]
    fn the_daemons_settings_replace_the_hosts_and_yield_to_the_containers() {
        let servers = vec!["fe80::1%eth0".parse().unwrap()];
        let defaults = DnsDefaults { servers, searches: strings(&["corp"]), options: Vec::new() };
        let node = node_resolv_conf("nameserver 192.0.2.1\ndomain lan\noptions rotate\n", &defaults);
        assert_eq!(node, "nameserver fe80::1%eth0\nsearch corp\noptions rotate\n");
        let dns = DnsConfig { searches: strings(&["."]), ..DnsConfig::default() };
        assert_eq!(resolv_conf(&node, &dns), "nameserver fe80::1%eth0\noptions rotate\n");
    }

    #[test]
    fn the_containers_settings_replace_the_nodes() {
        let node = "nameserver 192.0.2.1\nsearch lan\noptions rotate\nsortlist 10.0.0.0\n";
        let dns = DnsConfig {
            servers: vec!["198.51.100.53".parse().unwrap(), "2001:db8::53".parse().unwrap()],
            searches: strings(&["example.org", "example.com"]),
            options: strings(&["ndots:2", "edns0"]),
        };
        let ours = "search example.org example.com\noptions ndots:2 edns0\nsortlist 10.0.0.0\n";
        let servers = "nameserver 198.51.100.53\nnameserver 2001:db8::53\n";
        assert_eq!(resolv_conf(node, &dns), format!("{servers}{ours}"));
        assert_eq!(
            embedded_resolv_conf(node, &dns, Scope::Cluster),
            format!("nameserver 127.0.0.11\n{ours}")
        );
        assert_eq!(resolv_conf(node, &DnsConfig::default()), node);
    }
}
