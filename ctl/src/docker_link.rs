//! `docker`: this program by the name of docker's client, which finds its daemon as that one does.

use crate::{
    docker_config,
    error::CliError,
    host::{Certificates, DOCKER_SOCKET, Host, SOCKET},
};
use clap::{ArgMatches, Args, Command, FromArgMatches, builder::Resettable};
use serde::Deserialize;
use std::{collections::HashMap, env, fs, io, path::Path, path::PathBuf};

/// The context that stands for no context.
const NO_CONTEXT: &str = "default";

/// Manage Shoal with Docker's commands, global options and contexts.
#[derive(Debug, Default, Args)]
pub struct LinkArgs {
    /// Directory of the client's configuration [default: $DOCKER_CONFIG or ~/.docker]
    #[arg(long, value_name = "DIRECTORY")]
    config: Option<PathBuf>,
    /// Use TLS with a client certificate for TCP connections [env: DOCKER_TLS_VERIFY]
    #[arg(long, visible_alias = "tls", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    tlsverify: Option<bool>,
    /// CA certificate for verifying the daemon [default: ca.pem in $DOCKER_CERT_PATH or ~/.docker]
    #[arg(long, value_name = "FILE")]
    tlscacert: Option<PathBuf>,
    /// TLS client certificate [default: cert.pem in $DOCKER_CERT_PATH or ~/.docker]
    #[arg(long, value_name = "FILE")]
    tlscert: Option<PathBuf>,
    /// Private key for --tlscert [default: key.pem in $DOCKER_CERT_PATH or ~/.docker]
    #[arg(long, value_name = "FILE")]
    tlskey: Option<PathBuf>,
}

/// Says why docker's settings lead to no daemon.
#[derive(Debug, thiserror::Error)]
pub enum LinkError {
    /// Two answers to one question.
    #[error("--host conflicts with --context: omit one of them")]
    Both,
    /// No such context.
    #[error(
        "context `{name}` not found in {}: select another with --context or DOCKER_CONTEXT, or specify the daemon with --host",
        folder.display()
    )]
    NoContext {
        /// What was asked for.
        name: String,
        /// Where docker keeps them.
        folder: PathBuf,
    },
    /// A CLI plugin cannot be executed.
    #[error("cannot run the CLI plugin {}", path.display())]
    Plugin {
        /// Its executable.
        path: PathBuf,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// A context can't be read.
    #[error("cannot read the Docker context in {}", path.display())]
    Context {
        /// The file.
        path: PathBuf,
        /// Why.
        #[source]
        source: io::Error,
    },
}

/// The grammar with docker's options. The variables are docker's too, and read by [`host`].
pub fn grammar(command: Command) -> Command {
    let help = "Docker context to connect to, as created by 'docker context' [env: DOCKER_CONTEXT]";
    LinkArgs::augment_args(command)
        .name("docker")
        .mut_arg("host", |host| host.env(Resettable::Reset))
        .mut_arg("context", |context| context.env(Resettable::Reset).help(help))
}

/// Finds the daemon that options, variables and files name.
pub fn host(matches: &ArgMatches, host: Option<String>) -> Result<Host, CliError> {
    // The grammar is the same, so what it let through fits.
    let args = LinkArgs::from_arg_matches(matches).unwrap_or_default();
    args.config.as_deref().into_iter().for_each(docker_config::use_directory);
    let variable = |name| env::var(name).ok().filter(|value| !value.is_empty());
    let current = docker_config::current_context()?;
    let chosen = choose(
        [host, matches.get_one("context").cloned()],
        [variable("DOCKER_HOST"), variable("DOCKER_CONTEXT")],
        current,
    )?;
    match chosen {
        Choice::Usual if !Path::new(SOCKET).exists() && Path::new(DOCKER_SOCKET).exists() => {
            Ok(Host::Unix(DOCKER_SOCKET.into()))
        }
        Choice::Usual => Ok(Host::Usual),
        Choice::Host(host) => {
            let files = args.tlsverify.unwrap_or_else(docker_config::wants_tls).then(|| {
                let usual = docker_config::certificates();
                Certificates {
                    ca: args.tlscacert.unwrap_or(usual.ca),
                    cert: args.tlscert.unwrap_or(usual.cert),
                    key: args.tlskey.unwrap_or(usual.key),
                }
            });
            Ok(host.parse::<Host>().map_err(crate::connect::ConnectError::from)?.with_tls(files))
        }
        Choice::Context(name) => of_context(&docker_config::folder().join("contexts"), name),
    }
}

