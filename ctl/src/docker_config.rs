//! What docker's client keeps in `~/.docker`: logins of registries, there or with the helper that is named there, and the
//! daemon to talk to.

pub mod credentials;

use crate::host::Certificates;
use base64::{Engine, engine::general_purpose::STANDARD};
use proto::{model, wire::RegistryLogin};
use serde::Deserialize;
use std::{
    collections::HashMap,
    env,
    io::{self, Write},
    path::{Path, PathBuf},
    process::{Command, Stdio},
    sync::OnceLock,
};

/// What docker calls its own registry there.
const DOCKER_HUB: &str = "https://index.docker.io/v1/";
/// What helpers say if they know nothing of a registry.
const NOT_FOUND: &str = "credentials not found";

static DIRECTORY: OnceLock<PathBuf> = OnceLock::new();

/// Says why a registry's login can't be had.
#[derive(Debug, thiserror::Error)]
pub enum LoginError {
    /// The file can't be read.
    #[error("cannot read the Docker configuration in {}", path.display())]
    Read {
        /// The file.
        path: PathBuf,
        /// Why.
        #[source]
        source: io::Error,
    },
    /// The file cannot be written.
    #[error("cannot write the Docker configuration in {}", path.display())]
    Write {
        /// The file.
        path: PathBuf,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// It has another form.
    #[error("invalid Docker configuration in {}", path.display())]
    Malformed {
        /// The file.
        path: PathBuf,
        /// Where; never what.
        #[source]
        source: serde_json::Error,
    },
    /// The helper can't be run.
    #[error("cannot run docker-credential-{helper}, which stores the credentials for {registry}")]
    Run {
        /// Its name.
        helper: String,
        /// The registry.
        registry: String,
        /// Why.
        #[source]
        source: io::Error,
    },
    /// The helper failed.
    #[error("docker-credential-{helper} failed to access the credentials for {registry}: {said}")]
    Helper {
        /// Its name.
        helper: String,
        /// The registry.
        registry: String,
        /// What it said.
        said: String,
    },
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Config {
    auths: HashMap<String, Entry>,
    cred_helpers: HashMap<String, String>,
    creds_store: Option<String>,
    current_context: Option<String>,
    cli_plugins_extra_dirs: Vec<PathBuf>,
}

impl Config {
    /// Returns the credential helper for a registry's key.
    fn helper(&self, key: &str) -> Option<&String> {
        let specific = self.cred_helpers.get(key).or_else(|| self.cred_helpers.get(host_of(key)));
        specific.or(self.creds_store.as_ref()).filter(|name| !name.is_empty())
    }
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Entry {
    auth: String,
    username: String,
    password: String,
    identitytoken: String,
}

impl std::fmt::Debug for Entry {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Entry").finish_non_exhaustive()
    }
}

/// What a helper answers.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct HelperResponse {
    username: String,
    secret: String,
}

/// Where docker's client keeps its settings.
pub fn folder() -> PathBuf {
    let home = || PathBuf::from(env::var_os("HOME").unwrap_or_default()).join(".docker");
    DIRECTORY.get().cloned().or_else(|| env::var_os("DOCKER_CONFIG").map(PathBuf::from)).unwrap_or_else(home)
}

/// Overrides the directory for this process, as `docker --config` does. Only the first call has an effect.
pub fn use_directory(directory: &Path) {
    DIRECTORY.get_or_init(|| directory.to_owned());
}

/// Returns the path of the configuration file.
pub fn file() -> PathBuf {
    folder().join("config.json")
}

/// Returns the user's directories of CLI plugins, in order of precedence.
pub fn plugin_directories() -> Result<Vec<PathBuf>, LoginError> {
    Ok([read(&file())?.cli_plugins_extra_dirs, vec![folder().join("cli-plugins")]].concat())
}

/// Where client and daemon look for their certificates.
pub fn certificates() -> Certificates {
    let named = env::var_os("DOCKER_CERT_PATH").filter(|path| !path.is_empty());
    Certificates::in_folder(&named.map_or_else(folder, PathBuf::from))
}

/// Whether TCP ports are spoken to by TLS if no option says so.
pub fn wants_tls() -> bool {
    env::var_os("DOCKER_TLS_VERIFY").is_some_and(|value| !value.is_empty())
}

/// The context that `docker context use` chose.
pub fn current_context() -> Result<Option<String>, LoginError> {
    Ok(read(&file())?.current_context.filter(|name| !name.is_empty()))
}

/// Finds the login for a registry; `None` if nobody is logged in there.
pub fn login(registry: &str) -> Result<Option<RegistryLogin>, LoginError> {
    login_in(&file(), registry)
}

fn read(path: &Path) -> Result<Config, LoginError> {
    match compose::text::read_settings(path) {
        Ok(text) if text.trim().is_empty() => Ok(Config::default()),
        Ok(text) => serde_json::from_str::<serde_json::Value>(&text)
            .and_then(|mut json| {
                remove_nulls(&mut json);
                // Type errors quote the offending value, which can be a password.
                let invalid = |_| {
                    serde::de::Error::custom(
                        "auths, credHelpers, credsStore, cliPluginsExtraDirs or currentContext has the wrong type",
                    )
                };
                serde_json::from_value::<Option<Config>>(json).map(Option::unwrap_or_default).map_err(invalid)
            })
            .map_err(|source| LoginError::Malformed { path: path.to_owned(), source }),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Config::default()),
        Err(source) => Err(LoginError::Read { path: path.to_owned(), source }),
    }
}

