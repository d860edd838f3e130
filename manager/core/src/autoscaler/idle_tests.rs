//! A service that may have no tasks, whatever nodes tell of its connections.

use super::{Answers, Autoscaler, TaskUse, Usage};
use crate::{
    requests::service::{ServiceError, create},
    testing::{BROKEN_IMAGE, ServiceBuilder, TestHarness, macvlan_in, network_spec, node, service},
};
use proptest::{collection::vec, prelude::*, sample::select};
use proto::model::{
    FailureAction, MetricQuery, NetworkKind, NetworkSpec, NodeId, RolloutState, ScheduledBounds, ServiceId,
    ServiceMode, TaskId, Timestamp, ZoneName,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

/// How often is decided.
const STEP: Duration = Duration::from_secs(3);

/// What a leader learns before it decides.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum News {
    /// Somebody is connected to a task.
    Connected,
    /// Nobody is connected to any.
    Quiet,
    /// Nodes say nothing.
    Silence,
    /// A node holds a connection.
    Awaited,
}

struct Scene {
    harness: TestHarness,
    web: ServiceId,
    autoscaler: Autoscaler,
    usage: Usage,
    answers: Answers,
    /// What each task uses.
    millicpus: Option<u64>,
    /// When somebody was last connected to each task, or it was first looked at.
    connected: BTreeMap<TaskId, Timestamp>,
}

impl Scene {
    fn new() -> Self {
        Self::of(service("web"))
    }

    fn of(service: ServiceBuilder) -> Self {
        let mut harness = TestHarness::new();
        harness.add(node(1));
        let web = harness.create(service.replicas(2).ingress_port(80).idle(30));
        harness.settle();
        Self::with(harness, web)
    }

    fn with(harness: TestHarness, web: ServiceId) -> Self {
        Self {
            harness,
            web,
            autoscaler: Autoscaler::default(),
            usage: Usage::default(),
            answers: Answers::new(),
            millicpus: None,
            connected: BTreeMap::new(),
        }
    }

    fn learn(&mut self, news: News) {
        let now = self.harness.now;
        for (nth, task) in self.harness.live(self.web).iter().enumerate() {
            let connected = self.connected.entry(task.id).or_insert(now);
            if news == News::Connected && nth == 0 {
                *connected = now;
            }
            if news != News::Silence {
                let idle = Some(now.since(*connected));
                let told = TaskUse { millicpus: self.millicpus, memory_bytes: None, at: now, idle };
                self.usage.tasks.insert(task.id, told);
            }
        }
        let awaited: BTreeSet<ServiceId> = (news == News::Awaited).then_some(self.web).into_iter().collect();
        for transaction in self.autoscaler.wake(&self.harness.state, &awaited, now) {
            self.harness.apply(&transaction);
        }
        let moment = (now, self.harness.liveness.wall(now));
        for transaction in self.autoscaler.pass(&self.harness.state, &self.usage, &self.answers, moment) {
            self.harness.apply(&transaction);
        }
        self.harness.run_for(STEP);
    }

    fn tasks(&self) -> usize {
        self.harness.live(self.web).len()
    }

    fn reason(&self) -> String {
        self.harness.service(self.web).autoscaling.as_ref().unwrap().reason.clone()
    }
}

#[test]
fn a_service_without_connections_has_no_task_until_somebody_connects() {
    let mut web = Scene::new();
    (0..10).for_each(|_| web.learn(News::Quiet));
    assert_eq!(web.tasks(), 2);
    web.learn(News::Quiet);
    assert_eq!((web.tasks(), web.reason()), (0, "no connections for 30s".to_owned()));
    (0..100).for_each(|_| web.learn(News::Quiet));
    assert_eq!(web.tasks(), 0);
    web.learn(News::Awaited);
    assert_eq!((web.tasks(), web.reason()), (2, "incoming connection".to_owned()));
}

