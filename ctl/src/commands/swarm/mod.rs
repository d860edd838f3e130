//! `shoal swarm`.

mod audit;
#[cfg(feature = "node")]
pub mod backup;
#[cfg(feature = "node")]
mod bucket;
mod ca;
mod encryption;
#[cfg(feature = "node")]
mod holder;
mod init;
mod join;
mod join_token;
mod leave;
mod rebalance;
mod remote_init;
mod root_settings;
mod unlock;
mod unlock_key;
pub(super) mod update;
mod upgrade;

pub use upgrade::UpgradeError;

use super::Session;
use crate::{
    args::swarm::{MemberArgs, SwarmCommand},
    error::CliError,
    node_only,
    parse::choice,
};
use proto::{
    model::Problems,
    wire::{Availability, InitResponse},
};

/// Carries a command out.
pub async fn run(session: &Session, command: SwarmCommand) -> Result<(), CliError> {
    match command {
        SwarmCommand::Init(args) => init::run(session, args).await,
        SwarmCommand::Join(args) => join::run(session, args).await,
        SwarmCommand::JoinToken(args) => join_token::run(session, args).await,
        SwarmCommand::Leave(args) => leave::run(session, args).await,
        SwarmCommand::Update(args) => update::run(session, args).await,
        SwarmCommand::Upgrade(args) => Box::pin(upgrade::run(session, args)).await,
        SwarmCommand::Unlock => unlock::run(session).await,
        SwarmCommand::UnlockKey(args) => unlock_key::run(session, args).await,
        SwarmCommand::Rebalance(args) => rebalance::run(session, args).await,
        SwarmCommand::Audit(args) => audit::run(session, args).await,
        SwarmCommand::Ca(args) => ca::run(session, args).await,
        SwarmCommand::Backup(command) => node_only::swarm_backup(session, command).await,
    }
}

fn availability(member: &MemberArgs, problems: &mut Problems) -> Availability {
    problems.take("--availability", choice::availability(&member.availability)).unwrap_or_default()
}

/// What became of a cluster that was founded anew.
fn founded_anew(made: &InitResponse) -> String {
    format!(
        "Swarm re-created: current node ({}) is its only manager. The former managers are now workers: remove those \
         that are lost ('shoal node rm'), and promote two nodes ('shoal node promote').\n\n{}",
        made.node_id,
        instructions("manager", &made.manager_token, &made.advertise_addr)
    )
}

/// How to let a node in.
fn instructions(role: &str, token: &str, addr: &str) -> String {
    format!(
        "To add a {role} to this swarm, run the following command:\n\n    shoal swarm join --token {token} {addr}\n\n"
    )
}

#[cfg(test)]
mod tests {
    #[test]
    fn instructions_can_be_pasted() {
        assert_eq!(
            super::instructions("worker", "SWMTKN-1-a-b", "10.0.0.1:2377"),
            "To add a worker to this swarm, run the following command:\n\n    \
             shoal swarm join --token SWMTKN-1-a-b 10.0.0.1:2377\n\n"
        );
    }
}
