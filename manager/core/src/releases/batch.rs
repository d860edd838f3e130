//! Applies the updates of a release that no longer wait.

use super::order;
use crate::{
    queries::dependencies,
    requests::{
        registry_login,
        stack::{self, Applied, NewIds, Selection},
    },
    stacks,
    state::{
        State,
        records::releases::{Phase, Progress, Release},
    },
};
use proto::model::{
    Content, Name, Problems, StackSpec, Timestamp,
    stack::{PRE_START_LABEL, stack_of},
};
use std::collections::BTreeSet;

/// The inputs of a batch.
pub(super) struct Batch<'a> {
    pub state: &'a State,
    pub release: &'a Release,
    /// The contents of the secrets and configs. Only the first batch has them.
    pub contents: Option<&'a [Content]>,
    pub ids: &'a NewIds,
    pub now: Timestamp,
}

/// Returns the waiting services that may be updated now.
pub(super) fn ready(state: &State, release: &Release) -> BTreeSet<Name> {
    waiting(release).filter(|name| order::blocker(state, release, name).is_none()).cloned().collect()
}

fn waiting(release: &Release) -> impl Iterator<Item = &Name> {
    release.progress.services.keys().filter(|name| release.withholds(name))
}

impl Batch<'_> {
    /// Applies the updates in `ready`, and returns the release's progress after that.
    ///
    /// They conflict with the waiting ones if a port, route or alias moves between services. Then the steps and their dependencies
    /// go first, and all other services change together.
    pub(super) fn apply(&self, ready: &BTreeSet<Name>) -> Result<(Applied, Progress), Problems> {
        self.apply_only(ready).or_else(|_| {
            let Release { spec, progress, .. } = self.release;
            let mut first = BTreeSet::new();
            for (name, phase) in &progress.services {
                if *phase != Phase::Done && order::is_step(spec, name) {
                    first.insert(name.clone());
                    first.extend(dependencies::dependencies(spec, name).iter().map(|it| it.service.clone()));
                }
            }
            if first.is_empty() && order::earlier_step(self.state, self.release).is_none() {
                self.apply_only(&waiting(self.release).cloned().collect())
            } else {
                self.apply_only(&(ready & &first))
            }
        })
    }

    fn apply_only(&self, selected: &BTreeSet<Name>) -> Result<(Applied, Progress), Problems> {
        let Self { state, release, contents, ids, now } = *self;
        let mut spec = StackSpec::clone(&release.spec);
        if contents.is_none() {
            use_newest_external_payloads(state, &mut spec);
        }
        // A later batch must not undo what users have changed in the other services since the first.
        let is_skipped =
            |name: &Name| !selected.contains(name) && (contents.is_none() || release.withholds(name));
        let is_last = waiting(release).all(|name| selected.contains(name));
        let mut removed = if is_last { obsolete_steps(state, &spec) } else { BTreeSet::new() };
        if release.options.prune {
            removed.extend(crate::volumes::displaced(state, &spec, selected));
        }
        let selection = Selection {
            skipped: spec.services.iter().map(|one| one.spec.name.clone()).filter(is_skipped).collect(),
            reruns: release.reruns.clone(),
            removed,
            prune: is_last && release.options.prune,
            ..Selection::default()
        };
        let mut applied =
            stack::apply_selected(state, spec, contents.unwrap_or_default().to_vec(), &selection, ids, now)?;
        let mut logins = release.logins.clone();
        logins.retain(|name, _| !selection.skipped.contains(name));
        registry_login::give(state, &mut applied.transaction, &logins);
        let mut progress = release.progress.clone();
        progress
            .services
            .extend(selected.iter().map(|name| (name.clone(), applied_phase(&applied, name, now))));
        Ok((applied, progress))
    }
}

/// Returns the phase of a service that has just received the release's spec.
pub(super) fn applied_phase(applied: &Applied, name: &Name, now: Timestamp) -> Phase {
    let Some(service) = applied.state.service_named(name) else { return Phase::Done };
    let waits = applied.state.stack(applied.stack).is_some_and(|stack| stack.waiting.contains(&service.id));
    Phase::Applied { revision: service.revision.number, since: (!waits).then_some(now), ready_since: None }
}

/// Returns the `pre_start` steps that the services of `spec` no longer have.
pub(super) fn obsolete_steps(state: &State, spec: &StackSpec) -> BTreeSet<Name> {
    let is_named = |name: &str| spec.services.iter().any(|one| one.spec.name.as_str() == name);
    let members =
        state.stack_named(&spec.name).into_iter().flat_map(|stack| stacks::services_of(state, stack));
    let steps = members.filter(|it| it.spec.labels.get(PRE_START_LABEL).is_some_and(|owner| is_named(owner)));
    steps.map(|it| it.spec.name.clone()).filter(|name| !is_named(name.as_str())).collect()
}

/// Updates a stored spec, so that applying it does not undo the rotation of a secret or config that the stack does not own.
pub(super) fn use_newest_external_payloads(state: &State, spec: &mut StackSpec) {
    for used in spec.services.iter_mut().flat_map(|one| one.spec.task.container.payloads_mut()) {
        if let Some(payload) = state.payload(used.payload)
            && stack_of(&payload.spec.labels) != Some(spec.name.as_str())
        {
            used.edition = payload.newest();
        }
    }
}
