//! Every form of option values with texts that are random, damaged and nearly valid: none makes a reader panic, what is read
//! is written so that it reads as the same again, and an error names what is wrong. Those of autoscaling are in
//! `spec/autoscale_text_tests.rs`.

use super::*;
use proptest::prelude::*;
use proto::{
    testing::{names_it, near},
    wire,
};
use std::fmt::{Debug, Display};

/// Looks at what a text was read as: `write` makes a text of it that reads as the same.
pub(crate) fn survives<T: Debug + PartialEq, E: Display>(
    text: &str,
    read: impl Fn(&str) -> Result<T, E>,
    write: impl Fn(&T) -> String,
) -> Result<(), TestCaseError> {
    match read(text) {
        Ok(value) => {
            let written = write(&value);
            let again = read(&written).map_err(|error| error.to_string());
            prop_assert_eq!(again, Ok(value), "{:?} is written {:?}", text, written);
        }
        Err(error) => prop_assert!(names_it(&error, text), "{:?}: {}", text, error),
    }
    Ok(())
}

/// Fields in one line.
pub(crate) fn line(fields: impl IntoIterator<Item = Option<String>>) -> String {
    fields.into_iter().flatten().map(|text| csv::field(&text)).collect::<Vec<_>>().join(",")
}

/// A field, unless its value is empty.
pub(crate) fn given(key: &str, value: impl ToString) -> Option<String> {
    Some(value.to_string()).filter(|value| !value.is_empty()).map(|value| format!("{key}={value}"))
}

