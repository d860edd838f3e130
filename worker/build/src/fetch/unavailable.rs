//! Completes the checkout of a followed repository. Runs in the helper.
//!
//! A path whose real content cannot be had becomes empty, and unreadable for the user of runs. So it fails exactly the
//! runs that use it, whether as a secret, an env file, a mount or part of a build.

use super::{git, submodules};
use std::{
    collections::BTreeMap,
    ffi::OsStr,
    fs::{self, DirBuilder, File},
    io::{self, Read},
    os::unix::{
        ffi::OsStrExt,
        fs::{DirBuilderExt, OpenOptionsExt},
    },
    path::{Path, PathBuf},
};

/// The start of a pointer file, and its maximum size, by the specification of Git LFS.
const LFS_POINTER: &str = "version https://git-lfs.github.com/spec/v1\n";
const LFS_POINTER_BYTES_MAX: u64 = 1024;
/// The values of the attribute that name no filter, and a filter that changes only what is committed.
const NO_FILTER: [&[u8]; 5] = [b"unspecified", b"unset", b"set", b"", b"nbstripout"];
const RETRY: &str = "`shoal stack sync` tries again";
const NOTES_MAX: usize = 4;
const NOTE_CHARS_MAX: usize = 700;

/// Fetches the submodules and LFS objects, and withholds what is unavailable. Returns a note for each cause.
pub(super) fn complete(root: &Path, remote: &str, max_bytes: u64) -> Result<Vec<String>, String> {
    let mut unavailable: BTreeMap<String, Vec<PathBuf>> = BTreeMap::new();
    for (repository, fetched) in
        [(root.to_owned(), Ok(()))].into_iter().chain(submodules::check_out(root, remote)?)
    {
        if let Err(error) = fetched {
            unavailable
                .entry(format!("the submodule was not fetched ({RETRY}): {error}"))
                .or_default()
                .push(repository);
            continue;
        }
        for (filter, mut files) in filtered_files(&repository)? {
            let cause = if filter == "lfs" {
                let bytes_left =
                    max_bytes.saturating_sub(worker_files::disk_usage(root).unwrap_or(max_bytes));
                let pulled = pull_lfs(&repository, &files, bytes_left);
                files.retain(|file| lfs_size(file).is_some());
                let cause = pulled.err().unwrap_or_else(|| "`.lfsconfig` excludes it".to_owned());
                format!("its Git LFS object was not fetched ({RETRY}): {cause}")
            } else {
                format!(
                    "it needs the Git filter {filter:?}, which the cluster lacks: store secrets with `shoal stack env set`, \
                     or deploy from CI"
                )
            };
            unavailable.entry(cause).or_default().extend(files);
        }
    }
    for path in unavailable.values().flatten() {
        withhold(path).map_err(|error| format!("cannot store the checkout: {error}"))?;
    }
    let note = |(cause, paths): (&String, &Vec<PathBuf>)| {
        let (first, others) = paths.split_first()?;
        let others = if others.is_empty() { String::new() } else { format!(" (and {} more)", others.len()) };
        let note = format!("{:?}{others} is unreadable, because {cause}", first.strip_prefix(root).ok()?);
        Some(note.chars().take(NOTE_CHARS_MAX).collect())
    };
    Ok(unavailable.iter().filter_map(note).take(NOTES_MAX).collect())
}

/// Returns the regular files of a repository by the filter that gitattributes(5) gives them.
fn filtered_files(repository: &Path) -> Result<BTreeMap<String, Vec<PathBuf>>, String> {
    let listed =
        git::output(repository, "sh", &["-c", "git ls-files -z | git check-attr -z --stdin filter"])?;
    let fields: Vec<&[u8]> = listed.split(|byte| *byte == 0).collect();
    let mut files: BTreeMap<String, Vec<PathBuf>> = BTreeMap::new();
    for [path, _, filter] in
        fields.as_chunks::<3>().0.iter().filter(|[.., filter]| !NO_FILTER.contains(filter))
    {
        let path = repository.join(OsStr::from_bytes(path));
        if path.symlink_metadata().is_ok_and(|metadata| metadata.is_file()) {
            files.entry(String::from_utf8_lossy(filter).into_owned()).or_default().push(path);
        }
    }
    Ok(files)
}

fn pull_lfs(repository: &Path, files: &[PathBuf], bytes_left: u64) -> Result<(), String> {
    let Some(bytes) = files.iter().filter_map(|file| lfs_size(file)).reduce(u64::saturating_add) else {
        return Ok(());
    };
    // An object is stored in `.git`, and copied from there.
    if bytes > bytes_left / 2 {
        return Err("the objects exceed the size limit of a checkout: deploy from CI".to_owned());
    }
    git::run(repository, "git-lfs", &["install", "--local", "--skip-smudge", "--skip-repo"])?;
    git::run(repository, "git-lfs", &["pull"]).map(drop)
}

/// Returns the size of the object that a file points to, or `None` if it is no pointer.
fn lfs_size(file: &Path) -> Option<u64> {
    let text = io::read_to_string(File::open(file).ok()?.take(LFS_POINTER_BYTES_MAX)).ok()?;
    text.replace('\r', "")
        .strip_prefix(LFS_POINTER)?
        .lines()
        .find_map(|line| line.strip_prefix("size ")?.parse().ok())
}

/// Empties a file or a submodule's directory, and restricts it to its owner, which will be root.
fn withhold(path: &Path) -> io::Result<()> {
    if path.symlink_metadata()?.is_dir() {
        fs::remove_dir_all(path)?;
        return DirBuilder::new().mode(0o700).create(path);
    }
    fs::remove_file(path)?;
    File::options().write(true).create_new(true).mode(0o600).open(path).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::MetadataExt;

    #[test]
    fn only_the_paths_without_their_real_content_become_unreadable() {
        let root = tempfile::tempdir().unwrap();
        let script = format!(
            "umask 022 && git init -q && mkdir gone leftover && echo text | tee plain key key2 raw.png >notes.ipynb
            printf '{LFS_POINTER}size 9000000\\n' >big.png
            printf 'key* filter=crypt\\n*.png filter=lfs\\n*.ipynb filter=nbstripout\\n' >.gitattributes
            printf '[submodule \"a\"]\\npath = gone\\nurl = /missing\\n[submodule \"b\"]\\npath = stale\\n' >.gitmodules
            GIT_CONFIG_NOSYSTEM=1 GIT_CONFIG_GLOBAL=/dev/null git add .
            for link in gone leftover; do git update-index --add --cacheinfo 160000,{},$link; done",
            "1".repeat(40)
        );
        git::run(root.path(), "sh", &["-ec", &script]).unwrap();

        let notes = complete(root.path(), "/remote", 10_000_000).unwrap();
        let mut withheld =
            ["big.png", "gone", "key", "key2", "leftover", "notes.ipynb", "plain", "raw.png"].to_vec();
        withheld.retain(|name| root.path().join(name).metadata().unwrap().mode() & 0o077 == 0);
        assert!(notes.iter().any(|note| note.contains("exceed the size limit")), "{notes:#?}");
        assert_eq!(withheld, ["big.png", "gone", "key", "key2"]);
        let starts = [
            "\"key\" (and 1 more) is unreadable, because it needs the Git filter \"crypt\"",
            "\"big.png\" is unreadable, because its Git LFS object was not fetched",
            "\"gone\" is unreadable, because the submodule was not fetched",
        ];
        assert!(
            notes.len() == 3 && notes.iter().zip(starts).all(|(note, it)| note.starts_with(it)),
            "{notes:#?}"
        );
    }
}
