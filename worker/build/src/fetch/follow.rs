//! Polls and checks out a repository that a stack follows. Runs in the helper.

use super::{
    HOME, git,
    request::{GitRequest, is_hex},
};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use proto::model::git::{GitCredentials, GitUrl, Transport};
use serde::{Deserialize, Serialize};
use std::{
    fs::{self, File, Permissions},
    io::{self, Read},
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
};

/// The most bytes that a checkout may take on the leader's disk.
const MAX_BYTES: u64 = 2 << 30;
const SUBJECT_CHARS_MAX: usize = 100;
/// Forges accept a token with any user name.
const DEFAULT_USER: &str = "git";
/// The start of a pointer file, by the specification of Git LFS.
const LFS_POINTER: &[u8] = b"version https://git-lfs.github.com/spec/v1\n";
/// The first connection to a host pins its key, and a changed key is an error.
const SSH: &str = "ssh -F /dev/null -i ~/key -o IdentitiesOnly=yes -o BatchMode=yes -o ConnectTimeout=20 -o LogLevel=ERROR \
    -o StrictHostKeyChecking=accept-new -o UserKnownHostsFile=~/known_hosts -o UpdateHostKeys=no -o CheckHostIP=no";

/// The commit that a reference names.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Head {
    /// Its ID. A poll returns a commit of the URL as it is, which may be abbreviated.
    pub commit: String,
    /// After a checkout, the first line of its message.
    pub subject: String,
    /// After a checkout, the reason why the commit cannot be deployed.
    pub rejection: Option<String>,
    /// The pinned host keys, including new ones.
    pub known_hosts: String,
}

/// Returns the head of a URL. With a destination, it also checks out the whole repository, without `.git`.
pub(super) fn fetch(
    url: &GitUrl,
    credentials: &GitCredentials,
    destination: Option<&Path>,
) -> Result<Head, String> {
    let request = request(url, credentials);
    configure(url, credentials).map_err(|error| format!("cannot store the credentials: {error}"))?;
    let mut head = match destination {
        Some(destination) => check_out(&request, &url.directory, destination)?,
        None => Head { commit: poll(&request)?, ..Head::default() },
    };
    head.known_hosts = fs::read_to_string(Path::new(HOME).join("known_hosts")).unwrap_or_default();
    Ok(head)
}

fn request(url: &GitUrl, credentials: &GitCredentials) -> GitRequest {
    let remote = url.parts();
    let user = if remote.user.is_empty() { DEFAULT_USER } else { remote.user };
    let password = utf8_percent_encode(&credentials.password, NON_ALPHANUMERIC);
    let has_password = !credentials.password.is_empty();
    GitRequest {
        // Relative URLs of submodules inherit the remote, and all of them get the stored user.
        remote: if has_password {
            format!("https://{}/{}", remote.address, remote.path)
        } else {
            url.remote.clone()
        },
        credentials: has_password.then(|| format!("https://{user}:{password}@{}", remote.address)),
        reference: url.reference.clone(),
        subdirectory: String::new(),
        checksum: None,
        keeps_git_dir: false,
    }
}

/// Writes the settings for SSH and the CA to the second of the user's configuration files, which are in memory.
fn configure(url: &GitUrl, credentials: &GitCredentials) -> io::Result<()> {
    let home = Path::new(HOME);
    let mut config = String::new();
    if url.parts().transport == Transport::Ssh {
        fs::write(home.join("key"), &credentials.ssh_key)?;
        fs::set_permissions(home.join("key"), Permissions::from_mode(0o600))?;
        fs::write(home.join("known_hosts"), &credentials.known_hosts)?;
        config += &format!("[core]\nsshCommand = {SSH}\n[protocol \"ssh\"]\nallow = always\n");
    }
    if !credentials.ca_pem.is_empty() {
        fs::write(home.join("ca.pem"), &credentials.ca_pem)?;
        config += &format!("[http \"https://{}/\"]\nsslCAInfo = {HOME}/ca.pem\n", url.parts().address);
    }
    fs::create_dir_all(home.join(".config/git"))?;
    fs::write(home.join(".config/git/config"), config)
}

fn poll(request: &GitRequest) -> Result<String, String> {
    git::configure(request).map_err(|error| format!("cannot store the credentials: {error}"))?;
    let GitRequest { remote, reference, .. } = request;
    let listed = git::run(
        Path::new(HOME),
        "git",
        &["ls-remote", "--", remote, reference, &format!("{reference}^{{}}")],
    )?;
    resolve(&listed, reference).ok_or_else(|| format!("the repository has no branch or tag {reference:?}"))
}

