//! External certificate authorities, as docker writes them: `protocol=cfssl,url=https://ca:8888/api/v1/cfssl/sign,cacert=root.pem`.

use super::csv;
use proto::wire::ExternalCa;
use std::io;

/// What stands for none at all.
const NONE: &str = "none";
const EXAMPLE: &str = "expected protocol=cfssl,url=https://HOST:PORT/api/v1/cfssl/sign,cacert=FILE";

/// Says why a text describes no authority.
#[derive(Debug, thiserror::Error)]
pub enum ExternalCaError {
    /// A quote is out of place.
    #[error("`{0}` has an unterminated or misplaced quote")]
    Quotes(String),
    /// No such part.
    #[error("unknown external CA option `{0}`: {EXAMPLE}")]
    Unknown(String),
    /// A part that has to be there is not.
    #[error("{0}= is missing: {EXAMPLE}")]
    Missing(&'static str),
    /// Another protocol.
    #[error("protocol `{0}` is not supported: use cfssl")]
    Protocol(String),
    /// The certificate can't be read.
    #[error("cacert: cannot read `{path}`")]
    File {
        /// The file.
        path: String,
        /// Why.
        #[source]
        source: io::Error,
    },
}

/// Reads all values of `--external-ca`; `none` alone leaves none.
pub fn parse_all(
    texts: &[String],
    read: impl Fn(&str) -> io::Result<String>,
) -> Vec<Result<ExternalCa, ExternalCaError>> {
    match texts {
        [none] if none == NONE => Vec::new(),
        _ => texts.iter().map(|text| parse(text, &read)).collect(),
    }
}

fn parse(text: &str, read: impl Fn(&str) -> io::Result<String>) -> Result<ExternalCa, ExternalCaError> {
    let (mut protocol, mut ca) = (None, ExternalCa::default());
    for field in csv::split(text).ok_or_else(|| ExternalCaError::Quotes(text.to_owned()))? {
        let (part, value) = field.split_once('=').unwrap_or((&field, ""));
        match part.to_ascii_lowercase().as_str() {
            "protocol" => protocol = Some(value.to_owned()),
            "url" => ca.url = value.to_owned(),
            "cacert" => {
                let unreadable = |source| ExternalCaError::File { path: value.to_owned(), source };
                ca.root_pem = read(value).map_err(unreadable)?;
            }
            _ => return Err(ExternalCaError::Unknown(part.to_owned())),
        }
    }
    match protocol.as_deref().map(str::to_ascii_lowercase).as_deref() {
        None => Err(ExternalCaError::Missing("protocol")),
        Some("cfssl") if ca.url.is_empty() => Err(ExternalCaError::Missing("url")),
        Some("cfssl") => Ok(ca),
        Some(other) => Err(ExternalCaError::Protocol(other.to_owned())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn all(texts: &[&str]) -> Result<Vec<(String, String)>, String> {
        let texts: Vec<String> = texts.iter().map(ToString::to_string).collect();
        let read = |path: &str| match path {
            "root.pem" => Ok("the root".to_owned()),
            _ => Err(io::ErrorKind::NotFound.into()),
        };
        let read: Result<Vec<_>, _> = parse_all(&texts, read).into_iter().collect();
        let read = read.map_err(|error| error.to_string())?;
        Ok(read.into_iter().map(|ca| (ca.url, ca.root_pem)).collect())
    }

    #[test]
    fn dockers_form_is_understood_and_none_takes_them_away() {
        let two = all(&["protocol=cfssl,url=https://a", "Protocol=CFSSL,URL=https://b?x=y,cacert=root.pem"]);
        let pairs = [("https://a", ""), ("https://b?x=y", "the root")];
        assert_eq!(two, Ok(pairs.map(|(url, root)| (url.to_owned(), root.to_owned())).to_vec()));
        assert_eq!(all(&["none"]), Ok(vec![]));
    }

    #[test]
    fn what_is_wrong_is_said_with_what_would_be_right() {
        for (text, reason) in [
            ("url=https://a", "protocol= is missing"),
            ("protocol=cfssl", "url= is missing"),
            ("protocol=acme,url=https://a", "use cfssl"),
            ("protocol=cfssl,url=https://a,key=b", "unknown external CA option `key`"),
            ("protocol=cfssl,url=https://a,cacert=gone.pem", "cannot read `gone.pem`"),
            ("none,", "unknown external CA option `none`"),
            ("\"url", "quote"),
        ] {
            let refused = all(&[text]).unwrap_err();
            assert!(refused.contains(reason), "{text}: {refused}");
        }
    }
}
