//! Followers: `network_mode`, `pid` and `ipc` with `service:NAME`.

use anyhow::{Result, ensure};
use nix::{
    sys::signal::{Signal, kill},
    unistd::Pid,
};
use std::{
    collections::BTreeSet,
    fs,
    net::{SocketAddr, TcpListener},
    path::PathBuf,
};
use tests::{
    cluster::{Load, SOON, TestCluster, inside},
    images,
};

/// Deploys the text of a Compose file, and waits for the result.
pub fn deploy(cluster: &TestCluster, stack: &str, text: &str) -> Result<String> {
    cluster.shoal(&["stack", "deploy", "-q", "-c", &write(cluster, text)?, stack])
}

/// Writes a Compose file, and returns its path.
pub fn write(cluster: &TestCluster, text: &str) -> Result<String> {
    let path = cluster.dir().join("compose.yaml");
    fs::write(&path, text)?;
    Ok(path.display().to_string())
}

fn namespaces(cluster: &TestCluster, service: &str, kind: &str) -> Result<BTreeSet<PathBuf>> {
    let containers = cluster.containers(service)?;
    containers.iter().map(|it| Ok(fs::read_link(format!("/proc/{}/ns/{kind}", it.pid))?)).collect()
}

fn await_pairs(cluster: &TestCluster, [owner, follower]: [&str; 2], kind: &str, count: usize) -> Result<()> {
    cluster.wait_until(
        &format!("{count} tasks of {follower} are in the {kind} namespaces of {owner}"),
        SOON,
        || {
            let owners = namespaces(cluster, owner, kind)?;
            Ok(owners.len() == count && namespaces(cluster, follower, kind)? == owners)
        },
    )
}

const SHARED: &str = r#"
services:
  owner:
    image: test:1
    command: [sleep, "1000000"]
    stop_signal: SIGKILL
    ports: ["8080:80"]
    deploy: {replicas: 2, restart_policy: {delay: 100ms}}
  app:
    image: test:1
    command: [sh, -c, "echo served >/tmp/index.html; exec httpd -f -h /tmp"]
    stop_signal: SIGKILL
    network_mode: service:owner
    pid: service:owner
    ipc: service:owner
"#;

#[test]
fn a_follower_is_in_its_owners_namespaces_after_crashes_and_a_power_cut() -> Result<()> {
    let cluster = TestCluster::start(1, 1)?;
    cluster.tolerate_slow_restarts()?;
    cluster.load_busybox()?;
    deploy(&cluster, "pod", SHARED)?;
    let pair = ["pod_owner", "pod_app"];
    let await_all =
        |count| ["net", "pid", "ipc"].iter().try_for_each(|kind| await_pairs(&cluster, pair, kind, count));
    await_all(2)?;
    ensure!(cluster.http("m1", "w1", 8080)?.trim() == "served");
    ensure!(cluster.shoal(&["exec", "pod_app", "wget", "-qO-", "http://app"])?.trim() == "served");
    let error = cluster.refused(&["service", "scale", "pod_app=3"])?;
    ensure!(error.contains("scale `pod_owner` instead"), "{error}");

    for service in pair {
        kill(Pid::from_raw(cluster.containers(service)?[0].pid), Signal::SIGKILL)?;
        await_all(2)?;
    }
    cluster.on(cluster.node("w1").power_off())?;
    cluster.on(cluster.node("w1").start())?;
    cluster.shoal(&["service", "scale", "-d", "pod_owner=3"])?;
    await_all(3)?;
    cluster.wait_until("the stack is healthy", SOON, || {
        Ok(cluster.shoal(&["service", "ls", "--format", "{{.Replicas}}"])? == "3/3\n3/3\n")
    })?;
    cluster.shoal(&["stack", "rm", "pod"])?;
    move_and_restore_a_followers_volume(&cluster)?;
    cluster.finish()
}

const WITH_VOLUME: &str = r#"
services:
  owner: {image: "test:1", command: [sleep, "1000000"], stop_signal: SIGKILL}
  db: {image: "test:1", command: [sleep, "1000000"], stop_signal: SIGKILL, network_mode: "service:owner", volumes: ["data:/data"]}
volumes: {data: {}}
"#;

