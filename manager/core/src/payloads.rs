//! Secrets and configs: dropping unused versions, and the content that a node is sent.

use crate::{
    Decision,
    state::{Change, State, invariants::payloads::needed},
};
use proto::model::{PayloadDelivery, PayloadId};
use std::collections::BTreeSet;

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
