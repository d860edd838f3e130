//! What comes of following a tag, whatever is pushed, fails or leads.

use super::*;
use crate::{
    orchestrator::job::REGISTRY_TIMEOUT,
    queries::watched_image::failure_action,
    state::{Refusal, State},
    testing::{BROKEN_IMAGE, MISSING_IMAGE, TestHarness, node, service},
};
use proptest::prelude::*;
use proto::model::{FailureAction, IdSource, Name, RolloutState, ServiceId, TaskState};
use std::{collections::BTreeSet, time::Duration};

/// Longer than the interval of the services here, and than an update takes them.
const ROUND: Duration = Duration::from_secs(120);

/// The same numbers for the same seed, in no order.
struct Seeded(u128);

impl IdSource for Seeded {
    fn next_bits(&mut self) -> u128 {
        self.0 =
            self.0.wrapping_mul(0x2360_ed05_1fc6_5da4_4385_df64_9fcc_f645).wrapping_add(0x14057b7ef767814f);
        self.0
    }
}

/// A registry that is asked by whoever leads, and answers at once.
struct Registry {
    /// What every tag stands for; `None` while it can't be reached.
    digest: Option<String>,
    /// The `VOLUME` paths of that image.
    volumes: Vec<String>,
    rounds: Rounds,
    random: Seeded,
}

impl Registry {
    fn with(digest: &str) -> Self {
        Self {
            digest: Some(digest.to_owned()),
            volumes: Vec::new(),
            rounds: Rounds::default(),
            random: Seeded(7),
        }
    }

    fn push(&mut self, digest: &str) {
        self.digest = Some(digest.to_owned());
    }

    fn say(&self, request: &Request) -> Result<Look, String> {
        let digest = self.digest.as_ref().ok_or("no answer")?;
        let found = FoundImage {
            reference: format!("{}@{digest}", request.question.image),
            platforms: Vec::new(),
            volumes: self.volumes.clone(),
        };
        let newest = (request.known.as_ref() != Some(digest)).then_some(found);
        Ok(Look { newest, present: None })
    }

    /// Has the leader ask for all that is due; tells how many questions that were.
    fn asked(&mut self, harness: &mut TestHarness) -> usize {
        let mut count = 0;
        loop {
            let requests = self.rounds.next(&harness.state, harness.now, &mut self.random);
            if requests.is_empty() {
                return count;
            }
            for request in requests {
                count += 1;
                let said = self.say(&request);
                let answer = self.rounds.answered(&request, said, harness.now, &mut self.random);
                for (id, answer) in answer.iter().flat_map(|it| it.services.iter().map(move |id| (*id, it))) {
                    decide(&harness.state, id, answer, harness.now)
                        .iter()
                        .for_each(|change| harness.apply(change));
                }
            }
        }
    }

    /// Lets so much time pass that each image is asked for, and that what comes of it is over.
    fn pass_round(&mut self, harness: &mut TestHarness) {
        self.asked(harness);
        harness.run_for(ROUND);
        self.asked(harness);
        harness.run_for(ROUND);
    }
}

fn followed() -> (TestHarness, ServiceId, Registry) {
    let mut harness = TestHarness::new();
    harness.add(node(1));
    let web = harness.create(service("web").image("app:1@a").replicas(2).follow(60));
    harness.settle();
    (harness, web, Registry::with("a"))
}

fn image(harness: &TestHarness, id: ServiceId) -> String {
    harness.service(id).spec.task.container.image.clone()
}

fn waits(harness: &TestHarness, id: ServiceId) -> String {
    harness.service(id).image_watch.as_ref().and_then(|watch| watch.waits.clone()).unwrap_or_default()
}

#[test]
fn a_new_digest_is_rolled_out_and_the_rollout_says_why() {
    let (mut harness, web, mut registry) = followed();
    registry.pass_round(&mut harness);
    assert_eq!((image(&harness, web), harness.service(web).image_watch.clone()), ("app:1@a".into(), None));
    registry.push("b");
    registry.pass_round(&mut harness);
    let updated = harness.service(web);
    let rollout = updated.rollout.as_ref().unwrap();
    assert_eq!(rollout.state, RolloutState::Completed);
    assert_eq!(rollout.message, "update completed; app:1 has a new image, b");
    assert!(harness.live(web).iter().all(|task| task.spec.task.container.image == "app:1@b"));
    assert_eq!(updated.image_watch.as_ref().unwrap().last.as_ref().unwrap().revision, 2);
    assert_eq!(updated.previous.as_ref().unwrap().spec.task.container.image, "app:1@a");
}

