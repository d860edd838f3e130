//! Every example of the help is a command that works.

use anyhow::{Context, Result, ensure};
use std::process::Command;
use tests::cluster::{TestCluster, program};

/// The examples in the order in which they can be run.
const STORY: &str = include_str!("../../../ctl/src/args/examples.txt");

const COMPOSE: &str = "\
services:
  api:
    image: example:1
    deploy: {replicas: 2}
  cache:
    image: example:1
";

#[test]
fn the_examples_of_the_help_are_run_from_the_first_to_the_last() -> Result<()> {
    let cluster = TestCluster::start(1, 2)?;
    for version in ["1", "2"] {
        cluster.load_example(version)?;
    }
    let folder = cluster.dir().join("examples");
    std::fs::create_dir(&folder)?;
    std::fs::copy(tests::images::example("1")?, folder.join("app.tar"))?;
    for (name, text) in [
        ("password.txt", "hunter2"),
        ("new-password.txt", "hunter3"),
        ("site.conf", "a=1\n"),
        ("compose.yaml", COMPOSE),
    ] {
        std::fs::write(folder.join(name), text)?;
    }
    let program = program()?;
    let shoal = program.file_name().and_then(|name| name.to_str()).context("a program has a name")?;
    ensure!(shoal == "shoal", "the examples name `shoal`, and this is {shoal}");
    let path = format!("{}:/usr/bin:/bin", program.parent().context("it is in a folder")?.display());
    for example in STORY.lines() {
        let ran = Command::new("sh")
            .args(["-c", example])
            .current_dir(&folder)
            .env("PATH", &path)
            .env("SHOAL_HOST", format!("unix://{}", cluster.node("m1").socket().display()))
            .output()?;
        ensure!(
            ran.status.success(),
            "{example}\n{}{}",
            String::from_utf8_lossy(&ran.stdout),
            String::from_utf8_lossy(&ran.stderr)
        );
    }
    cluster.finish()
}
