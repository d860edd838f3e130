//! The URL of a Git repository that a stack follows, and the credentials for it.

use base64::{
    Engine,
    engine::general_purpose::{STANDARD, STANDARD_NO_PAD},
};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use std::{fmt, net::Ipv6Addr, str::FromStr};

const URL_BYTES_MAX: usize = 2048;

/// `URL[#REF[:DIRECTORY]]`, without a password.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GitUrl {
    /// The repository, as `git` accepts it.
    pub remote: String,
    /// A branch, a tag, a full reference or a commit; `HEAD` for the default branch.
    pub reference: String,
    /// A relative path, empty for the root.
    pub directory: String,
}

/// The protocol of a remote.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names are those of the protocols")]
pub enum Transport {
    Ssh,
    Https,
    Http,
}

/// The parts of a remote.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Remote<'a> {
    /// The protocol.
    pub transport: Transport,
    /// Empty if there is none.
    pub user: &'a str,
    /// `HOST[:PORT]`.
    pub address: &'a str,
    /// The repository on the server.
    pub path: &'a str,
}

/// An invalid URL. No message quotes the remote, which may contain a token.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum GitUrlError {
    #[error(
        "invalid repository URL: expected USER@HOST:PATH, ssh://, https:// or http://, optionally followed by #REF or #REF:DIRECTORY"
    )]
    Syntax,
    #[error("the repository URL contains a password: remove it, and pass it with --password-stdin")]
    Password,
    #[error("HTTP would send credentials unencrypted: use an HTTPS or SSH URL")]
    Unencrypted,
    #[error("invalid reference {0:?}: expected a branch, a tag or a commit")]
    Reference(String),
    #[error("invalid directory {0:?}: it must be in the repository's tree")]
    Directory(String),
}

impl GitUrl {
    /// Returns the parts of the remote.
    pub fn parts(&self) -> Remote<'_> {
        Remote::split(&self.remote)
    }

    /// Returns the address at which most forges show a commit.
    pub fn commit_page(&self, commit: &str) -> String {
        let Remote { transport, address, path, .. } = self.parts();
        let (scheme, address) = match transport {
            Transport::Ssh => ("https", split_port(address).0),
            Transport::Https => ("https", address),
            Transport::Http => ("http", address),
        };
        format!("{scheme}://{address}/{}/commit/{commit}", path.trim_matches('/').trim_end_matches(".git"))
    }
}

impl<'a> Remote<'a> {
    fn split(remote: &'a str) -> Self {
        let (transport, rest, separator) = match remote.split_once("://") {
            Some(("https", rest)) => (Transport::Https, rest, '/'),
            Some(("http", rest)) => (Transport::Http, rest, '/'),
            Some(("ssh", rest)) => (Transport::Ssh, rest, '/'),
            _ => (Transport::Ssh, remote, ':'),
        };
        let (authority, path) = rest.split_once(separator).unwrap_or((rest, ""));
        let (user, address) = authority.rsplit_once('@').unwrap_or(("", authority));
        Self { transport, user, address, path }
    }

    /// No part may look like an option of `ssh`, or need quoting in Git's configuration.
    fn is_valid(&self) -> bool {
        let has_only = |part: &str, others: &str| {
            !part.starts_with('-') && part.chars().all(|c| c.is_ascii_alphanumeric() || others.contains(c))
        };
        let (host, port) = split_port(self.address);
        let is_host = match host.strip_prefix('[').and_then(|host| host.strip_suffix(']')) {
            Some(address) => address.parse::<Ipv6Addr>().is_ok(),
            None => !host.is_empty() && has_only(host, "._-"),
        };
        is_host
            && port.is_none_or(|port| has_only(port, "") && port.parse::<u16>().is_ok())
            && has_only(self.user, "._-+%~")
            && has_only(self.path, "._-+%~/")
            && !self.path.is_empty()
    }
}

fn split_port(address: &str) -> (&str, Option<&str>) {
    match address.rsplit_once(':') {
        Some((host, port)) if !port.ends_with(']') => (host, Some(port)),
        _ => (address, None),
    }
}

/// Parses `[REF[:DIRECTORY]]`, and returns the reference and the normalized directory.
pub fn parse_fragment(fragment: &str) -> Result<(String, String), GitUrlError> {
    let (reference, directory) = fragment.split_once(':').unwrap_or((fragment, ""));
    let is_special = |c: char| c.is_whitespace() || c.is_control() || "*?[\\^~".contains(c);
    if reference.starts_with(['-', '+']) || reference.contains(is_special) {
        return Err(GitUrlError::Reference(reference.to_owned()));
    }
    let parts: Vec<&str> = directory.split('/').filter(|part| !matches!(*part, "" | ".")).collect();
    if parts.iter().any(|part| matches!(*part, ".." | ".git") || part.contains(char::is_control)) {
        return Err(GitUrlError::Directory(directory.to_owned()));
    }
    Ok((if reference.is_empty() { "HEAD" } else { reference }.to_owned(), parts.join("/")))
}

impl FromStr for GitUrl {
    type Err = GitUrlError;