#[test]
fn a_job_on_a_schedule_has_the_new_image_in_its_next_run_and_runs_no_sooner() {
    let mut harness = TestHarness::new();
    harness.add(node(1));
    let report = harness.create(service("report").image("app:1@a").job(1, 1).at("0 * * * *").follow(60));
    Registry::with("b").pass_round(&mut harness);
    assert_eq!((image(&harness, report), harness.tasks(report).len()), ("app:1@b".into(), 0));
    harness.run_for(Duration::from_secs(3600));
    let images: Vec<String> =
        harness.tasks(report).iter().map(|task| task.spec.task.container.image.clone()).collect();
    assert_eq!(images, ["app:1@b"]);
}

#[test]
fn a_run_of_a_job_has_what_its_tag_stands_for_then_or_the_image_that_was_known_if_nobody_says() {
    let mut harness = TestHarness::new();
    harness.add(node(1));
    let report = harness.create(service("report").image("app:1@a").job(1, 1).at("0 * * * *").follow(86_400));
    let mut registry = Registry::with("a");
    harness.run_for(Duration::ZERO);
    for (digest, expected, told) in [
        (Some("b"), "app:1@b", ""),
        (None, "app:1@b", "no answer: run 2 uses the last known image"),
        (Some("c"), "app:1@c", ""),
    ] {
        let due = crate::cron::next_run(&harness.service(report)).unwrap();
        harness.run_for(due.since(harness.now) + Duration::from_secs(1));
        assert_eq!(harness.live(report).len(), 0, "it waits for the registry");
        registry.digest = digest.map(str::to_owned);
        assert_eq!(registry.asked(&mut harness), 1);
        harness.run_for(Duration::ZERO);
        let task = harness.live(report)[0].clone();
        assert_eq!(task.spec.task.container.image, expected);
        assert_eq!(waits(&harness, report), told);
        harness.report(&task, TaskState::Complete);
        harness.run_for(Duration::ZERO);
    }
    // Nobody is left who would ask.
    harness.run_for(Duration::from_secs(3600) + REGISTRY_TIMEOUT);
    assert_eq!(harness.live(report)[0].spec.task.container.image, "app:1@c");
    assert!(waits(&harness, report).contains("within 30s: run 4 uses"), "{}", waits(&harness, report));
}

#[test]
fn one_that_fails_goes_back_though_updates_pause_and_waits_for_a_newer_one() {
    let (mut harness, web, mut registry) = followed();
    registry.push(BROKEN_IMAGE);
    registry.pass_round(&mut harness);
    assert_eq!(image(&harness, web), "app:1@a");
    assert_eq!(harness.service(web).rollout.as_ref().unwrap().state, RolloutState::RolledBack);
    registry.pass_round(&mut harness);
    assert!(waits(&harness, web).contains("app:1 resolves to broken, which the service rolled back from"));
    assert_eq!(harness.service(web).revision.number, 3, "there, back, and no more");
    registry.push("c");
    registry.pass_round(&mut harness);
    assert_eq!((image(&harness, web), waits(&harness, web)), ("app:1@c".into(), String::new()));
}

#[test]
fn an_image_that_cannot_be_pulled_is_retried_with_backoff_by_any_leader() {
    let (mut harness, web, mut registry) = followed();
    registry.push(MISSING_IMAGE);
    let (mut attempts, mut waiting) = (Vec::new(), String::new());
    for minute in 0..360 {
        if minute % 50 == 49 {
            registry.rounds = Rounds::default();
        }
        registry.asked(&mut harness);
        if image(&harness, web) == "app:1@missing" {
            attempts.push(minute);
        }
        waiting = waiting.max(waits(&harness, web));
        harness.run_for(Duration::from_secs(60));
        assert_eq!(image(&harness, web), "app:1@a");
    }
    let gaps: Vec<i32> = attempts.windows(2).map(|pair| pair[1] - pair[0]).collect();
    assert!(gaps.len() <= 15 && gaps[0] <= 2 && (60..=63).contains(gaps.last().unwrap()), "{gaps:?}");
    assert!(harness.service(web).image_watch.as_ref().unwrap().rejected.is_empty());
    assert!(waiting.contains("app:1 resolves to missing, which could not be pulled"), "{waiting}");
    registry.push("b");
    registry.pass_round(&mut harness);
    assert_eq!((image(&harness, web), waits(&harness, web)), ("app:1@b".into(), String::new()));
}

