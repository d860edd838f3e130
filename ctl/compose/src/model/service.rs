//! A service.

use super::{
    Attachment, Build, Confinement, Dependency, Deploy, Disks, FileReference, Follows, Healthcheck, Hook,
    KernelOption, Link, Mount, Port, PreStart, PullPolicy, Route, StepOf, VolumesFrom, confinement,
    device_requests, disks, follows, hooks, kernel_options, links, mounts, network, pre_start, references,
    routes, volumes_from,
};
use crate::{
    fields::Fields,
    node::{Node, Value},
    place::At,
    report::Report,
};

/// What is to run.
#[derive(Debug, Clone, PartialEq)]
pub struct Service {
    /// Its key, where it stands.
    pub key: At<String>,
    /// The image.
    pub image: Option<At<String>>,
    /// The instructions for building the image.
    pub build: Option<Build>,
    /// The pull policy, if the file sets one.
    pub pull_policy: Option<At<PullPolicy>>,
    /// An additional name of its containers, also in DNS.
    pub container_name: Option<At<String>>,
    /// The services that it reaches under additional DNS names.
    pub links: Vec<Link>,
    /// The services whose mounts it shares. Once the project is read, `mounts` includes them.
    pub volumes_from: Vec<VolumesFrom>,
    /// What the image runs on.
    pub platform: Option<At<String>>,
    /// Replaces the image's entrypoint.
    pub entrypoint: Vec<At<String>>,
    /// Whether `entrypoint` is present but empty, which clears the image's entrypoint.
    pub clears_entrypoint: bool,
    /// Replaces the image's command.
    pub command: Vec<At<String>>,
    /// Variables.
    pub environment: Vec<(String, At<String>)>,
    /// Labels of the containers.
    pub labels: Vec<(String, At<String>)>,
    /// The containers' host name.
    pub hostname: Option<At<String>>,
    /// Who the command runs as.
    pub user: Option<At<String>>,
    /// Where the command runs.
    pub working_dir: Option<At<String>>,
    /// Further groups.
    pub group_add: Vec<At<String>>,
    /// Whether the image's files can't be written to.
    pub read_only: Option<At<bool>>,
    /// Whether a small init is the first process.
    pub init: Option<At<bool>>,
    /// Whether it has a terminal.
    pub tty: Option<At<bool>>,
    /// Whether the container's standard input stays open.
    pub stdin_open: Option<At<bool>>,
    /// Files and folders.
    pub mounts: Vec<Mount>,
    /// Capabilities added.
    pub cap_add: Vec<At<String>>,
    /// Capabilities dropped.
    pub cap_drop: Vec<At<String>>,
    /// The signal that asks it to stop.
    pub stop_signal: Option<At<String>>,
    /// How long it may take to stop.
    pub stop_grace_period: Option<At<String>>,
    /// Lines of /etc/hosts: names with addresses.
    pub extra_hosts: Vec<(String, At<String>)>,
    /// Name servers.
    pub dns: Vec<At<String>>,
    /// Domains in which names are looked for.
    pub dns_search: Vec<At<String>>,
    /// Options of resolv.conf.
    pub dns_opt: Vec<At<String>>,
    /// Limits of each process.
    pub ulimits: Vec<Ulimit>,
    /// Kernel settings.
    pub sysctls: Vec<(String, At<String>)>,
    /// How soon it is killed when memory runs out.
    pub oom_score_adj: Option<At<i128>>,
    /// What it may use of memory and swap together.
    pub memswap_limit: Option<At<String>>,
    /// How readily its memory is swapped.
    pub mem_swappiness: Option<At<i128>>,
    /// What it may do with disks.
    pub disks: Disks,
    /// Its domain name and cgroup settings.
    pub kernel_options: Vec<At<KernelOption>>,
    /// Its networks.
    pub networks: Vec<Attachment>,
    /// Something else than networks of the cluster.
    pub network_mode: Option<At<NetworkMode>>,
    /// Its ports.
    pub ports: Vec<Port>,
    /// The entries of `expose`, which give Traefik's routers a default port.
    pub expose: Vec<String>,
    /// Its HTTP routes, from `x-routes`.
    pub routes: Vec<Route>,
    /// How its output is kept.
    pub logging: Option<Logging>,
    /// How it runs in the cluster.
    pub deploy: Deploy,
    /// Whether the file has a `deploy` section, as those for Swarm do.
    pub has_deploy: bool,
    /// What Compose itself does when a container ends: `no`, `always`, `unless-stopped` or `on-failure[:N]`.
    pub restart: Option<At<String>>,
    /// How it is found out whether it does its work.
    pub healthcheck: Option<Healthcheck>,
    /// What is to be there first.
    pub depends_on: Vec<Dependency>,
    /// The steps that run before it starts. Once the project is read, they are services, and this is empty.
    pub pre_start: Vec<PreStart>,
    /// The commands that run in its container after each start.
    pub post_start: Vec<Hook>,
    /// The commands that run in its container before the stop signal.
    pub pre_stop: Vec<Hook>,
    /// The service whose namespaces it joins.
    pub follows: Option<Follows>,
    /// Set if it is a `pre_start` step of another service.
    pub step_of: Option<StepOf>,
    /// Its secrets.
    pub secrets: Vec<FileReference>,
    /// Its configs.
    pub configs: Vec<FileReference>,
    /// The profiles that it is part of; none, and it is part of all.
    pub profiles: Vec<At<String>>,
    /// How closely its containers are confined.
    pub confinement: Confinement,
}

