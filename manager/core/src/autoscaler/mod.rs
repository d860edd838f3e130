//! The autoscaler: how many tasks a service is to have by what they have to do.
//!
//! The rule is that of Kubernetes' `HorizontalPodAutoscaler`. Each thing that is looked at has a target, and wishes for so many
//! tasks that each of them would meet it (`recommendation`); the largest counts. From it to the number that there is to be lead
//! windows, in which the most careful wish counts, and limits of how fast the number may change (`history`). What is not
//! known of tasks never makes a change larger: see [`Reading`]. The same is true of connections that a node says nothing of
//! (`connections`). Bounds may be higher at certain times (`schedules`), and are kept at once.
//!
//! The edge proxies report routed requests (`requests`), which are summed like connections.
//!
//! Wishes and changes of the last minutes are kept by the leader alone. A new one begins with the present number as the only
//! wish, so that a change of leaders takes no tasks away.
//!
//! A service may also have no task at all while nobody connects to it and there is no work (`idle`), unless a schedule asks for some.
//! A rollout counts as work, so that a new spec is tried at once.

#[cfg(test)]
mod connection_tests;
mod connections;
mod history;
mod idle;
#[cfg(test)]
mod idle_tests;
#[cfg(test)]
mod properties;
mod readings;
mod recommendation;
#[cfg(test)]
mod request_tests;
mod requests;
#[cfg(test)]
mod schedule_tests;
mod schedules;
#[cfg(test)]
mod tests;

pub use connections::{Connections, NewConnections, counts_connections};
pub use history::History;
pub use readings::{TaskUse, Usage};
pub use recommendation::{Reading, Recommendation};
pub use requests::{RequestLoad, Requests};

use crate::{
    networks,
    state::{Change, Expect, ObjectId, State, Transaction},
};
use idle::Contacts;
use proto::model::{Autoscale, Autoscaling, MetricQuery, Service, ServiceId, Timestamp};
use readings::MetricKind;
use std::collections::{BTreeMap, BTreeSet};

/// Why a service has tasks that would have none while nobody connects.
const UNSEEN: &str = "cannot scale to zero because nodes cannot detect new connections: add a route, attach the \
 service to an overlay network, or publish a port without mode=host";

/// What Prometheus was asked, and what it has answered, or why it has not.
pub type QueryResult = (MetricQuery, Result<f64, String>);

/// The answers for services.
pub type Answers = BTreeMap<ServiceId, QueryResult>;

/// Decides for every service of a leadership, time after time.
#[derive(Debug, Default)]
pub struct Autoscaler {
    services: BTreeMap<ServiceId, Known>,
}

#[derive(Debug)]
struct Known {
    history: History,
    findings: Vec<String>,
    /// The last time that a client waited for a task, a request arrived or there was work; initially the time of creation.
    asked_for: Timestamp,
}

impl Known {
    fn new(current: u32, now: Timestamp) -> Self {
        Self { history: History::new(current, now), findings: Vec::new(), asked_for: now }
    }
}

/// What comes of looking at a service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Verdict {
    /// How many tasks there are to be.
    pub replicas: u32,
    /// What was found, a line for each thing that was looked at, and what holds the number back.
    pub findings: Vec<String>,
}

impl Autoscaler {
    /// Looks at all services that are scaled by their load, and changes the numbers that have to be others. The machine's clock shows
    /// `wall` at `now`.
    pub fn pass(
        &mut self,
        state: &State,
        usage: &Usage,
        answers: &Answers,
        (now, wall): (Timestamp, Timestamp),
    ) -> Vec<Transaction> {
        self.services.retain(|id, _| state.is_autoscaled(*id));
        let mut transactions = Vec::new();
        for service in state.services_autoscaled() {
            let (Some(asked), Some(current)) = (&service.spec.autoscale, service.replicas()) else {
                continue;
            };
            let (mut bounds, mut raised) = schedules::raised(asked, wall);
            // It may have gone back to a spec that had tasks all the time.
            if bounds.idle.is_some() && !networks::sees_clients(state, &service.spec) {
                bounds.idle = None;
                raised.push(UNSEEN.to_owned());
            }
            let known = self.services.entry(service.id).or_insert_with(|| Known::new(current, now));
            let wishes = wishes(state, service, &bounds, (usage, answers.get(&service.id)), now);
            let work = wishes.iter().find(|wish| wish.has_work).map(|wish| wish.words.clone());
            // Else whoever connects next would be the first to see whether the new spec works.
            let is_tried = service.rollout.as_ref().is_some_and(|rollout| rollout.state.in_progress());
            let work = work.or_else(|| is_tried.then(|| "an update or rollback is in progress".to_owned()));
            let unknown = wishes.iter().filter(|wish| wish.replicas.is_none());
            if current == 0 && bounds.idle.is_some() {
                // What was before tells nothing of what there will be to do.
                *known = Known::new(bounds.min, now);
                known.findings.push("scaled to zero until there is a connection or load".to_owned());
                known.findings.extend(unknown.map(|wish| wish.words.clone()));
                transactions.extend(work.map(|work| change(service, bounds.min, work, now)));
                continue;
            }
            if work.is_some() {
                known.asked_for = now;
            } else if let Some(at) = usage.requests.last_at(service.id) {
                known.asked_for = known.asked_for.max(at);
            }
            let contacts = bounds
                .idle
                .filter(|_| work.is_none())
                .map(|idle| Contacts::of(state, service, usage, (idle, now.since(known.asked_for)), now));
            // What is not known may be work.
            let is_known = unknown.count() == 0;
            let mut verdict = match &contacts {
                Some(over @ Contacts::Over(_)) if is_known => {
                    Verdict { replicas: 0, findings: vec![over.to_string()] }
                }
                _ => decide(&bounds, current, wishes, &mut known.history, now),
            };
            verdict.findings.extend(raised);
            if verdict.replicas != current {
                transactions.push(change(service, verdict.replicas, verdict.findings.join("; "), now));
            }
            if verdict.replicas > 0 {
                verdict.findings.extend(contacts.map(|contacts| contacts.to_string()));
            }
            known.findings = verdict.findings;
        }
        transactions
    }

