use super::*;
use proptest::prelude::*;

/// Describes `directory/`, `link -> target` or `file`.
pub(crate) fn file(line: &str) -> wire::BuildFile {
    let (path, mode, target) = match (line.split_once(" -> "), line.strip_suffix('/')) {
        (Some((path, target)), _) => (path, SYMLINK | 0o777, target),
        (_, Some(path)) => (path, DIRECTORY | 0o755, ""),
        _ => (line, FILE | 0o644, ""),
    };
    wire::BuildFile { path: path.into(), mode, link_target: target.into(), ..Default::default() }
}

pub(crate) fn listing(lines: &[&str]) -> Listing {
    let mut listing = Listing::default();
    for line in lines {
        listing.push(file(line)).unwrap();
    }
    listing
}

#[test]
fn entries_keep_their_attributes_and_are_sorted() {
    let mut listing = listing(&["d/", "d/z", "link -> d", "d/b/"]);
    let xattrs = [("user.a".to_owned(), vec![1])];
    let (mode, size_bytes) = (FILE | 0o4755, 7);
    let program =
        wire::BuildFile { mode, size_bytes, modified_at: -5, xattrs: xattrs.clone().into(), ..file("d/a") };
    listing.push(program).unwrap();
    let children = listing.children(b"d").unwrap();
    assert_eq!(children.iter().map(|entry| display(&entry.path)).collect::<Vec<_>>(), ["d/a", "d/b", "d/z"]);
    let expected = Entry {
        path: b"d/a".as_slice().into(),
        kind: Kind::File(7),
        mode: 0o4755,
        modified_at: -5,
        xattrs: xattrs.into(),
        ..Entry::root()
    };
    assert_eq!(children[0], expected);
    assert_eq!(listing.entry(b"d/a").unwrap(), Some(expected));
    assert_eq!(listing.entry(b"").unwrap(), Some(Entry::root()));
    assert_eq!(listing.entry(b"link").unwrap().unwrap().kind, Kind::Symlink(b"d".as_slice().into()));
    assert_eq!(listing.entry(b"link/a").unwrap(), None);
}

#[test]
fn malformed_entries_are_rejected() {
    let xattr =
        |name: &str, size| wire::BuildFile { xattrs: [(name.into(), vec![0; size])].into(), ..file("x") };
    let mut listing = listing(&["d/", "f", "link -> d"]);
    for (file, cause) in [
        (file(""), "plain relative"),
        (file("/etc"), "plain relative"),
        (file("d/../x"), "plain relative"),
        (file("a\0b"), "plain relative"),
        (file("link/x"), "parent"),
        (file("f/x"), "parent"),
        (file("missing/x"), "parent"),
        (file("d -> /"), "twice"),
        (file("x -> "), "link target"),
        (file(&"a".repeat(256)), "255 bytes"),
        (file(&"a/".repeat(257)), "256 components"),
        (file(&"a".repeat(4096)), "4,095 bytes"),
        (wire::BuildFile { mode: 0o020_644, ..file("whiteout") }, "not a file"),
        (wire::BuildFile { size_bytes: u64::MAX, ..file("x") }, "1 PiB"),
        (xattr("", 1), "invalid name"),
        (xattr("user.a", MAX_XATTR_BYTES), "128 KiB"),
    ] {
        let error = listing.push(file).unwrap_err().to_string();
        assert!(error.contains(cause), "{error}");
    }
    assert_eq!(listing.len(), 3);
}

#[test]
fn the_totals_are_limited() {
    let mut full = listing(&["a"]);
    full.nodes.resize(MAX_FILES - 1, full.nodes[0].clone());
    full.push(file("b")).unwrap();
    assert!(full.push(file("c")).unwrap_err().to_string().contains("1,000,000 files"));
    let mut full = Listing { metadata_bytes: MAX_METADATA_BYTES - 1, ..Listing::default() };
    full.push(file("b")).unwrap();
    assert!(full.push(file("c")).unwrap_err().to_string().contains("256 MiB"));
}

proptest! {
    #![proptest_config(crate::ignore::tests::seeded())]

    #[test]
    fn any_listing_is_survived(lines in prop::collection::vec("[ab./]{0,4}( -> [ab./]{0,5})?", 0..40), path in "[ab./*]{0,6}") {
        let mut listing = Listing::default();
        for line in &lines {
            if listing.push(file(line)).is_ok() {
                prop_assert!(listing.entry(&file(line).path).unwrap().is_some());
            }
        }
        if let Ok(selection) = crate::select::select_exact(&listing, &path) {
            for entry in selection.files() {
                prop_assert_eq!(listing.entry(&entry.path).unwrap(), Some(entry.clone()));
            }
        }
    }
}

#[test]
fn an_unreadable_directory_fails_only_when_its_content_is_needed() {
    let mut listing = Listing::default();
    listing.push(wire::BuildFile { mode: 0o040_700, is_unreadable: true, ..file("data") }).unwrap();
    assert_eq!(listing.children(b"").unwrap().len(), 1);
    assert!(listing.entry(b"data").unwrap().is_some());
    assert_eq!(listing.children(b"data").unwrap_err().kind(), io::ErrorKind::PermissionDenied);
    assert_eq!(listing.entry(b"data/file").unwrap_err().kind(), io::ErrorKind::PermissionDenied);
}
