//! `network create`.

use super::{Session, scope::Endpoint};
use crate::{args::network::CreateArgs, error::CliError, spec};
use proto::wire::CreateNetworkRequest;

/// Creates a network, and prints its ID.
pub async fn run(session: &Session, args: CreateArgs) -> Result<(), CliError> {
    let client = session.client().await?;
    let id = if is_local(&args, Endpoint::of(&client).await, session.is_docker()) {
        let request = spec::create_local_network(&args)?;
        client.engine().create_local_network(request).await.map_err(CliError::node)?.into_inner().id
    } else {
        let request = CreateNetworkRequest { spec: Some(spec::create_network(&args)?) };
        client.control().create_network(request).await.map_err(CliError::cluster)?.into_inner().id
    };
    Ok(session.printer.line(&id)?)
}

/// Selects the scope. A manager defaults to the cluster, except that `docker` defaults to a local bridge there too.
fn is_local(args: &CreateArgs, endpoint: Endpoint, is_docker: bool) -> bool {
    let driver = args.driver.as_deref();
    match (args.scope.as_deref(), endpoint) {
        (Some(scope), _) => scope == "local",
        _ if args.ingress || driver == Some("overlay") => false,
        (None, Endpoint::Engine) => true,
        (None, Endpoint::Manager) => is_docker && matches!(driver, None | Some("bridge")),
        (None, Endpoint::Cluster) => false,
    }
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
            ("", [false, true, true, false]),
            ("-d bridge", [false, true, true, false]),
            ("-d macvlan", [false, false, true, false]),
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
        }
    }
}
