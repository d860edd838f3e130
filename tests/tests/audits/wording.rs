//! Checks that product code does not compare a message with fixed text. It finds the common forms, by variable name.

use super::layers::rust_files;
use regex_lite::Regex;
use std::{fs, io, path::Path};

/// The files that may match text, and whose text that is.
const ALLOWED: [&str; 3] = [
    "ctl/docker/src/build/file_sync.rs", // the Docker client's
    "manager/acme/src/transport.rs",     // rustls's
    "proto/storage/src/disk/error.rs",   // sled's
];

fn comparison() -> Regex {
    let subject = r"\b(message|reason|cause|status\s*\.error)(\(\))?";
    let operator = r"\.(starts_with|ends_with|contains|strip_prefix|strip_suffix|split_once)\(|[=!]=";
    let text = r#"&format!|"[^"]|[A-Z_]{3,}\b"#;
    Regex::new(&format!(r"{subject}\s*({operator})\s*({text})")).expect("the pattern is valid")
}

/// Returns the sorted paths of the files whose product code matches a pattern.
pub(super) fn product_files_with(pattern: &Regex) -> io::Result<Vec<String>> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let mut found = Vec::new();
    for directory in ["ctl", "manager", "proto", "worker"] {
        for path in rust_files(&root.join(directory))? {
            let file = path.strip_prefix(&root).expect("the file was found there").to_string_lossy();
            if ["tests", "/properties/"].iter().any(|part| file.contains(part)) {
                continue;
            }
            let source = fs::read_to_string(&path)?;
            let product = source.split("#[test]").next().and_then(|text| text.split("mod tests {").next());
            if product.is_some_and(|text| pattern.is_match(text)) {
                found.push(file.into_owned());
            }
        }
    }
    found.sort();
    Ok(found)
}

#[test]
fn no_product_code_matches_our_own_messages() -> io::Result<()> {
    let found = product_files_with(&comparison())?;
    assert_eq!(found, ALLOWED, "branch on a typed reason, such as `ErrorReason` or `TaskReason`");
    Ok(())
}

#[test]
fn comparisons_with_fixed_text_are_found() {
    for code in
        [r#"status.message().starts_with("no")"#, "node.status.message != LEFT", "cause\n  .contains(PULL)"]
    {
        assert!(comparison().is_match(code), "{code}");
    }
    assert!(!comparison().is_match("old.message != new.message || reason == Some(Reason::Pull)"));
}
