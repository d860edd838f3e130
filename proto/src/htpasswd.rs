//! Parser for htpasswd lines, `USER:HASH`, with the hashes that Apache's `htpasswd` and Traefik support.

use std::ops::RangeInclusive;

/// The accepted bcrypt costs. Any client can make a proxy compute a hash, which takes about a second at the highest.
pub const BCRYPT_COSTS: RangeInclusive<u8> = 4..=14;

/// The maximum length of a user name in bytes.
pub const USER_BYTES_MAX: usize = 64;

/// The maximum number of users in a file.
pub const FILE_USERS_MAX: usize = 500;

/// One user.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Entry<'a> {
    /// The user name.
    pub user: &'a str,
    /// The hash of the password.
    pub hash: Hash<'a>,
}

/// A well-formed password hash.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Hash<'a> {
    /// bcrypt: the whole string, from `$2a$`, `$2b$` or `$2y$`.
    Bcrypt(&'a str),
    /// Apache's variant of MD5-crypt, `$apr1$SALT$DIGEST`.
    Apr1 {
        /// The salt, 1 to 8 characters.
        salt: &'a str,
        /// The digest, 22 characters.
        digest: &'a str,
    },
    /// Unsalted SHA-1: the 28 characters of base64 after `{SHA}`.
    Sha1(&'a str),
}

/// Error for an invalid line or file. It never quotes the input, which may be a password.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum HtpasswdError {
    /// No colon.
    #[error("expected USER:HASH, as printed by `htpasswd -nB USER`")]
    Form,
    /// An unusable user name.
    #[error("a user name must have 1 to {USER_BYTES_MAX} bytes and no control characters")]
    User,
    /// A plain password, a damaged hash or an unsupported algorithm.
    #[error(
        "expected a bcrypt, apr1 or SHA hash, as printed by `htpasswd -nB USER`: quote it in a shell, and write `$` as `$$` in a Compose file"
    )]
    Hash,
    /// A hash of `openssl passwd` or `htpasswd -2` or `-5`.
    #[error(
        "{0} hashes are not supported: create the line with `htpasswd -nB USER` or `openssl passwd -apr1`"
    )]
    Algorithm(&'static str),
    /// A bcrypt cost outside [`BCRYPT_COSTS`].
    #[error("bcrypt cost {0} is out of range: use 4 to 14")]
    Cost(u8),
    /// A file that is not text.
    #[error(transparent)]
    Encoding(#[from] crate::text_file::EncodingError),
    /// A file without users, or with too many.
    #[error("found {0} users: expected 1 to {FILE_USERS_MAX} USER:HASH lines")]
    Count(usize),
    /// An invalid line in a file.
    #[error("line {number}: {reason}")]
    Line {
        /// The line number, from 1.
        number: usize,
        /// The error of that line.
        reason: Box<HtpasswdError>,
    },
}

/// Parses one line.
pub fn parse(line: &str) -> Result<Entry<'_>, HtpasswdError> {
    let (user, hash) = line.split_once(':').ok_or(HtpasswdError::Form)?;
    if !(1..=USER_BYTES_MAX).contains(&user.len()) || user.contains(char::is_control) {
        return Err(HtpasswdError::User);
    }
    Ok(Entry { user, hash: parse_hash(hash)? })
}

/// Returns the validated lines of a file, without blank lines, `#` comments, and the comment field after a hash.
pub fn parse_file(content: &[u8]) -> Result<Vec<String>, HtpasswdError> {
    let text = crate::text_file::decode(content)?;
    let mut lines = Vec::new();
    for (index, line) in text.lines().map(str::trim).enumerate() {
        if !line.is_empty() && !line.starts_with('#') {
            let line = line.match_indices(':').nth(1).map_or(line, |(end, _)| &line[..end]);
            parse(line)
                .map_err(|reason| HtpasswdError::Line { number: index + 1, reason: Box::new(reason) })?;
            lines.push(line.to_owned());
        }
    }
    if !(1..=FILE_USERS_MAX).contains(&lines.len()) {
        return Err(HtpasswdError::Count(lines.len()));
    }
    Ok(lines)
}

