//! Delivers the files of a source tree into a volume, one by one, by [`worker_core::delivery`]. All functions block.
//!
//! ```text
//! <volume>/.delivery/list       the last delivery; valid only while the mark on `_data` has its digest
//! <volume>/.delivery/unmarked   present if the file system has no marks, so that the list is trusted without one
//! <volume>/.delivery/spent      the permissions to overwrite that earlier deliveries had, one per line
//! <volume>/.delivery/pending    present if the last delivery was incomplete: its version, a newline, and its source's list
//! <volume>/.delivery/staging    new entries, which are marked and synced here, and then renamed into `_data`
//! ```
//!
//! Each entry carries its own mark, so the volume alone shows which files are unchanged: after a crash, on another node, and in
//! an old snapshot.

pub(super) mod marks;
#[cfg(test)]
mod tests;
mod tree;

use super::{DELIVERY, copy, directory_mark::identity, local, sync};
use proto::file_list::{self, Content, FileList};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, DirBuilder},
    io,
    os::unix::{
        ffi::OsStrExt,
        fs::{DirBuilderExt, MetadataExt, lchown},
    },
    path::{Path, PathBuf},
};
use tree::Tree;
use worker_core::delivery::{Plan, Trees, content, journals, plan};
use worker_files::remove_tree;

const LIST: &str = "list";
const UNMARKED: &str = "unmarked";
const SPENT: &str = "spent";
const PENDING: &str = "pending";
const STAGING: &str = "staging";

/// The destination and the options of a delivery.
#[derive(Debug, Default)]
pub(super) struct Delivery {
    /// The volume's data directory.
    pub data: PathBuf,
    /// Whether an entry gets the owner of the one that it replaces, or else of its directory, instead of the source's.
    pub inherits_owners: bool,
    /// The contents that filled the volume, by `./PATH` in ASCII escapes.
    pub seeded: BTreeMap<String, Content>,
    /// The sets of conflicts that the source wins, once. Each entry starts with the digest of a set, and ends with a
    /// [`Self::copy_id`].
    pub overwrite: Vec<String>,
    /// Paths that have left the source, but stay in the volume with everything below them.
    pub keep: Vec<String>,
}

impl Delivery {
    pub(super) fn new(data: &Path) -> Self {
        Self { data: data.to_owned(), ..Self::default() }
    }

    /// Whether this version of the source was the last one, and had no conflicts.
    pub(super) fn is_done(&self, version: &str) -> bool {
        marks::get(&self.data, marks::VERSION).as_deref() == Some(version) && self.stored_list().is_some()
    }

    /// Identifies the data directory. A move or restore creates another one.
    pub(super) fn copy_id(&self) -> io::Result<String> {
        identity(&self.data).map(|it| format!("{}-{}", it.inode, it.created.unwrap_or_default().as_nanos()))
    }

    /// Returns the plan for a source without changing anything.
    pub(super) fn check(&self, wanted: &FileList) -> io::Result<Plan> {
        let plan = plan(&self.observe(&Tree::open(&self.data)?, wanted)?, false);
        if plan != Plan::default() && self.is_relocated() {
            return Err(io::Error::other(format!("{} is a symlink or a mount point", self.data.display())));
        }
        Ok(plan)
    }

    /// Returns the version of the last delivery if it was incomplete, with the paths that still do not follow it.
    pub(super) fn undelivered(&self) -> io::Result<Option<(String, Vec<PathBuf>)>> {
        let bytes = match fs::read(self.file(PENDING)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            bytes => bytes?,
        };
        let mut parts = bytes.splitn(2, |byte| *byte == b'\n');
        let (Some(version), Some(wanted)) = (parts.next(), parts.next().and_then(file_list::decode)) else {
            return Err(io::Error::other(format!("{} is malformed", self.file(PENDING).display())));
        };
        let Plan { remove, write, conflicts } =
            plan(&self.observe(&Tree::open(&self.data)?, &wanted)?, false);
        let paths = conflicts.into_iter().chain(remove).chain(write).collect();
        Ok(Some((String::from_utf8_lossy(version).into_owned(), paths)))
    }

