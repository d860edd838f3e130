//! A context in a tar archive. File contents go to one unlinked file, so no path of the archive reaches the file system.

use crate::{Context, ContextError, compression::decompress, error::not_listed, is_portable_xattr, sha256};
use build_core::{
    dockerfile,
    ignore::{self, Ignore},
    listing::{MAX_DEPTH, MAX_FILES},
};
use proto::wire::BuildFile;
use std::{
    cell::Cell,
    collections::BTreeMap,
    fs::File,
    io::{self, BufWriter, Read, Seek, Write},
    os::unix::fs::FileExt,
    path::Path,
    sync::Arc,
};
use tar::EntryType;

/// The largest sum of the file sizes in an archive, in bytes.
pub const MAX_ARCHIVE_BYTES: u64 = 32 << 30;
/// The most bytes in the headers of one entry, which the tar reader keeps in memory.
const MAX_HEADER_BYTES: u64 = 1 << 20;
/// The most bytes in all paths, link targets and extended attributes.
const MAX_METADATA_BYTES: usize = 128 << 20;
/// The memory that an extended attribute takes in addition to its name and value, in bytes.
const XATTR_OVERHEAD: usize = 256;
/// The most symbolic links on the path of a Dockerfile, as in Linux.
const MAX_LINKS: usize = 40;

const TYPE_MASK: u32 = 0o170_000;
const FIFO: u32 = 0o010_000;
const DIRECTORY: u32 = 0o040_000;
const CHAR_DEVICE: u32 = 0o020_000;
const BLOCK_DEVICE: u32 = 0o060_000;
const FILE: u32 = 0o100_000;
const SYMLINK: u32 = 0o120_000;

/// The files that extracting an archive would create, without devices.
pub struct ArchiveContext {
    spool: Arc<File>,
    /// A directory sorts before its content.
    nodes: BTreeMap<Vec<u8>, Node>,
    ignore: Ignore,
}

#[derive(Clone, Default)]
struct Node {
    mode: u32,
    modified_at: i64,
    size: u64,
    /// The position of the content in the spool.
    offset: u64,
    link_target: Vec<u8>,
    xattrs: Vec<(String, Vec<u8>)>,
}

impl Node {
    fn is(&self, kind: u32) -> bool {
        self.mode & TYPE_MASK == kind
    }
}

impl ArchiveContext {
    /// Reads an archive that is plain or compressed with gzip, bzip2, xz or zstd. Empty input is an empty context. Blocks.
    pub fn read(archive: impl Read, spool_directory: &Path) -> Result<Self, ContextError> {
        Self::read_within(archive, spool_directory, &mut |_| Ok(()))
    }

    /// Does the same, and calls `reserve` with the size of each file before it is written.
    pub fn read_within(
        archive: impl Read,
        spool_directory: &Path,
        reserve: &mut dyn FnMut(u64) -> io::Result<()>,
    ) -> Result<Self, ContextError> {
        let spool = tempfile::tempfile_in(spool_directory).map_err(|error| {
            let directory = spool_directory.display();
            ContextError::Archive(io::Error::other(format!("cannot create a file in {directory}: {error}")))
        })?;
        let nodes =
            decompress(archive).and_then(|tar| index(tar, &spool, reserve)).map_err(ContextError::Archive)?;
        Ok(Self { spool: Arc::new(spool), nodes, ignore: Ignore::default() })
    }

    /// Returns a Dockerfile and applies its ignore file. The content is cut one byte past the parser's limit.
    pub fn dockerfile(&mut self, path: &str) -> Result<Vec<u8>, ContextError> {
        let fallback = (path == "Dockerfile").then_some("dockerfile");
        for path in [path].into_iter().chain(fallback) {
            if let Some(content) = self.content(path, dockerfile::MAX_BYTES)? {
                self.apply_ignore_file(Some(path))?;
                return Ok(content);
            }
        }
        Err(ContextError::NoDockerfile(path.to_owned()))
    }

    /// Applies `DOCKERFILE.dockerignore` if the archive has it, or else `.dockerignore`.
    pub fn apply_ignore_file(&mut self, dockerfile: Option<&str>) -> Result<(), ContextError> {
        for path in dockerfile.into_iter().chain([""]).map(|name| format!("{name}.dockerignore")) {
            if let Some(content) = self.content(&path, ignore::MAX_BYTES)? {
                let parsed = Ignore::parse(&content);
                self.ignore = parsed.map_err(|cause| ContextError::Ignore { path: path.into(), cause })?;
                break;
            }
        }
        Ok(())
    }

