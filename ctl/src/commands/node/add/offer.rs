//! What `node add` offers for a new server without `--role`, so that the cluster survives its only manager.

use super::{is_ready, role_of};
use crate::{
    client::Client,
    commands::{
        Session, confirmation,
        node::role,
        volume_backups::{self, holder},
    },
    error::CliError,
    output::quote,
};
use docker_core::node::hostname;
use proto::wire::{ListNodesRequest, Node, Role};

/// What a new node becomes instead of a plain worker.
#[derive(Debug, PartialEq)]
pub(super) enum Offer {
    /// The holder of the state's backups.
    Holder,
    /// A manager, together with this holder.
    Manager { holder: String },
}

impl Offer {
    /// Returns the offer that the user has accepted, if any.
    pub async fn ask(session: &Session, client: &Client) -> Result<Option<Self>, CliError> {
        let nodes = client.control().list_nodes(ListNodesRequest::default()).await;
        let nodes = nodes.map_err(CliError::cluster)?.into_inner().nodes;
        let holder = volume_backups::overview(client).await.map_err(CliError::cluster)?.state_holder;
        let Some(offer) = Self::of(&nodes, holder.as_ref().map(|it| it.node_id.as_str())) else {
            return Ok(None);
        };
        let question = match &offer {
            Self::Holder => "Keep the backups of the cluster state and their key on the new server? It can then replace a lost \
                             manager, and read all secrets."
                .to_owned(),
            Self::Manager { holder } => {
                let name = nodes.iter().find(|it| it.id == *holder).map(hostname).unwrap_or_default();
                format!("Make the new server and {} managers? The cluster then survives the loss of any one.", quote::escaped(name))
            }
        };
        Ok(confirmation::offer(&session.printer, &question)?.then_some(offer))
    }

    /// A node that joined as a plain worker is never promoted: its owner may not trust it with the secrets.
    fn of(nodes: &[Node], holder: Option<&str>) -> Option<Self> {
        if nodes.iter().filter(|node| role_of(node) == Role::Manager).count() != 1 {
            return None;
        }
        let Some(holder) = holder else { return Some(Self::Holder) };
        nodes
            .iter()
            .any(|it| it.id == holder && is_ready(it))
            .then(|| Self::Manager { holder: holder.to_owned() })
    }

    /// Completes it once the new node is ready.
    pub async fn complete(&self, session: &Session, client: &Client, node: &Node) -> Result<(), CliError> {
        match self {
            Self::Holder => {
                let holder = holder::set(session, client, node.id.clone()).await?;
                session
                    .printer
                    .note(&format!("Copied the cluster state to {}", quote::escaped(&holder.hostname)));
                Ok(())
            }
            Self::Manager { holder } => role::promote_and_wait(session, client, holder).await,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::fixtures;
    use proto::wire::NodeState;

    fn node(number: u8, role: Role) -> Node {
        let mut node = Node { id: number.to_string(), ..fixtures::node(1) };
        node.spec.get_or_insert_default().role = role.into();
        node.status.get_or_insert_default().state = NodeState::Ready.into();
        node
    }

    #[test]
    fn only_a_holder_is_ever_promoted() {
        let nodes = [node(1, Role::Manager), node(2, Role::Worker), node(3, Role::Manager)];
        assert_eq!(Offer::of(&nodes[..1], None), Some(Offer::Holder));
        assert_eq!(Offer::of(&nodes[..2], None), Some(Offer::Holder));
        assert_eq!(Offer::of(&nodes[..2], Some("2")), Some(Offer::Manager { holder: "2".into() }));
        assert_eq!(Offer::of(&nodes, None), None);
    }
}
