//! A service whose tasks follow the connections that nodes tell of.

use super::{Answers, Autoscaler, NewConnections, Usage};
use crate::{
    requests,
    testing::{ServiceBuilder, TestHarness, node, service},
};
use proto::model::{Autoscale, NodeId, ScalingPace, ScalingStep, ServiceId};
use std::time::Duration;

struct Balanced {
    harness: TestHarness,
    web: ServiceId,
    nodes: Vec<NodeId>,
    autoscaler: Autoscaler,
}

impl Balanced {
    /// Four nodes, and a service whose tasks are to have 50 new connections a second each.
    fn new() -> Self {
        let mut harness = TestHarness::new();
        let nodes = (1..=4).map(|number| harness.add(node(number))).collect();
        let by_connections = Autoscale {
            connections: Some(50.0),
            down: ScalingPace { window: Duration::ZERO, ..ScalingPace::DOWN },
            ..Autoscale::between(1, 8)
        };
        let web = harness.create(service("web").ingress_port(80).autoscale(by_connections));
        harness.settle();
        Self { harness, web, nodes, autoscaler: Autoscaler::default() }
    }

    /// The first nodes tell how many connections began in a second; says how many tasks there are then.
    fn told(&mut self, per_second: &[f64]) -> usize {
        let at = self.harness.now;
        let told = self.nodes.iter().zip(per_second);
        let told = told.map(|(&node, &per_second)| ((self.web, node), NewConnections { per_second, at }));
        let usage = Usage { connections: told.collect(), ..Usage::default() };
        for transaction in self.autoscaler.pass(&self.harness.state, &usage, &Answers::new(), (at, at)) {
            self.harness.apply(&transaction);
        }
        self.harness.run_for(Duration::from_secs(3));
        self.harness.live(self.web).len()
    }

    fn findings(&self) -> String {
        self.autoscaler.findings()[&self.web].join("; ")
    }
}

#[test]
fn the_connections_of_all_nodes_are_shared_among_the_tasks() {
    let mut web = Balanced::new();
    assert_eq!(web.told(&[60.0, 60.0, 60.0, 20.0]), 4);
    let reason = web.harness.service(web.web).autoscaling.as_ref().unwrap().reason.clone();
    assert_eq!(reason, "connections: 200.0 new per second, target 50 per task: 4 instead of 1");
    assert_eq!(web.told(&[0.0, 0.0, 0.0, 90.0]), 2);
}

#[test]
fn a_silent_node_takes_no_tasks_away_until_it_is_down() {
    let mut web = Balanced::new();
    assert_eq!(web.told(&[200.0, 0.0, 0.0, 0.0]), 4);
    assert_eq!(web.told(&[10.0, 10.0, 10.0]), 4);
    assert!(web.findings().contains("no data from 1 of 4 nodes"), "{}", web.findings());
    assert_eq!(web.told(&[]), 4);
    assert_eq!(web.findings(), "connections: no data yet");
    web.harness.run_for(ScalingStep::PERIOD);
    assert_eq!(web.told(&[100.0, 100.0, 100.0]), 6, "what is known is enough for more");
    let silent = web.nodes[3];
    web.harness.offline.insert(silent);
    web.harness.run_for(Duration::from_secs(60));
    assert_eq!(web.told(&[50.0, 25.0, 25.0]), 2);
}

#[test]
fn a_service_that_nobody_balances_can_not_follow_its_connections() {
    let harness = TestHarness::new();
    let by_connections = Autoscale { connections: Some(50.0), ..Autoscale::between(1, 8) };
    let create = |web: ServiceBuilder| {
        let spec = web.autoscale(by_connections.clone()).build();
        requests::service::create(&harness.state, ServiceId::from_bits(9), spec, harness.now)
    };
    let refused = create(service("web").host_port(80)).unwrap_err().to_string();
    assert!(refused.contains("add --network or --publish"), "{refused}");
    assert!(create(service("web").ingress_port(80)).is_ok());
}
