//! Encryption of the traffic between nodes, observed on the switch that connects them.

pub(crate) mod capture;
mod probe;
mod traffic;

use anyhow::{Context, Result, ensure};
use capture::Capture;
use probe::{Probe, udp_socket};
use std::{
    fs,
    net::{Ipv4Addr, SocketAddr},
    path::PathBuf,
};
use tests::cluster::{SOON, TestCluster};
use traffic::{MARKERS, Traffic};

const NODES: [&str; 3] = ["m1", "w1", "w2"];

const DEFAULT_PORT: u16 = 4789;
const CUSTOM_PORT: u16 = 7789;

/// The default port of WireGuard in a cluster that was created without encryption.
pub(crate) const SECOND_PORT: u16 = 51820;

#[test]
fn a_live_cluster_turns_encryption_on_and_off_without_resetting_a_connection() -> Result<()> {
    let cluster = TestCluster::standalone_with(1, 2, &[])?;
    diagnose(&cluster, || {
        form(&cluster, &format!("--encrypt=false --data-path-port {CUSTOM_PORT}"))?;
        let traffic = Traffic::start(&cluster)?;
        traffic.capture()?.expect_clear(CUSTOM_PORT, &MARKERS)?;
        rejected(&cluster, "network create -o encrypted private", "shoal swarm update --encrypt")?;

        // A genuine VXLAN packet, which the host outside the cluster sends to w1 again.
        let capture = Capture::start(&cluster)?;
        traffic.probe.send("datagram-marker")?;
        traffic.probe.received()?;
        let packet = capture.stop()?.vxlan_packet("datagram-marker")?;
        let outside = udp_socket(&cluster.outside())?;
        let is_delivered = |port: u16| {
            traffic.probe.is_reached_by(
                &outside,
                &packet,
                SocketAddr::from((cluster.node("w1").addr(), port)),
            )
        };
        ensure!(is_delivered(CUSTOM_PORT)?, "the packet is not delivered even without encryption");
        traffic.survived("the start")?;

        let printed = update(&cluster, "--encrypt")?;
        let announcement = format!("Encryption needs UDP port {SECOND_PORT} open between all nodes");
        let result = format!("is encrypted (WireGuard on UDP port {SECOND_PORT}, MTU 1390)");
        let (before, _) =
            printed.split_once(&result).with_context(|| format!("no `{result}` in: {printed}"))?;
        ensure!(before.contains(&announcement), "no `{announcement}` in: {printed}");
        traffic.await_capture(|frames| frames.expect_encrypted(SECOND_PORT, &MARKERS))?;
        await_healthy(&cluster)?;
        traffic.survived("turning encryption on")?;
        for port in [CUSTOM_PORT, SECOND_PORT] {
            ensure!(!is_delivered(port)?, "a VXLAN packet from outside reached a container by port {port}");
        }

        update(&cluster, "--encrypt=false")?;
        traffic.await_capture(|frames| frames.expect_clear(CUSTOM_PORT, &MARKERS))?;
        await_healthy(&cluster)?;
        traffic.survived("turning encryption off")?;
        ensure!(is_delivered(CUSTOM_PORT)?, "the packet became invalid, so its rejection proved nothing");
        Ok(())
    })?;
    cluster.finish()
}

