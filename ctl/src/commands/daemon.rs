//! `shoal daemon`: settings from flags and file, logging, signals, then the daemon itself.

mod dashboard;
pub(crate) mod defaults;
mod repeats;
mod shutdown;

use crate::{
    args::daemon::DaemonArgs,
    error::CliError,
    parse::{bytes, log_driver, log_options},
};
use ::daemon::{
    DaemonConfig, DiskMarks, DnsDefaults, DockerConfig, DockerHost, DockerHostError, Mirror, Nameserver,
    RegistryConfig, Remapping, TlsFiles,
};
use ipnet::IpNet;
use proto::{
    log_lines::LogLines,
    model::{Problems, confinement::runtime_name, log::LogConfig, parse_generic_resources},
    wire,
};
use repeats::Sparing;
use serde::Deserialize;
use std::{
    collections::BTreeMap,
    io,
    path::{Path, PathBuf},
    time::Duration,
};
use tokio::signal::unix::{SignalKind, signal};
use tracing_subscriber::{EnvFilter, filter::LevelFilter};

/// Read if no other file is named and it exists.
const CONFIG_FILE: &str = "/etc/shoal/config.toml";
/// The default run directory.
const RUN_DIR: &str = "/run/shoal";
/// The default socket of Docker clients.
const DOCKER_SOCKET_LINK: &str = "/var/run/docker.sock";
/// Threads for the manager, the agent and the socket together; what blocks has threads of its own.
const THREADS: usize = 2;

/// The configuration file.
#[derive(Debug, Default, Deserialize)]
#[cfg_attr(test, derive(serde::Serialize))]
#[serde(rename_all = "kebab-case", deny_unknown_fields, default)]
pub struct File {
    data_dir: Option<PathBuf>,
    run_dir: Option<PathBuf>,
    socket: Option<PathBuf>,
    docker_socket: Option<PathBuf>,
    docker_socket_link: Option<PathBuf>,
    docker_hosts: Vec<String>,
    docker_group: Option<String>,
    docker_tls_ca: Option<PathBuf>,
    docker_tls_cert: Option<PathBuf>,
    docker_tls_key: Option<PathBuf>,
    docker_without_tls: bool,
    live_restore: Option<bool>,
    advertise_addr: Option<String>,
    manager_addrs: Vec<String>,
    image_dir: Option<PathBuf>,
    hostname: Option<String>,
    labels: Vec<String>,
    node_generic_resources: Vec<String>,
    cdi_spec_dirs: Vec<PathBuf>,
    insecure_registries: Vec<String>,
    registry_mirrors: Vec<String>,
    runtimes: Vec<String>,
    userns_remap: Option<String>,
    image_gc_high_threshold: Option<u8>,
    image_gc_low_threshold: Option<u8>,
    disk_pressure_threshold: Option<u8>,
    build_cache_size: Option<String>,
    alert_delay: Option<String>,
    metrics_addr: Option<String>,
    registry_addr: Option<String>,
    registry_tls_cert: Option<PathBuf>,
    registry_tls_key: Option<PathBuf>,
    dns: Vec<String>,
    dns_search: Vec<String>,
    dns_options: Vec<String>,
    bip: Option<String>,
    default_address_pools: Vec<String>,
    default_ulimits: Vec<String>,
    default_shm_size: Option<String>,
    default_cgroupns_mode: Option<String>,
    cgroup_parent: Option<String>,
    no_new_privileges: Option<bool>,
    init: Option<bool>,
    mtu: Option<u32>,
    log_driver: Option<String>,
    log_opts: Vec<String>,
    log_level: Option<String>,
}

/// Runs the daemon until SIGTERM or SIGINT, unless `--validate` or `--stop-containers` is set.
pub fn run(args: DaemonArgs) -> Result<(), CliError> {
    let (file, validates) = (read(args.config.as_deref())?, args.validate);
    let stops_containers = args.stop_containers;
    let settings = settings(args, file)?;
    if stops_containers {
        return shutdown::stop_containers(&settings.0);
    }
    if validates { Ok(()) } else { start(settings) }
}

