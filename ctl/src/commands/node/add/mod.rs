//! `node add`: installs Shoal on a host over ssh and joins the host to the cluster.

mod nat;
mod offer;

use super::Session;
use crate::{
    args::node::AddArgs,
    client::Client,
    commands::{
        cluster_support,
        installer::{Destination, Facts, InstallError, Installer, Shell, Source},
    },
    contexts::Contexts,
    error::CliError,
    host::Host,
    output::quote,
    parse::choice,
};
use docker_core::words;
use offer::Offer;
use proto::{
    model::Problems,
    wire::{
        CheckDataPathRequest, CreateJoinTokenRequest, GetNodeRequest, ListJoinTokensRequest, Node, NodeState,
        RevokeJoinTokenRequest, Role,
    },
};
use std::{
    net::{IpAddr, SocketAddr},
    time::{Duration, Instant},
};
use tonic::{Code, Status};

/// The lifetime of the single-use join token.
const TOKEN_LIFE_MS: u64 = 10 * 60 * 1000;
const READY_TIMEOUT: Duration = Duration::from_secs(120);
/// The time for which a node may be unable to send probes. A slow one is ready before it has set up WireGuard.
const DATA_PATH_TIMEOUT: Duration = Duration::from_secs(60);
const READY_POLL: Duration = Duration::from_millis(250);

/// One run of the command, after the login.
struct Addition<'a> {
    session: &'a Session,
    args: &'a AddArgs,
    role: Option<Role>,
    /// The host name or address of the ssh destination.
    name: String,
    client: Client,
    shell: Shell,
}

/// Adds a host to the cluster, or upgrades it if it is a member.
pub async fn run(session: &Session, args: AddArgs) -> Result<(), CliError> {
    let mut problems = Problems::default();
    let role = args.role.as_deref().and_then(|role| problems.take("--role", choice::role(role)));
    let Some(destination) = Destination::parse(&args.destination, &mut problems) else {
        return Err(problems.into());
    };
    problems.finish(())?;
    let source = Source::open(args.install.package.as_deref()).await.map_err(failed(&args))?;
    let client = session.client().await?;
    // Fails before the host is changed if the user has no access to join tokens.
    client.trust().list_join_tokens(ListJoinTokensRequest {}).await.map_err(CliError::cluster)?;
    let shell = destination.log_in().await.map_err(failed(&args))?;
    let name = destination.host_name().await;
    let mut addition = Addition { session, args: &args, role, name, client, shell };
    let outcome = addition.run(source).await;
    addition.shell.close().await;
    outcome
}