#[test]
fn an_encrypted_cluster_sends_nothing_in_clear_through_restarts_and_a_key_rotation() -> Result<()> {
    let cluster = TestCluster::standalone_with(1, 2, &[])?;
    diagnose(&cluster, || {
        form(&cluster, &format!("--data-path-port {CUSTOM_PORT}"))?;
        let capture = Capture::start(&cluster)?;
        let traffic = Traffic::start(&cluster)?;
        traffic.survived("the start")?;
        let listed = shoal(&cluster, "node ls --format {{.WireGuard}}")?;
        let known = listed.lines().filter(|kind| ["kernel", "userspace"].contains(kind));
        ensure!(known.count() == NODES.len(), "node ls names these implementations: {listed:?}");

        let keys = public_keys(&cluster)?;
        let (m1, w1, w2) = (cluster.node("m1"), cluster.node("w1"), cluster.node("w2"));
        cluster.on(m1.kill())?;
        cluster.on(w1.kill())?;
        traffic.survived("killing the daemons of m1 and w1")?;
        cluster.on(w1.start())?;
        traffic.survived("starting w1 without a manager")?;
        cluster.on(m1.start())?;
        cluster.on(w2.stop())?;
        traffic.survived("starting m1 and stopping w2")?;
        cluster.on(w2.start())?;
        await_healthy(&cluster)?;
        traffic.survived("starting w2")?;
        ensure!(public_keys(&cluster)? == keys, "a restart replaced one of the keys {keys:?}");

        let printed = update(&cluster, "--rotate-wireguard-keys")?;
        ensure!(printed.contains("All nodes have new WireGuard keys"), "{printed}");
        let rotated = public_keys(&cluster)?;
        ensure!(rotated.iter().all(|key| !keys.contains(key)), "the keys were {keys:?}, and are {rotated:?}");
        await_healthy(&cluster)?;
        traffic.survived("rotating the keys")?;

        shoal(&cluster, "network create -o encrypted private")?;
        let options = shoal(&cluster, "network inspect private")?;
        ensure!(options.contains(r#""encrypted""#), "{options}");
        rejected(&cluster, "swarm update --encrypt=false", "network `private` requires it")?;
        traffic.await_progress()?;
        capture.stop()?.expect_encrypted(CUSTOM_PORT, &MARKERS)?;

        // VXLAN takes the port over from WireGuard.
        shoal(&cluster, "network rm private")?;
        update(&cluster, "--encrypt=false")?;
        traffic.await_capture(|frames| frames.expect_clear(CUSTOM_PORT, &MARKERS))?;
        traffic.survived("turning encryption off")
    })?;
    cluster.finish()
}

#[test]
fn the_key_of_a_removed_node_stops_working() -> Result<()> {
    const MARKER: &str = "tunnel-marker";
    let cluster = TestCluster::standalone_with(1, 2, &[])?;
    diagnose(&cluster, || {
        form(&cluster, "--encrypt")?;
        // Without its daemon, w2 never learns of its removal, and keeps its device, key and sessions.
        cluster.on(cluster.node("w2").kill())?;
        // Below VXLAN, because the networks' tables would lose the node even if its key still worked.
        let sender = udp_socket(&underlay(&cluster, "w2"))?;
        let open = |from: &str, to: &str| -> Result<Probe> {
            let address = shoal(&cluster, &format!("node inspect --format {{{{.WireGuard.Address}}}} {to}"))?;
            let address: Ipv4Addr =
                address.parse().with_context(|| format!("invalid address `{address}`"))?;
            Probe::open(&underlay(&cluster, from), &underlay(&cluster, to), address)
        };
        let probes = [("w1", open("m1", "w1")?), ("m1", open("w1", "m1")?)];
        let is_accepted = |probe: &Probe| probe.is_reached_by(&sender, MARKER.as_bytes(), probe.addr);

        let capture = Capture::start(&cluster)?;
        for (node, probe) in &probes {
            cluster.wait_until(&format!("{node} accepts packets of w2"), SOON, || is_accepted(probe))?;
        }
        capture.stop()?.expect_encrypted(DEFAULT_PORT, &[MARKER])?;

        shoal(&cluster, "node rm --force w2")?;
        for (node, probe) in &probes {
            cluster.wait_until(&format!("{node} drops packets of w2"), SOON, || Ok(!is_accepted(probe)?))?;
        }
        Ok(())
    })?;
    // The audit finds any underlay namespace that is left after these.
    cluster.on(cluster.node("w2").start())?;
    cluster.shoal_on("w2", &["swarm", "leave", "--force"])?;
    update(&cluster, "--encrypt=false")?;
    cluster.finish()
}

/// Creates the cluster with these options of `swarm init`, and joins the workers.
fn form(cluster: &TestCluster, options: &str) -> Result<()> {
    shoal(cluster, &format!("swarm init --advertise-addr {} {options}", cluster.node("m1").addr()))?;
    cluster.join("w1", "m1", "worker")?;
    cluster.join("w2", "m1", "worker")?;
    await_healthy(cluster)
}

/// Waits until all nodes are ready, and `network check` finds no fault on any of them.
pub(crate) fn await_healthy(cluster: &TestCluster) -> Result<()> {
    cluster.wait_until("all nodes are ready and pass `network check`", SOON, || {
        let states = shoal(cluster, "node ls --format {{.Status}}")?;
        ensure!(states.lines().filter(|state| *state == "Ready").count() == NODES.len(), "{states}");
        let (has_passed, printed) = run(cluster, "network check")?;
        ensure!(has_passed, "{printed}");
        Ok(true)
    })
}

/// Runs `swarm update`, which has no timeout of its own, and returns its standard error.
pub(crate) fn update(cluster: &TestCluster, flag: &str) -> Result<String> {
    let mut child = cluster.spawn("m1", &["swarm", "update", flag])?;
    let exited = cluster.wait_until("the command exits", SOON, || Ok(child.try_wait()?.is_some()));
    if exited.is_err() {
        child.kill()?;
    }
    let output = child.wait_with_output()?;
    let printed = String::from_utf8(output.stderr)?;
    ensure!(output.status.success(), "swarm update {flag} ended with {}: {printed}", output.status);
    Ok(printed)
}

pub(crate) fn public_keys(cluster: &TestCluster) -> Result<Vec<String>> {
    let key =
        |node: &str| shoal(cluster, &format!("node inspect --format {{{{.WireGuard.PublicKey}}}} {node}"));
    NODES.into_iter().map(key).collect()
}

/// Returns the network namespace that has a node's WireGuard device.
fn underlay(cluster: &TestCluster, node: &str) -> PathBuf {
    namespaces(cluster, node).join("underlay")
}

/// Returns the directory of the network namespaces that a node creates.
fn namespaces(cluster: &TestCluster, node: &str) -> PathBuf {
    cluster.node(node).socket().with_file_name("netns")
}

/// Runs a command line, split at whitespace, and returns its trimmed standard output.
fn shoal(cluster: &TestCluster, line: &str) -> Result<String> {
    Ok(cluster.shoal(&Vec::from_iter(line.split_whitespace()))?.trim().to_owned())
}

/// Runs a command line, and returns whether it succeeded, with its standard output and error.
fn run(cluster: &TestCluster, line: &str) -> Result<(bool, String)> {
    let output = cluster.run("m1", &Vec::from_iter(line.split_whitespace()))?;
    Ok((output.status.success(), String::from_utf8([output.stdout, output.stderr].concat())?))
}

/// Checks that a command line fails with an error that contains `expected`.
fn rejected(cluster: &TestCluster, line: &str, expected: &str) -> Result<()> {
    let (has_succeeded, printed) = run(cluster, line)?;
    ensure!(
        !has_succeeded && printed.contains(expected),
        "shoal {line}: expected `{expected}`, got: {printed}"
    );
    Ok(())
}

/// Runs the body of a test. If it fails, prints the state of the cluster and of every node's data path.
fn diagnose(cluster: &TestCluster, body: impl FnOnce() -> Result<()>) -> Result<()> {
    let print = |title: &str, output: Result<String>| {
        eprintln!("--- {title}\n{}", output.unwrap_or_else(|error| format!("{error:#}")));
    };
    body().inspect_err(|_| {
        for line in ["info", "node ls", "service ps --no-trunc server client", "network check"] {
            print(&format!("shoal {line}"), run(cluster, line).map(|(_, printed)| printed));
        }
        for node in NODES {
            let files = fs::read_dir(namespaces(cluster, node)).into_iter().flatten().flatten();
            let names = files.map(|file| file.file_name().to_string_lossy().into_owned());
            let names = names.filter(|name| name == "underlay" || name.starts_with("net-"));
            for namespace in std::iter::once("host".to_owned()).chain(names) {
                let script =
                    "ip -d -s address; ip route; bridge fdb | grep dst; ss -uanp; grep ^Udp: /proc/net/snmp";
                print(&format!("{node}, namespace {namespace}"), cluster.sh_on(node, &namespace, script));
            }
            print(&format!("{node}, log"), log_tail(cluster, node));
        }
    })
}

fn log_tail(cluster: &TestCluster, node: &str) -> Result<String> {
    let log = fs::read_to_string(cluster.node(node).log())?;
    let lines: Vec<&str> = log.lines().collect();
    Ok(lines[lines.len().saturating_sub(80)..].join("\n"))
}
