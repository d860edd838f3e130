//! Keeps the anonymous volumes of a service that is created or updated on its own. A stack's client names them itself.

use super::ControlService;
use proto::{
    kept_volumes::{Inputs, keeps_volumes, kept, named},
    model::{RegistryLogin, ServiceSpec},
    wire,
};

impl ControlService {
    /// Returns a requested spec with names for its anonymous volumes. Unless `may_add`, it only keeps those of `present`, which
    /// replaces no task. An image that cannot be read adds none, and marks the service.
    pub(super) async fn with_kept_volumes(
        &self,
        spec: &wire::ServiceSpec,
        present: Option<&ServiceSpec>,
        login: Option<RegistryLogin>,
        may_add: bool,
    ) -> wire::ServiceSpec {
        let Some(container) = spec.task.as_ref().and_then(|task| task.container.as_ref()) else {
            return spec.clone();
        };
        let may_add = may_add && keeps_volumes(spec);
        let declared = match may_add {
            true => self.registries.declared_volumes(&container.image, login.clone()).await,
            false => Some(Vec::new()),
        };
        let deployed = present.map(wire::ServiceSpec::from);
        let inputs = Inputs {
            deployed: deployed.as_ref(),
            may_add,
            declared: declared.as_deref().unwrap_or_default(),
            is_unreadable: declared.is_none(),
            ..Default::default()
        };
        let draft = named(spec, &inputs);
        if kept(&draft).all(|new| deployed.iter().flat_map(kept).any(|old| old.source == new.source)) {
            return draft;
        }
        let before = match present {
            Some(present) => self.registries.declared_volumes(&present.task.container.image, login).await,
            None => None,
        };
        let existing = Vec::from_iter(self.store.latest().volumes().map(|copy| copy.name.clone()));
        named(spec, &Inputs { declared_before: before.as_deref(), existing: &existing, ..inputs })
    }
}
