//! Secrets and configs of stacks on a real cluster: made with the stack, found in containers, changed and removed with it.

use anyhow::{Context, Result, ensure};
use std::{
    collections::BTreeMap,
    fs::{self, Metadata},
    os::unix::fs::MetadataExt,
    path::Path,
};
use tests::cluster::TestCluster;

/// A page that finds one of each kind, and a database that finds nothing.
const SHOP: &str = r#"
name: shop
services:
  web:
    image: test:1
    command: [sleep, "1000"]
    stop_signal: SIGKILL
    secrets:
      - key
      - {source: token, target: /etc/own/token, uid: "101", gid: "102", mode: 0400}
    configs: [site, {source: there, target: /etc/there}]
  db: {image: "test:1", command: [sleep, "1000"], stop_signal: SIGKILL}
secrets:
  key: {file: ./keys/key.pem}
  token: {environment: TOKEN}
configs:
  site: {content: "slot {{.Task.Slot}}", template_driver: golang}
  there: {external: true}
"#;

fn write(dir: &Path, name: &str, text: &str) -> Result<String> {
    let path = dir.join(name);
    fs::create_dir_all(path.parent().context("a file has a folder")?)?;
    fs::write(&path, text)?;
    Ok(path.display().to_string())
}

/// A file as the page's container sees it.
fn inside(cluster: &TestCluster, path: &str) -> Result<(String, Metadata)> {
    let file = format!("/proc/{}/root{path}", cluster.container("shop_web")?.pid);
    Ok((fs::read_to_string(&file).with_context(|| path.to_owned())?, fs::metadata(&file)?))
}

/// The first processes of the containers, by service.
fn processes(cluster: &TestCluster) -> Result<BTreeMap<&'static str, Vec<i32>>> {
    let of = |service: &'static str| {
        Ok((service, cluster.containers(service)?.iter().map(|container| container.pid).collect()))
    };
    ["shop_web", "shop_db"].into_iter().map(of).collect()
}

fn names(cluster: &TestCluster, kind: &str) -> Result<Vec<String>> {
    let listed = cluster.shoal(&[kind, "ls", "--format", "{{.Name}}"])?;
    Ok(listed.lines().map(str::to_owned).collect())
}

