//! The files that a source of `COPY` or `ADD` names, by BuildKit's rules.
//!
//! A link in the source path is followed, with the tree as the root directory. A link below a selected directory is
//! copied as a link.

mod fingerprint;
#[cfg(test)]
mod tests;

use crate::glob::{self, GlobSet, Syntax, has_wildcards};
use crate::ignore::{Ignore, IgnoreError};
use crate::plan::CopyFiles;
use crate::tree::{Entry, Kind, Tree};
use crate::tree_path::{MAX_PATH_BYTES, components, display, join, normalize, resolve, split};
use std::io;

/// The most entries that are read for one source. Links can make a wildcard match the same directory many times.
pub const MAX_ENTRIES: usize = 2_000_000;
/// The most bytes in the paths, link targets and extended attributes of those entries.
const MAX_METADATA_BYTES: usize = 512 << 20;

/// A source that cannot be selected. Paths and patterns are escaped for display.
#[derive(Debug, thiserror::Error)]
pub enum SelectError {
    /// The path, or the target of its link, does not exist.
    #[error("`/{0}` not found: check the path, the targets of its links, and .dockerignore")]
    NotFound(String),
    /// A pattern is malformed.
    #[error("invalid pattern `{pattern}`: {reason}")]
    Pattern {
        /// The pattern.
        pattern: String,
        /// The cause and the next step.
        reason: &'static str,
    },
    /// The source exceeds a limit.
    #[error("the source exceeds the limit of 2,000,000 files or 512 MiB of paths: copy it in several steps")]
    TooLarge,
    /// The tree cannot be read.
    #[error("cannot read `/{path}`: {error}")]
    Read {
        /// The path in the tree.
        path: String,
        /// The cause.
        error: io::Error,
    },
}

/// The result of selecting a source. The default is empty.
#[derive(Debug, Clone, Default)]
pub struct Selection {
    matches: Vec<Match>,
}

/// A file or directory that a source names.
#[derive(Debug, Clone)]
pub struct Match {
    /// The last component of the path before links were followed. A file gets this name in a destination directory.
    pub name: Box<[u8]>,
    /// The file or directory. It is never a link.
    pub root: Entry,
    /// Whether the destination takes the attributes of a directory. `COPY` copies only the content.
    pub keeps_root: bool,
    /// The selected entries below a directory. Each comes after its parent, and siblings are adjacent.
    pub entries: Vec<Entry>,
    /// Whether each entry is a directory that is selected only as the parent of another entry.
    pub is_implied: Vec<bool>,
}

impl Match {
    /// Returns the path of one of the entries relative to the root.
    pub fn relative<'a>(&self, entry: &'a Entry) -> &'a [u8] {
        relative(&self.root, entry)
    }
}

impl Selection {
    /// Returns the matches, in the order in which they are copied.
    pub fn matches(&self) -> &[Match] {
        &self.matches
    }

    /// Returns the regular files, in the order of the matches and their entries.
    pub fn files(&self) -> impl Iterator<Item = &Entry> {
        let entries = self.matches.iter().flat_map(|found| [&found.root].into_iter().chain(&found.entries));
        entries.filter(|entry| matches!(entry.kind, Kind::File(_)))
    }
}

/// Selects a source of `COPY` or `ADD`. A wildcard without matches selects nothing, but its directory must exist.
pub fn select(tree: &dyn Tree, pattern: &str, options: &CopyFiles) -> Result<Selection, SelectError> {
    if pattern.len() > MAX_PATH_BYTES {
        return Err(invalid(pattern.as_bytes(), "it is longer than 4,095 bytes: shorten it"));
    }
    let (source, kept) = match pattern.split_once("/./") {
        _ if !options.keeps_parents => (pattern, ""),
        Some(parts) => parts,
        None => ("", pattern),
    };
    let (source, kept) = (normalize(source.as_bytes()), normalize(kept.as_bytes()));
    let mut selector = Selector::new(tree);
    selector.exclude = Ignore::from_patterns(&options.excludes).map_err(|error| match error {
        IgnoreError::Pattern { pattern, reason, .. } => SelectError::Pattern { pattern, reason },
        _ => invalid(b"--exclude", "the patterns are longer than 256 KiB: use wildcards to shorten them"),
    })?;
    if !kept.is_empty() {
        selector.include = Some(compile(&kept, Syntax::Ignore)?);
    }
    let mut matches = Vec::new();
    if has_wildcards(&source) {
        let paths = selector.expand(&source)?;
        matches.reserve_exact(paths.len());
        for path in paths {
            let is_excluded = selector.exclude.excludes(split(&path).1);
            match selector.select(&path) {
                Ok(found) if is_excluded && found.root.kind != Kind::Directory => {}
                Err(SelectError::NotFound(_)) if is_excluded => {}
                found => matches.push(found?),
            }
        }
    } else {
        let found = selector.select(&source)?;
        if !kept.is_empty() && !has_wildcards(&kept) {
            let required = join(&found.root.path, &kept);
            if tree.entry(&required).map_err(unreadable(&required))?.is_none() {
                return Err(SelectError::NotFound(display(&join(&source, &kept))));
            }
        }
        matches.push(found);
    }
    Ok(Selection { matches })
}

/// Selects one path, without wildcards. A directory other than the tree's root keeps its own attributes.
pub fn select_exact(tree: &dyn Tree, path: &str) -> Result<Selection, SelectError> {
    let mut found = Selector::new(tree).select(&normalize(path.as_bytes()))?;
    found.keeps_root = !found.root.path.is_empty();
    Ok(Selection { matches: vec![found] })
}

