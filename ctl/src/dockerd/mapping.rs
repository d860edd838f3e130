//! What the options of docker's daemon mean for ours.

use super::{
    Given,
    options::{Fate, OPTIONS, PROXY_OPTIONS},
};
use crate::{args::daemon::DaemonArgs, host::Certificates};

use proto::model::Problems;
use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

/// Where docker's clients look for the daemon.
const HOST: &str = "unix:///var/run/docker.sock";
/// Where people look for its number.
const PID_FILE: &str = "/var/run/docker.pid";
/// The folder of ours in those that are docker's: what its own daemon keeps there stays as it is.
const FOLDER: &str = "shoal";

/// What the machine adds to the options.
pub struct Machine<'a> {
    /// Where docker keeps certificates.
    pub certificates: Certificates,
    /// Finds a program in `PATH`.
    pub program: &'a dyn Fn(&str) -> Option<PathBuf>,
}

/// A daemon as it was asked for.
#[derive(Debug)]
pub struct Wanted {
    /// The options of our daemon.
    pub daemon: DaemonArgs,
    /// Where its process number is kept.
    pub pid_file: PathBuf,
    /// Proxy settings, by the environment variables that they override.
    pub proxies: BTreeMap<&'static str, String>,
    /// Whether only the options are to be checked.
    pub validate: bool,
}

