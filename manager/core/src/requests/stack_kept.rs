//! What a service of a stack keeps of what people set by commands, as long as its file does not name it.

use proto::model::{ServiceMode, ServiceSpec, StackService};

/// The spec for a service that is there already: how many tasks it has, what that follows, and whether its schedule is suspended
/// stay as they are. What the file named the last time, as `former` has it, and names no longer ends.
pub(super) fn kept(
    asked: &StackService,
    former: Option<&StackService>,
    present: &ServiceSpec,
) -> ServiceSpec {
    let mut spec = asked.spec.clone();
    let is_reverted =
        former.is_some_and(|it| !it.keep_scale) && spec.autoscale.is_none() && present.autoscale.is_none();
    let former = former.map(|former| &former.spec);
    if asked.keep_scale
        && !is_reverted
        && let (ServiceMode::Replicated { .. }, ServiceMode::Replicated { .. }) = (present.mode, spec.mode)
    {
        spec.mode = present.mode;
        if spec.autoscale.is_none() && former.is_none_or(|former| former.autoscale.is_none()) {
            spec.autoscale.clone_from(&present.autoscale);
        }
    }
    let is_suspended = |spec: &ServiceSpec| spec.schedule.as_ref().is_some_and(|schedule| schedule.suspended);
    if asked.keep_suspended
        && is_suspended(present)
        && !former.is_some_and(is_suspended)
        && let Some(schedule) = &mut spec.schedule
    {
        schedule.suspended = true;
    }
    spec
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::service;
    use proto::model::Autoscale;

    fn asked(spec: &ServiceSpec) -> StackService {
        StackService { spec: spec.clone(), keep_scale: true, keep_suspended: true, depends_on: Vec::new() }
    }

    #[test]
    fn a_job_stays_suspended_unless_its_file_says_or_said_so() {
        let file = service("report").job(1, 1).at("@daily").build();
        let suspended = service("report").job(1, 1).at("@daily").scheduled(|it| it.suspended = true).build();
        let named = StackService { keep_suspended: false, ..asked(&file) };
        assert_eq!(kept(&asked(&file), Some(&asked(&file)), &suspended), suspended);
        assert_eq!(kept(&named, Some(&asked(&file)), &suspended), file);
        assert_eq!(kept(&asked(&file), Some(&asked(&suspended)), &suspended), file);
    }

    #[test]
    fn a_service_goes_on_following_its_load_unless_its_file_says_or_said_so() {
        let bounds = |max| Autoscale { cpu: Some(50), ..Autoscale::between(1, max) };
        let file = service("web").replicas(1).build();
        let scaled = service("web").replicas(3).autoscale(bounds(8)).build();
        assert_eq!(kept(&asked(&file), Some(&asked(&file)), &scaled), scaled);
        let other = service("web").replicas(1).autoscale(bounds(5)).build();
        assert_eq!(kept(&asked(&other), Some(&asked(&file)), &scaled).autoscale, other.autoscale);
        assert_eq!(kept(&asked(&file), Some(&asked(&scaled)), &scaled).autoscale, None);
        let numbered = StackService { keep_scale: false, ..asked(&file) };
        assert_eq!(kept(&numbered, Some(&asked(&file)), &scaled), file);
    }
}