    /// Restricts the ignore file to itself and the Dockerfile, as dockerd does. Docker's clients have applied it to all other files.
    pub fn ignore_only_build_files(&mut self, dockerfile: &str) {
        let ignore = std::mem::take(&mut self.ignore);
        for path in [dockerfile, ".dockerignore"].map(|path| normalize(path.as_bytes()).unwrap_or_default()) {
            if ignore.excludes(&path) && self.nodes.get(&path).is_some_and(|node| !node.is(DIRECTORY)) {
                self.nodes.remove(&path);
            }
        }
    }

    /// Returns at most `limit + 1` bytes of a regular file.
    fn content(&self, path: &str, limit: usize) -> Result<Option<Vec<u8>>, ContextError> {
        let Some(node) = self.resolve(path.as_bytes()).filter(|node| node.is(FILE)) else { return Ok(None) };
        let mut content = Vec::new();
        let read = self.section(node).take(limit as u64 + 1).read_to_end(&mut content);
        read.map_err(|cause| ContextError::Read { path: path.into(), cause })?;
        Ok(Some(content))
    }

    /// Follows symbolic links, with the archive as the root directory.
    fn resolve<'a>(&'a self, path: &'a [u8]) -> Option<&'a Node> {
        let mut remaining: Vec<&[u8]> = components(path).rev().collect();
        let (mut resolved, mut links) = (Vec::<&[u8]>::new(), 0);
        while let Some(name) = remaining.pop() {
            if name == b".." {
                resolved.pop();
                continue;
            }
            resolved.push(name);
            let node = self.nodes.get(&resolved.join(&b'/'))?;
            if node.is(SYMLINK) {
                links += 1;
                if links > MAX_LINKS {
                    return None;
                }
                resolved.truncate(if node.link_target.starts_with(b"/") { 0 } else { resolved.len() - 1 });
                remaining.extend(components(&node.link_target).rev());
            }
        }
        self.nodes.get(&resolved.join(&b'/'))
    }

    fn section(&self, node: &Node) -> Section {
        Section { spool: self.spool.clone(), offset: node.offset, end: node.offset + node.size }
    }

    fn open_listed(&self, path: &[u8]) -> io::Result<Section> {
        let node = self.nodes.get(path).filter(|node| node.is(FILE) && !self.ignore.excludes(path));
        node.map(|node| self.section(node)).ok_or_else(not_listed)
    }
}

impl Context for ArchiveContext {
    fn list(&self, each: &mut dyn FnMut(BuildFile) -> io::Result<()>) -> io::Result<()> {
        // Excluded directories are listed only if they have included content.
        let mut withheld = BTreeMap::new();
        for (path, node) in &self.nodes {
            if self.ignore.excludes(path) {
                if node.is(DIRECTORY) {
                    withheld.insert(path.as_slice(), node);
                }
                continue;
            }
            let parents = parents(path).filter_map(|parent| withheld.remove_entry(parent));
            for (path, node) in parents.chain([(path.as_slice(), node)]) {
                each(BuildFile {
                    path: path.to_vec(),
                    mode: node.mode,
                    size_bytes: node.size,
                    modified_at: node.modified_at,
                    modified_nanos: 0,
                    link_target: node.link_target.clone(),
                    xattrs: node.xattrs.iter().cloned().collect(),
                    is_unreadable: false,
                })?;
            }
        }
        Ok(())
    }

    fn digest(&self, path: &[u8]) -> io::Result<[u8; 32]> {
        sha256(self.open_listed(path)?)
    }

    fn read(&self, path: &[u8]) -> io::Result<Box<dyn Read + Send>> {
        Ok(Box::new(self.open_listed(path)?))
    }
}

/// The entries of an archive that an [`ArchiveContext`] omits or lists as copies.
#[derive(Debug, Default)]
pub struct SpecialFiles {
    /// The target of each hard link, by path.
    pub hard_links: BTreeMap<Vec<u8>, Vec<u8>>,
    /// Each device, with its major and minor number.
    pub devices: Vec<(BuildFile, u32, u32)>,
}