/// Reads what flags and file give. As with docker, an option stands in one of them.
pub fn wanted(flags: Given, file: Given, machine: &Machine) -> Result<Wanted, Problems> {
    let mut problems = Problems::default();

    let mut given = flags;
    for (name, mut values) in file {
        match given.get_mut(name) {
            None => drop(given.insert(name, values)),
            Some(all) if name == "add-runtime" => all.append(&mut values),
            Some(_) => problems
                .add(format!("--{name}"), "is set both as a flag and in the configuration file: remove one"),
        }
    }
    for opt in OPTIONS {
        let Some(values) = given.get(opt.name) else { continue };
        match opt.fate {
            Fate::Honoured(_) | Fate::PassedOver(_) => {}
            Fate::Refused(harmless, instead) => {
                if values.iter().any(|value| !harmless.contains(&value.as_str())) {
                    problems.add(format!("--{}", opt.name), instead);
                }
            }
        }
    }
    let mut take = |name: &str| given.remove(name).unwrap_or_default();
    let mut last = |name: &str| take(name).pop().filter(|value| !value.is_empty());
    let is_on = |value: Option<String>| value.is_some_and(|value| value == "true");

    let (tls, verify) = (last("tls"), last("tlsverify"));
    // As with docker's, who turns it off by name knows what that means. Turning off that clients are verified leaves it on.
    let docker_without_tls = tls.as_deref() == Some("false");
    let lets_all_in = verify.as_deref() == Some("false") && !docker_without_tls;
    let (tls, verify) = (is_on(tls), is_on(verify));
    if (tls && !verify) || lets_all_in {
        problems.add(
            "--tls",
            "anyone who can reach the port would have root access: require client certificates with --tlsverify",
        );
    }
    let mut certificate = |name: &str, usual: &PathBuf| {
        let named = last(name).map_or_else(|| usual.clone(), PathBuf::from);
        verify.then_some(named)
    };
    let usual = &machine.certificates;
    let (docker_tls_ca, docker_tls_cert, docker_tls_key) = (
        certificate("tlscacert", &usual.ca),
        certificate("tlscert", &usual.cert),
        certificate("tlskey", &usual.key),
    );
    let level = last("log-level");
    let log_level = if is_on(last("debug")) { Some("debug".to_owned()) } else { level.map(level_word) };
    let folder = |named: Option<String>| named.map(|path| Path::new(&path).join(FOLDER));
    let (data_dir, run_dir) = (folder(last("data-root")), folder(last("exec-root")));
    let pid_file = last("pidfile").unwrap_or_else(|| PID_FILE.to_owned()).into();
    let proxies =
        PROXY_OPTIONS.iter().filter_map(|&(name, variable)| Some((variable, last(name)?))).collect();
    let validate = is_on(last("validate"));
    let live_restore =
        last("live-restore").map(|value| value.parse::<bool>().map_err(|_| "expected true or false"));
    let live_restore = problems.take("--live-restore", live_restore.transpose()).flatten();
    let advertise_addr = last("swarm-default-advertise-addr");
    let metrics_addr = last("metrics-addr");
    let userns_remap = last("userns-remap");
    let log_driver = last("log-driver");
    let bip = last("bip");
    let default_shm_size = last("default-shm-size");
    let default_cgroupns_mode = last("default-cgroupns-mode");
    let cgroup_parent = last("cgroup-parent");
    let [init, no_new_privileges] = ["init", "no-new-privileges"].map(|name| {
        let value = last(name).map(|value| value.parse::<bool>().map_err(|_| "expected true or false"));
        problems.take(format!("--{name}"), value.transpose()).flatten()
    });
    // Zero selects the default.
    let mtu = last("mtu").filter(|text| text != "0").and_then(|text| {
        let parsed = text
            .parse::<u32>()
            .map_err(|error| error.to_string())
            .and_then(crate::commands::daemon::defaults::mtu);
        problems.take("--mtu", parsed)
    });
    // An empty name means nobody but root.
    let docker_group = take("group").pop();

    let mut docker_hosts = take("host");
    if docker_hosts.is_empty() {
        docker_hosts.push(HOST.to_owned());
    }
    let runtimes = take("add-runtime").iter().map(|text| runtime(text, machine)).collect::<Vec<_>>();
    let default_address_pools = take("default-address-pool");
    let daemon = DaemonArgs {
        bip,
        default_address_pools,
        default_shm_size,
        default_cgroupns_mode,
        cgroup_parent,
        init,
        no_new_privileges,
        mtu,
        default_ulimits: take("default-ulimit"),
        data_dir,
        run_dir,
        docker_socket: Some("none".into()),
        docker_hosts,
        docker_group,
        docker_tls_ca,
        docker_tls_cert,
        docker_tls_key,
        docker_without_tls,
        live_restore,
        advertise_addr,
        metrics_addr,
        userns_remap,
        labels: take("label"),
        node_generic_resources: take("node-generic-resource"),
        cdi_spec_dirs: take("cdi-spec-dir").into_iter().map(PathBuf::from).collect(),
        insecure_registries: take("insecure-registry").into_iter().map(without_scheme).collect(),
        registry_mirrors: take("registry-mirror"),
        runtimes: problems.take_all("--add-runtime", runtimes),
        dns: take("dns"),
        dns_search: take("dns-search"),
        dns_options: take("dns-opt"),
        log_driver,
        log_opts: take("log-opt"),
        log_level,
        ..DaemonArgs::default()
    };
    problems.finish(Wanted { daemon, pid_file, proxies, validate })
}

/// Docker takes a registry's URL for its name.
fn without_scheme(registry: String) -> String {
    let named = ["http://", "https://"].iter().find_map(|scheme| registry.strip_prefix(*scheme));
    named.map(str::to_owned).unwrap_or(registry)
}

/// Docker's words are those of another log.
fn level_word(word: String) -> String {
    match word.as_str() {
        "fatal" | "panic" => "error".to_owned(),
        "warning" => "warn".to_owned(),
        _ => word,
    }
}

/// Docker looks for programs in `PATH`.
fn runtime(text: &str, machine: &Machine) -> Result<String, String> {
    let (name, program) = text.split_once('=').unwrap_or((text, ""));
    if program.starts_with('{') {
        return Err(format!(
            "runtime `{name}` supports only a path: write a wrapper script that passes the arguments, and use it as the path"
        ));
    }
    if program.is_empty() || program.contains('/') {
        return Ok(text.to_owned());
    }
    let found =
        (machine.program)(program).ok_or_else(|| format!("executable `{program}` not found in PATH"))?;
    Ok(format!("{name}={}", found.display()))
}
