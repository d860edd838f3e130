//! Secrets and configs: who uses them, which of their contents are needed, and what a node is given of them.

use crate::{
    Decision, routes,
    state::{Change, State},
};
use proto::model::{
    Payload, PayloadDelivery, PayloadId, PayloadKind, PayloadUse, Service, ServiceSpec, Task,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// Whether tasks of a spec find a payload.
pub fn uses(spec: &ServiceSpec, payload: PayloadId) -> bool {
    spec.task.container.payloads().any(|(_, used)| used.payload == payload)
}

/// Returns the services whose tasks or routes use a secret or config, in their spec or in the previous one, to which they can be
/// rolled back automatically. Older revisions do not count, nor do services that are being removed.
pub fn users(state: &State, payload: PayloadId) -> impl Iterator<Item = &Arc<Service>> {
    let has_file = move |service: &&Arc<Service>| {
        let previous = service.previous.as_ref().is_some_and(|before| uses(&before.spec, payload));
        !service.removing && (uses(&service.spec, payload) || previous)
    };
    let of_routes = state.payload(payload).into_iter().flat_map(move |it| routes::secret_users(state, it));
    state.possible_users(payload).filter(has_file).chain(of_routes.filter(move |service| !has_file(service)))
}

/// Returns whether a spec's tasks or routes use a secret or config.
pub(crate) fn is_used_by(spec: &ServiceSpec, payload: &Payload) -> bool {
    uses(spec, payload.id) || routes::uses_secret(spec, payload)
}

/// Returns whether a service or the cluster's settings prevent the removal of a secret or config.
pub(crate) fn is_in_use(state: &State, id: PayloadId) -> bool {
    users(state, id).next().is_some()
        || state.payload(id).is_some_and(|payload| routes::setting_that_uses(state, payload).is_some())
}

/// The secrets and configs that a spec names.
pub(crate) fn of(spec: &ServiceSpec) -> impl Iterator<Item = PayloadId> {
    spec.task.container.payloads().map(|(_, used)| used.payload)
}

/// Those that a service names in any of its specs.
pub(crate) fn of_all_specs(service: &Service) -> impl Iterator<Item = PayloadId> {
    specs(service).flat_map(of)
}

/// The first secret or config of a spec that is gone, or whose content is.
pub fn gone<'a>(state: &State, spec: &'a ServiceSpec) -> Option<(PayloadKind, &'a PayloadUse)> {
    let is_there = |used: &PayloadUse| {
        state.payload(used.payload).is_some_and(|payload| payload.current(used.edition).is_some())
    };
    spec.task.container.payloads().find(|(_, used)| !is_there(used))
}

/// Forgets contents that no service needs: neither for its tasks, nor to go back to.
pub fn decide(state: &State) -> Decision {
    let mut decision = Decision::default();
    for payload in state.payloads_renewed() {
        let needed = needed(state, payload);
        let is_needed = |number: u64| number == payload.newest() || needed.contains(&number);
        let editions: BTreeSet<u64> =
            payload.editions.keys().copied().filter(|&number| !is_needed(number)).collect();
        if !editions.is_empty() {
            decision.propose(None, [Change::DropEditions { payload: payload.id, editions }]);
        }
    }
    decision
}

/// The specs of a service: the one it has, and those that it may go back to.
fn specs(service: &Service) -> impl Iterator<Item = &ServiceSpec> {
    let revisions = service.revisions.iter().map(|revision| &*revision.spec);
    let before = service.previous.iter().map(|before| &*before.spec).chain(revisions);
    before.chain([&*service.spec])
}

/// Whether any service has a use for the contents that a payload has now.
pub(crate) fn is_needed(state: &State, payload: PayloadId) -> bool {
    let needs = |service: &Arc<Service>| !service.removing && specs(service).any(|spec| uses(spec, payload));
    state.possible_users(payload).any(needs)
}

/// Returns the versions of a payload that services, their revisions and releases use, and those that tasks of jobs may still request:
/// a new version starts no other run.
pub(crate) fn needed(state: &State, payload: &Payload) -> BTreeSet<u64> {
    let released =
        state.released_versions(payload).into_iter().filter_map(|version| payload.current(version));
    let mut needed: BTreeSet<u64> = released.map(|(number, _)| number).collect();
    for service in state.possible_users(payload.id).filter(|service| !service.removing) {
        let used = specs(service).flat_map(|spec| spec.task.container.payloads());
        let used = used.filter(|(_, used)| used.payload == payload.id);
        needed.extend(used.filter_map(|(_, used)| payload.current(used.edition)).map(|(number, _)| number));
        if service.spec.mode.is_job() {
            let wanted = wanted_by(state, state.tasks_of(service.id));
            needed.extend(
                wanted.into_iter().filter(|((of, _), _)| *of == payload.id).map(|(_, number)| number),
            );
        }
    }
    needed
}

/// What tasks need, by what their specs say: the number of the content that each is to find.
pub fn wanted_by<'a>(
    state: &State,
    tasks: impl Iterator<Item = &'a Arc<Task>>,
) -> BTreeMap<(PayloadId, u64), u64> {
    let mut wanted = BTreeMap::new();
    for task in tasks.filter(|task| !task.status.state.is_terminal()) {
        for (_, used) in task.spec.task.container.payloads() {
            let found = state.payload(used.payload).and_then(|payload| payload.current(used.edition));
            wanted.extend(found.map(|(number, _)| ((used.payload, used.edition), number)));
        }
    }
    wanted
}

