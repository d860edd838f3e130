//! Local networks of standalone containers, end to end.

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use tests::cluster::{Container, SOON, TestCluster};

/// Serves the container's name on port 80 of `$BIND`, or of all addresses.
const SERVE: &str = "echo $NAME >/tmp/index.html; exec httpd -f -p ${BIND}80 -h /tmp";

fn start() -> Result<TestCluster> {
    let cluster = TestCluster::standalone()?;
    cluster.load_busybox()?;
    Ok(cluster)
}

/// Runs a `shoal` command whose arguments contain no spaces.
fn shoal(cluster: &TestCluster, command: &str) -> Result<String> {
    cluster.shoal(&command.split_whitespace().collect::<Vec<_>>())
}

/// Checks that a command fails with a message.
fn rejects(cluster: &TestCluster, command: &str, message: &str) -> Result<()> {
    let error = cluster.refused(&command.split_whitespace().collect::<Vec<_>>())?;
    ensure!(error.contains(message), "`{command}` failed with: {error}");
    Ok(())
}

/// Runs a container that serves its name.
fn serve(cluster: &TestCluster, name: &str, options: &str) -> Result<Container> {
    let command = format!("run -d --stop-timeout 0 --name {name} -e NAME={name} {options} test:1 sh -c");
    cluster.shoal(&command.split_whitespace().chain([SERVE]).collect::<Vec<_>>())?;
    container(cluster, name)
}

fn container(cluster: &TestCluster, name: &str) -> Result<Container> {
    let pid = shoal(cluster, &format!("inspect --format {{{{.State.Pid}}}} {name}"))?;
    Ok(Container { task: name.to_owned(), pid: pid.trim().parse().context("not a PID")? })
}

/// Returns a field of a container's endpoint in a network.
fn endpoint(cluster: &TestCluster, name: &str, network: &str, field: &str) -> Result<String> {
    let inspected: Value = serde_json::from_str(&shoal(cluster, &format!("inspect {name}"))?)?;
    let networks = &inspected[0]["NetworkSettings"]["Networks"];
    let value = networks[network][field].as_str().with_context(|| format!("no {field} in {networks}"))?;
    Ok(value.to_owned())
}

/// Waits until a container gets a server's name from a host.
fn reaches(cluster: &TestCluster, client: &Container, host: &str, name: &str) -> Result<()> {
    cluster.wait_until(&format!("{} reaches {name} at {host}", client.task), SOON, || {
        Ok(client.http(&format!("http://{host}/"))? == name)
    })
}

/// Waits until a process on the node gets a server's name from a host.
fn node_reaches(cluster: &TestCluster, host: &str, name: &str) -> Result<()> {
    cluster.wait_until(&format!("the node reaches {name} at {host}"), SOON, || {
        let command = format!("curl --silent --show-error --noproxy '*' --max-time 5 http://{host}/");
        Ok(cluster.sh_on("m1", "host", &command)?.trim() == name)
    })
}

