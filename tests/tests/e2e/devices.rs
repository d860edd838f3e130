//! CDI devices, held exclusively or shared.

use crate::sidecars::deploy;
use anyhow::{Result, ensure};
use std::{fs, path::Path};
use tests::cluster::{SOON, TestCluster};

/// What a container tells of its devices: their variables, which files it has of them, and the vendor's own.
const TELL: &str = "echo $CARD $(busybox ls /dev | busybox grep card) $(busybox cat /card/page)";

/// A file that describes cards, each of which is `/dev/null` by another name.
fn describe(folder: &Path, file: &str, cards: &[&str]) -> Result<()> {
    let card = |name: &&str| {
        format!(
            "- name: {name}\n  containerEdits:\n    env: [CARD={name}]\n    deviceNodes:\n    - {{path: /dev/card-{name}, hostPath: /dev/null}}\n"
        )
    };
    let dir = folder.display();
    let hook = |stage: &str| {
        format!("  - {{hookName: {stage}, path: /bin/sh, args: [sh, -c, 'echo run >{dir}/{stage}']}}\n")
    };
    let shared = format!(
        "containerEdits:\n  mounts:\n  - {{hostPath: {dir}/page, containerPath: /card/page, options: [ro, bind]}}\n  hooks:\n{}{}",
        hook("createRuntime"),
        hook("poststop")
    );
    let cards: String = cards.iter().map(card).collect();
    let text = format!("cdiVersion: 0.6.0\nkind: example.com/card\ndevices:\n{cards}{shared}");
    Ok(fs::write(folder.join(file), text)?)
}

#[test]
fn a_task_has_its_own_devices_as_they_are_described_and_nobody_else_has_them() -> Result<()> {
    let dir = tempfile::tempdir()?;
    fs::write(dir.path().join("page"), "from the vendor\n")?;
    describe(dir.path(), "cards.yaml", &["a", "b"])?;
    let cluster = TestCluster::start_with(1, 0, &[&format!("--cdi-spec-dir={}", dir.path().display())])?;
    cluster.load_busybox()?;
    for shown in [["node", "inspect", "--pretty", "m1"].as_slice(), &["node", "ls"]] {
        let shown = cluster.shoal(shown)?;
        ensure!(shown.contains("example.com/card=a example.com/card=b"), "{shown}");
    }

    let create = |name: &str, options: &str| {
        let command = format!("{TELL}; sleep 1000000");
        let head = ["service", "create", "-d", "--name", name];
        let options: Vec<&str> = options.split(' ').collect();
        cluster.shoal(&[&head, &options[..], &["test:1", "sh", "-c", &command]].concat())
    };
    let tell = |service: &str, expected: &[&str]| {
        cluster.wait_until(&format!("the tasks of {service} have {expected:?}"), SOON, || {
            let logs = cluster.shoal(&["service", "logs", "--raw", service])?;
            let mut told: Vec<&str> = logs.lines().collect();
            told.sort_unstable();
            Ok(told == expected)
        })
    };
    let waits = |service: &str, why: &str| {
        cluster.wait_until(&format!("{service} says why it waits"), SOON, || {
            Ok(cluster.shoal(&["service", "ps", "--no-trunc", service])?.contains(why))
        })
    };
    create("cards", "--replicas 3 --generic-resource example.com/card=1")?;
    tell("cards", &["a card-a from the vendor", "b card-b from the vendor"])?;
    waits("cards", "short of example.com/card (needs 1, most free 0)")?;
    ensure!(fs::read_to_string(dir.path().join("createRuntime"))? == "run\n");

    // People on the node see all of them, whoever has them.
    let own = ["run", "--rm", "--device", "example.com/card=all", "test:1", "sh", "-c", TELL];
    let told = cluster.shoal(&own)?;
    ensure!(told.trim() == "b card-a card-b from the vendor", "{told}");
    let refused = cluster.refused(&["run", "--rm", "--device", "example.com/card=x", "test:1", "true"])?;
    ensure!(refused.contains("describes device example.com/card=x"), "{refused}");

    describe(dir.path(), "more.yaml", &["c"])?;
    tell("cards", &["a card-a from the vendor", "b card-b from the vendor", "c card-c from the vendor"])?;
    create("by-name", "--device example.com/card=b --device example.com/card=c")?;
    waits("by-name", "1 has example.com/card=b,c in use")?;
    cluster.shoal(&["service", "rm", "cards"])?;
    tell("by-name", &["c card-b card-c from the vendor"])?;
    ensure!(fs::read_to_string(dir.path().join("poststop"))? == "run\n");

    // Compose's requests share the devices that nobody holds exclusively.
    cluster.shoal(&["service", "rm", "by-name"])?;
    cluster.wait_until("its devices are free", SOON, || Ok(cluster.shoal(&["ps", "-aq"])?.is_empty()))?;
    let file = |replicas: u32, devices: &str| {
        format!(
            "services: {{ml: {{image: 'test:1', command: [sh, -c, 'echo $$CARD; exec sleep 1000000'], stop_signal: SIGKILL, \
             deploy: {{replicas: {replicas}, resources: {{reservations: {{devices: [{{{devices}, capabilities: [card]}}]}}}}}}}}}}"
        )
    };
    deploy(&cluster, "spread", &file(3, "driver: example.com/card, count: 1"))?;
    tell("spread_ml", &["a", "b", "c"])?;
    deploy(&cluster, "named", &file(1, "driver: cdi, device_ids: [example.com/card=b]"))?;
    tell("named_ml", &["b"])?;
    create("exclusive", "--generic-resource example.com/card=1")?;
    waits("exclusive", "short of example.com/card")?;
    cluster.finish()
}
