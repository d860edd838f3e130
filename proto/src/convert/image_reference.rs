//! Validation of image references in specs, by the grammar of [`crate::image_reference`].
//!
//! Only the syntax is checked, so that a typo is reported once to the user instead of by every node.

use super::bounds::shown;
use crate::image_reference::{
    DEFAULT_TAG, MAX_NAME, MAX_TAG, Parts, canonical_registry, is_component, is_registry, is_tag,
    split_registry,
};

/// Says why a text can't name an image.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ImageReferenceError {
    /// Nothing given.
    #[error("an image is required, such as nginx:1.27 or registry.example.com/team/app:2")]
    Empty,
    /// The name before tag and digest is too long.
    #[error("the image name has {chars} characters: must be at most {MAX_NAME}")]
    TooLong {
        /// Its length.
        chars: usize,
    },
    /// A host that is not a DNS name or an address.
    #[error("`{0}` is not a registry: use HOST or HOST:PORT, such as registry.example.com:5000")]
    Host(String),
    /// A path with characters that names don't have.
    #[error(
        "image name `{0}` is not valid: use lower-case letters, digits and single `.`, `_`, `-` between them, with `/` between parts"
    )]
    Path(String),
    /// A tag with characters that tags don't have.
    #[error(
        "image tag `{0}` is not valid: use letters, digits, `_`, `.` and `-`, not beginning with `.` or `-`, at most {MAX_TAG} characters"
    )]
    Tag(String),
    /// A digest that is not `sha256:` and hexadecimal digits, or the like.
    #[error("image digest `{0}` is not valid: expected sha256: and 64 hexadecimal digits")]
    Digest(String),
}

/// Checks that a text has the form of an image's name.
pub fn check_image_reference(text: &str) -> Result<(), ImageReferenceError> {
    if text.is_empty() {
        return Err(ImageReferenceError::Empty);
    }
    let Parts { name, tag, digest } = Parts::split(text);
    if let Some(digest) = digest.filter(|digest| !is_digest(digest)) {
        return Err(ImageReferenceError::Digest(shown(digest)));
    }
    if let Some(tag) = tag.filter(|tag| !is_tag(tag)) {
        return Err(ImageReferenceError::Tag(shown(tag)));
    }
    check_name(name)
}

/// The registry of an image by its name, which is `docker.io` for names without one.
pub fn registry_of(image: &str) -> &str {
    canonical_registry(split_host(image).0)
}

/// An image's name without tag and digest, and its tag: `latest` is meant where there is none.
pub fn split_tag(image: &str) -> (&str, &str) {
    let Parts { name, tag, .. } = Parts::split(image);
    (name, tag.unwrap_or(DEFAULT_TAG))
}

/// Whether a name may stand for another image later: it has a tag, if only the one that is meant without any.
pub(super) fn names_tag(image: &str) -> bool {
    let Parts { tag, digest, .. } = Parts::split(image);
    // An image ID has the form of a digest.
    if digest.is_some() { tag.is_some() } else { !is_digest(image) }
}

fn check_name(name: &str) -> Result<(), ImageReferenceError> {
    let chars = name.chars().count();
    if chars > MAX_NAME {
        return Err(ImageReferenceError::TooLong { chars });
    }
    let (host, path) = split_host(name);
    let is_port = |port: &str| port.parse::<u16>().is_ok_and(|port| port > 0);
    if let Some(host) = host.filter(|host| !is_registry(host, is_port)) {
        return Err(ImageReferenceError::Host(shown(host)));
    }
    if path.split('/').all(is_component) { Ok(()) } else { Err(ImageReferenceError::Path(shown(path))) }
}

/// Splits off the registry. A first component with a `[` counts as one, so that a malformed IPv6 address is reported as a host.
fn split_host(name: &str) -> (Option<&str>, &str) {
    match name.split_once('/') {
        Some((host, path)) if host.contains('[') => (Some(host), path),
        _ => split_registry(name),
    }
}

fn is_digest(digest: &str) -> bool {
    let Some((algorithm, hex)) = digest.split_once(':') else { return false };
    let digits = match algorithm {
        "sha256" => 64,
        "sha512" => 128,
        _ => return false,
    };
    hex.len() == digits && hex.chars().all(|c| matches!(c, '0'..='9' | 'a'..='f'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_without_a_registry_is_of_docker_hub() {
        for (image, registry) in [
            ("nginx:1", "docker.io"),
            ("team/app", "docker.io"),
            ("index.docker.io/team/app", "docker.io"),
            ("r.example:5000/team/app:1", "r.example:5000"),
            ("localhost/app", "localhost"),
        ] {
            assert_eq!(registry_of(image), registry, "{image}");
        }
    }

    #[test]
    fn a_tag_is_told_from_a_port() {
        for (image, name, tag) in [
            ("nginx", "nginx", "latest"),
            ("r.example:5000/app", "r.example:5000/app", "latest"),
            ("r.example:5000/app:1.2@sha256:0a", "r.example:5000/app", "1.2"),
        ] {
            assert_eq!(split_tag(image), (name, tag));
        }
    }

    #[test]
    fn references_as_people_write_them_pass() {
        let digest = format!("nginx@sha256:{}", "0a".repeat(32));
        let by_id = format!("sha256:{}", "0a".repeat(32));
        for good in [
            "nginx",
            "nginx:1.27-alpine",
            "team/app__x:V1",
            "localhost/app",
            "localhost:5000/a/b/c:latest",
            "registry.example.com:5000/team/app",
            "[fd00::1]:5000/app",
            "a--b/c.d_e",
            &digest,
            &by_id,
        ] {
            assert_eq!(check_image_reference(good), Ok(()), "{good}");
        }
    }

    #[test]
    fn a_malformed_reference_says_which_part_is_wrong() {
        use ImageReferenceError::*;
        let long = "a/".repeat(150) + "a";
        for (bad, error) in [
            ("", Empty),
            ("Nginx", Path("Nginx".into())),
            ("my app", Path("my app".into())),
            ("team//app", Path("team//app".into())),
            ("https://example.com/app", Host("https:".into())),
            ("a._b", Path("a._b".into())),
            ("nginx:", Tag(String::new())),
            ("nginx:a b", Tag("a b".into())),
            ("nginx@sha256:12", Digest("sha256:12".into())),
            ("host:99999/app", Host("host:99999".into())),
            (&long, TooLong { chars: 301 }),
        ] {
            assert_eq!(check_image_reference(bad), Err(error), "{bad}");
        }
    }
}
