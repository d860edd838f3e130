//! People's requests on their way: to any manager, on to the leader, into the log, and the answer back.
//! Requests and answers get lost; whoever hears nothing does not know what came of it.

use super::{
    happening::Happening,
    leader::{ProposalResult, Waiter},
    network::MemberNo,
    proposals::transactions,
    world::World,
};
use manager_core::{
    requests::{service::Control, stack::NewIds},
    state::Refusal,
    updater::GoBack,
};
use proto::model::{
    NetworkId, NetworkSpec, Node, NodeId, NodeSpec, PayloadId, Roll, ServiceId, ServiceSpec, StackId,
    StackSpec, TaskId,
};
use std::time::Duration;

/// Names a request.
pub type RequestId = u64;

/// How long people wait for an answer.
const PATIENCE: Duration = Duration::from_secs(20);

/// What somebody asks for.
#[derive(Debug, Clone, PartialEq)]
pub enum Request {
    /// A new service.
    Create(ServiceId, Box<ServiceSpec>),
    /// Another spec, in place of the one that the service had when it had that version.
    Update(ServiceId, Box<ServiceSpec>, u64),
    /// The spec before, or another that the service had.
    Rollback(ServiceId, GoBack),
    /// Something else to be done about the rollout in progress.
    Control(ServiceId, Control),
    /// A run of a job, now.
    Start(ServiceId),
    /// That tasks are moved until nothing is left to move, or that this ends.
    Rebalance(bool),
    /// A round of reboots of the ready nodes.
    Reboot,
    /// A node's request before the end of a boot.
    HandOver(NodeId, u64),
    /// No such service any more.
    Remove(ServiceId),
    /// Another node.
    Join(Box<Node>),
    /// What people decide about a node, in place of what they had when it had that version.
    SetNode(NodeId, NodeSpec, u64),
    /// No such node any more, whether or not it is down.
    RemoveNode(NodeId),
    /// A new network.
    CreateNetwork(NetworkId, Box<NetworkSpec>),
    /// No such network any more.
    RemoveNetwork(NetworkId),
    /// That a task is in a network, alone.
    Connect(TaskId, NetworkId),
    /// That it is not any more.
    Disconnect(TaskId, NetworkId),
    /// A new secret of that name.
    CreateSecret(PayloadId, String),
    /// Another content, and how it gets to the services.
    RenewSecret(PayloadId, u64, Roll),
    /// No such secret any more.
    RemoveSecret(PayloadId),
    /// That a stack is this, and whether what it does not name any more goes.
    DeployStack(Box<StackSpec>, Box<NewIds>, bool),
    /// No such stack any more.
    RemoveStack(StackId),
}

/// An object that requests are about.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Object {
    /// A service.
    Service(ServiceId),
    /// A node.
    Node(NodeId),
    /// A network.
    Network(NetworkId),
    /// A secret.
    Secret(PayloadId),
    /// A stack.
    Stack(StackId),
}

impl Request {
    /// What kind of thing it asks for.
    pub fn kind(&self) -> &'static str {
        match self {
            Request::Create(..) => "create a service",
            Request::Update(..) => "update a service",
            Request::Rollback(..) => "roll a service back",
            Request::Control(..) => "control a rollout",
            Request::Start(_) => "start a job",
            Request::Rebalance(true) => "begin to rebalance",
            Request::Rebalance(false) => "stop rebalancing",
            Request::Reboot => "reboot the nodes",
            Request::HandOver(..) => "hand over",
            Request::Remove(_) => "remove a service",
            Request::Join(_) => "join a node",
            Request::SetNode(..) => "change a node",
            Request::RemoveNode(_) => "remove a node",
            Request::CreateNetwork(..) => "create a network",
            Request::RemoveNetwork(_) => "remove a network",
            Request::Connect(..) => "connect a task",
            Request::Disconnect(..) => "disconnect a task",
            Request::CreateSecret(..) => "create a secret",
            Request::RenewSecret(..) => "renew a secret",
            Request::RemoveSecret(_) => "remove a secret",
            Request::DeployStack(..) => "deploy a stack",
            Request::RemoveStack(_) => "remove a stack",
        }
    }
}

/// A request that is under way.
#[derive(Debug)]
pub struct UnderWay {
    /// What is asked for.
    pub request: Request,
    /// The manager that was called.
    via: MemberNo,
    /// What came of it, once the leader answered.
    pub outcome: Outcome,
}

/// What a person knows of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    /// Nothing yet.
    Waiting,
    /// It is done.
    Done,
    /// It is not done, and will not be.
    Refused,
    /// It may be done, or be done later.
    Unknown,
}

impl World {
    /// Sends a request to a manager.
    pub(super) fn ask(&mut self, request: Request) -> RequestId {
        self.requested += 1;
        let id = self.requested;
        self.promises.written.asked(&request);
        self.note(format_args!("request {id}: {}", TracedRequest(&request)));
        let via = self.rng.place(self.group.members.len());
        let outcome = Outcome::Waiting;
        self.requests.insert(id, UnderWay { request, via, outcome });
        let (delay, lost) = (self.message_delay(), self.misfortune && self.rng.chance(2));
        if !lost {
            self.after(delay, Happening::Request { request: id });
        }
        self.after(PATIENCE, Happening::Answered { request: id });
        id
    }

