use super::*;
use proptest::prelude::*;
use proptest::test_runner::{Config, RngSeed};
use proto::testing::damaged;

pub(crate) fn seeded() -> Config {
    Config { rng_seed: RngSeed::Fixed(1), ..Config::default() }
}

fn ignore(file: &str) -> Ignore {
    Ignore::parse(file.as_bytes()).unwrap()
}

#[test]
fn patterns_match_as_in_docker() {
    // The file, the excluded paths and the included paths.
    let cases = [
        ("target", "target target/a/b", "a/target targets"),
        ("/a/./b/../c/", "a/c a/c/d", "a a/b"),
        ("*.md", "a.md .md a.md/b", "docs/a.md a.mdx"),
        ("*/tmp?", "a/tmp1 a/tmpé", "tmp1 a/b/tmp1 a/tmp a/tmp/1"),
        ("**/node_modules", "node_modules a/b/node_modules/c", "my_node_modules"),
        ("**/*.go", "a.go a/b/c.go", "a.got"),
        ("a/**", "a/b a/b/c", "a ab"),
        ("a/**/z", "a/z a/b/c/z", "a/bz"),
        ("a**", "a ab ab/c", "ba"),
        ("a**z", "az ab/z", "abz"),
        ("**.log", "a.log a/b.log", "a.logs"),
        ("**.lo?", ".log a/.log", "a.log"),
        ("**", "a .a/b", ""),
        ("*.py[cod]", "a.pyc", "a.py a.pyx"),
        ("[^a-c]x\n[!a]y", "dx !y ay", "bx by"),
        ("v[[:digit:]]\nw\\d", "v1 w2", "va wd"),
        ("a\\*\n\\#b\n\\!c", "a* #b !c", "ab c"),
        ("a.(b|c)+{1}$", "a.(b|c)+{1}$", "a.b"),
        (".\n/\n../a", "", "a .a"),
        ("#a\n #b\nc #d", "#b", "#a c"),
        ("*.md\n!README*.md\nREADME-secret.md", "a.md README-secret.md", "README.md"),
        ("!a\na", "a", ""),
        ("*\n! /src/\nsrc/**/*.o", "a src/b/c.o", "src src/b/c.c"),
        ("docs\n!docs/a/keep", "docs docs/a docs/b", "docs/a/keep docs/a/keep/c"),
        ("\u{feff}a\r\n\r\n\tb \u{a0}\r\n!b/c\r", "a b", "b/c"),
    ];
    for (file, excluded, included) in cases {
        let ignore = ignore(file);
        for (paths, expected) in [(excluded, true), (included, false)] {
            for path in paths.split_whitespace() {
                assert_eq!(ignore.excludes(path.as_bytes()), expected, "{file:?} {path}");
            }
        }
        assert!(!ignore.excludes(b""));
    }
    assert!(!Ignore::default().excludes(b"a") && Ignore::default().may_include_below(b"a"));
}

#[test]
fn bytes_that_are_not_utf8_match_themselves() {
    let ignore = Ignore::parse(b"# \xe9\ncaf\xe9\nx?").unwrap();
    assert!(ignore.excludes(b"caf\xe9") && ignore.excludes(b"x\xff"));
    assert!(!ignore.excludes(b"caf\xe8") && !ignore.excludes("café".as_bytes()));
}

#[test]
fn a_directory_is_read_only_if_a_later_exception_reaches_into_it() {
    let ignore = ignore("!old/a\n*\n!src/*/keep\n!lib");
    let read = ["old", "target", "src", "src/a", "src/a/b", "lib", "lib/a"];
    let read = read.map(|directory| ignore.may_include_below(directory.as_bytes()));
    assert_eq!(read, [false, false, true, true, false, true, true]);
}

#[test]
fn malformed_files_are_rejected_with_the_cause() {
    for (file, cause) in [
        ("a\n\n!", "line 3: invalid pattern `!`"),
        ("a[", "not closed"),
        ("[]a]", "stray"),
        ("[a-]", "stray"),
        ("[z-a]", "range"),
        ("[[:nothing:]]", "class name"),
        ("a\\", "backslash"),
        ("secrets\\key.pem", "separate directories with `/`"),
        ("a\0\n\0", "UTF-8"),
        ("a\rb\r", "CRLF"),
        ("#".repeat(MAX_BYTES + 1).as_str(), "limit"),
        ("abcd\n".repeat(MAX_PATTERN_BYTES / 4 + 1).as_str(), "limit"),
    ] {
        let error = Ignore::parse(file.as_bytes()).unwrap_err().to_string();
        assert!(error.contains(cause), "{error}");
    }
}

#[test]
fn patterns_that_would_backtrack_exponentially_finish() {
    let ignore = ignore(&format!("{}b\n{}b", "*a".repeat(100), "**/a/".repeat(100)));
    assert!(!ignore.excludes("a".repeat(255).as_bytes()));
    assert!(!ignore.excludes(format!("{}c", "a/".repeat(2000)).as_bytes()));
    assert!(ignore.excludes(format!("{}b", "a/".repeat(2000)).as_bytes()));
}

proptest! {
    #![proptest_config(seeded())]

    #[test]
    fn a_skipped_directory_has_no_included_path(
        file in "(!?[ab*](a|b|/|\\*|\\*\\*|\\?){0,4}\n){1,6}",
        directory in "[ab]{1,2}(/[ab]){0,2}",
        below in "(/[ab]{1,2}){1,3}",
    ) {
        let ignore = ignore(&file);
        let path = format!("{directory}{below}");
        prop_assert!(ignore.may_include_below(directory.as_bytes()) || ignore.excludes(path.as_bytes()));
    }

    #[test]
    fn the_last_matching_line_decides(
        lines in prop::collection::vec((any::<bool>(), "[ab*](a|b|/|\\*|\\*\\*|\\?){0,4}"), 1..8),
        path in "[ab]{1,2}(/[ab]){0,3}",
    ) {
        let file: Vec<_> = lines.iter().map(|(is_exception, line)| format!("{}{line}", if *is_exception { "!" } else { "" })).collect();
        let last = lines.iter().rfind(|(_, line)| ignore(line).excludes(path.as_bytes()));
        let expected = last.is_some_and(|(is_exception, _)| !is_exception);
        prop_assert_eq!(ignore(&file.join("\r\n")).excludes(path.as_bytes()), expected);
    }

    #[test]
    fn damaged_ignore_files_are_survived(
        file in damaged(vec![b"# a\n**/*.py[cod]\r\n!/src/../a?\\*\n**.l\xc3\xb6g\n[^[:digit:]a-z]/**\n".to_vec()]),
        path in damaged(vec![b"src/a/b.pyc".to_vec()]),
    ) {
        if let Ok(ignore) = Ignore::parse(&file) {
            ignore.excludes(&path);
            ignore.may_include_below(&path);
        }
    }
}