#[test]
fn secrets_and_configs_come_change_and_go_with_their_stack() -> Result<()> {
    let cluster = TestCluster::start(1, 1)?;
    cluster.load_busybox()?;
    let dir = cluster.dir().join("shop");
    let file = write(&dir, "compose.yaml", SHOP)?;
    let deploy = ["stack", "deploy", "-q", "-c", &file];
    let diff = ["stack", "diff", "-c", &file];

    // What is missing is said all at once, and nothing is made.
    let said = cluster.refused(&deploy)?;
    for part in [
        "compose.yaml:14:15: secrets.key.file: cannot read ",
        "compose.yaml:15:24: secrets.token.environment: variable TOKEN is not set",
    ] {
        ensure!(said.contains(part), "no {part} in {said}");
    }
    write(&dir, "keys/key.pem", "hunter2\n")?;
    write(&dir, ".env", "TOKEN=t0ken\n")?;
    let said = cluster.refused(&deploy)?;
    ensure!(said.contains("config `there` was not found"), "{said}");
    ensure!(names(&cluster, "secret")?.is_empty() && cluster.shoal(&["service", "ls", "-q"])?.is_empty());
    cluster.shoal(&["config", "create", "there", &write(&dir, "there", "was there before")?])?;

    let planned = cluster.shoal(&diff)?;
    for line in
        ["+ secret shop_key\n", "+ secret shop_token\n", "+ config shop_site\n", "+ service shop_web\n"]
    {
        ensure!(planned.contains(line), "no {line} in {planned}");
    }
    ensure!(names(&cluster, "secret")?.is_empty(), "a diff makes nothing");
    let made = cluster.shoal(&deploy)?;
    ensure!(
        made.contains("Creating secret shop_key\n") && made.contains("Creating config shop_site\n"),
        "{made}"
    );
    for (path, text, owner, mode) in [
        ("/run/secrets/key", "hunter2\n", (0, 0), 0o444),
        ("/etc/own/token", "t0ken", (101, 102), 0o400),
        ("/site", "slot 1", (0, 0), 0o444),
        ("/etc/there", "was there before", (0, 0), 0o444),
    ] {
        let (found, meta) = inside(&cluster, path)?;
        ensure!(found == text, "{path} holds {found}");
        ensure!((meta.uid(), meta.gid()) == owner && meta.mode() & 0o7777 == mode, "{path}: {meta:?}");
    }
    let listed = cluster.shoal(&["stack", "ls", "--format", "{{.Name}} {{.Secrets}} {{.Configs}}"])?;
    ensure!(listed.trim() == "shop 2 1", "{listed}");

    // The same again changes nothing.
    let before = processes(&cluster)?;
    ensure!(cluster.shoal(&deploy)?.is_empty());
    ensure!(cluster.shoal(&diff)?.trim() == "nothing would change");
    ensure!(processes(&cluster)? == before);

    // A new content replaces the tasks that find it and no others, and is nowhere shown.
    write(&dir, "keys/key.pem", "correct horse\n")?;
    let planned = cluster.shoal(&diff)?;
    for line in
        ["~ secret shop_key: content changes\n", "~ service shop_web\n", "    1. replace shop_web.1 on "]
    {
        ensure!(planned.contains(line), "no {line} in {planned}");
    }
    ensure!(!planned.contains("horse") && !planned.contains("shop_db"), "{planned}");
    let printed = cluster.shoal(&["stack", "config", "-c", &file])?;
    ensure!(!printed.contains("horse") && !printed.contains("t0ken"), "{printed}");
    let changed = cluster.shoal(&deploy)?;
    ensure!(changed == "Updating secret shop_key\nUpdating service shop_web\n", "{changed}");
    ensure!(inside(&cluster, "/run/secrets/key")?.0 == "correct horse\n");
    let after = processes(&cluster)?;
    ensure!(after["shop_db"] == before["shop_db"] && after["shop_web"] != before["shop_web"], "{after:?}");

    // What the file no longer has goes with --prune, unless others use it.
    let less = SHOP.replace("  token: {environment: TOKEN}\n", "");
    let less: String =
        less.lines().filter(|line| !line.contains("source: token")).map(|line| format!("{line}\n")).collect();
    write(&dir, "compose.yaml", &less)?;
    cluster.shoal(&[
        "service",
        "create",
        "-q",
        "--name",
        "guest",
        "--secret",
        "shop_token",
        "test:1",
        "sleep",
        "1000",
    ])?;
    let prune = ["stack", "deploy", "-q", "--prune", "-c", &file];
    let said = cluster.refused(&prune)?;
    ensure!(
        said.contains("secret shop_token: it is in use by service `guest`, outside of the stack"),
        "{said}"
    );
    cluster.shoal(&["service", "rm", "guest"])?;
    let pruned = cluster.shoal(&prune)?;
    ensure!(pruned.contains("Removing secret shop_token\n"), "{pruned}");

    let removed = cluster.shoal(&["stack", "rm", "shop"])?;
    ensure!(
        removed.contains("Removing secret shop_key\n") && removed.contains("Removing config shop_site\n"),
        "{removed}"
    );
    ensure!(names(&cluster, "secret")?.is_empty(), "{:?}", names(&cluster, "secret")?);
    ensure!(names(&cluster, "config")? == ["there"], "what is external stays");
    cluster.finish()
}

/// All of a stack is one entry of the log, and takes longer to the other managers than a heartbeat.
#[test]
fn a_large_stack_gets_to_all_managers_over_slow_links_or_is_refused() -> Result<()> {
    let cluster = TestCluster::start(3, 0)?;
    cluster.load_busybox()?;
    let dir = cluster.dir().join("large");
    let of = |count: usize, kib: usize| -> Result<String> {
        let mut text = String::from(
            "name: large\nservices: {web: {image: 'test:1', command: [sleep, '1000'], stop_signal: SIGKILL, configs: [c0]}}\nconfigs:\n",
        );
        for nth in 0..count {
            write(&dir, &format!("c{nth}"), &format!("{nth}").repeat(kib << 10))?;
            text += &format!("  c{nth}: {{file: c{nth}}}\n");
        }
        write(&dir, "compose.yaml", &text)
    };
    let said = cluster.refused(&["stack", "deploy", "-q", "-c", &of(5, 999)?])?;
    ensure!(said.contains("the stack exceeds the limit of 4096 KiB per deployment"), "{said}");
    for manager in cluster.names() {
        cluster.sh_on(&manager, "host", "tc qdisc add dev eth0 root tbf rate 20mbit burst 32k latency 1s")?;
    }
    cluster.shoal(&["stack", "deploy", "-q", "-c", &of(4, 100)?])?;
    for manager in cluster.names() {
        let listed = cluster.shoal_on(&manager, &["config", "ls", "-q"])?;
        ensure!(listed.lines().count() == 4, "{manager}: {listed}");
    }
    cluster.shoal(&["stack", "rm", "large"])?;
    cluster.finish()
}
