//! The same files read by docker's own client: what `docker stack config` prints for those that it accepts, beside what
//! `shoal stack config` does.

use super::testing::{loaded, shop_of};
use crate::parse::{bytes, duration, words};
use compose::{Node, Report, Value, yaml};
use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
    process::Command,
};

/// Those that docker accepts. The others have `name`, `include`, `extends`, a `depends_on` with conditions or ports in quotes.
const ACCEPTED: [&str; 8] = ["base", "gitlab", "monitoring", "queue", "rails", "site", "swarm", "wordpress"];

/// What the two print differently, and why that is right: the end of the keys that lead there.
const DIFFERENT: [(&str, &str); 9] = [
    (".create_host_path", "the short syntax creates the source in docker compose, but not in Swarm"),
    (".env_file", "its variables are in the environment, where docker lists it again"),
    (".RAILS_LOG_LEVEL", "docker takes comments of an env_file for values, docker compose does not"),
    (".REDIS_URL", "docker leaves the quotes of an env_file in place, docker compose does not"),
    (".SECRET_KEY_BASE", "docker leaves the quotes of an env_file in place, docker compose does not"),
    ("version", "it says nothing, and docker fills it in"),
    ("x-logging", "it is no part of the stack"),
    (".host_ip", "docker publishes at every address, without a word"),
    ("networks.traefik-public.name", "it is external, and its name is its key"),
];

fn fixtures() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).with_file_name("compose").join("tests/fixtures")
}

fn printed_by_docker(name: &str) -> String {
    std::fs::read_to_string(fixtures().join(format!("docker/{name}.yml"))).expect("it was recorded")
}

/// Every value by the keys that lead to it, however it is written. What is empty or the default is left out.
fn values(node: &Node, path: &str, found: &mut BTreeMap<String, String>) {
    let key = path.rsplit('.').next().unwrap_or(path);
    match &node.value {
        Value::Map(map) if key == "depends_on" => {
            found.extend(map.iter().map(|(key, _)| (format!("{path}[{}]", key.text), String::new())));
        }
        Value::Map(map) if key == "extra_hosts" => {
            let host = |(key, node): (&compose::Key, &Node)| format!("{path}[{}:{}]", key.text, node.value);
            found.extend(map.iter().map(host).map(|host| (host, String::new())));
        }
        Value::List(list) if matches!(key, "depends_on" | "extra_hosts") => {
            found.extend(list.iter().map(|one| (format!("{path}[{}]", one.value), String::new())));
        }
        Value::Text(text) if matches!(key, "command" | "entrypoint") => {
            let words = words::split(text).expect("the fixtures have good commands");
            found.extend(words.into_iter().enumerate().map(|(nth, word)| (format!("{path}[{nth}]"), word)));
        }
        Value::Map(map) => map.iter().for_each(|(key, node)| {
            let path = if path.is_empty() { key.text.clone() } else { format!("{path}.{}", key.text) };
            values(node, &path, found);
        }),
        Value::List(list) => {
            list.iter().enumerate().for_each(|(nth, node)| values(node, &format!("{path}[{nth}]"), found));
        }
        Value::Null => {}
        scalar => {
            let text = scalar.to_string();
            let plain = match key {
                "delay" | "monitor" | "window" | "interval" | "timeout" | "start_period"
                | "stop_grace_period" => duration::parse_ms(&text).map(|ms| ms.to_string()).unwrap_or(text),
                "memory" | "size" => bytes::parse(&text).map(|size| size.to_string()).unwrap_or(text),
                _ => text,
            };
            let is_default = matches!(
                (key, plain.as_str()),
                ("protocol", "tcp")
                    | ("delay", "0")
                    | ("read_only" | "external" | "internal" | "attachable", "false")
            );
            if !is_default {
                found.insert(path.to_owned(), plain);
            }
        }
    }
}

fn values_of(tree: &Node) -> BTreeMap<String, String> {
    let mut found = BTreeMap::new();
    values(tree, "", &mut found);
    found
}

#[test]
fn docker_reads_the_same_files_the_same() {
    let mut differences = Vec::new();
    for name in ACCEPTED {
        let ours = values_of(&loaded(&format!("{name}.yml"), &[]).0.tree);
        let report = Report::default();
        let theirs = values_of(&yaml::documents(name, &printed_by_docker(name), &report)[0]);
        assert_eq!(report.errors().len(), 0, "{name}");
        assert!(theirs.len() > 5, "{name}");
        let keys: BTreeSet<&String> = ours.keys().chain(theirs.keys()).collect();
        for key in keys.into_iter().filter(|key| ours.get(*key) != theirs.get(*key)) {
            if !DIFFERENT.iter().any(|(known, _)| {
                key.starts_with(known) || key.ends_with(known) || key.contains(&format!("{known}["))
            }) {
                differences.push(format!(
                    "{name}: {key}: ours {:?}, docker's {:?}",
                    ours.get(key),
                    theirs.get(key)
                ));
            }
        }
    }
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}

#[test]
fn what_docker_prints_becomes_the_same_stack() {
    // Docker reads files of variables otherwise.
    for name in ACCEPTED.into_iter().filter(|name| *name != "rails") {
        let (mut ours, errors, _) = shop_of(&format!("{name}.yml"), &[]);
        let printed = printed_by_docker(name).replace('$', "$$");
        let (theirs, others, _) = shop_of("printed.yml", &[("printed.yml", &printed)]);
        assert_eq!((errors, others), (vec![], vec![]), "{name}");
        // Docker prints binds in long syntax, which does not create the source.
        let tasks = ours.services.iter_mut().filter_map(|service| service.spec.as_mut()?.task.as_mut());
        for mount in tasks.flat_map(|task| &mut task.container).flat_map(|container| &mut container.mounts) {
            mount.bind.iter_mut().for_each(|bind| bind.create_source = false);
            mount.bind.take_if(|bind| *bind == Default::default());
        }
        assert_eq!(ours, theirs, "{name}");
    }
}

#[test]
fn what_was_recorded_is_what_docker_prints() {
    // The client of Debian 12 has no `stack config`.
    let client =
        std::env::var_os("DOCKER_BUILD_CLIENTS").map(|directory| PathBuf::from(directory).join("bin/docker"));
    let Some(client) = client.filter(|client| client.exists()) else {
        return test_skip::missing_tool("docker in DOCKER_BUILD_CLIENTS (from micromamba)");
    };
    let folder = fixtures();
    for name in ACCEPTED {
        let file = format!("{name}.yml");
        let mut docker = Command::new(&client);
        docker.args(["stack", "config", "-c", &file]).current_dir(&folder).env("GITLAB_HOME", "/srv");
        let output = docker.output().expect("it was there a moment ago");
        let printed =
            String::from_utf8_lossy(&output.stdout).replace(&folder.display().to_string(), "/project");
        assert_eq!(printed, printed_by_docker(name), "{name}: {}", String::from_utf8_lossy(&output.stderr));
    }
}
