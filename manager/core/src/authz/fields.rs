//! The fields that a denial is about, so that a client can find them in its Compose files.

use super::{Denied, uses::reaching_mount};
use crate::{
    queries::ownership::{filled, named_volume},
    state::{ObjectId, State},
};
use proto::{
    model::{
        Problem, Problems, ServiceSpec,
        field_path::{Field, MOUNT},
        mount_passwords::without_passwords,
    },
    wire::ErrorObject,
};

const NEEDS_ADMIN: &str = "grants host access, and only an admin may set it: remove it, or ask an admin";

impl Denied {
    /// Returns a problem for each denied field of a service; `None` if the denial is not about such fields.
    pub fn problems(&self) -> Option<Problems> {
        match self {
            Self::IntoNodes { problems, .. } => problems.clone(),
            Self::SharedNode(problems) => Some(problems.clone()),
            Self::Volume { mount: Some((service, index)), .. } => {
                Some(Problems::one(MOUNT.at(*index), self).within(&ErrorObject::new("service", service)))
            }
            _ => None,
        }
    }
}

/// Returns a problem for each of a service's denied `options`.
pub(super) fn of_host_access(state: &State, object: ObjectId, options: &[&str]) -> Option<Problems> {
    let ObjectId::Service(id) = object else { return None };
    let spec = &state.service(id)?.spec;
    let problems = Problems(options.iter().map(|option| of_option(spec, option)).collect());
    Some(problems.within(&ErrorObject::new("service", &spec.name)))
}

fn of_option(spec: &ServiceSpec, option: &str) -> Problem {
    let mounts = &spec.task.container.mounts;
    let index =
        mounts.iter().position(|mount| reaching_mount(mount).is_some_and(|it| filled(&it, spec) == option));
    if let Some(index) = index {
        return Problem::new(MOUNT.at(index), format!("the mount at {} {NEEDS_ADMIN}", mounts[index].target));
    }
    let path = Field::of_flag(option).map(Field::path).unwrap_or_default();
    Problem { path, ..Problem::new("", format!("{}: this {NEEDS_ADMIN}", without_passwords(option))) }
}

/// Returns the index of the first mount of a named volume.
pub(super) fn mount_of(spec: &ServiceSpec, volume: &str) -> Option<usize> {
    spec.task
        .container
        .mounts
        .iter()
        .position(|mount| named_volume(mount).is_some_and(|(name, _)| name == volume))
}