impl SpecialFiles {
    /// Reads the headers of a builder's plain archive, from its start. Blocks.
    pub fn read(mut archive: impl Read + Seek) -> io::Result<Self> {
        archive.rewind()?;
        let (mut archive, mut special) = (tar::Archive::new(archive), Self::default());
        for entry in archive.entries_with_seek()? {
            let entry = entry?;
            let (path, header) = (normalize(&entry.path_bytes())?, entry.header());
            let kind = match header.entry_type() {
                EntryType::Char => CHAR_DEVICE,
                EntryType::Block => BLOCK_DEVICE,
                EntryType::Link => {
                    special.hard_links.insert(path, normalize(&entry.link_name_bytes().unwrap_or_default())?);
                    continue;
                }
                _ => continue,
            };
            let (mode, modified_at) = (kind | (header.mode()? & 0o7777), header.mtime()? as i64);
            let (major, minor) = (header.device_major()?.unwrap_or(0), header.device_minor()?.unwrap_or(0));
            special.devices.push((BuildFile { path, mode, modified_at, ..Default::default() }, major, minor));
        }
        Ok(special)
    }
}

/// One file's range of the spool.
struct Section {
    spool: Arc<File>,
    offset: u64,
    end: u64,
}

impl Read for Section {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = (self.end - self.offset).min(buffer.len() as u64) as usize;
        self.spool.read_exact_at(&mut buffer[..length], self.offset)?;
        self.offset += length as u64;
        Ok(length)
    }
}

/// A reader that fails once it has used up a budget of bytes.
struct Budgeted<'a, R> {
    inner: R,
    budget: &'a Cell<u64>,
}

impl<R: Read> Read for Budgeted<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.inner.read(buffer)?;
        let left = self.budget.get().checked_sub(length as u64);
        self.budget
            .set(left.ok_or_else(|| io::Error::other("an entry's headers exceed the limit of 1 MiB"))?);
        Ok(length)
    }
}

/// Reads a tar stream, and appends the contents of its files to `spool`.
fn index(
    tar: impl Read,
    spool: &File,
    reserve: &mut dyn FnMut(u64) -> io::Result<()>,
) -> io::Result<BTreeMap<Vec<u8>, Node>> {
    let budget = Cell::new(MAX_HEADER_BYTES);
    let mut archive = tar::Archive::new(Budgeted { inner: tar, budget: &budget });
    let mut spool = BufWriter::with_capacity(256 << 10, spool);
    let (mut tree, mut offset, mut early_links) = (Tree::default(), 0, Vec::new());
    for entry in archive.entries()? {
        let mut entry = entry?;
        let path = normalize(&entry.path_bytes())?;
        tree.charge(&path, &Node::default())?;
        if entry.header().entry_type().is_hard_link() {
            let target = normalize(&entry.link_name_bytes().unwrap_or_default())?;
            if tree.nodes.contains_key(&target) {
                tree.link(path, &target)?;
            } else {
                tree.metadata_bytes += target.len();
                early_links.push((path, target));
            }
        } else if let Some(mut node) = describe(&mut entry, &path)? {
            if node.is(FILE) {
                (node.offset, node.size) = (offset, entry.size());
                if node.size > MAX_ARCHIVE_BYTES - offset {
                    return Err(io::Error::other("its files exceed the limit of 32 GiB"));
                }
                reserve(node.size)?;
                budget.set(u64::MAX);
                if io::copy(&mut entry, &mut spool)? != node.size {
                    return Err(invalid(&path, "is truncated"));
                }
                offset += node.size;
            }
            tree.insert(path, node)?;
        }
        budget.set(MAX_HEADER_BYTES);
    }
    for (path, target) in early_links {
        if !tree.nodes.contains_key(&path) {
            tree.link(path, &target)?;
        }
    }
    // The checksum of a compressed stream follows the archive's padding.
    io::copy(&mut archive.into_inner().inner.take(MAX_HEADER_BYTES), &mut io::sink())?;
    spool.flush()?;
    Ok(tree.nodes)
}

/// Returns an entry's metadata, or `None` for a device or a global header.
fn describe<R: Read>(entry: &mut tar::Entry<'_, R>, path: &[u8]) -> io::Result<Option<Node>> {
    let kind = match entry.header().entry_type() {
        EntryType::Regular if entry.path_bytes().ends_with(b"/") => DIRECTORY,
        EntryType::Regular | EntryType::Continuous | EntryType::GNUSparse => FILE,
        EntryType::Directory => DIRECTORY,
        EntryType::Symlink => SYMLINK,
        EntryType::Fifo => FIFO,
        EntryType::Char | EntryType::Block | EntryType::XGlobalHeader => return Ok(None),
        _ => return Err(invalid(path, "has an unsupported type")),
    };
    let mut node = Node {
        mode: kind | (entry.header().mode()? & 0o7777),
        modified_at: entry.header().mtime().map_or(0, |seconds| i64::try_from(seconds).unwrap_or(0)),
        ..Default::default()
    };
    if kind == SYMLINK {
        node.mode |= 0o777;
        node.link_target = entry.link_name_bytes().unwrap_or_default().into_owned();
    }
    for extension in entry.pax_extensions()?.into_iter().flatten().flatten() {
        let key = extension.key().unwrap_or_default();
        if key.starts_with("GNU.sparse.") {
            return Err(invalid(path, "is a sparse file in PAX format: create the archive without --sparse"));
        }
        if let Some(name) = key.strip_prefix("SCHILY.xattr.").filter(|name| is_portable_xattr(name)) {
            node.xattrs.push((name.to_owned(), extension.value_bytes().to_vec()));
        }
    }
    Ok(Some(node))
}

