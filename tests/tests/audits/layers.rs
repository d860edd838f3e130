//! Checks that each layer of a crate imports only those that `docs/design/architecture.md` lists after it.

use std::{
    collections::BTreeSet,
    fs, io,
    path::{Path, PathBuf},
};

#[test]
fn every_layer_imports_only_those_documented_after_it() -> io::Result<()> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let page = fs::read_to_string(root.join("docs/design/architecture.md"))?;
    let mut found = Vec::new();
    for source in ["ctl/daemon/src", "manager/src", "worker/src"] {
        let row = page.lines().find(|line| line.starts_with(&format!("| [`{source}`]")));
        let contents = row.and_then(|row| row.split('|').nth(2)).expect("the code map lists the crate");
        let layers: Vec<&str> = contents.split('`').skip(1).step_by(2).collect();
        found.extend(violations(&root.join(source), &layers)?.iter().map(|line| format!("{source}/{line}")));
    }
    assert!(
        found.is_empty(),
        "the code map in docs/design/architecture.md is violated:\n{}",
        found.join("\n")
    );
    Ok(())
}

#[test]
fn imports_are_found_in_groups_expressions_and_relative_paths() {
    let source = "use crate::{a::{self, x}, b}; // crate::x
        use super::{x, super::c};
        pub(crate) fn f() { crate::d::x(); other::x(); super::super::e(); }
        mod tests { use super::super::{x, super::f}; }";
    assert_eq!(root_imports(source, 2), ["a", "b", "c", "d", "e", "f"].into());
}

/// Returns the upward imports of a crate, its unlisted directories, and the listed layers that it lacks.
fn violations(source: &Path, layers: &[&str]) -> io::Result<BTreeSet<String>> {
    let lib = fs::read_to_string(source.join("lib.rs"))?;
    let exists = |layer: &str| lib.contains(&format!("mod {layer};"));
    let mut found: BTreeSet<_> =
        layers.iter().filter(|layer| !exists(layer)).map(|layer| format!("{layer} does not exist")).collect();
    for path in rust_files(source)? {
        let file = path.strip_prefix(source).expect("the file was found there").to_string_lossy();
        let module: Vec<&str> = file.trim_end_matches(".rs").trim_end_matches("/mod").split('/').collect();
        if let Some(rank) = layers.iter().position(|layer| *layer == module[0]) {
            let text = fs::read_to_string(&path)?;
            let imported =
                root_imports(&text, module.len()).into_iter().map(|name| defining_module(&lib, name));
            let upward = imported.filter(|layer| layers[..rank].contains(layer));
            found.extend(upward.map(|layer| format!("{file} imports `{layer}`")));
        } else if file.contains('/') {
            found.insert(format!("{} is not listed", module[0]));
        }
    }
    Ok(found)
}

pub(super) fn rust_files(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        if path.is_dir() {
            files.extend(rust_files(&path)?);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            files.push(path);
        }
    }
    Ok(files)
}

/// Returns the items of the crate root that a module names. The module is `depth` levels below the root.
fn root_imports(source: &str, mut depth: usize) -> BTreeSet<&str> {
    let mut names = BTreeSet::new();
    // How far below the root the current path points, and the same for each open brace. `None` for unrelated paths.
    let (mut level, mut groups) = (None, Vec::new());
    for window in tokens(source).windows(3) {
        match window {
            // Inline tests extend to the end of the file.
            ["mod", "tests", "{"] => depth += 1,
            ["crate", ":", ":"] => level = Some(0),
            ["super", ":", ":"] => level = level.unwrap_or(depth).checked_sub(1),
            [":", ..] => {}
            ["{", ..] => groups.push(level),
            [",", ..] => level = groups.last().copied().flatten(),
            ["}", ..] => {
                groups.pop();
                level = None;
            }
            _ => names.extend((level.take() == Some(0)).then_some(window[0])),
        }
    }
    names
}

/// Returns the module from which `lib.rs` re-exports a name, or else the name itself.
fn defining_module<'a>(lib: &'a str, name: &'a str) -> &'a str {
    let exports = |path: &[&str]| path.windows(2).any(|pair| pair[0] == name && pair[1] != ":");
    let tokens = tokens(lib);
    let module = tokens.split_inclusive(|token| *token == ";").find_map(|statement| match statement {
        ["pub", "use", module, path @ ..] if exports(path) => Some(*module),
        _ => None,
    });
    module.unwrap_or(name)
}

/// Splits code into identifiers and single punctuation marks, without line comments. Two empty tokens mark the end.
fn tokens(source: &str) -> Vec<&str> {
    let is_separator = |c: char| !c.is_alphanumeric() && c != '_';
    let code = source.lines().filter_map(|line| line.split("//").next());
    let parts = code.flat_map(|line| line.split_inclusive(is_separator));
    let parts = parts.flat_map(|part| <[&str; 2]>::from(part.split_at(part.find(is_separator).unwrap_or(0))));
    parts.filter(|token| !token.trim().is_empty()).chain([""; 2]).collect()
}
