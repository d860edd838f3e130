//! A service of a Compose file as options of `service create`.

use super::{
    builds, devices, fixed_addresses,
    networks::{Connected, Networks},
    options::Options,
    payloads,
    ports::ChosenPorts,
    routes, rules,
    spec::{NAMESPACE, scoped},
};
use crate::parse::{csv, duration, entrypoint, log_driver, words};
use compose::{
    At, Report,
    model::{
        Confinement, Healthcheck, Mount, MountKind, Project, RestartPolicy, Service, UpdateConfig, Volume,
    },
};
use proto::{
    model::{Template, network::NETWORKS_MAX},
    wire::{
        self,
        probe::{Exec, Kind},
    },
};

/// The label that has the image as the file names it.
pub(super) const IMAGE: &str = "com.docker.stack.image";

/// Makes the spec of one service, or notes what is wrong with it.
pub fn service_spec(
    service: &Service,
    stack: &str,
    project: &Project,
    networks: &Networks,
    ports: &ChosenPorts,
    report: &Report,
) -> Option<wire::ServiceSpec> {
    let image = &match (&service.image, &service.build) {
        (Some(image), _) => image.clone(),
        // The repository is a placeholder until the image is built.
        (None, Some(build)) => {
            service.key.with(builds::input(service, build, project, stack, None, report).options.repository)
        }
        (None, None) => {
            report.error(
                &service.key.place,
                &service.key.path,
                "an image is required: add image: NAME or build: DIRECTORY",
            );
            return None;
        }
    };
    let mut options = Options::of(&service.key);
    options.set_own("--name", scoped(stack, &service.key));
    deploy(service, &mut options, report);
    devices::set(&service.deploy.reservations.devices, &mut options, report);
    rules::set(&service.deploy.placement, stack, project, &mut options);
    rules::follow_volumes(service, stack, &mut options);
    container(service, &mut options, report);
    options.set_own("--label", format!("{IMAGE}={}", image.value));
    options.set_own("--label", format!("{NAMESPACE}={stack}"));
    options.set_own("--container-label", format!("{NAMESPACE}={stack}"));
    for mount in &service.mounts {
        options.set("--mount", mount_text(mount, stack, project), &mount.target);
    }
    ports.publish(service, &mut options, report);
    routes::set(service, stack, project, &mut options, report);
    if let Some(extra) = service.networks.get(NETWORKS_MAX) {
        let message = format!("a service can have at most {NETWORKS_MAX} networks: remove some");
        report.error(&extra.network.place, &extra.network.path, message);
        return None;
    }
    for Connected { at, option } in networks.of(service, report) {
        options.set("--network", option, &at);
    }
    payloads::used(service, stack, project, &mut options);
    logging(service, &mut options, report);
    not_yet(service, report);
    let exec = service.healthcheck.as_ref().and_then(|check| health(check, &mut options));
    let mut spec = options.create(image, &service.command, report)?;
    fixed_addresses::set(service, networks, &mut spec, report);
    if let Some(args) = exec {
        // A program without a shell is nothing that an option can say.
        let container = spec.task.get_or_insert_default().container.get_or_insert_default();
        container.health.get_or_insert_default().kind = Some(Kind::Exec(Exec { args }));
    }
    if service.clears_entrypoint {
        entrypoint::clear(spec.task.get_or_insert_default().container.get_or_insert_default());
    }
    Some(spec)
}

/// Drops a zero duration, which selects the default in a health check.
fn nonzero(time: Option<&At<String>>) -> Option<&At<String>> {
    time.filter(|time| !matches!(duration::parse_ms(time), Ok(0)))
}

/// How the service is checked. Answers with the program and its arguments, if it is one without a shell.
fn health(check: &Healthcheck, options: &mut Options) -> Option<Vec<String>> {
    let kind = check.test.first().map(|word| word.value.as_str());
    if kind == Some("NONE") || check.disable.as_ref().is_some_and(|disable| disable.value) {
        options.switch("--no-healthcheck");
        return None;
    }
    options.set_text("--health-interval", nonzero(check.interval.as_ref()));
    options.set_text("--health-timeout", nonzero(check.timeout.as_ref()));
    options.set_number("--health-retries", check.retries.as_ref().filter(|retries| retries.value > 0));
    options.set_text("--health-start-period", check.start_period.as_ref());
    options.set_text("--health-start-interval", nonzero(check.start_interval.as_ref()));
    let (first, rest) = check.test.split_first()?;
    let words = || rest.iter().map(|word| word.value.as_str());
    if kind == Some("CMD-SHELL") {
        options.set("--health-cmd", words().collect::<Vec<_>>().join(" "), first);
        return None;
    }
    Some(words().map(str::to_owned).collect())
}