    fn from_str(text: &str) -> Result<Self, GitUrlError> {
        let (remote, fragment) = text.split_once('#').unwrap_or((text, ""));
        let scheme = if remote.starts_with("github.com/") { "https://" } else { "" };
        let remote = format!("{scheme}{remote}");
        let parts = Remote::split(&remote);
        if parts.transport == Transport::Http && !parts.user.is_empty() {
            return Err(GitUrlError::Unencrypted);
        }
        if parts.user.contains(':') {
            return Err(GitUrlError::Password);
        }
        // Without the user, `git://HOST` and `ext::COMMAND` would pass for `HOST:PATH`.
        let has_scheme = ["https://", "http://", "ssh://"].iter().any(|scheme| remote.starts_with(scheme));
        let is_scp_like = !parts.user.is_empty() && !remote.contains("://");
        if text.len() > URL_BYTES_MAX || !parts.is_valid() || !(has_scheme || is_scp_like) {
            return Err(GitUrlError::Syntax);
        }
        let (reference, directory) = parse_fragment(fragment)?;
        Ok(Self { remote, reference, directory })
    }
}

impl fmt::Display for GitUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { remote, reference, directory } = self;
        match (reference.as_str(), directory.as_str()) {
            ("HEAD", "") => write!(f, "{remote}"),
            ("HEAD", _) => write!(f, "{remote}#:{directory}"),
            (_, "") => write!(f, "{remote}#{reference}"),
            _ => write!(f, "{remote}#{reference}:{directory}"),
        }
    }
}

/// What authenticates the cluster and the server to each other. Unused fields are empty.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct GitCredentials {
    /// The password or token for HTTPS.
    pub password: String,
    /// The roots to trust for HTTPS, in place of the node's.
    pub ca_pem: String,
    /// The private key for SSH.
    pub ssh_key: String,
    /// The pinned host keys, in the format of `known_hosts`.
    pub known_hosts: String,
}

impl GitCredentials {
    /// Returns `HOST TYPE SHA256:FINGERPRINT` for each pinned key.
    pub fn host_keys(&self) -> Vec<String> {
        let describe = |line: &str| {
            let mut fields = line.split(' ');
            let (host, kind, key) = (fields.next()?, fields.next()?, STANDARD.decode(fields.next()?).ok()?);
            Some(format!("{host} {kind} SHA256:{}", STANDARD_NO_PAD.encode(Sha256::digest(key))))
        };
        self.known_hosts.lines().filter_map(describe).collect()
    }
}

impl fmt::Debug for GitCredentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("GitCredentials").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::{
        prelude::*,
        test_runner::{Config, RngSeed},
    };

    #[test]
    fn each_form_has_its_transport_and_commit_page() {
        for (text, transport, page) in [
            ("git@git.test:team/shop.git#main:deploy", Transport::Ssh, "https://git.test/team/shop"),
            ("ssh://git@[fd00::1]:2222/shop.git#:deploy", Transport::Ssh, "https://[fd00::1]/shop"),
            ("https://ci@git.test:3000/team/shop#v1.2", Transport::Https, "https://git.test:3000/team/shop"),
            ("http://git.test/shop.git", Transport::Http, "http://git.test/shop"),
        ] {
            let url: GitUrl = text.parse().unwrap();
            assert_eq!((url.to_string().as_str(), url.parts().transport), (text, transport));
            assert_eq!(url.commit_page("1a"), format!("{page}/commit/1a"));
        }
        assert_eq!("github.com/a/b".parse::<GitUrl>().unwrap().remote, "https://github.com/a/b");
    }

    #[test]
    fn local_paths_options_and_inline_credentials_are_rejected() {
        for text in [
            "",
            "/srv/shop.git",
            "file:///srv/shop.git",
            "git://git.test/shop",
            "ext::sh",
            "a@ext::sh",
            "git.test:shop",
            "ssh://-oProxyCommand/shop",
            "-o@git.test:shop",
            "git@git.test:-shop",
            "https://git.test",
            "https://git.test/shop?token=1",
            "https://ci:12/34@git.test/shop",
        ] {
            assert_eq!(text.parse::<GitUrl>(), Err(GitUrlError::Syntax), "{text}");
        }
        assert_eq!("https://ci:pw@git.test/shop".parse::<GitUrl>(), Err(GitUrlError::Password));
        assert_eq!("http://ci@git.test/shop".parse::<GitUrl>(), Err(GitUrlError::Unencrypted));
        assert_eq!("http://h/a#-x".parse::<GitUrl>(), Err(GitUrlError::Reference("-x".into())));
        assert_eq!("http://h/a#:a/../..".parse::<GitUrl>(), Err(GitUrlError::Directory("a/../..".into())));
    }

    proptest! {
        #![proptest_config(Config { rng_seed: RngSeed::Fixed(1), ..Config::default() })]

        #[test]
        fn an_accepted_url_needs_no_quoting_and_survives_formatting(
            text in r#"(https?://|ssh://|)(git@|)[a-c]{1,3}[:/]([a-c./]{1,4}|[-:@"\\ \n]){1,3}(#[a-c:./]{0,6})?"#
        ) {
            if let Ok(url) = text.parse::<GitUrl>() {
                prop_assert!(!url.remote.contains(['"', '\\', ' ', '\n']));
                prop_assert_eq!(url.to_string().parse(), Ok(url));
            }
        }
    }
}