/// What containers are connected to instead of networks of the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NetworkMode {
    /// The node's own network.
    Bridge,
    /// The node's interfaces.
    Host,
    /// No network of its own, as for a follower.
    None,
}

/// A limit on each process.
#[derive(Debug, Clone, PartialEq)]
pub struct Ulimit {
    /// Its name.
    pub name: At<String>,
    /// What a process may raise itself to.
    pub soft: i128,
    /// What none may exceed.
    pub hard: i128,
}

/// How output is kept.
#[derive(Debug, Clone, PartialEq)]
pub struct Logging {
    /// Who keeps it.
    pub driver: Option<At<String>>,
    /// How.
    pub options: Vec<(String, At<String>)>,
}

/// The keys that affect only other tools, or Windows.
const WITHOUT_EFFECT: &[&str] =
    &["annotations", "attach", "cpu_count", "cpu_percent", "credential_spec", "develop", "isolation"];

/// The keys that are rejected, each with its reason.
const UNSUPPORTED: &[(&str, &str)] = &[
    ("external_links", "attach both services to the same network instead"),
    ("models", "AI models are not supported"),
    ("provider", "provider services are not supported; a service must run a container"),
    ("storage_opt", "storage driver options, such as a size limit, are not supported"),
    ("use_api_socket", "the API socket is not mounted into containers"),
];

