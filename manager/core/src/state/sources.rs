//! Stores the sources of stacks, and finds the users of their runs.

use super::{
    ObjectId, Refusal, State,
    records::sources::{RunState, Source, Sources},
};
use proto::model::{Name, PersonId, TokenDigest, User};
use std::sync::Arc;

impl State {
    /// Returns all sources. The pointer changes whenever one of them does.
    pub fn sources(&self) -> &Arc<Sources> {
        &self.sources
    }

    /// Returns a stack's source.
    pub fn source(&self, stack: &Name) -> Option<&Source> {
        self.sources.get(stack).map(Arc::as_ref)
    }

    /// Returns the source whose unfinished run has a token, with its stack.
    pub fn source_of_run(&self, token: TokenDigest) -> Option<(&Name, &Source)> {
        let mut sources = self.sources.iter().map(|(stack, source)| (stack, source.as_ref()));
        sources.find(|(_, source)| source.running().is_some_and(|run| run.state == RunState::Running(token)))
    }

    /// Returns the user as whom a run makes its RPCs.
    pub(crate) fn user_of_run(&self, token: TokenDigest) -> Option<&User> {
        let (_, source) = self.source_of_run(token)?;
        match &source.repository.as_ref()?.user {
            Some(name) => self.cluster()?.people.values().find(|user| user.name == *name),
            None => source.operator.as_ref(),
        }
    }

    /// Returns a user of the cluster, or the operator of a source.
    pub(crate) fn user(&self, id: PersonId) -> Option<&User> {
        let mut operators = self.sources.values().filter_map(|source| source.operator.as_ref());
        self.cluster()?.people.get(&id).or_else(|| operators.find(|user| user.id == id))
    }

    pub(super) fn set_source(
        &mut self,
        stack: &Name,
        expected: u64,
        source: Option<&Source>,
    ) -> Result<(), Refusal> {
        let found = self.source(stack).map_or(0, |source| source.revision);
        if found != expected {
            return Err(Refusal::Stale { object: ObjectId::Cluster, expected, found });
        }
        let sources = Arc::make_mut(&mut self.sources);
        match source {
            Some(source) => {
                sources.insert(stack.clone(), Arc::new(Source { revision: self.version, ..source.clone() }))
            }
            None => sources.remove(stack),
        };
        Ok(())
    }
}
