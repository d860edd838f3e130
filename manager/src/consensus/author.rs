//! Identity on whose behalf changes are proposed: what it is authorized to change, and what the audit log
//! records.

use crate::{
    clock::Clock,
    consensus::{
        raft::Batch,
        store::{ProposeError, Store},
    },
};
use manager_core::{
    authz,
    queries::ownership::is_own,
    state::{AuditEvent, Change, ObjectId, State, Transaction},
};
use proto::model::{Name, NodeId, User};

/// Whoever makes a call, while it is answered.
#[derive(Debug, Clone)]
pub struct Author {
    /// Who, in words.
    pub who: String,
    /// An address, or the node whose root it is.
    pub from: String,
    /// The manager that received the request.
    pub via: NodeId,
    /// The call, without its package.
    pub call: &'static str,
    /// Whether it only looks.
    pub reads: bool,
    /// What the state knows of them; `None` for root and managers, who may do everything.
    pub person: Option<User>,
    /// The leader's clock.
    pub clock: Clock,
}

impl Author {
    /// What they are shown of the state. What a change is decided from is all of it: the change itself is looked at later.
    pub fn seen(&self, state: State) -> State {
        match &self.person {
            Some(person) if self.reads => authz::seen(person, &state),
            _ => state,
        }
    }

    /// Whether a stack is within their reach, there or not.
    pub fn has_stack(&self, name: &Name) -> bool {
        self.person.as_ref().is_none_or(|person| person.stacks.is_empty() || person.has_stack(name.as_str()))
    }

    /// Whether an object belongs to others.
    pub fn lacks(&self, state: &State, object: ObjectId) -> bool {
        self.person.as_ref().is_some_and(|person| !is_own(person, state, object))
    }

    /// Refuses changes that they may not make; the others go on with a word of who makes them.
    pub fn sign(&self, before: &State, mut batch: Batch) -> Result<Batch, ProposeError> {
        let changes = || batch.iter().flat_map(|transaction| &transaction.changes);
        let is_named = |object| object != ObjectId::Cluster && before.version_of(object) > 0;
        let mut tried = None;
        // Root may do everything, and what is there already has its name: then there is nothing to try out.
        if self.person.is_some() || !changes().flat_map(Change::concerns).flatten().all(is_named) {
            let after = tried.insert(before.clone());
            for transaction in &batch {
                after.apply(transaction)?;
            }
        }
        let after = tried.as_ref().unwrap_or(before);
        if let Some(person) = &self.person {
            authz::check(person, before, after, changes())?;
        }
        let objects = authz::deeds(before, after, changes());
        if !objects.is_empty()
            && let Some(deed) = self.deed(before, objects)
            && let Some(last) = batch.last_mut()
        {
            last.changes.push(deed);
        }
        Ok(batch)
    }

    /// Records an audit event for a request that changes nothing; a no-op until the cluster exists.
    pub async fn note(&self, store: &Store, objects: Vec<String>) -> Result<(), ProposeError> {
        let deed = self.deed(&store.latest(), objects);
        match deed {
            Some(deed) => store.propose(Transaction::of(vec![deed])).await.map(drop),
            None => Ok(()),
        }
    }

    /// Returns the audit record for these objects; `None` until the cluster exists.
    pub fn deed(&self, state: &State, objects: Vec<String>) -> Option<Change> {
        state.cluster()?;
        let Self { who, from, call, .. } = self;
        let (who, from, call) = (who.clone(), from.clone(), (*call).to_owned());
        Some(Change::Audit(Box::new(AuditEvent { at: self.clock.now(), who, from, call, objects })))
    }
}
