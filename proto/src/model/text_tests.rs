//! Everything that is read from a text, with texts that are random, damaged and nearly valid: none makes a reader panic, what
//! is read is written so that it reads as the same again, and an error names what is wrong.

use super::*;
use crate::{
    convert::check_image_reference,
    testing::{names_it, near},
};
use generic_resource::parse_generic_resources;
use proptest::prelude::*;
use std::{fmt, str::FromStr};

/// Reads a text, writes what it says and reads that.
fn survives<T>(text: &str) -> Result<(), TestCaseError>
where
    T: FromStr<Err: fmt::Display> + fmt::Display + fmt::Debug + PartialEq,
{
    match text.parse::<T>() {
        Ok(value) => {
            let written = value.to_string();
            let read = written.parse::<T>().map_err(|error| error.to_string());
            prop_assert_eq!(read, Ok(value), "{:?} is written {:?}", text, written);
        }
        Err(error) => prop_assert!(names_it(&error, text), "{:?}: {}", text, error),
    }
    Ok(())
}

proptest! {
    #[test]
    fn any_constraint_is_survived(text in near(&[
        "node.role==worker", "node.labels.disk != ssd", "node.labels.zone in (a, b)", "node.hostname =~ ^w[0-9]+$",
        "node.labels.cores > 8", "node.ip==10.0.0.0/8", "node.platform.os notin (windows)", "engine.labels.x==1",
    ])) {
        survives::<Constraint>(&text)?;
    }

    #[test]
    fn any_preference_is_survived(text in near(&["spread=node.labels.zone", "spread=engine.labels.rack"])) {
        survives::<Preference>(&text)?;
    }

    #[test]
    fn any_schedule_is_survived(text in near(&[
        "*/5 * * * *", "0 8 * * 1-5", "30 2 L FEB,MAR ?", "*/20 * * * * *", "@daily", "0 0 * * 5#2", "Europe/Berlin", "UTC",
    ])) {
        // It is quoted with single blanks, and there is nothing to quote of none.
        let fields = text.split_whitespace().collect::<Vec<_>>().join(" ");
        if !fields.is_empty() {
            survives::<CronExpression>(&fields)?;
        }
        survives::<ZoneName>(&text)?;
    }

    #[test]
    fn any_template_is_survived(text in near(&[
        "{{.Node.Hostname}}-{{.Task.Slot}}", "x{{ .Service.Labels.tier }}", "{{index .Service.Labels \"a.b\"}}", "}}{{", "plain",
    ])) {
        if let Ok(template) = text.parse::<Template>() {
            let filled = template.fill(|field| format!("<{field}>"));
            prop_assert!(text.contains("{{") || filled == text, "{:?} became {:?}", text, filled);
        }
    }

    #[test]
    fn any_limit_or_setting_of_the_kernel_is_survived(text in near(&[
        "nofile=1024:4096", "memlock=-1", "core=0", "net.core.somaxconn=1024", "kernel.shmmax=1", "net.ipv4.conf.eth0.forwarding=1",
    ])) {
        survives::<Ulimit>(&text)?;
        survives::<Sysctl>(&text)?;
    }

    #[test]
    fn any_host_and_address_is_survived(text in near(&[
        "db:10.0.0.9", "six:[fd00::5]", "host.docker.internal:host-gateway", "10.0.0.0/24", "fd00::/8", "0.0.0.0", "127.0.0.1", "::",
    ])) {
        survives::<ExtraHost>(&text)?;
        survives::<HostIp>(&text)?;
    }

    #[test]
    fn any_host_pattern_is_survived(text in near(&["Shop.example.com", "*.example.com.", "xn--bcher-kva.test", "localhost"])) {
        survives::<HostPattern>(&text)?;
    }

    #[test]
    fn any_word_is_survived(text in near(&[
        "SIGTERM", "usr1", "9", "SIGRTMIN+3", "50%", "2", "linux/amd64", "linux/arm/v7", "shop_web", "db_password.v2",
        "running", "eth0.100", "vepa", "manager", "drain",
    ])) {
        survives::<Signal>(&text)?;
        survives::<MinAvailable>(&text)?;
        survives::<Platform>(&text)?;
        survives::<Name>(&text)?;
        survives::<PayloadName>(&text)?;
    }

    #[test]
    fn any_range_of_versions_is_survived(text in near(&["1.25.x", "^1.2", ">=1.2, <1.5", "~1.25.3", ">=2.0.0-rc.1", "*", "16"])) {
        survives::<TagRange>(&text)?;
        if let Ok(range) = text.parse::<TagRange>() {
            range.newest(&text, ["1.25.3", text.as_str()]);
        }
    }

    #[test]
    fn any_generic_resource_is_survived(texts in prop::collection::vec(near(&["gpu=2", "gpu=UUID1", "ssd=/dev/sdb", "gpu=UUID2"]), 0..4)) {
        match parse_generic_resources(texts.iter().map(String::as_str)) {
            Ok(read) => {
                let written: Vec<String> = read.iter().flat_map(|(kind, resource)| {
                    let values = resource.to_string();
                    values.split(',').map(|value| format!("{kind}={value}")).collect::<Vec<_>>()
                }).collect();
                prop_assert_eq!(parse_generic_resources(written.iter().map(String::as_str)), Ok(read));
            }
            Err(error) => prop_assert!(names_it(&error, &texts.join(" ")), "{:?}: {}", texts, error),
        }
    }

    #[test]
    fn any_image_name_is_survived(text in near(&[
        "nginx", "registry.example.com:5000/team/app:1.2", "docker.io/library/redis@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef",
    ])) {
        if let Err(error) = check_image_reference(&text) {
            // Of nothing there is nothing to show.
            prop_assert!(text.is_empty() || names_it(&error, &text), "{:?}: {}", text, error);
        }
    }
}
