//! `network create`.

use super::{Session, scope::Endpoint};
use crate::{args::network::CreateArgs, commands::cluster_support, error::CliError, spec};
use proto::wire::CreateNetworkRequest;

/// Creates a network, and prints its ID.
pub async fn run(session: &Session, mut args: CreateArgs) -> Result<(), CliError> {
    let client = session.client().await?;
    let (endpoint, is_docker) = (Endpoint::of(&client).await, session.is_docker());
    args.attachable |= is_attachable_by_default(&args, endpoint, is_docker);
    let id = if is_local(&args, endpoint, is_docker) {
        let request = spec::create_local_network(&args)?;
        client.engine().create_local_network(request).await.map_err(CliError::node)?.into_inner().id
    } else {
        let network = spec::create_network(&args)?;
        cluster_support::warn_of_mtus(session, &client, std::slice::from_ref(&network)).await;
        let request = CreateNetworkRequest { spec: Some(network) };
        client.control().create_network(request).await.map_err(CliError::cluster)?.into_inner().id
    };
    Ok(session.printer.line(&id)?)
}

/// Selects the scope. A manager defaults to the cluster, except that `docker` follows the rules of the Docker API for bridge
/// and macvlan networks.
fn is_local(args: &CreateArgs, endpoint: Endpoint, is_docker: bool) -> bool {
    let driver = args.driver.as_deref();
    // A cluster's bridge network has the scope `local` too, so for this driver that scope is the default.
    let scope = args.scope.as_deref().filter(|scope| (*scope, driver) != ("local", Some("bridge")));
    match (scope, endpoint) {
        (Some(scope), _) => scope == "local",
        _ if args.ingress || driver == Some("overlay") => false,
        (None, Endpoint::Engine) => true,
        (None, Endpoint::Manager) => match driver {
            Some("bridge") => is_docker && !args.attachable,
            Some("macvlan") => is_docker && args.attachable,
            _ => false,
        },
        (None, Endpoint::Cluster) => false,
    }
}

/// Whether this is a plain `docker network create` on a manager, whose overlay must serve both services and `docker run`.
fn is_attachable_by_default(args: &CreateArgs, endpoint: Endpoint, is_docker: bool) -> bool {
    is_docker
        && endpoint == Endpoint::Manager
        && args.driver.is_none()
        && args.scope.is_none()
        && !args.ingress
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::{Cli, Command, network::NetworkCommand};
    use clap::Parser;

    #[test]
    fn the_scope_follows_the_options_and_then_the_node() {
        // As shoal on a manager, as docker on a manager, on another node, and through a context.
        for (options, expected) in [
            ("", [false, false, true, false]),
            ("-d bridge", [false, true, true, false]),
            ("-d bridge --attachable", [false, false, true, false]),
            ("-d bridge --scope local", [false, true, true, false]),
            ("-d macvlan", [false, false, true, false]),
            ("-d macvlan --scope local", [true; 4]),
            ("-d overlay", [false; 4]),
            ("-d bridge --scope swarm", [false; 4]),
            ("--scope local", [true; 4]),
        ] {
            let words = ["shoal", "network", "create", "front"].into_iter().chain(options.split_whitespace());
            let Command::Network(NetworkCommand::Create(args)) = Cli::try_parse_from(words).unwrap().command
            else {
                panic!("not a network create");
            };
            let cases = [
                (Endpoint::Manager, false),
                (Endpoint::Manager, true),
                (Endpoint::Engine, false),
                (Endpoint::Cluster, true),
            ];
            assert_eq!(
                cases.map(|(endpoint, is_docker)| is_local(&args, endpoint, is_docker)),
                expected,
                "{options}"
            );
            assert_eq!(
                cases.map(|(endpoint, is_docker)| is_attachable_by_default(&args, endpoint, is_docker)),
                [false, options.is_empty(), false, false],
                "{options}"
            );
        }
    }
}
