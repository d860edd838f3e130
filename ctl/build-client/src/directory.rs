//! A context in a local directory.

use crate::{
    Context, ContextError, digest_cache::DigestCache, error::not_listed, is_portable_xattr, sha256,
    stamp::Stamp,
};
use build_core::{
    ignore::{self, Ignore},
    listing::MAX_DEPTH,
};
use proto::wire::BuildFile;
use rustix::{
    fs::{Access, OFlags, access},
    io::Errno,
};
use std::{
    collections::HashMap,
    ffi::OsStr,
    fs::{self, File, Metadata},
    io::{self, BufReader, ErrorKind, Read},
    os::unix::{
        ffi::{OsStrExt, OsStringExt},
        fs::{FileTypeExt, MetadataExt, OpenOptionsExt},
    },
    path::{Path, PathBuf},
    sync::{Mutex, MutexGuard, PoisonError},
    time::SystemTime,
};

/// A directory, without the files that its ignore file excludes, and without sockets and devices.
pub struct DirectoryContext {
    root: PathBuf,
    ignore: Ignore,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The regular files that were listed.
    listed: HashMap<Box<[u8]>, Stamp>,
    digests: Option<DigestCache>,
}

impl DirectoryContext {
    /// Opens a directory. The ignore file is `DOCKERFILE.dockerignore` if that exists, or else `.dockerignore` in the directory.
    pub fn open(root: &Path, dockerfile: Option<&Path>) -> Result<Self, ContextError> {
        let canonical = fs::read_dir(root)
            .and_then(|_| root.canonicalize())
            .map_err(|cause| ContextError::Open { path: root.to_owned(), cause })?;
        let own = dockerfile.map(|path| {
            let mut name = path.as_os_str().to_owned();
            name.push(".dockerignore");
            PathBuf::from(name)
        });
        let ignore = read_ignore_file(own.into_iter().chain([root.join(".dockerignore")]))?;
        Ok(Self { root: canonical, ignore, state: Mutex::default() })
    }

    /// Reuses the digests of unchanged files that [`Self::save_digests`] stored in `directory`.
    pub fn load_digests(&self, directory: &Path) {
        self.state().digests = DigestCache::load(directory, &self.root);
    }

    /// Stores the digests for later builds, if [`Self::load_digests`] was called.
    pub fn save_digests(&self) -> io::Result<()> {
        let state = self.state();
        state.digests.as_ref().map_or(Ok(()), |digests| digests.save(state.listed.values().copied()))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn locate(&self, path: &[u8]) -> PathBuf {
        self.root.join(OsStr::from_bytes(path))
    }

    /// Opens a listed file. Comparing the inode also detects a parent that was replaced by a symbolic link.
    fn open_listed(&self, path: &[u8]) -> io::Result<ListedFile> {
        let stamp = self.state().listed.get(path).copied().ok_or_else(not_listed)?;
        // NONBLOCK: opening a FIFO that replaced the file would wait for a writer.
        let flags = OFlags::NOFOLLOW | OFlags::NONBLOCK;
        let file = match File::options().read(true).custom_flags(flags.bits() as i32).open(self.locate(path))
        {
            Ok(file) => file,
            Err(error) => {
                let metadata = fs::symlink_metadata(self.locate(path));
                let is_same = metadata.is_ok_and(|metadata| Stamp::of(&metadata) == stamp);
                return Err(if is_same { error } else { changed() });
            }
        };
        let file = ListedFile { file, stamp, remaining: stamp.size };
        file.verify()?;
        Ok(file)
    }

    /// Lists a directory's content. `withheld` has the excluded parents, which are listed only if they have included content.
    fn walk(
        &self,
        directory: &[u8],
        depth: usize,
        withheld: &mut Vec<BuildFile>,
        each: &mut dyn FnMut(BuildFile) -> io::Result<()>,
    ) -> io::Result<()> {
        let names = match sorted_names(&self.locate(directory)) {
            Ok(names) => names,
            Err(error) if error.kind() == ErrorKind::NotFound && depth > 0 => return Ok(()),
            Err(error) => return Err(self.list_error(directory, &error)),
        };
        for (name, is_directory) in names {
            let path = if directory.is_empty() { name } else { [directory, b"/", &name].concat() };
            let is_excluded = self.ignore.excludes(&path);
            if is_excluded && !(is_directory && self.ignore.may_include_below(&path)) {
                continue;
            }
            if depth == MAX_DEPTH {
                let cause = io::Error::other(format!("it is more than {MAX_DEPTH} directories deep"));
                return Err(self.list_error(&path, &cause));
            }
            let (file, metadata) = match describe(&self.locate(&path), &path) {
                Ok(Some(described)) => described,
                Ok(None) => continue,
                Err(error) if error.kind() == ErrorKind::NotFound || is_excluded => continue,
                Err(error) => return Err(self.list_error(&path, &error)),
            };
            let has_content = metadata.is_dir() && !file.is_unreadable;
            if is_excluded {
                withheld.push(file);
            } else {
                if metadata.is_file() {
                    self.state().listed.insert(path.as_slice().into(), Stamp::of(&metadata));
                }
                withheld.drain(..).chain([file]).try_for_each(&mut *each)?;
            }
            if has_content {
                self.walk(&path, depth + 1, withheld, each)?;
            }
            withheld.pop_if(|parent| parent.path == path);
        }
        Ok(())
    }

    fn list_error(&self, path: &[u8], cause: &io::Error) -> io::Error {
        let path = self.locate(path);
        let message = format!("cannot list {}: {cause}; exclude it with .dockerignore", path.display());
        io::Error::new(cause.kind(), message)
    }
}

impl Context for DirectoryContext {
    fn list(&self, each: &mut dyn FnMut(BuildFile) -> io::Result<()>) -> io::Result<()> {
        self.walk(b"", 0, &mut Vec::new(), each)
    }

