//! `user create`.

use super::Session;
use crate::{args::user::CreateArgs, error::CliError};
use proto::{
    model::{Problems, UserRole},
    wire::{self, CreateUserRequest, UserSpec},
};

/// Adds a user.
pub async fn run(session: &Session, args: CreateArgs) -> Result<(), CliError> {
    let mut problems = Problems::default();
    let level = problems.take("--role", args.role.parse::<UserRole>()).map(wire::Level::from);
    problems.finish(())?;
    let spec = UserSpec { name: args.name, level: level.unwrap_or_default().into(), stacks: args.stacks };
    let request = CreateUserRequest { spec: Some(spec), lifetime_ms: args.expires.unwrap_or(0) };
    let client = session.client().await?;
    let answer = client.access().create_user(request).await;
    let made = answer.map_err(CliError::cluster)?.into_inner();
    if args.quiet {
        return Ok(session.printer.line(&made.token)?);
    }
    let name = made.user.and_then(|user| user.spec).unwrap_or_default().name;
    let hosts: String = made.manager_addrs.iter().map(|addr| format!(" --host {addr}")).collect();
    Ok(session.printer.data(format!(
        "User {name} added. To work with this cluster from another machine, run the following command there:\n\n    \
         shoal context create{hosts} --token {} NAME\n\nThe token is not shown again.\n",
        made.token
    ))?)
}
