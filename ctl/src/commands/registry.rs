//! `shoal registry`.

use super::{Session, several::Refusals};
use crate::{
    args::{
        context::LsArgs,
        registry::{LoginArgs, LogoutArgs, RegistryCommand},
    },
    docker_config,
    error::CliError,
    output::{listing, registries, times},
    terminal,
};
use proto::{
    model::Problems,
    wire::{
        CheckLoginRequest, ListRegistryLoginsRequest, RegistryLogin, RemoveRegistryLoginRequest,
        SetRegistryLoginRequest,
    },
};
use std::io::{self, IsTerminal};
use tonic::Code;

/// Carries a command out.
pub async fn run(session: &Session, command: RegistryCommand) -> Result<(), CliError> {
    match command {
        RegistryCommand::Login(args) => login(session, args).await,
        RegistryCommand::Ls(args) => ls(session, &args).await,
        RegistryCommand::Logout(args) => logout(session, args).await,
    }
}

async fn login(session: &Session, args: LoginArgs) -> Result<(), CliError> {
    let client = session.client().await?;
    let login = wanted(session, args)?;
    let checked = client.node().check_login(CheckLoginRequest { registry_login: Some(login.clone()) }).await;
    match checked {
        Err(status) if status.code() == Code::Unauthenticated => return Err(CliError::node(status)),
        // Nodes may reach a registry that this one does not.
        Err(status) => {
            let said = status.message();
            session.printer.note(&format!("shoal: warning: cannot verify the credentials: {said}"));
        }
        Ok(_) => {}
    }
    let request = SetRegistryLoginRequest { registry_login: Some(login) };
    let kept = client.control().set_registry_login(request).await.map_err(CliError::cluster)?;
    Ok(session.printer.line(&kept.into_inner().registry)?)
}

/// The login that is given, or else docker's.
fn wanted(session: &Session, args: LoginArgs) -> Result<RegistryLogin, CliError> {
    let registry = host(&args.registry).to_owned();
    if let Some(username) = args.username {
        let password = read_password(session, args.password_stdin)?;
        return Ok(RegistryLogin { registry, username, password });
    }
    let known = docker_config::login(&registry)?.ok_or_else(|| {
        format!("no Docker credentials for registry {registry} on this host: specify credentials, or run 'docker login' first")
    });
    let mut problems = Problems::default();
    let login = problems.take("--username", known).unwrap_or_default();
    Ok(problems.finish(login)?)
}

/// Reads a password from stdin, after a prompt unless it `is_piped`.
pub(super) fn read_password(session: &Session, is_piped: bool) -> Result<String, CliError> {
    if is_piped && !io::stdin().is_terminal() {
        // A service account's JSON key has several lines.
        let password = terminal::read_text().map_err(CliError::Stdin)?;
        return Ok(password.trim_end_matches(['\r', '\n']).to_owned());
    }
    session.printer.aside("Password: ");
    let password = terminal::read_hidden().map_err(CliError::Stdin)?;
    session.printer.note("");
    Ok(password)
}

/// Returns a registry's name in image references, given that name, a URL or an alias of Docker Hub.
pub(super) fn host(registry: &str) -> &str {
    let rest = registry.split_once("://").map_or(registry, |(_, rest)| rest);
    match rest.split('/').next().unwrap_or(rest) {
        "index.docker.io" | "registry-1.docker.io" => "docker.io",
        host => host,
    }
}

async fn ls(session: &Session, args: &LsArgs) -> Result<(), CliError> {
    let mut control = session.client().await?.control();
    let answer = control.list_registry_logins(ListRegistryLoginsRequest {}).await;
    let all = answer.map_err(CliError::cluster)?.into_inner().logins;
    let format = listing::Format::choose(&registries::LISTING, args.format.as_deref(), args.quiet);
    let rows = registries::rows(&all, times::now_ms());
    Ok(session.printer.data(listing::render(&registries::LISTING, &format, rows)?)?)
}

async fn logout(session: &Session, args: LogoutArgs) -> Result<(), CliError> {
    let mut control = session.client().await?.control();
    let mut refusals = Refusals::default();
    for registry in args.registries {
        let registry = host(&registry).to_owned();
        let answer =
            control.remove_registry_login(RemoveRegistryLoginRequest { registry: registry.clone() }).await;
        if refusals.take(answer.map_err(CliError::cluster))?.is_some() {
            session.printer.line(&registry)?;
        }
    }
    refusals.finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_registry_is_known_by_the_name_that_images_have() {
        for (written, known) in [
            ("r.example:5000", "r.example:5000"),
            ("https://r.example/", "r.example"),
            ("https://index.docker.io/v1/", "docker.io"),
            ("docker.io", "docker.io"),
        ] {
            assert_eq!(host(written), known);
        }
    }
}
