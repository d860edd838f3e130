//! Tests of the daemon's flags and configuration file.

use super::*;
use proto::model::log::LogDriver;

fn with_file(text: &str, args: DaemonArgs) -> Result<(DaemonConfig, EnvFilter), CliError> {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("config.toml");
    std::fs::write(&path, text).unwrap();
    settings(args, read(Some(&path))?)
}

#[test]
fn a_flag_goes_before_the_file_and_the_file_before_the_default() {
    let text = "data-dir = \"/srv/shoal\"\nhostname = \"a\"\nlog-level = \"debug\"";
    let args = DaemonArgs { hostname: Some("b".into()), ..DaemonArgs::default() };
    let (config, logged) = with_file(text, args).unwrap();
    assert_eq!(config.hostname, "b");
    assert_eq!(config.image_dir, Path::new("/srv/shoal/images"));
    assert_eq!(config.socket, Path::new("/run/shoal/shoal.sock"));
    assert_eq!(logged.to_string(), "debug");
}

#[test]
fn a_misspelt_level_does_not_silence_the_log() {
    let read = |text: &str| with_file(&format!("log-level = \"{text}\""), DaemonArgs::default());
    for known in ["warn", "INFO", "off", "info,openraft=debug", "openraft=debug"] {
        assert!(read(known).is_ok(), "{known}");
    }
    for (text, word) in [("debgu", "debgu"), ("info,openraft", "openraft")] {
        let refused = read(text).unwrap_err().to_string();
        assert!(refused.contains(&format!("--log-level: invalid log level `{word}`")), "{refused}");
    }
}

#[test]
fn the_file_that_is_installed_shows_every_key() {
    // Settings are commented out by `#` alone, and what is said of them begins with `# `.
    let settings =
        include_str!("../../../../deploy/config.toml").lines().filter_map(|line| line.strip_prefix('#'));
    let shown: Vec<&str> = settings.filter(|line| !line.starts_with(' ')).collect();
    let read: Result<File, _> = toml::from_str(&shown.join("\n"));
    assert!(read.is_ok(), "{read:?}");
    let keys = serde_json::to_value(File::default()).unwrap();
    for key in keys.as_object().unwrap().keys() {
        assert!(shown.iter().any(|line| line.starts_with(&format!("{key} = "))), "{key} is missing");
    }
}

#[test]
fn dockers_socket_is_beside_the_daemons_own_unless_it_is_turned_off() {
    let hosts = |text: &str| with_file(text, DaemonArgs::default()).unwrap().0.docker.hosts;
    let unix = |path: &str| DockerHost::Unix(path.into());
    assert_eq!(hosts("run-dir = \"/run/b\""), [unix("/run/b/docker.sock")]);
    assert_eq!(hosts("docker-socket = \"/run/docker.sock\""), [unix("/run/docker.sock")]);
    assert_eq!(hosts("docker-socket = \"none\""), []);
    let both = hosts("docker-socket = \"/a\"\ndocker-hosts = [\"unix:///b\"]");
    assert_eq!(both, [unix("/a"), unix("/b")]);
}

#[test]
fn only_a_daemon_with_the_default_sockets_links_dockers_path_by_default() {
    let link = |text: &str| with_file(text, DaemonArgs::default()).map(|(config, _)| config.docker.link);
    assert_eq!(link("").unwrap(), Some(DOCKER_SOCKET_LINK.into()));
    for text in
        ["run-dir = '/run/b'", "socket = '/a'", "docker-socket = 'none'", "docker-socket-link = 'none'"]
    {
        assert_eq!(link(text).unwrap(), None, "{text}");
    }
    assert_eq!(link("run-dir = '/run/b'\ndocker-socket-link = '/a'").unwrap(), Some("/a".into()));
    let error = link("docker-socket = 'none'\ndocker-socket-link = '/a'").unwrap_err().to_string();
    assert!(error.contains("--docker-socket-link: the Docker API has no Unix socket"), "{error}");
}

