//! Unpacks the archive of a layer into a folder that overlayfs can use as it is.

mod attributes;
mod content;
pub(crate) mod decompress;
pub(crate) mod fixup;
mod folder_times;
mod header;
mod layer_stack;
pub mod limits;
mod marker;
mod paths;
mod pax;
pub(crate) mod reader;
pub(crate) mod sparse;
pub(crate) mod tar_stream;
mod tree;
mod whiteout;

use std::ffi::OsStr;
use std::io::{self, Read, Write};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use nix::errno::Errno;
use nix::sys::stat::SFlag;
use tracing::warn;

use attributes::Attributes;
use content::ContentError;
use folder_times::FolderTimes;
pub(crate) use header::Kind;
use limits::{Allowance, ArchiveError, Limits};
use marker::Marker;
use paths::{plain_name, relative};
use tar_stream::{Member, TarStream};
use tree::{ExistingEntry, Spot, Tree};
use whiteout::Whiteout;

use crate::disk::fs::{FsError, is_full};
use crate::disk::room::Room;

/// What an entry takes on a disk at least, in bytes: also an empty folder has a block.
const ENTRY: u64 = 4096;

/// Says why a layer's archive cannot be unpacked.
#[derive(Debug, thiserror::Error)]
pub enum UnpackError {
    /// The archive itself is unusable.
    #[error(transparent)]
    Archive(#[from] ArchiveError),
    /// An entry would end up outside of the layer.
    #[error("entry `{entry}` is rejected because {reason}: the image is malformed or malicious")]
    Escape {
        /// The entry's name.
        entry: String,
        /// How it would leave the layer.
        reason: &'static str,
    },
    /// An entry cannot be made.
    #[error("cannot create entry `{entry}`")]
    Entry {
        /// The entry's name.
        entry: String,
        /// The operating system's answer.
        #[source]
        source: io::Error,
    },
    /// The disk is full, or the target folder cannot be used.
    #[error(transparent)]
    Fs(#[from] FsError),
}

/// Unpacks the plain tar archive `input` into the empty folder `root` and reads it to its very end.
pub(crate) fn unpack(
    input: impl Read,
    root: &Path,
    limits: &Limits,
    allowance: Allowance,
) -> Result<(), UnpackError> {
    let mut unpacker = Unpacker {
        root,
        tree: Tree::open(root).map_err(FsError::at("open", root))?,
        folder_times: FolderTimes::within(root)
            .map_err(FsError::at("create a file for directory timestamps in", root))?,
        buffer: vec![0; 1 << 16],
        room: Room::on(root),
    };
    let mut stream = TarStream::new(input, *limits).within(allowance);
    while let Some(member) = stream.next()? {
        unpacker.take(&member, &mut stream)?;
    }
    stream.drain()?;
    let Unpacker { tree, folder_times, .. } = unpacker;
    Ok(folder_times.set(&tree).map_err(FsError::at("set directory timestamps in", root))?)
}

struct Unpacker<'a> {
    root: &'a Path,
    tree: Tree,
    folder_times: FolderTimes,
    buffer: Vec<u8>,
    room: Room,
}

impl Unpacker<'_> {
    fn take<R: Read>(&mut self, member: &Member, stream: &mut TarStream<R>) -> Result<(), UnpackError> {
        let entry = String::from_utf8_lossy(&member.path).into_owned();
        let escape = |reason| UnpackError::Escape { entry: entry.clone(), reason };
        let path = relative(&member.path).map_err(escape)?;
        // Archives may leave out the folders above an entry: those that were made for the one before count now.
        let made = 1 + self.tree.folders_left_out();
        self.room.take(made * ENTRY + member.path.len() as u64, made)?;
        stream.take(made * ENTRY)?;
        let Some(name) = path.file_name() else {
            return self.take_root(member, &entry);
        };
        match whiteout::parse(name.as_bytes()) {
            Some(Whiteout::Opaque) => self.make_opaque(&path).map_err(|error| self.explain(error, &entry)),
            Some(Whiteout::Hides(hidden)) => {
                let hidden = plain_name(hidden).map_err(escape)?;
                self.hide(&path.with_file_name(hidden)).map_err(|error| self.explain(error, &entry))
            }
            Some(Whiteout::Reserved) => Ok(()),
            None => self.place(member, &path, &entry, stream),
        }
    }

    /// Applies an entry for the layer's root, which already exists.
    fn take_root(&mut self, member: &Member, entry: &str) -> Result<(), UnpackError> {
        if member.kind != Kind::Folder {
            warn!(entry, "skipped entry that would replace the root directory of a layer");
            return Ok(());
        }
        let spot = self.tree.root_spot().map_err(|errno| self.explain(errno.into(), entry))?;
        self.dress(&spot, member, Path::new("")).map_err(|error| self.explain(error, entry))
    }

