//! Converts the keys of a service that describe its container.

use super::{
    confinement,
    converter::{Converter, is_true, unique, unless_default},
    health, hooks, mounts, payloads,
    spec::NAMESPACE,
};
use crate::{
    parse::{duration, env, number},
    spec::lists::{name_of, normal_capability},
};
use compose::{
    At,
    model::{Project, Service},
};
use proto::{
    convert::{ARGUMENT_BYTES_MAX, check_image_reference},
    model::{ExtraHost, Signal, Sysctl, Template, Ulimit, field_path as field},
    wire::{ContainerSpec, DnsConfig},
};

/// Returns the container of a service, without its devices.
pub fn convert(
    service: &Service,
    image: &At<String>,
    stack: &str,
    project: &Project,
    cx: &mut Converter,
) -> ContainerSpec {
    cx.record(field::IMAGE, image);
    cx.take(field::IMAGE, image, check_image_reference(image));
    let (cap_add, cap_drop) = capabilities(service, cx);
    let stop_signal = cx.parse(field::STOP_SIGNAL, &service.stop_signal, str::parse::<Signal>);
    let mut container = ContainerSpec {
        image: image.value.clone(),
        entrypoint: cx.strings(field::ENTRYPOINT, &service.entrypoint),
        args: cx.strings(field::ARG, &service.command),
        env: environment(service, cx),
        labels: cx.labels(field::CONTAINER_LABEL, &service.labels),
        workdir: cx.text(field::WORKDIR, &service.working_dir),
        user: cx.text(field::USER, &service.user),
        groups: cx.strings(field::GROUP, &service.group_add),
        hostname: cx.text(field::HOSTNAME, &service.hostname),
        read_only: is_true(&service.read_only),
        mounts: mounts::convert(&service.mounts, stack, project, cx),
        cap_add,
        cap_drop,
        stop_signal: stop_signal.map(|signal| signal.to_string()).unwrap_or_default(),
        stop_grace_period_ms: cx.parse(
            field::STOP_GRACE_PERIOD,
            &service.stop_grace_period,
            duration::parse_ms,
        ),
        hosts: hosts(service, cx),
        dns: unless_default(DnsConfig {
            servers: cx.strings(field::DNS, &service.dns),
            searches: cx.strings(field::DNS_SEARCH, &service.dns_search),
            options: cx.strings(field::DNS_OPTION, &service.dns_opt),
        }),
        ulimits: ulimits(service, cx),
        sysctls: sysctls(service, cx),
        oom_score_adj: cx.parse(field::OOM_SCORE_ADJ, &service.oom_score_adj, number::score).unwrap_or(0),
        health: service.healthcheck.as_ref().and_then(|check| health::convert(check, cx)),
        confinement: confinement::convert(&service.confinement, cx),
        init: cx.copy(field::INIT, &service.init).unwrap_or_default(),
        tty: is_true(&service.tty),
        stdin_open: is_true(&service.stdin_open),
        post_start: hooks::convert(field::POST_START, &service.post_start, cx),
        pre_stop: hooks::convert(field::PRE_STOP, &service.pre_stop, cx),
        ..Default::default()
    };
    container.labels.insert(NAMESPACE.to_owned(), stack.to_owned());
    payloads::mount(service, stack, project, &mut container, cx);
    container
}

fn capabilities(service: &Service, cx: &mut Converter) -> (Vec<String>, Vec<String>) {
    let [added, dropped] = [&service.cap_add, &service.cap_drop].map(|names| {
        unique(names.iter().map(|name| name.with(normal_capability(name))).collect(), PartialEq::eq)
    });
    for both in dropped.iter().filter(|name| added.contains(name)) {
        let message = format!("`{}` is also in cap_add: remove it from one of them", both.value);
        cx.reject(field::CAP_DROP, both, message);
    }
    (cx.list(field::CAP_ADD, added), cx.list(field::CAP_DROP, dropped))
}

fn environment(service: &Service, cx: &mut Converter) -> Vec<String> {
    // Sorted, so that moving a line in the file replaces no tasks.
    let mut sorted = service.environment.clone();
    sorted.sort_by(|one, other| one.0.cmp(&other.0));
    for (_, text) in &mut sorted {
        // Compose has no templates, so the braces can be meant for the application.
        if Template::is_in(text) && text.parse::<Template>().is_err() {
            text.value = Template::escape(text);
        }
    }
    let variables = cx.entries(field::ENV, &assignments(&sorted, cx), check_variable);
    cx.list(field::ENV, unique(variables, |old, new| name_of(old) == name_of(new)))
}

/// Rejects a variable before the validation of the spec would quote its value, which can be a secret.
fn check_variable(variable: &str) -> Result<String, String> {
    env::variable(variable, |_| None).map_err(|error| error.to_string())?;
    let cause = if variable.contains('\0') {
        "contains a NUL character, which cannot be passed to a process".to_owned()
    } else if variable.len() > ARGUMENT_BYTES_MAX {
        format!("has {} bytes: must be at most {ARGUMENT_BYTES_MAX}", variable.len())
    } else if Template::sample(variable).is_err() {
        "has an invalid template in its name: remove the braces".to_owned()
    } else {
        return Ok(variable.to_owned());
    };
    let name: String = name_of(variable).escape_debug().take(60).collect();
    Err(format!("`{name}=...` {cause}"))
}

/// Joins names and values for a field whose entries are `NAME=VALUE`.
fn assignments(pairs: &[(String, At<String>)], cx: &Converter) -> Vec<At<String>> {
    for (_, value) in pairs.iter().filter(|(name, _)| name.contains('=')) {
        cx.report.error(
            &value.place,
            &value.path,
            "a name ends at `=`, so the rest becomes part of the value: move it there",
        );
    }
    pairs.iter().map(|(name, value)| value.with(format!("{name}={}", value.value))).collect()
}

fn hosts(service: &Service, cx: &mut Converter) -> Vec<String> {
    let entries = service.extra_hosts.iter().map(|(name, ip)| ip.with(format!("{name}:{}", ip.value)));
    let hosts = cx.entries(field::HOST, &entries.collect::<Vec<_>>(), str::parse::<ExtraHost>);
    cx.strings(field::HOST, &unique(hosts, PartialEq::eq))
}

fn ulimits(service: &Service, cx: &mut Converter) -> Vec<String> {
    let entries =
        service.ulimits.iter().map(|it| it.name.with(format!("{}={}:{}", it.name.value, it.soft, it.hard)));
    let limits = cx.entries(field::ULIMIT, &entries.collect::<Vec<_>>(), str::parse::<Ulimit>);
    cx.strings(field::ULIMIT, &limits)
}

fn sysctls(service: &Service, cx: &mut Converter) -> Vec<String> {
    let sysctls = cx.entries(field::SYSCTL, &assignments(&service.sysctls, cx), str::parse::<Sysctl>);
    cx.strings(field::SYSCTL, &unique(sysctls, |old, new| old.name() == new.name()))
}