/// Finds a reference's commit in the output of `git ls-remote`, in the order of gitrevisions(7).
fn resolve(listed: &str, reference: &str) -> Option<String> {
    let find = |name: String| listed.lines().find_map(|line| line.strip_suffix(&name)?.strip_suffix('\t'));
    let mut candidates = ["", "refs/", "refs/tags/", "refs/heads/"].into_iter().flat_map(|prefix| {
        // The line with the suffix has the commit of an annotated tag.
        [format!("{prefix}{reference}^{{}}"), format!("{prefix}{reference}")]
    });
    let commit = candidates.find_map(find).or((reference.len() >= 7).then_some(reference));
    commit.filter(|commit| is_hex(commit)).map(str::to_ascii_lowercase)
}

fn check_out(request: &GitRequest, directory: &str, destination: &Path) -> Result<Head, String> {
    let (commit, subject) = git::check_out(request, destination, MAX_BYTES)?;
    let subject = subject.chars().filter(|c| !c.is_control()).take(SUBJECT_CHARS_MAX).collect();
    let rejection =
        rejection(destination, directory).map_err(|error| format!("cannot read the checkout: {error}"))?;
    Ok(Head { commit, subject, rejection, ..Head::default() })
}

fn rejection(root: &Path, directory: &str) -> io::Result<Option<String>> {
    let project = root.join(directory);
    if !project.is_dir() || project.canonicalize()? != project {
        return Ok(Some(format!(
            "{directory:?} is not a directory in this commit: restore it, or follow another one"
        )));
    }
    if worker_files::disk_usage(root)? > MAX_BYTES {
        return Ok(Some(format!(
            "the commit exceeds the limit of {} GiB: deploy it from CI",
            MAX_BYTES >> 30
        )));
    }
    // A build's context can be anywhere in the repository.
    for path in list_files(root)? {
        let (full, mut start) = (root.join(&path), [0; LFS_POINTER.len()]);
        if !full.is_symlink() && File::open(full)?.read_exact(&mut start).is_ok() && start == LFS_POINTER {
            return Ok(Some(format!(
                "{path:?} is a Git LFS pointer, and the cluster does not fetch LFS objects: commit the file itself, or deploy from CI"
            )));
        }
    }
    Ok(None)
}

/// Returns the files and links below a directory, relative to it.
pub(super) fn list_files(root: &Path) -> io::Result<Vec<PathBuf>> {
    let (mut files, mut directories) = (Vec::new(), vec![PathBuf::new()]);
    while let Some(directory) = directories.pop() {
        for entry in fs::read_dir(root.join(&directory))? {
            let entry = entry?;
            let list = if entry.file_type()?.is_dir() { &mut directories } else { &mut files };
            list.push(directory.join(entry.file_name()));
        }
    }
    files.sort();
    Ok(files)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reference_resolves_as_git_fetch_resolves_it() {
        let listed = "01\tHEAD\n02\trefs/heads/old/main\n03\trefs/heads/main\n04\trefs/heads/v1\n05\trefs/tags/v1\n06\trefs/tags/v1^{}";
        let found =
            ["HEAD", "main", "v1", "refs/heads/v1", "ABCDEF12", "missing"].map(|name| resolve(listed, name));
        assert_eq!(found.map(Option::unwrap_or_default), ["01", "03", "06", "04", "abcdef12", ""]);
    }

    #[test]
    fn an_lfs_pointer_and_a_linked_or_missing_directory_are_rejected() {
        let root = tempfile::tempdir().unwrap();
        let root = root.path().canonicalize().unwrap();
        fs::create_dir(root.join("app")).unwrap();
        std::os::unix::fs::symlink("app", root.join("link")).unwrap();
        let rejected = |directory| rejection(&root, directory).unwrap().unwrap_or_default();
        assert_eq!([rejected(""), rejected("app")], ["", ""]);
        assert!(rejected("link").contains("not a directory") && rejected("gone").contains("not a directory"));
        fs::write(root.join("app/logo.png"), [LFS_POINTER, b"oid sha256:00\n"].concat()).unwrap();
        assert!(rejected("").starts_with("\"app/logo.png\" is a Git LFS pointer"));
    }
}
