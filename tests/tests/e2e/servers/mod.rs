//! The README's commands and the example application on the networks of cloud servers.

mod first_server;
mod losses;
pub mod site;

use anyhow::{Result, ensure};
use site::{Machine, Site, repository};
use std::{collections::BTreeSet, fs, process::Stdio};
use tests::images;

/// The public addresses of the first and the second server behind NAT.
const PUBLIC: [&str; 2] = ["203.0.113.1", "198.51.100.2"];
/// The size of the example's page, which takes many full-size packets.
const PAGE_BYTES: usize = 200_000;
const STATUS: &str = "shoal swarm update --alert-threshold disk=100,memory=100,cpu=100; shoal status";

/// Puts each server's private address behind a public one. Without `hairpin`, a server cannot reach its own public address.
fn one_to_one_nat(site: &Site, private: [&str; 2], hairpin: bool) -> Result<()> {
    let ([a, b], [public_a, public_b]) = (private, PUBLIC);
    let dnat = format!("dnat to ip daddr map {{ {public_a} : {a}, {public_b} : {b} }}");
    let drop_hairpin = if hairpin { "" } else { "iifname . oifname { one . one, two . two } drop" };
    site.router.sh(&format!(
        "ip address add 192.0.2.1/32 dev lo; ip route add default dev one src 192.0.2.1
         sysctl -qw net.ipv4.conf.all.send_redirects=0 net.ipv4.conf.one.send_redirects=0 net.ipv4.conf.two.send_redirects=0
         nft 'table ip cloud {{
           chain inbound {{ type nat hook prerouting priority dstnat; {dnat}; }}
           chain client {{ type nat hook output priority -100; {dnat}; }}
           chain outbound {{
             type nat hook postrouting priority srcnat
             ct status dnat snat to ip saddr map {{ {a} : {public_a}, {b} : {public_b} }}
           }}
           chain forward {{ type filter hook forward priority filter; {drop_hairpin}
           }}
           chain firewall {{ type filter hook forward priority filter; }}
         }}'"
    ))?;
    Ok(())
}

/// Two servers at different providers, whose private addresses cannot reach each other.
fn two_providers(site: &Site, hairpin: bool) -> Result<[Machine; 2]> {
    let servers = [site.server("one", &["10.0.1."])?, site.server("two", &["172.16.0."])?];
    one_to_one_nat(site, ["10.0.1.10", "172.16.0.10"], hairpin)?;
    site.router.sh("nft add rule ip cloud forward ct status ! dnat reject")?;
    servers[0].install()?;
    Ok(servers)
}

/// Builds and deploys the example application.
fn deploy_example(site: &Site, manager: &Machine) -> Result<()> {
    let project = site.dir().join("example");
    fs::create_dir(&project)?;
    for name in ["compose.yaml", "Dockerfile", "nginx.conf"] {
        fs::copy(repository().join("deploy/example").join(name), project.join(name))?;
    }
    fs::write(
        project.join("index.txt"),
        format!("<!--# echo var=\"hostname\" -->\n{}", ".".repeat(PAGE_BYTES)),
    )?;
    fs::copy(images::example("base")?, site.dir().join("base.tar"))?;
    manager.sh("shoal image load -i $SHARED/base.tar; cd $SHARED/example; shoal stack deploy example")?;
    let nodes =
        manager.sh("shoal service ps --filter desired-state=running --format '{{.Node}}' example_web")?;
    ensure!(nodes.lines().collect::<BTreeSet<_>>().len() > 1, "all tasks are on one node: {nodes}");
    Ok(())
}

/// Checks that all three tasks serve the whole page at each address's published port, and by HTTPS at the first address.
fn expect_example(site: &Site, addresses: &[&str]) -> Result<()> {
    let ports = addresses.iter().map(|address| format!("http://{address}:8080/"));
    let route = format!("--insecure --resolve example.test:443:{} https://example.test/", addresses[0]);
    for target in ports.chain([route]) {
        let curl = format!("curl --globoff -fsS --max-time 20 {target}");
        site.router.wait_for(&format!("{curl} -o /dev/null"), 0, &[])?;
        let mut tasks = BTreeSet::new();
        for _ in 0..60 {
            let page = site.router.sh(&curl)?;
            ensure!(page.len() > PAGE_BYTES, "{target}: {page}");
            tasks.extend(page.lines().next().map(str::to_owned));
            if tasks.len() == 3 {
                break;
            }
        }
        ensure!(tasks.len() == 3, "{target} reaches only {tasks:?}");
    }
    Ok(())
}

