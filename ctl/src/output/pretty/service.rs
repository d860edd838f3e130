//! A service for people.

use super::{autoscale, confinement, label_lines, schedule};
use crate::{
    output::{
        networks,
        quote::{escaped, escaped_lines},
        services, sizes, times,
    },
    parse::{duration, route},
};
use docker_core::generic_resource;
use docker_core::words;
use proto::wire::{
    ContainerSpec, ImageUpdates, ImageWatch, IoLimits, JobStatus, Mount, Network, PublishedPort, Resources,
    RolloutConfig, RolloutState, RolloutStatus, Route, Service, TaskNetwork, TaskSpec,
    io_limits::device_rate::Kind, service_spec::Mode,
};
use std::collections::BTreeMap;

/// Writes a service; `networks` tells the names of those it is in.
pub fn service(service: &Service, networks: &[Network], now_ms: i64) -> String {
    let spec = service.spec.clone().unwrap_or_default();
    let endpoint_mode = spec.endpoint_mode();
    let task = spec.task.unwrap_or_default();
    let mut text = format!("ID:\t\t{}\nName:\t\t{}\n", service.id, spec.name);
    if !spec.labels.is_empty() {
        text += &format!("Labels:\n{}", label_lines(&spec.labels, " "));
    }
    text += &match spec.mode {
        Some(Mode::Global(_)) => "Service Mode:\tGlobal\n".to_owned(),
        Some(Mode::ReplicatedJob(job)) => format!(
            "Service Mode:\tReplicatedJob\n Max Concurrent:\t{}\n Total Completions:\t{}\n",
            job.max_concurrent, job.total
        ),
        Some(Mode::GlobalJob(_)) => "Service Mode:\tGlobalJob\n".to_owned(),
        Some(Mode::Replicated(mode)) => format!("Service Mode:\tReplicated\n Replicas:\t{}\n", mode.replicas),
        None => "Service Mode:\tReplicated\n".to_owned(),
    };
    text += &service.rollout.as_ref().map(|rollout| update_status(rollout, now_ms)).unwrap_or_default();
    text += &service.job.as_ref().map(|run| job(run, now_ms)).unwrap_or_default();
    if let Some(schedule) = &spec.schedule {
        text += &schedule::schedule(schedule, service.cron.as_ref(), now_ms);
    }
    if let Some(min) = spec.min_available.and_then(words::min_available) {
        text += &format!("Min Available:\t{min}\n");
    }
    text += &spec.autoscale.map(|by| autoscale::autoscale(&by, service, now_ms)).unwrap_or_default();
    if let Some(updates) = &spec.image_updates {
        text += &image_updates(updates, service.image_watch.as_ref(), now_ms);
    }
    if let Some(priority) = spec.priority {
        let rest = if priority.never_preempts { " (never preempts)" } else { "" };
        text += &format!("Priority:\t{}{rest}\n", priority.value);
    }
    if let Some(scope) = &spec.scope {
        text += "Scope:\n";
        if !scope.priority_stacks.is_empty() {
            let (stacks, outside) = (scope.priority_stacks.join(", "), scope.outside_priority);
            text += &format!(" Priority:\t{stacks} (elsewhere {outside})\n");
        }
        if !scope.placement_stacks.is_empty() {
            text += &format!(" Affinities:\t{}\n", scope.placement_stacks.join(", "));
        }
        if scope.restricts_host_gateway {
            text += " Host gateway:\tsubject to node access\n";
        }
        if scope.restricts_metrics {
            text += " Node metrics:\tclosed\n";
        }
    }
    if spec.stays {
        text += "Rebalance:\tfalse\n";
    }
    text += &placement(&task);
    let rollouts = [(&spec.update, "Update"), (&spec.rollback, "Rollback")];
    for (config, word) in rollouts.iter().filter(|_| service.job.is_none() && spec.schedule.is_none()) {
        text += &config.as_ref().map(|config| rollout_config(config, word)).unwrap_or_default();
    }
    text += &container(&task.container.clone().unwrap_or_default(), services::image(&task));
    text += &log(&task);
    text += &resources(&task);
    text += &network_names(&task, networks);
    text += &format!("Endpoint Mode:\t{}\n", words::endpoint_mode(endpoint_mode));
    text += &ports(&service.ports);
    text += &routes(&spec.routes.unwrap_or_default().list);
    escaped_lines(&text)
}

