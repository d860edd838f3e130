//! The daemon's defaults for options that a container does not set.

use proto::model::{ContainerSpec, Ulimit, confinement::IpcNamespace};

/// `default-ulimits` and `default-shm-size`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ContainerDefaults {
    /// Resource limits. Of several with one name, the last applies.
    pub ulimits: Vec<Ulimit>,
    /// The size of a private `/dev/shm`.
    pub shm_bytes: Option<u64>,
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
        if confinement.ipc == IpcNamespace::Private {
            confinement.shm_bytes = confinement.shm_bytes.or(self.shm_bytes);
        }
    }
}
