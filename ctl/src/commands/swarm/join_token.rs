//! `swarm join-token`.

use super::{Session, instructions};
use crate::{
    args::{
        context::LsArgs,
        swarm::join_token::{JoinTokenArgs, JoinTokenCommand, RmArgs, TokenRole},
    },
    commands::several::Refusals,
    error::CliError,
    output::{join_tokens, listing, times},
    parse::{duration, number},
};
use proto::{
    model::Problems,
    wire::{
        CreateJoinTokenRequest, GetJoinTokensRequest, InfoRequest, InfoResponse, ListJoinTokensRequest,
        RevokeJoinTokenRequest, Role, RotateJoinTokenRequest,
    },
};
use std::net::SocketAddr;

/// Shows, makes or revokes tokens.
pub async fn run(session: &Session, args: JoinTokenArgs) -> Result<(), CliError> {
    match args.command {
        Some(JoinTokenCommand::Ls(args)) => return ls(session, &args).await,
        Some(JoinTokenCommand::Rm(args)) => return rm(session, args).await,
        None => {}
    }
    let (role, word) = match args.role {
        Some(TokenRole::Manager) => (Role::Manager, "manager"),
        Some(TokenRole::Worker) | None => (Role::Worker, "worker"),
    };
    let mut problems = Problems::default();
    let life_ms =
        args.expires.as_deref().and_then(|text| problems.take("--expires", duration::parse_ms(text)));
    let uses = args.uses.as_deref().and_then(|text| problems.take("--uses", number::count(text)));
    problems.finish(())?;
    let (token, addrs) = if life_ms.is_some() || uses.is_some() {
        let request = CreateJoinTokenRequest { role: role.into(), life_ms, uses };
        let answer = session.client().await?.trust().create_join_token(request).await;
        let made = answer.map_err(CliError::cluster)?.into_inner();
        (made.token, made.manager_addrs)
    } else {
        let mut control = session.client().await?.control();
        let answer = if args.rotate {
            control.rotate_join_token(RotateJoinTokenRequest { role: role.into() }).await
        } else {
            control.get_join_tokens(GetJoinTokensRequest {}).await
        };
        let tokens = answer.map_err(CliError::cluster)?.into_inner();
        (if role == Role::Manager { tokens.manager } else { tokens.worker }, tokens.manager_addrs)
    };
    if args.quiet {
        return Ok(session.printer.line(&token)?);
    }
    if args.rotate {
        session.printer.data(format!("Successfully rotated {word} join token.\n\n"))?;
    }
    let addr = addrs.first().map_or("", String::as_str);
    session.printer.data(instructions(word, &token, addr))?;
    // The token is valid even if the node cannot be queried.
    let info = session.client().await?.node().info(InfoRequest::default()).await;
    if info.is_ok_and(|info| advertises_foreign_address(info.get_ref(), addr)) {
        session.printer.warning(&format!(
            "this manager advertises {addr}, but none of its interfaces has that address. Unless NAT forwards it, set \
             `advertise-addr` in /etc/shoal/config.toml and run `systemctl restart shoal`"
        ));
    }
    Ok(())
}

/// Whether a node advertises `addr` without having it.
fn advertises_foreign_address(info: &InfoResponse, addr: &str) -> bool {
    let (Some(node), Ok(parsed)) = (&info.description, addr.parse::<SocketAddr>()) else { return false };
    let is_own = parsed.ip().is_loopback() || node.addresses.contains(&parsed.ip().to_string());
    info.advertise_addr == addr && !is_own
}

async fn ls(session: &Session, args: &LsArgs) -> Result<(), CliError> {
    let mut trust = session.client().await?.trust();
    let answer = trust.list_join_tokens(ListJoinTokensRequest {}).await;
    let grants = answer.map_err(CliError::cluster)?.into_inner().grants;
    let format = listing::Format::choose(&join_tokens::LISTING, args.format.as_deref(), args.quiet);
    let rows = join_tokens::rows(&grants, times::now_ms());
    Ok(session.printer.data(listing::render(&join_tokens::LISTING, &format, rows)?)?)
}

async fn rm(session: &Session, args: RmArgs) -> Result<(), CliError> {
    let mut trust = session.client().await?.trust();
    let mut refusals = Refusals::default();
    for id in args.tokens {
        let answer = trust.revoke_join_token(RevokeJoinTokenRequest { id: id.clone() }).await;
        if refusals.take(answer.map_err(CliError::cluster))?.is_some() {
            session.printer.line(&id)?;
        }
    }
    refusals.finish()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::wire::NodeDescription;

    #[test]
    fn only_an_advertised_address_that_the_node_lacks_is_foreign() {
        let is_foreign = |own: &[&str], addr| {
            let addresses = own.iter().map(ToString::to_string).collect();
            let description = Some(NodeDescription { addresses, ..Default::default() });
            let info =
                InfoResponse { advertise_addr: "192.0.2.1:2377".into(), description, ..Default::default() };
            advertises_foreign_address(&info, addr)
        };
        assert!(is_foreign(&["192.0.2.7"], "192.0.2.1:2377"));
        assert!(!is_foreign(&["192.0.2.1"], "192.0.2.1:2377"));
        assert!(!is_foreign(&["192.0.2.7"], "192.0.2.2:2377"), "another manager");
    }
}
