//! Routed services whose tasks follow the requests that the proxies report.

use super::{Answers, Autoscaler, RequestLoad, TaskUse, Usage};
use crate::testing::{ServiceBuilder, TestHarness, node, service};
use proto::model::{Autoscale, NodeId, ScalingPace, ServiceId};
use std::{collections::BTreeSet, time::Duration};

struct Routed {
    harness: TestHarness,
    web: ServiceId,
    proxies: [NodeId; 2],
    usage: Usage,
    autoscaler: Autoscaler,
}

/// Returns targets of 50 requests per second and 4 in flight for each task.
fn targets() -> Autoscale {
    Autoscale {
        requests: Some(50.0),
        concurrency: Some(4.0),
        down: ScalingPace { window: Duration::ZERO, ..ScalingPace::DOWN },
        ..Autoscale::between(1, 8)
    }
}

impl Routed {
    fn new(web: ServiceBuilder) -> Self {
        let mut harness = TestHarness::new();
        let proxies = [1, 2].map(|number| harness.add(node(number).manager()));
        harness.add(node(3));
        let web = harness.create(web.route("shop.test", 8000));
        harness.settle();
        Self { harness, web, proxies, usage: Usage::default(), autoscaler: Autoscaler::default() }
    }

    /// Records the requests per second and in flight of the first proxies.
    fn report(&mut self, loads: &[(f64, f64)]) {
        for (&node, &(per_second, concurrency)) in self.proxies.iter().zip(loads) {
            let load = RequestLoad { per_second, concurrency, at: self.harness.now };
            self.usage.requests.record(self.web, node, load);
        }
    }

    /// Reports, makes a pass in which no task has a connection, and lets 10 s go by. Returns the number of tasks.
    fn step(&mut self, loads: &[(f64, f64)]) -> usize {
        self.report(loads);
        let at = self.harness.now;
        for task in self.harness.live(self.web) {
            let idle = Some(Duration::from_secs(3600));
            self.usage.tasks.insert(task.id, TaskUse { millicpus: None, memory_bytes: None, at, idle });
        }
        for transaction in self.autoscaler.pass(&self.harness.state, &self.usage, &Answers::new(), (at, at)) {
            self.harness.apply(&transaction);
        }
        self.harness.run_for(Duration::from_secs(10));
        self.harness.live(self.web).len()
    }

    fn findings(&self) -> String {
        self.autoscaler.findings()[&self.web].join("; ")
    }
}

#[test]
fn the_requests_of_all_proxies_are_shared_among_the_tasks_and_the_higher_recommendation_wins() {
    let mut web = Routed::new(service("web").autoscale(targets()));
    assert_eq!(web.step(&[(120.0, 1.0), (80.0, 1.0)]), 4);
    assert_eq!(
        web.harness.service(web.web).autoscaling.as_ref().unwrap().reason,
        "requests: 200.0 per second, target 50 per task: 4 instead of 1; concurrency: 2.0 requests in flight, \
         target 4 per task"
    );
    assert_eq!(web.step(&[(5.0, 6.0), (5.0, 6.0)]), 3);
}

#[test]
fn a_proxy_without_a_valid_report_prevents_scaling_down() {
    let mut web = Routed::new(service("web").autoscale(targets()));
    assert_eq!(web.step(&[(200.0, 0.0), (0.0, 0.0)]), 4);
    assert_eq!(web.step(&[(10.0, 0.0), (f64::NAN, 0.0)]), 4);
    assert!(web.findings().contains("no data from 1 of 2 nodes"), "{}", web.findings());
    assert_eq!(web.step(&[]), 4);
    assert_eq!(web.findings(), "requests: no data yet; concurrency: no data yet");
}

#[test]
fn a_service_is_not_idle_while_requests_arrive_even_between_passes() {
    let mut web = Routed::new(service("web").idle(30));
    let none = [(0.0, 0.0); 2];
    for _ in 0..6 {
        web.report(&[(0.2, 0.0)]);
        assert_eq!(web.step(&none), 1);
    }
    assert_eq!([web.step(&none), web.step(&none), web.step(&none)], [1, 1, 0]);
}

#[test]
fn only_a_waiting_request_wakes_an_idle_service() {
    let idle = Autoscale { idle: Some(Duration::from_secs(30)), ..targets() };
    let mut web = Routed::new(service("web").autoscale(idle));
    assert!((0..5).any(|_| web.step(&[(0.0, 0.0); 2]) == 0));
    assert_eq!(web.step(&[(3.0, 0.0); 2]), 0, "the proxies responded themselves");
    assert!(web.harness.tables().of_node(web.proxies[0]).any(|(_, table)| table.holds(web.web)));
    for transaction in web.autoscaler.wake(&web.harness.state, &BTreeSet::from([web.web]), web.harness.now) {
        web.harness.apply(&transaction);
    }
    assert_eq!(web.harness.service(web.web).replicas(), Some(1));
}