impl Addition<'_> {
    async fn run(&mut self, source: Source) -> Result<(), CliError> {
        let facts = self.probe().await?;
        if let Some(id) = &facts.node {
            self.check_member(id).await?;
        }
        let offer = match (&facts.node, self.role) {
            (None, None) => Offer::ask(self.session, &self.client).await?,
            _ => None,
        };
        if let Some(Offer::Manager { .. }) = offer {
            self.role = Some(Role::Manager);
        }
        let cluster = cluster_support::cluster(&self.client).await.map_err(CliError::cluster)?;
        let installer = Installer {
            shell: &mut self.shell,
            facts: &facts,
            cluster: &cluster,
            printer: &self.session.printer,
        };
        installer.run(source, self.args.install.force).await.map_err(failed(self.args))?;
        if facts.node.is_none() {
            self.join(&facts).await?;
        }
        let node = self.wait_until_ready().await?;
        self.record_public_address(&node).await?;
        let checked = self.check_data_path(&node.id).await;
        // A repeated command makes no offer, and two managers are worse than one.
        if let Some(offer) = offer {
            offer.complete(self.session, &self.client, &node).await?;
        }
        checked?;
        Ok(self.session.printer.line(&summary(node))?)
    }

    async fn probe(&mut self) -> Result<Facts, CliError> {
        self.shell.probe().await.map_err(failed(self.args))
    }

    async fn host_addrs(&self) -> Vec<IpAddr> {
        let addrs = tokio::net::lookup_host((self.name.as_str(), 0)).await;
        addrs.into_iter().flatten().map(|addr| addr.ip()).collect()
    }

    /// Adds the ssh host to the context if the cluster knows the node by another address, as behind NAT. The context would
    /// otherwise learn only private addresses, and be lost with the first server. A worker may be promoted later.
    async fn record_public_address(&self, node: &Node) -> Result<(), CliError> {
        let Host::Cluster(context) = &self.session.host else { return Ok(()) };
        let known = node.status.as_ref().and_then(|status| status.addr.parse::<IpAddr>().ok());
        let is_known = self.host_addrs().await.into_iter().any(|addr| Some(addr) == known);
        match pki::transport::manager_addr(&self.name) {
            Ok(addr) if !is_known => Ok(Contexts::usual().add_host(&context.name, addr)?),
            _ => Ok(()),
        }
    }

    /// Checks that an existing node belongs to this cluster and matches the options.
    async fn check_member(&self, id: &str) -> Result<(), CliError> {
        let node = self.node(id).await.map_err(|status| match status.code() {
            Code::NotFound => failed(self.args)(InstallError::OtherCluster(id.to_owned())),
            _ => CliError::cluster(status),
        })?;
        let role = role_of(&node);
        if self.role.is_some_and(|wanted| wanted != role) {
            return Err(failed(self.args)(InstallError::OtherRole(words::role(role))));
        }
        let addr = node.status.unwrap_or_default().addr;
        if self.args.advertise_addr.as_ref().is_some_and(|wanted| *wanted != addr) {
            self.session.printer.warning(&format!(
                "--advertise-addr applies only to a new node, so this one keeps {addr}: to change that, set \
                 advertise-addr in its /etc/shoal/config.toml"
            ));
        }
        Ok(())
    }

    /// Joins at the first manager that the host can reach.
    async fn join(&mut self, facts: &Facts) -> Result<(), CliError> {
        let role = self.role.unwrap_or(Role::Worker);
        let host = self.host_addrs().await;
        let (mut errors, mut managers) = (Vec::new(), Vec::new());
        while errors.len() < managers.len().max(1) {
            // A failed attempt may have used its token.
            let request =
                CreateJoinTokenRequest { role: role.into(), life_ms: Some(TOKEN_LIFE_MS), uses: Some(1) };
            let created =
                self.client.trust().create_join_token(request).await.map_err(CliError::cluster)?.into_inner();
            if managers.is_empty() {
                managers = created.manager_addrs;
            }
            let manager = managers.get(errors.len()).map_or("", String::as_str);
            self.session.printer.note(&format!("Joining the cluster at {manager}"));
            let advertise = self.advertise_addr(facts, &host, &managers).await;
            let advertise = advertise.map(|addr| format!("--advertise-addr={addr}"));
            let mut step = vec!["join_cluster", &created.token, manager];
            step.extend(advertise.as_deref());
            let Err(error) = self.shell.run("join the cluster", &step).await else { return Ok(()) };
            if let Some(grant) = created.grant {
                // If this fails too, the token expires by itself.
                let _ = self.client.trust().revoke_join_token(RevokeJoinTokenRequest { id: grant.id }).await;
            }
            let InstallError::Step { output, .. } = error else { return Err(failed(self.args)(error)) };
            errors.push(output);
            // A manager that is still catching up stays a member.
            if self.probe().await?.node.is_some() {
                break;
            }
        }
        errors.extend(nat::private_managers_hint(&host, &addresses(&managers)));
        Err(failed(self.args)(InstallError::Join(errors.join("\n"))))
    }

    /// Returns the address that the new node advertises; `None` leaves it to the daemon.
    async fn advertise_addr(
        &mut self,
        facts: &Facts,
        host: &[IpAddr],
        managers: &[String],
    ) -> Option<String> {
        if self.args.advertise_addr.is_some() || facts.has_advertise_addr {
            return self.args.advertise_addr.clone();
        }
        let managers = addresses(managers);
        let source =
            self.shell.run("find the route", &["source_address", &managers.first()?.to_string()]).await;
        Some(nat::public_address(host, source.ok()?.parse().ok()?, &managers)?.to_string())
    }

    async fn wait_until_ready(&mut self) -> Result<Node, CliError> {
        let deadline = Instant::now() + READY_TIMEOUT;
        while Instant::now() < deadline {
            let facts = self.probe().await?;
            match (facts.state.as_deref(), &facts.node) {
                (Some("locked"), _) => return Err(failed(self.args)(InstallError::Locked)),
                (Some("active"), Some(id)) => match self.node(id).await {
                    Ok(node) if is_ready(&node) => return Ok(node),
                    Ok(_) => {}
                    // The upgrade may have restarted the daemon that this client was connected to.
                    Err(_) => self.client = self.session.client().await?,
                },
                _ => {}
            }
            tokio::time::sleep(READY_POLL).await;
        }
        Err(failed(self.args)(InstallError::NotReady))
    }

    /// Probes the data path between the node and the others, and fails with the faults and their remedies.
    async fn check_data_path(&self, id: &str) -> Result<(), CliError> {
        let deadline = Instant::now() + DATA_PATH_TIMEOUT;
        let checked = loop {
            let request = CheckDataPathRequest { node_id: id.to_owned() };
            let checked = self
                .client
                .monitoring()
                .check_data_path(request)
                .await
                .map_err(CliError::cluster)?
                .into_inner();
            if !checked.errors.contains_key(id) || Instant::now() >= deadline {
                break checked;
            }
            tokio::time::sleep(READY_POLL).await;
        };
        if let Some(error) = checked.errors.get(id) {
            return Err(failed(self.args)(InstallError::DataPath(quote::escaped(error))));
        }
        let printer = &self.session.printer;
        for (node, error) in &checked.errors {
            printer.warning(&format!("cannot check the data path to node {node}: {}", quote::escaped(error)));
        }
        let mut observed = health::observe(self.client.channel()).await.map_err(CliError::cluster)?;
        if checked.nodes.is_empty() && observed.nodes.len() > 1 {
            printer.warning("the data path was not checked: that needs a ready peer of this address family");
        }
        observed.signals.nodes = checked.nodes;
        // Faults of other nodes are not this command's.
        observed.nodes.retain(|node| {
            node.id == id
                || observed.signals.nodes.contains_key(&node.id)
                || node.manager.as_ref().is_some_and(|it| it.leader)
        });
        match health::data_path_faults(&observed).join("\n") {
            faults if faults.is_empty() => Ok(()),
            faults => Err(failed(self.args)(InstallError::DataPath(quote::escaped_lines(&faults)))),
        }
    }

    async fn node(&self, id: &str) -> Result<Node, Status> {
        Ok(self.client.control().get_node(GetNodeRequest { node: id.to_owned() }).await?.into_inner())
    }
}

/// Returns a function that adds the host to an error.
fn failed(args: &AddArgs) -> impl Fn(InstallError) -> CliError {
    |source| CliError::Install { destination: args.destination.clone(), source }
}

fn addresses(managers: &[String]) -> Vec<IpAddr> {
    managers.iter().filter_map(|addr| Some(addr.parse::<SocketAddr>().ok()?.ip())).collect()
}

fn role_of(node: &Node) -> Role {
    node.spec.as_ref().map_or(Role::Worker, |spec| spec.role())
}

/// Returns whether a node is ready and, as a manager, in contact with the leader.
pub fn is_ready(node: &Node) -> bool {
    node.status.as_ref().is_some_and(|status| status.state() == NodeState::Ready)
        && (role_of(node) != Role::Manager || node.manager.as_ref().is_some_and(|manager| manager.reachable))
}

fn summary(node: Node) -> String {
    let role = words::role(role_of(&node));
    let name = quote::escaped(&node.description.unwrap_or_default().hostname);
    format!("Node {name} ({}) is ready as a {role}.", node.id)
}