#[test]
fn members_of_a_local_network_find_each_other_and_are_isolated_from_others() -> Result<()> {
    let cluster = start()?;
    shoal(&cluster, "network create -d bridge --ipv6 --subnet 10.81.0.0/24 --subnet fd00:81::/64 back")?;
    shoal(&cluster, "network create -d bridge -o com.docker.network.bridge.name=br-front front")?;
    rejects(&cluster, "network create -d bridge --subnet 10.81.0.0/16 wide", "Pool overlaps")?;
    rejects(
        &cluster,
        "network create -d bridge -o com.docker.network.bridge.inhibit_ipv4=true bare",
        "inhibit_ipv4",
    )?;
    cluster.sh_on("m1", "host", "ip address add 2001:db8:81::1/128 dev lo")?;
    let fixed = "--ip 10.81.0.10 --ip6 fd00:81::f00d --mac-address 02:42:0a:51:00:0a";
    let db = serve(&cluster, "db", &format!("--network back --network-alias app --hostname sql {fixed}"))?;
    // It listens only on the address of its host name.
    let bound = "--ip 10.81.0.20 -e BIND=10.81.0.20: -p 8080:80";
    let web = serve(&cluster, "web", &format!("--network back --network-alias app --link db:store {bound}"))?;
    let stranger = serve(&cluster, "stranger", "--network front -p 127.0.0.1:8089:80 -p [::1]:8089:80")?;
    node_reaches(&cluster, "127.0.0.1:8089", "stranger")?;
    node_reaches(&cluster, "[::1]:8089", "stranger")?;

    let id = shoal(&cluster, "inspect --format {{.Id}} db")?;
    for host in ["db", "sql", "store", "db.back", &id[..12], "[fd00:81::f00d]"] {
        reaches(&cluster, &web, host, "db")?;
    }
    let shared = web.resolve("app")?;
    ensure!(["10.81.0.10", "10.81.0.20"].iter().all(|it| shared.contains(&(*it).to_owned())), "{shared:?}");
    ensure!(db.resolve("store").is_err(), "a link is visible to another container");
    let (address, mac) =
        (endpoint(&cluster, "db", "back", "IPAddress")?, endpoint(&cluster, "db", "back", "MacAddress")?);
    ensure!(address == "10.81.0.10" && db.sh("ip link show eth0")?.contains(&mac), "{address} {mac}");
    node_reaches(&cluster, "127.0.0.1:8080", "web")?;
    node_reaches(&cluster, "10.81.0.10", "db")?;
    ensure!(db.sh("ip address show eth0")?.contains("10.81.0.10/24"), "eth0 is not in the network");
    let gateway = endpoint(&cluster, "stranger", "front", "Gateway")?;
    ensure!(
        cluster.sh_on("m1", "host", "ip address show br-front")?.contains(&gateway),
        "the host is not {gateway}"
    );
    reaches(&cluster, &stranger, &format!("{gateway}:8080"), "web")?;
    node_reaches(&cluster, "[::1]:8080", "web")?;
    // It has an IPv6 address, but does not listen on it.
    node_reaches(&cluster, "[2001:db8:81::1]:8080", "web")?;
    let (id, long_name) = (id.trim(), "long-".repeat(20));
    ensure!(
        id.len() == 64
            && shoal(&cluster, "exec db cat /proc/self/mountinfo")?.contains(&format!("/containers/{id}/")),
        "{id}"
    );
    let linked = serve(&cluster, &long_name, &format!("--network back --link {id}:linked"))?;
    reaches(&cluster, &linked, "linked", "db")?;
    for command in [
        format!("logs {id}"),
        format!("exec {id} true"),
        format!("top {}", &id[..25]),
        format!("rm -f {long_name}"),
    ] {
        shoal(&cluster, &command)?;
    }
    ensure!(stranger.resolve("db").is_err() && stranger.http("http://10.81.0.10/").is_err(), "not isolated");
    rejects(&cluster, "run --rm --network back --ip 10.81.0.10 test:1 true", "Address already in use")?;
    rejects(&cluster, "run --rm --network back --ip 10.99.0.1 test:1 true", "not a host address")?;
    rejects(&cluster, "network rm back", "has active endpoints")?;

    shoal(&cluster, "rename db primary")?;
    reaches(&cluster, &web, "primary", "db")?;
    shoal(&cluster, "stop primary")?;
    cluster
        .wait_until("the stopped container's name is gone", SOON, || Ok(web.resolve("primary").is_err()))?;
    shoal(&cluster, "start primary")?;
    reaches(&cluster, &web, "primary", "db")?;

    // The networks outlast the daemon, and joining and leaving a cluster.
    cluster.on(cluster.node("m1").kill())?;
    cluster.on(cluster.node("m1").start())?;
    reaches(&cluster, &web, "primary", "db")?;
    let wait = cluster.spawn("m1", &["wait", "stranger"])?;
    cluster.init("m1")?;
    serve(&cluster, "late", "--network back")?;
    reaches(&cluster, &web, "late", "late")?;
    shoal(&cluster, "network create --attachable wide")?;
    rejects(&cluster, "network create --scope local wide", "already exists in the cluster")?;
    let brief = serve(&cluster, &long_name, "--network wide --network-alias brief")?;
    shoal(&cluster, "network connect wide late")?;
    reaches(&cluster, &brief, "late", "late")?;
    shoal(&cluster, "network disconnect wide late")?;
    // Only the port on ::1 needs a local network.
    for (joined, left, address) in [("wide", "front", "127.0.0.1:8089"), ("front", "wide", "[::1]:8089")] {
        shoal(&cluster, &format!("network connect {joined} stranger"))?;
        shoal(&cluster, &format!("network disconnect {left} stranger"))?;
        node_reaches(&cluster, address, "stranger")?;
    }
    shoal(&cluster, &format!("rm -f {long_name}"))?;
    shoal(&cluster, "network rm wide")?;
    shoal(&cluster, "swarm leave --force")?;
    reaches(&cluster, &web, "late", "late")?;
    node_reaches(&cluster, "127.0.0.1:8080", "web")?;

    node_reaches(&cluster, "[::1]:8080", "web")?;

    shoal(&cluster, "stop stranger")?;
    let waited = wait.wait_with_output()?;
    ensure!(waited.status.success(), "the wait did not outlast init and leave: {waited:?}");
    shoal(&cluster, "network rm front")?;
    rejects(&cluster, "start stranger", "network front not found")?;
    shoal(&cluster, "rm -f primary web late stranger")?;
    cluster.finish()
}

