//! Validates what is to be fetched, and describes it to the helper.

use percent_encoding::percent_decode_str;
use proto::model::git::{GitCredentials, GitUrl, parse_fragment};
use reqwest::Url;
use serde::{Deserialize, Serialize};

/// The name of a download whose URL has no file name, as in BuildKit.
const UNNAMED: &str = "__unnamed__";

/// The helper's input. After an upgrade, an older daemon may send it to a newer binary.
#[derive(Serialize, Deserialize)]
pub(super) enum Request {
    /// `sha256` is in lowercase hex.
    Download {
        url: String,
        sha256: Option<String>,
    },
    Git(GitRequest),
    /// The head of a repository that a stack follows, and optionally its files.
    Follow {
        url: GitUrl,
        credentials: GitCredentials,
        checks_out: bool,
    },
    /// All branches of such a repository.
    Branches {
        url: GitUrl,
        credentials: GitCredentials,
    },
}

/// A checkout.
#[derive(Serialize, Deserialize)]
pub(super) struct GitRequest {
    /// The repository, without credentials.
    pub remote: String,
    /// A line for git-credential-store(1).
    pub credentials: Option<String>,
    /// A branch, a tag, a full reference or a commit.
    pub reference: String,
    /// A relative path, empty for the root.
    pub subdirectory: String,
    /// A prefix of the commit, in lowercase hex.
    pub checksum: Option<String>,
    pub keeps_git_dir: bool,
}

/// Returns the request for a download and the file's name.
pub(super) fn download(url: &str, checksum: Option<&str>) -> Result<(Request, String), String> {
    let parsed = Url::parse(url).map_err(|error| format!("invalid URL: {error}"))?;
    if !matches!(parsed.scheme(), "http" | "https") {
        return Err("only http and https URLs can be downloaded".into());
    }
    let digest = |checksum: &str| match checksum.strip_prefix("sha256:") {
        Some(hex) if hex.len() == 64 && is_hex(hex) => Ok(hex.to_ascii_lowercase()),
        _ => Err(format!("invalid checksum {checksum:?}: expected sha256: and 64 hex digits")),
    };
    let sha256 = checksum.map(digest).transpose()?;
    let path = percent_decode_str(parsed.path()).decode_utf8_lossy();
    let name = path.rsplit('/').find(|part| !part.is_empty());
    let name = name.filter(|name| !matches!(*name, "." | "..") && !name.contains('\0')).unwrap_or(UNNAMED);
    Ok((Request::Download { url: parsed.to_string(), sha256 }, name.to_owned()))
}

impl GitRequest {
    /// Parses `URL[#REF[:DIRECTORY]]`.
    pub fn parse(url: &str, checksum: Option<&str>, keeps_git_dir: bool) -> Result<Self, String> {
        let (remote, fragment) = url.split_once('#').unwrap_or((url, ""));
        let remote =
            if remote.starts_with("github.com/") { format!("https://{remote}") } else { remote.to_owned() };
        if remote.starts_with("ssh://") || !remote.contains("://") && remote.contains('@') {
            return Err(
                "Git over SSH is not supported: use an https URL, or clone in `RUN --mount=type=ssh`".into(),
            );
        }
        let mut remote = Url::parse(&remote).map_err(|error| format!("invalid URL: {error}"))?;
        if !matches!(remote.scheme(), "http" | "https" | "git") {
            return Err("only the http, https and git protocols are supported".into());
        }
        if remote.query().is_some() {
            return Err("a Git URL cannot have a query: use URL#REF:DIRECTORY".into());
        }
        let password = remote.password().unwrap_or_default();
        let credentials = (!remote.username().is_empty() || !password.is_empty()).then(|| {
            let host = remote.authority().rsplit('@').next().unwrap_or_default();
            format!("{}://{}:{password}@{host}", remote.scheme(), remote.username())
        });
        remote.set_username("").and(remote.set_password(None)).map_err(|()| "invalid URL: it has no host")?;
        let (reference, subdirectory) = parse_fragment(fragment).map_err(|error| error.to_string())?;
        if let Some(checksum) = checksum.filter(|checksum| !is_hex(checksum)) {
            return Err(format!("invalid checksum {checksum:?}: expected a commit or its prefix, in hex"));
        }
        Ok(Self {
            remote: remote.to_string(),
            credentials,
            reference,
            subdirectory,
            checksum: checksum.map(str::to_ascii_lowercase),
            keeps_git_dir,
        })
    }
}

pub(super) fn is_hex(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// Hides the credentials and the query of a URL, which need not be valid.
pub(super) fn redact(url: &str) -> String {
    let Some((scheme, rest)) = url.split_once("://") else { return url.escape_debug().to_string() };
    // A valid URL may have `@` in its path, and an invalid one `/` in its password.
    let has_user =
        Url::parse(url).ok().is_none_or(|url| !url.username().is_empty() || url.password().is_some());
    let (rest, query) = match rest.rsplit_once('@').filter(|_| has_user) {
        Some((user, _)) if user.contains('?') => ("xxxxx".to_owned(), ""),
        Some((_, rest)) => (format!("xxxxx@{rest}"), "?xxxxx"),
        None => (rest.to_owned(), "?xxxxx"),
    };
    let rest = rest.split_once('?').map_or_else(|| rest.clone(), |(path, _)| format!("{path}{query}"));
    format!("{scheme}://{rest}").escape_debug().to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_download_is_named_after_the_last_path_segment() {
        for (url, name) in [
            ("http://example.test/a/b%20c.txt?x=1", "b c.txt"),
            ("http://example.test/a/", "a"),
            ("http://example.test", UNNAMED),
            ("http://example.test/a%2F..", UNNAMED),
        ] {
            assert_eq!(download(url, None).unwrap().1, name);
        }
        assert!(download("ftp://example.test/a", None).is_err());
        assert!(download("http://example.test/a", Some("md5:00")).is_err());
    }

    #[test]
    fn a_git_url_is_split_and_its_credentials_are_kept_apart() {
        let git = GitRequest::parse("https://me:pw@example.test:8443/a.git#v1:/docs/./x/", Some("AB"), false)
            .unwrap();
        assert_eq!(git.remote, "https://example.test:8443/a.git");
        assert_eq!(git.credentials.as_deref(), Some("https://me:pw@example.test:8443"));
        assert_eq!((git.reference.as_str(), git.subdirectory.as_str()), ("v1", "docs/x"));
        assert_eq!(git.checksum.as_deref(), Some("ab"));
        for (url, reason) in [
            ("git@example.test:a.git", "over SSH"),
            ("file:///a.git", "only the http"),
            ("https://example.test/a.git#--depth=9", "invalid reference"),
            ("https://example.test/a.git#main:../x", "invalid directory"),
        ] {
            let error = GitRequest::parse(url, None, false).err().unwrap();
            assert!(error.contains(reason), "{error}");
        }
    }

    #[test]
    fn credentials_and_queries_are_redacted() {
        for (url, redacted) in [
            ("https://me:pw@example.test/a?token=1", "https://xxxxx@example.test/a?xxxxx"),
            ("https://me:p/w@example.test/a", "https://xxxxx@example.test/a"),
            ("https://example.test/@scope/a", "https://example.test/@scope/a"),
        ] {
            assert_eq!(redact(url), redacted);
        }
    }
}
