//! Paths in a [`Tree`], and the resolution of symbolic links inside it.

use crate::tree::{Entry, Kind, Tree};
use std::io;

/// The longest path or link target, in bytes, as in Linux.
pub const MAX_PATH_BYTES: usize = 4095;
/// The most symbolic links in one path, as in Linux.
const MAX_LINKS: usize = 40;
/// The most components in one path, including those of its links.
const MAX_COMPONENTS: usize = 4096;

/// Returns the components of a path, without empty ones and `.`.
pub fn components(path: &[u8]) -> impl DoubleEndedIterator<Item = &[u8]> {
    path.split(|byte| *byte == b'/').filter(|name| !matches!(*name, b"" | b"."))
}

/// Appends a relative path to a directory. Either may be empty.
pub fn join(directory: &[u8], path: &[u8]) -> Vec<u8> {
    let separator: &[u8] = if directory.is_empty() || path.is_empty() { b"" } else { b"/" };
    [directory, separator, path].concat()
}

/// Splits a path into its directory and its last component.
pub fn split(path: &[u8]) -> (&[u8], &[u8]) {
    match path.iter().rposition(|byte| *byte == b'/') {
        Some(slash) => (&path[..slash], &path[slash + 1..]),
        None => (&[], path),
    }
}

/// Makes a path relative to the root and removes `.` and `..`, without following links. The root is its own parent.
pub fn normalize(path: &[u8]) -> Vec<u8> {
    let mut names = Vec::new();
    for name in components(path) {
        if name == b".." {
            names.pop();
        } else {
            names.push(name);
        }
    }
    names.join(&b'/')
}

/// Follows every link in `path` as if the directory `root` were `/`. The result starts with `root`, and need not exist.
pub fn resolve(tree: &dyn Tree, root: &[u8], path: &[u8]) -> io::Result<Vec<u8>> {
    let reversed = |path: &[u8]| components(path).rev().map(<[u8]>::to_vec).collect::<Vec<_>>();
    let (mut pending, mut resolved, mut links) = (reversed(path), root.to_vec(), 0);
    for _ in 0..MAX_COMPONENTS {
        let Some(name) = pending.pop() else { return Ok(resolved) };
        if name == b".." {
            resolved.truncate(split(&resolved).0.len().max(root.len()));
            continue;
        }
        let next = join(&resolved, &name);
        if next.len() > MAX_PATH_BYTES {
            break;
        }
        let Some(Entry { kind: Kind::Symlink(target), .. }) = tree.entry(&next)? else {
            resolved = next;
            continue;
        };
        links += 1;
        if links > MAX_LINKS {
            return Err(io::Error::other("too many levels of symbolic links"));
        }
        if target.starts_with(b"/") {
            resolved.truncate(root.len());
        }
        pending.extend(reversed(&target));
    }
    Err(io::Error::other("the path is too long"))
}

/// Formats a path or a pattern for a message: shortened, and with control characters escaped.
pub fn display(path: &[u8]) -> String {
    const MAX_BYTES: usize = 300;
    let mut shown = String::new();
    for character in String::from_utf8_lossy(&path[..path.len().min(MAX_BYTES)]).chars() {
        match character {
            '\\' | '\'' | '"' => shown.push(character),
            _ => shown.extend(character.escape_debug()),
        }
    }
    if path.len() > MAX_BYTES {
        shown.push_str("...");
    }
    shown
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::listing::tests::listing;

    #[test]
    fn links_never_lead_out_of_the_root() {
        let tree = listing(&["a/", "a/b/", "a/up -> ../../..", "a/absolute -> /b", "loop -> loop"]);
        let resolved = |root: &str, path: &str| {
            resolve(&tree, root.as_bytes(), path.as_bytes()).map(|path| display(&path))
        };
        assert_eq!(resolved("", "a/up/etc/passwd").unwrap(), "etc/passwd");
        assert_eq!(resolved("", "/a/absolute/x").unwrap(), "b/x");
        assert_eq!(resolved("", "missing/../a/up").unwrap(), "");
        assert_eq!(resolved("a", "up/x").unwrap(), "a/x");
        assert_eq!(resolved("a", "absolute/x").unwrap(), "a/b/x");
        assert!(resolved("", "loop").unwrap_err().to_string().contains("symbolic links"));
    }

    #[test]
    fn control_characters_are_escaped() {
        assert_eq!(display("é\\'\x1b[2J\n".as_bytes()), "é\\'\\u{1b}[2J\\n");
    }
}
