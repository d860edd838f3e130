//! What services of a stack find as files: the stack's own secrets and configs, which may not be there yet, and those of
//! the cluster.

use super::payload_uses;
use crate::clock::RandomIds;
use manager_core::state::State;
use proto::{
    convert,
    model::{Id, IdSource, PayloadId, PayloadKind, PayloadName, Problems},
    wire,
};
use std::collections::BTreeMap;

/// The ids of a stack's own.
pub(super) type Ids = BTreeMap<(PayloadKind, PayloadName), PayloadId>;

/// Ids for secrets and configs that may have to be made. What has no good name is refused later.
pub(super) fn new_ids(wanted: &wire::StackSpec) -> Ids {
    let key = |spec: &wire::PayloadSpec| {
        Some((convert::payload_kind(spec.kind).ok()?, spec.name.parse::<PayloadName>().ok()?))
    };
    wanted.payloads.iter().filter_map(key).map(|key| (key, Id::from_bits(RandomIds.next_bits()))).collect()
}

/// Puts ids in the place of what the user called the secrets and configs of a spec. Which contents of the stack's own are
/// found is decided when it is applied.
pub(super) fn find(state: &State, own: &Ids, spec: &mut wire::ServiceSpec, problems: &mut Problems) {
    payload_uses::find_or(state, spec, problems, |kind, used| {
        let name = used.payload.parse::<PayloadName>().ok()?;
        let new = *own.get(&(kind, name.clone()))?;
        let payload = state.payload_named(kind, &name).map_or(new, |present| present.id);
        Some(wire::PayloadUse {
            payload: payload.to_string(),
            name: name.to_string(),
            edition: 1,
            ..used.clone()
        })
    });
}

#[cfg(test)]
mod tests {
    use super::*;
    use manager_core::testing::{TestHarness, service, stack};

    #[test]
    fn services_find_what_the_stack_makes_and_what_is_there_and_all_else_is_named() {
        let mut harness = TestHarness::new();
        let there = harness.add_secret("there", "x");
        let known = harness.add_secret("shop_known", "x");
        let stack =
            stack("shop").secret("shop_new", "a").secret("shop_known", "b").service(service("shop_web"));
        let spec = wire::StackSpec::from(&stack.build());
        let own = new_ids(&spec);
        let found = |names: &[&str]| {
            let mut spec = spec.services[0].spec.clone().unwrap();
            let used = |name: &&str| wire::PayloadUse { payload: name.to_string(), ..Default::default() };
            spec.task.as_mut().unwrap().container.as_mut().unwrap().secrets =
                names.iter().map(used).collect();
            let mut problems = Problems::default();
            find(&harness.state, &own, &mut spec, &mut problems);
            let secrets = spec.task.unwrap().container.unwrap().secrets;
            let ids: Vec<String> = secrets.into_iter().map(|used| used.payload).collect();
            problems.finish(ids).map_err(|problems| problems.to_string())
        };
        let new = own[&(PayloadKind::Secret, "shop_new".parse().unwrap())];
        let expected = [there, new, known].map(|id| id.to_string());
        assert_eq!(found(&["there", "shop_new", "shop_known"]).unwrap(), expected);
        assert_eq!(
            found(&["gone", "shop_new", "lost"]).unwrap_err(),
            "--secret: secret `gone` was not found: create it first with `shoal secret create gone FILE`\n\
             --secret: secret `lost` was not found: create it first with `shoal secret create lost FILE`"
        );
    }
}
