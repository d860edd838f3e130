//! Runs the guide "From source to HTTPS".

use anyhow::{Context, Result, ensure};
use std::fs;
use tests::cluster::{TestCluster, inside, program};

const GUIDE: &str = include_str!("../../../docs/guides/https.md");

/// Returns the concatenated code blocks of one language.
fn blocks(language: &str) -> String {
    let fence = format!("```{language}\n");
    GUIDE.split(fence.as_str()).skip(1).filter_map(|rest| Some(rest.split_once("```")?.0)).collect()
}

/// The `sh` blocks must print the lines of the `text` blocks, in order. The `console` blocks need a public CA, and are not run.
#[test]
fn the_commands_of_the_https_guide_print_what_it_shows() -> Result<()> {
    let (script, expected) = (blocks("sh"), blocks("text"));
    ensure!(script.contains("curl") && expected.contains("https://"), "the guide has no request");
    ensure!(!script.contains("--acme"), "a test must not contact a public CA");

    let cluster = TestCluster::start(1, 1)?;
    cluster.load_example("1")?;
    let program = program()?;
    ensure!(program.ends_with("shoal"), "the guide runs `shoal`, but the binary is {}", program.display());
    let binaries = program.parent().context("the binary has no directory")?;
    let directory = cluster.dir().join("guide");
    fs::create_dir(&directory)?;
    let mut shell = cluster.client("sh", &directory);
    shell
        .args(["-exc", &format!("exec 2>&1\n{script}")])
        .env("PATH", format!("{}:/usr/bin:/bin", binaries.display()))
        .env("SHOAL_HOST", format!("unix://{}", cluster.node("m1").socket().display()));
    let output = inside(&cluster.outside(), || shell.output())??;

    let printed = String::from_utf8_lossy(&output.stdout);
    ensure!(output.status.success(), "{printed}{}", cluster.logs());
    let mut lines = printed.lines();
    for line in expected.lines() {
        ensure!(lines.any(|found| found == line), "`{line}` is missing or out of order in:\n{printed}");
    }
    cluster.finish()
}
