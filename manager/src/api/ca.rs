//! CA service: admits joining nodes and renews their certificates.

use crate::{
    caller::{Caller, CallerKind, caller_of},
    clock::{Clock, new_id, system_time, timestamp},
    consensus::store::{ProposeError, Store},
    rpc::status::{author_of, of_node, of_propose, of_sign},
};
use manager_core::{
    cluster::{
        fence,
        join_tokens::{Admission, admit},
        renewal,
    },
    encryption,
    requests::node,
    requests::port_access,
    state::{Change, Refusal, State},
};
use pki::{Credentials, Issue, JoinToken, NodeIdentity, signer};
use proto::{
    convert::{availability_or_active, check_description},
    feature_level::check_peer,
    model::{Cluster, Node, NodeDescription, NodeId, NodeSpec, NodeState, NodeStatus, Role, Timestamp},
    wire::{
        CertificateResponse, GetRootRequest, GetRootResponse, JoinRequest, JoinResponse, RenewRequest,
        ca_server,
    },
};
use std::{
    net::IpAddr,
    sync::Arc,
    time::{SystemTime, UNIX_EPOCH},
};
use tonic::{Request, Response, Status};
use tracing::info;

/// Answers nodes that want a certificate.
pub struct CaService {
    store: Store,
    clock: Clock,
    /// By which those know this manager that sign in its place.
    credentials: Credentials,
}

impl CaService {
    /// The service for a listener.
    pub fn server(store: Store, clock: Clock, credentials: Credentials) -> ca_server::CaServer<Self> {
        ca_server::CaServer::new(Self { store, clock, credentials })
    }

    fn cluster(&self) -> Result<Arc<Cluster>, Status> {
        let state = self.store.snapshot();
        state.cluster().cloned().ok_or_else(|| {
            Status::unavailable("this manager has not loaded the cluster state yet; try again")
        })
    }

    async fn sign(
        &self,
        state: &State,
        cluster: &Cluster,
        csr_pem: &str,
        node: NodeId,
        role: Role,
    ) -> Result<String, Status> {
        let now = time_of_issue(state, node, role);
        let issue = Issue { node, role, cluster: cluster.id, life: cluster.spec.cert_expiry, now };
        signer::sign(cluster, csr_pem, issue, Some(&self.credentials.material())).await.map_err(of_sign)
    }

    /// Notes by which certificate a node gets another one: those before it count no more when they have ended.
    async fn note_renewal(&self, node: NodeId, shown: Timestamp, given: Timestamp) -> Result<(), Status> {
        while let Some(noted) = renewal::noted(&self.store.snapshot(), node, shown, given) {
            match self.store.propose(noted).await {
                // Someone changed the node at the same moment: look again.
                Err(ProposeError::Refused(Refusal::Stale { .. })) => {}
                done => return done.map(drop).map_err(of_propose),
            }
        }
        Ok(())
    }

    /// The node for a newcomer.
    fn newcomer(&self, request: &JoinRequest, role: Role, caller: &Caller) -> Result<Node, Status> {
        let availability = availability_or_active("availability", request.availability)
            .map_err(|error| Status::invalid_argument(error.to_string()))?;
        let description =
            NodeDescription { hostname: request.hostname.clone(), ..NodeDescription::default() };
        check_description(&description).map_err(|error| Status::invalid_argument(error.to_string()))?;
        let now = self.clock.now();
        Ok(Node {
            id: new_id(),
            version: 0,
            spec_version: 0,
            created_at: now,
            updated_at: now,
            spec: NodeSpec {
                labels: Default::default(),
                role,
                availability,
                drain_deadline: None,
                taints: Default::default(),
            },
            description: Some(description),
            status: NodeStatus {
                state: NodeState::Unknown,
                message: "joined but not registered yet".to_owned(),
                addr: caller.addr,
                since: now,
            },
            manager: None,
            drain_until: None,
            replaces: None,
            taint_ages: Default::default(),
            renewable_from: None,
            activated_at: None,
            tunnel: None,
        })
    }
}

#[proto::rpc_service]
impl ca_server::Ca for CaService {
    async fn get_root(&self, _: Request<GetRootRequest>) -> Result<Response<GetRootResponse>, Status> {
        Ok(Response::new(GetRootResponse { root_pem: self.cluster()?.root_ca.cert_pem.clone() }))
    }

