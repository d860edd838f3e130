//! Certificate authorities outside of the cluster, which sign its nodes' certificates.

use super::{Cluster, ClusterSpec, RootCa};
use serde::{Deserialize, Serialize};

/// The most that there may be: they are asked one after the other, and a node that joins waits for it.
pub const EXTERNAL_CAS_MAX: usize = 4;

/// An authority that signs certificates when it is asked, by cfssl's protocol.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExternalCa {
    /// Where it is asked: `https://HOST[:PORT]/PATH`.
    pub url: String,
    /// The root certificate that it signs for (PEM). It signs nothing while the cluster has another one.
    pub root_pem: String,
}

impl Cluster {
    /// The root that signs new certificates: the incoming one while the root is rotated.
    pub fn signing_root(&self) -> &RootCa {
        self.root_rotation.as_ref().map_or(&self.root_ca, |rotation| &rotation.root_ca)
    }
}

impl ClusterSpec {
    /// Those that sign for a root certificate. Where there are any, the managers don't sign by themselves.
    pub fn external_cas_of<'a>(&'a self, root: &'a RootCa) -> impl Iterator<Item = &'a ExternalCa> {
        self.external_cas.iter().filter(|ca| ca.root_pem == root.cert_pem)
    }

    /// Whether somebody can sign for a root certificate: the managers, who have its key, or others.
    pub fn can_sign_for(&self, root: &RootCa) -> bool {
        !root.key_pem.is_empty() || self.external_cas_of(root).next().is_some()
    }
}