/// Runs a daemon with settings, about which there may be something to note.
pub fn start((config, logged): (DaemonConfig, EnvFilter)) -> Result<(), CliError> {
    tracing_subscriber::fmt()
        .with_env_filter(logged)
        .with_writer(|| LogLines)
        .with_ansi(false)
        .event_format(Sparing::default())
        .init();

    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(THREADS)
        .enable_all()
        .build()
        .map_err(CliError::Program)?;
    runtime.block_on(async {
        let mut terminate = signal(SignalKind::terminate()).map_err(CliError::Signal)?;
        let mut interrupt = signal(SignalKind::interrupt()).map_err(CliError::Signal)?;
        let mut hangup = signal(SignalKind::hangup()).map_err(CliError::Signal)?;
        // `systemctl reload docker` sends it, and so does a terminal that closes.
        tokio::spawn(async move {
            while hangup.recv().await.is_some() {
                tracing::warn!(
                    "configuration is read only at startup: restart the daemon to apply changes; containers keep running"
                );
            }
        });
        let stop = async {
            tokio::select! {
                _ = terminate.recv() => {}
                _ = interrupt.recv() => {}
            }
        };
        ::daemon::run(config, dashboard::handler(),  Box::pin(stop)).await.map_err(CliError::Daemon)
    })
}