    /// Makes what an entry describes; of several entries with one name the last wins.
    fn place<R: Read>(
        &mut self,
        member: &Member,
        path: &Path,
        entry: &str,
        stream: &mut TarStream<R>,
    ) -> Result<(), UnpackError> {
        if member.kind == Kind::HardLink {
            return self.place_link(member, path, entry);
        }
        let spot = self.make_room(member.kind, path).map_err(|error| self.explain(error, entry))?;
        if member.kind == Kind::File {
            let file = spot.make_file().map_err(|errno| self.explain(errno.into(), entry))?;
            let written = content::write(&file, &member.map, stream, &mut self.room, &mut self.buffer);
            written.map_err(|error| match error {
                ContentError::Archive(error) => error.into(),
                ContentError::Space(error) => error.into(),
                ContentError::Write(error) => self.explain(error, entry),
            })?;
        } else {
            make_node(&spot, member).map_err(|errno| self.explain(errno.into(), entry))?;
        }
        self.dress(&spot, member, path).map_err(|error| self.explain(error, entry))
    }

    /// Removes what is in the way; a folder stays if it is to be a folder again.
    fn make_room(&self, kind: Kind, path: &Path) -> io::Result<Spot> {
        let spot = self.tree.spot_making_folders(path)?;
        match (spot.found()?, kind) {
            (ExistingEntry::Nothing, _) => {}
            (ExistingEntry::Folder, Kind::Folder) => Marker::Implicit.clear(&spot)?,
            (ExistingEntry::Whiteout, Kind::Folder) => spot.replace_whiteout_by_folder()?,
            _ => spot.clear()?,
        }
        Ok(spot)
    }

    /// Creates a hard link. As in containerd, the attributes in its header apply to the file.
    fn place_link(&mut self, member: &Member, path: &Path, entry: &str) -> Result<(), UnpackError> {
        let target = relative(&member.link)
            .map_err(|reason| UnpackError::Escape { entry: entry.to_owned(), reason })?;
        let linked = self.link(path, &target).and_then(|spot| self.dress(&spot, member, path));
        linked.map_err(|error| self.explain(error, entry))
    }

    /// Links `path` to `target`, or creates a placeholder if the target can only be in a lower layer.
    fn link(&self, path: &Path, target: &Path) -> io::Result<Spot> {
        let source = match self.tree.spot(target).and_then(|spot| Ok((spot.found()?, spot))) {
            Ok((ExistingEntry::Nothing, _)) | Err(Errno::ENOENT) => None,
            Ok((ExistingEntry::Whiteout, _)) => return Err(Errno::ENOENT.into()),
            Ok((_, source)) => Some(source),
            Err(errno) => return Err(errno.into()),
        };
        let spot = self.tree.spot_making_folders(path)?;
        spot.clear()?;
        if let Some(source) = source {
            spot.make_hard_link(&source)?;
        } else {
            spot.make_file()?.write_all(target.as_os_str().as_bytes())?;
            Marker::Link.set(&spot)?;
            Marker::HasLinks.set(&self.tree.root_spot()?)?;
        }
        Ok(spot)
    }

    /// Applies the opaque whiteout at `path` to the directory that contains it.
    fn make_opaque(&self, path: &Path) -> io::Result<()> {
        Ok(self.tree.spot_making_folders(path)?.into_parent().make_opaque()?)
    }

    /// Hides a name of lower layers. What this layer itself has under that name stays.
    fn hide(&self, path: &Path) -> io::Result<()> {
        let spot = self.tree.spot_making_folders(path)?;
        match spot.found()? {
            ExistingEntry::Nothing => Ok(spot.make_whiteout()?),
            ExistingEntry::Folder => Ok(spot.make_opaque()?),
            ExistingEntry::Whiteout | ExistingEntry::Symlink | ExistingEntry::Other => Ok(()),
        }
    }

    /// Sets the attributes and the timestamp of an entry.
    fn dress(&mut self, spot: &Spot, member: &Member, path: &Path) -> io::Result<()> {
        Attributes::of_member(member).apply(spot, path)?;
        if member.kind == Kind::Folder {
            return self.folder_times.note(path, member.mtime);
        }
        Ok(spot.set_time(member.mtime)?)
    }

    fn explain(&self, error: io::Error, entry: &str) -> UnpackError {
        explain(error, entry, self.root)
    }
}

/// Classifies an error of an entry below `root`: a full disk, a malformed image, or anything else.
fn explain(error: io::Error, entry: &str, root: &Path) -> UnpackError {
    let entry = entry.to_owned();
    if is_full(&error) {
        return FsError::new("unpack into", root, error).into();
    }
    match error.raw_os_error().map(Errno::from_raw) {
        Some(Errno::ELOOP) => UnpackError::Escape { entry, reason: "it follows a symbolic link loop" },
        _ => UnpackError::Entry { entry, source: error },
    }
}

fn make_node(spot: &Spot, member: &Member) -> nix::Result<()> {
    match member.kind {
        Kind::Folder if spot.found()? == ExistingEntry::Folder => Ok(()),
        Kind::Folder => spot.make_folder(),
        Kind::Symlink => spot.make_symlink(OsStr::from_bytes(&member.link)),
        Kind::CharDevice => spot.make_node(SFlag::S_IFCHR, member.device),
        Kind::BlockDevice => spot.make_node(SFlag::S_IFBLK, member.device),
        Kind::Fifo => spot.make_node(SFlag::S_IFIFO, (0, 0)),
        Kind::File | Kind::HardLink => unreachable!("files and hard links are placed by their own functions"),
    }
}