    /// Takes in that clients wait for services of which no task serves. Those that have none get some.
    pub fn wake(&mut self, state: &State, awaited: &BTreeSet<ServiceId>, now: Timestamp) -> Vec<Transaction> {
        let mut transactions = Vec::new();
        for service in state.services_autoscaled().filter(|service| awaited.contains(&service.id)) {
            if let Some(known) = self.services.get_mut(&service.id) {
                known.asked_for = now;
            }
            if let (Some(bounds), Some(0)) = (&service.spec.autoscale, service.replicas()) {
                transactions.push(change(service, bounds.min, "incoming connection".to_owned(), now));
            }
        }
        transactions
    }

    /// What was found last, by service.
    pub fn findings(&self) -> BTreeMap<ServiceId, Vec<String>> {
        self.services.iter().map(|(&id, known)| (id, known.findings.clone())).collect()
    }
}

/// Gives a service another number of tasks.
fn change(service: &Service, replicas: u32, reason: String, now: Timestamp) -> Transaction {
    let autoscaling = Autoscaling { replicas, at: now, reason };
    // Whatever loops did to it meanwhile, its load is the same.
    let object = ObjectId::ServiceSpec(service.id);
    Transaction {
        expect: vec![Expect { object, version: service.spec_version }],
        changes: vec![Change::SetAutoscaling { service: service.id, autoscaling }],
    }
}

/// What each thing that is looked at wishes for.
fn wishes(
    state: &State,
    service: &Service,
    bounds: &Autoscale,
    (usage, answer): (&Usage, Option<&QueryResult>),
    now: Timestamp,
) -> Vec<Recommendation> {
    let current = service.replicas().unwrap_or(0);
    let shares = [(MetricKind::Cpu, bounds.cpu), (MetricKind::Memory, bounds.memory)];
    let of_tasks = shares.into_iter().filter_map(|(figure, target)| {
        let target = target?;
        let readings = readings::of(state, service, usage, figure, now);
        let wish = recommendation::by_share(figure.name(), current, (target, bounds.tolerance), &readings);
        // Memory is held without work, too.
        Some(Recommendation { has_work: wish.has_work && figure == MetricKind::Cpu, ..wish })
    });
    // People may have changed the query while it was being answered.
    let answer_to =
        |query: &MetricQuery| answer.filter(|(asked, _)| asked == query).map(|(_, answer)| answer);
    let of_query = bounds.query.as_ref().map(|query| match answer_to(query) {
        Some(Ok(value)) => recommendation::by_value(current, (query.target, bounds.tolerance), *value),
        Some(Err(error)) => Recommendation::unknown(format!("query: {error}")),
        None => Recommendation::unknown("query: no result yet".to_owned()),
    });
    let of_connections = bounds.connections.map(|target| {
        let told = connections::of(state, service, &usage.connections, now);
        recommendation::by_sum(("connections", "new per second"), current, (target, bounds.tolerance), &told)
    });
    let of_requests = requests::recommend(state, service, bounds, &usage.requests, now);
    let wishes: Vec<Recommendation> =
        of_tasks.chain(of_query).chain(of_connections).chain(of_requests).collect();
    if wishes.is_empty() { vec![recommendation::fewest(current, bounds.min)] } else { wishes }
}

/// Decides one service's number by what its load wishes for.
pub fn decide(
    bounds: &Autoscale,
    current: u32,
    wishes: Vec<Recommendation>,
    history: &mut History,
    now: Timestamp,
) -> Verdict {
    let largest = wishes.iter().filter_map(|wish| wish.replicas).max();
    let lacks_some = wishes.iter().any(|wish| wish.replicas.is_none());
    let mut findings: Vec<String> = wishes.into_iter().map(|wish| wish.words).collect();
    let wanted = match largest {
        // What is not known might need the tasks that the rest does not.
        Some(largest) if lacks_some && largest < current => current,
        Some(largest) => largest,
        None => current,
    };
    let bounded = bounds.bounded(wanted);
    if bounded != wanted {
        let bound = if bounded < wanted { "more" } else { "fewer" };
        findings.push(format!("no {bound} than {bounded} tasks are allowed"));
    }
    let (replicas, held_by) = history.steady(bounds, current, bounded, now);
    findings.extend(held_by);
    Verdict { replicas, findings }
}
