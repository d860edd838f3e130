//! The one place where certificates of a cluster are signed: with its root key, or by those who have it instead.

use crate::{
    Authority,
    authority::AuthorityError,
    external::{self, ExternalError},
    issue::Wanted,
    material::Material,
};
use proto::model::{Cluster, ExternalCa};

/// Says why nobody has signed a certificate.
#[derive(Debug, thiserror::Error)]
pub enum SignError {
    /// The managers could not.
    #[error(transparent)]
    Own(#[from] AuthorityError),
    /// No external authority did.
    #[error(transparent)]
    External(#[from] ExternalError),
    /// There is nobody.
    #[error(
        "cannot sign certificates: the managers do not have the root CA key, and no external CA is \
         configured for it; add one with `shoal swarm update --external-ca protocol=cfssl,url=URL`"
    )]
    Nobody,
}

/// Signs a certificate for the key in a request. Nothing else of the request is believed: what the certificate says comes from
/// `wanted`. What has to be shown with it follows it. `shown` is the certificate of this manager, by which external authorities
/// know it.
pub async fn sign(
    cluster: &Cluster,
    csr_pem: &str,
    wanted: impl Into<Wanted>,
    shown: Option<&Material>,
) -> Result<String, SignError> {
    let root = cluster.signing_root();
    let cas: Vec<&ExternalCa> = cluster.spec.external_cas_of(root).collect();
    if cas.is_empty() {
        return match root.key_pem.is_empty() {
            true => Err(SignError::Nobody),
            false => Ok(Authority::of_cluster(cluster)?.sign(csr_pem, wanted)?),
        };
    }
    let signed = external::sign(&cas, csr_pem, &wanted.into(), shown).await?;
    let cross_pem = cluster.root_rotation.as_ref().map_or("", |rotation| &rotation.cross_pem);
    Ok(signed + cross_pem)
}
