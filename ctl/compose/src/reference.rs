//! Generates `docs/reference/compose.md` from the keys that the parser looks up.

use crate::{KeyPath, Report, model::Project, yaml};
use proto::testing::{assert_generated, markdown_text};
use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
};

const HEAD: &str = "# Compose keys

<!-- Generated from the parser by `SHOAL_WRITE=1 cargo test -p compose reference`. Do not edit. -->

This page lists every key that `shoal stack deploy` recognizes, in its long syntax. The keys mean what the Compose
specification defines, and its short forms work too. Shoal's own keys start with `x-`, except `deploy.autoscale`. One that is
misplaced or misspelled is an error, as is any unknown key without `x-`. Other `x-` keys are ignored. See
[Stacks](stacks.md) for how files are merged and deployed. Unlike in Compose, a service without `restart` is restarted
after a failure, and after any exit unless it [runs once](stacks.md#run-a-service-once).
";

/// A file with every section that has keys of its own. The test fails if the parser knows another one.
const EVERY_SECTION: &str = "
networks: {NAME: {ipam: {config: [{}]}, external: {}}}
volumes: {NAME: {external: {}, x-backup: {}}}
secrets: {NAME: {external: {}}}
configs: {NAME: {external: {}}}
services:
  NAME:
    blkio_config:
      {device_read_bps: [{}], device_read_iops: [{}], device_write_bps: [{}], device_write_iops: [{}]}
    build: {secrets: [{}], ulimits: {NAME: {}}}
    configs: [{}]
    depends_on: {NAME: {}}
    deploy:
      autoscale: {schedules: [{}]}
      placement: {preferences: [{}]}
      resources:
        limits: {}
        reservations: {devices: [{}], generic_resources: [{discrete_resource_spec: {}}]}
      restart_policy: {}
      rollback_config: {}
      update_config: {}
      x-schedule: {}
    devices: [{}]
    gpus: [{}]
    healthcheck: {}
    logging: {}
    networks: {NAME: {}}
    ports: [{}]
    pre_start: [{}]
    post_start: [{}]
    pre_stop: [{}]
    secrets: [{}]
    ulimits: {NAME: {}}
    volumes: [{bind: {}, tmpfs: {}, volume: {}, x-backup: {}}]
    x-routes: [{tls: {}}]
";

/// Keys that are resolved while the files are loaded, before the model is read.
const RESOLVED_ON_LOAD: [(&str, &str); 4] = [
    ("", "include"),
    ("services.NAME", "env_file"),
    ("services.NAME", "extends"),
    ("services.NAME", "label_file"),
];

/// What the parser does with a key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Support {
    Yes,
    /// Accepted without a warning.
    NoEffect,
    /// Ignored with this warning.
    No(String),
    /// An error with this reason.
    Rejected(String),
}

type Keys = BTreeMap<&'static str, Support>;

thread_local! {
    /// The keys that were looked up, by the path of their section.
    static KEYS: RefCell<BTreeMap<String, Keys>> = RefCell::default();
    /// The paths that the parser reads as sections.
    static SECTIONS: RefCell<BTreeSet<String>> = RefCell::default();
}

pub fn record(section: &KeyPath, key: &'static str, support: Support) {
    KEYS.with_borrow_mut(|keys| keys.entry(section.to_string()).or_default().insert(key, support));
}

pub fn record_section(path: &KeyPath) {
    SECTIONS.with_borrow_mut(|sections| sections.insert(path.to_string()));
}

fn section(keys: &Keys) -> String {
    let mut text = String::new();
    for (title, wanted) in [("Supported", Support::Yes), ("Accepted without effect", Support::NoEffect)] {
        let matching = keys.iter().filter(|(_, support)| **support == wanted);
        let names: Vec<String> = matching.map(|(key, _)| format!("`{key}`")).collect();
        if !names.is_empty() {
            text += &format!("\n{title}: {}.\n", names.join(", "));
        }
    }
    let (mut ignored, mut rejected) = (String::new(), String::new());
    for (key, support) in keys {
        let (rows, reason) = match support {
            Support::No(reason) => (&mut ignored, reason),
            Support::Rejected(reason) => (&mut rejected, reason),
            Support::Yes | Support::NoEffect => continue,
        };
        *rows += &format!("| `{key}` | {} |\n", markdown_text(reason));
    }
    for (title, rows) in [("Ignored with a warning", ignored), ("Rejected", rejected)] {
        if !rows.is_empty() {
            text += &format!("\n| {title} | Reason or alternative |\n| --- | --- |\n{rows}");
        }
    }
    text
}

#[test]
fn the_reference_page_is_current() {
    let report = Report::default();
    Project::read(&yaml::documents("compose.yaml", EVERY_SECTION, &report)[0], &report);
    let mut sections = KEYS.take();
    for (path, key) in RESOLVED_ON_LOAD {
        sections.get_mut(path).unwrap().insert(key, Support::Yes);
    }
    let own: BTreeSet<_> = sections
        .values()
        .flat_map(Keys::keys)
        .filter(|key| key.starts_with("x-") && **key != "x-options")
        .collect();
    assert_eq!(own, crate::extensions::KEYS.iter().map(|(key, _)| key).collect());
    let missing: Vec<String> =
        SECTIONS.take().into_iter().filter(|path| !sections.contains_key(path)).collect();
    assert!(missing.is_empty(), "add these to EVERY_SECTION: {missing:?}");

    // Sections with the same keys share one entry.
    let mut entries: Vec<(Vec<String>, &Keys)> = Vec::new();
    for (path, keys) in &sections {
        let title =
            if path.is_empty() { "Top level".into() } else { format!("`{}`", path.replace("[0]", "[]")) };
        match entries.iter_mut().find(|(_, other)| *other == keys) {
            Some((titles, _)) => titles.push(title),
            None => entries.push((vec![title], keys)),
        }
    }
    let mut page = HEAD.to_owned();
    for (titles, keys) in entries {
        page += &format!("\n## {}\n", titles[0]);
        if titles.len() > 1 {
            page += &format!("\nAlso {}.\n", titles[1..].join(", "));
        }
        page += &section(keys);
    }
    assert_generated("docs/reference/compose.md", &page);
}
