//! The filter of system calls beside another engine's, call by call.

use crate::support::{Node, Request};
use oci_spec::runtime::{LinuxSeccomp, LinuxSeccompAction};
use proto::model::confinement::Seccomp;
use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
};

/// Where Debian's golang-github-containers-common installs it.
const OTHER: &str = "/usr/share/containers/seccomp.json";
/// The differences, with their reasons.
const DIFFERENCES: &str = include_str!("system_calls.txt");

/// How much of a call is let through.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
enum Verdict {
    #[default]
    Refused,
    ByArguments,
    Allowed,
}

fn verdicts(filter: &LinuxSeccomp) -> BTreeMap<String, Verdict> {
    let mut verdicts = BTreeMap::new();
    for rule in filter.syscalls().iter().flatten() {
        let verdict = match (rule.action(), rule.args()) {
            (LinuxSeccompAction::ScmpActAllow, None) => Verdict::Allowed,
            (LinuxSeccompAction::ScmpActAllow, Some(_)) => Verdict::ByArguments,
            _ => continue,
        };
        for name in rule.names() {
            let known = verdicts.entry(name.clone()).or_insert(verdict);
            *known = if *known == Verdict::Allowed { *known } else { verdict };
        }
    }
    verdicts
}

/// The calls whose verdicts differ, each with a sign.
fn differences(node: &Node, other: &Seccomp, capabilities: &[&str]) -> BTreeSet<(char, String)> {
    let verdicts = |filter: Seccomp| {
        let mut request = Request::command(&["true"]);
        request.container.cap_add = capabilities.iter().map(ToString::to_string).collect();
        request.container.confinement.security.seccomp = filter;
        let spec = node.spec(&request);
        verdicts(spec.linux().as_ref().unwrap().seccomp().as_ref().unwrap())
    };
    let (ours, theirs) = (verdicts(Seccomp::Usual), verdicts(other.clone()));
    let of =
        |verdicts: &BTreeMap<String, Verdict>, call: &str| verdicts.get(call).copied().unwrap_or_default();
    let calls: BTreeSet<&String> = ours.keys().chain(theirs.keys()).collect();
    let sign = |call: &String| match (of(&ours, call), of(&theirs, call)) {
        (ours, theirs) if ours == theirs => None,
        (Verdict::Refused, _) => Some('-'),
        (_, Verdict::Refused) => Some('+'),
        _ => Some('?'),
    };
    calls.into_iter().filter_map(|call| Some((sign(call)?, call.clone()))).collect()
}

/// The differences that are written down for containers with the usual capabilities, or with all.
fn written_down(which: &str) -> BTreeSet<(char, String)> {
    let lines = DIFFERENCES.lines().filter(|line| line.starts_with(['+', '-', '?']));
    let calls = lines.flat_map(|line| {
        let mut words = line.split(' ');
        let sign = words.next().unwrap().chars().next().unwrap();
        let counts = words.next().is_some_and(|word| word == "any" || word == which);
        words.filter(move |_| counts).map(move |call| (sign, call.to_owned()))
    });
    calls.collect()
}

#[test]
fn the_filter_lets_through_what_another_engines_does_but_for_what_is_written_down() {
    if !cfg!(target_arch = "x86_64") {
        return test_skip::unsupported_host("the known differences are those of x86_64");
    }
    let profile = fs::read_to_string(OTHER).expect("install the package golang-github-containers-common");
    let other = Seccomp::Profile(profile.parse().unwrap());
    let node = Node::new();
    for (which, capabilities) in [("usual", &[][..]), ("all", &["ALL"])] {
        let (found, expected) = (differences(&node, &other, capabilities), written_down(which));
        let unexplained: Vec<_> = found.symmetric_difference(&expected).collect();
        assert!(
            unexplained.is_empty(),
            "with {which} capabilities, not as in system_calls.txt: {unexplained:?}"
        );
    }
}
