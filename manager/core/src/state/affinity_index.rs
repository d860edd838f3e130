//! Index of services with affinity or anti-affinity rules, which refer to tasks of other services or to their
//! own. Placing a service's task thus need not scan the rules of all other services.

use super::State;
use proto::model::{AffinityTo, Service, ServiceId, TasksOf};

/// Whose tasks the rules of a service are about.
fn targets(service: &Service) -> impl Iterator<Item = TasksOf> {
    let rules = &service.spec.task.rules;
    let of_others = rules.affinities.iter().chain(&rules.anti_affinities).filter_map(|it| match &it.to {
        AffinityTo::Tasks(tasks) => Some(tasks.clone()),
        AffinityTo::Nodes(_) => None,
    });
    let of_itself = rules.max_replicas_per.first().map(|_| TasksOf::Service(service.spec.name.clone()));
    of_others.chain(of_itself)
}

impl State {
    pub(super) fn index_affinities(&mut self, service: &Service) {
        // The tasks of one that is being removed are on their way out.
        for tasks in targets(service).filter(|_| !service.removing) {
            self.affinities.insert_mut((tasks, service.id));
        }
    }

    pub(super) fn forget_affinities(&mut self, id: ServiceId) {
        let Some(service) = self.services.get(&id).cloned() else { return };
        for tasks in targets(&service) {
            self.affinities.remove_mut(&(tasks, id));
        }
    }

    /// Whether there are any.
    pub(crate) fn has_affinities(&self) -> bool {
        !self.affinities.is_empty()
    }

    /// The services whose rules are about these tasks.
    pub(crate) fn affinities_to(&self, tasks: &TasksOf) -> impl Iterator<Item = ServiceId> {
        let all = [ServiceId::from_bits(0), ServiceId::from_bits(u128::MAX)].map(|id| (tasks.clone(), id));
        let [first, last] = all;
        self.affinities.range(first..=last).map(|(_, id)| *id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{TestHarness, service};

    #[test]
    fn a_service_is_among_the_followers_as_long_as_its_rules_say_so() {
        let mut harness = TestHarness::new();
        let web = harness.create(service("web").affinity("service==db").max_per("node.labels.rack=1"));
        let of = |name: &str| TasksOf::Service(name.parse().unwrap());
        let followers =
            |harness: &TestHarness, name| harness.state.affinities_to(&of(name)).collect::<Vec<_>>();
        assert_eq!((followers(&harness, "db"), followers(&harness, "web")), (vec![web], vec![web]));
        harness.update(web, |spec| spec.task.rules.affinities.clear());
        assert_eq!((followers(&harness, "db"), followers(&harness, "web")), (vec![], vec![web]));
        harness.remove(web);
        harness.settle();
        assert!(!harness.state.has_affinities());
    }
}
