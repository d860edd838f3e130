//! Checks that only the borders and the state machine compare feature levels, so that every other rule exists once.

use super::wording::product_files_with;
use regex_lite::Regex;
use std::io;

/// Stored log entries replay under the rules of their own level.
const STATE_MACHINE: &str = "manager/core/src/state/";

/// The files that admit a peer or stored data, raise the level, or report on an upgrade.
const BORDERS: [&str; 8] = [
    "ctl/health/src/observed.rs",
    "ctl/src/commands/swarm/upgrade/mod.rs",
    "manager/core/src/cluster/features.rs",
    "manager/core/src/cluster/membership.rs",
    "manager/src/consensus/members.rs",
    "manager/src/consensus/raft/peer_levels.rs",
    "manager/src/recovery/backup/file.rs",
    "worker/src/session/mod.rs",
];

/// Matches a comparison with a level, except the test for a node that has never registered.
fn comparison() -> Regex {
    let compared = r"feature_level\s*([<>]=? [^0]|[=!]= )|[<>]=? [\w.]*feature_level";
    Regex::new(&format!(r"has_level\(|PREVIOUS_LEVEL\s*[<>]|[<>]=? PREVIOUS_LEVEL|{compared}"))
        .expect("the pattern is valid")
}

#[test]
fn no_rule_outside_the_state_machine_depends_on_a_feature_level() -> io::Result<()> {
    let mut found = product_files_with(&comparison())?;
    found.retain(|file| !file.starts_with(STATE_MACHINE) && file != "proto/src/feature_level.rs");
    assert_eq!(
        found, BORDERS,
        "older peers are rejected at the borders: see docs/contributing/stored-formats.md"
    );
    Ok(())
}

#[test]
fn the_common_forms_of_a_gate_are_found() {
    for gate in [
        "state.has_level(14)",
        "it.feature_level < VOLUMES_LEVEL",
        "13 <= node.feature_level",
        "level >= PREVIOUS_LEVEL",
    ] {
        assert!(comparison().is_match(gate), "{gate}");
    }
}
