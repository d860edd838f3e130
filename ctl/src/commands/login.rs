//! `shoal login` and `shoal logout`, which manage the user's credentials in Docker's configuration.

use super::{
    Session,
    registry::{host, read_password},
};
use crate::{
    args::login::{LoginArgs, LogoutArgs},
    docker_config::{self, credentials},
    error::CliError,
};
use proto::{
    model::Problems,
    wire::{CheckLoginRequest, RegistryLogin},
};
use std::io::{self, IsTerminal};

/// Verifies credentials with the registry, and stores them.
pub async fn login(session: &Session, args: LoginArgs) -> Result<(), CliError> {
    let client = session.client().await?;
    let stored = if args.username.is_none() { docker_config::login(host(&args.registry))? } else { None };
    let is_new = stored.is_none();
    let login = stored.map_or_else(|| read(session, args), Ok)?;
    let request = CheckLoginRequest { registry_login: Some(login.clone()) };
    let program = session.printer.program();
    if client.manager_images().is_some() {
        session
            .printer
            .note(&format!("{program}: warning: credentials are not verified through a cluster context"));
    } else {
        client.node().check_login(request).await.map_err(CliError::node)?;
    }
    let path = docker_config::file();
    if is_new && credentials::store(&path, &login)? == credentials::Store::File {
        let path = path.display();
        session.printer.note(&format!(
            "{program}: warning: the password is stored unencrypted in {path}: set credsStore to use a credential helper"
        ));
    }
    Ok(session.printer.line("Login Succeeded")?)
}

/// Removes stored credentials. Idempotent.
pub fn logout(session: &Session, args: &LogoutArgs) -> Result<(), CliError> {
    let registry = host(&args.registry);
    credentials::erase(&docker_config::file(), registry)?;
    Ok(session.printer.line(&format!("Removing login credentials for {registry}"))?)
}

fn read(session: &Session, args: LoginArgs) -> Result<RegistryLogin, CliError> {
    let mut username = args.username.unwrap_or_default();
    if username.is_empty() && io::stdin().is_terminal() {
        session.printer.aside("Username: ");
        io::stdin().read_line(&mut username).map_err(CliError::Stdin)?;
    }
    let username = username.trim().to_owned();
    if username.is_empty() || username.contains(':') {
        return Err(Problems::one("--username", "specify a name, without `:`").into());
    }
    let password = args.password.map_or_else(|| read_password(session, args.password_stdin), Ok)?;
    if password.is_empty() {
        return Err(Problems::one("--password-stdin", "the password is empty: pipe it to stdin").into());
    }
    Ok(RegistryLogin { registry: host(&args.registry).to_owned(), username, password })
}
