//! A cluster in memory whose tasks have something to do.

use super::{Answers, Autoscaler, TaskUse, Usage};
use crate::{
    requests::service::update,
    testing::{TestHarness, node, service},
};
use proto::model::{
    Autoscale, MetricQuery, ScalingPace, ScalingStep, ScheduledBounds, ServiceId, ServiceMode, ServiceSpec,
    StepSize, ZoneName,
};
use std::time::Duration;

/// Between 1 and 8 tasks that use half of a processor each; fewer after a minute.
fn half() -> Autoscale {
    Autoscale {
        cpu: Some(50),
        down: ScalingPace { window: Duration::from_secs(60), ..ScalingPace::DOWN },
        ..Autoscale::between(1, 8)
    }
}

struct Loaded {
    harness: TestHarness,
    web: ServiceId,
    autoscaler: Autoscaler,
    usage: Usage,
    answers: Answers,
}

impl Loaded {
    fn new(autoscale: Autoscale) -> Self {
        let mut harness = TestHarness::new();
        for number in 1..=4 {
            harness.add(node(number));
        }
        let web = harness.create(service("web").cpus(1000).autoscale(autoscale));
        harness.settle();
        Self {
            harness,
            web,
            autoscaler: Autoscaler::default(),
            usage: Usage::default(),
            answers: Answers::new(),
        }
    }

    /// Shares so many thousandths of processors among the tasks for some time; tells how many there are then.
    fn work(&mut self, millicpus: u64, seconds: u64) -> usize {
        for _ in 0..seconds / 3 {
            let live = self.harness.live(self.web);
            let at = self.harness.now;
            let millicpus = Some(millicpus / live.len() as u64);
            let used = TaskUse { millicpus, memory_bytes: Some(1), at, idle: None };
            self.usage.tasks = live.iter().map(|task| (task.id, used)).collect();
            self.decide();
        }
        self.harness.live(self.web).len()
    }

    fn decide(&mut self) {
        let harness = &mut self.harness;
        let moment = (harness.now, harness.liveness.wall(harness.now));
        for transaction in self.autoscaler.pass(&harness.state, &self.usage, &self.answers, moment) {
            harness.apply(&transaction);
        }
        harness.run_for(Duration::from_secs(3));
    }

    fn findings(&self) -> String {
        self.autoscaler.findings()[&self.web].join("; ")
    }
}

#[test]
fn a_service_grows_with_its_load_and_falls_once_that_is_over_for_long_enough() {
    let mut web = Loaded::new(half());
    assert_eq!(web.work(400, 30), 1);
    assert_eq!(web.work(2_000, 30), 4);
    let known = web.harness.service(web.web);
    let reason = &known.autoscaling.as_ref().unwrap().reason;
    assert!(reason.starts_with("cpu: average usage 200%, target 50%: 4 instead of 1"), "{reason}");
    assert_eq!(known.spec.mode, ServiceMode::Replicated { replicas: 1 }, "people's wish is left alone");
    assert_eq!(web.work(100, 45), 4);
    assert!(
        web.findings().contains("scaling down waits until the load has stayed low for 60s"),
        "{}",
        web.findings()
    );
    assert_eq!(web.work(100, 30), 1);
    assert_eq!(web.work(90_000, 60), 8);
    assert!(web.findings().contains("no more than 8 tasks are allowed"), "{}", web.findings());
}

#[test]
fn the_number_falls_as_fast_as_its_steps_let_it_or_never() {
    let each_minute = ScalingStep { size: StepSize::Tasks(1), period: Duration::from_secs(60) };
    let falling = |steps: Vec<ScalingStep>| {
        let down = ScalingPace { window: Duration::ZERO, steps: steps.into(), ..ScalingPace::DOWN };
        let mut web = Loaded::new(Autoscale { down, ..half() });
        assert_eq!(web.work(2_000, 120), 4);
        let numbers = [60, 30, 60].map(|seconds| web.work(100, seconds));
        (numbers, web.findings())
    };
    let (numbers, findings) = falling(vec![each_minute]);
    assert_eq!(numbers, [3, 2, 1], "{findings}");
    let (numbers, findings) = falling(Vec::new());
    assert_eq!(numbers, [4; 3]);
    assert!(findings.ends_with("scaling down is disabled by down-step=0"), "{findings}");
}

