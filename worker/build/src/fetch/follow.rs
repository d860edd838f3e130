//! Polls and checks out a repository that a stack follows. Runs in the helper.

use super::{
    DOWNLOAD, HOME, git,
    request::{GitRequest, is_hex},
    unavailable,
};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use proto::model::git::{GitCredentials, GitUrl, Transport};
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeMap,
    fs::{self, Permissions},
    io,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
};

/// The most bytes that a checkout may take on the leader's disk.
const MAX_BYTES: u64 = 2 << 30;
const LISTING_BYTES_MAX: usize = 16 << 20;
const SUBJECT_CHARS_MAX: usize = 100;
/// Most forges accept a token with any user name.
const DEFAULT_USER: &str = "git";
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
    /// After a checkout, why some of its paths are unreadable.
    pub notes: Vec<String>,
    /// The pinned host keys, including new ones.
    pub known_hosts: String,
}

/// The branches of a repository.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Branches {
    /// The commit of each, by its name.
    pub heads: BTreeMap<String, String>,
    /// The pinned host keys, including new ones.
    pub known_hosts: String,
}

impl Head {
    /// Returns why a directory of the checkout in `root` cannot be deployed, if so.
    pub fn rejection_of(&self, root: &Path, directory: &str) -> Option<String> {
        let is_real =
            |project: PathBuf| project.is_dir() && project.canonicalize().is_ok_and(|it| it == project);
        if root.canonicalize().is_ok_and(|root| is_real(root.join(directory))) {
            return self.rejection.clone();
        }
        Some(format!("{directory:?} is not a directory in this commit: restore it, or follow another one"))
    }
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
        Some(destination) => check_out(&request, destination)?,
        None => Head { commit: poll(&request)?, ..Head::default() },
    };
    head.known_hosts = known_hosts();
    Ok(head)
}

/// Stores the [`Branches`] of a URL in a directory, because they can exceed the limit of the helper's output.
pub(super) fn list_branches(
    url: &GitUrl,
    credentials: &GitCredentials,
    destination: &Path,
) -> Result<(), String> {
    let request = request(url, credentials);
    let configured = configure(url, credentials).and_then(|()| git::configure(&request));
    configured.map_err(|error| format!("cannot store the credentials: {error}"))?;
    let listed = git::run(Path::new(HOME), "git", &["ls-remote", "--heads", "--", &request.remote])?;
    if listed.len() > LISTING_BYTES_MAX {
        return Err(format!(
            "the list of branches exceeds the limit of {} MiB: delete old ones",
            LISTING_BYTES_MAX >> 20
        ));
    }
    let heads = listed.lines().filter_map(|line| line.split_once("\trefs/heads/"));
    let heads = heads.filter(|(commit, _)| commit.len() <= 64 && is_hex(commit));
    let heads = heads.map(|(commit, name)| (name.to_owned(), commit.to_owned())).collect();
    let json = serde_json::to_vec(&Branches { heads, known_hosts: known_hosts() })
        .map_err(|error| error.to_string())?;
    fs::write(destination.join(DOWNLOAD), json).map_err(|error| format!("cannot store the branches: {error}"))
}

fn known_hosts() -> String {
    fs::read_to_string(Path::new(HOME).join("known_hosts")).unwrap_or_default()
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
        // curl would also trust its built-in directory.
        fs::create_dir(home.join("no-roots"))?;
        let roots = format!("sslCAInfo = {HOME}/ca.pem\nsslCAPath = {HOME}/no-roots");
        config += &format!("[http \"https://{}/\"]\n{roots}\n", url.parts().address);
    }
    fs::create_dir_all(home.join(".config/git"))?;
    fs::write(home.join(".config/git/config"), config)
}

fn poll(request: &GitRequest) -> Result<String, String> {
    git::configure(request).map_err(|error| format!("cannot store the credentials: {error}"))?;
    let GitRequest { remote, reference, .. } = request;
    let peeled = format!("{reference}^{{}}");
    let list = |options: &[&str]| {
        let args = [&["ls-remote"][..], options, &["--", remote.as_str(), reference, &peeled]].concat();
        git::run(Path::new(HOME), "git", &args).map(|listed| resolve(&listed, reference))
    };
    // Patterns are not sent to the server, which may have thousands of other references.
    let found = if reference == "HEAD" { None } else { list(&["--heads", "--tags"])? };
    let found = if found.is_some() { found } else { list(&[])? };
    found.ok_or_else(|| format!("the repository has no branch or tag {reference:?}"))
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

fn check_out(request: &GitRequest, destination: &Path) -> Result<Head, String> {
    let mut notes = Vec::new();
    let complete = |root: &Path| unavailable::complete(root, &request.remote, MAX_BYTES).map(|it| notes = it);
    let (commit, subject) = git::check_out(request, destination, MAX_BYTES, complete)?;
    let subject = subject.chars().filter(|c| !c.is_control()).take(SUBJECT_CHARS_MAX).collect();
    let bytes = worker_files::disk_usage(destination)
        .map_err(|error| format!("cannot read the checkout: {error}"))?;
    let rejection = (bytes > MAX_BYTES)
        .then(|| format!("the commit exceeds the limit of {} GiB: deploy it from CI", MAX_BYTES >> 30));
    Ok(Head { commit, subject, rejection, notes, ..Head::default() })
}

/// Returns the files, links and unreadable directories below a directory, relative to it.
pub(super) fn list_files(root: &Path) -> io::Result<Vec<PathBuf>> {
    let (mut files, mut directories) = (Vec::new(), vec![PathBuf::new()]);
    while let Some(directory) = directories.pop() {
        let entries = match fs::read_dir(root.join(&directory)) {
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
                files.push(directory);
                continue;
            }
            entries => entries?,
        };
        for entry in entries {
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
    fn a_linked_or_missing_directory_is_rejected() {
        let root = tempfile::tempdir().unwrap();
        let root = root.path().canonicalize().unwrap();
        fs::create_dir(root.join("app")).unwrap();
        std::os::unix::fs::symlink("app", root.join("link")).unwrap();
        let rejected = |directory| Head::default().rejection_of(&root, directory).unwrap_or_default();
        assert_eq!([rejected(""), rejected("app")], ["", ""]);
        assert!(rejected("link").contains("not a directory") && rejected("gone").contains("not a directory"));
    }
}