impl Service {
    pub(super) fn read(key: At<String>, node: &Node, report: &Report) -> Option<Service> {
        let fields = Fields::of(node, key.path.clone(), report)?;
        let mut deploy = Deploy::default();
        if let Some(fields) = fields.fields("deploy") {
            deploy = Deploy::read(&fields);
            fields.finish();
        }
        older_forms(&fields, &mut deploy);
        let mut entrypoint = command(&fields, "entrypoint");
        if matches!(&entrypoint[..], [only] if only.is_empty()) {
            entrypoint.clear();
        }
        let clears_entrypoint = fields.get("entrypoint").is_some() && entrypoint.is_empty();
        // With a build, an empty image, typically from `${NAME:-}`, counts as unset.
        let has_build = fields.get("build").is_some();
        let image = fields.text("image").filter(|image| !(has_build && image.is_empty()));
        let mut service = Service {
            build: Build::read(&fields, image.is_some()),
            pull_policy: PullPolicy::read(&fields, has_build),
            container_name: fields.nonempty_text("container_name"),
            links: links::read(&fields),
            volumes_from: volumes_from::read(&fields),
            image,
            platform: fields.text("platform"),
            entrypoint,
            clears_entrypoint,
            command: command(&fields, "command"),
            environment: fields.pairs("environment"),
            labels: fields.pairs("labels"),
            hostname: fields.text("hostname"),
            user: fields.text_or_number("user"),
            working_dir: fields.text("working_dir"),
            group_add: fields.nonempty_texts("group_add"),
            read_only: fields.truth("read_only"),
            init: fields.truth("init"),
            tty: fields.truth("tty"),
            stdin_open: fields.truth("stdin_open"),
            mounts: mounts::read(&fields),
            cap_add: fields.nonempty_texts("cap_add"),
            cap_drop: fields.nonempty_texts("cap_drop"),
            stop_signal: fields.text("stop_signal"),
            stop_grace_period: fields.text("stop_grace_period"),
            extra_hosts: extra_hosts(&fields),
            dns: fields.nonempty_texts("dns"),
            dns_search: fields.nonempty_texts("dns_search"),
            dns_opt: fields.nonempty_texts("dns_opt"),
            ulimits: ulimits(&fields),
            sysctls: fields.pairs("sysctls"),
            oom_score_adj: fields.number("oom_score_adj"),
            memswap_limit: fields.text_or_number("memswap_limit"),
            mem_swappiness: fields.number("mem_swappiness"),
            disks: disks::read(&fields),
            kernel_options: kernel_options::read(&fields),
            networks: network::attachments(&fields),
            network_mode: network_mode(&fields),
            ports: references::ports(&fields),
            expose: routes::exposed_ports(&fields),
            routes: routes::read(&fields),
            logging: fields.fields("logging").map(logging),
            deploy,
            has_deploy: fields.get("deploy").is_some(),
            restart: fields.nonempty_text("restart"),
            healthcheck: fields.fields("healthcheck").map(Healthcheck::read),
            depends_on: references::dependencies(&fields),
            pre_start: pre_start::read(&fields, node),
            post_start: hooks::read(&fields, "post_start"),
            pre_stop: hooks::read(&fields, "pre_stop"),
            follows: None,
            step_of: None,
            secrets: references::files(&fields, "secrets"),
            configs: references::files(&fields, "configs"),
            profiles: fields.texts("profiles"),
            confinement: confinement::read(&fields),
            key,
        };
        service.follows = follows::read(&fields, &mut service.confinement);
        fields.accepted(&["extends", "env_file", "label_file"]);
        fields.accepted(WITHOUT_EFFECT);
        fields.rejected(UNSUPPORTED);
        if let (Some(mode), false) = (&service.network_mode, service.networks.is_empty()) {
            report.error(&mode.place, &mode.path, "conflicts with networks: remove one of them");
        }
        fields.finish();
        Some(service)
    }

    /// Returns the key of the service whose image this `pre_start` step runs.
    pub fn image_owner(&self) -> Option<&str> {
        self.step_of.as_ref().filter(|step| step.shares_image).map(|step| step.service.as_str())
    }

    /// Returns whether the service runs one task on every node.
    pub fn is_global(&self) -> bool {
        self.deploy.mode.as_ref().is_some_and(|mode| matches!(mode.as_str(), "global" | "global-job"))
    }

    /// Returns whether the file allows the service more than one task.
    pub fn has_several_tasks(&self) -> bool {
        self.is_global()
            || self.deploy.autoscale.is_some()
            || self.deploy.replicas.as_ref().is_some_and(|replicas| replicas.value > 1)
    }
}