/// What names the daemon.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Choice {
    Usual,
    Host(String),
    Context(String),
}

/// Options go before variables, variables before the file; a host goes before a context.
pub(crate) fn choose(
    [host, context]: [Option<String>; 2],
    [env_host, env_context]: [Option<String>; 2],
    current: Option<String>,
) -> Result<Choice, LinkError> {
    let usual = || env_host.clone().map_or(Choice::Usual, Choice::Host);
    let named = |name: String| if name == NO_CONTEXT { usual() } else { Choice::Context(name) };
    Ok(match (host, context) {
        (Some(_), Some(_)) => return Err(LinkError::Both),
        (Some(host), None) => Choice::Host(host),
        (None, Some(name)) => named(name),
        (None, None) if env_host.is_some() => usual(),
        (None, None) => env_context.or(current).map_or_else(usual, named),
    })
}

/// What docker keeps of a context.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Context {
    name: String,
    #[serde(default)]
    endpoints: HashMap<String, Endpoint>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Endpoint {
    #[serde(default)]
    host: String,
}

/// The daemon of a context. Folders are named by digests of names, so each is looked into.
fn of_context(folder: &Path, name: String) -> Result<Host, CliError> {
    for entry in fs::read_dir(folder.join("meta")).into_iter().flatten().flatten() {
        let path = entry.path().join("meta.json");
        let failed = |source| LinkError::Context { path: path.clone(), source };
        let text = fs::read(&path).map_err(failed)?;
        let context: Context = serde_json::from_slice(&text).map_err(|error| failed(error.into()))?;
        if context.name != name {
            continue;
        }
        let host = context.endpoints.get("docker").map(|endpoint| endpoint.host.as_str()).unwrap_or_default();
        if host.is_empty() {
            return Ok(Host::Usual);
        }
        let files = Certificates::in_folder(&folder.join("tls").join(entry.file_name()).join("docker"));
        let host: Host = host.parse().map_err(crate::connect::ConnectError::from)?;
        return Ok(host.with_tls(Some(files).filter(|files| files.ca.exists())));
    }
    Err(LinkError::NoContext { name, folder: folder.to_owned() }.into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::Cli;
    use clap::CommandFactory;

    #[test]
    fn the_grammar_contradicts_itself_nowhere() {
        grammar(Cli::command()).debug_assert();
    }

    #[test]
    fn what_is_said_last_and_closest_names_the_daemon() {
        let text = |text: &str| (!text.is_empty()).then(|| text.to_owned());
        let host = |name: &str| Choice::Host(name.into());
        let context = |name: &str| Choice::Context(name.into());
        for (options, variables, current, chosen) in [
            (["", ""], ["", ""], "", Choice::Usual),
            (["", ""], ["", ""], "c", context("c")),
            (["", ""], ["", "b"], "c", context("b")),
            (["", ""], ["a", "b"], "c", host("a")),
            (["", "x"], ["a", "b"], "c", context("x")),
            (["", "default"], ["a", "b"], "c", host("a")),
            (["", "default"], ["", "b"], "c", Choice::Usual),
            (["h", ""], ["a", "b"], "c", host("h")),
        ] {
            let found = choose(options.map(text), variables.map(text), text(current)).unwrap();
            assert_eq!(found, chosen, "{options:?} {variables:?} {current}");
        }
        assert!(choose([text("h"), text("x")], [None, None], None).is_err());
    }

    #[test]
    fn a_context_is_found_by_its_name_with_its_certificates() {
        let folder = tempfile::tempdir().unwrap();
        let meta = r#"{"Name": "far", "Metadata": {}, "Endpoints": {"docker": {"Host": "tcp://h:2376", "SkipTLSVerify": false}}}"#;
        fs::create_dir_all(folder.path().join("meta/0a")).unwrap();
        fs::write(folder.path().join("meta/0a/meta.json"), meta).unwrap();
        let far = || of_context(folder.path(), "far".into()).unwrap();
        assert_eq!(far(), "tcp://h:2376".parse().unwrap());
        let tls = folder.path().join("tls/0a/docker");
        fs::create_dir_all(&tls).unwrap();
        fs::write(tls.join("ca.pem"), "").unwrap();
        let with_tls = "tcp://h:2376".parse::<Host>().unwrap().with_tls(Some(Certificates::in_folder(&tls)));
        assert_eq!(far(), with_tls);
        let missing = of_context(folder.path(), "near".into()).unwrap_err().to_string();
        assert!(missing.contains("context `near` not found"), "{missing}");
    }
}
