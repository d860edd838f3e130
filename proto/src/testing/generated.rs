//! Checks files that are generated from the code, such as the reference pages of the manual.

use std::{env, fs, path::Path};

/// Asserts that a file, given relative to the repository's root, has this content. `SHOAL_WRITE=1` writes it first.
pub fn assert_generated(path: &str, expected: &str) {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(path);
    if env::var_os("SHOAL_WRITE").is_some() {
        fs::write(&file, expected).expect("the checkout is writable");
    }
    let actual = fs::read_to_string(&file).unwrap_or_default();
    let difference = actual.lines().zip(expected.lines()).find(|(actual, expected)| actual != expected);
    assert!(
        actual == expected,
        "{path} is stale: run this test with SHOAL_WRITE=1. First difference (file, generated): {difference:#?}"
    );
}

/// Escapes plain text for one Markdown paragraph or table cell. Spans in backticks stay code.
pub fn markdown_text(text: &str) -> String {
    let mut escaped = String::new();
    let mut in_code = false;
    for character in text.split_whitespace().collect::<Vec<_>>().join(" ").chars() {
        in_code ^= character == '`';
        if character == '|' || !in_code && "\\*<$~".contains(character) {
            escaped.push('\\');
        }
        escaped.push(character);
    }
    escaped
}

#[test]
fn markup_is_escaped_outside_code_and_pipes_everywhere() {
    assert_eq!(markdown_text("a|b <c>\n *d* `<e>|*`"), r"a\|b \<c> \*d\* `<e>\|*`");
}
