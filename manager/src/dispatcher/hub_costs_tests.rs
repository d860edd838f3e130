//! What a task's start costs the leader in messages, whatever the number of nodes: `--no-capture` prints the figures.

use super::*;
use futures::FutureExt;
use manager_core::{
    dispatch::assignments::SentAssignments,
    reconcile,
    state::{Change, Transaction},
    testing::{TestHarness, network_in, network_spec, node, service},
};
use proto::model::{IdSource, NetworkId, ServiceId, TaskState, TaskStatus};

/// The nodes of the network that is not everywhere.
const SMALL: u32 = 5;

/// A leader with a session for each of its nodes.
struct Leader {
    harness: TestHarness,
    hub: Hub,
    sessions: BTreeMap<NodeId, (Seat, SentAssignments)>,
    audience: AffectedNodes,
    ids: Counted,
}

struct Counted(u128);

impl IdSource for Counted {
    fn next_bits(&mut self) -> u128 {
        self.0 += 1;
        self.0 << 90
    }
}

/// What was sent while a task started.
#[derive(Debug, Default, PartialEq, Eq)]
struct Cost {
    /// To the task's own node.
    own: usize,
    /// To each other node concerned: the least and the most.
    others: Option<(usize, usize)>,
    /// How many others were told anything.
    concerned: usize,
    /// How many sessions were woken for nothing.
    idle_wakes: usize,
}

impl Leader {
    fn new(harness: TestHarness) -> Self {
        let hub = Hub::default();
        let open =
            |id| (id, (hub.open(id, None, 1, mpsc::channel(1).0, Timestamp(0)), SentAssignments::default()));
        let sessions = harness.state.nodes().map(|node| open(node.id)).collect();
        let (audience, ids) = (AffectedNodes::default(), Counted(1 << 20));
        let mut leader = Self { harness, hub, sessions, audience, ids };
        leader.hub.wake_all();
        leader.tell(&mut BTreeMap::new(), &mut 0);
        leader
    }

    fn apply(&mut self, transaction: &Transaction) {
        let events = self.harness.state.apply(transaction).unwrap().events;
        self.hub.wake(self.audience.of(&self.harness.state, Some(&events)));
        self.hub.tables(&self.harness.state, Timestamp(0));
    }

    /// Lets every session that was woken say what is to be said, as `Session::tell` does.
    fn tell(&mut self, messages: &mut BTreeMap<NodeId, usize>, idle_wakes: &mut usize) {
        let tables = self.hub.tables(&self.harness.state, Timestamp(0));
        for (&node, (seat, told)) in &mut self.sessions {
            if seat.wake.notified().now_or_never().is_none() {
                continue;
            }
            let (held, _) = self.hub.held(node, Timestamp(0));
            match told.tell(&self.harness.state, &tables, node, &seat.news(), |task| held.contains(&task)) {
                Some(_) => *messages.entry(node).or_default() += 1,
                None => *idle_wakes += 1,
            }
        }
    }

    /// Starts one task more of a service, and follows it until it runs.
    fn start_one(&mut self, web: ServiceId) -> Cost {
        let (mut messages, mut idle_wakes) = (BTreeMap::new(), 0);
        let before: BTreeSet<_> = self.harness.tasks(web).iter().map(|task| task.id).collect();
        self.harness.scale(web, before.len() as u32 + 1);
        let decision =
            reconcile::pass(&self.harness.state, self.harness.now, &mut self.ids, &self.harness.liveness);
        for transaction in &decision.transactions {
            self.apply(transaction);
        }
        self.tell(&mut messages, &mut idle_wakes);
        let tasks = self.harness.tasks(web);
        let task = tasks.iter().find(|task| !before.contains(&task.id)).unwrap();
        let own = task.node.unwrap();
        for state in [
            TaskState::Accepted,
            TaskState::Preparing,
            TaskState::Ready,
            TaskState::Starting,
            TaskState::Running,
        ] {
            let status = TaskStatus { state, ..TaskStatus::new(self.harness.now) };
            self.apply(&Transaction::of(vec![Change::ReportStatus { task: task.id, status }]));
            self.tell(&mut messages, &mut idle_wakes);
        }
        let own = messages.remove(&own).unwrap_or_default();
        let others =
            messages.values().min().zip(messages.values().max()).map(|(least, most)| (*least, *most));
        Cost { own, others, concerned: messages.len(), idle_wakes }
    }
}

/// A cluster whose nodes are all in one network, and a few of them in another one.
fn cluster(nodes: u32) -> (Leader, ServiceId, ServiceId) {
    let mut harness = TestHarness::new();
    for number in 1..=nodes {
        let node = node(number);
        harness.add(if number <= SMALL { node.label("few", "yes") } else { node });
    }
    let (wide, small) =
        (harness.add_network(network_in("wide", "10.96.0.0/16")), harness.add_network(network_spec("small")));
    let on = |name: &str, network: NetworkId| service(name).network(network);
    harness.create(on("everywhere", wide).global());
    harness.create(on("there", small).global().constraint("node.labels.few==yes"));
    let web = harness.create(on("web", wide).replicas(1));
    let few = harness.create(on("few", small).replicas(1).constraint("node.labels.few==yes"));
    harness.settle();
    (Leader::new(harness), web, few)
}

#[test]
fn a_tasks_start_costs_the_leader_the_same_messages_for_each_node_concerned_in_clusters_of_any_size() {
    println!(
        "messages of a task's start: to its node, to each other node of its network; sessions woken for nothing"
    );
    let costs = [10, 100, 1000].map(|nodes| {
        let (mut leader, web, few) = cluster(nodes);
        let costs = [leader.start_one(few), leader.start_one(web)];
        for (network, cost) in [(SMALL, &costs[0]), (nodes, &costs[1])] {
            println!("{nodes:5} nodes, {network:4} in the network: {cost:?}");
        }
        (nodes, costs)
    });
    let [_, (_, [small, wide]), _] = &costs;
    for (nodes, [few, web]) in &costs {
        assert_eq!(few, small, "{nodes} nodes");
        assert_eq!((few.concerned, web.concerned), (SMALL as usize - 1, *nodes as usize - 1));
        assert_eq!((web.own, web.others), (wide.own, wide.others), "{nodes} nodes");
        assert_eq!((few.idle_wakes, web.idle_wakes), (0, 0), "{nodes} nodes");
    }
}

#[test]
fn a_node_is_told_of_its_own_networks_however_many_there_are() {
    for networks in [1, 100, 1000] {
        let mut harness = TestHarness::new();
        let id = harness.add(node(1));
        let front = harness.add_network(network_spec("front"));
        (1..networks).for_each(|number| _ = harness.add_network(network_spec(&format!("other{number}"))));
        harness.create(service("web").network(front));
        harness.settle();
        let tables = Hub::default().tables(&harness.state, Timestamp(0));
        let told = SentAssignments::default()
            .tell(&harness.state, &tables, id, &News::default(), |_| false)
            .unwrap();
        let told: Vec<NetworkId> = told.networks.iter().map(|update| update.info.id).collect();
        assert_eq!(told, [front], "of {networks}");
    }
}
