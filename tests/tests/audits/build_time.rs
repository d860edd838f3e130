//! Checks the conventions that keep the edit-test loop short.

use crate::layers::rust_files;
use anyhow::{Result, ensure};
use std::{collections::BTreeSet, fs, path::Path, process::Command};

#[test]
fn no_crate_uses_async_trait() -> Result<()> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let is_attribute = |line: &str| line.trim_start().starts_with("#[") && line.contains("async_trait");
    for directory in ["proto", "manager", "worker", "ctl", "tests"] {
        for path in rust_files(&root.join(directory))? {
            ensure!(
                !fs::read_to_string(&path)?.lines().any(is_attribute),
                "{} uses async_trait, which compiles slowly: use #[proto::rpc_service], or return a BoxFuture",
                path.display()
            );
        }
    }
    Ok(())
}

#[test]
fn the_tests_of_each_crate_share_the_artifacts_of_the_workspace() -> Result<()> {
    let workspace = packages("--workspace")?;
    let members = packages("--workspace --depth 0")?;
    ensure!(members.len() > 30, "cargo tree lists too few members: {members:?}");
    // The macros have no tests of their own.
    let names =
        members.iter().filter_map(|line| line.split(' ').next()).filter(|name| *name != "proto-macros");
    let selections = names.map(|name| format!("--package {name} --all-features"));
    for selection in selections.chain(["--workspace --edges no-dev".to_owned()]) {
        let selected = packages(&selection)?;
        // A package may have a second set of features for build scripts, which cargo tree does not always list.
        let shared: BTreeSet<_> = selected.intersection(&workspace).map(|line| package_id(line)).collect();
        let rebuilt: Vec<_> = selected.iter().filter(|line| !shared.contains(package_id(line))).collect();
        ensure!(
            rebuilt.is_empty(),
            "`{selection}` has other features than the workspace's tests: enable the missing ones in tests/features/Cargo.toml, \
             or `testing` in the crate's dev-dependencies\n{rebuilt:#?}"
        );
    }
    Ok(())
}

fn package_id(line: &str) -> &str {
    line.rsplit_once(' ').map_or(line, |(id, _features)| id)
}

/// Returns the packages that cargo builds for a selection, each with its features.
fn packages(selection: &str) -> Result<BTreeSet<String>> {
    let output = Command::new(env!("CARGO"))
        .args(["tree", "--frozen", "--color", "never", "--prefix", "none", "--format", "{p} {f}"])
        .args(selection.split(' '))
        .current_dir(env!("CARGO_MANIFEST_DIR"))
        .output()?;
    ensure!(output.status.success(), "cargo tree failed: {}", String::from_utf8_lossy(&output.stderr));
    let tree = String::from_utf8(output.stdout)?;
    Ok(tree
        .lines()
        .filter(|line| !line.is_empty())
        .map(|line| line.trim_end_matches(" (*)").to_owned())
        .collect())
}