fn routes(routes: &[Route]) -> String {
    let line = |route: &Route| match route.traefik_router.as_str() {
        "" => format!(" {}\n", escaped(&route::print(route))),
        router => format!(" {} (Traefik router {})\n", escaped(&route::print(route)), escaped(router)),
    };
    let lines: String = routes.iter().map(line).collect();
    if lines.is_empty() { lines } else { format!("Routes:\n{lines}") }
}

fn job(run: &JobStatus, now_ms: i64) -> String {
    let mut text = format!("JobStatus:\n Iteration:\t{}\n", run.iteration);
    text += &format!(" Started:\t{}\n", times::ago(run.started_at, now_ms));
    text += &format!(" Completed:\t{}/{}\n", run.completed_tasks, run.total_tasks);
    if run.failures > 0 {
        text += &format!(" Failures:\t{}\n", run.failures);
    }
    if let Some(ended) = run.ended_at {
        text += &format!(" Ended:\t\t{}\n", times::ago(ended, now_ms));
    }
    if !run.failure.is_empty() {
        text += &format!(" Failed:\t{}\n", escaped(&run.failure));
    }
    text
}

fn update_status(rollout: &RolloutStatus, now_ms: i64) -> String {
    let mut text = format!("UpdateStatus:\n State:\t\t{}\n", words::rollout(rollout.state()));
    text += &format!(" Started:\t{}\n", times::ago(rollout.started_at, now_ms));
    if let (RolloutState::Completed, Some(ended)) = (rollout.state(), rollout.ended_at) {
        text += &format!(" Completed:\t{}\n", times::ago(ended, now_ms));
    }
    text + &format!(" Message:\t{}\n", escaped(&rollout.message))
}

fn image_updates(updates: &ImageUpdates, watch: Option<&ImageWatch>, now_ms: i64) -> String {
    let mut text = format!("Follows Image:\n Interval:\t{}\n", duration::go_text(updates.interval_ms));
    if !updates.tags.is_empty() {
        text += &format!(" Tags:\t\t{}\n", updates.tags);
    }
    let Some(watch) = watch else { return text };
    if let Some(last) = &watch.last {
        text += &format!(" Updated:\t{}, to {}\n", times::ago(last.at, now_ms), last.digest);
    }
    if !watch.rejected.is_empty() {
        text += &format!(" Rolled back from: {}\n", watch.rejected.join(" "));
    }
    if !watch.waits.is_empty() {
        text += &format!(" Waiting:\t{}\n", escaped(&watch.waits));
    }
    text
}

fn placement(task: &TaskSpec) -> String {
    let mut text = "Placement:\n".to_owned();
    if !task.constraints.is_empty() {
        text += &format!(" Constraints:\t[{}]\n", escaped(&task.constraints.join(" ")));
    }
    if !task.preferences.is_empty() {
        text += &format!(" Preferences:   [{}]\n", escaped(&task.preferences.join(" ")));
    }
    if task.max_replicas_per_node > 0 {
        text += &format!(" Max Replicas Per Node:   {}\n", task.max_replicas_per_node);
    }
    if !task.platforms.is_empty() {
        text += &format!(" Platforms:\t{}\n", task.platforms.join(" "));
    }
    for (word, rules) in [
        ("Affinity:", &task.affinities),
        ("Anti-Affinity:", &task.anti_affinities),
        ("Max Replicas Per:", &task.max_replicas_per),
        ("Tolerations:", &task.tolerations),
        ("Shared Devices:", &task.shared_devices),
    ] {
        if !rules.is_empty() {
            text += &format!(" {word:<18} [{}]\n", escaped(&rules.join(" ")));
        }
    }
    if let Some(follows) = &task.follows {
        let shared = [("network", follows.network), ("pid", follows.pid), ("ipc", follows.ipc)];
        let shared = Vec::from_iter(shared.into_iter().filter_map(|(name, is_set)| is_set.then_some(name)));
        text += &format!(" {:<18} {} ({})\n", "Follows:", escaped(&follows.owner), shared.join(", "));
    }
    if !task.strategy.is_empty() {
        text += &format!(" {:<18} {}\n", "Strategy:", task.strategy);
    }
    text
}