fn container(service: &Service, options: &mut Options, report: &Report) {
    if let Some(first) = service.entrypoint.first() {
        let all = words::join(service.entrypoint.iter().map(|word| word.value.as_str()));
        options.set("--entrypoint", all, first);
    }
    // In an order of their own, so that moving a line in the file replaces no tasks.
    let mut environment: Vec<_> = service.environment.iter().collect();
    environment.sort_by(|one, other| one.0.cmp(&other.0));
    for (name, value) in environment {
        let mut text = value.value.clone();
        // Compose has no templates, so the braces can be meant for the application.
        if Template::is_in(&text) && text.parse::<Template>().is_err() {
            let message = "`{{` is passed literally, because the value is not a valid service template";
            report.warn(&value.place, &value.path, message);
            text = Template::escape(&text);
        }
        options.set("--env", format!("{name}={text}"), value);
    }
    for (key, value) in &service.labels {
        options.set("--container-label", format!("{key}={}", value.value), value);
    }
    options.set_text("--hostname", service.hostname.as_ref());
    options.set_text("--user", service.user.as_ref());
    options.set_text("--workdir", service.working_dir.as_ref());
    options.set_each("--group", &service.group_add);
    if let Some(read_only) = service.read_only.as_ref().filter(|read_only| read_only.value) {
        options.set("--read-only", "true", read_only);
    }
    for (option, value) in
        [("--init", &service.init), ("--tty", &service.tty), ("--interactive", &service.stdin_open)]
    {
        if let Some(value) = value.as_ref().filter(|value| value.value) {
            options.set(option, "true", value);
        }
    }
    options.set_each("--cap-add", &service.cap_add);
    options.set_each("--cap-drop", &service.cap_drop);
    options.set_text("--stop-signal", service.stop_signal.as_ref());
    options.set_text("--stop-grace-period", service.stop_grace_period.as_ref());
    for (name, address) in &service.extra_hosts {
        options.set("--host", format!("{name}:{}", address.value), address);
    }
    options.set_each("--dns", &service.dns);
    options.set_each("--dns-search", &service.dns_search);
    options.set_each("--dns-option", &service.dns_opt);
    for limit in &service.ulimits {
        options.set("--ulimit", format!("{}={}:{}", limit.name.value, limit.soft, limit.hard), &limit.name);
    }
    for (name, value) in &service.sysctls {
        options.set("--sysctl", format!("{name}={}", value.value), value);
    }
    options.set_number("--oom-score-adj", service.oom_score_adj.as_ref());
    options.set_text("--memory-swap", service.memswap_limit.as_ref());
    options.set_number("--memory-swappiness", service.mem_swappiness.as_ref());
    options.set_number("--blkio-weight", service.disks.weight.as_ref());
    for (kind, rate) in &service.disks.rates {
        options.set(&format!("--device-{kind}"), rate.value.clone(), rate);
    }
    confinement(&service.confinement, options);
}

fn confinement(confinement: &Confinement, options: &mut Options) {
    if let Some(privileged) = confinement.privileged.as_ref().filter(|privileged| privileged.value) {
        options.set("--privileged", "true", privileged);
    }
    options.set_each("--device", &confinement.devices);
    options.set_each("--device-cgroup-rule", &confinement.device_cgroup_rules);
    options.set_each("--security-opt", &confinement.security_opt);
    for (option, text) in [
        ("--pid", &confinement.pid),
        ("--ipc", &confinement.ipc),
        ("--uts", &confinement.uts),
        ("--cgroupns", &confinement.cgroup),
        ("--userns", &confinement.userns_mode),
        ("--shm-size", &confinement.shm_size),
        ("--cgroup-parent", &confinement.cgroup_parent),
        ("--mac-address", &confinement.mac_address),
        ("--runtime", &confinement.runtime),
    ] {
        options.set_text(option, text.as_ref());
    }
}