/// The entries read so far.
#[derive(Default)]
struct Tree {
    nodes: BTreeMap<Vec<u8>, Node>,
    /// The number of entries and implied directories, including replaced and skipped ones.
    count: usize,
    metadata_bytes: usize,
}

impl Tree {
    /// Counts an entry against the limits.
    fn charge(&mut self, path: &[u8], node: &Node) -> io::Result<()> {
        self.count += 1;
        if self.count > MAX_FILES {
            return Err(io::Error::other(format!("it exceeds the limit of {MAX_FILES} files")));
        }
        self.metadata_bytes += path.len();
        self.charge_metadata(node)
    }

    fn charge_metadata(&mut self, node: &Node) -> io::Result<()> {
        let xattrs = node.xattrs.iter().map(|(name, value)| XATTR_OVERHEAD + name.len() + value.len());
        self.metadata_bytes += node.link_target.len() + xattrs.sum::<usize>();
        if self.metadata_bytes > MAX_METADATA_BYTES {
            return Err(io::Error::other("its paths and extended attributes exceed the limit of 128 MiB"));
        }
        Ok(())
    }

    /// Adds an entry and its missing parents. It replaces an earlier one, as in extraction.
    fn insert(&mut self, path: Vec<u8>, node: Node) -> io::Result<()> {
        if path.is_empty() {
            return Ok(());
        }
        self.charge_metadata(&node)?;
        for parent in parents(&path) {
            match self.nodes.get(parent) {
                Some(existing) if existing.is(DIRECTORY) => {}
                Some(_) => return Err(invalid(&path, "is below an entry that is not a directory")),
                None => {
                    let implied = Node { mode: DIRECTORY | 0o755, ..Default::default() };
                    self.charge(parent, &implied)?;
                    self.nodes.insert(parent.to_vec(), implied);
                }
            }
        }
        if !node.is(DIRECTORY) && self.nodes.get(&path).is_some_and(|old| old.is(DIRECTORY)) {
            // `0` is the byte after `/`.
            let [start, end] = [b"/", b"0"].map(|suffix| [path.as_slice(), suffix].concat());
            self.nodes.extract_if(start..end, |_, _| true).for_each(drop);
        }
        self.nodes.insert(path, node);
        Ok(())
    }

    /// Adds a hard link as a copy that shares the content.
    fn link(&mut self, path: Vec<u8>, target: &[u8]) -> io::Result<()> {
        let node = self.nodes.get(target).filter(|node| !node.is(DIRECTORY)).cloned();
        let node =
            node.ok_or_else(|| invalid(&path, "is a hard link to a file that is not in the archive"))?;
        self.insert(path, node)
    }
}

fn components(path: &[u8]) -> impl DoubleEndedIterator<Item = &[u8]> {
    path.split(|byte| *byte == b'/').filter(|name| !name.is_empty() && *name != b".")
}

/// Returns the parent directories of a normalized path, outermost first.
fn parents(path: &[u8]) -> impl Iterator<Item = &[u8]> {
    (0..path.len()).filter(move |index| path[*index] == b'/').map(move |index| &path[..index])
}

fn normalize(path: &[u8]) -> io::Result<Vec<u8>> {
    let mut names = Vec::new();
    for name in components(path) {
        if name != b".." {
            names.push(name);
        } else if names.pop().is_none() {
            return Err(invalid(path, "is outside of the context"));
        }
    }
    if names.len() > MAX_DEPTH {
        return Err(invalid(path, &format!("is more than {MAX_DEPTH} directories deep")));
    }
    Ok(names.join(&b'/'))
}

fn invalid(path: &[u8], reason: &str) -> io::Error {
    let path = String::from_utf8_lossy(&path[..path.len().min(256)]);
    io::Error::new(io::ErrorKind::InvalidData, format!("`{}` {reason}", path.escape_debug()))
}
