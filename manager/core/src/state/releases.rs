//! The releases of stacks.

use super::{
    Event, ObjectId, Refusal, State,
    apply::put,
    records::releases::{History, Progress, Release},
};
use proto::model::{Payload, ServiceSpec, Stack, StackId, stack::stack_of};
use std::sync::Arc;

impl State {
    /// Returns a stack's releases, oldest first.
    pub fn releases(&self, stack: StackId) -> &[Arc<Release>] {
        self.history(stack).map_or(&[], |history| &history.releases)
    }

    /// Returns a stack's newest release.
    pub fn latest_release(&self, stack: StackId) -> Option<&Release> {
        self.releases(stack).last().map(Arc::as_ref)
    }

    /// Returns the stack that deployed a service. `docker stack deploy` only sets labels, so its services have none.
    pub(crate) fn stack_with(&self, service: &ServiceSpec) -> Option<&Stack> {
        let name = stack_of(&service.labels)?;
        let stack: &Stack = self.stacks().find(|stack| stack.spec.name.as_str() == name)?.as_ref();
        stack.spec.services.iter().any(|one| one.spec.name == service.name).then_some(stack)
    }

    pub(crate) fn history(&self, stack: StackId) -> Option<&History> {
        self.releases.get(&stack).map(Arc::as_ref)
    }

    /// Returns the state without releases, for a dry run in which all updates are already applied.
    pub(crate) fn without_releases(&self) -> State {
        State { releases: Default::default(), ..self.clone() }
    }

    /// Returns the versions of a secret or config that the releases of its stack keep.
    pub(crate) fn released_versions(&self, payload: &Payload) -> Vec<u64> {
        let history = self.stack_owning(payload).and_then(|stack| self.history(stack.id));
        history.into_iter().flat_map(|it| it.versions_of(payload.id)).collect()
    }

    fn stack_owning(&self, payload: &Payload) -> Option<&Arc<Stack>> {
        let name = stack_of(&payload.spec.labels)?;
        self.stacks().find(|stack| stack.spec.name.as_str() == name)
    }

    pub(super) fn add_release(&mut self, stack: StackId, release: &Release) -> Result<Event, Refusal> {
        self.change_history(stack, |history| history.add(release.clone()))
    }

    pub(super) fn set_release_progress(
        &mut self,
        stack: StackId,
        progress: &Progress,
    ) -> Result<Event, Refusal> {
        self.change_history(stack, |history| {
            if let Some(latest) = history.releases.last_mut() {
                Arc::make_mut(latest).progress = progress.clone();
            }
        })
    }

    /// Keeps a secret or config that a deployment pruned, if a rollback can need it. One that a user removes is not kept.
    pub(super) fn keep_pruned(&mut self, payload: &Arc<Payload>) {
        let owner = self.stack_owning(payload).filter(|stack| stack.leaving_payloads.contains(&payload.id));
        if let Some(stack) = owner.map(|stack| stack.id)
            && let Some(history) = self.releases.get_mut(&stack)
            && history.versions_of(payload.id).next().is_some()
        {
            Arc::make_mut(history).pruned.insert(payload.id, payload.clone());
        }
    }

    /// The history shares its stack's version.
    fn change_history(&mut self, id: StackId, change: impl FnOnce(&mut History)) -> Result<Event, Refusal> {
        let object = ObjectId::Stack(id);
        Arc::make_mut(self.stacks.get_mut(&id).ok_or(Refusal::NotFound(object))?).version = self.version;
        let mut history = self.history(id).cloned().unwrap_or_default();
        change(&mut history);
        self.releases.insert_mut(id, Arc::new(history));
        Ok(put(object))
    }
}