fn move_and_restore_a_followers_volume(cluster: &TestCluster) -> Result<()> {
    deploy(cluster, "kept", WITH_VOLUME)?;
    let node = || {
        let running = ["service", "ps", "-f", "desired-state=running", "--format", "{{.Node}}", "kept_owner"];
        cluster.shoal(&running).map(|node| node.trim().to_owned())
    };
    let await_note = |note: &str| {
        cluster.wait_until(&format!("the follower reads {note:?}"), SOON, || {
            Ok(cluster.shoal(&["exec", "kept_db", "cat", "/data/note"]).is_ok_and(|it| it.trim() == note))
        })?;
        await_pairs(cluster, ["kept_owner", "kept_db"], "net", 1)
    };
    cluster.shoal(&["exec", "kept_db", "sh", "-c", "echo first >/data/note"])?;
    cluster.shoal(&["volume", "snapshot", "create", "kept_data"])?;
    cluster.shoal(&["exec", "kept_db", "sh", "-c", "echo second >/data/note"])?;
    let target = if node()? == "m1" { "w1" } else { "m1" };
    cluster.shoal(&["volume", "move", "kept_data", target])?;
    await_note("second")?;
    ensure!(node()? == target);
    cluster.shoal(&["volume", "restore", "kept_data"])?;
    await_note("first")?;
    cluster.shoal(&["stack", "rm", "--volumes", "--snapshots", "--force", "kept"]).map(drop)
}

const PHP: &str = r#"
services:
  web:
    image: example:1
    user: root
    entrypoint: [/usr/sbin/nginx, -e, stderr, -c, /nginx.conf]
    configs: [{source: nginx, target: /nginx.conf}]
    environment: {RELEASE: "@RELEASE"}
    ports: ["8080:8080"]
    deploy: {replicas: 3, update_config: {order: start-first, monitor: 1s}}
  php:
    image: example-wordpress-fpm:1
    entrypoint: [php-fpm8.2]
    configs: [{source: page, target: /index.php}]
    environment: {RELEASE: "@RELEASE"}
    network_mode: service:web
    healthcheck: {test: [CMD, sh, -c, "nc 127.0.0.1 9000 </dev/null"], interval: 1s}
    deploy: {update_config: {monitor: 1s}}
configs:
  page: {content: "<?php $$it = getenv('RELEASE'); header('Content-Length: ' . strlen($$it)); echo $$it;"}
  nginx:
    content: |
      daemon off; pid /tmp/nginx.pid; user root; events {}
      http {
        access_log off;
        client_body_temp_path /tmp; fastcgi_temp_path /tmp; proxy_temp_path /tmp; scgi_temp_path /tmp; uwsgi_temp_path /tmp;
        server {
          listen 8080;
          location / { fastcgi_pass 127.0.0.1:9000; fastcgi_param REQUEST_METHOD GET; fastcgi_param SCRIPT_FILENAME /index.php; }
        }
      }
"#;

#[test]
fn nginx_and_php_lose_no_request_in_an_update_or_a_drain() -> Result<()> {
    let cluster = TestCluster::start(1, 2)?;
    cluster.load_example("1")?;
    cluster.load(&images::wordpress("fpm")?)?;
    deploy(&cluster, "blog", &PHP.replace("@RELEASE", "one"))?;
    let load = Load::start(cluster.outside(), &[(cluster.node("m1").addr(), 8080).into()]);
    deploy(&cluster, "blog", &PHP.replace("@RELEASE", "two"))?;
    ensure!(cluster.http("w1", "m1", 8080)? == "two");
    for service in ["blog_web", "blog_php"] {
        let tasks = cluster.shoal(&["service", "ps", "-q", service])?;
        ensure!(tasks.lines().count() == 6, "{}", cluster.shoal(&["service", "ps", service])?);
    }
    cluster.shoal(&["node", "update", "--availability", "drain", "w1"])?;
    cluster.wait_until("w1 is empty", SOON, || Ok(cluster.containers_running("w1")? == 0))?;
    await_pairs(&cluster, ["blog_web", "blog_php"], "net", 3)?;
    let tally = load.end()?;
    ensure!(tally.answered > 0 && tally.failed.is_empty(), "{tally:?}");
    cluster.shoal(&["stack", "rm", "blog"])?;
    cluster.finish()
}