fn rollout_config(config: &RolloutConfig, word: &str) -> String {
    let mut text = format!("{word}Config:\n Parallelism:\t{}\n", config.parallelism);
    if config.delay_ms > 0 {
        text += &format!(" Delay:\t\t{}\n", duration::go_text(config.delay_ms));
    }
    text += &format!(" On failure:\t{}\n", words::failure_action(config.failure_action()));
    if config.monitor_ms > 0 {
        text += &format!(" Monitoring Period: {}\n", duration::go_text(config.monitor_ms));
    }
    if let Some(deadline) = config.progress_deadline_ms.filter(|ms| *ms > 0) {
        text += &format!(" Progress deadline: {}\n", duration::go_text(deadline));
    }
    if config.canary > 0 {
        text += &format!(" Canaries:\t{}\n", config.canary);
    }
    if let Some(weight) = config.canary_weight {
        text += &format!(" Canary weight:\t{weight}%\n");
    }
    if !config.canary_steps.is_empty() {
        let steps: Vec<String> = config.canary_steps.iter().map(|step| format!("{step}%")).collect();
        text += &format!(" Canary steps:\t{}\n", steps.join(", "));
    }
    if let Some(interval) = config.canary_interval_ms {
        text += &format!(" Canary interval:   {}\n", duration::go_text(interval));
    }
    if let Some(rise) = config.max_error_rise {
        text += &format!(" Max error rise:    {rise}\n");
    }
    let order = format!("{word} order:");
    text + &format!(
        " Max failure ratio: {}\n {order:<18} {}\n",
        config.max_failure_ratio,
        words::order(config.order())
    )
}

fn container(container: &ContainerSpec, image: &str) -> String {
    let mut text = format!("ContainerSpec:\n Image:\t\t{image}\n");
    if !container.args.is_empty() {
        text += &format!(" Args:\t\t{} \n", escaped(&container.args.join(" ")));
    }
    if !container.env.is_empty() {
        text += &format!(" Env:\t\t{} \n", escaped(&container.env.join(" ")));
    }
    if !container.workdir.is_empty() {
        text += &format!(" Dir:\t\t{}\n", escaped(&container.workdir));
    }
    if !container.user.is_empty() {
        text += &format!(" User: {}\n", escaped(&container.user));
    }
    let switches = [("Init", container.init), ("TTY", container.tty), ("Stdin", container.stdin_open)];
    for (word, _) in switches.iter().filter(|(_, is_set)| *is_set) {
        text += &format!(" {word}:\t\ttrue\n");
    }
    text += &capabilities(container);
    text += &container.confinement.as_ref().map(confinement::confinement).unwrap_or_default();
    if !container.hosts.is_empty() {
        text += &format!(" Hosts:\t\t{}\n", escaped(&container.hosts.join(" ")));
    }
    if !container.mounts.is_empty() {
        text += "Mounts:\n";
    }
    for mount in &container.mounts {
        text += &format!(" Target:\t{}\n  Source:\t{}\n", escaped(&mount.target), escaped(&mount.source));
        text += &format!("  ReadOnly:\t{}\n  Type:\t\t{}\n", mount.read_only, words::mount(mount.kind()));
        text += &mount_options(mount);
    }
    for (word, uses) in [("Configs", &container.configs), ("Secrets", &container.secrets)] {
        if !uses.is_empty() {
            text += &format!("{word}:\n");
        }
        for used in uses {
            text += &format!(" Target:\t{}\n  Source:\t{}\n", escaped(&used.target), used.name);
        }
    }
    text
}

/// What else is said of a mount, by the names of `--mount`.
fn mount_options(mount: &Mount) -> String {
    let mut options: Vec<(&str, String)> = Vec::new();
    if let Some(bind) = &mount.bind {
        options.push(("bind-propagation", bind.propagation.clone()));
        options.push(("bind-recursive", bind.recursive.clone()));
        options.push(("bind-create-src", if bind.create_source { "true".into() } else { String::new() }));
        options.push(("bind-anywhere", if bind.anywhere { "true".into() } else { String::new() }));
    }
    if let Some(volume) = &mount.volume {
        options.push(("volume-nocopy", if volume.no_copy { "true".into() } else { String::new() }));
        options.push(("volume-subpath", volume.subpath.clone()));
        options.push(("volume-driver", volume.driver.clone()));
        let pairs = [("volume-label", &volume.labels), ("volume-opt", &volume.driver_options)];
        for (option, pairs) in pairs {
            let sorted: BTreeMap<_, _> = pairs.iter().collect();
            options.extend(sorted.iter().map(|(name, value)| (option, format!("{name}={value}"))));
        }
    }
    options.extend(mount.tmpfs_options.iter().map(|option| ("tmpfs-opt", option.clone())));
    let given = options.iter().filter(|(_, value)| !value.is_empty());
    given.map(|(option, value)| format!("  {option}:\t{}\n", escaped(value))).collect()
}