#[test]
fn a_service_has_tasks_while_work_waits_for_it_though_nobody_connects() {
    let mut web = Scene::new();
    let (url, query) = ("http://prometheus:9090".to_owned(), "sum(jobs_waiting)".to_owned());
    let query = MetricQuery { url, query, target: 10.0, login: None };
    web.harness.update(web.web, |spec| spec.autoscale.as_mut().unwrap().query = Some(query.clone()));
    let mut told = |answer: Result<f64, &str>, looks: u32| {
        web.answers.insert(web.web, (query.clone(), answer.map_err(ToOwned::to_owned)));
        (0..looks).for_each(|_| web.learn(News::Quiet));
        web.tasks()
    };
    assert_eq!(told(Ok(5.0), 20), 2);
    assert_eq!(told(Err("no answer"), 20), 2, "there may be work");
    assert_eq!(told(Ok(0.0), 20), 0);
    assert_eq!(told(Err("no answer"), 20), 0);
    assert_eq!(told(Ok(5.0), 1), 2);
}

#[test]
fn a_busy_task_is_not_stopped_though_nobody_is_connected() {
    let mut web = Scene::of(service("web").cpus(100));
    web.harness.update(web.web, |spec| spec.autoscale.as_mut().unwrap().cpu = Some(50));
    let tasks = [40, 1].map(|millicpus| {
        web.millicpus = Some(millicpus);
        (0..40).for_each(|_| web.learn(News::Quiet));
        web.tasks()
    });
    assert_eq!(tasks, [2, 0]);
}

#[test]
fn a_new_leader_waits_as_long_as_the_one_before_did() {
    let mut web = Scene::new();
    (0..10).for_each(|_| web.learn(News::Quiet));
    web.autoscaler = Autoscaler::default();
    (0..10).for_each(|_| web.learn(News::Quiet));
    assert_eq!(web.tasks(), 2);
    web.learn(News::Quiet);
    assert_eq!(web.tasks(), 0);
}

#[test]
fn a_service_that_takes_long_to_start_is_not_stopped_meanwhile() {
    let mut web = Scene::of(service("web").constraint("node.labels.disk==ssd"));
    (0..100).for_each(|_| web.learn(News::Quiet));
    assert_eq!(web.tasks(), 2);
    web.harness
        .edit_node(NodeId::from_bits(1), |node| drop(node.spec.labels.insert("disk".into(), "ssd".into())));
    (0..20).for_each(|_| web.learn(News::Quiet));
    assert_eq!(web.tasks(), 0);
}

#[test]
fn a_service_has_tasks_while_a_schedule_asks_for_some_though_nobody_connects() {
    let minute = Duration::from_secs(60);
    let mut web = Scene::new();
    // It is a quarter past midnight.
    let expression = "0 1 * * *".parse().unwrap();
    let at_one =
        ScheduledBounds { expression, zone: ZoneName::default(), lasts: 60 * minute, min: 1, max: 0 };
    web.harness.update(web.web, |spec| spec.autoscale.as_mut().unwrap().schedules = vec![at_one]);
    let tasks = [0, 50, 60].map(|minutes: u32| {
        web.harness.run_for(minutes * minute);
        (0..20).for_each(|_| web.learn(News::Quiet));
        web.tasks()
    });
    assert_eq!(tasks, [0, 2, 0]);
}

#[test]
fn a_service_that_has_no_task_has_some_again_when_people_set_their_number() {
    let mut web = Scene::new();
    (0..11).for_each(|_| web.learn(News::Quiet));
    assert_eq!(web.tasks(), 0);
    web.harness.update(web.web, |spec| spec.autoscale = None);
    web.harness.settle();
    assert_eq!(web.harness.service(web.web).spec.mode, ServiceMode::Replicated { replicas: 2 });
    assert_eq!(web.tasks(), 2);
}

#[test]
fn a_service_that_goes_back_to_where_nobody_could_wake_it_has_its_tasks() {
    let mut harness = TestHarness::new();
    harness.add(node(1));
    let web = harness.create(service("web").replicas(2));
    harness.update(web, |spec| *spec = service("web").replicas(2).ingress_port(80).idle(30).build());
    harness.settle();
    let mut web = Scene::with(harness, web);
    (0..20).for_each(|_| web.learn(News::Quiet));
    assert_eq!(web.tasks(), 0);
    web.harness.rollback(web.web);
    assert_eq!(web.harness.service(web.web).spec.idle(), Some(Duration::from_secs(30)));
    web.learn(News::Quiet);
    assert_eq!(web.tasks(), 2);
    let advice = "add a route, attach the service to an overlay network, or publish a port without mode=host";
    assert!(web.reason().contains(advice), "{}", web.reason());
    (0..50).for_each(|_| web.learn(News::Quiet));
    assert_eq!(web.tasks(), 2);
}

