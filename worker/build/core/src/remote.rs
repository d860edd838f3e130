//! URLs of build contexts and of `ADD` sources.

use crate::{
    diagnostic::{quote, suggest},
    dockerfile::parse_bool,
};

/// The build argument that keeps `.git` in a context that is a Git repository.
pub const KEEP_GIT_DIR_ARG: &str = "BUILDKIT_CONTEXT_KEEP_GIT_DIR";

/// Parses the value of [`KEEP_GIT_DIR_ARG`].
pub fn keeps_git_dir(value: &str) -> Result<bool, String> {
    let parsed = if value.is_empty() { Some(false) } else { parse_bool(value) };
    parsed.ok_or_else(|| format!("invalid {KEEP_GIT_DIR_ARG} {}: use true or false", quote(value)))
}

/// Checks for a Git repository: `git://`, `ssh://`, `USER@HOST:PATH`, or an HTTP URL whose path ends with `.git`.
pub fn is_git_url(text: &str) -> bool {
    if let Some(rest) = after_http_scheme(text) {
        let location = rest.split(['?', '#']).next().unwrap_or_default();
        return location.contains('/') && location.ends_with(".git");
    }
    let is_name = |name: &str, punctuation: char| {
        !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '-' || c == punctuation)
    };
    let login = text.split_once(':').and_then(|(login, _)| login.split_once('@'));
    text.starts_with("git://")
        || text.starts_with("ssh://")
        || login.is_some_and(|(user, host)| is_name(user, '_') && is_name(host, '.'))
}

/// Checks for an HTTP or HTTPS URL that is not a Git repository.
pub fn is_http_url(text: &str) -> bool {
    after_http_scheme(text).is_some() && !is_git_url(text)
}

fn after_http_scheme(text: &str) -> Option<&str> {
    text.strip_prefix("https://").or_else(|| text.strip_prefix("http://"))
}

/// Replaces the credentials in an HTTP URL, so that it can be shown and stored.
pub fn redact(url: &str) -> String {
    let Some(rest) = after_http_scheme(url) else { return url.to_owned() };
    let authority = rest.split(['/', '?', '#']).next().unwrap_or_default();
    match authority.rfind('@') {
        Some(at) => format!("{}xxxxx{}", &url[..url.len() - rest.len()], &rest[at..]),
        None => url.to_owned(),
    }
}

/// Returns the reference of `REPOSITORY[#REF[:DIRECTORY]]` if it is a full SHA-1 or SHA-256 commit ID.
pub fn commit_of(url: &str) -> Option<&str> {
    let reference = url.split_once('#')?.1.split(':').next()?;
    let is_hex = reference.bytes().all(|byte| byte.is_ascii_hexdigit());
    (is_hex && matches!(reference.len(), 40 | 64)).then_some(reference)
}

/// A Git URL whose query has been evaluated.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GitUrl {
    /// `REPOSITORY[#REF[:DIRECTORY]]`.
    pub url: String,
    /// The expected commit.
    pub checksum: Option<String>,
    /// The `keep-git-dir` option.
    pub keeps_git_dir: Option<bool>,
}