    /// Delivers a source, and returns the paths that could not follow it. The caller holds the volume's lock. Idempotent.
    pub(super) fn run(&self, source: &Path, version: &str) -> io::Result<Vec<PathBuf>> {
        let (tree, wanted) = (Tree::open(&self.data)?, Tree::open(source)?.list()?);
        let mut trees = self.observe(&tree, &wanted)?;
        let is_kept = |path: &&PathBuf| self.keep.iter().any(|kept| path.starts_with(kept));
        let released: Vec<PathBuf> = trees.base.keys().filter(is_kept).cloned().collect();
        for path in &released {
            trees.base.remove(path);
            tree.at(path, |at| marks::remove(at, marks::ENTRY))?;
        }
        // A rollback repeats an old permission, which does not cover what containers wrote since. The spent ones stay on
        // this node, so each is valid only for the copy that the user saw.
        let suffix = format!(" {}", self.copy_id()?);
        let spent = fs::read_to_string(self.file(SPENT)).unwrap_or_default();
        let mut permissions = self.overwrite.clone();
        permissions
            .retain(|it| it.ends_with(suffix.as_str()) && !spent.lines().any(|line| line == it.as_str()));
        let digest = file_list::digest_of_paths(&plan(&trees, false).conflicts);
        let overwrite = permissions.iter().any(|it| it.starts_with(digest.as_str()));
        let Plan { remove, write, mut conflicts } = plan(&trees, overwrite);
        let staging = self.file(STAGING);
        remove_tree(&staging)?;
        DirBuilder::new().recursive(true).mode(0o700).create(&staging)?;
        // Nothing can be renamed into it.
        if self.is_relocated() {
            return self.finish(version, &wanted, conflicts.into_iter().chain(remove).chain(write).collect());
        }
        for (index, path) in write.iter().enumerate() {
            let staged = staging.join(index.to_string());
            stage(&source.join(path), &staged)?;
            marks::set(&staged, marks::ENTRY, &marks::fingerprint(path, &wanted[path].content))?;
        }
        marks::remove(&self.data, marks::VERSION)?;
        sync(&staging)?;

        // A running container may have written since the plan.
        let may_change = |path: &Path| -> io::Result<bool> {
            Ok(overwrite || tree.entry(path, true)?.map(|it| it.content).as_ref() == trees.current.get(path))
        };
        for path in remove.iter().rev() {
            if may_change(path)? {
                tree.at(path, remove_entry)?;
            } else {
                conflicts.push(path.clone());
            }
        }
        for (index, path) in write.iter().enumerate() {
            let staged = staging.join(index.to_string());
            let is_occupied = !overwrite && !tree.children(path)?.is_empty();
            if is_occupied || !may_change(path)? || tree.at(path, |at| self.install(&staged, at))?.is_none() {
                conflicts.push(path.clone());
            }
        }
        if !permissions.is_empty() {
            fs::write(staging.join(SPENT), format!("{spent}{}\n", permissions.join("\n")))?;
            sync(&staging)?;
            fs::rename(staging.join(SPENT), self.file(SPENT))?;
        }
        self.record(&tree, &trees.next_base(&conflicts))?;
        if conflicts.is_empty() {
            marks::set(&self.data, marks::VERSION, version)?;
        }
        self.finish(version, &wanted, conflicts)
    }

    /// Records whether the delivery is incomplete, and removes the staging directory.
    fn finish(&self, version: &str, wanted: &FileList, conflicts: Vec<PathBuf>) -> io::Result<Vec<PathBuf>> {
        let (staging, pending) = (self.file(STAGING), self.file(PENDING));
        if !conflicts.is_empty() {
            fs::write(
                staging.join(PENDING),
                [format!("{version}\n").into_bytes(), file_list::encode(wanted)].concat(),
            )?;
            sync(&staging)?;
            fs::rename(staging.join(PENDING), pending)?;
        } else if pending.exists() {
            fs::remove_file(pending)?;
        }
        remove_tree(&staging).map(|()| conflicts)
    }

