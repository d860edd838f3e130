//! The effects of a deployment that a user must confirm once: lost variables, and ports that close.

use super::{
    port_access,
    stack::{StackChange, StackObject},
};
use crate::state::State;
use proto::{model::StackSpec, wire::StackText};
use std::collections::BTreeSet;

/// The most names that a question lists.
const NAMES_MAX: usize = 100;

/// Returns a sentence for each. `text` is the source that the deployment stores.
pub fn of(state: &State, spec: &StackSpec, text: Option<&StackText>, changes: &[StackChange]) -> Vec<String> {
    let last = state.stack_named(&spec.name).map(|it| it.spec.variables.clone()).unwrap_or_default();
    let (new, source) = (&spec.variables, state.source(&spec.name));
    let is_stored = |name: &String| {
        source.is_some_and(|it| it.variables.0.get(name).is_some_and(|value| !value.is_empty()))
    };
    let was_missing = |name: &String| last.unset.contains(name) || last.defaulted.contains(name);
    // Removing or emptying a stored variable by name confirms its default.
    let is_removed = |name: &String| {
        source.is_some_and(|it| {
            it.removed_variables.contains(name)
                || it.repository.is_none() && text.is_some() && is_stored(name)
        })
    };
    let missing = new.unset.iter().chain(new.defaulted.iter().filter(|name| !is_removed(name)));
    let gone: BTreeSet<&String> =
        missing.filter(|name| last.set.contains(*name) || is_stored(name) && !was_missing(name)).collect();
    let unset = new.unset.iter().filter(|name| !last.unset.contains(*name) && !gone.contains(name));

    let mut questions = Vec::new();
    questions
        .extend(listed(unset).map(|names| format!("these variables are not set, and become empty: {names}")));
    questions.extend(listed(gone).map(|names| {
        format!("the last release or the stored variables have values that this deployment lacks: {names}")
    }));
    for change in changes {
        let StackObject::Service { before: Some(before), after: Some(after) } = &change.object else {
            continue;
        };
        questions.extend(port_access::closing(before, after).map(|port| {
            let published = port.published.map(|it| it.to_string()).unwrap_or_default();
            format!(
                "port {0} of service {1} is public, and will admit only the cluster's nodes (0.0.0.0:{published}:{0} keeps it open)",
                port.target, change.name
            )
        }));
    }
    questions
}

fn listed<'a>(names: impl IntoIterator<Item = &'a String>) -> Option<String> {
    let names = Vec::from_iter(names.into_iter().map(|name| name.escape_debug().to_string()));
    let more = names
        .len()
        .checked_sub(NAMES_MAX + 1)
        .map(|more| format!(", and {} more", more + 1))
        .unwrap_or_default();
    (!names.is_empty()).then(|| names[..names.len().min(NAMES_MAX)].join(", ") + &more)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        requests::stack::{self, NewIds},
        sources,
        state::{Transaction, records::sources::Source},
        testing::{TestHarness, service, stack as stack_of},
    };
    use proto::model::variables::VariableUse;

    /// Returns a stack with the variable `PASSWORD` in this state.
    fn shop(state: &str) -> StackSpec {
        let names = |own| BTreeSet::from_iter((own == state).then(|| "PASSWORD".to_owned()));
        let variables =
            VariableUse { set: names("set"), defaulted: names("defaulted"), unset: names("unset") };
        StackSpec { variables, ..stack_of("shop").service(service("web")).build() }
    }

    #[test]
    fn a_missing_variable_is_confirmed_once() {
        for (last, new, asks) in [
            ("", "set", false),
            ("", "defaulted", false),
            ("", "unset", true),
            ("set", "", false),
            ("set", "defaulted", true),
            ("set", "unset", true),
            ("defaulted", "defaulted", false),
            ("defaulted", "unset", true),
            ("unset", "unset", false),
        ] {
            let mut harness = TestHarness::new();
            let ids = NewIds::draw(&shop(last), &mut crate::scheduler::TrialIds::default());
            harness.apply(
                &stack::apply(&harness.state, shop(last), Vec::new(), false, &ids, harness.now)
                    .unwrap()
                    .transaction,
            );
            let questions = of(&harness.state, &shop(new), None, &[]);
            assert_eq!(
                questions.iter().filter(|it| it.ends_with(": PASSWORD")).count(),
                usize::from(asks),
                "{last} {new}"
            );
        }
    }

    #[test]
    fn a_stored_variable_counts_until_it_is_removed() {
        let (mut harness, spec) = (TestHarness::new(), shop("defaulted"));
        let source = Source {
            variables: [("PASSWORD", "1"), ("OTHER", "2")].into_iter().collect(),
            ..Source::default()
        };
        harness.apply(&Transaction::of(vec![sources::store(&harness.state, &spec.name, source)]));
        assert_eq!(of(&harness.state, &spec, None, &[]).len(), 1);
        let edit = sources::edit(
            &harness.state,
            None,
            &spec.name,
            &Default::default(),
            &["PASSWORD".to_owned()],
            &[],
        )
        .unwrap();
        harness.apply(&Transaction::of(vec![sources::store(&harness.state, &spec.name, edit.source)]));
        assert_eq!(of(&harness.state, &spec, None, &[]), [""; 0]);
    }
}
