//! Checks that every end-to-end test audits its cluster for leftovers, that the tests listed in
//! `docs/design/testing.md` exist, and that the client-only build has only portable dependencies.

#[path = "audits/build_time.rs"]
mod build_time;
#[path = "audits/layers.rs"]
mod layers;
#[path = "audits/levels.rs"]
mod levels;
#[path = "audits/manual.rs"]
mod manual;
#[path = "audits/released.rs"]
mod released;
#[path = "audits/spec_fields.rs"]
mod spec_fields;
#[path = "audits/wording.rs"]
mod wording;

use anyhow::{Context, Result, anyhow, ensure};
use std::{
    fs,
    path::{Path, PathBuf},
};

/// The sources of the end-to-end tests.
fn sources(folder: &Path) -> Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        if path.is_dir() {
            found.extend(sources(&path)?);
        } else if path.to_string_lossy().contains("/tests/e2e")
            && path.extension().is_some_and(|it| it == "rs")
        {
            found.push(path);
        }
    }
    Ok(found)
}

/// The tests of a source that have a cluster and neither end with its audit nor say in a comment why they can't.
fn forgetful(source: &str) -> Vec<&str> {
    let tests = source.split("#[test]\n").skip(1).filter_map(|text| text.split("\n}\n").next());
    let has_cluster = |test: &&str| test.contains("let cluster = ") || test.contains("let (cluster, ");
    let ends = |test: &str| {
        let mut last = test.trim_end().lines().rev().map(str::trim);
        match last.next() {
            Some("cluster.finish()") => true,
            Some("Ok(())") => last.next().is_some_and(|line| line.starts_with("// ")),
            _ => false,
        }
    };
    let name = |test: &'_ str| test.split('(').next().map(|head| head.len());
    tests.filter(has_cluster).filter(|test| !ends(test)).filter_map(|test| test.get(..name(test)?)).collect()
}

#[test]
fn every_test_with_a_cluster_ends_with_the_audit_of_what_is_left() -> Result<()> {
    let sources = sources(&Path::new(env!("CARGO_MANIFEST_DIR")).join("tests"))?;
    ensure!(sources.len() > 10, "the end-to-end tests are not where they were: {sources:?}");
    for path in sources {
        let text = fs::read_to_string(&path)?;
        let forgetful = forgetful(&text);
        ensure!(
            forgetful.is_empty(),
            "end these with `cluster.finish()`, in {}: {forgetful:?}",
            path.display()
        );
    }
    Ok(())
}

/// Returns the file and test name of each row in the table of known Swarm failures.
fn promised(text: &str) -> Result<Vec<[&str; 2]>> {
    let (_, table) = text.split_once("| Known failure of Docker Swarm |").context("the table is missing")?;
    let rows = table.lines().skip(2).take_while(|line| line.starts_with('|'));
    let tests = rows.map(|row| {
        let cells: Vec<&str> = row.split('|').map(str::trim).collect();
        let named = cells.get(3).into_iter().flat_map(|cell| cell.split('`').skip(1).step_by(2));
        let named: Vec<&str> = named.collect();
        <[&str; 2]>::try_from(named).map_err(|_| anyhow!("name one file and one test: {row}"))
    });
    tests.collect()
}

#[test]
fn every_known_failure_of_docker_swarm_has_the_test_that_is_promised() -> Result<()> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().context("the workspace")?;
    let text = fs::read_to_string(root.join("docs/design/testing.md"))?;
    let promised = promised(&text)?;
    ensure!(promised.len() > 15, "only {} failures are named", promised.len());
    for [file, name] in promised {
        let source = fs::read_to_string(root.join(file)).with_context(|| file.to_owned())?;
        let begin =
            source.find(&format!("fn {name}()")).with_context(|| format!("{file} has no test {name}"))?;
        let is_test = source[..begin].trim_end().trim_end_matches("async").trim_end().ends_with(']');
        ensure!(is_test, "{name} in {file} is not run as a test");
    }
    Ok(())
}

#[test]
fn the_client_only_build_depends_on_no_linux_only_crate() -> Result<()> {
    const PORTABLE_MEMBERS: [&str; 11] = [
        "build-client",
        "build-core",
        "compose",
        "ctl",
        "deployment",
        "docker-core",
        "health",
        "pki",
        "proto",
        "proto-macros",
        "web",
    ];
    const NODE_ONLY: [&str; 7] =
        ["cgroups", "gotatun", "jemalloc", "libcontainer", "netlink", "procfs", "seccomp"];
    let output = std::process::Command::new(env!("CARGO"))
        .args("tree --frozen -p ctl --no-default-features --edges normal,build --prefix none".split(' '))
        .current_dir(env!("CARGO_MANIFEST_DIR"))
        .output()?;
    let tree = String::from_utf8(output.stdout)?;
    ensure!(tree.starts_with("ctl "), "cargo tree failed: {}", String::from_utf8_lossy(&output.stderr));
    for (name, details) in tree.lines().filter_map(|line| line.split_once(' ')) {
        // Only workspace members are listed with a path.
        let is_portable = match details.contains("(/") {
            true => PORTABLE_MEMBERS.contains(&name),
            false => !NODE_ONLY.iter().any(|part| name.contains(part)),
        };
        ensure!(is_portable, "the client depends on {name}: move it behind the `node` feature of ctl");
    }
    Ok(())
}