/// The settings: flags before the file, the file before the defaults; and what is to be logged.
pub fn settings(args: DaemonArgs, file: File) -> Result<(DaemonConfig, EnvFilter), CliError> {
    let data_dir = args.data_dir.or(file.data_dir).unwrap_or_else(|| "/var/lib/shoal".into());
    let run_dir = args.run_dir.or(file.run_dir).unwrap_or_else(|| RUN_DIR.into());
    let mut problems = Problems::default();
    let labels = if args.labels.is_empty() { file.labels } else { args.labels };
    let labels = labels.iter().map(|label| pair(label));
    let labels: BTreeMap<_, _> = problems.take_all("--label", labels).into_iter().collect();
    let generic = match args.node_generic_resources.is_empty() {
        true => file.node_generic_resources,
        false => args.node_generic_resources,
    };
    let generic_resources = parse_generic_resources(generic.iter().map(String::as_str));
    let generic_resources = problems.take("--node-generic-resource", generic_resources).unwrap_or_default();
    let cdi_spec_dirs = [args.cdi_spec_dirs, file.cdi_spec_dirs].into_iter().find(|dirs| !dirs.is_empty());
    let insecure =
        if args.insecure_registries.is_empty() { file.insecure_registries } else { args.insecure_registries };
    let insecure_registries =
        problems.take_all("--insecure-registry", insecure.into_iter().map(insecure_registry));
    let mirrors =
        if args.registry_mirrors.is_empty() { file.registry_mirrors } else { args.registry_mirrors };
    let mirrors = mirrors.iter().map(|mirror| mirror.parse::<Mirror>());
    let registry_mirrors = problems.take_all("--registry-mirror", mirrors);
    let runtimes = if args.runtimes.is_empty() { file.runtimes } else { args.runtimes };
    let runtimes = problems.take_all("--add-runtime", runtimes.iter().map(|text| runtime(text)));
    let userns_remap = args.userns_remap.or(file.userns_remap).filter(|text| !text.is_empty());
    let userns_remap = userns_remap.map(|text| text.parse::<Remapping>()).transpose();
    let userns_remap = problems.take("--userns-remap", userns_remap).flatten();
    let marks = [
        args.image_gc_high_threshold.or(file.image_gc_high_threshold),
        args.image_gc_low_threshold.or(file.image_gc_low_threshold),
        args.disk_pressure_threshold.or(file.disk_pressure_threshold),
    ];
    let disk_marks = disk_marks(marks, &mut problems);
    let build_cache_bytes = args.build_cache_size.or(file.build_cache_size).map(|text| bytes::parse(&text));
    let build_cache_bytes = problems.take("--build-cache-size", build_cache_bytes.transpose()).flatten();
    let alert_delay = alert_delay(args.alert_delay.or(file.alert_delay).as_deref().unwrap_or("2m"));
    let alert_delay = problems.take("--alert-delay", alert_delay).unwrap_or_default();
    let manager_addrs = if args.manager_addrs.is_empty() { file.manager_addrs } else { args.manager_addrs };
    let manager_addrs = manager_addrs.iter().map(|addr| pki::transport::manager_addr(addr));
    let manager_addrs = problems.take_all("--manager-addr", manager_addrs);
    let metrics_addr = args.metrics_addr.or(file.metrics_addr);
    let metrics_addr = metrics_addr.map(|text| ::daemon::metrics_addr(&text)).transpose();
    let metrics_addr = problems.take("--metrics-addr", metrics_addr).flatten();
    let registry = RegistryConfig::new(
        args.registry_addr.or(file.registry_addr),
        args.registry_tls_cert.or(file.registry_tls_cert),
        args.registry_tls_key.or(file.registry_tls_key),
    );
    let registry = problems.take("--registry-addr", registry).flatten();
    let dns =
        [(args.dns, file.dns), (args.dns_search, file.dns_search), (args.dns_options, file.dns_options)];
    let dns = dns_defaults(dns.map(|(flag, key)| if flag.is_empty() { key } else { flag }), &mut problems);
    let bip = args.bip.or(file.bip).map(|text| defaults::bridge_subnet(&text));
    let bridge_subnet = problems.take("--bip", bip.transpose()).flatten();
    let [pools, ulimits] = [
        (args.default_address_pools, file.default_address_pools),
        (args.default_ulimits, file.default_ulimits),
    ]
    .map(|(flag, key)| if flag.is_empty() { key } else { flag });
    let address_pools = problems.take_all("--default-address-pool", pools.iter().map(|pool| pool.parse()));
    let cgroupns = args.default_cgroupns_mode.or(file.default_cgroupns_mode).map(|mode| mode.parse());
    let cgroup_parent =
        args.cgroup_parent.or(file.cgroup_parent).filter(|path| !["", "/"].contains(&path.as_str()));
    let container_defaults = ::daemon::ContainerDefaults {
        cgroup_parent: cgroup_parent.and_then(|path| proto::convert::cgroup_parent(&path, &mut problems)),
        cgroup_namespace: problems.take("--default-cgroupns-mode", cgroupns.transpose()).flatten(),
        no_new_privileges: args.no_new_privileges.or(file.no_new_privileges).unwrap_or(false),
        init: args.init.or(file.init).unwrap_or(false),
        ..defaults::containers(&ulimits, args.default_shm_size.or(file.default_shm_size), &mut problems)
    };
    let mtu = problems.take("--mtu", args.mtu.or(file.mtu).map(defaults::mtu).transpose()).flatten();
    let log_opts = if args.log_opts.is_empty() { file.log_opts } else { args.log_opts };
    let log = log(args.log_driver.or(file.log_driver), &log_opts, &mut problems);
    let log_level = args.log_level.or(file.log_level);
    let logged = problems.take("--log-level", log_filter(log_level.as_deref().unwrap_or("info")));
    let docker_socket = args.docker_socket.or(file.docker_socket);
    let docker_socket = docker_socket.unwrap_or_else(|| run_dir.join("docker.sock"));
    let docker_socket = Some(docker_socket).filter(|path| path != Path::new("none"));
    let docker_hosts = if args.docker_hosts.is_empty() { file.docker_hosts } else { args.docker_hosts };
    let tls = [
        args.docker_tls_ca.or(file.docker_tls_ca),
        args.docker_tls_cert.or(file.docker_tls_cert),
        args.docker_tls_key.or(file.docker_tls_key),
    ];
    let tls = problems.take("--docker-tls-ca", tls_files(tls)).flatten();
    let is_guarded = tls.is_some() || args.docker_without_tls || file.docker_without_tls;
    let hosts = docker_hosts.iter().map(|host| docker_host(host, is_guarded));
    let hosts =
        docker_socket.map(DockerHost::Unix).into_iter().chain(problems.take_all("--docker-host", hosts));
    let hosts: Vec<DockerHost> = hosts.collect();
    let socket = args.socket.or(file.socket).unwrap_or_else(|| run_dir.join("shoal.sock"));
    let link = docker_socket_link(args.docker_socket_link.or(file.docker_socket_link), &socket, &hosts);
    let link = problems.take("--docker-socket-link", link).flatten();
    let docker = DockerConfig { hosts, group: args.docker_group.or(file.docker_group), tls, link };
    let config = DaemonConfig {
        socket,
        docker,
        reboot_command: std::env::var("SHOAL_REBOOT_COMMAND").ok().filter(|command| !command.is_empty()),
        live_restore: args.live_restore.or(file.live_restore).unwrap_or(true),
        advertise_addr: args.advertise_addr.or(file.advertise_addr).unwrap_or_default(),
        manager_addrs,
        image_dir: args.image_dir.or(file.image_dir).unwrap_or_else(|| data_dir.join("images")),
        hostname: args.hostname.or(file.hostname).unwrap_or_else(::daemon::hostname),
        labels,
        generic_resources,
        cdi_spec_dirs: cdi_spec_dirs.unwrap_or_else(|| ::daemon::DEVICE_FOLDERS.map(PathBuf::from).to_vec()),
        insecure_registries,
        registry_mirrors,
        runtimes: runtimes.into_iter().collect(),
        userns_remap,
        disk_marks,
        build_cache_bytes: build_cache_bytes.unwrap_or(::daemon::DEFAULT_BUILD_CACHE_BYTES),
        alert_delay,
        log,
        dns,
        container_defaults,
        mtu,
        bridge_subnet,
        address_pools,
        metrics_addr,
        registry,
        // The program as it runs now, though a newer one may be installed in its place meanwhile.
        program: "/proc/self/exe".into(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        data_dir,
        run_dir,
    };
    Ok(problems.finish((config, logged.unwrap_or_default()))?)
}

fn alert_delay(text: &str) -> Result<Duration, String> {
    match proto::duration::parse_ms(text) {
        Ok(ms @ 1_000..=3_600_000) => Ok(Duration::from_millis(ms)),
        _ => Err(format!("invalid delay `{text}`: expected a duration from 1s to 1h, such as 2m")),
    }
}

/// Returns the path of the symlink to the Docker socket. Only the host's main daemon has one by default: development and
/// test nodes have their sockets elsewhere.
fn docker_socket_link(
    given: Option<PathBuf>,
    socket: &Path,
    hosts: &[DockerHost],
) -> Result<Option<PathBuf>, &'static str> {
    let run_dir = Path::new(RUN_DIR);
    let has_default_paths = socket == run_dir.join("shoal.sock")
        && hosts.first() == Some(&DockerHost::Unix(run_dir.join("docker.sock")));
    match given {
        None => Ok(has_default_paths.then(|| DOCKER_SOCKET_LINK.into())),
        Some(path) if path == Path::new("none") => Ok(None),
        Some(path) if hosts.iter().any(|host| matches!(host, DockerHost::Unix(_))) => Ok(Some(path)),
        Some(_) => Err("the Docker API has no Unix socket to link to: set --docker-socket"),
    }
}

