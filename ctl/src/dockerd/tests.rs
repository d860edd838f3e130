//! Command lines and files of docker's daemon, and what ours makes of them.

use super::{command, file, flags, mapping::*, options::*};
use crate::host::Certificates;
use std::collections::BTreeMap;

/// What a command line and a file ask for; the reasons if they are refused.
fn asked(line: &str, json: &str) -> Result<Wanted, String> {
    let words = ["dockerd"].into_iter().chain(line.split_whitespace());
    let matches = command().try_get_matches_from(words).map_err(|error| error.to_string())?;
    let found =
        |name: &str| (name == "nvidia-container-runtime").then(|| "/usr/bin/nvidia-container-runtime".into());
    let machine =
        Machine { certificates: Certificates::in_folder("/root/.docker".as_ref()), program: &found };
    let reasons = |problems: proto::model::Problems| crate::error::CliError::from(problems).report();
    let file = file::read(json).map_err(|error| error.to_string())?.map_err(reasons)?;
    wanted(flags(&matches), file, &machine).map_err(reasons)
}

#[test]
fn the_grammar_contradicts_itself_nowhere() {
    command().debug_assert();
}

#[test]
fn proxies_come_from_flags_and_from_the_file() {
    let json = r#"{"proxies": {"https-proxy": "http://p:3128", "no-proxy": "*.lan"}}"#;
    let wanted = asked("--http-proxy q:80", json).unwrap();
    let expected = [("HTTPS_PROXY", "http://p:3128"), ("HTTP_PROXY", "q:80"), ("NO_PROXY", "*.lan")];
    assert_eq!(wanted.proxies, BTreeMap::from(expected.map(|(name, value)| (name, value.to_owned()))));

    assert!(
        asked("--no-proxy a", json).unwrap_err().contains("both as a flag and in the configuration file")
    );
    assert!(asked("", r#"{"proxies": {"httpProxy": "p"}}"#).unwrap_err().contains("unknown key"));
}

#[test]
fn options_mean_what_they_mean_to_dockers_daemon() {
    let show = |wanted: Wanted| {
        let args = wanted.daemon;
        let path = |path: Option<std::path::PathBuf>| {
            path.map(|path| path.display().to_string()).unwrap_or_default()
        };
        format!(
            "{} data={} run={} pid={} labels={} resources={} insecure={} mirrors={} runtimes={} log={} advertise={} group={:?} tls={} metrics={} users={} driver={} cdi={:?}",
            args.docker_hosts.join(","),
            path(args.data_dir),
            path(args.run_dir),
            wanted.pid_file.display(),
            args.labels.join(","),
            args.node_generic_resources.join(","),
            args.insecure_registries.join(","),
            args.registry_mirrors.join(","),
            args.runtimes.join(","),
            args.log_level.unwrap_or_default(),
            args.advertise_addr.unwrap_or_default(),
            args.docker_group,
            path(args.docker_tls_key),
            args.metrics_addr.unwrap_or_default(),
            args.userns_remap.unwrap_or_default(),
            args.log_driver.into_iter().chain(args.log_opts).collect::<Vec<_>>().join(","),
            args.cdi_spec_dirs,
        )
    };
    let usual = show(asked("", "").unwrap());
    for (line, json, changes) in [
        (
            "-H unix:///a -H tcp://127.0.0.1:1",
            "",
            vec![("unix:///var/run/docker.sock ", "unix:///a,tcp://127.0.0.1:1 ")],
        ),
        ("", r#"{"hosts": ["fd://"]}"#, vec![("unix:///var/run/docker.sock ", "fd:// ")]),
        (
            "--data-root /d --exec-root=/e -p /f",
            "",
            vec![("data=", "data=/d/shoal"), ("run=", "run=/e/shoal"), ("pid=/var/run/docker.pid", "pid=/f")],
        ),
        (
            "",
            r#"{"data-root": "/d", "pidfile": "/f"}"#,
            vec![("data=", "data=/d/shoal"), ("pid=/var/run/docker.pid", "pid=/f")],
        ),
        ("--label a=b --label c=d", "", vec![("labels=", "labels=a=b,c=d")]),
        ("", r#"{"labels": ["a=b"], "debug": true}"#, vec![("labels=", "labels=a=b"), ("log=", "log=debug")]),
        ("-D -l warn", "", vec![("log=", "log=debug")]),
        ("--debug=false -l fatal", "", vec![("log=", "log=error")]),
        ("--node-generic-resource gpu=U1", "", vec![("resources=", "resources=gpu=U1")]),
        ("", r#"{"node-generic-resources": ["gpu=U1"]}"#, vec![("resources=", "resources=gpu=U1")]),
        ("", r#"{"cdi-spec-dirs": ["/c"]}"#, vec![("cdi=[]", r#"cdi=["/c"]"#)]),
        (
            "--insecure-registry http://r:5000 --insecure-registry 10.0.0.0/8",
            "",
            vec![("insecure=", "insecure=r:5000,10.0.0.0/8")],
        ),
        (
            "",
            r#"{"registry-mirrors": ["https://m.example"]}"#,
            vec![("mirrors=", "mirrors=https://m.example")],
        ),
        (
            "--add-runtime runc=/usr/sbin/runc",
            r#"{"runtimes": {"nvidia": {"path": "nvidia-container-runtime", "runtimeArgs": []}}}"#,
            vec![("runtimes=", "runtimes=runc=/usr/sbin/runc,nvidia=/usr/bin/nvidia-container-runtime")],
        ),
        ("--swarm-default-advertise-addr eth1", "", vec![("advertise=", "advertise=eth1")]),
        ("-G \u{1}", "", vec![("group=None", "group=Some(\"\\u{1}\")")]),
        ("", r#"{"group": ""}"#, vec![("group=None", "group=Some(\"\")")]),
        ("--tlsverify", "", vec![("tls=", "tls=/root/.docker/key.pem")]),
        ("", r#"{"tls": true, "tlsverify": true, "tlskey": "/k"}"#, vec![("tls=", "tls=/k")]),
        ("--tlskey /k", "", vec![]),
        ("--metrics-addr 127.0.0.1:9323", "", vec![("metrics=", "metrics=127.0.0.1:9323")]),
        ("--userns-remap box:box", "", vec![("users=", "users=box:box")]),
        ("", r#"{"userns-remap": "default"}"#, vec![("users=", "users=default")]),
        ("--log-driver journald --log-opt tag=x", "", vec![("driver=", "driver=journald,tag=x")]),
        (
            "",
            r#"{"log-driver": "local", "log-opts": {"max-size": "1m"}}"#,
            vec![("driver=", "driver=local,max-size=1m")],
        ),
    ] {
        let expected = changes.iter().fold(usual.clone(), |text, (from, to)| text.replacen(from, to, 1));
        assert_eq!(show(asked(line, json).unwrap()), expected, "{line} {json}");
    }
}

#[test]
fn dns_settings_become_the_defaults_of_containers() {
    let json = r#"{"dns": ["192.0.2.53"], "dns-opts": ["ndots:2"]}"#;
    let Wanted { daemon, .. } = asked("--dns-search lan", json).unwrap();
    assert_eq!(
        [daemon.dns, daemon.dns_search, daemon.dns_options].concat(),
        ["192.0.2.53", "lan", "ndots:2"]
    );
}

#[test]
fn what_someone_relies_on_is_refused_with_what_to_do() {
    for (line, json, says) in [
        ("--icc=false", "", "--icc: containers in the default bridge always reach each other"),
        ("", r#"{"icc": false}"#, "--icc"),
        ("--authorization-plugin opa", "", "every request would be allowed"),
        ("--ip 127.0.0.1", "", "--publish 127.0.0.1"),
        ("--default-runtime runsc", "", "--runtime"),
        ("--tls", "", "--tlsverify"),
        ("--label a=b", r#"{"labels": ["c=d"]}"#, "both as a flag and in the configuration file"),
        ("", r#"{"lables": []}"#, "lables: unknown key"),
        (
            "",
            r#"{"runtimes": {"runsc": {"path": "/runsc", "runtimeArgs": ["--x"]}}}"#,
            "write a wrapper script",
        ),
        ("--add-runtime a=nosuch", "", "executable `nosuch` not found in PATH"),
        ("--no-such-option", "", "unexpected argument"),
    ] {
        let refused = asked(line, json).unwrap_err();
        assert!(refused.contains(says), "{line} {json}: {refused}");
    }
    for harmless in
        ["--icc --selinux-enabled=false", "--userns-remap= --default-runtime runc --no-new-privileges=false"]
    {
        assert!(asked(harmless, "").is_ok(), "{harmless}");
    }
}

#[test]
fn only_a_switch_that_is_turned_off_by_name_opens_ports() {
    for (line, json, is_open) in [
        ("-H tcp://0.0.0.0:2375", "", false),
        ("--tlsverify", "", false),
        ("--tls=false", "", true),
        ("", r#"{"tls": false}"#, true),
    ] {
        assert_eq!(asked(line, json).unwrap().daemon.docker_without_tls, is_open, "{line} {json}");
    }
    for line in ["--tls", "--tlsverify=false"] {
        assert!(asked(line, "").unwrap_err().to_string().contains("--tlsverify"), "{line}");
    }
}

#[test]
fn an_unsupported_option_is_rejected_only_if_it_changes_what_runs() {
    let debians = "-H fd:// --containerd=/run/containerd/containerd.sock --live-restore --exec-opt native.cgroupdriver=systemd";
    asked(debians, r#"{"log-format": "json", "storage-driver": "overlay2"}"#).unwrap();
    assert!(asked("", r#"{"iptables": true}"#).is_ok() && asked("", r#"{"iptables": false}"#).is_err());
}

#[test]
fn live_restore_is_turned_off_only_explicitly() {
    for (line, json, expected) in [
        ("", "", None),
        ("--live-restore", "", Some(true)),
        ("--live-restore=false", "", Some(false)),
        ("", r#"{"live-restore": false}"#, Some(false)),
    ] {
        assert_eq!(asked(line, json).unwrap().daemon.live_restore, expected, "{line} {json}");
    }
    assert!(asked("", r#"{"live-restore": "no"}"#).unwrap_err().to_string().contains("--live-restore"));
}

/// They are kept as its help has them.
#[test]
fn every_flag_of_docker_20_10_is_known() {
    let flags = include_str!("dockerd-20.10.txt").lines().filter_map(|line| line.strip_prefix("--"));
    let unknown: Vec<&str> = flags
        .filter(|flag| !matches!(*flag, "help" | "version") && find(|opt| opt.name == *flag).is_none())
        .collect();
    assert_eq!(unknown, [""; 0]);
}

#[test]
fn an_address_setting_that_only_docker_supports_is_rejected() {
    let check = |json: &str| {
        let wanted = asked("", json).map_err(|error| error.to_string())?;
        crate::commands::daemon::settings(wanted.daemon, Default::default())
            .map(drop)
            .map_err(|error| error.to_string())
    };
    for (json, expected) in [
        (r#"{"bip": "192.168.1.5/24"}"#, "192.168.1.1/24"),
        (r#"{"default-address-pools": [{"base": "fd00::/48", "size": 64}]}"#, "--default-address-pool"),
        (r#"{"mtu": 100}"#, "--mtu"),
    ] {
        assert!(check(json).unwrap_err().contains(expected), "{json}: {:?}", check(json));
    }
    check(r#"{"bip": "192.168.1.1/24", "default-address-pools": [{"Base": "10.9.0.0/16", "Size": 24}]}"#)
        .unwrap();
}

#[test]
fn a_data_directory_serves_as_the_data_root_unless_it_has_another() {
    let root = tempfile::tempdir().unwrap();
    let (data, nested) = (root.path().join("shoal"), root.path().join("shoal/shoal"));
    std::fs::write(root.path().join("engine-id"), "Docker's").unwrap();
    assert_eq!(super::existing_data_dir(data.clone()), data);
    std::fs::create_dir(&data).unwrap();
    assert_eq!(super::existing_data_dir(nested.clone()), nested);
    std::fs::write(data.join("engine-id"), "Shoal's").unwrap();
    assert_eq!(super::existing_data_dir(nested.clone()), data);
    std::fs::create_dir(&nested).unwrap();
    assert_eq!(super::existing_data_dir(nested.clone()), nested);
}