impl GitUrl {
    /// Parses `REPOSITORY[?OPTION=VALUE&...][#REF[:DIRECTORY]]`.
    pub fn parse(text: &str) -> Result<Self, String> {
        const OPTIONS: &[&str] = &["ref", "branch", "tag", "subdir", "checksum", "commit", "keep-git-dir"];
        let (location, fragment) = text.split_once('#').unwrap_or((text, ""));
        let Some((repository, query)) = location.split_once('?') else {
            return Ok(Self { url: text.to_owned(), checksum: None, keeps_git_dir: None });
        };
        let (reference, directory) = fragment.split_once(':').unwrap_or((fragment, ""));
        let (mut reference, mut directory) = (reference.to_owned(), directory.to_owned());
        let (mut checksum, mut keeps_git_dir) = (String::new(), None);
        for (key, value) in form_urlencoded::parse(query.as_bytes()) {
            let qualified =
                |prefix: &str| format!("{prefix}{}", value.strip_prefix(prefix).unwrap_or(&value));
            let (field, new) = match (&*key, &*value) {
                ("keep-git-dir", "" | "true" | "1" | "false" | "0") => {
                    keeps_git_dir = Some(!matches!(&*value, "false" | "0"));
                    continue;
                }
                ("keep-git-dir", _) => return Err("`keep-git-dir` in a Git URL must be true or false".into()),
                ("submodules", "" | "true" | "1") => continue,
                ("submodules", _) => {
                    return Err("cannot skip the submodules of a repository: remove `submodules`".into());
                }
                (key, "") if OPTIONS.contains(&key) => {
                    return Err(format!("`{key}` in a Git URL has no value: add one, or remove it"));
                }
                ("ref", _) => (&mut reference, value.to_string()),
                ("branch", _) => (&mut reference, qualified("refs/heads/")),
                ("tag", _) => (&mut reference, qualified("refs/tags/")),
                ("subdir", _) => (&mut directory, value.to_string()),
                ("checksum" | "commit", _) => (&mut checksum, value.to_string()),
                (key, _) => {
                    return Err(format!(
                        "unknown option {} in a Git URL: {}",
                        quote(key),
                        suggest(key, OPTIONS)
                    ));
                }
            };
            if !field.is_empty() && *field != new {
                return Err(format!("the Git URL has both {} and {}: remove one", quote(field), quote(&new)));
            }
            *field = new;
        }
        if reference.is_empty() {
            reference.clone_from(&checksum);
        }
        let url = match (reference.as_str(), directory.as_str()) {
            ("", "") => repository.to_owned(),
            (_, "") => format!("{repository}#{reference}"),
            _ => format!("{repository}#{reference}:{directory}"),
        };
        Ok(Self { url, checksum: (!checksum.is_empty()).then_some(checksum), keeps_git_dir })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_are_classified() {
        let kind = |text| (is_git_url(text), is_http_url(text));
        for git in ["https://h/a.git", "http://h/a.git#v1:docs", "git@h.com:a/b", "ssh://h/a", "git://h/a"] {
            assert_eq!(kind(git), (true, false), "{git}");
        }
        for http in ["https://h/a.tar", "http://h.git", "https://h/a?x=.git", "https://h/a#b.git"] {
            assert_eq!(kind(http), (false, true), "{http}");
        }
        for local in [".", "a.git", "./git@h:a", "github.com/a/b", "pkg@1.0/file", "httpd.conf"] {
            assert_eq!(kind(local), (false, false), "{local}");
        }
    }

    #[test]
    fn only_a_full_commit_id_pins_a_repository() {
        for commit in ["a".repeat(40), "1".repeat(64)] {
            assert_eq!(commit_of(&format!("git://h/a#{commit}:docs")), Some(commit.as_str()));
        }
        assert_eq!(["git://h/a", "git://h/a#main", "git://h/a#abcdef12"].map(commit_of), [None; 3]);
    }

    #[test]
    fn credentials_are_redacted() {
        assert_eq!(redact("https://me:p@ss@h/a@b"), "https://xxxxx@h/a@b");
        assert_eq!(redact("https://h/a@b"), "https://h/a@b");
    }

    #[test]
    fn a_query_becomes_a_fragment() {
        let git = GitUrl::parse("https://h/a.git?branch=a%2Fb&subdir=docs&commit=abc1&keep-git-dir").unwrap();
        assert_eq!(git.url, "https://h/a.git#refs/heads/a/b:docs");
        assert_eq!((git.checksum.as_deref(), git.keeps_git_dir), (Some("abc1"), Some(true)));
        assert_eq!(GitUrl::parse("https://h/a.git?checksum=abc1").unwrap().url, "https://h/a.git#abc1");
        assert!(GitUrl::parse("https://h/a.git?ref=a#b").unwrap_err().contains("both `b` and `a`"));
        assert!(GitUrl::parse("https://h/a.git?brnach=a").unwrap_err().ends_with("did you mean `branch`?"));
    }
}