    /// Reads the volume's side of the comparison, and derives the base from the list and the marks.
    fn observe<'a>(&self, tree: &Tree, wanted: &'a FileList) -> io::Result<Trees<'a>> {
        let root_mark = marks::get(&self.data, marks::LIST);
        let is_wanted_list = root_mark == Some(file_list::digest(wanted));
        let list = self.stored_list().or_else(|| is_wanted_list.then(|| wanted.clone()));
        let is_first = root_mark.is_none() && list.is_none();
        let is_complete = list.is_some() && marks::get(&self.data, marks::VERSION).is_some();
        let mut paths = if is_complete { BTreeSet::new() } else { marked_paths(tree)? };
        let mut trees = Trees { base: list.unwrap_or_default(), wanted, current: BTreeMap::new() };
        paths.extend(trees.base.keys().chain(wanted.keys()).cloned());
        let mut related: Vec<PathBuf> = Vec::new();
        for path in &paths {
            let (old, new) = (content(&trees.base, path), content(wanted, path));
            let mark = entry_mark(tree, path)?;
            let is_marked = |it: &&Content| mark == Some(marks::fingerprint(path, it));
            let is_settled = trees.base.get(path) == wanted.get(path)
                && (mark.is_none() || new.filter(is_marked).is_some());
            let current = tree.entry(path, !is_settled)?.map(|it| it.content);
            let seeded = self.seeded.get(&format!("./{}", path.as_os_str().as_bytes().escape_ascii()));
            let seeded = seeded.filter(|it| is_first || current.as_ref() == Some(*it));
            let base = current.as_ref().filter(is_marked).or(new.filter(is_marked)).or(old).or(seeded);
            if let Some(base) = base.filter(|_| base != old).cloned() {
                let same = wanted.get(path).filter(|it| it.content == base).cloned();
                trees.base.insert(path.clone(), same.unwrap_or_else(|| base.with_mode(0)));
            }
            if !is_settled {
                related.extend(journals(path));
            }
            let is_replaced = |it: &Path| content(wanted, it).is_some_and(|it| *it != Content::Directory);
            if current == Some(Content::Directory) && path.ancestors().any(is_replaced) {
                related.extend(tree.children(path)?);
            }
            trees.current.extend(current.map(|it| (path.clone(), it)));
        }
        for path in related {
            let entry = tree.entry(&path, paths.contains(&path))?;
            trees.current.extend(entry.map(|it| (path, it.content)));
        }
        Ok(trees)
    }

    /// Renames a staged entry into the volume.
    fn install(&self, staged: &Path, to: &Path) -> io::Result<()> {
        let old = fs::symlink_metadata(to).ok();
        if self.inherits_owners {
            let parent = fs::metadata(to.parent().unwrap_or(to))?;
            let like = old.as_ref().unwrap_or(&parent);
            lchown(staged, Some(like.uid()), Some(like.gid()))?;
        }
        match (old.map(|it| it.is_dir()), fs::symlink_metadata(staged)?.is_dir()) {
            (Some(true), true) => return Ok(()),
            (Some(true), false) | (Some(false), true) => fs::rename(to, staged.with_extension("old"))?,
            (Some(false), false) | (None, _) => {}
        }
        fs::rename(staged, to)
    }

    fn record(&self, tree: &Tree, list: &FileList) -> io::Result<()> {
        for (path, entry) in list {
            tree.at(path, |at| marks::set(at, marks::ENTRY, &marks::fingerprint(path, &entry.content)))?;
        }
        let staged = self.file(STAGING).join(LIST);
        fs::write(&staged, file_list::encode(list))?;
        // The record must not reach the disk before the files.
        sync(&self.data)?;
        if !marks::set(&self.data, marks::LIST, &file_list::digest(list))? {
            fs::write(self.file(UNMARKED), "")?;
        }
        fs::rename(staged, self.file(LIST))
    }

    /// Returns the list of the last delivery, unless the data has been replaced since.
    fn stored_list(&self) -> Option<FileList> {
        let list = file_list::decode(&fs::read(self.file(LIST)).ok()?)?;
        let is_valid = marks::get(&self.data, marks::LIST) == Some(file_list::digest(&list));
        (is_valid || self.file(UNMARKED).exists()).then_some(list)
    }

    fn is_relocated(&self) -> bool {
        self.data.parent().is_some_and(local::is_relocated)
    }

    fn file(&self, name: &str) -> PathBuf {
        self.data.with_file_name(DELIVERY).join(name)
    }
}

/// Finds the delivered entries without a list. It enters no directory that a container created.
fn marked_paths(tree: &Tree) -> io::Result<BTreeSet<PathBuf>> {
    let (mut marked, mut pending) = (BTreeSet::new(), tree.children(Path::new(""))?);
    while let Some(path) = pending.pop() {
        if entry_mark(tree, &path)?.is_some() {
            pending.extend(tree.children(&path)?);
            marked.insert(path);
        }
    }
    Ok(marked)
}

fn entry_mark(tree: &Tree, path: &Path) -> io::Result<Option<String>> {
    Ok(tree.at(path, |at| Ok(marks::get(at, marks::ENTRY)))?.flatten())
}

/// Copies one entry, without the contents of a directory.
fn stage(from: &Path, to: &Path) -> io::Result<()> {
    let like = fs::symlink_metadata(from)?;
    if like.is_dir() {
        fs::create_dir(to).and_then(|()| copy::dress(from, to, &like))
    } else {
        copy::file(from, to, &like)
    }
}

/// Removes a file or an empty directory. A directory with contents becomes the containers'.
fn remove_entry(path: &Path) -> io::Result<()> {
    match fs::remove_dir(path) {
        Err(error) if error.kind() == io::ErrorKind::NotADirectory => fs::remove_file(path),
        Err(error) if error.kind() == io::ErrorKind::DirectoryNotEmpty => marks::remove(path, marks::ENTRY),
        removed => removed,
    }
}
