//! Stores and erases registry credentials where the Docker CLI does.

use super::{LoginError, host_of, key_of, read, run_helper};
use base64::{Engine, engine::general_purpose::STANDARD};
use proto::wire::RegistryLogin;
use serde_json::{Value, json};
use std::{
    fs,
    io::{self, Write},
    os::unix::fs::{DirBuilderExt, MetadataExt, fchown},
    path::Path,
};
use tempfile::NamedTempFile;

/// Where a password is stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Store {
    /// In the configuration file, unencrypted.
    File,
    /// With a credential helper.
    Helper,
}

/// Stores credentials as the configuration file at `path` specifies.
pub fn store(path: &Path, login: &RegistryLogin) -> Result<Store, LoginError> {
    let RegistryLogin { registry, username, password } = login;
    let key = key_of(registry);
    let (entry, store) = match read(path)?.helper(key) {
        Some(helper) => {
            let input = json!({"ServerURL": key, "Username": username, "Secret": password});
            run_helper(helper, "store", &input.to_string(), registry)?;
            (json!({}), Store::Helper)
        }
        None => (json!({"auth": STANDARD.encode(format!("{username}:{password}"))}), Store::File),
    };
    set_entry(path, key, Some(entry))
        .map_err(|source| LoginError::Write { path: path.to_owned(), source })?;
    Ok(store)
}

/// Erases a registry's credentials from its helper and from the file.
pub fn erase(path: &Path, registry: &str) -> Result<(), LoginError> {
    let key = key_of(registry);
    if let Some(helper) = read(path)?.helper(key) {
        run_helper(helper, "erase", key, registry)?;
    }
    set_entry(path, key, None).map_err(|source| LoginError::Write { path: path.to_owned(), source })
}

/// Replaces all entries of a registry, and keeps the other settings.
fn set_entry(path: &Path, key: &str, entry: Option<Value>) -> io::Result<()> {
    let text = match compose::text::read_settings(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => String::new(),
        text => text?,
    };
    let config: Option<serde_json::Map<String, Value>> =
        if text.trim().is_empty() { None } else { serde_json::from_str(&text)? };
    let mut config = config.unwrap_or_default();
    let before = config.get("auths").and_then(Value::as_object).cloned().unwrap_or_default();
    let mut auths = before.clone();
    auths.retain(|known, _| host_of(known) != host_of(key));
    auths.extend(entry.map(|entry| (key.to_owned(), entry)));
    if auths == before {
        return Ok(());
    }
    config.insert("auths".to_owned(), auths.into());
    replace(path, &serde_json::to_vec_pretty(&config)?)
}

/// Replaces a file atomically, with mode 600. A symlink to it stays, and so does its owner under sudo.
fn replace(path: &Path, content: &[u8]) -> io::Result<()> {
    let path = fs::canonicalize(path).or_else(|_| std::path::absolute(path))?;
    let directory = path.parent().unwrap_or(&path);
    fs::DirBuilder::new().recursive(true).mode(0o700).create(directory)?;
    let mut file = NamedTempFile::new_in(directory)?;
    if let Ok(old) = fs::metadata(&path) {
        fchown(&file, Some(old.uid()), None)?;
    }
    file.write_all(content)?;
    file.as_file().sync_all()?;
    Ok(file.persist(&path).map(drop)?)
}

#[cfg(test)]
mod tests {
    use super::{super::login_in, *};

    fn login() -> RegistryLogin {
        RegistryLogin { registry: "docker.io".into(), username: "eve".into(), password: "a:b\nc".into() }
    }

    #[test]
    fn login_and_logout_keep_the_other_settings() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("config.json");
        let settings = json!({"psFormat": "table", "auths": {"r.example": {"auth": "YTpi"}}});
        fs::write(&path, settings.to_string()).unwrap();
        assert_eq!(store(&path, &login()).unwrap(), Store::File);
        assert_eq!(login_in(&path, "docker.io").unwrap(), Some(login()));
        assert_eq!(fs::metadata(&path).unwrap().mode() & 0o777, 0o600);
        erase(&path, "docker.io").unwrap();
        assert_eq!(serde_json::from_slice::<Value>(&fs::read(&path).unwrap()).unwrap(), settings);
    }

    #[test]
    fn a_malformed_file_or_a_missing_helper_changes_nothing() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("config.json");
        for text in ["{", "[]", r#"{"auths": 1}"#, r#"{"credsStore": "missing"}"#] {
            fs::write(&path, text).unwrap();
            assert!(store(&path, &login()).is_err(), "{text}");
            assert_eq!(fs::read_to_string(&path).unwrap(), text);
        }
    }
}