/// `@TARGET` exists both at the far end of the tunnel and outside the cluster, where only a leak arrives. Like real VPN
/// images, the owner blocks the direct route before it reports healthy.
const VPN: &str = r#"
x-tunnel: &tunnel
  image: example-vpn:1
  cap_add: [NET_ADMIN]
  devices: [/dev/net/tun]
  stop_signal: SIGKILL
  environment:
    CLIENT: YENsaWVudENsaWVudENsaWVudENsaWVudENsaWVudFg=
    SERVER: YFNlcnZlclNlcnZlclNlcnZlclNlcnZlclNlcnZlclg=
  healthcheck: {test: [CMD, test, -e, /tmp/up], interval: 200ms, start_period: 60s, start_interval: 200ms}
services:
  peer:
    <<: *tunnel
    command:
      - sh
      - -ec
      - |
        wireguard-go wg0
        echo $$SERVER | wg set wg0 listen-port 51820 private-key /dev/stdin peer $$(echo $$CLIENT | wg pubkey) allowed-ips 10.77.0.2/32
        ip address add @TARGET/32 dev wg0; ip link set wg0 up; ip route add 10.77.0.2 dev wg0
        echo tunneled >/tmp/up
        exec httpd -f -p 9999 -h /tmp
  vpn:
    <<: *tunnel
    depends_on: {peer: {condition: service_healthy}}
    deploy:
      # The delay doubles with each crash.
      restart_policy: {delay: 2ms}
      # This node's daemon is restarted, and a new leader would await `peer` for ten of the test's slow heartbeats.
      placement: {constraints: [node.role==worker]}
    command:
      - sh
      - -ec
      - |
        sleep 0.5
        ip route add unreachable @TARGET metric 100
        wireguard-go -f wg0 &
        until wg show wg0 >/dev/null 2>&1; do sleep 0.05; done
        echo $$CLIENT | wg set wg0 private-key /dev/stdin peer $$(echo $$SERVER | wg pubkey) endpoint peer:51820 allowed-ips @TARGET/32
        ip address add 10.77.0.2/32 dev wg0; ip link set wg0 up; ip route add @TARGET dev wg0
        touch /tmp/up
        wait
  app:
    image: example-vpn:1
    network_mode: service:vpn
    depends_on: {vpn: {condition: service_healthy}}
    stop_grace_period: 300ms
    command: [sh, -c, "while :; do timeout 1 wget -qO- http://@TARGET:9999/up; sleep 0.05; done"]
"#;

#[test]
fn no_packet_of_a_follower_bypasses_a_tunnel_that_is_killed() -> Result<()> {
    let cluster = TestCluster::start(1, 1)?;
    cluster.tolerate_slow_restarts()?;
    cluster.load(&images::vpn()?)?;
    cluster.shoal(&["swarm", "update", "--allow", "devices"])?;
    let target = SocketAddr::from((cluster.outside_addr(), 9999));
    let leaks = inside(&cluster.outside(), || TcpListener::bind(target))??;
    leaks.set_nonblocking(true)?;
    let direct = format!("timeout 1 wget -qO- http://{target}/; true");
    cluster.shoal(&["run", "--rm", "example-vpn:1", "sh", "-c", &direct])?;
    ensure!(leaks.accept().is_ok(), "a connection outside the tunnel is not detected");

    deploy(&cluster, "media", &VPN.replace("@TARGET", &target.ip().to_string()))?;
    let mut seen = BTreeSet::new();
    for round in 0..=10 {
        cluster.wait_until("a new follower uses the tunnel", SOON, || {
            let task = cluster.container("media_app")?.task;
            Ok(cluster.shoal(&["service", "logs", "--raw", &task])?.contains("tunneled") && seen.insert(task))
        })?;
        let (owner, node) = (cluster.container("media_vpn")?, cluster.running("media_vpn")?.remove(0).1);
        if round == 5 {
            cluster.on(cluster.node(&node).stop())?;
        }
        kill(Pid::from_raw(owner.pid), Signal::SIGKILL)?;
        if round == 5 {
            cluster.on(cluster.node(&node).start())?;
        }
    }
    cluster.shoal(&["stack", "rm", "media"])?;
    ensure!(leaks.accept().is_err(), "the follower connected outside the tunnel");
    cluster.finish()
}
