//! Joining a cluster.

use super::{Node, NodeError, finish, listen, say_goodbye};
use crate::{
    identity::{
        Membership,
        address::{self, Addresses},
        address_change::Given,
        enrol::{self, Application, EnrolError},
    },
    managers::Managers,
};
use manager::{Manager, StartError};
use pki::{Credentials, JoinToken, Material, Peer};
use proto::{
    error_chain::full_chain,
    model::{Problems, Role},
    wire::SwarmJoinRequest,
};
use tonic::Code;
use tracing::{info, warn};
use worker::check_encryption;

impl Node {
    /// Joins this node to a cluster, as what the token says.
    pub async fn join(&self, request: SwarmJoinRequest) -> Result<Membership, NodeError> {
        let _guard = self.membership_lock.lock().await;
        self.check_outside()?;
        let mut problems = Problems::default();
        problems.take("--token", request.token.parse::<JoinToken>());
        let remote =
            problems.take("the manager's address", pki::transport::manager_addr(&request.remote_addr));
        let remote = remote.unwrap_or_default();
        let advertise = self.config.advertised(&request.advertise_addr);
        let given = [request.listen_addr.as_str(), advertise, &request.data_path_addr];
        // A name that does not resolve fails at the connection, with a better error.
        let resolved = pki::transport::resolve(&remote).await.unwrap_or_default();
        let toward = resolved.into_iter().find(|addr| address::source_toward(*addr).is_some());
        let addresses = address::read(given, toward, &mut problems);
        let Addresses { listen, advertise, data_path } = finish(addresses, problems)?;
        let application = Application {
            hostname: self.config.hostname.clone(),
            availability: request.availability(),
            addresses: [Some(advertise.ip()), data_path].into_iter().flatten().collect(),
            encryption_error: check_encryption(None).await.err().map(|error| full_chain(&error)),
        };
        let enrolled = enrol::join(&remote, &request.token, application).await?;
        let membership = Membership {
            node: enrolled.node,
            cluster: enrolled.cluster,
            role: enrolled.role,
            incarnation: 0,
            advertise_addr: advertise.to_string(),
            listen_addr: listen.to_string(),
            data_path_addr: data_path,
            managers: vec![remote],
            following: Default::default(),
            given: Some(Given::new(given, &self.config.advertise_addr)),
            former: Vec::new(),
            node_access: false,
        };
        let credentials = Credentials::new(enrolled.material.clone())?;
        match self.enter(self.take_part(&membership, &enrolled.material, &credentials)).await {
            Ok(None) => {
                info!(cluster = %membership.cluster, node = %membership.node, role = %membership.role, "joined");
                Ok(membership)
            }
            Ok(Some(reason)) => Err(NodeError::StillJoining(reason)),
            Err(error) => {
                // The managers know this node already: they should not wait for it.
                let managers = Managers::new(membership, credentials, self.identity.clone(), Vec::new());
                if let Err(status) = say_goodbye(&managers, true).await {
                    warn!(reason = status.message(), "cannot notify the managers of the aborted join");
                }
                Err(error)
            }
        }
    }

    /// Begins the node's work in the cluster. If the group may yet take its manager in, that is followed
    /// up in the background; the answer then says why it has not done so at once.
    async fn take_part(
        &self,
        membership: &Membership,
        material: &Material,
        credentials: &Credentials,
    ) -> Result<Option<String>, NodeError> {
        let manager = match membership.role {
            Role::Worker => None,
            Role::Manager => {
                let listener = listen(&membership.listen_addr).await?;
                Some(self.start_manager(membership, credentials, listener).await?)
            }
        };
        // The agent before the group: once that counts on this manager, nothing may fail here any more.
        let begun = async {
            self.identity.save(membership, material)?;
            let parts = self.start_agent(membership.clone(), credentials.clone()).await?;
            match &manager {
                None => Ok((parts, None)),
                Some(manager) => match enter_group(manager, membership, credentials).await {
                    Ok(pending) => Ok((parts, pending)),
                    Err(error) => {
                        parts.agent.clear().await;
                        Err(error)
                    }
                },
            }
        };
        match begun.await {
            Ok((parts, pending)) => {
                self.set_active(parts, manager);
                Ok(pending)
            }
            Err(error) => {
                if let Some(manager) = manager {
                    manager.stop().await;
                }
                Err(error)
            }
        }
    }
}

async fn enter_group(
    manager: &Manager,
    membership: &Membership,
    credentials: &Credentials,
) -> Result<Option<String>, NodeError> {
    let other = membership.managers.first().expect("a node joins by some manager's address");
    let other = pki::channel(other, Peer::AnyManager, credentials).map_err(EnrolError::Address)?;
    match manager.join_group(other).await {
        Ok(()) => Ok(None),
        Err(error) if is_final(&error) => Err(error.into()),
        Err(error) => Ok(Some(error.to_string())),
    }
}

/// Whether the leader has refused for good. Whatever else has failed, the group may have taken the
/// manager in all the same, and then it can't do without it.
fn is_final(error: &StartError) -> bool {
    let StartError::Join(status) = error else { return true };
    matches!(
        status.code(),
        Code::InvalidArgument
            | Code::FailedPrecondition
            | Code::PermissionDenied
            | Code::Unauthenticated
            | Code::Unimplemented
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use tonic::Status;

    #[test]
    fn a_manager_that_the_group_may_count_on_already_does_not_throw_its_log_away() {
        for status in [
            Status::unavailable(""),
            Status::deadline_exceeded(""),
            Status::cancelled(""),
            Status::unknown(""),
        ] {
            assert!(!is_final(&StartError::Join(status.clone())), "{status:?}");
        }
        assert!(is_final(&StartError::Join(Status::failed_precondition(
            "the leader can't reach this manager"
        ))));
    }
}
