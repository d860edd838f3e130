//! Checks out the submodules of a repository, each by itself. Runs in the helper.

use super::git;
use proto::model::git::{GitUrl, Transport};
use reqwest::Url;
use std::path::{Path, PathBuf};

/// The mode of a submodule's entry in the index.
const GITLINK: &str = "160000 ";
/// Git's depth for the whole history. Unlike `--unshallow`, a complete repository accepts it.
const WHOLE_HISTORY: &str = "--depth=2147483647";

/// A submodule's directory, and whether it was checked out.
pub(super) type Outcome = (PathBuf, Result<(), String>);

/// Checks out the submodules of `repository`, and theirs. `remote` is the URL of the outermost repository.
pub(super) fn check_out(repository: &Path, remote: &str) -> Result<Vec<Outcome>, String> {
    let mut outcomes = Vec::new();
    for (name, path) in list(repository)? {
        let directory = repository.join(&path);
        let nested = match update(repository, &name, &path, remote) {
            // It has `update = none`.
            Ok(()) if !directory.join(".git").exists() => continue,
            updated => updated.and_then(|()| check_out(&directory, remote)),
        };
        match nested {
            Ok(nested) => outcomes.extend([(directory, Ok(()))].into_iter().chain(nested)),
            Err(error) => outcomes.push((directory, Err(error))),
        }
    }
    Ok(outcomes)
}

/// Returns the names and paths that are in both `.gitmodules` and the index. Either can have leftovers.
fn list(repository: &Path) -> Result<Vec<(String, String)>, String> {
    if !repository.join(".gitmodules").is_file() {
        return Ok(Vec::new());
    }
    let settings = git::run(repository, "git", &["config", "--file=.gitmodules", "--list", "-z"])?;
    let index = git::run(repository, "git", &["ls-files", "--stage", "-z"])?;
    let links: Vec<&str> = index
        .split('\0')
        .filter_map(|entry| Some(entry.strip_prefix(GITLINK)?.split_once('\t')?.1))
        .collect();
    let submodule = |setting: &str| {
        let (key, path) = setting.split_once('\n')?;
        let name = key.strip_prefix("submodule.")?.strip_suffix(".path")?;
        links.contains(&path).then(|| (name.to_owned(), path.to_owned()))
    };
    Ok(settings.split('\0').filter_map(submodule).collect())
}

fn update(repository: &Path, name: &str, path: &str, remote: &str) -> Result<(), String> {
    let git = |args: &[&str]| git::run(repository, "git", args);
    let directory = repository.join(path);
    let is_cloned = || directory.join(".git").exists();
    let command = ["--literal-pathspecs", "submodule", "--quiet", "update", "--init", "--force"];
    let update = |options: &[&str]| git(&[&command[..], options, &["--", path]].concat()).map(drop);
    // Some servers offer only the tips of branches, or no shallow clones.
    let fetch = || {
        update(&["--depth=1"]).or_else(|_| {
            if is_cloned() {
                let branches = "+refs/heads/*:refs/remotes/origin/*";
                git::run(
                    &directory,
                    "git",
                    &["fetch", "--quiet", "--tags", WHOLE_HISTORY, "origin", branches],
                )?;
            }
            update(&[])
        })
    };
    let Err(error) = fetch() else { return Ok(()) };
    let key = format!("submodule.{name}.url");
    let own = git(&["config", "--get", "--", &key]).ok().filter(|_| !is_cloned());
    let Some(url) = own.and_then(|own| alternative(&own, remote)) else { return Err(error) };
    git(&["config", "--", &key, &url])?;
    fetch().map_err(|second| format!("{error}; with {url}: {second}"))
}

/// Returns another URL for a submodule whose own has failed. The credentials are for the remote's transport, and a public
/// repository elsewhere needs none over HTTPS.
fn alternative(submodule: &str, remote: &str) -> Option<String> {
    let host = |address: &str| Some(Url::parse(&format!("https://{address}")).ok()?.host_str()?.to_owned());
    let (submodule, remote) = (submodule.parse::<GitUrl>().ok()?, remote.parse::<GitUrl>().ok()?);
    let (own, outer) = (submodule.parts(), remote.parts());
    let (own_host, path) = (host(own.address)?, own.path.trim_start_matches('/'));
    let url = if own_host == host(outer.address)? {
        format!("{}{path}", remote.remote.strip_suffix(outer.path)?)
    } else if own.transport == Transport::Ssh {
        format!("https://{own_host}/{path}")
    } else {
        return None;
    };
    (url != submodule.remote).then_some(url)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_submodule_falls_back_on_the_remotes_transport_or_on_https() {
        let (https, ssh) = ("https://git.test:3000/team/shop.git", "git@git.test:team/shop.git");
        for (submodule, remote, expected) in [
            ("git@git.test:team/theme.git", https, Some("https://git.test:3000/team/theme.git")),
            ("ssh://git@git.test:2222/team/theme.git", https, Some("https://git.test:3000/team/theme.git")),
            ("https://git.test/team/theme.git", ssh, Some("git@git.test:team/theme.git")),
            ("git@other.test:theme.git", ssh, Some("https://other.test/theme.git")),
            ("https://other.test/theme.git", ssh, None),
            ("git@git.test:team/theme.git", ssh, None),
            ("ext::sh", https, None),
        ] {
            assert_eq!(alternative(submodule, remote).as_deref(), expected, "{submodule}");
        }
    }
}
