//! Secrets and configs by their names: what people write of a service, in place of which ids and editions are stored.

use manager_core::{
    queries::find::{self, FindError},
    state::State,
};
use proto::{
    model::{
        PayloadKind, Problems,
        field_path::{self as field, Field},
    },
    wire,
};

/// Puts ids and editions in the place of what the user called the secrets and configs of a spec.
pub(super) fn find(state: &State, spec: &mut wire::ServiceSpec, problems: &mut Problems) {
    find_or(state, spec, problems, |_, _| None);
}

/// The same where `own` knows some that the cluster need not have yet.
pub(super) fn find_or(
    state: &State,
    spec: &mut wire::ServiceSpec,
    problems: &mut Problems,
    own: impl Fn(PayloadKind, &wire::PayloadUse) -> Option<wire::PayloadUse>,
) {
    let Some(container) = spec.task.as_mut().and_then(|task| task.container.as_mut()) else { return };
    let kinds = [
        (PayloadKind::Secret, field::SECRET, &mut container.secrets),
        (PayloadKind::Config, field::CONFIG, &mut container.configs),
    ];
    for (kind, option, uses) in kinds {
        let mut index = 0;
        uses.retain_mut(|used| {
            let entry = option.at(index);
            index += 1;
            match own(kind, used) {
                Some(found) => {
                    *used = found;
                    true
                }
                None => find_one(state, kind, entry, used, problems),
            }
        });
    }
}

fn find_one(
    state: &State,
    kind: PayloadKind,
    option: Field,
    used: &mut wire::PayloadUse,
    problems: &mut Problems,
) -> bool {
    let found = find::payload(state, kind, &used.payload).map_err(|error| match error {
        FindError::NotFound { .. } => {
            format!("{error}: create it first with `shoal {kind} create {} FILE`", used.payload)
        }
        error => error.to_string(),
    });
    let Some(payload) = problems.take(option, found) else { return false };
    if used.edition == 0 {
        used.edition = payload.newest();
    } else if payload.current(used.edition).is_none() {
        let message = format!(
            "{kind} `{}` no longer has version {}: omit the version to use the latest",
            payload.spec.name, used.edition
        );
        problems.add(option, message);
        return false;
    }
    (used.payload, used.name) = (payload.id.to_string(), payload.spec.name.to_string());
    true
}

#[cfg(test)]
mod tests {
    use super::*;
    use manager_core::testing::{TestHarness, service};
    use proto::model::Roll;

    fn found(harness: &TestHarness, uses: Vec<wire::PayloadUse>) -> Result<Vec<wire::PayloadUse>, String> {
        let mut spec = wire::ServiceSpec::from(&service("web").build());
        let container = spec.task.as_mut().unwrap().container.as_mut().unwrap();
        container.secrets = uses;
        let mut problems = Problems::default();
        find(&harness.state, &mut spec, &mut problems);
        let secrets = spec.task.unwrap().container.unwrap().secrets;
        problems.finish(secrets).map_err(|problems| problems.to_string())
    }

    #[test]
    fn a_secret_is_found_by_its_name_and_its_newest_content_is_used_unless_another_is_named() {
        let mut harness = TestHarness::new();
        let key = harness.add_secret("key", "one");
        let used = harness.payload(key);
        harness.create(service("web").secret(&used));
        harness.update_payload(key, "two", Roll::Restart);
        let named = |payload: &str, edition| wire::PayloadUse {
            payload: payload.into(),
            edition,
            ..Default::default()
        };
        for name in ["key".to_owned(), key.to_string(), key.to_string()[..10].to_owned()] {
            let used = &found(&harness, vec![named(&name, 0)]).unwrap()[0];
            assert_eq!((&used.payload, used.name.as_str(), used.edition), (&key.to_string(), "key", 2));
        }
        assert_eq!(found(&harness, vec![named("key", 1)]).unwrap()[0].edition, 1);
        let refused = found(&harness, vec![named("key", 7), named("nope", 0)]).unwrap_err();
        assert_eq!(
            refused,
            "--secret: secret `key` no longer has version 7: omit the version to use the latest\n\
             --secret: secret `nope` was not found: create it first with `shoal secret create nope FILE`"
        );
    }
}
