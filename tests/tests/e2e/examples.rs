//! Runs the examples of the help and of the getting-started page.

use anyhow::{Context, Result, ensure};
use std::{fs, path::Path};
use tests::cluster::{TestCluster, program};

const GETTING_STARTED: &str = include_str!("../../../docs/getting-started.md");
const HELP_EXAMPLES: &str = include_str!("../../../ctl/src/args/examples.txt");

const COMPOSE: &str = "\
services:
  api:
    image: example:1
    deploy: {replicas: 2}
  cache:
    image: example:1
";

/// Runs a shell script in a directory, with `shoal` connected to the first manager. Any failing command fails it.
fn run(cluster: &TestCluster, directory: &Path, script: &str) -> Result<()> {
    let program = program()?;
    ensure!(program.ends_with("shoal"), "the examples run `shoal`, but the binary is {}", program.display());
    let path =
        format!("{}:/usr/bin:/bin", program.parent().context("the binary has no directory")?.display());
    let output = cluster
        .client("sh", directory)
        .args(["-exc", script])
        .env("PATH", &path)
        .env("SHOAL_HOST", format!("unix://{}", cluster.node("m1").socket().display()))
        .output()?;
    let [stdout, stderr] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    ensure!(output.status.success(), "{stdout}{stderr}");
    Ok(())
}

fn start(managers: u8, workers: u8) -> Result<TestCluster> {
    let cluster = TestCluster::start(managers, workers)?;
    cluster.ignore_machine_load()?;
    for version in ["1", "2"] {
        cluster.load_on(&["m1"], &tests::images::example(version)?)?;
    }
    fs::create_dir(cluster.dir().join("examples"))?;
    Ok(cluster)
}

#[test]
fn the_examples_of_the_help_are_run_from_the_first_to_the_last() -> Result<()> {
    let cluster = start(1, 2)?;
    let directory = cluster.dir().join("examples");
    fs::copy(tests::images::example("1")?, directory.join("app.tar"))?;
    fs::create_dir(directory.join("site"))?;
    for (name, text) in [
        ("site/Dockerfile", "FROM example:1\nARG VERSION=1\nLABEL version=$VERSION\nCOPY Dockerfile /\n"),
        ("password.txt", "hunter2"),
        ("new-password.txt", "hunter3"),
        ("site.conf", "a=1\n"),
        ("compose.yaml", COMPOSE),
    ] {
        fs::write(directory.join(name), text)?;
    }
    for example in HELP_EXAMPLES.lines() {
        let result = run(&cluster, &directory, example);
        if example.starts_with("shoal node reboot") {
            // A development cluster never reboots its host.
            ensure!(result.is_err_and(|error| error.to_string().contains("has no reboot command")));
        } else {
            result?;
        }
    }
    cluster.finish()
}

/// The page's `sh` blocks are run; its `console` blocks start and stop the cluster.
#[test]
fn the_commands_of_the_getting_started_page_succeed() -> Result<()> {
    let blocks = GETTING_STARTED.split("```sh\n").skip(1);
    let script: String = blocks.filter_map(|rest| Some(rest.split_once("```")?.0)).collect();
    ensure!(script.contains("shoal service create"), "the page has no commands: {script}");
    let cluster = start(3, 2)?;
    run(&cluster, &cluster.dir().join("examples"), &script)?;
    cluster.finish()
}
