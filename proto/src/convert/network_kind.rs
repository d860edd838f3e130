//! Kinds of networks on the wire: a driver's name and its options, as docker has them.

use crate::model::{
    Macvlan, NetworkKind, Problems,
    field_path::{self as field, Field},
};
use std::collections::{BTreeMap, HashMap};

const DRIVER: Field = field::DRIVER;
const PARENT: &str = "parent";
const MODE: &str = "macvlan_mode";

/// The driver and its options.
pub(super) fn to_wire(kind: &NetworkKind) -> (String, HashMap<String, String>) {
    let options = match kind {
        NetworkKind::Overlay | NetworkKind::Bridge => HashMap::new(),
        NetworkKind::Macvlan(Macvlan { parent, mode }) => {
            HashMap::from([(PARENT.to_owned(), parent.to_string()), (MODE.to_owned(), mode.to_string())])
        }
    };
    let driver = if *kind == NetworkKind::Overlay { "" } else { kind.driver() };
    (driver.to_owned(), options)
}

/// Reads a kind, noting every problem; no driver is an overlay.
pub(super) fn from_wire(
    driver: &str,
    options: HashMap<String, String>,
    problems: &mut Problems,
) -> NetworkKind {
    let mut options: BTreeMap<String, String> = options.into_iter().collect();
    let kind = match driver {
        "" | "overlay" => NetworkKind::Overlay,
        "bridge" => NetworkKind::Bridge,
        "macvlan" => macvlan(&mut options, problems).map_or(NetworkKind::Overlay, NetworkKind::Macvlan),
        "host" | "none" => {
            problems.add(
                DRIVER,
                format!(
                    "`{driver}` is predefined on every node: use it with 'service create --network {driver}'"
                ),
            );
            NetworkKind::Overlay
        }
        "ipvlan" => {
            problems.add(DRIVER, "`ipvlan` networks are not supported: use macvlan, overlay or bridge");
            NetworkKind::Overlay
        }
        other => {
            let shown: String = other.chars().take(60).collect();
            problems.add(DRIVER, format!("unknown driver `{shown}`: use overlay, bridge or macvlan"));
            NetworkKind::Overlay
        }
    };
    for option in options.keys() {
        let shown: String = option.chars().take(60).collect();
        let known = match driver {
            "macvlan" => "parent, macvlan_mode and mtu",
            "" | "overlay" => "mtu and encrypted",
            _ => "mtu",
        };
        problems.add(field::OPT, format!("unknown option `{shown}` for this driver: use {known}"));
    }
    kind
}

/// What is asked of a network, whatever its kind.
#[derive(Debug, Clone, Copy)]
pub(super) struct Wanted {
    pub(super) ingress: bool,
    pub(super) internal: bool,
    pub(super) attachable: bool,
}

/// Notes what a network can't be that is not an overlay; `has_subnets` tells whether those are given that it needs.
pub(super) fn check(kind: &NetworkKind, wanted: Wanted, has_subnets: [bool; 2], problems: &mut Problems) {
    if wanted.ingress && *kind != NetworkKind::Overlay {
        problems
            .add(field::INGRESS, format!("a {} network does not span nodes: use an overlay", kind.driver()));
    }
    if !matches!(kind, NetworkKind::Macvlan(_)) {
        return;
    }
    if wanted.attachable {
        let why = "a running container cannot be connected to a macvlan network: attach a service instead, which replaces its tasks";
        problems.add(field::ATTACHABLE, why);
    }
    if wanted.internal {
        let why = "a macvlan network cannot be isolated from other hosts on its link: use an overlay";
        problems.add(field::INTERNAL, why);
    }
    if has_subnets != [true, true] {
        let why = "required for a macvlan network: specify the subnet of the parent link, and its IPv6 subnet with --ipv6";
        problems.add(field::SUBNET, why);
    }
}

fn macvlan(options: &mut BTreeMap<String, String>, problems: &mut Problems) -> Option<Macvlan> {
    let mode = match options.remove(MODE) {
        Some(mode) => problems.take(field::OPT.labeled("--opt macvlan_mode"), mode.parse()),
        None => Some(Default::default()),
    };
    let Some(parent) = options.remove(PARENT) else {
        problems.add(
            field::OPT.labeled("--opt parent"),
            "a macvlan network requires a parent interface, such as parent=eth1",
        );
        return None;
    };
    let parent = problems.take(field::OPT.labeled("--opt parent"), parent.parse());
    Some(Macvlan { parent: parent?, mode: mode? })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(driver: &str, options: &[(&str, &str)]) -> (NetworkKind, String) {
        let mut problems = Problems::default();
        let options = options.iter().map(|(key, value)| (key.to_string(), value.to_string())).collect();
        let kind = from_wire(driver, options, &mut problems);
        (kind, problems.to_string())
    }

    #[test]
    fn a_kind_comes_back_from_the_wire_unchanged() {
        let macvlan = read("macvlan", &[("parent", "eth1.7"), ("macvlan_mode", "private")]).0;
        assert_eq!(macvlan.driver(), "macvlan");
        for kind in [NetworkKind::Overlay, NetworkKind::Bridge, macvlan] {
            let (driver, options) = to_wire(&kind);
            let mut problems = Problems::default();
            assert_eq!((from_wire(&driver, options, &mut problems), problems), (kind, Problems::default()));
        }
    }

    #[test]
    fn what_is_wrong_with_a_driver_is_told_with_what_would_be_right() {
        for (driver, options, says) in [
            ("macvlan", &[][..], "--opt parent: a macvlan network requires a parent interface"),
            ("macvlan", &[("parent", "a/b")], "--opt parent: invalid interface name `a/b`"),
            ("macvlan", &[("parent", "eth1"), ("macvlan_mode", "x")], "--opt macvlan_mode: unknown mode `x`"),
            ("overlay", &[("parent", "eth1")], "--opt: unknown option `parent`"),
            ("host", &[], "service create --network host"),
            ("ipvlan", &[], "use macvlan"),
            ("weave", &[], "unknown driver `weave`"),
        ] {
            let problems = read(driver, options).1;
            assert!(problems.starts_with(says) || problems.contains(says), "{driver}: {problems}");
        }
    }
}
