//! Making a cluster of which this node is the first manager.

use super::{Node, NodeError, finish, listen};
use crate::identity::{
    Membership,
    address::{self, Addresses},
    address_change::Given,
    enrol::EnrolError,
};
use manager::{
    Manager,
    consensus::raft::raft_id_of,
    new_join_tokens,
    recovery::{autolock::UnlockKey, backup::BackupKey},
};
use pki::{Authority, Credentials, Issue, JoinToken, Material, imported_root::settle_roots, signer};
use proto::{
    convert::availability_or_active,
    model::{
        Availability, Backups, Cluster, ClusterSpec, JoinTokens, Lock, ManagerStatus, Node as NodeObject,
        NodeDescription, NodeSpec, NodeState, NodeStatus, Problems, Role, RootCa, cluster::FEATURE_LEVEL,
    },
    wire::InitRequest,
};
use std::time::SystemTime;
use tracing::info;
use worker::{own_network, surrounded};

/// What init answers.
pub struct Initialized {
    /// The membership made.
    pub membership: Membership,
    /// The token for workers.
    pub worker_token: JoinToken,
    /// The token for managers.
    pub manager_token: JoinToken,
}

impl Node {
    /// Makes a new cluster with this node as its first manager.
    pub async fn init(&self, request: InitRequest) -> Result<Initialized, NodeError> {
        if request.force_new_cluster {
            return self.refound(request).await;
        }
        let _turn = self.turn.lock().await;
        self.check_outside()?;
        let mut problems = Problems::default();
        let mut spec = match request.spec.map(ClusterSpec::try_from) {
            Some(Ok(spec)) => spec,
            Some(Err(wrong)) => {
                problems = wrong;
                ClusterSpec::default()
            }
            None => ClusterSpec::default(),
        };
        if let Err(wrong) = settle_roots(&mut spec.external_cas, None) {
            problems.0.extend(wrong.0);
        }
        let advertise = self.config.advertised(&request.advertise_addr);
        let given = [request.listen_addr.as_str(), advertise, &request.data_path_addr];
        let addresses = address::read(given, None, &mut problems);
        let availability =
            problems.take("--availability", availability_or_active("availability", request.availability));
        let (addresses, availability) = finish(addresses.zip(availability), problems)?;
        let given = Given::new(given, &self.config.advertise_addr);
        let membership = Membership { node_access: spec.node_access, ..new_membership(addresses, given) };
        let listener = listen(&membership.listen_addr).await?;
        let root_ca = Authority::create(SystemTime::now())?;
        let (cluster, mut node) = first_objects(&membership, spec, root_ca, availability);
        let material = certificate(&membership, &cluster, SystemTime::now()).await?;
        let credentials = Credentials::new(material.clone())?;
        node.description = Some(self.first_description(&membership));

        let tokens = tokens_of(&cluster);
        self.enter(async {
            let manager = self.start_manager(&membership, &credentials, listener).await?;
            if let Err(error) = self.found(&manager, &membership, &material, cluster, node).await {
                manager.stop().await;
                return Err(error);
            }
            self.activate(membership.clone(), credentials, Some(manager)).await
        })
        .await?;
        info!(cluster = %membership.cluster, node = %membership.node, "cluster created");
        Ok(Initialized { membership, worker_token: tokens.0, manager_token: tokens.1 })
    }

    /// What networks that are made before the agent registers have to know of this node.
    pub(super) fn first_description(&self, membership: &Membership) -> NodeDescription {
        let network = own_network(membership.node.to_string(), &self.config.run_dir);
        let description = NodeDescription {
            hostname: self.config.hostname.clone(),
            data_path_addr: membership.data_path_addr,
            ..NodeDescription::default()
        };
        surrounded(description, &network)
    }

    async fn found(
        &self,
        manager: &Manager,
        membership: &Membership,
        material: &Material,
        cluster: Cluster,
        node: NodeObject,
    ) -> Result<(), NodeError> {
        manager.bootstrap(cluster, node).await?;
        self.identity.save(membership, material)?;
        Ok(())
    }
}

/// The membership of a cluster's first node.
pub(super) fn new_membership(addresses: Addresses, given: Given) -> Membership {
    let advertise_addr = addresses.advertise.to_string();
    Membership {
        node: manager::clock::new_id(),
        cluster: manager::clock::new_id(),
        role: Role::Manager,
        incarnation: 0,
        managers: vec![advertise_addr.clone()],
        advertise_addr,
        listen_addr: addresses.listen.to_string(),
        data_path_addr: addresses.data_path,
        following: Default::default(),
        given: Some(given),
        former: Vec::new(),
        node_access: false,
    }
}

/// The certificate of a manager that has none which is valid and no other manager to ask, with the roots that it trusts.
pub(super) async fn certificate(
    membership: &Membership,
    cluster: &Cluster,
    now: SystemTime,
) -> Result<Material, NodeError> {
    let key = pki::request::new_key().map_err(EnrolError::Key)?;
    let issue = Issue {
        node: membership.node,
        role: Role::Manager,
        cluster: cluster.id,
        life: cluster.spec.cert_expiry,
        now,
    };
    let cert_pem = signer::sign(cluster, &key.csr_pem, issue, None).await?;
    Ok(Material { cert_pem, key_pem: key.key_pem, root_pem: cluster.trusted_roots() })
}

/// The objects a cluster begins with.
fn first_objects(
    membership: &Membership,
    spec: ClusterSpec,
    root_ca: RootCa,
    availability: Availability,
) -> (Cluster, NodeObject) {
    let now = manager::clock::Clock::start().now();
    let lock = if spec.autolock { UnlockKey::new_secret() } else { String::new() };
    let cluster = Cluster {
        id: membership.cluster,
        version: 0,
        created_at: now,
        updated_at: now,
        spec,
        root_ca,
        root_rotation: None,
        join_tokens: new_join_tokens(),
        feature_level: FEATURE_LEVEL,
        last_vni: 0,
        let_go: Default::default(),
        rebalancing_since: None,
        people: Default::default(),
        backups: Backups { key: BackupKey::new_secret(), last_at: None },
        generation: Default::default(),
        lock: Lock { key: lock },
        grants: Default::default(),
        registry_logins: Default::default(),
    };
    (cluster, first_node(membership, availability))
}

/// The object of a cluster's first node.
pub(super) fn first_node(membership: &Membership, availability: Availability) -> NodeObject {
    let now = manager::clock::Clock::start().now();
    NodeObject {
        id: membership.node,
        version: 0,
        spec_version: 0,
        created_at: now,
        updated_at: now,
        spec: NodeSpec {
            labels: Default::default(),
            role: Role::Manager,
            availability,
            drain_deadline: None,
            taints: Default::default(),
        },
        description: None,
        status: NodeStatus { state: NodeState::Unknown, message: String::new(), addr: None, since: now },
        manager: Some(ManagerStatus {
            raft_id: raft_id_of(membership.node, membership.incarnation),
            addr: membership.advertise_addr.clone(),
        }),
        drain_until: None,
        replaces: None,
        taint_ages: Default::default(),
        renewable_from: None,
    }
}

pub(super) fn tokens_of(cluster: &Cluster) -> (JoinToken, JoinToken) {
    let JoinTokens { worker, manager } = &cluster.join_tokens;
    let token = |secret: &str| JoinToken::new(&cluster.root_ca.cert_pem, secret);
    (token(worker), token(manager))
}
