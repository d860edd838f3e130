//! Packs a project path as a tar archive. It has no owners or times, so equal checkouts give equal digests.

use proto::{
    byte_size,
    content_digest::{Algorithm, ContentDigest},
    file_list::{Content, FileList},
    model::project_files::FILE_NAME,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
};
use tar::{Builder, EntryType, Header};

/// The contents of a project path.
pub struct Archive {
    /// The digest of `bytes`.
    pub digest: ContentDigest,
    /// The tar archive.
    pub bytes: Vec<u8>,
    /// The entries that it has from its source.
    pub(super) files: FileList,
    /// The sockets, pipes and devices that it omits.
    pub(super) skipped: Vec<PathBuf>,
}

/// Adjustments to a directory's archive, by relative path.
#[derive(Default)]
pub(super) struct Layout {
    /// Entries that are left out.
    pub excluded: BTreeSet<PathBuf>,
    /// If set, all other entries are left out.
    pub only: Option<BTreeSet<PathBuf>>,
    /// Entries that are added, empty, if they are missing; `true` for a file.
    pub required: BTreeMap<PathBuf, bool>,
}

/// A failure to pack a path.
#[derive(Debug, thiserror::Error)]
pub(super) enum PackError {
    #[error("cannot read {}: {cause}; make it readable, or mount a named volume", path.display())]
    Read { path: PathBuf, cause: io::Error },
    #[error(
        "the stack's project files exceed the size limit: {} is left for this path, which has at least {} of content and {} \
         of tar headers (about 1KiB per file); raise --project-files-limit, put code into the image with build:, or copy data \
         into a named volume with `shoal volume import`",
        byte_size::docker_binary(*.bytes_max),
        byte_size::docker_binary(*.content_bytes),
        byte_size::docker_binary(*.header_bytes)
    )]
    TooLarge { bytes_max: u64, content_bytes: u64, header_bytes: u64 },
}

/// Packs a file or directory, or only the required entries if there is no `source`. Links below it stay links.
pub(super) fn pack(source: Option<&Path>, layout: &Layout, bytes_max: u64) -> Result<Archive, PackError> {
    let (mut tar, mut skipped, mut missing) = (Builder::new(Vec::new()), Vec::new(), layout.required.clone());
    let (mut pending, mut files) = (Vec::new(), FileList::new());
    let is_included = |name: &Path| {
        !layout.excluded.contains(name) && layout.only.as_ref().is_none_or(|only| only.contains(name))
    };
    if let Some(source) = source {
        let name = if source.is_file() { FILE_NAME } else { "" };
        pending.push((fs::canonicalize(source).map_err(unreadable(source))?, PathBuf::from(name)));
    }
    let mut content_bytes: u64 = 0;
    while let Some((path, name)) = pending.pop() {
        let failed = unreadable(&path);
        let metadata = fs::symlink_metadata(&path).map_err(failed)?;
        let size = if metadata.is_file() { metadata.len() } else { 0 };
        let archive_bytes = (tar.get_ref().len() as u64).saturating_add(size);
        content_bytes = content_bytes.saturating_add(size);
        if archive_bytes > bytes_max {
            let header_bytes = archive_bytes.saturating_sub(content_bytes);
            return Err(PackError::TooLarge { bytes_max, content_bytes, header_bytes });
        }
        missing.retain(
            |required, _| if metadata.is_dir() { *required != name } else { !required.starts_with(&name) },
        );
        let content = if metadata.is_dir() {
            append(&mut tar, &name, metadata.mode(), None).map_err(failed)?;
            let entries = fs::read_dir(&path).map_err(failed)?.map(|entry| entry.map(|it| it.file_name()));
            let entries = entries.collect::<io::Result<BTreeSet<_>>>().map_err(failed)?;
            let children = entries.iter().rev().map(|entry| (path.join(entry), name.join(entry)));
            pending.extend(children.filter(|(_, name)| is_included(name)));
            Content::Directory
        } else if metadata.is_file() {
            let data = fs::read(&path).map_err(failed)?;
            append(&mut tar, &name, metadata.mode(), Some(&data)).map_err(failed)?;
            Content::File(ContentDigest::of(Algorithm::Sha256, &data))
        } else if metadata.is_symlink() {
            let target = fs::read_link(&path).map_err(failed)?;
            tar.append_link(&mut header(EntryType::Symlink, 0o777, 0), &name, &target).map_err(failed)?;
            Content::symlink(&target)
        } else {
            skipped.push(path.clone());
            continue;
        };
        files.insert(name, content.with_mode(metadata.mode()));
    }
    files.remove(Path::new(""));
    for (name, is_file) in &missing {
        append(&mut tar, name, 0o755, is_file.then_some(b"".as_slice())).map_err(unreadable(name))?;
    }
    let bytes = tar.into_inner().expect("writing to memory succeeds");
    Ok(Archive { digest: ContentDigest::of(Algorithm::Sha256, &bytes), bytes, files, skipped })
}

/// Appends a file, or without `data` a directory.
fn append(tar: &mut Builder<Vec<u8>>, name: &Path, mode: u32, data: Option<&[u8]>) -> io::Result<()> {
    let kind = if data.is_some() { EntryType::Regular } else { EntryType::Directory };
    let name = if name.as_os_str().is_empty() { Path::new(".") } else { name };
    let data = data.unwrap_or_default();
    tar.append_data(&mut header(kind, mode, data.len() as u64), name, data)
}

fn header(kind: EntryType, mode: u32, size: u64) -> Header {
    let mut header = Header::new_gnu();
    header.set_entry_type(kind);
    header.set_mode(mode & 0o1777);
    header.set_size(size);
    header.set_uid(0);
    header.set_gid(0);
    header
}

fn unreadable(path: &Path) -> impl Fn(io::Error) -> PackError + Copy {
    move |cause| PackError::Read { path: path.to_owned(), cause }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::{PermissionsExt, symlink};

    /// Another digest would replace tasks at the first deployment after an upgrade.
    #[test]
    fn archives_have_the_digests_of_release_0_3() {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path();
        fs::create_dir(root.join("sub")).unwrap();
        fs::write(root.join("sub/file"), "text\n").unwrap();
        symlink("sub/file", root.join("link")).unwrap();
        for (name, mode) in [(".", 0o755), ("sub", 0o750), ("sub/file", 0o640)] {
            fs::set_permissions(root.join(name), fs::Permissions::from_mode(mode)).unwrap();
        }
        for (name, digest) in [
            (".", "sha256:409e83635bad832e5935f42d7ee3e04972f20008b77de47033892ea3fd5b10b7"),
            ("sub/file", "sha256:8f927c65ad76f08e96b3df50b11a46d53b2bda4ef0515d971d9e0349bb001771"),
        ] {
            let archive = pack(Some(root.join(name).as_path()), &Layout::default(), u64::MAX).unwrap();
            assert_eq!(archive.digest.as_str(), digest, "{name}");
        }
    }

    #[test]
    fn the_size_error_separates_content_from_headers() {
        let dir = tempfile::tempdir().unwrap();
        for name in ["a", "b"] {
            fs::write(dir.path().join(name), [0; 512]).unwrap();
        }
        let error = pack(Some(dir.path()), &Layout::default(), 1024).map(drop).unwrap_err().to_string();
        assert!(
            error.contains("1KiB is left for this path, which has at least 1KiB of content and 1KiB of tar"),
            "{error}"
        );
    }
}
