//! The values of the options of `shoal build`. Errors never quote a value that could be a secret.

use super::csv;
use crate::builds::{Output, SecretSource};
use proto::convert::check_image_reference;
use std::{net::IpAddr, path::PathBuf};

/// Checks a name for the image.
pub fn tag(text: &str) -> Result<String, String> {
    check_image_reference(text).map_err(|error| error.to_string())?;
    if text.contains('@') {
        return Err(format!("`{text}` has a digest: expected NAME[:TAG]"));
    }
    Ok(text.to_owned())
}

/// Parses `NAME=VALUE`, or `NAME` with its value from `environment`. Returns `None` if it has none there.
pub fn argument(
    text: &str,
    environment: impl Fn(&str) -> Option<String>,
) -> Result<Option<(String, String)>, String> {
    match text.split_once('=') {
        _ if text.is_empty() || text.starts_with('=') => {
            Err("an argument has no name: expected NAME[=VALUE]".into())
        }
        Some((name, value)) => Ok(Some((name.to_owned(), value.to_owned()))),
        None => Ok(environment(text).map(|value| (text.to_owned(), value))),
    }
}

/// Parses `[type=file|env,]id=ID[,src=FILE][,env=VARIABLE]`. Without a source, the ID names a variable that is set, or else a file.
pub fn secret(text: &str, is_set: impl Fn(&str) -> bool) -> Result<(String, SecretSource), String> {
    let malformed = || "expected id=ID[,src=FILE] or id=ID,env=VARIABLE".to_owned();
    let [mut kind, mut id, mut source, mut variable]: [Option<String>; 4] = Default::default();
    for field in csv::split(text).ok_or_else(malformed)? {
        let (key, value) = field.split_once('=').ok_or_else(malformed)?;
        let slot = match key.to_ascii_lowercase().as_str() {
            "type" => &mut kind,
            "id" => &mut id,
            "src" | "source" => &mut source,
            "env" => &mut variable,
            _ => return Err(malformed()),
        };
        *slot = Some(value.to_owned()).filter(|value| !value.is_empty());
    }
    let id = id.ok_or_else(malformed)?;
    let source = match (kind.as_deref(), source, variable) {
        (None | Some("env"), None, Some(name)) | (Some("env"), Some(name), None) => SecretSource::Env(name),
        (None | Some("file"), Some(path), None) => SecretSource::File(path.into()),
        (Some("env"), None, None) => SecretSource::Env(id.clone()),
        (None, None, None) if is_set(&id) => SecretSource::Env(id.clone()),
        (None | Some("file"), None, None) => SecretSource::File(id.clone().into()),
        _ => return Err(malformed()),
    };
    Ok((id, source))
}

/// Parses `DIRECTORY`, `-`, `type=local,dest=DIRECTORY` or `type=tar[,dest=FILE]`.
pub fn output(text: &str) -> Result<Output, String> {
    let malformed = || {
        format!(
            "invalid output `{text}`: expected DIRECTORY, type=local,dest=DIRECTORY or type=tar,dest=FILE"
        )
    };
    if !text.is_empty() && !text.contains('=') {
        return Ok(if text == "-" { Output::Stdout } else { Output::Directory(text.into()) });
    }
    let (mut kind, mut destination) = (String::new(), "-".to_owned());
    for field in csv::split(text).ok_or_else(malformed)? {
        match field.split_once('=') {
            Some(("type", value)) => kind = value.to_owned(),
            Some(("dest", value)) if !value.is_empty() => destination = value.to_owned(),
            _ => return Err(malformed()),
        }
    }
    match (kind.as_str(), destination.as_str()) {
        ("tar", "-") => Ok(Output::Stdout),
        ("tar", path) => Ok(Output::Tar(path.into())),
        ("local", path) if path != "-" => Ok(Output::Directory(path.into())),
        _ => Err(malformed()),
    }
}

/// Parses `ID[=PATH[,PATH]]`.
pub fn ssh(text: &str) -> Result<(String, Vec<PathBuf>), String> {
    let (id, paths) = text.split_once('=').unwrap_or((text, ""));
    if id.is_empty() {
        return Err(format!("`{text}` has no ID: expected default, ID=SOCKET or ID=KEY_FILE"));
    }
    Ok((id.to_owned(), paths.split(',').filter(|path| !path.is_empty()).map(PathBuf::from).collect()))
}

/// Parses `NAME=LOCATION`.
pub fn context(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((name, location)) if !name.is_empty() && !location.is_empty() => {
            Ok((name.into(), location.into()))
        }
        _ => Err(format!("invalid context `{text}`: expected NAME=LOCATION")),
    }
}

/// Parses `HOST:IP` or `HOST=IP` into `HOST:IP`. An IPv6 address may be in brackets.
pub fn extra_host(text: &str) -> Result<String, String> {
    let (host, address) = text.split_once('=').or_else(|| text.split_once(':')).unwrap_or_default();
    let address = address.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(address);
    if host.is_empty() || (address != "host-gateway" && address.parse::<IpAddr>().is_err()) {
        return Err(format!("invalid host `{text}`: expected HOST:IP"));
    }
    Ok(format!("{host}:{address}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_comes_from_a_file_or_a_variable() {
        let (file, env) =
            (|path: &str| SecretSource::File(path.into()), |name: &str| SecretSource::Env(name.into()));
        for (text, source) in [
            ("id=a,src=x", file("x")),
            ("type=file,id=a,\"source=x,y\"", file("x,y")),
            ("id=a,env=X", env("X")),
            ("type=env,id=a,src=X", env("X")),
            ("type=env,id=a", env("a")),
            ("id=a", file("a")),
            ("id=SET", env("SET")),
            ("type=file,id=SET", file("SET")),
        ] {
            assert!(secret(text, |name| name == "SET").unwrap().1 == source, "{text}");
        }
        for text in ["hunter2", "src=hunter2", "id=a,value=hunter2", "id=a,src=x,env=X", "type=x,id=a", ""] {
            assert!(secret(text, |_| true).err().is_some_and(|error| !error.contains("hunter2")), "{text}");
        }
    }

    #[test]
    fn an_output_is_a_directory_or_an_archive() {
        for (text, expected) in [
            ("dist", Output::Directory("dist".into())),
            ("dest=a=b,type=local", Output::Directory("a=b".into())),
            ("type=tar,dest=a.tar", Output::Tar("a.tar".into())),
            ("type=tar", Output::Stdout),
            ("-", Output::Stdout),
        ] {
            assert_eq!(output(text), Ok(expected));
        }
        for text in ["", "type=local", "type=oci,dest=a", "dest=a", "type=tar,dest=", "type=tar,x=1"] {
            assert!(output(text).is_err(), "{text}");
        }
    }

    #[test]
    fn hosts_are_normalized() {
        for (text, host) in [("a:10.0.0.1", "a:10.0.0.1"), ("a=[::1]", "a:::1"), ("a:::1", "a:::1")] {
            assert_eq!(extra_host(text).unwrap(), host);
        }
        for text in ["a", ":10.0.0.1", "a:b"] {
            assert!(extra_host(text).is_err(), "{text}");
        }
    }
}