#[test]
fn a_new_leader_and_silent_nodes_take_no_tasks_away() {
    let mut web = Loaded::new(half());
    assert_eq!(web.work(2_000, 30), 4);
    web.autoscaler = Autoscaler::default();
    assert_eq!(web.work(100, 45), 4);
    for _ in 0..60 {
        web.decide();
    }
    assert_eq!(web.harness.live(web.web).len(), 4, "{}", web.findings());
}

#[test]
fn a_query_is_shared_among_the_tasks_and_one_that_fails_changes_nothing() {
    let query = MetricQuery { url: "http://p".into(), query: "jobs".into(), target: 10.0, login: None };
    let mut web = Loaded::new(Autoscale { query: Some(query.clone()), cpu: None, ..half() });
    web.answers.insert(web.web, (query.clone(), Ok(55.0)));
    (0..10).for_each(|_| web.decide());
    assert_eq!(web.harness.live(web.web).len(), 6);
    web.answers.insert(web.web, (query, Err("cannot reach http://p".into())));
    (0..60).for_each(|_| web.decide());
    assert_eq!(web.harness.live(web.web).len(), 6);
    assert_eq!(web.findings(), "query: cannot reach http://p");
}

#[test]
fn an_answer_to_the_query_before_is_not_held_against_the_new_target() {
    let query = MetricQuery { url: "http://p".into(), query: "bytes".into(), target: 1e9, login: None };
    let mut web = Loaded::new(Autoscale { query: Some(query.clone()), cpu: None, ..half() });
    web.answers.insert(web.web, (query.clone(), Ok(1e9)));
    let jobs = MetricQuery { query: "jobs".into(), target: 10.0, ..query };
    web.harness.update(web.web, |spec| spec.autoscale.as_mut().unwrap().query = Some(jobs));
    web.decide();
    assert_eq!((web.harness.live(web.web).len(), web.findings()), (1, "query: no result yet".into()));
}

#[test]
fn a_schedule_alone_has_more_tasks_for_a_while_whoever_leads() {
    let minute = Duration::from_secs(60);
    let expression = "0 1 * * *".parse().unwrap();
    let at_one =
        ScheduledBounds { expression, zone: ZoneName::default(), lasts: 60 * minute, min: 5, max: 0 };
    // It is a quarter past midnight.
    let mut web = Loaded::new(Autoscale { cpu: None, schedules: vec![at_one], ..half() });
    let mut live_after = |minutes: u32| {
        web.harness.run_for(minutes * minute);
        web.autoscaler = Autoscaler::default();
        (0..30).for_each(|_| web.decide());
        (web.harness.live(web.web).len(), web.findings())
    };
    assert_eq!(live_after(0).0, 1);
    let (live, findings) = live_after(50);
    assert_eq!(live, 5);
    assert!(findings.ends_with("schedule: at least 5 tasks now, by `0 1 * * *` in UTC"), "{findings}");
    assert_eq!(live_after(60), (1, "no load metric is configured".to_owned()));
}

#[test]
fn people_change_the_bounds_and_not_the_number_which_stays_when_they_end_it() {
    let mut web = Loaded::new(half());
    web.work(2_000, 30);
    let known = web.harness.service(web.web);
    let spec = |change: fn(&mut ServiceSpec)| {
        let mut spec = ServiceSpec::clone(&known.spec);
        change(&mut spec);
        update(&web.harness.state, &known, known.version, spec, web.harness.now)
    };
    let refused = spec(|spec| spec.mode = ServiceMode::Replicated { replicas: 7 }).unwrap_err().to_string();
    assert!(refused.contains("shoal service autoscale web --min"), "{refused}");
    web.harness.update(web.web, |spec| spec.autoscale.as_mut().unwrap().min = 6);
    web.harness.settle();
    assert_eq!(web.harness.live(web.web).len(), 6);
    web.harness.update(web.web, |spec| spec.autoscale = None);
    web.harness.settle();
    let known = web.harness.service(web.web);
    assert_eq!((known.spec.mode, &known.autoscaling), (ServiceMode::Replicated { replicas: 6 }, &None));
    assert_eq!(web.harness.live(web.web).len(), 6);
}