/// Validates `--dns`, `--dns-search` and `--dns-option`. Unlike a container's, the daemon's servers can have a zone.
fn dns_defaults([servers, searches, options]: [Vec<String>; 3], problems: &mut Problems) -> DnsDefaults {
    let rest =
        proto::convert::dns_config(wire::DnsConfig { servers: Vec::new(), searches, options }, problems);
    let servers = problems.take_all("--dns", servers.iter().map(|server| server.parse::<Nameserver>()));
    DnsDefaults { servers, searches: rest.searches, options: rest.options }
}

fn read(named: Option<&Path>) -> Result<File, CliError> {
    let path = named.unwrap_or(Path::new(CONFIG_FILE));
    let text = match compose::text::read_settings(path) {
        Ok(text) => text,
        Err(error) if named.is_none() && error.kind() == io::ErrorKind::NotFound => {
            return Ok(File::default());
        }
        Err(source) => return Err(CliError::ReadConfig { path: path.to_owned(), source }),
    };
    toml::from_str(&text)
        .map_err(|source| CliError::Config { path: path.to_owned(), source: Box::new(source) })
}

/// What is logged. A word that is no level would stand for a part of the program, and nothing be logged if there is none.
fn log_filter(text: &str) -> Result<EnvFilter, String> {
    let is_known = |part: &str| part.contains(['=', '[']) || part.parse::<LevelFilter>().is_ok();
    match text.split(',').find(|part| !is_known(part)) {
        Some(word) => Err(format!(
            "invalid log level `{word}`: expected error, warn, info, debug or trace, or a filter such as info,openraft=debug"
        )),
        None => EnvFilter::try_new(text).map_err(|error| format!("invalid log filter `{text}`: {error}")),
    }
}