proptest! {
    #[test]
    fn any_duration_is_survived(text in near(&["1m30s", "1.5h", "300ms", "0", "+5s", "2160h0m0s", "0.000000001s", "7us"])) {
        survives(&text, duration::parse_ms, |ms| duration::go_text(*ms))?;
        let _ = since::parse_ms(&text, i64::MIN / 2);
    }

    #[test]
    fn any_time_is_survived(text in near(&["2026-01-02T13:23:37Z", "2026-01-02T13:23:37.5+01:00", "1767225600.25", "42m"])) {
        survives(&text, |text| since::parse_ms(text, 0), |ms| format!("{}ms", ms.unsigned_abs())).or_else(|error| {
            // Only what was written as a span reads as the same.
            if duration::parse_ms(&text).is_ok_and(|ms| ms > 0) { Err(error) } else { Ok(()) }
        })?;
    }

    #[test]
    fn any_number_is_survived(text in near(&["64m", "1.5g", "512MiB", "100", "0.25", "4e9", "18446744073709551615", "-500", "1tb"])) {
        survives(&text, bytes::parse, ToString::to_string)?;
        survives(&text, cpus::parse_nanos, |nanos| format!("{}.{:09}", nanos / 1_000_000_000, nanos % 1_000_000_000))?;
        survives(&text, number::count, ToString::to_string)?;
        survives(&text, number::large_count, ToString::to_string)?;
        survives(&text, number::score, ToString::to_string)?;
        survives(&text, number::ratio, ToString::to_string)?;
    }

    #[test]
    fn any_published_port_is_survived(text in near(&[
        "8080:80/tcp", "9000-9002:90-92/udp", "127.0.0.1:53:53/udp", "[fd00::5]:8080:80", "80", "10.0.0.0/24:80:80",
        "published=8080,target=80,mode=host", "target=80,protocol=sctp,traffic=local-first", "host-ip=10.0.0.1,target=1,published=2",
    ])) {
        let write = |ports: &Vec<wire::PublishedPort>| {
            let port = &ports[0];
            let protocol = match port.protocol() {
                wire::published_port::Protocol::Udp => "udp",
                wire::published_port::Protocol::Sctp => "sctp",
                _ => "tcp",
            };
            line([
                given("target", port.target), given("published", port.published).filter(|_| port.published > 0),
                given("protocol", protocol), given("host-ip", &port.host_ip),
                (port.mode() == wire::published_port::Mode::Host).then(|| "mode=host".into()),
                (port.traffic() == wire::published_port::Traffic::LocalFirst).then(|| "traffic=local-first".into()),
            ])
        };
        // The first of a range stands for all.
        let read = |text: &str| publish::parse(text).map(|mut ports| { ports.truncate(1); ports });
        survives(&text, read, write)?;
    }

    #[test]
    fn any_mount_is_survived(text in near(&[
        "type=bind,source=/a,target=/b,readonly", "source=data,target=/data", "type=tmpfs,target=/t,tmpfs-size=64m,tmpfs-mode=1777",
        "\"source=/a,b\",dst=/x,type=bind", "target=/only", "type=tmpfs,dst=/t,tmpfs-opt=exec,tmpfs-opt=uid=5",
    ])) {
        survives(&text, mount::parse, |mount| line([
            Some(format!("type={}", match mount.kind() {
                wire::mount::Kind::Bind => "bind",
                wire::mount::Kind::Tmpfs => "tmpfs",
                _ => "volume",
            })),
            given("source", &mount.source), given("target", &mount.target),
            mount.read_only.then(|| "readonly".into()),
            mount.tmpfs_size_bytes.map(|size| format!("tmpfs-size={size}")),
            mount.tmpfs_mode.map(|mode| format!("tmpfs-mode={mode:o}")),
            given("tmpfs-opt", mount.tmpfs_options.join(",")),
        ]))?;
    }

    #[test]
    fn any_folder_in_memory_is_survived(text in near(&["/run:rw,noexec,size=65536k,mode=700", "/tmp", "/x:ro,size=1.5g", "/x:exec,uid=5,size=9%"])) {
        survives(&text, tmpfs::parse, |mount| format!("{}:{}", mount.target, tmpfs::options(mount)))?;
    }

    #[test]
    fn any_probe_is_survived(text in near(&[
        "http=8080/ready,interval=2s,retries=5", "https=443", "tcp=5432,timeout=1s", "grpc=50051/app.Health", "\"cmd=test -e /a,b\",start-period=1m",
    ])) {
        if let Err(error) = probe::parse(&text) {
            prop_assert!(names_it(&error, &text), "{:?}: {}", text, error);
        }
    }

    #[test]
    fn any_network_is_survived(text in near(&["name=front,alias=www,alias=web", "host", "front", "10.0.9.0/24", "fd00::/64", "mtu=1400"])) {
        survives(&text, attachment::parse, |connection| match connection {
            attachment::Connection::Own(own) => match own {
                wire::TaskNetwork::Host => "host",
                wire::TaskNetwork::None => "none",
                _ => "bridge",
            }.to_owned(),
            attachment::Connection::Cluster(network) => {
                let aliases = network.aliases.iter().map(|alias| given("alias", alias));
                line([given("name", &network.network)].into_iter().chain(aliases))
            }
        })?;
        survives(&text, network::subnet, ToString::to_string)?;
        survives(&text, network::address, ToString::to_string)?;
        let _ = network::apply_option(&text, &mut wire::NetworkSpec::default());
    }

    #[test]
    fn any_secret_is_survived(text in near(&["key", "source=key,target=/etc/tls.key,uid=101,gid=102,mode=0400", "src=key,mode=440"])) {
        survives(&text, payload_use::parse, |used| line([
            given("source", &used.payload), given("target", &used.target), given("uid", used.uid), given("gid", used.gid),
            used.mode.map(|mode| format!("mode={mode:o}")),
        ]))?;
    }

    #[test]
    fn any_line_of_fields_and_words_is_survived(text in near(&["a,\"b,\"\"c\"\"\",d", "sh -c 'echo \"a b\"' x\\ y", "\"\""])) {
        if let Some(fields) = csv::split(&text) {
            let written = fields.iter().map(|field| csv::field(field)).collect::<Vec<_>>().join(",");
            prop_assert_eq!(csv::split(&written), Some(fields));
        }
        if let Ok(words) = words::split(&text) {
            let written = words.iter().map(|word| proto::shell::quote(word)).collect::<Vec<_>>().join(" ");
            prop_assert_eq!(words::split(&written), Ok(words));
        }
    }

    #[test]
    fn any_variable_label_and_filter_is_survived(text in near(&["A=1", "PATH", "# no\nA=b c\n\nB", "label=a=b", "name=web", "max-size=5m", "max-file=2"])) {
        for read in env::file("f", &text, |_| Some("ours".into())) {
            match read {
                Ok(variable) => prop_assert!(variable.find('=').is_some_and(|at| at > 0), "{:?}", variable),
                // The line is identified by its number, because its text can be a secret.
                Err(error) => prop_assert!(error.to_string().starts_with("f line "), "{:?}: {}", text, error),
            }
        }
        survives(&text, pairs::label, |(key, value)| format!("{key}={value}"))?;
        if let Err(error) = log_options::apply(&text, &mut wire::LogConfig::default()) {
            prop_assert!(names_it(&error, &text), "{:?}: {}", text, error);
        }
        for read in filters::parse(std::slice::from_ref(&text), &["label", "name"]) {
            if let Err(error) = read {
                prop_assert!(names_it(&error, &text.to_ascii_lowercase()) || names_it(&error, &text), "{:?}: {}", text, error);
            }
        }
    }
}