    async fn join(&self, request: Request<JoinRequest>) -> Result<Response<JoinResponse>, Status> {
        let (caller, author) = (caller_of(&request)?, author_of(&request)?);
        let request = request.into_inner();
        let addrs: Vec<IpAddr> =
            request.addresses.iter().filter_map(|addr| addr.parse().ok()).chain(caller.addr).collect();
        let store = self.store.by(author);
        loop {
            let cluster = self.cluster()?;
            let Admission { role, mut transaction } = admission(&cluster, &request.token, self.clock.now())?;
            check_peer("this node", request.feature_level)?;
            if let Some(service) = port_access::exposed_by(&self.store.snapshot(), request.feature_level) {
                return Err(Status::failed_precondition(format!(
                    "this node's version would make a private port of service {service} public: upgrade it, and join again"
                )));
            }
            encryption::check_join(&cluster, &request.encryption_error)
                .map_err(|error| Status::failed_precondition(error.to_string()))?;
            node::check_addresses(&self.store.snapshot(), addrs.iter().copied()).map_err(of_node)?;
            let node = self.newcomer(&request, role, &caller)?;
            let id = node.id;
            let certificate_pem =
                self.sign(&self.store.snapshot(), &cluster, &request.csr_pem, id, role).await?;
            transaction.changes.push(Change::PutNode(Box::new(node)));
            match store.propose(transaction).await {
                Ok(_) => {
                    info!(node = %id, %role, hostname = request.hostname, "node joined");
                    return Ok(Response::new(JoinResponse {
                        node_id: id.to_string(),
                        cluster_id: cluster.id.to_string(),
                        role: proto::wire::Role::from(role).into(),
                        certificate_pem,
                    }));
                }
                // Another one has used the token at the same moment, perhaps for the last time.
                Err(ProposeError::Refused(Refusal::Stale { .. })) => {}
                Err(error) => return Err(of_propose(error)),
            }
        }
    }

    async fn renew(&self, request: Request<RenewRequest>) -> Result<Response<CertificateResponse>, Status> {
        let CallerKind::Node { node: id, issued: shown, is_late, .. } = caller_of(&request)?.kind else {
            return Err(Status::unauthenticated("this call is for nodes only"));
        };
        let request = request.into_inner();
        let cluster = self.cluster()?;
        let state = self.store.current().await.map_err(of_propose)?;
        let node = state
            .node(id)
            .ok_or_else(|| Status::permission_denied("this node was removed from the cluster"))?;
        if is_late {
            // Here and not where it came in: a manager that lags behind, or has just started, has not heard of its later ones.
            renewal::check(&state, id, shown)
                .map_err(|outdated| Status::permission_denied(outdated.to_string()))?;
        }
        // What people decided counts, not what the old certificate says.
        let role = node.spec.role;
        let certificate_pem = self.sign(&state, &cluster, &request.csr_pem, id, role).await?;
        let given = NodeIdentity::of_pem(&certificate_pem);
        let given = given.map_err(|error| Status::internal(error.to_string()))?.issued;
        self.note_renewal(id, shown, timestamp(given)).await?;
        info!(node = %id, %role, "certificate renewed");
        Ok(Response::new(CertificateResponse { role: proto::wire::Role::from(role).into(), certificate_pem }))
    }
}

/// What a token is good for.
fn admission(cluster: &Cluster, text: &str, now: Timestamp) -> Result<Admission, Status> {
    let token: JoinToken =
        text.parse().map_err(|error: pki::token::TokenError| Status::invalid_argument(error.to_string()))?;
    if !token.is_for_root(&cluster.root_ca.cert_pem) {
        return Err(Status::permission_denied(
            "the join token belongs to another cluster, or predates a root CA rotation: run `shoal swarm \
             join-token` on a manager of this cluster",
        ));
    }
    admit(cluster, token.secret(), now).map_err(|refused| Status::permission_denied(refused.to_string()))
}

/// The time of issue that a new certificate bears. A manager's is later than what makes those before void, whatever this machine's
/// clock says.
pub fn time_of_issue(state: &State, node: NodeId, role: Role) -> SystemTime {
    let valid_from = (role == Role::Manager).then(|| fence::issued_from(state, node)).flatten();
    SystemTime::now().max(valid_from.map_or(UNIX_EPOCH, system_time))
}

#[cfg(test)]
mod tests {
    use super::*;
    use manager_core::testing;
    use proto::model::{JoinTokens, RootCa};

    const WORKER: &str = "wwwwwwwwwwwwwwwwwwwwwwwww";
    const MANAGER: &str = "mmmmmmmmmmmmmmmmmmmmmmmmm";

    fn cluster() -> Cluster {
        Cluster {
            root_ca: RootCa { cert_pem: "root".into(), key_pem: String::new() },
            join_tokens: JoinTokens { worker: WORKER.into(), manager: MANAGER.into() },
            ..testing::cluster()
        }
    }

    fn role(root: &str, secret: &str) -> Result<Role, tonic::Code> {
        let token = JoinToken::new(root, secret).to_string();
        admission(&cluster(), &token, Timestamp(0))
            .map(|admission| admission.role)
            .map_err(|status| status.code())
    }

    #[test]
    fn each_token_lets_in_as_what_it_is_for() {
        assert_eq!(role("root", WORKER), Ok(Role::Worker));
        assert_eq!(role("root", MANAGER), Ok(Role::Manager));
    }

    #[test]
    fn a_rotated_token_and_one_of_another_cluster_let_nobody_in() {
        assert_eq!(role("root", "ooooooooooooooooooooooooo"), Err(tonic::Code::PermissionDenied));
        assert_eq!(role("other root", WORKER), Err(tonic::Code::PermissionDenied));
        let nonsense = admission(&cluster(), "nonsense", Timestamp(0)).unwrap_err();
        assert_eq!(nonsense.code(), tonic::Code::InvalidArgument);
    }
}
