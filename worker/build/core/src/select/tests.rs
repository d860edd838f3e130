use super::*;
use crate::listing::Listing;
use crate::listing::tests::{file, listing};
use crate::plan::Source;

#[global_allocator]
static MEMORY: proto::testing::Counted = proto::testing::Counted;

fn options(keeps_parents: bool, excludes: &[&str]) -> CopyFiles {
    CopyFiles {
        from: Source::Scratch,
        sources: Vec::new(),
        destination: "/".into(),
        chown: None,
        chmod: None,
        is_linked: false,
        keeps_parents,
        excludes: excludes.iter().map(|pattern| pattern.to_string()).collect(),
    }
}

fn tree() -> Listing {
    listing(&[
        "a.md",
        "a.txt",
        "b[1].txt",
        "etc/",
        "etc/passwd",
        "links/",
        "links/absolute -> /etc/passwd",
        "links/dangling -> /etc/shadow",
        "links/loop -> loop",
        "links/up -> ../../../src",
        "src/",
        "src/empty/",
        "src/main.rs",
        "src/x/",
        "src/x/a.md",
        "src/x/lib.rs",
    ])
}

/// Lists the selection: `NAME=PATH` for a file, and relative paths for a directory, with implied ones in parentheses.
fn selected(pattern: &str, options: &CopyFiles) -> String {
    let selection = match select(&tree(), pattern, options) {
        Ok(selection) => selection,
        Err(error) => return error.to_string(),
    };
    let mut words = Vec::new();
    for found in selection.matches() {
        if found.root.kind != Kind::Directory {
            words.push(format!("{}={}", display(&found.name), display(&found.root.path)));
        }
        for (entry, is_implied) in found.entries.iter().zip(&found.is_implied) {
            let path = display(found.relative(entry));
            words.push(if *is_implied { format!("({path})") } else { path });
        }
    }
    words.join(" ")
}

#[test]
fn paths_wildcards_and_links_are_resolved_inside_the_tree() {
    for (pattern, expected) in [
        ("a.txt", "a.txt=a.txt"),
        ("../../etc/passwd", "passwd=etc/passwd"),
        ("./src/", "empty main.rs x x/a.md x/lib.rs"),
        ("*.txt", "a.txt=a.txt b[1].txt=b[1].txt"),
        ("b[[]1].txt", "b[1].txt=b[1].txt"),
        ("src/*", "main.rs=src/main.rs a.md lib.rs"),
        ("**/*.rs", "main.rs=src/main.rs"),
        ("*.none", ""),
        ("links", "absolute dangling loop up"),
        ("links/absolute", "absolute=etc/passwd"),
        ("links/a*", "absolute=etc/passwd"),
        ("links/up/x", "a.md lib.rs"),
        ("links/up/*.rs", "main.rs=src/main.rs"),
        ("links/u?/main.rs", ""),
    ] {
        assert_eq!(selected(pattern, &options(false, &[])), expected, "{pattern}");
    }
    for (pattern, cause) in [
        ("missing", "`/missing` not found"),
        ("missing/*", "`/missing` not found"),
        ("a.txt/x", "`/a.txt/x` not found"),
        ("links/dangling", "`/links/dangling` not found"),
        ("links/loop", "too many levels"),
        ("a[", "invalid pattern `a[`"),
    ] {
        let error = selected(pattern, &options(false, &[]));
        assert!(error.contains(cause), "{error}");
    }
    assert_eq!(select_exact(&tree(), "b[1].txt").unwrap().files().count(), 1);
    assert!(select_exact(&tree(), "*.txt").is_err());
}

#[test]
fn parents_are_kept_from_the_pivot() {
    for (pattern, expected) in [
        ("./src/x/lib.rs", "(src) (src/x) src/x/lib.rs"),
        ("src/./x", "x x/a.md x/lib.rs"),
        ("**/*.md", "a.md (src) (src/x) src/x/a.md"),
        ("s*/./**/*.rs", "main.rs (x) x/lib.rs"),
        ("links/absolute", "(links) links/absolute"),
        ("missing/*", ""),
    ] {
        assert_eq!(selected(pattern, &options(true, &[])), expected, "{pattern}");
    }
    assert!(selected("src/./none", &options(true, &[])).contains("`/src/none` not found"));
}

#[test]
fn excludes_are_relative_to_the_source() {
    assert_eq!(selected("src", &options(false, &["*.rs", "empty"])), "x x/a.md x/lib.rs");
    assert_eq!(selected("src", &options(false, &["*", "!**/*.md"])), "(x) x/a.md");
    assert_eq!(selected("a*", &options(false, &["*.md"])), "a.txt=a.txt");
    assert_eq!(selected("src/x", &options(true, &["**/*.md"])), "(src) src/x src/x/lib.rs");
    assert!(selected("src", &options(false, &["["])).contains("invalid pattern `[`"));
}

#[test]
fn the_times_digest_changes_with_a_nanosecond() {
    let original = select(&tree(), "src/x", &options(false, &[])).unwrap();
    let (mut child, mut root) = (original.clone(), original.clone());
    child.matches[0].entries[0].modified_nanos += 1;
    root.matches[0].root.modified_at += 1;
    assert_ne!(child.times_digest(), original.times_digest());
    assert_ne!(root.times_digest(), original.times_digest());
}

#[test]
fn the_fingerprint_covers_everything_but_times_and_inode_numbers() {
    let fingerprint = |change: fn(&mut [Entry]), digest: u8| {
        let mut selection = select(&tree(), "src/x", &options(false, &[])).unwrap();
        change(&mut selection.matches[0].entries);
        selection.fingerprint(&[[0; 32], [digest; 32]])
    };
    let original = fingerprint(|_| {}, 0);
    assert_eq!(fingerprint(|entries| entries[0].modified_at = 9, 0), original);
    assert_eq!(fingerprint(|entries| entries[0].inode = Some(9), 0), original);
    let all = [
        original,
        fingerprint(|_| {}, 1),
        fingerprint(|entries| entries[0].path = b"src/x/b.md".as_slice().into(), 0),
        fingerprint(|entries| entries[0].mode = 0o755, 0),
        fingerprint(|entries| entries[0].uid = 1, 0),
        fingerprint(|entries| entries[0].gid = 1, 0),
        fingerprint(|entries| entries[0].xattrs = [("user.a".into(), Vec::new())].into(), 0),
        fingerprint(|entries| entries[1].kind = Kind::Symlink(b"a".as_slice().into()), 0),
        fingerprint(|entries| entries[1].kind = Kind::Symlink(b"b".as_slice().into()), 0),
        fingerprint(|entries| (entries[0].inode, entries[1].inode) = (Some(9), Some(9)), 0),
    ];
    assert_eq!(std::collections::BTreeSet::from(all).len(), all.len());
}

#[test]
fn a_hundred_thousand_files_and_their_selection_take_less_than_32_mib() {
    let before = proto::testing::held_bytes();
    let mut listing = Listing::default();
    for directory in 0..1000 {
        listing.push(file(&format!("some-package-{directory}/"))).unwrap();
        for index in 0..100 {
            listing.push(file(&format!("some-package-{directory}/source-file-{index}.js"))).unwrap();
        }
    }
    let selection = select(&listing, ".", &options(false, &[])).unwrap();
    assert_eq!(selection.files().count(), 100_000);
    let held = proto::testing::held_bytes() - before;
    assert!(held < 32 << 20, "{held}");
}
