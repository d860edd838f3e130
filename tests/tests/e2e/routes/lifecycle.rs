//! The proxy's lifetime and privileges, and certificates from secrets.

use super::{
    authority::{Authority, DAY},
    await_exit, await_nodes, await_proxies, certificate,
    client::Client,
    create, diagnose, prepare, rejected, shoal, write,
};
use anyhow::{Context, Result, ensure};
use std::{fs, path::Path, process::Command};
use tests::cluster::{SOON, TestCluster};

#[test]
fn the_proxy_exists_only_with_routes_is_unprivileged_and_outlives_the_daemon() -> Result<()> {
    let cluster = prepare(TestCluster::start(1, 0)?)?;
    diagnose(&cluster, || {
        let client = Client::internal(&cluster)?;
        create(&cluster, "web", "")?;
        check_ports_are_free(&cluster, &client)?;

        shoal(&cluster, "service update -q --route-add shop.test:8080 web")?;
        client.await_status("https://shop.test/", 200)?;
        let proxies = await_proxies(&cluster, 1)?;
        proxies.iter().try_for_each(|pid| check_confinement(*pid))?;
        rejected(&cluster, "service create -d --publish 443:8080 example:1", "the edge proxies use it")?;
        rejected(&cluster, "service rm shoal-edge", "cannot change or remove")?;
        rejected(&cluster, "service update -d --user 0 shoal-edge", "cannot change or remove")?;

        cluster.on(cluster.node("m1").kill())?;
        let without_daemon = client.expect("https://shop.test/", 200, &[]);
        cluster.on(cluster.node("m1").start())?;
        without_daemon.context("while the daemon is down")?;
        await_nodes(&cluster)?;

        check_certificate_from_secret(&cluster)?;
        ensure!(await_proxies(&cluster, 1)? == proxies, "the proxy was replaced");

        shoal(&cluster, "service update -q --route-rm shop.test --route-rm own.example web")?;
        await_exit(&cluster, &proxies)?;
        check_ports_are_free(&cluster, &client)
    })?;
    cluster.finish()
}

/// Checks that a user's service can publish ports 80 and 443, and that a route is rejected meanwhile.
fn check_ports_are_free(cluster: &TestCluster, client: &Client<'_>) -> Result<()> {
    let await_only_web = || {
        cluster.wait_until("web is the only service", SOON, || {
            Ok(shoal(cluster, "service ls --format {{.Name}}")? == "web")
        })
    };
    await_only_web()?;
    create(cluster, "own", "--publish 80:8080 --publish 443:8080")?;
    client.await_status("http://shop.test/", 200)?;
    client.await_status("http://shop.test:443/", 200)?;
    rejected(cluster, "service update -d --route-add shop.test:8080 web", "service `own` publishes it")?;
    shoal(cluster, "service rm own")?;
    await_only_web()
}

fn check_confinement(pid: i32) -> Result<()> {
    let status = fs::read_to_string(format!("/proc/{pid}/status"))?;
    let field = |name: &str| {
        let value = status.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
        value.map(str::trim).with_context(|| format!("no {name} in {status}"))
    };
    for name in ["Uid", "Gid"] {
        ensure!(field(name)?.split_whitespace().all(|id| id != "0"), "{name} in {status}");
    }
    for name in ["CapEff", "CapPrm", "CapBnd"] {
        ensure!(u64::from_str_radix(field(name)?, 16)? == 0, "{name} in {status}");
    }
    ensure!(field("NoNewPrivs")? == "1" && field("Seccomp")? == "2", "{status}");
    for directory in ["bin", "usr", "var"] {
        ensure!(!Path::new(&format!("/proc/{pid}/root/{directory}")).exists(), "the proxy has /{directory}");
    }
    let mounts = fs::read_to_string(format!("/proc/{pid}/mounts"))?;
    let is_read_only_root =
        |mount: &str| matches!(Vec::from_iter(mount.split([' ', ',']))[..], [_, "/", _, "ro", ..]);
    ensure!(mounts.lines().any(is_read_only_root), "the root is writable: {mounts}");
    Ok(())
}

/// Checks that a certificate from a secret is validated, served, replaced without touching a task, and never stored in clear.
fn check_certificate_from_secret(cluster: &TestCluster) -> Result<()> {
    const HOST: &str = "own.example";
    let authority = Authority::new()?;
    let client = Client::new(cluster, &authority.root_pem)?;
    let (first, second) = (authority.issue(HOST, 0x11, DAY)?, authority.issue(HOST, 0x22, DAY)?);
    let tasks = cluster.processes("m1", "web")?;

    shoal(cluster, &format!("secret create tls {}", write(cluster, "tls.pem", &first.bundle())?))?;
    rejected(
        cluster,
        "service update -d --route-add other.example:8080,tls-secret=tls web",
        "does not cover other.example",
    )?;
    shoal(cluster, "service update -q --route-add own.example:8080,tls-secret=tls web")?;
    client.await_serial(HOST, "11")?;
    client.expect("https://own.example/", 200, &[])?;
    ensure!(certificate(cluster, HOST, "Source")? == "secret");
    rejected(cluster, "secret rm tls", "is in use by service `web`")?;

    let mismatched = write(cluster, "tls.pem", &format!("{}{}", second.cert_pem, first.key_pem))?;
    rejected(cluster, &format!("secret update -q tls {mismatched}"), "the private key does not belong")?;
    client.under_load(HOST, "update of the secret", || {
        shoal(cluster, &format!("secret update -q tls {}", write(cluster, "tls.pem", &second.bundle())?))?;
        client.await_serial(HOST, "22")
    })?;
    ensure!(cluster.processes("m1", "web")? == tasks, "a task was replaced");

    // The first line of a PKCS #8 key is mostly the same for all keys.
    let key = second.key_pem.lines().nth(2).context("the key is too short")?;
    let node = cluster.node("m1");
    let mut grep = Command::new("grep");
    grep.args(["-rlsF", "--devices=skip", "-e", key]).arg(node.data_dir()).arg(node.log());
    let files = String::from_utf8(grep.output()?.stdout)?;
    ensure!(files.is_empty(), "the private key is stored in clear in {files}");
    Ok(())
}
