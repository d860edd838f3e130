//! What the managers have acknowledged stays, over changes of leader too, until somebody asks for
//! something else who has seen it.
//!
//! A request that nobody knows the outcome of may be done or not, and may still be done later; but not
//! after another one was, as it was not made from what that one left. Removing what somebody else has removed
//! meanwhile overwrites nothing. Which digest an image has is not looked at: that may follow its tag.
//!
//! Seen red: without the expected version in `requests::service::put`.

use super::{Broken, Kept, specs_are_the_users::by_tag};
use crate::sim::requests::{Object, RequestId};
use manager_core::{
    stacks::services_of,
    state::{Change, State, Transaction},
};
use proto::model::{NetworkSpec, NodeSpec, Revision, Service, ServiceSpec, StackSpec};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

const PROMISE: &str = "acknowledged_changes_stay";

/// What is known of each object, from the first acknowledged request on.
#[derive(Debug, Default)]
pub struct Acknowledged {
    facts: BTreeMap<Object, Facts>,
    /// What each request that was proposed is about. What a task is connected to goes with the task, and is not here.
    objects: BTreeMap<RequestId, BTreeSet<Object>>,
    /// The services of stacks whose removal was proposed. The leader removes those with dependents later.
    removable: BTreeSet<Object>,
}

/// One of these holds, if the first is known.
#[derive(Debug, Default)]
struct Facts {
    /// What the last acknowledged request made of the object.
    known: Option<Fact>,
    /// What others make of it that were proposed after that one was done.
    possible: BTreeMap<RequestId, Fact>,
}

impl Facts {
    fn hold(&self, is_so: impl Fn(&Fact) -> bool) -> bool {
        self.known.as_ref().is_none_or(&is_so) || self.possible.values().any(is_so)
    }
}

/// What a request makes of an object.
#[derive(Debug, Clone, PartialEq)]
enum Fact {
    Service(Arc<ServiceSpec>),
    Node(NodeSpec),
    Network(NetworkSpec),
    Stack(Arc<StackSpec>),
    /// The number of its newest content.
    Secret(u64),
    /// It is gone, or going.
    Gone,
    /// It goes as soon as nobody needs it.
    Leaving,
}

impl Acknowledged {
    /// Notes what is proposed for a request, maybe not for the first time.
    pub fn proposed(&mut self, id: RequestId, state: &State, proposed: &[Transaction]) {
        for change in proposed.iter().flat_map(|one| &one.changes) {
            if let Change::PutStack(stack) = change
                && stack.removing
            {
                self.removable.extend(services_of(state, stack).map(|service| Object::Service(service.id)));
            }
        }
        for object in self.objects.remove(&id).unwrap_or_default() {
            self.facts.entry(object).or_default().possible.remove(&id);
        }
        let objects = self.objects.entry(id).or_default();
        for (object, fact) in proposed.iter().flat_map(|one| &one.changes).flat_map(facts_of) {
            self.facts.entry(object).or_default().possible.insert(id, fact);
            objects.insert(object);
        }
    }

    /// Notes that a request is done, which no other can be by now that was made from what there was
    /// before.
    pub fn committed(&mut self, id: RequestId) -> Kept {
        for object in self.objects.remove(&id).unwrap_or_default() {
            let facts = self.facts.entry(object).or_default();
            let Some(fact) = facts.possible.remove(&id) else {
                let what = format!("request {id} has overwritten what was done after it was made");
                return Err(Broken::new(PROMISE, what));
            };
            let goes = |fact: &Fact| matches!(fact, Fact::Gone | Fact::Leaving);
            facts.possible.retain(|_, other| goes(&fact) && goes(other));
            facts.known = Some(fact);
        }
        Ok(())
    }

    /// Looks at a state that has everything that was ever acknowledged.
    pub fn check(&self, state: &State) -> Kept {
        self.facts.iter().try_for_each(|(object, facts)| {
            let found = found(state, object);
            let is_so =
                |fact: &Fact| *fact == found || *fact == Fact::Leaving || went_back(state, object, fact);
            match facts.hold(is_so) || found == Fact::Gone && self.removable.contains(object) {
                true => Ok(()),
                false => Err(Broken::new(PROMISE, format!("{object:?} is {found:?} instead of {facts:?}"))),
            }
        })
    }
}

/// What is so of objects once a change is applied.
fn facts_of(change: &Change) -> Vec<(Object, Fact)> {
    match change {
        Change::PutService(service) => vec![(Object::Service(service.id), of_service(Some(service)))],
        Change::PutNode(node) => vec![(Object::Node(node.id), Fact::Node(node.spec.clone()))],
        Change::DeleteNode(id) => vec![(Object::Node(*id), Fact::Gone)],
        Change::PutNetwork(network) => {
            vec![(Object::Network(network.id), Fact::Network(network.spec.clone()))]
        }
        Change::DeleteNetwork(id) => vec![(Object::Network(*id), Fact::Gone)],
        Change::PutPayload(payload) => vec![(Object::Secret(payload.id), Fact::Secret(payload.newest()))],
        Change::AddEdition { payload, edition, .. } => {
            vec![(Object::Secret(*payload), Fact::Secret(*edition))]
        }
        Change::DeletePayload(id) => vec![(Object::Secret(*id), Fact::Gone)],
        Change::PutStack(stack) => {
            let fact = if stack.removing { Fact::Gone } else { Fact::Stack(stack.spec.clone()) };
            let leaving = stack.leaving.iter().map(|&id| (Object::Network(id), Fact::Leaving));
            leaving.chain([(Object::Stack(stack.id), fact)]).collect()
        }
        _ => Vec::new(),
    }
}

fn of_service(service: Option<&Service>) -> Fact {
    let service = service.filter(|service| !service.removing);
    service.map_or(Fact::Gone, |service| Fact::Service(Arc::new(by_tag(&service.spec))))
}

/// What is so of an object.
fn found(state: &State, object: &Object) -> Fact {
    match object {
        Object::Service(id) => of_service(state.service(*id).map(AsRef::as_ref)),
        Object::Node(id) => state.node(*id).map_or(Fact::Gone, |node| Fact::Node(node.spec.clone())),
        Object::Network(id) => {
            state.network(*id).map_or(Fact::Gone, |network| Fact::Network(network.spec.clone()))
        }
        Object::Secret(id) => state.payload(*id).map_or(Fact::Gone, |it| Fact::Secret(it.newest())),
        Object::Stack(id) => {
            let stack = state.stack(*id).filter(|stack| !stack.removing);
            stack.map_or(Fact::Gone, |stack| Fact::Stack(stack.spec.clone()))
        }
    }
}

/// Whether the managers have gone back from a spec to the one before, as its failure action says. Then there is nothing to go
/// back to. A later rollout, such as to a node that takes tasks again, does not tell the cause any more, nor does one to what the
/// image's tag stands for by then.
fn went_back(state: &State, object: &Object, fact: &Fact) -> bool {
    let (Object::Service(id), Fact::Service(spec)) = (object, fact) else { return false };
    let Some(service) = state.service(*id).filter(|service| !service.removing) else { return false };
    let has_cause = service.rollout.as_ref().is_some_and(|rollout| rollout.cause.is_some());
    let was_it = |known: &Revision| by_tag(&known.spec) == **spec;
    let is_before = service.revisions.last().is_some_and(was_it);
    let has_followed = service.image_watch.as_ref().is_some_and(|watch| watch.last.is_some());
    has_cause
        || (is_before && service.revision.restores.is_some() && service.previous.is_none())
        || (has_followed && service.revisions.iter().any(was_it))
}