#[test]
fn one_that_fails_goes_back_though_something_else_was_changed_meanwhile() {
    let changes: [fn(&mut ServiceSpec); 2] = [
        |spec| spec.labels = [("team".to_owned(), "a".to_owned())].into(),
        |spec| spec.task.force_update += 1,
    ];
    for change in changes {
        let (mut harness, web, mut registry) = followed();
        registry.asked(&mut harness);
        registry.push(BROKEN_IMAGE);
        harness.now = harness.now + ROUND;
        registry.asked(&mut harness);
        assert_eq!(image(&harness, web), "app:1@broken");
        harness.update(web, change);
        harness.run_for(ROUND);
        assert_eq!(image(&harness, web), "app:1@a");
    }
}

#[test]
fn once_an_image_is_everywhere_a_persons_update_pauses_again() {
    let (mut harness, web, mut registry) = followed();
    registry.push("b");
    registry.pass_round(&mut harness);
    harness.update(web, |spec| spec.task.force_update += 1);
    let updated = harness.service(web);
    assert_eq!(image(&harness, web), "app:1@b");
    assert_eq!(failure_action(&updated, &updated.spec.update), FailureAction::Pause);
}

#[test]
fn what_a_person_asks_for_may_come_back_once_it_has_worked() {
    let (mut harness, web, mut registry) = followed();
    registry.push("b");
    registry.pass_round(&mut harness);
    harness.rollback(web);
    registry.pass_round(&mut harness);
    assert_eq!(image(&harness, web), "app:1@a");
    harness.update_image(web, "app:1@b");
    registry.pass_round(&mut harness);
    for digest in ["c", "b"] {
        registry.push(digest);
        registry.pass_round(&mut harness);
        assert_eq!(image(&harness, web), format!("app:1@{digest}"));
    }
}

#[test]
fn a_persons_update_is_left_alone_and_paused_as_it_was_asked_for() {
    let (mut harness, web, mut registry) = followed();
    harness.update_image(web, "app:1@broken-2");
    registry.push("b");
    registry.pass_round(&mut harness);
    assert_eq!(harness.service(web).rollout.as_ref().unwrap().state, RolloutState::Paused);
    assert_eq!(image(&harness, web), "app:1@broken-2");
    assert!(waits(&harness, web).contains("an update is still incomplete"));
}

#[test]
fn what_was_asked_before_a_person_named_an_image_does_not_count() {
    let (mut harness, web, mut registry) = followed();
    registry.push("b");
    registry.asked(&mut harness);
    harness.now = harness.now + ROUND;
    let request = registry.rounds.next(&harness.state, harness.now, &mut registry.random).remove(0);
    let said = registry.say(&request);
    harness.update_image(web, "app:1@newer");
    let answer = registry.rounds.answered(&request, said, harness.now, &mut registry.random).unwrap();
    assert_eq!(decide(&harness.state, web, &answer, harness.now), None);
}

#[test]
fn two_leaders_that_hear_the_same_update_once() {
    let (mut harness, web, _) = followed();
    let found = FoundImage { reference: "app:1@b".into(), platforms: Vec::new(), volumes: Vec::new() };
    let question = Question::of(&harness.service(web)).unwrap();
    let since = harness.state.version();
    let answer =
        RegistryResponse { question, services: vec![web], since, said: Said::Found(found), present: None };
    let decisions = [0, 1].map(|_| decide(&harness.state, web, &answer, harness.now).unwrap());
    harness.apply(&decisions[0]);
    assert!(matches!(harness.state.apply(&decisions[1]), Err(Refusal::Stale { .. })));
    assert_eq!(decide(&harness.state, web, &answer, harness.now), None);
}

