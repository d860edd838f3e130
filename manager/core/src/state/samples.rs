//! Golden state snapshots, one for each feature level and one for each snapshot format. Every later version must read them.
//!
//! `SHOAL_WRITE=1` writes the files of the current level and format if they are missing. Existing files never change.

use super::{
    AuditEvent, Change, State, StateSnapshot, Transaction, level_7_sample, level_8_sample, level_9_sample,
    level_11_sample, level_12_sample, level_13_sample, level_14_sample, level_15_sample,
};
use crate::testing::{TestHarness, network_in, node, service, stack};
use proto::testing::StoredValue;
use proto::{
    feature_level::FEATURE_LEVEL,
    model::{ManagerStatus, NodeId, PersonId, TaskState, Timestamp, TokenDigest, User, UserRole},
};
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};

/// The released feature levels, and the current one.
pub(super) const LEVELS: [u32; 5] = [7, 12, 13, 14, FEATURE_LEVEL];

/// A state with objects of every kind.
fn sample() -> State {
    let mut harness = TestHarness::new();
    // Ids with a letter: a slot made of digits only is read back as a replica number.
    for number in 11..=13 {
        harness.add(node(number).label("disk", "ssd").generic(&["gpu=2"]));
    }
    let manager = ManagerStatus { raft_id: 7, addr: "192.0.2.9:2377".into() };
    let id = harness.add(node(19).manager());
    harness.edit_node(id, |node| node.manager = Some(manager));
    let front = harness.add_network(network_in("front", "10.9.0.0/24"));
    let password = harness.add_secret("password", "hunter2");
    let password = harness.payload(password);
    let web = service("web").replicas(3).network(front).secret(&password).ingress_port(80).generic("gpu", 1);
    let web = harness.create(web);
    harness.create(service("agent").global().host_port(9100));
    harness.create(service("report").job(2, 1));
    harness.deploy(stack("shop").network("back").service(service("db")), false).unwrap();
    let store = harness.create(level_7_sample::store(front));
    harness.settle();
    // Half way through a rollout.
    harness.update_image(web, "web:2");
    harness.pass();
    harness.agents_obey();
    let eve = User {
        id: PersonId::from_bits(1),
        name: "eve".parse().unwrap(),
        level: UserRole::Operator,
        stacks: ["shop".parse().unwrap()].into(),
        stack_prefixes: Default::default(),
        token: TokenDigest([7; 32]),
        expiry: None,
        created_at: Timestamp(5),
    };
    harness.edit_cluster(|cluster| cluster.people = [(eve.id, eve)].into());
    harness.apply(&audit_event());
    level_7_sample::add(&mut harness, store, front);
    level_8_sample::add(&mut harness);
    level_9_sample::add(&mut harness);
    level_11_sample::add(&mut harness, front);
    level_12_sample::add(&mut harness);
    level_13_sample::add(&mut harness);
    level_14_sample::add(&mut harness);
    level_15_sample::add(&mut harness);
    harness
        .edit_cluster(|cluster| cluster.spec.build_constraints = vec!["node.role==worker".parse().unwrap()]);
    harness.state
}

/// A small state with an entry in every section of a snapshot.
fn small_sample() -> State {
    let mut harness = TestHarness::new();
    harness.add(node(1));
    harness.add_secret("password", "hunter2");
    harness.deploy(stack("shop").service(service("db").volume("data")), false).unwrap();
    harness.settle();
    harness.apply(&audit_event());
    harness.state
}

/// A transaction that records one audit event.
pub(super) fn audit_event() -> Transaction {
    let event = AuditEvent {
        at: Timestamp(6),
        who: "eve".into(),
        from: "192.0.2.1".into(),
        call: "UpdateService".into(),
        objects: vec!["service web".into()],
    };
    Transaction::of(vec![Change::Audit(Box::new(event))])
}

fn read(bytes: &[u8]) -> State {
    let image: StateSnapshot = rmp_serde::from_slice(bytes).unwrap();
    State::from_image(image).unwrap()
}

fn golden_path(kind: &str, version: u32) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("src/state/golden/{kind}-{version}.bin"))
}

/// Reads a golden file; panics if it is missing.
#[expect(clippy::disallowed_methods, reason = "golden files are read at run time")]
pub(super) fn golden(kind: &str, version: u32) -> Vec<u8> {
    let path = golden_path(kind, version);
    std::fs::read(&path).unwrap_or_else(|error| {
        panic!("cannot read {}: {error}; SHOAL_WRITE=1 writes the current version", path.display())
    })
}

/// Writes a golden file if `SHOAL_WRITE` is set and the file is missing.
#[expect(clippy::disallowed_methods, reason = "golden files are written on demand")]
pub(super) fn write_on_demand<T: Serialize>(kind: &str, version: u32, make: impl FnOnce() -> T) {
    let path = golden_path(kind, version);
    if std::env::var_os("SHOAL_WRITE").is_some() && !path.exists() {
        std::fs::write(path, rmp_serde::to_vec_named(&make()).unwrap()).unwrap();
    }
}

