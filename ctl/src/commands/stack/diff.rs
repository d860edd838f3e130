//! `stack diff`, which is `stack deploy --dry-run` under another name.

use super::{
    Session,
    frontend::{self, Cli},
};
use crate::{args::stack::DiffArgs, builds::ProgressMode, error::CliError, output::stack_changes};
use deployment::{
    frontend::Output,
    pipeline::{Deployment, Options},
    project,
};

/// Shows what a deployment would change. Scripts can tell a difference from a failure to look for one.
pub async fn run(session: &Session, args: DiffArgs) -> Result<(), CliError> {
    let tells = args.exit_code;
    match compare(session, args).await {
        Ok(differs) if differs && tells => Err(CliError::StackDiffers),
        Ok(_) => Ok(()),
        Err(error) if tells => Err(CliError::NotCompared(Box::new(error))),
        Err(error) => Err(error),
    }
}

async fn compare(session: &Session, args: DiffArgs) -> Result<bool, CliError> {
    let options = Options {
        update_databases: args.update_databases,
        show_values: args.show_values,
        ..frontend::options(&args.resolve_image, &args.builds, &args.project_files)?
    };
    let project = project::load(&args.project.selection(), args.stack.as_deref(), false)?;
    let request = project.request(session, args.prune, true)?;
    let cli = Cli { session, progress: ProgressMode::Auto, with_registry_auth: false };
    let client = session.client().await?;
    show(session, Deployment::prepare(&cli, &client, &project, request, &options).await?).await
}

/// Prints the diff of a dry run, and returns whether anything would change.
pub async fn show(session: &Session, dry_run: Deployment<'_>) -> Result<bool, CliError> {
    let outcome = dry_run.apply().await?;
    session.printer.data(outcome.changes)?;
    outcome.notices.into_iter().for_each(|notice| session.notify(notice));
    Ok(stack_changes::differ(&outcome.applied.changes))
}
