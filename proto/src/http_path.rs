//! Normalization of HTTP paths, for route rules and for the requests that are matched against them.
//!
//! A proxy and its backend must agree on which resource a path names, or a rule that requires authentication can be bypassed.
//! [`normalize`] removes the differences that RFC 3986, 6.2.2 allows to remove. Backends also disagree on others: some read `%2F`
//! and `\` as separators, drop `;parameters`, or ignore case. Those paths are forwarded unchanged, because applications depend on
//! them, and [`resembles`] detects when such a reading would fall under another rule.

use std::borrow::Cow;

/// The encoded characters that some backends treat as separators: `/` and `\`.
const ENCODED_SEPARATORS: [&str; 2] = ["%2F", "%5C"];

/// Error for a path that has no unambiguous normal form.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum PathError {
    /// No leading slash.
    #[error("the path must start with `/`")]
    Relative,
    /// A `%` without two hex digits.
    #[error("`%` in the path must be followed by two hex digits")]
    Escape,
    /// A literal control character, or `%00`.
    #[error("the path contains a control character")]
    Control,
    /// A segment such as `..%2F` or `..;`, which only some backends resolve.
    #[error("the path has a dot segment next to `;`, a backslash or an encoded slash")]
    HiddenDotSegment,
    /// A segment such as `a;b%2Fc`, where backends disagree on the end of the parameter.
    #[error("the path has a backslash or an encoded slash in a `;` parameter")]
    SeparatorInParameter,
}

/// Returns the normal form of a path without query.
///
/// Unreserved characters are decoded, other escapes are uppercased, and bytes that a path cannot contain are encoded. Repeated
/// slashes are merged and dot segments are resolved. A trailing slash is kept.
pub fn normalize(path: &str) -> Result<Cow<'_, str>, PathError> {
    let segments = path.strip_prefix('/').ok_or(PathError::Relative)?;
    if is_plain(path.as_bytes()) {
        return Ok(Cow::Borrowed(path));
    }
    let mut normal = String::with_capacity(path.len());
    let mut ends_with_slash = false;
    for raw in segments.split('/') {
        let start = normal.len();
        normal.push('/');
        push_segment(raw, &mut normal)?;
        let segment = &normal[start + 1..];
        ends_with_slash = matches!(segment, "" | "." | "..");
        if segment == ".." {
            let parent = normal[..start].rfind('/').unwrap_or(0);
            normal.truncate(parent);
        } else if ends_with_slash {
            normal.truncate(start);
        } else {
            check_segment(segment)?;
        }
    }
    if ends_with_slash {
        normal.push('/');
    }
    Ok(if normal == path { Cow::Borrowed(path) } else { Cow::Owned(normal) })
}

/// Returns whether the most lenient backend could read `path` as `rule`, or unless `exact` as a path under it. Both are normalized.
pub fn resembles(path: &str, rule: &str, exact: bool) -> bool {
    let mut segments = lenient_segments(path);
    lenient_segments(rule).all(|wanted| segments.next().is_some_and(|found| folded(found).eq(folded(wanted))))
        && (!exact || segments.next().is_none())
}

/// Returns whether a path is certainly in normal form, as most are.
fn is_plain(path: &[u8]) -> bool {
    path.iter().all(|&byte| byte == b'/' || is_unreserved(byte))
        && !path.windows(2).any(|pair| matches!(pair, [b'/', b'/' | b'.']))
}

fn is_unreserved(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'.' | b'_' | b'~')
}

fn push_segment(raw: &str, normal: &mut String) -> Result<(), PathError> {
    const HEX: &[u8; 16] = b"0123456789ABCDEF";
    let mut bytes = raw.bytes();
    while let Some(first) = bytes.next() {
        let is_escape = first == b'%';
        let byte = if is_escape { unescape(&mut bytes).ok_or(PathError::Escape)? } else { first };
        if byte == 0 || first.is_ascii_control() {
            return Err(PathError::Control);
        }
        if is_unreserved(byte) || (!is_escape && b"!$&'()*+,;=:@".contains(&byte)) {
            normal.push(char::from(byte));
        } else {
            normal.extend([b'%', HEX[usize::from(byte >> 4)], HEX[usize::from(byte & 15)]].map(char::from));
        }
    }
    Ok(())
}

/// Reads the two hex digits after a `%`.
fn unescape(bytes: &mut impl Iterator<Item = u8>) -> Option<u8> {
    let high = char::from(bytes.next()?).to_digit(16)?;
    let low = char::from(bytes.next()?).to_digit(16)?;
    u8::try_from(high * 16 + low).ok()
}

/// Rejects the segments whose readings [`resembles`] cannot cover, because they depend on the order of a backend's steps.
fn check_segment(segment: &str) -> Result<(), PathError> {
    if lenient_segments(segment).any(|piece| matches!(piece, "." | "..")) {
        return Err(PathError::HiddenDotSegment);
    }
    let parameters = segment.split_once(';').map_or("", |(_, parameters)| parameters);
    if ENCODED_SEPARATORS.into_iter().any(|separator| parameters.contains(separator)) {
        return Err(PathError::SeparatorInParameter);
    }
    Ok(())
}