#[test]
fn an_update_that_comes_while_there_is_no_task_is_tried_and_a_broken_one_is_rolled_back() {
    let mut web = Scene::of(service("web").update(|config| config.failure_action = FailureAction::Rollback));
    for (image, state) in [("app:2", RolloutState::Completed), (BROKEN_IMAGE, RolloutState::RolledBack)] {
        (0..20).for_each(|_| web.learn(News::Quiet));
        assert_eq!(web.tasks(), 0);
        web.harness.update_image(web.web, image);
        web.learn(News::Quiet);
        assert_eq!((web.tasks(), web.reason()), (2, "an update or rollback is in progress".to_owned()));
        (0..30).for_each(|_| web.learn(News::Quiet));
        let service = web.harness.service(web.web);
        assert_eq!(service.rollout.as_ref().map(|rollout| rollout.state), Some(state));
        assert_eq!((service.spec.task.container.image.as_str(), web.tasks()), ("app:2", 0));
    }
}

#[test]
fn a_service_keeps_its_tasks_until_its_update_is_over() {
    let mut web = Scene::of(service("web").update(|config| config.monitor = Duration::from_secs(120)));
    web.harness.update_image(web.web, "app:2");
    let tasks = [30, 40].map(|looks| {
        (0..looks).for_each(|_| web.learn(News::Quiet));
        web.tasks()
    });
    assert_eq!(tasks, [2, 0]);
}

#[test]
fn people_say_how_many_tasks_a_service_has_that_follows_no_load() {
    let mut web = Scene::new();
    web.harness.scale(web.web, 3);
    web.harness.settle();
    assert_eq!(web.tasks(), 3);
    (0..20).for_each(|_| web.learn(News::Quiet));
    assert_eq!(web.tasks(), 0);
    web.learn(News::Awaited);
    assert_eq!(web.tasks(), 3);
}

#[test]
fn a_service_always_has_tasks_if_nodes_would_not_see_who_connects() {
    let mut harness = TestHarness::new();
    let front = harness.add_network(network_spec("front"));
    let local = harness.add_network(NetworkSpec { kind: NetworkKind::Bridge, ..network_spec("local") });
    let lan = harness.add_network(macvlan_in("lan", "192.0.2.0/24"));
    let ask = |service: ServiceBuilder| {
        create(&harness.state, ServiceId::from_bits(99), service.idle(30).build(), harness.now).map(drop)
    };
    let refused = || Err(ServiceError::ClientsUnseen);
    assert_eq!(ask(service("web").network(front)), Ok(()));
    assert_eq!(ask(service("web").ingress_port(80)), Ok(()));
    assert_eq!(ask(service("web")), refused());
    assert_eq!(ask(service("web").host_port(80)), refused());
    assert_eq!(ask(service("web").network(local)), refused(), "a task may start on another node");
    assert_eq!(ask(service("web").network(front).network(lan)), refused());
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn tasks_go_only_if_nodes_say_that_nobody_is_connected_and_come_for_the_first_who_is(
        history in vec((select(vec![News::Connected, News::Quiet, News::Silence, News::Awaited]), 1..20usize), 1..8)
    ) {
        let mut web = Scene::new();
        let (mut needed_at, mut heard_at) = (web.harness.now, web.harness.now);
        for news in history.into_iter().flat_map(|(news, times)| std::iter::repeat_n(news, times)) {
            let (before, now) = (web.tasks(), web.harness.now);
            web.learn(news);
            match news {
                News::Silence => {}
                News::Quiet => heard_at = now,
                News::Connected | News::Awaited => (needed_at, heard_at) = (now, now),
            }
            let after = web.tasks();
            prop_assert!([0, 2].contains(&after), "{after}");
            if before == 0 {
                prop_assert_eq!(after > 0, news == News::Awaited);
            } else if after == 0 {
                prop_assert!(now.since(needed_at) >= Duration::from_secs(30), "{news:?}");
                prop_assert!(now.since(heard_at) <= 2 * STEP, "nodes have been silent for longer");
            }
        }
    }
}