/// Lists the keys and values of `stored` that are lost when `decoded` is encoded again.
pub(super) fn lost_fields(stored: &[u8], decoded: &impl Serialize) -> Vec<String> {
    let generic = |bytes: &[u8]| rmp_serde::from_slice::<StoredValue>(bytes).unwrap();
    generic(stored).lost_in(&generic(&rmp_serde::to_vec_named(decoded).unwrap()))
}

#[test]
fn renamed_dropped_and_changed_fields_are_lost_but_added_ones_are_not() {
    use std::collections::BTreeMap;
    let value = |fields: &[(&'static str, u32)]| {
        BTreeMap::from([("tasks", vec![fields.iter().copied().collect::<BTreeMap<_, _>>()])])
    };
    let stored = rmp_serde::to_vec_named(&value(&[("a", 1), ("b", 2)])).unwrap();
    let lost = |fields: &[(&'static str, u32)]| lost_fields(&stored, &value(fields));
    assert_eq!(lost(&[("a", 1), ("b", 2), ("c", 3)]), [""; 0]);
    assert_eq!(lost(&[("a", 1), ("c", 2)]), [r#"/"tasks"/0/"b": missing"#]);
    assert_eq!(lost(&[("b", 2)]), [r#"/"tasks"/0/"a": missing"#]);
    assert_eq!(lost(&[("a", 1), ("b", 0)]), [r#"/"tasks"/0/"b": 2 became 0"#]);
}

#[test]
fn snapshots_of_every_format_are_read_whole() {
    #[derive(Deserialize)]
    struct Versioned {
        format: u32,
    }
    let format_of = |bytes: &[u8]| rmp_serde::from_slice::<Versioned>(bytes).unwrap().format;
    let current = format_of(&rmp_serde::to_vec_named(&State::default().to_image()).unwrap());
    write_on_demand("image", current, || small_sample().to_image());
    for format in 1..=current {
        let bytes = golden("image", format);
        assert_eq!(format_of(&bytes), format);
        let state = read(&bytes);
        let mut lost = lost_fields(&bytes, &state.to_image());
        // A state is always written in the current format.
        lost.retain(|path| !path.starts_with(r#"/"format""#));
        assert_eq!(lost, [""; 0], "format {format}");

        let tasks: Vec<_> = state.tasks().collect();
        let [task] = tasks[..] else { panic!("format {format}: {tasks:?}") };
        let node = NodeId::from_bits(1);
        assert_eq!((task.node, task.status.state), (Some(node), TaskState::Running));
        assert_eq!(state.service(task.service).unwrap().spec.name.to_string(), "db");
        assert_eq!(state.homes_of(&task.spec, task.slot).collect::<Vec<_>>(), [("data", node)]);
        assert_eq!((state.nodes().count(), state.networks().count(), state.stacks().count()), (1, 1, 1));
        assert_eq!((state.payloads().count(), state.audit(0).count()), (1, 1));
    }
}

#[test]
fn a_state_without_certificates_has_no_section_for_them() {
    use std::collections::BTreeMap;
    let bytes = rmp_serde::to_vec_named(&small_sample().to_image()).unwrap();
    let sections: BTreeMap<String, serde::de::IgnoredAny> = rmp_serde::from_slice(&bytes).unwrap();
    assert!(sections.contains_key("services"));
    assert!(!["certificates", "acme_account", "internal_ca"].iter().any(|name| sections.contains_key(*name)));
}

#[test]
fn states_of_earlier_programs_are_read_whole() {
    write_on_demand("level", FEATURE_LEVEL, || sample().to_image());
    for level in LEVELS {
        let bytes = golden("level", level);
        let state = read(&bytes);
        assert_eq!(state.cluster().unwrap().feature_level, level);
        assert_eq!(state.cluster().unwrap().spec.node_access, level >= 12, "level {level}");
        assert_eq!(state.cluster().unwrap().spec.build_constraints.len(), usize::from(level >= 12));
        let names: Vec<String> = state.services().map(|service| service.spec.name.to_string()).collect();
        for name in ["web", "agent", "report", "db"] {
            assert!(names.iter().any(|known| known == name), "level {level}: {name} is missing in {names:?}");
        }
        assert_eq!(
            (state.nodes().count(), state.payloads().count(), state.stacks().count()),
            (4, 1, 1 + usize::from(level >= 13) + usize::from(level >= 14))
        );
        assert_eq!(state.networks().count(), 3);
        assert_eq!((state.cluster().unwrap().people.len(), state.audit(0).count()), (1, 1));
        assert!(state.tasks().count() >= 9 && state.tasks().any(|task| !task.addresses.is_empty()));
        let again = rmp_serde::to_vec_named(&state.to_image()).unwrap();
        assert_eq!(read(&again), state, "level {level}");
        assert_eq!(lost_fields(&bytes, &state.to_image()), [""; 0], "level {level}");
        level_7_sample::assert_present(&state);
        if level >= 12 {
            level_8_sample::assert_present(&state);
            level_9_sample::assert_present(&state);
            level_11_sample::assert_present(&state);
            level_12_sample::assert_present(&state);
        }
        if level >= 13 {
            level_13_sample::assert_present(&state);
        }
        if level >= 14 {
            level_14_sample::assert_present(&state);
        }
        if level >= 15 {
            level_15_sample::assert_present(&state);
        }
    }
}