/// Splits a normalized path at everything that may be a separator, and drops parameters and empty segments.
fn lenient_segments(path: &str) -> impl Iterator<Item = &str> {
    path.split('/')
        .flat_map(|segment| segment.split(ENCODED_SEPARATORS[0]))
        .flat_map(|segment| segment.split(ENCODED_SEPARATORS[1]))
        .filter_map(|segment| segment.split(';').next()?.split("%3B").next())
        .filter(|segment| !segment.is_empty())
}

/// Decodes a normalized segment, in lowercase.
fn folded(segment: &str) -> impl Iterator<Item = u8> {
    let mut bytes = segment.bytes();
    std::iter::from_fn(move || match bytes.next()? {
        b'%' => unescape(&mut bytes),
        byte => Some(byte),
    })
    .map(|byte| byte.to_ascii_lowercase())
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::{collection, prelude::*, sample::select};

    #[test]
    fn equivalent_paths_have_one_normal_form() {
        for (path, normal) in [
            ("/", "/"),
            ("/a/b/", "/a/b/"),
            ("//a///b//", "/a/b/"),
            ("/a/./b/../c", "/a/c"),
            ("/a/b/..", "/a/"),
            ("/../../a", "/a"),
            ("/a/%2e%2E/b", "/b"),
            ("/%61dmin", "/admin"),
            ("/a%2fb", "/a%2Fb"),
            ("/a\\b", "/a%5Cb"),
            ("/%252e%252e/a", "/%252e%252e/a"),
            ("/é [x]", "/%C3%A9%20%5Bx%5D"),
            ("/.well-known/a;v=1/@b%40", "/.well-known/a;v=1/@b%40"),
            ("/.../a", "/.../a"),
        ] {
            assert_eq!(normalize(path).unwrap(), normal, "{path}");
        }
    }

    #[test]
    fn ambiguous_paths_are_rejected() {
        for (path, error) in [
            ("", PathError::Relative),
            ("*", PathError::Relative),
            ("/a%", PathError::Escape),
            ("/a%+1", PathError::Escape),
            ("/a%00", PathError::Control),
            ("/a\r\n", PathError::Control),
            ("/public/..%2fadmin", PathError::HiddenDotSegment),
            ("/public/..\\admin", PathError::HiddenDotSegment),
            ("/public/%2e%2e;x/admin", PathError::HiddenDotSegment),
            ("/public%2F..", PathError::HiddenDotSegment),
            ("/admin;x%2Fy/users", PathError::SeparatorInParameter),
        ] {
            assert_eq!(normalize(path), Err(error), "{path}");
        }
    }

    #[test]
    fn a_path_resembles_the_rules_that_a_lenient_backend_would_apply() {
        for path in ["/admin", "/ADMIN/x", "/admin%2Fx", "/admin%5Cx", "/admin;a/x", "/%2Fadmin", "/;a/admin"]
        {
            assert!(resembles(path, "/admin", false), "{path}");
        }
        for path in ["/", "/administrator", "/x/admin", "/admin%252Fx"] {
            assert!(!resembles(path, "/admin", false), "{path}");
        }
        assert!(resembles("/%40me", "/@me", false));
        assert!(resembles("/admin/", "/admin", true));
        assert!(!resembles("/admin/x", "/admin", true));
    }

    fn path() -> impl Strategy<Value = String> {
        let pieces = [
            "/", "/", "/", "admin", "ADMIN", "%61dmin", "x", ".", "..", "%2e", "%2f", "\\", ";", "%3b", "%25",
        ];
        collection::vec(select(pieces.to_vec()), 0..8).prop_map(|pieces| format!("/{}", pieces.concat()))
    }

    /// Returns the segments that a backend sees after these steps.
    fn read_by_backend(path: &str, steps: &[u8]) -> Vec<String> {
        let mut path = path.to_owned();
        for step in steps {
            path = match step {
                0 => path.replace("%2F", "/"),
                1 => path.replace("%5C", "/"),
                2 => path.split('/').filter_map(|part| part.split(';').next()).collect::<Vec<_>>().join("/"),
                _ => path.replace("ADMIN", "admin"),
            };
        }
        let mut segments = Vec::new();
        for segment in path.split('/') {
            match segment {
                "" | "." => {}
                ".." => drop(segments.pop()),
                _ => segments.push(segment.to_owned()),
            }
        }
        segments
    }

    proptest! {
        #![proptest_config(crate::testing::seeded())]

        #[test]
        fn normalization_is_idempotent_and_yields_visible_ascii(path in prop_oneof![path(), "/\\PC{0,20}"]) {
            if let Ok(normal) = normalize(&path) {
                prop_assert!(normal.bytes().all(|byte| byte.is_ascii_graphic()));
                prop_assert!(!normal.contains("//"));
                prop_assert_eq!(normalize(&normal), Ok(Cow::Borrowed(&*normal)));
            }
        }

        #[test]
        fn no_backend_reads_a_path_as_a_rule_that_it_does_not_resemble(path in path(), steps in collection::vec(0..4u8, 0..5)) {
            if let Ok(normal) = normalize(&path) {
                let is_under_rule = read_by_backend(&normal, &steps).first().is_some_and(|first| first == "admin");
                prop_assert!(!is_under_rule || resembles(&normal, "/admin", false), "{}", normal);
            }
        }
    }
}