/// What `deploy` says too. If both do, `deploy` counts.
fn older_forms(fields: &Fields, deploy: &mut Deploy) {
    let or = |known: &mut Option<At<String>>, other: Option<At<String>>| *known = known.take().or(other);
    or(&mut deploy.limits.cpus, fields.text_or_number("cpus"));
    or(&mut deploy.limits.memory, fields.text_or_number("mem_limit"));
    or(&mut deploy.reservations.memory, fields.text_or_number("mem_reservation"));
    let (pids, scale) = (fields.number("pids_limit"), fields.count("scale"));
    deploy.limits.pids = deploy.limits.pids.take().or(pids);
    deploy.replicas = deploy.replicas.take().or(scale);
    deploy.reservations.devices.extend(device_requests::gpus(fields));
}

/// Reads a command as a list of arguments. A string is split with shell quoting rules.
pub(super) fn command(fields: &Fields, key: &'static str) -> Vec<At<String>> {
    match fields.get(key) {
        Some(node) if node.as_text().is_some() => {
            let Some(text) = fields.text(key) else { return Vec::new() };
            if !fields.report.has_room(text.split_whitespace().count(), &text.place) {
                return Vec::new();
            }
            let words = fields.report.read(&text, |text| crate::words::split(text));
            words.into_iter().flatten().map(|word| text.with(word)).collect()
        }
        _ => fields.texts(key),
    }
}

pub(super) fn extra_hosts(fields: &Fields) -> Vec<(String, At<String>)> {
    let mut hosts = Vec::new();
    for (name, node) in fields.entries("extra_hosts") {
        let one = std::slice::from_ref(node);
        for address in node.as_list().unwrap_or(one) {
            match address.as_text() {
                Some(text) => hosts.push((
                    name.value.clone(),
                    At { value: text.to_owned(), place: address.place.clone(), path: name.path.clone() },
                )),
                None => fields.report.error(
                    &address.place,
                    &name.path,
                    format!("expected an address, got {}", address.value.kind()),
                ),
            }
        }
    }
    hosts
}

pub(super) fn ulimits(fields: &Fields) -> Vec<Ulimit> {
    let entries = fields.entries("ulimits").into_iter();
    entries
        .filter_map(|(name, node)| match &node.value {
            Value::Int(limit) => Some(Ulimit { name, soft: *limit, hard: *limit }),
            Value::Text(text) => match text.trim().parse() {
                Ok(limit) => Some(Ulimit { name, soft: limit, hard: limit }),
                Err(_) => {
                    fields.report.error(
                        &node.place,
                        &name.path,
                        format!("`{text}` is not a limit: expected a number, or soft: and hard:"),
                    );
                    None
                }
            },
            _ => {
                let fields = Fields::of(node, name.path.clone(), fields.report)?;
                let (soft, hard) = (fields.number("soft"), fields.number("hard"));
                if soft.is_none() && hard.is_none() {
                    fields.report.error(&node.place, &name.path, "a limit is required: add soft: and hard:");
                }
                fields.finish();
                let (soft, hard) = match (soft, hard) {
                    (Some(soft), Some(hard)) => (soft.value, hard.value),
                    (Some(one), None) | (None, Some(one)) => (one.value, one.value),
                    (None, None) => return None,
                };
                Some(Ulimit { name, soft, hard })
            }
        })
        .collect()
}

fn network_mode(fields: &Fields) -> Option<At<NetworkMode>> {
    let mode = fields.nonempty_text("network_mode")?;
    let read = |word: &String| match word.as_str() {
        "bridge" | "default" => Ok(NetworkMode::Bridge),
        "host" => Ok(NetworkMode::Host),
        "none" => Ok(NetworkMode::None),
        other if other.starts_with(follows::PREFIX) => Ok(NetworkMode::None),
        other if other.starts_with("container:") => Err(format!(
            "`{other}` is not the container_name of a service in this project: use service:NAME with one of its services"
        )),
        other => {
            Err(format!("`{other}` is not supported: use bridge, host, none or service:NAME, or networks:"))
        }
    };
    fields.report.read(&mode, read).map(|value| mode.with(value))
}

fn logging(fields: Fields) -> Logging {
    let logging = Logging { driver: fields.text("driver"), options: fields.pairs("options") };
    fields.finish();
    logging
}
