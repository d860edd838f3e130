//! Checks that each top-level module of a crate imports only those that `docs/design/architecture.md` lists after it.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    path::{Path, PathBuf},
};

/// The contents of a crate's source files, by their paths below `src`.
type Files = BTreeMap<String, String>;

#[test]
fn every_layer_imports_only_those_documented_after_it() -> io::Result<()> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let page = fs::read_to_string(root.join("docs/design/architecture.md"))?;
    let mut found = Vec::new();
    for source in ["ctl/daemon/src", "manager/src", "worker/src"] {
        let row = page.lines().find(|line| line.starts_with(&format!("| [`{source}`]")));
        let layers: Vec<&str> = modules_in(row.expect("the code map lists the crate")).collect();
        let files = read_crate(&root.join(source))?;
        found.extend(violations(&files, &layers).iter().map(|line| format!("{source}/{line}")));
    }
    let rows = page.lines().skip_while(|line| !line.starts_with("| Layer | Modules |"));
    let layers: Vec<&str> = rows.take_while(|line| line.starts_with('|')).flat_map(modules_in).collect();
    assert_eq!(layers.last(), Some(&"state"), "the state must import no rule");
    // The test of a rule runs a whole cluster, and so uses every layer.
    let files = without_tests(read_crate(&root.join("manager/core/src"))?);
    found.extend(violations(&files, &layers).iter().map(|line| format!("manager/core/src/{line}")));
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

#[test]
fn root_files_and_reexports_are_checked_but_test_modules_can_be_exempt() {
    let files = [
        ("lib.rs", "mod high;\nmod low;\nmod stray;\npub use high::Rule;"),
        ("high.rs", "use crate::low;"),
        ("low.rs", "#[cfg(test)]\nmod sample;\nuse crate::Rule;"),
        ("low/sample.rs", "use crate::high;"),
        ("low/part.rs", "#[cfg(test)]\nmod tests {\nuse crate::high; }"),
        ("stray.rs", ""),
    ];
    let files = without_tests(files.map(|(path, code)| (path.to_owned(), code.to_owned())).into());
    let found = Vec::from_iter(violations(&files, &["high", "low", "gone"]));
    assert_eq!(found, ["gone does not exist", "low.rs imports `high`", "stray is not listed"]);
}

/// Returns the modules that the second cell of a table row lists.
fn modules_in(row: &str) -> impl Iterator<Item = &str> {
    row.split('|').nth(2).unwrap_or_default().split('`').skip(1).step_by(2)
}

/// Returns the upward imports of a crate, its unlisted modules, and the listed layers that it lacks.
fn violations(files: &Files, layers: &[&str]) -> BTreeSet<String> {
    let lib = &files["lib.rs"];
    let exists = |layer: &str| lib.contains(&format!("mod {layer};"));
    let mut found: BTreeSet<_> =
        layers.iter().filter(|layer| !exists(layer)).map(|layer| format!("{layer} does not exist")).collect();
    for (file, code) in files {
        let module: Vec<&str> = module_path(file).split('/').collect();
        if let Some(rank) = layers.iter().position(|layer| *layer == module[0]) {
            let imported =
                root_imports(code, module.len()).into_iter().map(|name| defining_module(lib, name));
            let upward = imported.filter(|layer| layers[..rank].contains(layer));
            found.extend(upward.map(|layer| format!("{file} imports `{layer}`")));
        } else if file != "lib.rs" {
            found.insert(format!("{} is not listed", module[0]));
        }
    }
    found
}

/// Returns the module of a file as a path with slashes, which is empty for the crate root.
fn module_path(file: &str) -> &str {
    if file == "lib.rs" { "" } else { file.trim_end_matches(".rs").trim_end_matches("/mod") }
}

/// Removes inline tests, files named `*_tests.rs`, and the modules that are declared only for tests.
fn without_tests(mut files: Files) -> Files {
    let mut test_modules = Vec::new();
    for (file, code) in &mut files {
        code.truncate(code.find("mod tests {").unwrap_or(code.len()));
        for (attribute, item) in code.lines().zip(code.lines().skip(1)) {
            if (attribute == "#[cfg(test)]" || attribute.starts_with("#[cfg(any(test,"))
                && let Some((_, name)) = item.split_once("mod ")
            {
                test_modules.push(Path::new(module_path(file)).join(name.trim_end_matches(';')));
            }
        }
    }
    let is_test =
        |file: &str| test_modules.iter().any(|module| Path::new(module_path(file)).starts_with(module));
    files.retain(|file, _| !file.ends_with("_tests.rs") && !is_test(file));
    files
}

fn read_crate(source: &Path) -> io::Result<Files> {
    let read = |path: &PathBuf| {
        let file = path.strip_prefix(source).expect("the file was found there");
        Ok((file.to_string_lossy().into_owned(), fs::read_to_string(path)?))
    };
    rust_files(source)?.iter().map(read).collect()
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
