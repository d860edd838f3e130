//! Certificate signers: the managers with the root CA's key, or external CAs in their place. The cluster must
//! always have a signer.

use proto::model::{Cluster, ClusterSpec, RootCa};

/// Says why certificates can't be signed as asked.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SignersError {
    /// There would be nobody.
    #[error(
        "no CA would be left to sign certificates: configure an external CA for the root certificate \
         (--external-ca protocol=cfssl,url=URL,cacert=FILE), or give the managers its key first: shoal \
         swarm ca --rotate --ca-cert FILE --ca-key FILE"
    )]
    Nobody,
}

/// Whether somebody can sign in a cluster with these settings.
pub fn check(cluster: &Cluster, spec: &ClusterSpec) -> Result<(), SignersError> {
    if spec.can_sign_for(cluster.signing_root()) { Ok(()) } else { Err(SignersError::Nobody) }
}

/// The cluster as it goes on with a root that it has, while the managers get this key for it or give theirs up. A rotation to
/// another one ends: all nodes still trust the outgoing root, and what the other has signed is shown with its word for it. `None`
/// if the certificate is of none of the cluster's roots.
pub fn keep_root(cluster: &Cluster, root: &RootCa) -> Result<Option<Cluster>, SignersError> {
    let mut changed = cluster.clone();
    match &mut changed.root_rotation {
        Some(rotation) if rotation.root_ca.cert_pem == root.cert_pem => rotation.root_ca = root.clone(),
        _ if changed.root_ca.cert_pem == root.cert_pem => {
            (changed.root_ca, changed.root_rotation) = (root.clone(), None);
        }
        _ => return Ok(None),
    }
    check(&changed, &cluster.spec)?;
    Ok(Some(changed))
}

/// Whether a rotation ends by going on with the root there was. That one's word for the other one's key stays good.
pub fn calls_rotation_off(cluster: &Cluster, kept: &Cluster) -> bool {
    cluster.root_rotation.is_some() && kept.root_rotation.is_none()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::cluster;
    use proto::model::{ExternalCa, JoinTokens, RootRotation, Timestamp};

    fn root(cert: &str, key: &str) -> RootCa {
        RootCa { cert_pem: cert.into(), key_pem: key.into() }
    }

    fn signing_for(root: &str) -> ClusterSpec {
        let ca = ExternalCa { url: "https://ca".into(), root_pem: root.into() };
        ClusterSpec { external_cas: vec![ca], ..ClusterSpec::default() }
    }

    #[test]
    fn the_managers_give_their_key_up_only_while_others_sign_for_its_root() {
        let with = |root_ca, spec| Cluster { root_ca, spec, ..cluster() };
        let present = with(root("root", "key"), ClusterSpec::default());
        assert_eq!(keep_root(&present, &root("other", "key")), Ok(None));
        assert_eq!(keep_root(&present, &root("root", "")), Err(SignersError::Nobody));
        let present = with(root("root", "key"), signing_for("other"));
        assert_eq!(keep_root(&present, &root("root", "")), Err(SignersError::Nobody));
        let present = with(root("root", "key"), signing_for("root"));
        let keyless = keep_root(&present, &root("root", "")).unwrap().unwrap();
        assert_eq!((keyless.root_ca.key_pem.as_str(), check(&keyless, &keyless.spec)), ("", Ok(())));
        assert_eq!(check(&keyless, &ClusterSpec::default()), Err(SignersError::Nobody));
        let taken_back = keep_root(&keyless, &root("root", "key")).unwrap().unwrap();
        assert_eq!(check(&taken_back, &ClusterSpec::default()), Ok(()));
    }

    #[test]
    fn going_on_with_the_present_root_calls_a_rotation_off_and_with_the_incoming_one_does_not() {
        let [present, incoming] = ["present", "incoming"].map(|cert| root(cert, "key"));
        let rotation = RootRotation {
            root_ca: incoming.clone(),
            key_id: "incoming".into(),
            cross_pem: "cross".into(),
            join_tokens: JoinTokens { worker: String::new(), manager: String::new() },
            began_at: Timestamp(0),
            deadline: Timestamp(1),
        };
        let idle = Cluster { root_ca: present.clone(), ..cluster() };
        let rotating = Cluster { root_rotation: Some(rotation), ..idle.clone() };
        let is_called_off = |cluster: &Cluster, root: &RootCa| {
            calls_rotation_off(cluster, &keep_root(cluster, root).unwrap().unwrap())
        };
        assert!(is_called_off(&rotating, &present));
        assert!(!is_called_off(&rotating, &incoming));
        assert!(!is_called_off(&idle, &present));
    }
}
