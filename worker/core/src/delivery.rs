//! The three-way rule by which a source's files reach a volume that containers also write to.
//!
//! A path that only the source has changed since the last delivery follows the source. One that a container has changed stays,
//! and is a conflict if the source has changed it to something else.

use proto::file_list::{Content, FileList};
use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
};

/// The three states of a tree.
#[derive(Debug)]
pub struct Trees<'a> {
    /// The last delivery.
    pub base: FileList,
    /// The source.
    pub wanted: &'a FileList,
    /// The volume's contents at those paths, at their [`journals`], and in directories that a file is to replace.
    pub current: BTreeMap<PathBuf, Content>,
}

/// The changes to a volume.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Plan {
    /// The paths to remove, in reverse order. A directory stays unless it is empty.
    pub remove: BTreeSet<PathBuf>,
    /// The paths to copy from the source afterwards, in order.
    pub write: BTreeSet<PathBuf>,
    /// The paths that both sides have changed.
    pub conflicts: Vec<PathBuf>,
}

/// Returns the files in which SQLite keeps changes to a database. They would corrupt another version of it.
pub fn journals(path: &Path) -> [PathBuf; 2] {
    ["-wal", "-journal"].map(|suffix| {
        let mut name = path.as_os_str().to_owned();
        name.push(suffix);
        PathBuf::from(name)
    })
}

/// Decides a delivery. With `overwrite`, the source wins all conflicts.
pub fn plan(trees: &Trees<'_>, overwrite: bool) -> Plan {
    let mut plan = Plan::default();
    let paths: BTreeSet<&PathBuf> = trees.base.keys().chain(trees.wanted.keys()).collect();
    for path in paths.into_iter().filter(|path| trees.is_pending(path)) {
        let is_wanted = trees.wanted.contains_key(path);
        // A container may have removed a parent, or replaced it with a link.
        let parents: Vec<&Path> = path
            .ancestors()
            .skip(1)
            .filter(|it| is_wanted && trees.wanted.contains_key(*it) && !plan.write.contains(*it))
            .filter(|it| trees.current.get(*it) != Some(&Content::Directory))
            .collect();
        let is_blocked = parents.iter().any(|it| trees.current.contains_key(*it));
        if !overwrite && (is_blocked || trees.is_changed(path)) {
            plan.conflicts.push(path.clone());
            continue;
        }
        plan.write.extend(parents.into_iter().map(Path::to_path_buf));
        plan.remove.extend(trees.written_journals(path));
        if is_wanted {
            plan.write.insert(path.clone());
        } else {
            plan.remove.insert(path.clone());
        }
    }
    plan
}

impl Trees<'_> {
    /// Whether the source has a change that the volume lacks.
    fn is_pending(&self, path: &Path) -> bool {
        let (base, wanted) = (content(&self.base, path), content(self.wanted, path));
        if self.current.get(path) != wanted {
            return base != wanted;
        }
        // Only the executable bit has changed.
        base == wanted && self.base.get(path) != self.wanted.get(path) && !self.is_changed(path)
    }

    /// Whether following the source would undo a container's change.
    fn is_changed(&self, path: &Path) -> bool {
        let (base, wanted) = (content(&self.base, path), content(self.wanted, path));
        let is_directory = |it: Option<&Content>| it == Some(&Content::Directory);
        match self.current.get(path) {
            // A change of type takes two steps, and a crash may have separated them.
            None if is_directory(base) != is_directory(wanted) => false,
            Some(Content::Directory) if wanted.is_some() => {
                let below = self.current.range(path.to_path_buf()..).map(|(it, _)| it);
                below.take_while(|it| it.starts_with(path)).any(|it| self.is_written(it))
            }
            current => current != base || !self.written_journals(path).is_empty(),
        }
    }

    fn written_journals(&self, path: &Path) -> Vec<PathBuf> {
        let is_file = matches!(self.current.get(path), Some(Content::File(_)));
        journals(path).into_iter().filter(|it| is_file && self.is_written(it)).collect()
    }

    /// Whether a path has contents that did not come from the source.
    fn is_written(&self, path: &Path) -> bool {
        ![None, content(&self.base, path), content(self.wanted, path)].contains(&self.current.get(path))
    }

    /// Returns the base of the next delivery. A conflict keeps its old base, so that it is reported again.
    pub fn next_base(&self, conflicts: &[PathBuf]) -> FileList {
        let mut next = self.wanted.clone();
        for path in conflicts {
            next.remove(path);
            next.extend(self.base.get(path).map(|entry| (path.clone(), entry.clone())));
        }
        next
    }
}

/// Returns the content of a path in a list.
pub fn content<'a>(list: &'a FileList, path: &Path) -> Option<&'a Content> {
    list.get(path).map(|entry| &entry.content)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::content_digest::{Algorithm, ContentDigest};

    /// Parses `DIRECTORY FILE=TEXT EXECUTABLE=TEXT*`.
    fn list(text: &str) -> FileList {
        let entry = |word: &str| match word.trim_end_matches('*').split_once('=') {
            Some((path, text)) => {
                let content = Content::File(ContentDigest::of(Algorithm::Sha256, text.as_bytes()));
                (PathBuf::from(path), content.with_mode(if word.ends_with('*') { 0o755 } else { 0o644 }))
            }
            None => (PathBuf::from(word), Content::Directory.with_mode(0)),
        };
        text.split_whitespace().map(entry).collect()
    }

    /// Returns the plan as `-REMOVED +WRITTEN !CONFLICT`.
    fn decide(base: &str, wanted: &str, current: &str, overwrite: bool) -> String {
        let current = list(current).into_iter().map(|(path, entry)| (path, entry.content)).collect();
        let plan = plan(&Trees { base: list(base), wanted: &list(wanted), current }, overwrite);
        let mut words: Vec<String> = plan.remove.iter().map(|it| format!("-{}", it.display())).collect();
        words.extend(plan.write.iter().map(|it| format!("+{}", it.display())));
        words.extend(plan.conflicts.iter().map(|it| format!("!{}", it.display())));
        words.join(" ")
    }

    #[test]
    fn a_path_follows_the_source_unless_a_container_changed_it() {
        for (base, wanted, current, expected, overwritten) in [
            ("a=1 b=1", "a=2 c=1", "a=1 b=1 upload=1", "-b +a +c", "-b +a +c"),
            ("a=1 b=1", "a=1 b=1", "a=3", "", ""),
            ("a=1 b=1", "a=2 c=1", "a=2 c=1", "", ""),
            ("a=1 b=1", "a=1* b=1*", "a=1 b=3", "+a", "+a"),
            ("a=1 b=1", "a=2 c=1", "a=3 b=3 c=3", "!a !b !c", "-b +a +c"),
            ("a=1", "a=2", "", "!a", "+a"),
            ("db=1", "db=2", "db=1 db-wal=3", "!db", "-db-wal +db"),
            ("db=1", "", "db=1 db-journal=3", "!db", "-db -db-journal"),
            ("d", "d d/a=1", "", "+d +d/a", "+d +d/a"),
            ("d", "d d/a=1", "d=3", "!d/a", "+d +d/a"),
            ("d=1", "d d/a=1", "d=1", "+d +d/a", "+d +d/a"),
            ("d d/a=1", "d=1", "d d/a=1", "-d/a +d", "-d/a +d"),
            ("d", "d=1", "d d/upload=1", "!d", "+d"),
        ] {
            let decided = [false, true].map(|overwrite| decide(base, wanted, current, overwrite));
            assert_eq!(decided, [expected, overwritten], "from `{base}` to `{wanted}` on `{current}`");
        }
    }
}
