//! The daemon's defaults for options that a container does not set.

use proto::model::{
    ContainerSpec, Ulimit,
    confinement::{CgroupNamespace, IpcNamespace},
};

/// The settings, named as in Docker's `daemon.json`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ContainerDefaults {
    /// Resource limits. Of several with one name, the last applies.
    pub ulimits: Vec<Ulimit>,
    /// The size of a private `/dev/shm`.
    pub shm_bytes: Option<u64>,
    /// The cgroup namespace.
    pub cgroup_namespace: Option<CgroupNamespace>,
    /// The parent cgroup.
    pub cgroup_parent: Option<String>,
    /// Whether processes cannot gain privileges.
    pub no_new_privileges: bool,
    /// Whether standalone containers get an init process. A service could not opt out, so [`Self::apply`] skips it.
    pub init: bool,
}

impl ContainerDefaults {
    /// Fills in the options that a container lacks.
    pub fn apply(&self, container: &mut ContainerSpec) {
        for limit in self.ulimits.iter().rev() {
            if container.ulimits.iter().all(|own| own.name() != limit.name()) {
                container.ulimits.push(limit.clone());
            }
        }
        let confinement = &mut container.confinement;
        confinement.cgroup_namespace = confinement.cgroup_namespace.or(self.cgroup_namespace);
        confinement.cgroup_parent = confinement.cgroup_parent.take().or_else(|| self.cgroup_parent.clone());
        confinement.security.no_new_privileges |= self.no_new_privileges;
        if confinement.ipc == IpcNamespace::Private {
            confinement.shm_bytes = confinement.shm_bytes.or(self.shm_bytes);
        }
    }
}