fn capabilities(container: &ContainerSpec) -> String {
    let mut text = String::new();
    for (word, names) in [("Add", &container.cap_add), ("Drop", &container.cap_drop)] {
        if !names.is_empty() {
            text += &format!(" {word}: {}\n", docker_core::container::capabilities(names).join(", "));
        }
    }
    if text.is_empty() { text } else { format!("Capabilities:\n{text}") }
}

fn log(task: &TaskSpec) -> String {
    let Some(log) = &task.log else { return String::new() };
    // The nodes' own choice, which is json-file unless one of them says otherwise.
    let name = docker_core::words::log_driver(log.driver());
    let options = docker_core::task_template::log_options(log);
    let options: String = options
        .iter()
        .map(|(name, value)| format!("  {:<16}{}\n", format!("{name}:"), escaped(value)))
        .collect();
    let options = if options.is_empty() { options } else { format!(" LogOpts:\n{options}") };
    format!("Log Driver:\n Name:\t\t{name}\n{options}\n")
}

fn resources(task: &TaskSpec) -> String {
    let mut text = String::new();
    for (word, amounts) in [("Reservations", &task.reservations), ("Limits", &task.limits)] {
        if let Some(amounts) = amounts.filter(|amounts| *amounts != Resources::default()) {
            text += &format!(" {word}:\n{}", amount_lines(&amounts));
        }
    }
    text += &task.io.as_ref().map(disk_lines).unwrap_or_default();
    let generic = generic_resource::wanted(task);
    if !generic.is_empty() {
        text += &format!(" Generic Resources:\t{}\n", generic_resource::texts(&generic));
    }
    if text.is_empty() { text } else { format!("Resources:\n{text}") }
}

fn amount_lines(amounts: &Resources) -> String {
    let mut text = String::new();
    if amounts.nano_cpus > 0 {
        text += &format!("  CPU:\t\t{}\n", sizes::cpus(amounts.nano_cpus));
    }
    if amounts.memory_bytes > 0 {
        text += &format!("  Memory:\t{}\n", sizes::binary(amounts.memory_bytes));
    }
    match amounts.memory_swap_bytes {
        0 => {}
        -1 => text += "  With Swap:\tunlimited\n",
        total => text += &format!("  With Swap:\t{}\n", sizes::binary(total.unsigned_abs())),
    }
    if let Some(swappiness) = amounts.memory_swappiness {
        text += &format!("  Swappiness:\t{swappiness}\n");
    }
    if amounts.pids > 0 {
        text += &format!("  PIDs:\t\t{}\n", amounts.pids);
    }
    text
}

fn disk_lines(limits: &IoLimits) -> String {
    let mut text = " Disks:\n".to_owned();
    if limits.weight > 0 {
        text += &format!("  Weight:\t{}\n", limits.weight);
    }
    for rate in &limits.rates {
        let amount = match rate.kind() {
            Kind::ReadBytes => format!("reads {}", sizes::binary(rate.per_second)),
            Kind::WriteBytes => format!("writes {}", sizes::binary(rate.per_second)),
            Kind::ReadOperations => format!("{} reads", rate.per_second),
            Kind::WriteOperations => format!("{} writes", rate.per_second),
            Kind::Unspecified => continue,
        };
        text += &format!("  {}:\t{amount}/s\n", rate.device);
    }
    text
}

fn network_names(task: &TaskSpec, networks: &[Network]) -> String {
    let own = match task.network() {
        TaskNetwork::Node => None,
        TaskNetwork::Host => Some("host"),
        TaskNetwork::None => Some("none"),
    };
    let cluster = task.attachments.iter().map(|attachment| {
        let network = networks.iter().find(|network| network.id == attachment.network);
        network.map_or(attachment.network.as_str(), networks::name)
    });
    let names: String = own.into_iter().chain(cluster).map(|name| format!("{name} ")).collect();
    if names.is_empty() { names } else { format!("Networks: {names}\n") }
}