/// Removes keys whose value is `null`, which Docker treats as absent.
fn remove_nulls(json: &mut serde_json::Value) {
    if let Some(object) = json.as_object_mut() {
        object.retain(|_, value| !value.is_null());
        object.values_mut().for_each(remove_nulls);
    }
}

fn login_in(path: &Path, registry: &str) -> Result<Option<RegistryLogin>, LoginError> {
    let config = read(path)?;
    let key = key_of(registry);
    let kept = match config.helper(key) {
        Some(helper) => ask(helper, key, registry)?,
        None => in_file(&config, key),
    };
    Ok(kept.map(|(username, password)| RegistryLogin { registry: registry.to_owned(), username, password }))
}

/// The login that stands in the file itself. Older versions of docker wrote keys as URLs.
fn in_file(config: &Config, key: &str) -> Option<(String, String)> {
    let by_host =
        || config.auths.iter().find(|(known, _)| host_of(known) == host_of(key)).map(|(_, entry)| entry);
    let entry = config.auths.get(key).or_else(by_host)?;
    if !entry.identitytoken.is_empty() {
        return Some((model::RegistryLogin::TOKEN_USER.to_owned(), entry.identitytoken.clone()));
    }
    if !entry.username.is_empty() {
        return Some((entry.username.clone(), entry.password.clone()));
    }
    let plain = String::from_utf8(STANDARD.decode(&entry.auth).ok()?).ok()?;
    let (username, password) = plain.split_once(':')?;
    Some((username.to_owned(), password.trim_end_matches('\0').to_owned()))
}

fn key_of(registry: &str) -> &str {
    if registry == "docker.io" { DOCKER_HUB } else { registry }
}

fn host_of(key: &str) -> &str {
    let rest = key.split_once("://").map_or(key, |(_, rest)| rest);
    rest.split('/').next().unwrap_or(rest)
}

/// Reads credentials from a helper.
fn ask(helper: &str, key: &str, registry: &str) -> Result<Option<(String, String)>, LoginError> {
    let Some(output) = run_helper(helper, "get", key, registry)? else { return Ok(None) };
    let (helper, registry) = (helper.to_owned(), registry.to_owned());
    match serde_json::from_slice::<HelperResponse>(&output) {
        Ok(response) => Ok(Some((response.username, response.secret))),
        Err(_) => Err(LoginError::Helper { helper, registry, said: "its output is not JSON".to_owned() }),
    }
}