#[test]
fn a_registry_that_can_not_be_asked_is_told_of_when_that_lasts() {
    let (mut harness, web, mut registry) = followed();
    registry.digest = None;
    registry.asked(&mut harness);
    harness.now = harness.now + Duration::from_secs(60);
    assert_eq!((registry.asked(&mut harness), waits(&harness, web)), (1, String::new()));
    harness.now = harness.now + ROUND;
    assert_eq!((registry.asked(&mut harness), waits(&harness, web)), (1, "no answer".into()));
    registry.push("a");
    harness.now = harness.now + 2 * ROUND;
    assert_eq!((registry.asked(&mut harness), waits(&harness, web)), (1, String::new()));
}

#[test]
fn one_question_is_for_all_services_that_have_an_image_and_the_same_login() {
    let mut harness = TestHarness::new();
    for name in ["one", "two", "three"] {
        harness.create(service(name).image("r.example/app:1@a").follow(60));
    }
    harness.create(service("other").image("r.example/app:2@a").follow(60));
    harness.create(service("plain").image("r.example/app:3@a"));
    let mut registry = Registry::with("a");
    registry.asked(&mut harness);
    harness.now = harness.now + ROUND;
    assert_eq!(registry.asked(&mut harness), 2);
    let login = |password: &str| {
        let (registry, username) = ("r.example".into(), "eve".into());
        RegistryLogin { registry, username, password: password.into() }
    };
    let mut given = crate::state::Transaction::default();
    let logins = [("one", "old"), ("two", "new")]
        .map(|(name, password)| (name.parse::<Name>().unwrap(), login(password)))
        .into();
    crate::requests::registry_login::give(&harness.state, &mut given, &logins);
    harness.apply(&given);
    registry.asked(&mut harness);
    harness.now = harness.now + ROUND;
    assert_eq!(registry.asked(&mut harness), 4);
}

#[test]
fn it_is_known_when_the_next_image_is_due_and_nothing_is_while_no_service_follows_one() {
    let mut harness = TestHarness::new();
    harness.create(service("plain").image("app:1@a"));
    let (mut rounds, mut random) = (Rounds::default(), Seeded(1));
    assert!(rounds.next(&harness.state, harness.now, &mut random).is_empty());
    assert_eq!(rounds.next_due(harness.now), None);
    for number in 0..10 {
        harness.create(service(&format!("s{number}")).image(&format!("slow.example/{number}:1")).follow(60));
    }
    let mut asked = rounds.next(&harness.state, harness.now, &mut random).len();
    while let Some(due) = rounds.next_due(harness.now) {
        assert!(due > harness.now);
        harness.now = due;
        asked += rounds.next(&harness.state, harness.now, &mut random).len();
    }
    assert_eq!(asked, 4, "the others are asked for when the registry has answered");
}

#[test]
fn a_registry_that_does_not_answer_holds_up_no_other() {
    let mut harness = TestHarness::new();
    for number in 0..20 {
        harness
            .create(service(&format!("slow-{number}")).image(&format!("slow.example/{number}:1")).follow(60));
    }
    harness.create(service("fast").image("fast.example/app:1").follow(60));
    let (mut rounds, mut random) = (Rounds::default(), Seeded(1));
    rounds.next(&harness.state, harness.now, &mut random);
    harness.now = harness.now + ROUND;
    let asked = rounds.next(&harness.state, harness.now, &mut random);
    assert_eq!(asked.len(), 5);
    assert!(asked.iter().any(|request| request.question.image.starts_with("fast")));
    assert!(rounds.next(&harness.state, harness.now, &mut random).is_empty());
}

/// The most questions in one second of an hour, and how many images were asked for in it.
fn busiest(harness: &mut TestHarness, registry: &mut Registry) -> (usize, usize) {
    let counts: Vec<usize> = (0..3600)
        .map(|_| {
            harness.now = harness.now + Duration::from_secs(1);
            registry.asked(harness)
        })
        .collect();
    (counts.iter().copied().max().unwrap_or(0), counts.iter().sum())
}

