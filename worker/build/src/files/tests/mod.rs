//! These tests need root, to change owners and to create whiteouts.

mod archives;
mod copies;
mod layers;

use super::*;
use build_core::plan::{CopyFiles, Source};
use build_core::select::{select, select_exact};
use build_core::tree::{Entry, Kind, Tree};
use std::path::{Path, PathBuf};
use tempfile::TempDir;

/// `cap_net_raw=ep`, with a line feed among its bytes.
const CAPABILITY: [u8; 20] = [1, 0, 0, 2, 0, 0x20, 0, 0, b'\n', 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0];

/// Creates a directory and runs a shell script in it.
fn directory(script: &str) -> TempDir {
    let directory = tempfile::tempdir().unwrap();
    let mut shell = std::process::Command::new("sh");
    shell.arg("-ec").arg(format!("umask 022; {script}")).current_dir(directory.path());
    assert!(shell.status().unwrap().success(), "{script}");
    directory
}

fn paths(layers: &[&TempDir]) -> Vec<PathBuf> {
    layers.iter().map(|layer| layer.path().to_owned()).collect()
}

fn tree(layers: &[&TempDir]) -> LayeredTree {
    LayeredTree::new(paths(layers))
}

fn entry(tree: &LayeredTree, path: &str) -> Entry {
    tree.entry(path.as_bytes()).unwrap().unwrap()
}

fn entries(tree: &LayeredTree) -> Vec<Entry> {
    let mut entries = select_exact(tree, "/").unwrap().matches()[0].entries.clone();
    entries.sort_by(|a, b| a.path.cmp(&b.path));
    entries
}

/// Lists a tree as `directory/`, `link>target` and `file=content`.
fn summary(tree: &LayeredTree) -> String {
    let describe = |entry: &Entry| {
        let path = display(&entry.path);
        match &entry.kind {
            Kind::Directory => format!("{path}/"),
            Kind::Symlink(target) => format!("{path}>{}", display(target)),
            Kind::File(_) => {
                format!("{path}={}", io::read_to_string(tree.open(entry).unwrap()).unwrap().trim())
            }
            _ => path,
        }
    };
    entries(tree).iter().map(describe).collect::<Vec<_>>().join(" ")
}

fn access(tree: &LayeredTree, path: &str) -> (u32, u32, u32) {
    let entry = entry(tree, path);
    (entry.mode, entry.uid, entry.gid)
}

fn to(destination: &str) -> CopyFiles {
    CopyFiles {
        from: Source::Scratch,
        sources: Vec::new(),
        destination: destination.into(),
        chown: None,
        chmod: None,
        is_linked: false,
        keeps_parents: false,
        excludes: Vec::new(),
    }
}

/// Runs `ADD` and returns the new layer.
fn add(parent: &[&TempDir], source: &TempDir, pattern: &str, options: &CopyFiles) -> Result<TempDir, String> {
    let (source, output) = (tree(&[source]), tempfile::tempdir().unwrap());
    let selection = select(&source, pattern, options).map_err(|error| error.to_string())?;
    let files: Vec<&Entry> = selection.files().collect();
    let open = |index: usize, entry: &Entry| {
        assert_eq!(files[index], entry);
        source.open(entry)
    };
    let inputs = [Input { selection: &selection, open: &open, unpack: true }];
    let result = copy(&paths(parent), output.path(), options, &inputs, &CancellationToken::new());
    result.map(|()| output).map_err(|error| error.to_string())
}

/// Returns a path without its leading slash.
fn relative(path: &Path) -> &str {
    path.to_str().unwrap().trim_start_matches('/')
}