/// What a node is given of an edition that its tasks need.
pub fn delivery(state: &State, key: (PayloadId, u64)) -> Option<PayloadDelivery> {
    let payload = state.payload(key.0)?;
    let (edition, found) = payload.current(key.1)?;
    let (content, signal) = (found.content.clone(), found.roll.signal());
    Some(PayloadDelivery { key, edition, content, templated: payload.spec.templated, signal })
}

#[cfg(test)]
mod tests {
    use crate::testing::{TestHarness, node, service};
    use proto::model::{FailureAction, Payload, PayloadId, REVISIONS_MAX, Roll, ServiceId, TaskState};

    fn harness() -> (TestHarness, PayloadId, ServiceId) {
        let mut harness = TestHarness::new();
        harness.add(node(1));
        let key = harness.add_secret("key", "one");
        let used = harness.payload(key);
        let web = harness.create(service("web").replicas(2).secret(&used));
        harness.settle();
        (harness, key, web)
    }

    /// What each running task finds.
    fn found(harness: &TestHarness, payload: PayloadId, service: ServiceId) -> Vec<String> {
        let content = |payload: &Payload, edition| {
            let (_, found) = payload.current(edition).expect("it is kept as long as a task needs it");
            String::from_utf8_lossy(found.content.bytes()).into_owned()
        };
        let live = harness.live(service);
        let uses = live.iter().flat_map(|task| &task.spec.task.container.secrets);
        uses.map(|used| content(&harness.payload(payload), used.edition)).collect()
    }

    fn editions(harness: &TestHarness, payload: PayloadId) -> Vec<u64> {
        harness.payload(payload).editions.keys().copied().collect()
    }

    #[test]
    fn an_old_content_that_nobody_needs_goes_with_the_change_that_replaces_it() {
        let mut harness = TestHarness::new();
        let key = harness.add_secret("key", "one");
        harness.update_payload(key, "two", Roll::Restart);
        assert_eq!(editions(&harness, key), [2]);
        assert!(harness.pass().is_empty(), "nothing is left to do");
    }

    #[test]
    fn a_new_content_replaces_tasks_one_after_the_other_and_can_be_rolled_back() {
        let (mut harness, key, web) = harness();
        assert_eq!(harness.update_payload(key, "two", Roll::Restart), ["web"]);
        harness.pass();
        assert_eq!(found(&harness, key, web), ["two", "one"], "one at a time");
        harness.settle();
        assert_eq!(found(&harness, key, web), ["two", "two"]);
        harness.rollback(web);
        harness.settle();
        assert_eq!(found(&harness, key, web), ["one", "one"]);
    }

    #[test]
    fn a_content_that_makes_tasks_fail_is_taken_back() {
        let mut harness = TestHarness::new();
        harness.add(node(1));
        let key = harness.add_secret("key", "one");
        let used = harness.payload(key);
        let back = |config: &mut proto::model::RolloutConfig| config.failure_action = FailureAction::Rollback;
        let web = harness.create(service("web").secret(&used).update(back));
        harness.settle();
        harness.update_payload(key, "bad", Roll::Restart);
        while found(&harness, key, web) != ["bad"] {
            harness.pass();
            harness.agents_obey();
        }
        let task = harness.live(web)[0].clone();
        harness.report(&task, TaskState::Failed);
        harness.settle();
        assert_eq!(found(&harness, key, web), ["one"]);
    }

    #[test]
    fn contents_that_no_service_goes_back_to_are_forgotten() {
        let (mut harness, key, web) = harness();
        for content in ["two", "three"] {
            harness.update_payload(key, content, Roll::Restart);
            harness.settle();
        }
        assert_eq!(editions(&harness, key), [1, 2, 3], "a revision that has it can be gone back to");
        for number in 0..REVISIONS_MAX - 1 {
            harness.update_image(web, &format!("app:{number}"));
            harness.settle();
        }
        assert_eq!(editions(&harness, key), [2, 3]);
        harness.remove(web);
        harness.settle();
        assert_eq!(editions(&harness, key), [3]);
    }

    #[test]
    fn a_content_is_kept_for_a_task_of_a_job_that_has_not_begun() {
        let mut harness = TestHarness::new();
        let key = harness.add_secret("key", "one");
        let used = harness.payload(key);
        let job = harness.create(service("job").job(1, 1).secret(&used));
        harness.settle();
        harness.update_payload(key, "two", Roll::Restart);
        harness.settle();
        // No node has taken it yet.
        assert_eq!((found(&harness, key, job), editions(&harness, key)), (vec!["one".into()], vec![1, 2]));
    }

    #[test]
    fn in_place_there_is_one_content_and_no_task_is_replaced() {
        let (mut harness, key, web) = harness();
        harness.update_payload(key, "two", Roll::Restart);
        harness.settle();
        let before = harness.live(web);
        assert_eq!(harness.update_payload(key, "three", Roll::File), ["web"]);
        harness.settle();
        assert_eq!(harness.live(web), before);
        assert_eq!((found(&harness, key, web), editions(&harness, key)), (vec!["three".into(); 2], vec![3]));
        harness.rollback(web);
        harness.settle();
        assert_eq!(found(&harness, key, web), ["three", "three"], "what was replaced in place is gone");
    }
}
