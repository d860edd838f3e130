//! Pending root certificate of a CA rotation: generated here or supplied by an operator, cross-signed by the
//! current root, and tested before it is sent to any node.

use crate::{
    clock::new_secret,
    rpc::status::{of_problems, of_sign, of_signers},
};
use manager_core::cluster::signers;
use pki::{
    Authority, Credentials, Issue,
    authority::AuthorityError,
    external,
    imported_root::{have_same_key, read_root},
    key_id, request, signer,
};
use proto::{
    model::{Cluster, ExternalCa, JoinTokens, Problems, Role, RootCa, RootRotation, Timestamp},
    wire::RotateRootRequest,
};
use std::time::SystemTime;
use tonic::Status;

/// The root that a request brings along, if it does.
pub(crate) fn brought(request: &RotateRootRequest) -> Result<Option<RootCa>, Problems> {
    match (request.ca_cert_pem.is_empty(), request.ca_key_pem.is_empty()) {
        (true, true) => Ok(None),
        (true, false) => Err(Problems::one("--ca-cert", "is required with --ca-key")),
        (false, _) => read_root(&request.ca_cert_pem, &request.ca_key_pem, SystemTime::now()).map(Some),
    }
}

/// The cluster as it goes on with a root that it has and that was brought again; `None` if it has no such root. The managers' key
/// is given up only once somebody else has signed: it might be the only one that anybody can use.
pub(crate) async fn kept(
    cluster: &Cluster,
    brought: &RootCa,
    own: &Credentials,
) -> Result<Option<Cluster>, Status> {
    let kept = signers::keep_root(cluster, brought).map_err(of_signers)?;
    if let Some(kept) = &kept
        && kept.signing_root().key_pem.is_empty()
    {
        try_out(kept, own).await?;
    }
    Ok(kept)
}

/// A rotation to a root that was brought, or is made for it.
pub(crate) async fn rotation(
    cluster: &Cluster,
    brought: Option<&RootCa>,
    own: &Credentials,
    [began_at, deadline]: [Timestamp; 2],
) -> Result<RootRotation, Status> {
    let internal = |error: AuthorityError| Status::internal(error.to_string());
    let root_ca = match brought {
        Some(root) => root.clone(),
        None => Authority::create(SystemTime::now()).map_err(internal)?,
    };
    if let Some(why) = refusal(cluster, &root_ca) {
        return Err(of_problems(why));
    }
    let cross_pem = vouched_for(cluster, &root_ca, own).await?;
    let join_tokens = JoinTokens { worker: new_secret(), manager: new_secret() };
    let key_id = key_id(&root_ca.cert_pem);
    let rotation = RootRotation { root_ca, key_id, cross_pem, join_tokens, began_at, deadline };
    try_out(&Cluster { root_rotation: Some(rotation.clone()), ..cluster.clone() }, own).await?;
    Ok(rotation)
}

/// Why a root can't take the place of the cluster's, although it is good as such.
fn refusal(cluster: &Cluster, root: &RootCa) -> Option<Problems> {
    if have_same_key(&root.cert_pem, &cluster.root_ca.cert_pem) {
        return Some(Problems::one(
            "--ca-cert",
            "has the same key as the current root certificate: create it with a new key",
        ));
    }
    (!cluster.spec.can_sign_for(root)).then(|| {
        Problems::one(
            "--ca-key",
            "is required because no external CA signs for this certificate: provide the key, or add a CA \
             with --external-ca protocol=cfssl,url=URL",
        )
    })
}

/// The present root's word for the key of the incoming one.
async fn vouched_for(cluster: &Cluster, incoming: &RootCa, own: &Credentials) -> Result<String, Status> {
    let present = &cluster.root_ca;
    if !present.key_pem.is_empty() {
        let vouched =
            Authority::load(present).and_then(|root| root.vouch_for(&incoming.cert_pem, SystemTime::now()));
        return vouched.map_err(|error| Status::internal(error.to_string()));
    }
    if incoming.key_pem.is_empty() {
        return Err(Status::failed_precondition(
            "cross-signing requires the key of the current or the new root certificate, and the managers \
             have neither: rotate to a cluster-generated root first (shoal swarm ca --rotate), or specify \
             --ca-key",
        ));
    }
    let cas: Vec<&ExternalCa> = cluster.spec.external_cas_of(present).collect();
    external::vouch_for(&cas, incoming, Some(&own.material())).await.map_err(|error| of_sign(error.into()))
}

/// Has a certificate signed as nodes will ask for it. It is thrown away.
pub(crate) async fn try_out(cluster: &Cluster, own: &Credentials) -> Result<(), Status> {
    let key = request::new_key().map_err(|error| Status::internal(error.to_string()))?;
    let issue = Issue {
        node: own.identity().node,
        role: Role::Manager,
        cluster: cluster.id,
        life: cluster.spec.cert_expiry,
        now: SystemTime::now(),
    };
    signer::sign(cluster, &key.csr_pem, issue, Some(&own.material())).await.map_err(of_sign)?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use manager_core::testing;
    use pki::Material;
    use proto::model::{ClusterSpec, NodeId};
    use std::time::Duration;

    /// A manager's certificate by a root.
    fn credentials(root: &RootCa) -> Credentials {
        let key = request::new_key().unwrap();
        let issue = Issue {
            node: NodeId::from_bits(1),
            role: Role::Manager,
            cluster: testing::cluster().id,
            life: Duration::from_secs(3600),
            now: SystemTime::now(),
        };
        let cert_pem = Authority::load(root).unwrap().sign(&key.csr_pem, issue).unwrap();
        Credentials::new(Material { cert_pem, key_pem: key.key_pem, root_pem: root.cert_pem.clone() })
            .unwrap()
    }

    #[tokio::test]
    async fn the_managers_keep_their_key_while_the_external_authority_for_its_root_does_not_sign() {
        let root_ca = Authority::create(SystemTime::now()).unwrap();
        let own = credentials(&root_ca);
        // Nobody listens there.
        let away = ExternalCa { url: "https://127.0.0.1:1/sign".into(), root_pem: root_ca.cert_pem.clone() };
        let spec = ClusterSpec { external_cas: vec![away], ..ClusterSpec::default() };
        let cluster = Cluster { root_ca: root_ca.clone(), spec, ..testing::cluster() };
        let keyless = RootCa { key_pem: String::new(), ..root_ca.clone() };
        let refused = kept(&cluster, &keyless, &own).await.unwrap_err();
        assert!(refused.message().contains("is unreachable"), "{refused}");
        // The way out while it is away.
        let cluster = Cluster { root_ca: keyless, ..cluster };
        assert_eq!(kept(&cluster, &root_ca, &own).await.unwrap().unwrap().root_ca, root_ca);
    }
}