#[test]
fn the_alert_delay_has_a_default_and_bounds() {
    let delay = |text: &str| with_file(text, DaemonArgs::default()).map(|it| it.0.alert_delay.as_secs());
    assert_eq!((delay("").unwrap(), delay("alert-delay = '4s'").unwrap()), (120, 4));
    assert!(delay("alert-delay = '0s'").unwrap_err().to_string().contains("--alert-delay"));
}

#[test]
fn live_restore_is_on_unless_it_is_turned_off() {
    let is_on = |text: &str, live_restore| {
        with_file(text, DaemonArgs { live_restore, ..DaemonArgs::default() }).unwrap().0.live_restore
    };
    assert!(is_on("", None) && is_on("live-restore = false", Some(true)));
    assert!(!is_on("live-restore = false", None) && !is_on("", Some(false)));
}

#[test]
fn a_port_for_dockers_clients_needs_all_of_tls_unless_it_is_on_loopback() {
    let open = "docker-hosts = [\"tcp://0.0.0.0:2376\"]\n";
    let tls = "docker-tls-ca = \"/ca\"\ndocker-tls-cert = \"/cert\"\n";
    for (text, says) in [(open.to_owned(), "root"), (format!("{open}{tls}"), "requires all of")] {
        let refused = with_file(&text, DaemonArgs::default()).unwrap_err().to_string();
        assert!(refused.contains(says), "{refused}");
    }
    let whole = format!("{open}{tls}docker-tls-key = \"/key\"");
    assert!(with_file(&whole, DaemonArgs::default()).unwrap().0.docker.tls.is_some());
    assert!(with_file(&format!("docker-without-tls = true\n{open}"), DaemonArgs::default()).is_ok());
    let closed = "docker-hosts = [\"tcp://127.0.0.1:2375\"]";
    assert!(with_file(closed, DaemonArgs::default()).is_ok());
}

#[test]
fn the_registry_needs_tls_unless_it_is_on_loopback() {
    let open = "registry-addr = \"0.0.0.0\"\n";
    let error = with_file(open, DaemonArgs::default()).unwrap_err().to_string();
    assert!(error.contains("--registry-addr: tokens would reach 0.0.0.0:5000 unencrypted"), "{error}");
    let tls = format!("{open}registry-tls-cert = \"/cert\"\nregistry-tls-key = \"/key\"");
    let files = with_file(&tls, DaemonArgs::default()).unwrap().0.registry.unwrap().tls.unwrap();
    assert_eq!((files.cert, files.key), ("/cert".into(), "/key".into()));
    let args = DaemonArgs { registry_addr: Some("127.0.0.1:80".into()), ..DaemonArgs::default() };
    assert_eq!(with_file(open, args).unwrap().0.registry.unwrap().addr.port(), 80);
}

#[test]
fn a_runtime_is_a_name_and_a_program() {
    let (config, _) = with_file("runtimes = [\"runc=/usr/sbin/runc\"]", DaemonArgs::default()).unwrap();
    assert_eq!(config.runtimes, BTreeMap::from([("runc".to_owned(), "/usr/sbin/runc".into())]));
    for (text, says) in [("runc", "expected NAME=PATH"), ("shoal=/x", "is reserved"), ("=/x", "is reserved")]
    {
        let args = DaemonArgs { runtimes: vec![text.into()], ..DaemonArgs::default() };
        let refused = with_file("", args).unwrap_err().to_string();
        assert!(refused.contains("--add-runtime") && refused.contains(says), "{refused}");
    }
}

#[test]
fn registries_without_tls_are_named_alone_or_by_their_network() {
    let read = |text: &str| {
        let text = format!("insecure-registries = [\"r.lan:5000\", \"{text}\"]");
        with_file(&text, DaemonArgs::default()).map(|(config, _)| config.insecure_registries)
    };
    assert_eq!(read("10.0.0.0/8").unwrap(), ["r.lan:5000", "10.0.0.0/8"]);
    for wrong in ["10.0.0.0/33", "http://r.lan"] {
        let refused = read(wrong).unwrap_err().to_string();
        assert!(refused.contains(&format!("--insecure-registry: invalid registry `{wrong}`")), "{refused}");
    }
}

