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
use manager_core::{encryption, state::State};
use pki::{Authority, Credentials, Issue, JoinToken, Material, imported_root::settle_roots, signer};
use proto::{
    convert::availability_or_active,
    error_chain::full_chain,
    feature_level::FEATURE_LEVEL,
    model::{
        Availability, Backups, Cluster, ClusterSpec, EdgeSpec, JoinTokens, Lock, ManagerStatus,
        Node as NodeObject, NodeDescription, NodeSpec, NodeState, NodeStatus, Problems, Role, RootCa,
        RouteTls,
    },
    wire::{ClusterSpec as ClusterSpecMessage, InitRequest},
};
use std::time::{Duration, SystemTime};
use tracing::{info, warn};
use worker::{check_encryption, own_network, surrounded};

const TUNNEL_REPORT_TIMEOUT: Duration = Duration::from_secs(5);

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
        let _guard = self.membership_lock.lock().await;
        self.check_outside()?;
        let mut problems = Problems::default();
        let mut spec = ClusterSpec::try_from(with_default_pools(request.spec.unwrap_or_default()))
            .unwrap_or_else(|wrong| {
                problems = wrong;
                ClusterSpec::default()
            });
        if let Err(wrong) = settle_roots(&mut spec.external_cas, None) {
            problems.0.extend(wrong.0);
        }
        check_edge(&spec.edge, &mut problems);
        let advertise = self.config.advertised(&request.advertise_addr);
        let given = [request.listen_addr.as_str(), advertise, &request.data_path_addr];
        let addresses = address::read(given, None, &mut problems);
        let availability =
            problems.take("--availability", availability_or_active("availability", request.availability));
        let (addresses, availability) = finish(addresses.zip(availability), problems)?;
        let data_path_addr = addresses.data_path.unwrap_or(addresses.advertise.ip());
        spec.data_path.encrypted |= !request.no_default_encryption;
        spec.data_path.is_encryption_declined = !spec.data_path.encrypted;
        if spec.data_path.encrypted {
            check_encryption(Some(data_path_addr)).await.map_err(|error| {
                Problems::one(
                    "--encrypt",
                    format!("{}; for traffic in clear, pass --encrypt=false", full_chain(&error)),
                )
            })?;
        }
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
        if let Some(mut states) = self.manager().map(|manager| manager.store().watch()) {
            // The tunnel's first report changes the cluster's version, which would fail a Docker client's next `swarm update`.
            let has_reported = |state: &State| {
                state.cluster().and_then(|it| it.encryption).is_none_or(|it| it.mtu.is_some())
            };
            let reported = tokio::time::timeout(TUNNEL_REPORT_TIMEOUT, async {
                states.wait_for(has_reported).await.is_ok()
            });
            if reported.await != Ok(true) {
                // The cluster exists and works. A tunnel that stays down is a problem in `status`.
                warn!("the tunnel has not reported yet");
            }
        }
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
        let mut description = surrounded(description, &network);
        // The agent may not have applied it yet.
        description.container_subnets.extend(self.config.bridge_subnet.map(|subnet| subnet.net()));
        description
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

/// Checks the settings for routes against a cluster that has no secrets yet.
fn check_edge(edge: &EdgeSpec, problems: &mut Problems) {
    const NO_SECRETS: &str =
        "a new cluster has no secrets: create the secret after init, then set this with `shoal swarm update`";
    if edge.acme.external_account.is_some() {
        problems.add("--acme-eab-secret", NO_SECRETS);
    }
    for (server, site) in edge.builtin_sites() {
        if matches!(site.tls, RouteTls::Secret { .. }) {
            problems.add(server.tls_option(), NO_SECRETS);
        }
    }
    let by_dns = edge.builtin_sites().map(|(server, site)| (server.tls_option(), site.tls == RouteTls::Dns));
    let own = [
        ("--acme-wildcard", !edge.dns.acme_wildcards.is_empty()),
        ("--edge-dns", edge.dns.edge_name.is_some()),
    ];
    for (option, _) in by_dns.chain(own).filter(|(_, needs_zone)| *needs_zone) {
        problems.add(option, "a new cluster has no DNS zone: run `shoal dns zone add` after init, then set this with `shoal swarm update`");
    }
    if let Some(pem) = &edge.acme.ca_pem {
        problems.take("--acme-ca", acme::check_ca_pem(pem));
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
        encryption: encryption::at_init(&spec.data_path, now),
        spec,
        root_ca,
        root_rotation: None,
        join_tokens: new_join_tokens(),
        feature_level: FEATURE_LEVEL,
        last_vni: 0,
        let_go: Default::default(),
        rebalancing_since: None,
        reboots: None,
        people: Default::default(),
        backups: Backups { key: BackupKey::new_secret(), last_at: None },
        generation: Default::default(),
        lock: Lock { key: lock },
        grants: Default::default(),
        registry_logins: Default::default(),
        dns: Default::default(),
        basic_labels_until: None,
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
        activated_at: None,
        tunnel: None,
    }
}

pub(super) fn tokens_of(cluster: &Cluster) -> (JoinToken, JoinToken) {
    let JoinTokens { worker, manager } = &cluster.join_tokens;
    let token = |secret: &str| JoinToken::new(&cluster.root_ca.cert_pem, secret);
    (token(worker), token(manager))
}

/// Chooses address pools that the default networks of clouds, routers, Docker, Podman and Kubernetes leave free.
fn with_default_pools(mut spec: ClusterSpecMessage) -> ClusterSpecMessage {
    if !spec.default_addr_pools.iter().any(|pool| pool.contains('.')) {
        spec.default_addr_pools.extend(["10.80.0.0/13", "10.72.0.0/13"].map(String::from));
        // The ingress network has an address for each task of each service with a port or a route.
        spec.default_addr_pool_mask_length.get_or_insert(22);
    }
    spec
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::identity::tests::membership;
    use proto::model::{DataPathSpec, EncryptionStage, ExternalAccount};

    #[test]
    fn an_encrypted_cluster_starts_with_wireguard_on_its_data_path_port() {
        let data_path = DataPathSpec { port: 7789, encrypted: true, ..DataPathSpec::default() };
        let spec = ClusterSpec { data_path, ..ClusterSpec::default() };
        let root_ca = Authority::create(SystemTime::now()).unwrap();
        let (cluster, _) = first_objects(&membership(), spec, root_ca, Availability::Active);
        assert_eq!(cluster.encryption.map(|it| (it.stage, it.port)), Some((EncryptionStage::On, 7789)));
    }

    #[test]
    fn a_new_cluster_cannot_refer_to_a_secret_or_trust_an_invalid_ca() {
        let (mut edge, mut problems) = (EdgeSpec::default(), Problems::default());
        edge.acme.external_account =
            Some(ExternalAccount { id: "id".to_owned(), secret: "eab".parse().unwrap() });
        edge.acme.ca_pem = Some("not PEM".to_owned());
        check_edge(&edge, &mut problems);
        let text = problems.to_string();
        assert!(text.contains("--acme-eab-secret") && text.contains("--acme-ca"), "{text}");
    }
}