struct Selector<'a> {
    tree: &'a dyn Tree,
    /// The pattern of `--parents`.
    include: Option<GlobSet>,
    exclude: Ignore,
    entries_read: usize,
    bytes_read: usize,
}

impl<'a> Selector<'a> {
    fn new(tree: &'a dyn Tree) -> Self {
        Self { tree, include: None, exclude: Ignore::default(), entries_read: 0, bytes_read: 0 }
    }

    fn follow(&self, path: &[u8]) -> Result<Entry, SelectError> {
        let entry = resolve(self.tree, b"", path).and_then(|resolved| self.tree.entry(&resolved));
        entry.map_err(unreadable(path))?.ok_or_else(|| SelectError::NotFound(display(path)))
    }

    fn children(&mut self, directory: &[u8]) -> Result<Vec<Entry>, SelectError> {
        let children = self.tree.children(directory).map_err(unreadable(directory))?;
        self.entries_read += children.len();
        for entry in &children {
            let xattrs: usize = entry.xattrs.iter().map(|(name, value)| name.len() + value.len()).sum();
            let target = if let Kind::Symlink(target) = &entry.kind { target.len() } else { 0 };
            self.bytes_read += entry.path.len() + xattrs + target;
        }
        if self.entries_read > MAX_ENTRIES || self.bytes_read > MAX_METADATA_BYTES {
            return Err(SelectError::TooLarge);
        }
        Ok(children)
    }

    /// Returns the paths that match a pattern. Links are followed only before the first wildcard.
    fn expand(&mut self, pattern: &[u8]) -> Result<Vec<Box<[u8]>>, SelectError> {
        let names: Vec<&[u8]> = components(pattern).collect();
        let (plain, wild) = names.split_at(names.iter().take_while(|name| !has_wildcards(name)).count());
        let base = self.follow(&plain.join(&b'/'))?;
        let mut paths = if base.kind == Kind::Directory { vec![base.path] } else { Vec::new() };
        for (index, name) in wild.iter().enumerate() {
            let (glob, is_last) = (compile(name, Syntax::Source)?, index + 1 == wild.len());
            for directory in std::mem::take(&mut paths) {
                let children = self.children(&directory)?.into_iter();
                let children = children.filter(|entry| is_last || entry.kind == Kind::Directory);
                let children = children.map(|entry| entry.path);
                paths.extend(children.filter(|path| glob.matches(split(path).1).last().is_some()));
            }
        }
        Ok(paths)
    }

    /// Returns whether an entry is selected, and whether entries below it may be.
    fn filter(&self, path: &[u8], is_directory: bool) -> (bool, bool) {
        let (is_included, may_include) = self.include.as_ref().map_or((true, true), |include| {
            let matches = include.matches(path);
            (matches.last().is_some(), matches.last().is_some() || matches.possible_below().next().is_some())
        });
        (
            is_included && !self.exclude.excludes(path),
            is_directory && may_include && self.exclude.may_include_below(path),
        )
    }

    /// Selects a path and the entries below it, breadth first.
    fn select(&mut self, path: &[u8]) -> Result<Match, SelectError> {
        let root = self.follow(path)?;
        let (mut entries, mut is_implied) = (Vec::<Entry>::new(), Vec::new());
        // The index of each entry's parent, and the directories that are still to be read. `None` is the root.
        let mut parents: Vec<Option<u32>> = Vec::new();
        let mut pending = std::collections::VecDeque::new();
        if root.kind == Kind::Directory {
            pending.push_back(None);
        }
        while let Some(parent) = pending.pop_front() {
            let directory = parent.map_or(&root, |index: u32| &entries[index as usize]);
            let mut children = self.children(&directory.path)?;
            children.retain(|entry| {
                let (is_selected, descends) =
                    self.filter(relative(&root, entry), entry.kind == Kind::Directory);
                if descends {
                    pending.push_back(Some(parents.len() as u32));
                }
                if is_selected || descends {
                    parents.push(parent);
                    is_implied.push(!is_selected);
                }
                is_selected || descends
            });
            // The larger vector is extended, so that a huge directory is not in memory twice.
            if children.len() > entries.len() {
                children.reserve_exact(entries.len());
                children.splice(0..0, entries);
                entries = children;
            } else {
                entries.append(&mut children);
            }
        }
        let mut is_needed: Vec<bool> = is_implied.iter().map(|is_implied| !is_implied).collect();
        for (index, parent) in parents.iter().enumerate().rev() {
            if let Some(parent) = parent {
                is_needed[*parent as usize] |= is_needed[index];
            }
        }
        retain(&mut entries, &is_needed);
        retain(&mut is_implied, &is_needed);
        Ok(Match { name: split(path).1.into(), root, keeps_root: false, entries, is_implied })
    }
}

fn retain<T>(items: &mut Vec<T>, is_kept: &[bool]) {
    let mut is_kept = is_kept.iter();
    items.retain(|_| is_kept.next() == Some(&true));
    items.shrink_to_fit();
}

fn relative<'a>(root: &Entry, entry: &'a Entry) -> &'a [u8] {
    let rest = &entry.path[root.path.len()..];
    rest.strip_prefix(b"/").unwrap_or(rest)
}

fn compile(pattern: &[u8], syntax: Syntax) -> Result<GlobSet, SelectError> {
    Ok(GlobSet::new(vec![glob::parse(pattern, syntax).map_err(|reason| invalid(pattern, reason))?]))
}

fn invalid(pattern: &[u8], reason: &'static str) -> SelectError {
    SelectError::Pattern { pattern: display(pattern), reason }
}

fn unreadable(path: &[u8]) -> impl FnOnce(io::Error) -> SelectError {
    move |error| SelectError::Read { path: display(path), error }
}