    fn digest(&self, path: &[u8]) -> io::Result<[u8; 32]> {
        let started = SystemTime::now();
        let file = self.open_listed(path)?;
        let stamp = file.stamp;
        let cached = self.state().digests.as_ref().and_then(|digests| digests.get(stamp));
        if let Some(digest) = cached {
            return Ok(digest);
        }
        let digest = sha256(BufReader::with_capacity(stamp.size.clamp(1, 128 << 10) as usize, file))?;
        if let Some(digests) = &mut self.state().digests {
            digests.insert(stamp, digest, started);
        }
        Ok(digest)
    }

    fn read(&self, path: &[u8]) -> io::Result<Box<dyn Read + Send>> {
        Ok(Box::new(self.open_listed(path)?))
    }
}

/// A reader that fails if the file differs from its listing.
struct ListedFile {
    file: File,
    stamp: Stamp,
    remaining: u64,
}

impl ListedFile {
    fn verify(&self) -> io::Result<()> {
        if Stamp::of(&self.file.metadata()?) == self.stamp { Ok(()) } else { Err(changed()) }
    }
}

impl Read for ListedFile {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.remaining == 0 || buffer.is_empty() {
            return Ok(0);
        }
        let length = (&self.file).take(self.remaining).read(buffer)?;
        self.remaining -= length as u64;
        if length == 0 {
            return Err(changed());
        }
        if self.remaining == 0 {
            self.verify()?;
        }
        Ok(length)
    }
}

fn changed() -> io::Error {
    io::Error::other("it changed during the build; build again, or exclude it with .dockerignore")
}

/// Parses the first of the files that exists.
fn read_ignore_file(candidates: impl Iterator<Item = PathBuf>) -> Result<Ignore, ContextError> {
    for path in candidates {
        let mut content = Vec::new();
        let limit = ignore::MAX_BYTES as u64 + 1;
        match File::open(&path).and_then(|file| file.take(limit).read_to_end(&mut content)) {
            Ok(_) => return Ignore::parse(&content).map_err(|cause| ContextError::Ignore { path, cause }),
            Err(cause) if cause.kind() == ErrorKind::NotFound => {}
            Err(cause) => return Err(ContextError::Read { path, cause }),
        }
    }
    Ok(Ignore::default())
}

/// Returns the names in a directory, each with whether it is a directory.
fn sorted_names(directory: &Path) -> io::Result<Vec<(Vec<u8>, bool)>> {
    let mut names = Vec::new();
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        names.push((entry.file_name().into_vec(), entry.file_type().is_ok_and(|kind| kind.is_dir())));
    }
    names.sort_unstable();
    Ok(names)
}

/// Describes the file at `location`. Returns `None` for a socket or a device.
fn describe(location: &Path, path: &[u8]) -> io::Result<Option<(BuildFile, Metadata)>> {
    let metadata = fs::symlink_metadata(location)?;
    let kind = metadata.file_type();
    let mut file = BuildFile {
        path: path.to_vec(),
        mode: metadata.mode(),
        size_bytes: if kind.is_file() { metadata.size() } else { 0 },
        modified_at: metadata.mtime(),
        modified_nanos: metadata.mtime_nsec() as u32,
        is_unreadable: kind.is_dir()
            && access(location, Access::READ_OK | Access::EXEC_OK) == Err(Errno::ACCESS),
        ..Default::default()
    };
    if kind.is_symlink() {
        file.link_target = fs::read_link(location)?.into_os_string().into_vec();
    } else if kind.is_file() || (kind.is_dir() && !file.is_unreadable) {
        // Listing fails on file systems without extended attributes.
        for name in xattr::list(location).into_iter().flatten() {
            if let Some(name) = name.to_str().filter(|name| is_portable_xattr(name))
                && let Some(value) = xattr::get(location, name)?
            {
                file.xattrs.insert(name.to_owned(), value);
            }
        }
    } else if !kind.is_fifo() {
        return Ok(None);
    }
    Ok(Some((file, metadata)))
}
