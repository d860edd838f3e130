//! A root shell on a node of the cluster, and the order in which nodes are upgraded.

use super::UpgradeError;
use crate::{
    client::Client,
    commands::{
        installer::{Facts, InstallError, Shell},
        node::is_ready,
    },
    error::CliError,
    host::Host,
    output::{
        json, quote,
        template::{self, Parsed},
    },
};
use docker_core::node::{InspectedNode, hostname};
use proto::wire::{InfoRequest, Node};

/// A node, after the login.
pub struct Member {
    /// The node as it was at the login.
    pub node: Node,
    /// Its printable name.
    pub name: String,
    /// Its shell.
    pub shell: Shell,
    /// Its host's state at the login.
    pub facts: Facts,
}

impl Member {
    /// Logs in to a node, and checks that the host is that node. The client's own machine needs no ssh.
    pub async fn log_in(node: Node, ssh: &Parsed, is_local: bool) -> Result<Self, CliError> {
        let name = quote::escaped(hostname(&node));
        if is_local && let Ok(mut shell) = Shell::local().await {
            match shell.probe().await {
                Ok(facts) if facts.node.as_ref() == Some(&node.id) => {
                    return Ok(Self { node, name, shell, facts });
                }
                _ => _ = shell.close().await,
            }
        }
        let destination = destination(&node, ssh)?;
        let Ok(Host::Ssh { user, name: host, port }) = destination.parse::<Host>() else {
            return Err(UpgradeError::Destination { node: name, destination }.into());
        };
        let failed =
            |source| CliError::Install { destination: format!("node {name} at {destination}"), source };
        let mut shell = Shell::over_ssh(user.as_deref(), &host, port).await.map_err(failed)?;
        let facts = shell.probe().await.map_err(failed)?;
        if facts.node.as_ref() != Some(&node.id) {
            return Err(UpgradeError::OtherHost { node: name, destination }.into());
        }
        Ok(Self { node, name, shell, facts })
    }

    /// Runs a step on the host.
    pub async fn run(&mut self, action: &'static str, words: &[&str]) -> Result<String, CliError> {
        self.shell.run(action, words).await.map_err(self.failed())
    }

    /// Returns a function that adds the node to an error.
    pub fn failed(&self) -> impl Fn(InstallError) -> CliError + use<> {
        let destination = format!("node {}", self.name);
        move |source| CliError::Install { destination: destination.clone(), source }
    }

    /// Returns whether the node worked at the login. The managers list a restarting node as ready for a minute.
    pub fn was_ready(&self) -> bool {
        is_ready(&self.node) && self.facts.state.as_deref() == Some("active")
    }
}

/// Returns the ID of the node that the client is connected to, if that may be this machine.
pub async fn local_node(host: &Host, client: &Client) -> Option<String> {
    let info = matches!(host, Host::Usual | Host::Unix(_))
        .then(|| async { client.node().info(InfoRequest::default()).await })?;
    Some(info.await.ok()?.into_inner().node_id)
}

/// Returns a node's turn. A broken node is repaired before another one restarts, and the leader moves only once.
pub fn turn(node: &Node, is_working: bool) -> impl Ord + use<> {
    (is_working, node.manager.as_ref().map(|manager| manager.leader), hostname(node).to_owned())
}

fn destination(node: &Node, ssh: &Parsed) -> Result<String, CliError> {
    let mut node = node.clone();
    // The end of an IPv6 address would be read as a port.
    if let Some(status) = node.status.as_mut().filter(|status| status.addr.contains(':')) {
        status.addr = format!("[{}]", status.addr);
    }
    Ok(quote::escaped(&template::execute(ssh, &json::template_value(&InspectedNode::from(node))?)?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::template::Target;
    use proto::wire::{ManagerStatus, NodeStatus};

    #[test]
    fn a_broken_node_is_first_then_workers_followers_and_the_leader() {
        let node = |leader: Option<bool>| Node {
            manager: leader.map(|leader| ManagerStatus { leader, ..Default::default() }),
            ..Default::default()
        };
        let order = [(Some(false), false), (None, true), (Some(false), true), (Some(true), true)];
        assert!(order.map(|(leader, is_working)| turn(&node(leader), is_working)).is_sorted_by(|a, b| a < b));
    }

    #[test]
    fn an_ipv6_address_is_a_valid_destination() {
        let node = Node {
            status: Some(NodeStatus { addr: "2001:db8::22".into(), ..Default::default() }),
            ..Default::default()
        };
        let ssh = template::parse("ssh://root@{{.Status.Addr}}", Target::Object).unwrap();
        let expected = Host::Ssh { user: Some("root".into()), name: "2001:db8::22".into(), port: None };
        assert_eq!(destination(&node, &ssh).unwrap().parse::<Host>().unwrap(), expected);
    }
}