#[test]
fn dns_flags_override_their_keys_and_are_validated() {
    let file = "dns = [\"fe80::1%eth0\"]\ndns-search = [\"lan\"]\ndns-options = [\"ndots:2\"]";
    let args = DaemonArgs { dns_search: vec!["corp".into()], ..DaemonArgs::default() };
    let servers = vec!["fe80::1%eth0".parse().unwrap()];
    let expected = DnsDefaults { servers, searches: vec!["corp".into()], options: vec!["ndots:2".into()] };
    assert_eq!(with_file(file, args).unwrap().0.dns, expected);
    let invalid = "dns = [\"ns1\"]\ndns-search = [\"a b\"]";
    let error = with_file(invalid, DaemonArgs::default()).unwrap_err().to_string();
    assert!(error.contains("--dns: `ns1` is not") && error.contains("--dns-search: `a b`"), "{error}");
}

#[test]
fn a_mirror_is_the_address_of_a_registry() {
    let mirrors =
        |text: &str| with_file(text, DaemonArgs::default()).map(|(config, _)| config.registry_mirrors);
    let given = mirrors("registry-mirrors = [\"https://m.example\", \"r.lan:5000=http://c.lan\"]").unwrap();
    assert_eq!(given.iter().map(|mirror| mirror.host.as_str()).collect::<Vec<_>>(), ["m.example", "c.lan"]);
    let refused = mirrors("registry-mirrors = [\"m.example\"]").unwrap_err().to_string();
    assert!(refused.contains("--registry-mirror") && refused.contains("https://HOST"), "{refused}");
}

#[test]
fn the_nodes_own_log_driver_is_checked_with_its_options() {
    let text = "log-driver = \"gelf\"
log-opts = [\"gelf-address=udp://logs:12201\", \"max-file=7\"]";
    let log = with_file(text, DaemonArgs::default()).unwrap().0.log;
    assert_eq!((log.driver, log.max_files, log.options.len()), (LogDriver::Gelf, 7, 1));
    let refused = with_file("log-driver = \"gelf\"", DaemonArgs::default()).unwrap_err().to_string();
    assert!(refused.contains("gelf-address is a required parameter"), "{refused}");
}

#[test]
fn the_configuration_file_is_decoded() {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "\u{feff}# München\r\n").unwrap();
    assert!(read(Some(file.path())).is_ok());
}

#[test]
fn marks_on_disks_are_percentages_in_their_order() {
    let marks = |text: &str| with_file(text, DaemonArgs::default()).map(|(config, _)| config.disk_marks);
    let given = marks("image-gc-high-threshold = 70\ndisk-pressure-threshold = 100").unwrap();
    assert_eq!(given, DiskMarks { collect_above: 70, collect_to: 70, refuse_above: 100 });
    for (text, says) in [
        ("image-gc-high-threshold = 70\nimage-gc-low-threshold = 71", "the high threshold, which is 70"),
        ("disk-pressure-threshold = 101", "--disk-pressure-threshold: invalid percentage `101`"),
    ] {
        let refused = marks(text).unwrap_err().to_string();
        assert!(refused.contains(says), "{refused}");
    }
}

#[test]
fn the_build_cache_size_has_a_default_and_is_validated() {
    let size =
        |text: &str| with_file(text, DaemonArgs::default()).map(|(config, _)| config.build_cache_bytes);
    assert_eq!(size("").unwrap(), 10 << 30);
    assert_eq!(size("build-cache-size = '512m'").unwrap(), 512 << 20);
    assert!(size("build-cache-size = 'large'").unwrap_err().to_string().contains("--build-cache-size"));
}

#[test]
fn an_unknown_key_is_named() {
    let error = with_file("data_dir = \"/srv\"", DaemonArgs::default()).unwrap_err();
    let text = format!("{error}: {}", std::error::Error::source(&error).unwrap());
    assert!(text.contains("data_dir") && text.contains("data-dir"), "{text}");
}

#[test]
fn a_missing_file_that_was_named_is_an_error() {
    let missing = Path::new("/nonexistent/config.toml");
    assert!(read(Some(missing)).unwrap_err().to_string().contains("/nonexistent/config.toml"));
}
