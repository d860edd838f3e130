//! `stack env`.

use super::{
    Session,
    converge::Wait,
    follow::Waiter,
    release,
    source::{self},
};
use crate::{
    args::stack_sources::{EnvChangeArgs, EnvCommand, EnvSetArgs},
    client::Client,
    commands::confirmation,
    error::CliError,
    output::quote,
    terminal,
};
use deployment::error::ComposeErrors;
use proto::{
    model::Problems,
    wire::{EditStackRequest, EditStackResponse, EnvFile, GetStackRequest, ListServicesRequest},
};
use std::{collections::HashMap, env, path::PathBuf};

/// Runs a subcommand.
pub async fn run(session: &Session, command: EnvCommand) -> Result<(), CliError> {
    match command {
        EnvCommand::Set(args) => change(session, &args.change, assignments(&args)?).await,
        EnvCommand::Rm(args) => {
            change(session, &args.change, EditStackRequest { unset: args.names, ..Default::default() }).await
        }
        EnvCommand::Ls(args) => {
            let source = source::get(&session.client().await?, args.stack).await?;
            Ok(source.variables.iter().try_for_each(|name| session.printer.line(name))?)
        }
    }
}

/// Reads env files. Returns all their variables, of which a later file's take precedence, and the files that have a name.
pub(super) fn read_files(paths: &[PathBuf]) -> Result<(HashMap<String, String>, Vec<EnvFile>), CliError> {
    let (mut variables, mut files) = (HashMap::new(), Vec::new());
    for path in paths {
        let name = path.to_string_lossy();
        let text = if name == "-" { terminal::read_text() } else { compose::text::read(path) };
        let text =
            text.map_err(|error| Problems::one("--env-file", format!("cannot read {name:?}: {error}")))?;
        let parsed = compose::parse_stored_variables(&name, &text, &|name| env::var(name).ok());
        let parsed = HashMap::from_iter(parsed.map_err(ComposeErrors)?);
        if name != "-" && path.is_file() {
            files.push(EnvFile { path: name.into_owned(), variables: parsed.clone() });
        }
        variables.extend(parsed);
    }
    Ok((variables, files))
}

fn assignments(args: &EnvSetArgs) -> Result<EditStackRequest, CliError> {
    let ((mut variables, mut env_files), mut problems) = (read_files(&args.env_files)?, Problems::default());
    for text in &args.variables {
        match text.split_once('=') {
            Some((name, value)) => drop(variables.insert(name.to_owned(), value.to_owned())),
            None => match env::var(text) {
                Ok(value) => drop(variables.insert(text.clone(), value)),
                Err(_) => {
                    problems.add(text.as_str(), "it is not in the environment: export it, or use NAME=VALUE")
                }
            },
        }
    }
    if variables.is_empty() && args.variables.is_empty() {
        problems.add("--env-file", "it has no variables: specify a file with NAME=VALUE lines");
    }
    // An argument takes precedence over the files.
    for (name, value) in env_files.iter_mut().flat_map(|file| &mut file.variables) {
        if args.variables.iter().any(|text| text.split('=').next() == Some(name.as_str())) {
            value.clone_from(&variables[name]);
        }
    }
    Ok(problems.finish(EditStackRequest { set: variables, env_files, ..Default::default() })?)
}

/// Prints the changes and the warnings of an edit or a dry run.
pub(super) fn print(
    session: &Session,
    response: &EditStackResponse,
    is_dry_run: bool,
) -> Result<(), CliError> {
    if response.differs {
        session.printer.line(quote::escaped_lines(&response.changes).trim_end())?;
    } else if is_dry_run && !response.is_unknown {
        session.printer.line("nothing would change")?;
    }
    response.warnings.iter().for_each(|warning| session.printer.warning(warning));
    Ok(())
}

async fn change(session: &Session, args: &EnvChangeArgs, request: EditStackRequest) -> Result<(), CliError> {
    let request = EditStackRequest {
        stack: args.stack.clone(),
        dry_run: args.dry_run,
        is_confirmed: args.yes,
        ..request
    };
    let client = session.client().await?;
    let edit = async |request| client.sources().edit_stack(request).await.map_err(CliError::cluster);
    let mut edited = edit(request.clone()).await;
    if confirmation::confirms(&session.printer, &edited)? {
        edited = edit(EditStackRequest { is_confirmed: true, ..request }).await;
    }
    let response = edited?.into_inner();
    print(session, &response, args.dry_run)?;
    if response.run > 0 {
        Waiter::new(session, &response.stack, response.run, &args.wait).run(client).await
    } else if response.release > 0 && !args.wait.is_detached() {
        await_release(session, client, args, response.release).await
    } else {
        Ok(())
    }
}

async fn await_release(
    session: &Session,
    mut client: Client,
    args: &EnvChangeArgs,
    number: u64,
) -> Result<(), CliError> {
    let release = release::get(session, &mut client, &args.stack, number).await?;
    let (mut for_stack, mut for_services) = (client.control(), client.control());
    let (stack, listed) = tokio::try_join!(
        for_stack.get_stack(GetStackRequest { stack: args.stack.clone() }),
        for_services.list_services(ListServicesRequest {})
    )
    .map_err(CliError::cluster)?;
    let (spec, mut services) = (stack.into_inner().spec.unwrap_or_default(), listed.into_inner().services);
    let is_released = |name: &str| release.services.iter().any(|it| it.name == name);
    services.retain(|it| !it.removing && it.spec.as_ref().is_some_and(|spec| is_released(&spec.name)));
    let wait = Wait { session, spec: &spec, services: &services, args: &args.wait };
    let mut release = Some(release);
    let result = wait.run(&mut client, &mut release).await;
    super::rollback::after_failure(&wait, &mut client, release.as_ref(), result).await.map(drop)
}
