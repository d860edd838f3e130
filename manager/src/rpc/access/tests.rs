//! The table of who may call what.

use super::*;
use crate::caller::Caller;
use http::HeaderMap;
use manager_core::authz::Proof;
use pki::{Identity, NodeIdentity, PeerInfo};
use proto::{
    model::{NodeId, PersonId, Timestamp, TokenDigest},
    testing::assert_generated,
};

const WORKER: CallerKind = node(Role::Worker);
const MANAGER: CallerKind = node(Role::Manager);

const fn node(role: Role) -> CallerKind {
    CallerKind::Node { node: NodeId::from_bits(7), role, issued: Timestamp(0), is_late: false }
}

fn person(level: UserRole, stacks: &[&str]) -> User {
    User {
        id: PersonId::from_bits(7),
        name: "eve".parse().unwrap(),
        level,
        stacks: stacks.iter().map(|stack| stack.parse().unwrap()).collect(),
        stack_prefixes: Default::default(),
        token: TokenDigest([0; 32]),
        expiry: None,
        created_at: Timestamp(0),
    }
}

#[test]
fn every_rpc_that_managers_serve_has_a_rule() {
    let of_nodes =
        ["shoal.v1.NodeLocal", "shoal.v1.NodeBackups", "shoal.v1.NodeEngine", "shoal.v1.NodePlugins"];
    let served: Vec<(String, bool)> = proto::wire::methods()
        .iter()
        .filter(|method| !of_nodes.contains(&method.service))
        .map(|method| (format!("/{}/{}", method.service, method.name), method.caller_streams))
        .collect();
    for (path, streams) in &served {
        let rule = rule_of(path).unwrap_or_else(|| panic!("{path} has no rule"));
        assert_eq!(rule.body == Body::Stream, *streams, "{path}");
        assert_eq!(rule.time_max.is_none(), *streams, "{path} has no bound");
    }
    let stale: Vec<&str> = rules()
        .map(|rule| rule.path)
        .filter(|path| !served.iter().any(|(served, _)| served == path))
        .collect();
    assert_eq!(stale, Vec::<&str>::new(), "rules without an rpc");
}

#[test]
fn the_table_says_who_may_call_what() {
    let people = [
        person(UserRole::Viewer, &[]),
        person(UserRole::Operator, &[]),
        person(UserRole::Admin, &[]),
        person(UserRole::Operator, &["shop"]),
    ];
    let mut lines = vec!["call stranger worker manager viewer operator admin stack-operator".to_owned()];
    lines.extend(rules().map(|rule| {
        let known = [CallerKind::Stranger, WORKER, MANAGER].map(|caller| may(rule.who, caller));
        let proof = CallerKind::Person(Proof::Certificate(PersonId::from_bits(7)));
        let of_people =
            people.iter().map(|person| may(rule.who, proof) && check_person(rule, person).is_ok());
        let all = known.into_iter().chain(of_people).map(|may| if may { "yes" } else { "-" });
        let path = rule.path.trim_start_matches("/shoal.v1.");
        [path].into_iter().chain(all).collect::<Vec<_>>().join(" ")
    }));
    assert_generated("manager/src/rpc/access/table.golden.txt", &aligned(&lines));
}

fn aligned(lines: &[String]) -> String {
    let widths = [37, 10, 8, 9, 8, 10, 7, 0];
    let line = |line: &String| {
        let cells = line.split(' ').zip(widths).map(|(cell, width)| format!("{cell:width$}"));
        cells.collect::<String>().trim_end().to_owned() + "\n"
    };
    lines.iter().map(line).collect()
}

#[test]
fn root_on_a_manager_may_do_all_that_people_may() {
    for rule in rules() {
        assert_eq!(may(rule.who, CallerKind::Local), rule.who.level().is_some() || rule.who == Who::Anyone);
    }
}

#[test]
fn a_node_that_comes_late_may_renew_its_certificate_and_nothing_else() {
    let (node, now) = (NodeId::from_bits(7), std::time::SystemTime::UNIX_EPOCH);
    let cluster = proto::model::ClusterId::from_bits(1);
    let late =
        NodeIdentity { node, role: Role::Manager, cluster, issued: now, not_before: now, not_after: now };
    let peer = PeerInfo {
        addr: "10.0.0.7:1".parse().unwrap(),
        identity: Some(Identity::Late(late)),
        known: Default::default(),
    };
    for rule in rules() {
        let caller = Caller::of_peer(&peer, rule.path, &HeaderMap::new());
        assert_eq!(caller.is_ok(), rule.path == "/shoal.v1.Ca/Renew", "{}", rule.path);
    }
}