#[derive(Debug, Clone, Copy)]
enum Event {
    Push(usize),
    Rollback,
    NewLeader,
    Outage,
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn nothing_is_tried_twice_that_the_service_went_back_from(
        events in proptest::collection::vec(
            prop_oneof![
                4 => (0..6usize).prop_map(Event::Push),
                1 => Just(Event::Rollback),
                1 => Just(Event::NewLeader),
                1 => Just(Event::Outage),
            ],
            1..12,
        )
    ) {
        const DIGESTS: [&str; 6] = ["a", "b", "c", "broken-1", "broken-2", "broken-3"];
        let (mut harness, web, mut registry) = followed();
        let mut left = BTreeSet::new();
        let mut goes_back = |before: String, after: String| {
            if before != after {
                left.remove(&after);
                left.insert(before);
            }
            left.clone()
        };
        let mut rejected = BTreeSet::new();
        for event in events {
            match event {
                Event::Push(nth) => registry.push(DIGESTS[nth]),
                Event::NewLeader => registry.rounds = Rounds::default(),
                Event::Outage => registry.digest = None,
                Event::Rollback => {
                    let before = image(&harness, web);
                    // There may be nothing to go back to.
                    let _ = harness.go_back(web, Default::default());
                    rejected = goes_back(before, image(&harness, web));
                }
            }
            for _ in 0..3 {
                let before = image(&harness, web);
                registry.asked(&mut harness);
                let tried = image(&harness, web);
                prop_assert!(tried == before || !rejected.contains(&tried), "{tried} again, after {rejected:?}");
                // Nothing but a rollback changes it now.
                harness.run_for(ROUND);
                rejected = goes_back(tried, image(&harness, web));
            }
            prop_assert!(!image(&harness, web).contains(BROKEN_IMAGE), "what fails does not stay");
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(4))]

    #[test]
    fn neither_a_new_leader_nor_the_end_of_an_outage_asks_for_all_at_once(seed in any::<u64>()) {
        const IMAGES: usize = 300;
        let mut harness = TestHarness::new();
        for number in 0..IMAGES {
            harness.create(service(&format!("s{number}")).image(&format!("app:{number}@a")).follow(300));
        }
        let mut registry = Registry { random: Seeded(seed.into()), ..Registry::with("a") };
        // Each second one is due.
        let (most, all) = busiest(&mut harness, &mut registry);
        prop_assert!(most <= 10 && all >= 11 * IMAGES, "{most} at once, {all} in all");
        registry.digest = None;
        let (most, all) = busiest(&mut harness, &mut registry);
        prop_assert!(most <= 10 && all <= 6 * IMAGES, "{most} at once, {all} though it is down");
        registry.push("a");
        let (most, all) = busiest(&mut harness, &mut registry);
        prop_assert!(most <= 10 && all >= IMAGES, "{most} at once, {all} in all");
    }
}

#[test]
fn a_volume_that_a_new_image_declares_is_kept_from_then_on() {
    let (mut harness, web, mut registry) = followed();
    for (digest, volumes) in [("b", vec!["/data", "/tmp"]), ("c", vec!["/data/"]), ("d", vec![])] {
        registry.volumes = volumes.into_iter().map(String::from).collect();
        registry.push(digest);
        registry.pass_round(&mut harness);
        let container = &harness.service(web).spec.task.container;
        let sources = Vec::from_iter(container.mounts.iter().map(|it| it.kept_anonymous()));
        assert_eq!(container.image, format!("app:1@{digest}"));
        assert_eq!(sources, [Some("web.{{.Task.Slot}}_data-49f653fe")]);
    }
}

#[test]
fn platforms_that_were_chosen_are_kept_as_far_as_the_new_image_has_them() {
    let mut harness = TestHarness::new();
    let web = harness.create(service("web").image("app:1@a").platform("linux/amd64").follow(60));
    let update = |state: &State, platforms: &[&str]| {
        let platforms = platforms.iter().map(|text| text.parse().unwrap()).collect();
        let found = FoundImage { reference: "app:1@b".into(), platforms, volumes: Vec::new() };
        let question = Question::of(state.service(web).unwrap()).unwrap();
        let (since, said) = (state.version(), Said::Found(found));
        let answer = RegistryResponse { question, services: vec![web], since, said, present: None };
        let mut after = state.clone();
        after.apply(&decide(state, web, &answer, harness.now).unwrap()).unwrap();
        let kept = &after.service(web).unwrap().spec.task.platforms;
        kept.iter().map(ToString::to_string).collect::<Vec<_>>()
    };
    assert_eq!(update(&harness.state, &["linux/arm64", "linux/amd64"]), ["linux/amd64"]);
    assert_eq!(update(&harness.state, &["linux/arm64"]), ["linux/arm64"]);
    assert_eq!(update(&harness.state, &[]), [""; 0]);
}