/// Runs an action of a credential helper. Returns its output, or `None` if it has no credentials for the registry.
fn run_helper(
    helper: &str,
    action: &str,
    input: &str,
    registry: &str,
) -> Result<Option<Vec<u8>>, LoginError> {
    let run = || -> io::Result<std::process::Output> {
        let mut child = Command::new(format!("docker-credential-{helper}"))
            .arg(action)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()?;
        if let Some(mut stdin) = child.stdin.take() {
            // One that does not listen says why.
            let _ = stdin.write_all(input.as_bytes());
        }
        child.wait_with_output()
    };
    let (helper, registry) = (helper.to_owned(), registry.to_owned());
    let output = match run() {
        Ok(output) => output,
        Err(source) => return Err(LoginError::Run { helper, registry, source }),
    };
    if !output.status.success() {
        // It says why on standard output, where the secret is only if it succeeds.
        let said = [output.stdout, output.stderr].concat();
        let said = String::from_utf8_lossy(&said).trim().chars().take(200).collect::<String>();
        return if said.contains(NOT_FOUND) {
            Ok(None)
        } else {
            Err(LoginError::Helper { helper, registry, said })
        };
    }
    Ok(Some(output.stdout))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(config: &str, registry: &str) -> Result<Option<(String, String)>, String> {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("config.json");
        std::fs::write(&path, config).unwrap();
        let login = login_in(&path, registry).map_err(|error| error.to_string())?;
        Ok(login.map(|login| (login.username, login.password)))
    }

    #[test]
    fn empty_files_and_values_count_as_absent() {
        for config in ["", " \r\n", "\u{feff}{}", "null", r#"{"auths": null, "credsStore": ""}"#] {
            assert_eq!(found(config, "r.example"), Ok(None), "{config}");
        }
    }

    #[test]
    fn an_empty_helper_name_selects_the_file() {
        for helpers in [r#""credsStore": """#, r#""credsStore": "absent", "credHelpers": {"r.example": ""}"#]
        {
            let config = format!(r#"{{"auths": {{"r.example": {{"auth": "ZXZlOmE6Yg=="}}}}, {helpers}}}"#);
            assert_eq!(found(&config, "r.example"), Ok(Some(("eve".into(), "a:b".into()))), "{helpers}");
        }
    }

    #[test]
    fn a_helper_for_docker_hub_is_found_under_the_key_that_docker_uses() {
        for key in [DOCKER_HUB, "index.docker.io"] {
            let config = format!(r#"{{"credHelpers": {{"{key}": "absent"}}}}"#);
            assert!(found(&config, "docker.io").unwrap_err().contains("docker-credential-absent"), "{key}");
        }
    }

    #[test]
    fn a_login_is_found_as_docker_wrote_it() {
        let config = r#"{"auths": {
            "https://index.docker.io/v1/": {"auth": "ZXZlOmE6Yg=="},
            "https://old.example/v1/": {"username": "eve", "password": "c"},
            "r.example:5000": {"auth": "", "identitytoken": "x"}
        }}"#;
        assert_eq!(found(config, "docker.io"), Ok(Some(("eve".into(), "a:b".into()))));
        assert_eq!(found(config, "old.example"), Ok(Some(("eve".into(), "c".into()))));
        assert_eq!(found(config, "r.example:5000"), Ok(Some(("<token>".into(), "x".into()))));
        assert_eq!(found(config, "r.example"), Ok(None));
        assert!(found("{", "r.example").unwrap_err().contains("invalid Docker configuration"));
        assert!(
            found(r#"{"credsStore": "no-such-helper"}"#, "a.b")
                .unwrap_err()
                .contains("cannot run docker-credential-no-such-helper")
        );
    }
}