/// What becomes of output where nobody says it.
fn log(driver: Option<String>, options: &[String], problems: &mut Problems) -> LogConfig {
    let mut log = wire::LogConfig::from(&LogConfig::default());
    let driver = driver.map(|name| log_driver::parse(&name)).transpose();
    log.set_driver(problems.take("--log-driver", driver).flatten().unwrap_or_default());
    for option in options {
        problems.take("--log-opt", log_options::apply(option, &mut log));
    }
    LogConfig::try_from(log).unwrap_or_else(|wrong| {
        problems.0.extend(wrong.0);
        LogConfig::default()
    })
}

/// What is given of the marks on disks, and the defaults. A high mark alone takes the low one down with it.
fn disk_marks([high, low, pressure]: [Option<u8>; 3], problems: &mut Problems) -> DiskMarks {
    let default = DiskMarks::default();
    let collect_above = high.unwrap_or(default.collect_above);
    let marks = DiskMarks {
        collect_above,
        collect_to: low.unwrap_or(default.collect_to.min(collect_above)),
        refuse_above: pressure.unwrap_or(default.refuse_above),
    };
    let options = [
        ("--image-gc-high-threshold", marks.collect_above),
        ("--image-gc-low-threshold", marks.collect_to),
        ("--disk-pressure-threshold", marks.refuse_above),
    ];
    for (option, percent) in options.into_iter().filter(|(_, percent)| !(1..=100).contains(percent)) {
        problems.add(option, format!("invalid percentage `{percent}`: expected 1 to 100"));
    }
    if marks.collect_to > marks.collect_above {
        let high = marks.collect_above;
        problems
            .add("--image-gc-low-threshold", format!("must not exceed the high threshold, which is {high}"));
    }
    marks
}

/// All three files of TLS, or none.
fn tls_files(files: [Option<PathBuf>; 3]) -> Result<Option<TlsFiles>, &'static str> {
    match files {
        [None, None, None] => Ok(None),
        [Some(ca), Some(cert), Some(key)] => Ok(Some(TlsFiles { ca, cert, key })),
        _ => Err("TLS requires all of --docker-tls-ca, --docker-tls-cert and --docker-tls-key"),
    }
}

/// A place to listen at; one that is dangerous only if somebody has thought of that.
fn docker_host(text: &str, is_guarded: bool) -> Result<DockerHost, String> {
    let host: DockerHost = text.parse().map_err(|error: DockerHostError| error.to_string())?;
    match host.danger(is_guarded) {
        Some(danger) => Err(format!("`{text}`: {danger}")),
        None => Ok(host),
    }
}

fn pair(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((key, value)) if !key.is_empty() => Ok((key.to_owned(), value.to_owned())),
        _ => Err(format!("invalid label `{text}`: expected KEY=VALUE")),
    }
}

/// A registry, or a network of registries.
fn insecure_registry(text: String) -> Result<String, String> {
    if text.contains('/') && text.parse::<IpNet>().is_err() {
        return Err(format!("invalid registry `{text}`: expected HOST[:PORT], or a CIDR such as 10.0.0.0/8"));
    }
    Ok(text)
}

/// A name that services can ask for, and the program behind it.
fn runtime(text: &str) -> Result<(String, PathBuf), String> {
    let (name, path) = text.split_once('=').unwrap_or((text, ""));
    let named = runtime_name(name).map_err(|error| error.to_string())?;
    let name =
        named.ok_or_else(|| format!("`{name}` is reserved for the built-in runtime: choose another name"))?;
    match Path::new(path) {
        path if path.is_absolute() => Ok((name, path.into())),
        _ => Err(format!(
            "invalid runtime `{text}`: expected NAME=PATH with an absolute path, such as runc=/usr/sbin/runc"
        )),
    }
}

#[cfg(test)]
mod tests;