#[test]
fn containers_are_connected_and_disconnected_whether_they_run_or_not() -> Result<()> {
    let cluster = start()?;
    shoal(&cluster, "network create -d bridge --internal inner")?;
    let plain = serve(&cluster, "plain", "-p 8080:80")?;
    let inside = serve(&cluster, "inside", "--network inner")?;
    let address = endpoint(&cluster, "plain", "bridge", "IPAddress")?;
    node_reaches(&cluster, &address, "plain")?;
    let has_default_route =
        |container: &Container| -> Result<bool> { Ok(container.sh("ip -4 route")?.contains("default")) };
    ensure!(!has_default_route(&inside)?, "an internal network has a way out");

    shoal(&cluster, "network connect --alias www inner plain")?;
    reaches(&cluster, &inside, "www", "plain")?;
    rejects(&cluster, "network connect inner plain", "already connected")?;
    shoal(&cluster, "network connect bridge inside")?;
    reaches(&cluster, &inside, &address, "plain")?;
    reaches(&cluster, &plain, "inside", "inside")?;

    shoal(&cluster, "network disconnect bridge plain")?;
    ensure!(!has_default_route(&plain)?, "{}", plain.sh("ip -4 route")?);
    cluster.on(cluster.node("m1").kill())?;
    cluster.on(cluster.node("m1").start())?;
    reaches(&cluster, &inside, "www", "plain")?;
    shoal(&cluster, "network connect bridge plain")?;
    node_reaches(&cluster, "127.0.0.1:8080", "plain")?;

    // The default route and the port follow from one network to the next.
    shoal(&cluster, "network create -d bridge outer")?;
    for change in ["connect outer", "disconnect bridge", "connect bridge", "disconnect outer"] {
        shoal(&cluster, &format!("network {change} plain"))?;
        ensure!(has_default_route(&plain)?, "no default route after `{change}`");
        node_reaches(&cluster, "127.0.0.1:8080", "plain")?;
    }

    let both = "run --rm --network inner --network outer --add-host node:host-gateway test:1";
    let (routes, hosts) = (
        shoal(&cluster, &format!("{both} busybox ip route"))?,
        shoal(&cluster, &format!("{both} cat /etc/hosts"))?,
    );
    ensure!(routes.lines().any(|line| line.starts_with("default") && line.contains("eth0")), "{routes}");
    ensure!(hosts.matches("\tnode\n").count() == 1, "an IPv4-only container has: {hosts}");

    shoal(&cluster, "stop plain")?;
    shoal(&cluster, "network disconnect inner plain")?;
    rejects(&cluster, "network disconnect inner plain", "not connected")?;
    shoal(&cluster, "network connect --alias again inner plain")?;
    shoal(&cluster, "start plain")?;
    reaches(&cluster, &inside, "again", "plain")?;
    ensure!(inside.resolve("www").is_err(), "the alias of the earlier connection still resolves");

    // Without a network it starts without its port, and a conflict on the port does not block a connect.
    shoal(&cluster, "network disconnect inner plain")?;
    shoal(&cluster, "network disconnect bridge plain")?;
    serve(&cluster, "rival", "-p 8080:80")?;
    shoal(&cluster, "restart plain")?;
    shoal(&cluster, "network connect bridge plain")?;
    let ports = shoal(&cluster, "port plain")?;
    ensure!(!ports.contains("8080"), "a withdrawn port is listed: {ports}");
    node_reaches(&cluster, "127.0.0.1:8080", "rival")?;
    shoal(&cluster, "rm -f plain inside rival")?;
    cluster.finish()
}
