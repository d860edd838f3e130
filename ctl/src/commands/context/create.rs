//! `context create`.

use super::Session;
use crate::{args::context::CreateArgs, certify, contexts::Contexts, error::CliError, terminal};
use proto::model::{Name, Problems};

/// Makes a context.
pub async fn run(session: &Session, contexts: &Contexts, args: CreateArgs) -> Result<(), CliError> {
    let mut problems = Problems::default();
    let name = problems.take("NAME", Name::short(&args.name));
    let hosts = problems.take_all("--host", args.hosts.iter().map(|host| pki::transport::manager_addr(host)));
    let Some(name) = problems.finish(name)? else { return Ok(()) };
    contexts.check_free(&name)?;
    let token =
        if args.token == "-" { terminal::read_hidden().map_err(CliError::Stdin)? } else { args.token };
    let context = certify::enrol(name, hosts, &token).await?;
    contexts.save(&context)?;
    let (name, user, role) = (&context.name, &context.user, &context.role);
    session.printer.note(&format!(
        "Authenticated as {user} ({role}). Use the context once with 'shoal --context {name}', or by default with 'shoal context use {name}'."
    ));
    Ok(session.printer.line(name.as_str())?)
}
