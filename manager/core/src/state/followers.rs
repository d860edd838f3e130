//! Index of followers by the name of their owner. Without followers, every lookup costs one check for emptiness.

use super::State;
use proto::model::{Service, ServiceId, ServiceSpec, stack::stack_of};
use std::sync::Arc;

impl State {
    pub(super) fn index_follower(&mut self, service: &Service) {
        if let Some(follows) = service.spec.task.follows.as_ref().filter(|_| !service.removing) {
            self.followers.insert_mut((follows.owner.clone(), service.id));
        }
    }

    pub(super) fn forget_follower(&mut self, id: ServiceId) {
        if let Some(follows) = self.services.get(&id).and_then(|service| service.spec.task.follows.as_ref()) {
            self.followers.remove_mut(&(follows.owner.clone(), id));
        }
    }

    /// Returns all followers.
    pub(crate) fn followers(&self) -> impl Iterator<Item = &Arc<Service>> {
        self.followers.iter().filter_map(|(_, id)| self.service(*id))
    }

    /// Returns the followers of a service.
    pub fn followers_of<'a>(&'a self, owner: &ServiceSpec) -> Vec<&'a Arc<Service>> {
        if self.followers.is_empty() {
            return Vec::new();
        }
        let [first, last] = [0, u128::MAX].map(|bits| (owner.name.clone(), ServiceId::from_bits(bits)));
        let named = self.followers.range(first..=last).filter_map(|(_, id)| self.service(*id));
        named.filter(|follower| may_follow(&follower.spec, owner)).collect()
    }

    /// Returns the owner of a follower, if it exists.
    pub fn owner_of(&self, follower: &ServiceSpec) -> Option<&Arc<Service>> {
        let owner = self.service_named(&follower.task.follows.as_ref()?.owner)?;
        may_follow(follower, &owner.spec).then_some(owner)
    }
}

/// Requests reject other pairs, but any service can take the name of a removed owner.
fn may_follow(follower: &ServiceSpec, owner: &ServiceSpec) -> bool {
    stack_of(&follower.labels) == stack_of(&owner.labels)
        && owner.task.follows.is_none()
        && !owner.mode.is_job()
        && !owner.task.edge
}