#[test]
fn the_example_runs_in_one_vpc_behind_nat() -> Result<()> {
    let site = Site::start()?;
    let [one, _two] = &[site.server("one", &["10.0.1."])?, site.server("two", &["10.0.2."])?];
    one_to_one_nat(&site, ["10.0.1.10", "10.0.2.10"], false)?;
    one.install()?;
    one.expect(
        "shoal swarm init --default-addr-pool 10.0.0.0/8; shoal node add ssh://root@10.0.2.10",
        0,
        &["is ready as a worker"],
    )?;
    deploy_example(&site, one)?;
    expect_example(&site, &PUBLIC)?;
    let subnets =
        one.sh("shoal network inspect -f '{{(index .IPAM.Config 0).Subnet}}' ingress example_default")?;
    ensure!(subnets == "10.1.0.0/24\n10.1.1.0/24\n", "the subnets are in the VPC: {subnets}");
    one.sh(STATUS).map(drop)
}

#[test]
fn the_example_runs_across_providers_without_hairpin_once_the_path_is_fixed() -> Result<()> {
    let site = Site::start()?;
    let [one, two] = &two_providers(&site, false)?;
    let add = format!("shoal node add --role manager ssh://root@{}", PUBLIC[1]);
    one.sh("shoal swarm init --encrypt=false")?;
    one.expect(&add, 1, &["cannot join the cluster", "advertise private addresses, such as 10.0.1.10"])?;
    one.sh(&format!(
        "echo 'advertise-addr = \"{}\"' >/etc/shoal/config.toml; systemctl restart shoal",
        PUBLIC[0]
    ))?;
    one.wait_for("shoal node inspect -f '{{.ManagerStatus.Addr}} {{.Status.Addr}}' one", 0, &[PUBLIC[0]; 2])?;

    site.router.sh("nft add rule ip cloud firewall udp dport 4789 drop")?;
    let blocked = ["has no data path to ", "allow UDP port 4789"];
    one.expect(&add, 1, &blocked)?;
    one.expect(STATUS, 1, &blocked)?;
    site.router.sh("nft flush chain ip cloud firewall")?;
    one.wait_for(STATUS, 0, &["2 of 2 managers"])?;

    // Jumbo frames on the links, and a path of 1500 bytes that drops larger packets silently. A veth would pass a batch of
    // small segments as one large packet, which the rule would drop too.
    for (machine, link) in [(one, "eth0"), (two, "eth0"), (&site.router, "one"), (&site.router, "two")] {
        machine.sh(&format!("ip link set {link} mtu 9001 gso_max_segs 1"))?;
    }
    site.router.sh("nft add rule ip cloud firewall meta l4proto udp meta length gt 1500 drop")?;
    let limited = ["loses large packets to ", "shoal swarm update --data-path-mtu 1500"];
    one.expect(&add, 1, &limited)?;
    deploy_example(&site, one)?;
    // A new leader has only the periodic probes.
    one.sh("systemctl restart shoal")?;
    one.wait_for(STATUS, 1, &limited)?;
    let tasks = one.sh("shoal service ps -q example_web")?;
    one.sh("shoal swarm update --data-path-mtu 1500")?;
    one.wait_for(STATUS, 0, &[])?;
    expect_example(&site, &PUBLIC)?;
    ensure!(one.sh("shoal service ps -q example_web")? == tasks, "the new MTU replaced tasks");
    Ok(())
}

