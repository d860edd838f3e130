//! Removes the names of other stacks' objects from the errors and warnings of a user who is limited to stacks.
//!
//! Changes are validated against the whole state, so any conflict can name such an object. Filtering the finished message also
//! covers the errors that are added later.

use super::seen;
use crate::{
    queries::ownership::{is_own_volume, known_stacks, mounting_stacks},
    state::State,
};
use proto::model::User;
use std::collections::BTreeSet;

const PLACEHOLDER: &str = "<hidden>";

/// The names that one user must not learn.
pub struct Redaction<'a> {
    user: &'a User,
    state: &'a State,
    request: String,
    /// Pairs of a name and its kind, without volumes.
    foreign: BTreeSet<(String, String)>,
}

impl<'a> Redaction<'a> {
    /// Returns `None` for a user who sees everything. Names in the encoded `request` stay, because the user knows them.
    pub fn new(user: &'a User, state: &'a State, request: &[u8]) -> Option<Self> {
        if user.stacks.is_empty() {
            return None;
        }
        let mut foreign = &names(state) - &names(&seen(user, state));
        let stacks = known_stacks(state).filter(|stack| !user.has_stack(stack));
        foreign.extend(stacks.map(|stack| (stack.to_owned(), "stack".to_owned())));
        Some(Self { user, state, request: String::from_utf8_lossy(request).into_owned(), foreign })
    }

    /// Replaces each such name in a message.
    pub fn apply(&self, message: &str) -> String {
        let is_separator = |c: char| !c.is_ascii_alphanumeric() && !"_-.".contains(c);
        let mut redacted = String::new();
        for chunk in message.split_inclusive(is_separator) {
            let word = chunk.trim_end_matches(is_separator);
            // A period can be part of a name, precede a task's slot, or end the sentence.
            let mut ends = [word.len()].into_iter().chain(word.rmatch_indices('.').map(|(end, _)| end));
            match ends.find(|&end| self.hides(&word[..end], &redacted, &chunk[end..])) {
                Some(end) => redacted.extend([PLACEHOLDER, &chunk[end..]]),
                None => redacted.push_str(chunk),
            }
        }
        redacted
    }

    fn hides(&self, name: &str, before: &str, after: &str) -> bool {
        let named = self.foreign.range((name.to_owned(), String::new())..).take_while(|(it, _)| it == name);
        let mut kinds =
            named.map(|(_, kind)| kind.as_str()).chain(self.is_foreign_volume(name).then_some("volume"));
        // A name such as `registry` is also an ordinary word.
        let is_name = |kind: &str| {
            name.contains('_')
                || (before.ends_with('`') && after.starts_with(['`', '.']))
                || [
                    kind,
                    &format!("{kind}s"),
                    "task",
                    "by",
                    &format!("{PLACEHOLDER},"),
                    &format!("{PLACEHOLDER} and"),
                ]
                .iter()
                .any(|lead| before.trim_end().ends_with(lead))
        };
        let is_whole =
            |(start, _): (usize, &str)| !self.request[start + name.len()..].starts_with(['-', '_']);
        kinds.any(is_name) && !self.request.match_indices(name).any(is_whole)
    }

    fn is_foreign_volume(&self, name: &str) -> bool {
        self.state.volumes_named(name).next().is_some()
            && !is_own_volume(self.user, self.state, name)
            && !mounting_stacks(self.state, name)
                .into_iter()
                .flatten()
                .any(|stack| self.user.has_stack(stack))
    }
}

/// Returns the names and kinds of all objects but the edge service and the ingress network, which every stack uses.
fn names(state: &State) -> BTreeSet<(String, String)> {
    let services = state
        .services()
        .filter(|it| !it.spec.task.edge)
        .map(|it| (it.spec.name.to_string(), "service".to_owned()));
    let networks = state
        .networks()
        .filter(|it| !it.spec.ingress)
        .map(|it| (it.spec.name.to_string(), "network".to_owned()));
    let payloads = state.payloads().map(|it| (it.spec.name.to_string(), it.spec.kind.to_string()));
    services.chain(networks).chain(payloads).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        authz::tests::person,
        testing::{TestHarness, node, service},
    };
    use proto::model::UserRole;

    #[test]
    fn a_message_keeps_only_the_names_that_the_user_sees_or_sent() {
        let mut harness = TestHarness::new();
        harness.add(node(1));
        harness.create(service("shop_web").of_stack("shop").volume("shop_data"));
        harness.create(service("bank_web").of_stack("bank").volume("bank_data"));
        harness.create(service("registry"));
        harness.add_secret("tls_key", "content");
        harness.settle();
        let user = person(UserRole::Operator, &["shop"]);
        let redaction = Redaction::new(&user, &harness.state, b"\n\x07tls_key\x12\x06bank-1").unwrap();
        for (message, expected) in [
            ("`tls_key` is in use by service `bank_web`", "`tls_key` is in use by service `<hidden>`"),
            (
                "shop_web.1 and bank_web.2 mount shop_data, bank_data.",
                "shop_web.1 and <hidden>.2 mount shop_data, <hidden>.",
            ),
            ("host a.test belongs to stack bank", "host a.test belongs to stack <hidden>"),
            ("services bank_web, registry", "services <hidden>, <hidden>"),
            (
                "the registry of `registry` \u{2026} bank_web2",
                "the registry of `<hidden>` \u{2026} bank_web2",
            ),
        ] {
            assert_eq!(redaction.apply(message), expected);
        }
        assert!(Redaction::new(&person(UserRole::Viewer, &[]), &harness.state, &[]).is_none());
    }
}
