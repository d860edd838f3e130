//! What the cluster lets services ask for: what confines their containers less as far as its settings allow that, and what
//! is new once all managers know of it.

use super::service::ServiceError;
use crate::{placement::limits_swap_or_disks, state::State};
use proto::model::{
    MountKind, Permission, Priority, Service, ServiceSpec, TaskSpec,
    cluster::{
        IMAGE_UPDATES_LEVEL, IO_LIMITS_LEVEL, LOG_DRIVERS_LEVEL, PLACEMENT_RULES_LEVEL, PRIORITIES_LEVEL,
        REBALANCING_LEVEL, RUNTIMES_LEVEL, STDIN_LEVEL, VOLUME_PLUGINS_LEVEL,
    },
    constraint::NodeKey,
    log::{LogConfig, LogDriver},
    permission::words,
};
use std::collections::BTreeSet;

/// Refuses a spec that asks for what the cluster does not let it have. What a service has already is not asked for
/// again by a change that leaves its tasks as they are, such as that of its scale.
pub(super) fn check(
    state: &State,
    present: Option<&Service>,
    spec: &ServiceSpec,
) -> Result<(), ServiceError> {
    let is_older = |level| state.cluster().is_some_and(|cluster| cluster.feature_level < level);
    if is_older(IMAGE_UPDATES_LEVEL) && spec.image_updates.is_some() {
        return Err(ServiceError::ImageUpdatesTooNew);
    }
    if is_older(PRIORITIES_LEVEL) && spec.priority != Priority::default() {
        return Err(ServiceError::PrioritiesTooNew);
    }
    if is_older(REBALANCING_LEVEL) && spec.stays {
        return Err(ServiceError::RebalancingTooNew);
    }
    if present.is_some_and(|service| service.spec.task.runs_as(&spec.task)) {
        return Ok(());
    }
    // A manager that does not know the word would make tasks without it, which run less confined than was asked for.
    if is_older(RUNTIMES_LEVEL) && spec.task.container.confinement.runtime.is_some() {
        return Err(ServiceError::RuntimeTooNew);
    }
    if is_older(IO_LIMITS_LEVEL) && limits_swap_or_disks(&spec.task) {
        return Err(ServiceError::IoLimitsTooNew);
    }
    if is_older(VOLUME_PLUGINS_LEVEL) && has_plugins_volume(&spec.task) {
        return Err(ServiceError::VolumePluginsTooNew);
    }
    if is_older(PLACEMENT_RULES_LEVEL)
        && (!spec.task.rules.is_empty() || is_spread_without_labels(&spec.task))
    {
        return Err(ServiceError::PlacementRulesTooNew);
    }
    if is_older(STDIN_LEVEL) && spec.task.container.stdin_open {
        return Err(ServiceError::StdinTooNew);
    }
    if !knows_log_drivers(state) && !was_always_known(&spec.task.log) {
        return Err(ServiceError::LogDriverTooNew(spec.task.log.driver));
    }
    Ok(check_allowed(state, spec.task.container.confinement.needs())?)
}

fn is_spread_without_labels(task: &TaskSpec) -> bool {
    let is_label = |key: &NodeKey| matches!(key, NodeKey::Label(_) | NodeKey::EngineLabel(_));
    task.preferences.iter().any(|preference| !is_label(&preference.spread))
}

fn has_plugins_volume(task: &TaskSpec) -> bool {
    task.container.mounts.iter().any(|mount| match &mount.kind {
        MountKind::Volume { options, .. } => options.plugin.is_some(),
        MountKind::Bind { .. } | MountKind::Tmpfs { .. } => false,
    })
}

/// Leaves out what some managers would not write down: the state must be the same with all of them.
pub(super) fn known_to_all(state: &State, mut spec: ServiceSpec) -> ServiceSpec {
    if !knows_log_drivers(state) {
        spec.task.log.forget_choices();
    }
    if state.cluster().is_some_and(|cluster| cluster.feature_level < VOLUME_PLUGINS_LEVEL) {
        spec.task.container.volumes_mut().for_each(|volume| volume.is_local = false);
    }
    spec
}

fn knows_log_drivers(state: &State) -> bool {
    state.cluster().is_none_or(|cluster| cluster.feature_level >= LOG_DRIVERS_LEVEL)
}

fn was_always_known(log: &LogConfig) -> bool {
    matches!(log.driver, LogDriver::JsonFile | LogDriver::None) && log.options.is_empty()
}

/// Says that the cluster does not let its containers be confined less in some way.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{options}: the cluster's settings do not allow this: leave it out, or run `{command}` first")]
pub struct NotAllowed {
    /// What asks for it.
    options: String,
    /// What would allow it.
    command: String,
}