#[test]
fn the_example_runs_encrypted_across_providers_with_hairpin() -> Result<()> {
    let site = Site::start()?;
    let [one, _two] = &two_providers(&site, true)?;
    let add = format!("shoal node add ssh://root@{}", PUBLIC[1]);
    site.router.sh("nft add rule ip cloud firewall udp dport 4789 drop")?;
    one.sh(&format!("shoal swarm init --encrypt --advertise-addr {}", PUBLIC[0]))?;
    one.expect(&add, 1, &["has no data path to ", "allow UDP port 4789"])?;
    // After a restart, only the periodic probes can find it. The nodes share no network.
    one.sh("systemctl restart shoal")?;
    one.wait_for(
        "shoal status --format '{{.Encryption.Healthy}} {{json .Encryption.Problems}}'",
        1,
        &["false", "no data path"],
    )?;
    site.router.sh("nft flush chain ip cloud firewall")?;
    one.wait_for(&add, 0, &["is ready as a worker"])?;
    deploy_example(&site, one)?;
    expect_example(&site, &PUBLIC)?;
    one.wait_for(STATUS, 0, &[])
}

#[test]
fn the_example_runs_with_only_ipv6() -> Result<()> {
    let site = Site::start()?;
    let [one, _two] = &[site.server("one", &["2001:db8:1::"])?, site.server("two", &["2001:db8:2::"])?];
    one.install()?;
    one.expect(
        "shoal swarm init; shoal node add 'ssh://root@[2001:db8:2::10]'",
        0,
        &["is ready as a worker"],
    )?;
    deploy_example(&site, one)?;
    expect_example(&site, &["[2001:db8:1::10]", "[2001:db8:2::10]"])?;
    one.sh(STATUS).map(drop)
}

#[test]
fn the_example_runs_with_both_families_and_a_node_follows_the_clusters() -> Result<()> {
    let site = Site::start()?;
    let one = &site.server("one", &["203.0.113.", "2001:db8:1::"])?;
    let _two = &site.server("two", &["198.51.100.", "2001:db8:2::"])?;
    one.install()?;
    one.sh("shoal swarm init --advertise-addr 2001:db8:1::10; shoal node add --role manager ssh://root@198.51.100.10")?;
    one.expect("shoal node inspect -f '{{.ManagerStatus.Addr}}' two", 0, &["[2001:db8:2::10]:2377"])?;
    deploy_example(&site, one)?;
    expect_example(&site, &["203.0.113.10", "[2001:db8:1::10]", "198.51.100.10", "[2001:db8:2::10]"])?;
    one.sh(STATUS).map(drop)
}

#[test]
fn managers_500_ms_apart_join_and_fail_over_and_a_longer_delay_is_named() -> Result<()> {
    let site = Site::start()?;
    let servers = [
        site.server("one", &["10.0.1."])?,
        site.server("two", &["10.0.2."])?,
        site.server("three", &["10.0.3."])?,
    ];
    site.router.sh(
        "ip tuntap add delay mode tun; ip link set delay up txqueuelen 10000; ip route add default dev delay table 7
         for link in one two three; do ip rule add iif $link table 7; done",
    )?;
    let delay = |seconds: &str| {
        let mut command = site.router.command(&format!("exec python3 -c \"$SCRIPT\" delay {seconds}"));
        command.env("SCRIPT", include_str!("delay.py")).stdin(Stdio::piped()).spawn()
    };
    let mut delaying = delay("0.25")?;
    servers.iter().try_for_each(Machine::install)?;
    let [one, two, three] = &servers;
    let token = one.sh("shoal swarm init >/dev/null; shoal swarm join-token -q manager")?;
    for server in [two, three] {
        server.sh(&format!("shoal swarm join --token {} 10.0.1.10", token.trim()))?;
    }
    let leader = "shoal node ls --format '{{.Hostname}} {{.Status}} {{.ManagerStatus}}'";
    three.wait_for(leader, 0, &["one Ready Leader", "three Ready Reachable", "two Ready Reachable"])?;
    two.sh("echo a | shoal secret create before -")?;
    one.sh("kill -9 $(cat /run/daemon.pid)")?;
    three.wait_for(
        "echo b | shoal secret create after - || true; shoal secret ls",
        0,
        &["after", "before"],
    )?;

    // `wait` closes stdin.
    delaying.wait()?;
    let mut delaying = delay("1.3")?;
    // A follower may relay the error of the leader, which names the follower.
    let error = [two, three]
        .iter()
        .try_for_each(|it| it.wait_for("shoal secret ls", 1, &["round-trip latency to 10.0."]));
    delaying.wait()?;
    // Leaving must not wait for the others.
    site.router.sh("ip route replace unreachable default table 7")?;
    error
}