    /// A request reaches the leader, if the manager that was called knows it.
    pub(super) fn take_request(&mut self, id: RequestId) {
        let Some(via) = self.requests.get(&id).map(|it| it.via) else { return };
        let known = self.group.members[via].follows.filter(|&leader| self.members_meet(via, leader));
        // The leader reads the state as it is now: it has to be confirmed as such for that.
        let can = |leader: &MemberNo| self.newest_leader() == Some(*leader) && self.has_quorum(*leader);
        match known
            .filter(can)
            .filter(|&leader| self.group.members[leader].leading.as_ref().is_some_and(|it| it.ready))
        {
            Some(leader) => self.handle_request(leader, id),
            None => self.conclude(id, Outcome::Refused),
        }
    }

    fn handle_request(&mut self, leader: MemberNo, id: RequestId) {
        let now = self.clock_of(leader);
        let Some(under_way) = self.requests.get_mut(&id) else { return };
        match transactions(&self.group.members[leader].state, &under_way.request, now) {
            Ok(batch) => {
                self.promises.acknowledged.proposed(id, &self.group.members[leader].state, &batch);
                self.propose(leader, batch, Waiter::Request(id));
            }
            Err(why) => {
                self.note(format_args!("request {id} is refused: {why}"));
                self.conclude(id, Outcome::Refused);
            }
        }
    }

    /// The leader's proposal for a request is committed, or not.
    pub(super) fn request_answered(&mut self, leader: MemberNo, id: RequestId, answer: ProposalResult) {
        match answer {
            ProposalResult::Committed => {
                let kept = self.promises.acknowledged.committed(id);
                self.must(kept);
                self.conclude(id, Outcome::Done);
            }
            // Something else came first: the request is made anew, which checks it again.
            ProposalResult::Refused(Refusal::Stale { .. }) => self.handle_request(leader, id),
            ProposalResult::Refused(refusal) => {
                self.note(format_args!("request {id} is refused: {refusal}"));
                self.conclude(id, Outcome::Refused);
            }
            ProposalResult::NotLeader | ProposalResult::Unconfirmed => self.conclude(id, Outcome::Unknown),
        }
    }

    /// The leader knows what came of a request; the user hears of it, unless the answer gets lost.
    fn conclude(&mut self, id: RequestId, outcome: Outcome) {
        let lost = self.misfortune && self.rng.chance(2);
        let delay = self.message_delay();
        if let Some(under_way) = self.requests.get_mut(&id)
            && !lost
        {
            under_way.outcome = outcome;
            self.after(delay, Happening::Answered { request: id });
        }
    }

    /// A user has an answer, or gives up waiting for one.
    pub(super) fn request_over(&mut self, id: RequestId) {
        let Some(mut under_way) = self.requests.remove(&id) else { return };
        if under_way.outcome == Outcome::Waiting {
            under_way.outcome = Outcome::Unknown;
        }
        self.note(format_args!("request {id} is {:?}", under_way.outcome));
        if under_way.outcome == Outcome::Done {
            self.tally.done(under_way.request.kind());
        }
        let kept = self.promises.acknowledged.check(&self.group.state);
        self.must(kept);
        self.answers.insert(id, under_way.outcome);
    }
}

/// A request as the trace has it.
struct TracedRequest<'a>(&'a Request);

impl std::fmt::Display for TracedRequest<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.0 {
            Request::Create(_, spec) => write!(f, "create {} of {}", spec.name, spec.task.container.image),
            Request::Update(_, spec, _) => {
                write!(f, "update {} to {}, {:?}", spec.name, spec.task.container.image, spec.mode)
            }
            Request::Rollback(id, GoBack { to: None, .. }) => write!(f, "roll {} back", id.short(6)),
            Request::Rollback(id, GoBack { to: Some(to), .. }) => {
                write!(f, "roll {} back to {to}", id.short(6))
            }
            Request::Control(id, control) => write!(f, "{control:?} the rollout of {}", id.short(6)),
            Request::Start(id) => write!(f, "start job {}", id.short(6)),
            Request::Rebalance(_) | Request::Reboot => f.write_str(self.0.kind()),
            Request::HandOver(id, _) => write!(f, "hand over node {}", id.short(6)),
            Request::Remove(id) => write!(f, "remove service {}", id.short(6)),
            Request::Join(node) => write!(f, "join {}", node.id.short(6)),
            Request::SetNode(id, spec, _) => {
                let (is, deadline, id) = (spec.availability, spec.drain_deadline, id.short(6));
                write!(
                    f,
                    "node {id} is to {is} within {deadline:?}, with {:?} {:?}",
                    spec.labels, spec.taints
                )
            }
            Request::RemoveNode(id) => write!(f, "remove node {}", id.short(6)),
            Request::CreateNetwork(_, spec) => write!(f, "create network {}", spec.name),
            Request::RemoveNetwork(id) => write!(f, "remove network {}", id.short(6)),
            Request::Connect(task, network) => {
                write!(f, "connect task {} to network {}", task.short(6), network.short(6))
            }
            Request::Disconnect(task, network) => {
                write!(f, "disconnect task {} from network {}", task.short(6), network.short(6))
            }
            Request::CreateSecret(_, name) => write!(f, "create secret {name}"),
            Request::RenewSecret(id, _, roll) => write!(f, "renew secret {} by {roll:?}", id.short(6)),
            Request::RemoveSecret(id) => write!(f, "remove secret {}", id.short(6)),
            Request::DeployStack(spec, _, prune) => {
                let services: Vec<_> = spec.services.iter().map(|one| one.spec.name.as_str()).collect();
                write!(f, "deploy {} of {services:?}, prune {prune}", spec.name)
            }
            Request::RemoveStack(id) => write!(f, "remove stack {}", id.short(6)),
        }
    }
}