/// Refuses options that need a permission which the cluster does not give.
pub(super) fn check_allowed(
    state: &State,
    needs: impl Iterator<Item = (Permission, &'static str)>,
) -> Result<(), NotAllowed> {
    let allowed = state.cluster().map(|cluster| cluster.spec.allowed.clone()).unwrap_or_default();
    let (lacking, options): (BTreeSet<Permission>, Vec<&str>) =
        needs.filter(|(permission, _)| !allowed.contains(permission)).unzip();
    if lacking.is_empty() {
        return Ok(());
    }
    // The list that is given replaces the present one.
    let command =
        format!("shoal swarm update --allow {}", words(&allowed.union(&lacking).copied().collect()));
    Err(NotAllowed { options: options.join(", "), command })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        requests::service::create,
        testing::{Bench, ServiceBuilder, node, service, stack},
        updater::GoBack,
    };
    use proto::model::{Confinement, Mount, ServiceId, SwapLimit, VolumeOptions};

    fn allow(bench: &mut Bench, allowed: &[Permission]) {
        bench.edit_cluster(|cluster| cluster.spec.allowed = allowed.iter().copied().collect());
    }

    fn privileged() -> ServiceBuilder {
        service("open").confined(Confinement { privileged: true, ..Default::default() })
    }

    #[test]
    fn the_command_that_would_allow_a_service_keeps_what_is_allowed() {
        let mut bench = Bench::new();
        allow(&mut bench, &[Permission::Unconfined]);
        let spec =
            service("open").confined(Confinement { privileged: true, host_pid: true, ..Default::default() });
        let refused = create(&bench.state, ServiceId::from_bits(9), spec.build(), bench.now).unwrap_err();
        let expected = "--privileged, --pid host: the cluster's settings do not allow this: leave it out, or run \
                        `shoal swarm update --allow host-namespaces,privileged,unconfined` first";
        assert_eq!(refused.to_string(), expected);
    }

    #[test]
    fn a_service_that_is_not_allowed_any_more_runs_on_and_can_be_scaled() {
        let mut bench = Bench::new();
        bench.add(node(1));
        allow(&mut bench, &[Permission::Privileged]);
        let id = bench.create(privileged());
        bench.settle();
        allow(&mut bench, &[]);
        bench.scale(id, 2);
        bench.fail_one(id);
        bench.settle();
        assert_eq!(bench.live(id).len(), 2);
        let present = bench.service(id);
        let mut spec = ServiceSpec::clone(&present.spec);
        spec.task.container.image = "other".into();
        let refused = check(&bench.state, Some(&present), &spec);
        assert!(matches!(refused, Err(ServiceError::NotAllowed(_))), "{refused:?}");
    }

    #[test]
    fn a_spec_that_is_not_allowed_any_more_is_not_brought_back() {
        let mut bench = Bench::new();
        allow(&mut bench, &[Permission::Privileged]);
        let id = bench.create(privileged());
        bench.update(id, |spec| spec.task.container.confinement.privileged = false);
        allow(&mut bench, &[]);
        let refused = bench.go_back(id, GoBack::default()).unwrap_err();
        assert!(refused.contains("--allow privileged"), "{refused}");
        allow(&mut bench, &[Permission::Privileged]);
        assert_eq!(bench.go_back(id, GoBack::default()), Ok(()));
    }

    #[test]
    fn a_runtime_is_refused_until_all_managers_know_of_runtimes() {
        let mut bench = Bench::new();
        let asked = |bench: &Bench| {
            let sandboxed = Confinement { runtime: Some("runsc".into()), ..Default::default() };
            let spec = service("web").confined(sandboxed).build();
            create(&bench.state, ServiceId::from_bits(9), spec, bench.now).map(drop)
        };
        bench.edit_cluster(|cluster| cluster.feature_level = RUNTIMES_LEVEL - 1);
        assert_eq!(asked(&bench), Err(ServiceError::RuntimeTooNew));
        bench.edit_cluster(|cluster| cluster.feature_level = RUNTIMES_LEVEL);
        assert_eq!(asked(&bench), Ok(()));
    }

    #[test]
    fn a_priority_is_refused_until_all_managers_know_of_them() {
        let mut bench = Bench::new();
        let asked = |bench: &Bench| {
            let spec = service("web").priority(5).build();
            create(&bench.state, ServiceId::from_bits(9), spec, bench.now).map(drop)
        };
        bench.edit_cluster(|cluster| cluster.feature_level = PRIORITIES_LEVEL - 1);
        assert_eq!(asked(&bench), Err(ServiceError::PrioritiesTooNew));
        bench.edit_cluster(|cluster| cluster.feature_level = PRIORITIES_LEVEL);
        assert_eq!(asked(&bench), Ok(()));
    }

    #[test]
    fn what_some_managers_would_overlook_is_refused() {
        let mut bench = Bench::new();
        let asked = |bench: &Bench, change: fn(&mut TaskSpec)| {
            let mut spec = service("web").build();
            change(&mut spec.task);
            create(&bench.state, ServiceId::from_bits(9), spec, bench.now).map(drop)
        };
        bench.edit_cluster(|cluster| cluster.feature_level = IO_LIMITS_LEVEL - 1);
        assert_eq!(asked(&bench, |_| ()), Ok(()));
        for change in [
            (|task| task.limits.swap = SwapLimit::Unlimited) as fn(&mut TaskSpec),
            |task| task.limits.swappiness = Some(0),
            |task| task.io.weight = Some(100),
        ] {
            assert_eq!(asked(&bench, change), Err(ServiceError::IoLimitsTooNew));
        }
        let over_nodes = |task: &mut TaskSpec| task.preferences.push("spread=node.id".parse().unwrap());
        assert_eq!(asked(&bench, over_nodes), Err(ServiceError::PlacementRulesTooNew));
        let reads = |task: &mut TaskSpec| task.container.stdin_open = true;
        assert_eq!(asked(&bench, reads), Err(ServiceError::StdinTooNew));
        bench.edit_cluster(|cluster| cluster.feature_level = IO_LIMITS_LEVEL);
        assert_eq!(asked(&bench, |task| task.io.weight = Some(100)), Ok(()));
        assert_eq!(asked(&bench, reads), Ok(()));
    }

    #[test]
    fn no_image_is_followed_until_all_managers_know_of_it() {
        let mut bench = Bench::new();
        let plain = bench.create(service("plain"));
        bench.edit_cluster(|cluster| cluster.feature_level = IMAGE_UPDATES_LEVEL - 1);
        let spec = service("web").follow(60).build();
        let refused = Err(ServiceError::ImageUpdatesTooNew);
        assert_eq!(create(&bench.state, ServiceId::from_bits(9), spec.clone(), bench.now).map(drop), refused);
        // It changes nothing about the tasks.
        let present = bench.service(plain);
        let followed = ServiceSpec { image_updates: spec.image_updates, ..ServiceSpec::clone(&present.spec) };
        assert_eq!(check(&bench.state, Some(&present), &followed), refused);
        assert_eq!(check(&bench.state, Some(&present), &present.spec), Ok(()));
    }

    #[test]
    fn a_log_driver_is_refused_until_all_managers_know_of_it() {
        let mut bench = Bench::new();
        let asked = |bench: &Bench, driver: LogDriver| -> Result<bool, ServiceError> {
            let mut spec = service("web").build();
            spec.task.log = LogConfig { driver, is_named: true, ..LogConfig::default() };
            let made = create(&bench.state, ServiceId::from_bits(9), spec, bench.now)?;
            Ok(format!("{made:?}").contains("is_named: true"))
        };
        bench.edit_cluster(|cluster| cluster.feature_level = LOG_DRIVERS_LEVEL - 1);
        let refused = Err(ServiceError::LogDriverTooNew(LogDriver::Syslog));
        assert_eq!(
            (asked(&bench, LogDriver::Syslog), asked(&bench, LogDriver::JsonFile)),
            (refused, Ok(false))
        );
        bench.edit_cluster(|cluster| cluster.feature_level = LOG_DRIVERS_LEVEL);
        assert_eq!(
            (asked(&bench, LogDriver::Syslog), asked(&bench, LogDriver::JsonFile)),
            (Ok(true), Ok(true))
        );
    }

    #[test]
    fn whose_a_volume_is_to_be_is_noted_once_all_managers_understand_it() {
        let mut bench = Bench::new();
        let noted = |bench: &Bench| {
            let mut spec = service("web").build();
            let options = VolumeOptions { is_local: true, ..VolumeOptions::default() };
            let kind = MountKind::Volume { name: Some("db".into()), options };
            spec.task.container.mounts = vec![Mount { target: "/db".into(), read_only: false, kind }];
            known_to_all(&bench.state, spec).task.container.volumes_mut().all(|volume| volume.is_local)
        };
        bench.edit_cluster(|cluster| cluster.feature_level = VOLUME_PLUGINS_LEVEL - 1);
        assert!(!noted(&bench));
        bench.edit_cluster(|cluster| cluster.feature_level = VOLUME_PLUGINS_LEVEL);
        assert!(noted(&bench));
    }

    #[test]
    fn a_stack_is_refused_as_its_services_are() {
        let mut bench = Bench::new();
        let refused = bench.deploy(stack("shop").service(privileged()), false).unwrap_err();
        assert!(
            refused.contains("service open: --privileged") && refused.contains("--allow privileged"),
            "{refused}"
        );
    }
}