fn deploy(service: &Service, options: &mut Options, report: &Report) {
    let deploy = &service.deploy;
    options.set_text("--mode", deploy.mode.as_ref());
    match (&deploy.replicas, deploy.mode.as_ref().map(|mode| mode.as_str())) {
        (Some(replicas), Some("global" | "global-job")) => {
            report.warn(&replicas.place, &replicas.path, "ignored: a global service runs one task per node");
        }
        (replicas, _) => options.set_number("--replicas", replicas.as_ref()),
    }
    for (key, value) in &deploy.labels {
        options.set("--label", format!("{key}={}", value.value), value);
    }
    options.set_text("--endpoint-mode", deploy.endpoint_mode.as_ref());
    options.set_each("--constraint", &deploy.placement.constraints);
    options.set_each("--placement-pref", &deploy.placement.preferences);
    options.set_number("--replicas-max-per-node", deploy.placement.max_replicas_per_node.as_ref());
    options.set_text("--limit-cpu", deploy.limits.cpus.as_ref());
    // Docker has -1 for no limit.
    options.set_text("--limit-memory", deploy.limits.memory.as_ref().filter(|memory| memory.value != "-1"));
    options.set_number("--limit-pids", deploy.limits.pids.as_ref().filter(|pids| pids.value != -1));
    options.set_text("--reserve-cpu", deploy.reservations.cpus.as_ref());
    options.set_text("--reserve-memory", deploy.reservations.memory.as_ref());
    options.set_each("--generic-resource", &deploy.reservations.generic);
    options.set_text("--platform", service.platform.as_ref());
    options.set_text("--min-available", deploy.min_available.as_ref());
    if let Some(schedule) = &deploy.schedule {
        // An empty schedule does not count as unset, because the job would then run immediately.
        options.set_each("--schedule", schedule.cron.as_slice());
        options.set_text("--time-zone", schedule.time_zone.as_ref());
        options.set_text("--overlap", schedule.overlap.as_ref());
        options.set_text("--start-deadline", schedule.start_deadline.as_ref());
        options.set_number("--catch-up", schedule.catch_up.as_ref());
        options.set_number("--run-history", schedule.history.as_ref());
        options.set_number("--suspend", schedule.suspend.as_ref());
    }
    if let Some(autoscale) = &deploy.autoscale {
        options.set_text("--autoscale", autoscale.line.as_ref());
        options.set_each("--autoscale-schedule", &autoscale.schedules);
    }
    match &deploy.follow_image {
        Some(interval) if interval.is_empty() => options.switch("--follow-image"),
        interval => options.set_text("--follow-image", interval.as_ref()),
    }
    options.set_text("--priority", deploy.priority.as_ref());
    options.set_text("--preemption", deploy.preemption.as_ref());
    options.set_number("--rebalance", deploy.rebalance.as_ref());
    match (&deploy.restart_policy, &service.restart) {
        (Some(policy), _) => restart_policy(policy, options),
        (None, Some(word)) => restart(word, options, report),
        (None, None) => {}
    }
    for (family, config) in [("update", &deploy.update_config), ("rollback", &deploy.rollback_config)] {
        if let Some(config) = config {
            rollout(family, config, options, report);
        }
    }
}

/// What Compose has beside the policy of `deploy`, in words of its own.
fn restart(word: &At<String>, options: &mut Options, report: &Report) {
    let (condition, attempts) = match word.split_once(':').unwrap_or((word, "")) {
        ("no", "") => ("none", ""),
        ("always" | "unless-stopped", "") => ("any", ""),
        ("on-failure", attempts) => ("on-failure", attempts),
        _ => {
            let choices = "expected no, always, on-failure, on-failure:ATTEMPTS or unless-stopped";
            let message = format!("invalid value `{}`: {choices}", word.value);
            return report.error(&word.place, &word.path, message);
        }
    };
    options.set("--restart-condition", condition, word);
    if !attempts.is_empty() {
        options.set("--restart-max-attempts", attempts, word);
    }
}

fn restart_policy(policy: &RestartPolicy, options: &mut Options) {
    // Compose also takes the values of `restart` here.
    let condition = policy.condition.as_ref().map(|condition| match condition.as_str() {
        "no" => condition.with("none".to_owned()),
        "always" | "unless-stopped" => condition.with("any".to_owned()),
        _ => condition.clone(),
    });
    options.set_text("--restart-condition", condition.as_ref());
    options.set_text("--restart-delay", policy.delay.as_ref());
    options.set_number("--restart-max-attempts", policy.max_attempts.as_ref());
    options.set_text("--restart-window", policy.window.as_ref());
}