fn parse_hash(hash: &str) -> Result<Hash<'_>, HtpasswdError> {
    if let Some(digest) = hash.strip_prefix("{SHA}") {
        let is_valid = digest.strip_suffix('=').is_some_and(|digits| is_base64(digits, 27..=27, b'+'));
        return is_valid.then_some(Hash::Sha1(digest)).ok_or(HtpasswdError::Hash);
    }
    let fields: Vec<&str> = hash.splitn(4, '$').collect();
    match fields[..] {
        ["", "apr1", salt, digest] if is_base64(salt, 1..=8, b'.') && is_base64(digest, 22..=22, b'.') => {
            Ok(Hash::Apr1 { salt, digest })
        }
        ["", "2a" | "2b" | "2y", cost, digest] if is_base64(digest, 53..=53, b'.') => {
            let &[tens @ b'0'..=b'9', ones @ b'0'..=b'9'] = cost.as_bytes() else {
                return Err(HtpasswdError::Hash);
            };
            let cost = (tens - b'0') * 10 + (ones - b'0');
            BCRYPT_COSTS.contains(&cost).then_some(Hash::Bcrypt(hash)).ok_or(HtpasswdError::Cost(cost))
        }
        ["", "1", _, _] => Err(HtpasswdError::Algorithm("MD5-crypt")),
        ["", "5", _, _] => Err(HtpasswdError::Algorithm("SHA-256-crypt")),
        ["", "6", _, _] => Err(HtpasswdError::Algorithm("SHA-512-crypt")),
        _ => Err(HtpasswdError::Hash),
    }
}

/// Checks the length and the alphabet: letters, digits, `/` and `extra`, which is `.` in crypt's encoding and `+` in RFC 4648.
fn is_base64(text: &str, length: RangeInclusive<usize>, extra: u8) -> bool {
    length.contains(&text.len())
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'/' || byte == extra)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{HTPASSWD_LINE, near};
    use proptest::prelude::*;

    const BCRYPT: &str = "me:$2y$05$c4WoMPo3SXsafkva.HHa6uXQZWr7oboPiC2bT/r7q1BB8I2s0BRqC";
    const APR1: &str = "me:$apr1$r31.....$HqJZimcKQFAMYayBlzkrA/";

    #[test]
    fn the_three_hashes_of_htpasswd_are_parsed() {
        assert_eq!(parse(BCRYPT), Ok(Entry { user: "me", hash: Hash::Bcrypt(&BCRYPT[3..]) }));
        assert_eq!(
            parse(APR1).unwrap().hash,
            Hash::Apr1 { salt: "r31.....", digest: "HqJZimcKQFAMYayBlzkrA/" }
        );
        assert_eq!(parse(HTPASSWD_LINE).unwrap().hash, Hash::Sha1("5en6G6MezRroT3XKqkdPOmY/BfQ="));
    }

    #[test]
    fn passwords_damaged_hashes_and_expensive_hashes_are_rejected() {
        assert_eq!(parse("me"), Err(HtpasswdError::Form));
        assert_eq!(parse(&BCRYPT[2..]), Err(HtpasswdError::User));
        assert_eq!(parse("me:password"), Err(HtpasswdError::Hash));
        assert_eq!(parse(&APR1.replace('$', "$$")), Err(HtpasswdError::Hash));
        assert_eq!(parse(&BCRYPT.replace("$05$", "$+5$")), Err(HtpasswdError::Hash));
        assert_eq!(parse(&BCRYPT.replace("$05$", "$15$")), Err(HtpasswdError::Cost(15)));
        assert_eq!(parse("me:$6$salt$digest"), Err(HtpasswdError::Algorithm("SHA-512-crypt")));
    }

    #[test]
    fn a_file_may_have_comments_and_its_errors_name_the_line() {
        let file = format!("# staff\r\n{APR1}\r\n\n{BCRYPT}\n");
        assert_eq!(parse_file(file.as_bytes()).unwrap(), [APR1, BCRYPT]);
        assert_eq!(parse_file(format!("\u{feff}{APR1}:Ann: admin\r\n").as_bytes()).unwrap(), [APR1]);
        let error = parse_file(format!("{file}you:hunter2").as_bytes()).unwrap_err().to_string();
        assert!(error.starts_with("line 5: expected a bcrypt") && !error.contains("hunter2"), "{error}");
        assert_eq!(parse_file(b"# nobody"), Err(HtpasswdError::Count(0)));
        let crowded = format!("{APR1}\n").repeat(FILE_USERS_MAX + 1);
        assert_eq!(parse_file(crowded.as_bytes()), Err(HtpasswdError::Count(FILE_USERS_MAX + 1)));
    }

    proptest! {
        #![proptest_config(crate::testing::seeded())]

        #[test]
        fn an_accepted_line_is_short_and_has_no_control_characters(line in near(&[BCRYPT, APR1, HTPASSWD_LINE])) {
            if parse(&line).is_ok() {
                prop_assert!(line.len() <= USER_BYTES_MAX + 61 && !line.contains(char::is_control));
            }
        }
    }
}