fn ports(ports: &[PublishedPort]) -> String {
    if ports.is_empty() {
        return String::new();
    }
    let port = |port: &PublishedPort| {
        let (protocol, mode) = (words::protocol(port.protocol()), words::publish_mode(port.mode()));
        let (published, target) = (port.published, port.target);
        let mut text = format!(
            " PublishedPort = {published}\n  Protocol = {protocol}\n  TargetPort = {target}\n  PublishMode = {mode}\n"
        );
        if !port.host_ip.is_empty() {
            text += &format!("  HostIP = {}\n", port.host_ip);
        }
        if let Some(traffic) = words::port_traffic(port.traffic()) {
            text += &format!("  Traffic = {traffic}\n");
        }
        text
    };
    format!("Ports:\n{}", ports.iter().map(port).collect::<String>())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::fixtures;
    use proto::wire;

    #[test]
    fn a_service_has_dockers_layout() {
        assert_eq!(
            service(&fixtures::web(), &[fixtures::network("front")], fixtures::NOW_MS),
            include_str!("service.golden.txt")
        );
    }

    #[test]
    fn a_service_that_follows_its_image_says_what_came_of_it() {
        let last =
            wire::ImageUpdate { revision: 2, digest: "sha256:b".into(), at: fixtures::NOW_MS - 60_000 };
        let watch =
            ImageWatch { last: Some(last), rejected: vec!["sha256:c".into()], waits: "no answer".into() };
        let expected = "\
Follows Image:
 Interval:\t5m0s
 Tags:\t\t1.25.x
 Updated:\tAbout a minute ago, to sha256:b
 Rolled back from: sha256:c
 Waiting:\tno answer
";
        let updates = ImageUpdates { interval_ms: 300_000, tags: "1.25.x".into() };
        assert_eq!(image_updates(&updates, Some(&watch), fixtures::NOW_MS), expected);
    }

    #[test]
    fn a_mount_says_what_was_asked_of_it() {
        let text = "src=v,dst=/b,volume-nocopy,volume-opt=type=tmpfs,volume-opt=device=tmpfs";
        let expected = "  volume-nocopy:\ttrue\n  volume-opt:\tdevice=tmpfs\n  volume-opt:\ttype=tmpfs\n";
        assert_eq!(mount_options(&crate::parse::mount::parse(text).unwrap()), expected);
    }

    #[test]
    fn a_port_says_where_and_how_it_is_published() {
        let published = "published=80,target=8080,host-ip=10.0.0.5,traffic=local-first";
        let expected = "\
Ports:
 PublishedPort = 80
  Protocol = tcp
  TargetPort = 8080
  PublishMode = ingress
  HostIP = 10.0.0.5
  Traffic = local-first
";
        assert_eq!(ports(&crate::parse::publish::parse(published).unwrap()), expected);
    }

    #[test]
    fn what_is_not_set_is_left_out() {
        let small = fixtures::service("agent", Mode::Global(Default::default()));
        let expected = "\
ID:\t\tserviceagent0000000000000
Name:\t\tagent
Service Mode:\tGlobal
Placement:
ContainerSpec:
 Image:\t\tnginx:1.27
Endpoint Mode:\tvip
";
        assert_eq!(service(&small, &[], fixtures::NOW_MS), expected);
    }

    #[test]
    fn control_characters_in_values_are_escaped() {
        let mut web = fixtures::web();
        let spec = web.spec.as_mut().unwrap();
        spec.labels = [("a\u{7}".to_owned(), "b\nID: c".to_owned())].into();
        let container = spec.task.as_mut().unwrap().container.as_mut().unwrap();
        container.env = vec!["A=\u{1b}[2J\n".to_owned()];
        container.image = "app\u{9b}".to_owned();
        let text = service(&web, &[], fixtures::NOW_MS);
        for line in [" a\\x07=b\\nID: c\n", " Env:\t\tA=\\x1b[2J\\n \n", " Image:\t\tapp\\u009b\n"] {
            assert!(text.contains(line), "{text}");
        }
    }
}