fn rollout(family: &str, config: &UpdateConfig, options: &mut Options, report: &Report) {
    options.set_number(&format!("--{family}-parallelism"), config.parallelism.as_ref());
    options.set_text(&format!("--{family}-delay"), config.delay.as_ref());
    options.set_text(&format!("--{family}-failure-action"), config.failure_action.as_ref());
    options.set_text(&format!("--{family}-monitor"), config.monitor.as_ref());
    options.set_number(&format!("--{family}-max-failure-ratio"), config.max_failure_ratio.as_ref());
    options.set_text(&format!("--{family}-order"), config.order.as_ref());
    options.set_text(&format!("--{family}-progress-deadline"), config.progress_deadline.as_ref());
    options.set_number(&format!("--{family}-canary"), config.canary.as_ref());
    for (option, value) in [
        ("--update-canary-weight", &config.canary_weight),
        ("--update-max-error-rise", &config.max_error_rise),
    ] {
        match value {
            Some(value) if family != "update" => {
                report.error(&value.place, &value.path, "applies only to updates: move it to update_config");
            }
            _ => options.set_text(option, value.as_ref()),
        }
    }
}

fn mount_text(mount: &Mount, stack: &str, project: &Project) -> String {
    let kind = match mount.kind.value {
        MountKind::Bind => "bind",
        MountKind::Volume => "volume",
        MountKind::Tmpfs => "tmpfs",
    };
    let mut fields = vec![format!("type={kind}")];
    let mut options: Vec<(&str, String)> =
        mount.options.iter().map(|(option, value)| (*option, value.value.clone())).collect();
    if let Some(source) = &mount.source {
        let volume = project.volumes.get(&source.value).filter(|_| mount.kind.value == MountKind::Volume);
        options.extend(volume.into_iter().flat_map(volume_options));
        let source = match volume {
            Some(volume) => super::spec::name_of(stack, &volume.key, volume.name.as_ref(), volume.external),
            None => source.value.clone(),
        };
        fields.push(format!("source={source}"));
    }
    fields.push(format!("target={}", mount.target.value));
    if mount.read_only {
        fields.push("readonly".into());
    }
    fields.extend(mount.tmpfs_size.as_ref().map(|size| format!("tmpfs-size={}", size.value)));
    fields.extend(mount.tmpfs_mode.as_ref().map(|mode| format!("tmpfs-mode={:o}", mode.value)));
    fields.extend(options.iter().map(|(option, value)| format!("{option}={value}")));
    fields.iter().map(|field| csv::field(field)).collect::<Vec<_>>().join(",")
}

/// What the file says of a volume itself, which each mount of it carries to the nodes.
fn volume_options(volume: &Volume) -> Vec<(&'static str, String)> {
    let pairs = |option, pairs: &[(String, At<String>)]| -> Vec<_> {
        pairs.iter().map(|(name, value)| (option, format!("{name}={}", value.value))).collect()
    };
    let driver = volume.driver.iter().map(|driver| ("volume-driver", driver.value.clone()));
    let options = [pairs("volume-opt", &volume.driver_opts), pairs("volume-label", &volume.labels)];
    driver.chain(options.concat()).collect()
}

/// What becomes of its output. One driver's options mean nothing to another, so that a driver that is not there takes them
/// along.
fn logging(service: &Service, options: &mut Options, report: &Report) {
    let Some(logging) = &service.logging else { return };
    if let Some(driver) = &logging.driver {
        if let Err(error) = log_driver::parse(&driver.value) {
            report.warn(&driver.place, &driver.path, format!("ignored: driver {error}"));
            return;
        }
        options.set("--log-driver", driver.value.clone(), driver);
    }
    for (name, value) in
        logging.options.iter().filter(|(name, value)| !(value.is_empty() && name.starts_with("max-")))
    {
        options.set("--log-opt", format!("{name}={}", value.value), value);
    }
}

/// What services can't do yet.
fn not_yet(service: &Service, report: &Report) {
    for dependency in service.depends_on.iter().filter(|dependency| dependency.restart) {
        let name = &dependency.service;
        let message = "restart is ignored: updating the dependency does not restart this service";
        report.warn(&name.place, &name.path, message);
    }
}
