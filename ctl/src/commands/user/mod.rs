//! `shoal user`.

mod create;

use super::{Session, several::Refusals};
use crate::{
    args::{
        context::LsArgs,
        user::{RmArgs, TokenArgs, UserCommand},
    },
    error::CliError,
    output::{listing, times, users},
};
use proto::wire::{ListUsersRequest, RemoveUserRequest, RotateUserTokenRequest};

/// Carries a command out.
pub async fn run(session: &Session, command: UserCommand) -> Result<(), CliError> {
    match command {
        UserCommand::Create(args) => create::run(session, args).await,
        UserCommand::Ls(args) => ls(session, &args).await,
        UserCommand::Token(args) => rotate(session, args).await,
        UserCommand::Rm(args) => rm(session, args).await,
    }
}

async fn ls(session: &Session, args: &LsArgs) -> Result<(), CliError> {
    let mut access = session.client().await?.access();
    let all = access.list_users(ListUsersRequest {}).await.map_err(CliError::cluster)?.into_inner().users;
    let format = listing::Format::choose(&users::LISTING, args.format.as_deref(), args.quiet);
    let rows = users::rows(&all, times::now_ms());
    Ok(session.printer.data(listing::render(&users::LISTING, &format, rows)?)?)
}

async fn rotate(session: &Session, args: TokenArgs) -> Result<(), CliError> {
    let mut access = session.client().await?.access();
    let request = RotateUserTokenRequest { user: args.name, lifetime_ms: args.expires };
    let rotated = access.rotate_user_token(request).await.map_err(CliError::cluster)?.into_inner();
    let expires = users::expiry(&rotated.user.unwrap_or_default(), times::now_ms());
    session
        .printer
        .note(&format!("The old token and its contexts are revoked. New token (expires: {expires}):"));
    Ok(session.printer.line(&rotated.token)?)
}

async fn rm(session: &Session, args: RmArgs) -> Result<(), CliError> {
    let mut access = session.client().await?.access();
    let mut refusals = Refusals::default();
    for user in args.names {
        let answer = access.remove_user(RemoveUserRequest { user: user.clone() }).await;
        if refusals.take(answer.map_err(CliError::cluster))?.is_some() {
            session.printer.line(&user)?;
        }
    }
    refusals.finish()
}
