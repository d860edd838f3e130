//! What services have to do: what nodes say of their tasks, and what the autoscaler finds in it. Of one leadership, and only
//! in its memory.

use manager_core::{
    autoscaler::{NewConnections, RequestLoad, TaskUse, Usage, counts_connections},
    dispatch::edge_proxies::has_proxy,
    state::State,
};
use proto::{
    model::{NodeId, ServiceId, TaskState, Timestamp},
    wire::{UsageDemand, UsageReport},
};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

/// How often nodes tell what tasks use and which connections begin.
const PERIOD: Duration = Duration::from_secs(2);

/// After so long without a word of a task or service it is forgotten: it has ended, or nobody asks for it any more.
const KEPT: Duration = Duration::from_secs(600);

/// The loads. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct Loads(Arc<Mutex<Known>>);

#[derive(Debug, Default)]
struct Known {
    /// Shared with who looks at it: it is copied only if a node tells something meanwhile.
    usage: Arc<Usage>,
    findings: BTreeMap<ServiceId, Vec<String>>,
}

impl Loads {
    /// Records a node's report on its own tasks, and on the connections and requests that it balances. The rest is ignored.
    pub(super) fn heard(&self, state: &State, node: NodeId, report: UsageReport, now: Timestamp) {
        let mut known = self.known();
        let usage = Arc::make_mut(&mut known.usage);
        for told in report.tasks {
            let Ok(id) = told.task_id.parse() else { continue };
            if state.task(id).is_some_and(|task| task.node == Some(node)) {
                let (millicpus, memory_bytes) = (told.millicpus, told.memory_bytes);
                let idle = told.idle_ms.map(Duration::from_millis);
                usage.tasks.insert(id, TaskUse { millicpus, memory_bytes, at: now, idle });
            }
        }
        for told in report.services {
            let Ok(id) = told.service_id.parse() else { continue };
            let is_asked = state.service(id).is_some_and(|service| counts_connections(state, service, node));
            if is_asked && told.per_second.is_finite() {
                let connections = NewConnections { per_second: told.per_second.max(0.0), at: now };
                usage.connections.insert((id, node), connections);
            }
        }
        if report.requests.is_empty() || !has_proxy(state, node) {
            return;
        }
        for requests in report.requests {
            if let Some(id) = requests.service_id.parse().ok().filter(|id| state.is_autoscaled(*id)) {
                let load = RequestLoad {
                    per_second: requests.per_second,
                    concurrency: requests.concurrency,
                    at: now,
                };
                usage.requests.record(id, node, load);
            }
        }
    }

    /// What all tasks use and which connections begin, as far as it is known.
    pub fn usage(&self, now: Timestamp) -> Arc<Usage> {
        let mut known = self.known();
        let usage = Arc::make_mut(&mut known.usage);
        usage.tasks.retain(|_, used| now.since(used.at) < KEPT);
        usage.connections.retain(|_, told| now.since(told.at) < KEPT);
        usage.requests.expire(KEPT, now);
        known.usage.clone()
    }

    /// Notes what the autoscaler has found.
    pub fn found(&self, findings: BTreeMap<ServiceId, Vec<String>>) {
        self.known().findings = findings;
    }

    /// What it found last of a service, for people.
    pub fn findings(&self, service: ServiceId) -> Vec<String> {
        self.known().findings.get(&service).cloned().unwrap_or_default()
    }

    /// Forgets all of it.
    pub fn clear(&self) {
        *self.known() = Known::default();
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        // Nothing that panics is done under the lock.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// What a node is to tell of: its tasks of services that are scaled by what these use, those that serve of services that have none
/// while nobody is connected, and services that are scaled by their connections, if it balances these.
pub(super) fn demand(state: &State, node: NodeId) -> UsageDemand {
    let mut demand = UsageDemand::default();
    if state.services_autoscaled().next().is_none() {
        return demand;
    }
    for task in state.tasks_on(node).filter(|task| task.is_runnable()) {
        let service = state.service(task.service).filter(|service| !service.removing);
        let Some(by) = service.and_then(|service| service.spec.autoscale.as_ref()) else { continue };
        if by.cpu.is_some() || by.memory.is_some() {
            demand.task_ids.push(task.id.to_string());
        }
        // The time before that does not count.
        let serves = task.status.state == TaskState::Running && task.status.is_ready();
        if by.idle.is_some() && serves {
            demand.idle_task_ids.push(task.id.to_string());
        }
    }
    let services = state.services_autoscaled().filter(|service| counts_connections(state, service, node));
    demand.service_ids = services.map(|service| service.id.to_string()).collect();
    let asked = [&demand.task_ids, &demand.idle_task_ids, &demand.service_ids];
    if asked.iter().any(|ids| !ids.is_empty()) {
        demand.period_ms = period_ms();
    }
    demand
}

/// Adds the services that a node's proxies route to. All of them are reported, because the share of 5xx responses with which an
/// update is compared must be known before it begins.
pub(super) fn with_requests(demand: UsageDemand, routed: &[String]) -> UsageDemand {
    match routed.is_empty() {
        true => demand,
        false => UsageDemand { routed_service_ids: routed.to_vec(), period_ms: period_ms(), ..demand },
    }
}

fn period_ms() -> u64 {
    u64::try_from(PERIOD.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use manager_core::testing::{TestHarness, node, service};
    use proto::{
        model::Autoscale,
        wire::{ServiceConnections, ServiceRequests, TaskUsage},
    };

    #[test]
    fn nodes_are_asked_for_tasks_that_are_scaled_by_load_and_believed_of_their_own() {
        let mut harness = TestHarness::new();
        let (one, other) = (harness.add(node(1)), harness.add(node(2)));
        harness.create(service("plain").replicas(4));
        harness.settle();
        assert_eq!(demand(&harness.state, one), UsageDemand::default());
        let by_cpu = Autoscale { cpu: Some(70), ..Autoscale::between(2, 9) };
        let web = harness.create(service("web").cpus(100).autoscale(by_cpu));
        harness.settle();
        let of = |node| demand(&harness.state, node).task_ids;
        assert_eq!((of(one).len(), of(other).len()), (1, 1));

        let loads = Loads::default();
        let used = |id: &String| TaskUsage { task_id: id.clone(), ..Default::default() };
        let tasks = of(one).iter().chain(&of(other)).map(used).collect();
        loads.heard(&harness.state, one, UsageReport { tasks, ..Default::default() }, harness.now);
        let known: Vec<String> = loads.usage(harness.now).tasks.keys().map(ToString::to_string).collect();
        assert_eq!(known, of(one));
        assert_eq!(loads.usage(harness.now + KEPT), Arc::default());
        assert_eq!(harness.live(web).len(), 2);
    }

    #[test]
    fn of_a_service_that_is_only_to_be_idle_nodes_tell_who_is_connected_and_not_what_it_uses() {
        let mut harness = TestHarness::new();
        let one = harness.add(node(1));
        let web = harness.create(service("web").ingress_port(80).idle(60));
        harness.settle();
        let asked = demand(&harness.state, one);
        assert_eq!((asked.task_ids.len(), asked.idle_task_ids.len()), (0, 1));
        assert!(asked.period_ms > 0);
        harness.unready_one(web);
        assert_eq!(demand(&harness.state, one), UsageDemand::default(), "nobody can connect to it");
    }

    #[test]
    fn requests_count_only_from_a_node_with_a_proxy() {
        let mut harness = TestHarness::new();
        let [proxy, worker] = [node(1).manager(), node(2)].map(|node| harness.add(node));
        let by_requests = Autoscale { requests: Some(50.0), ..Autoscale::between(1, 9) };
        let web = harness.create(service("web").route("shop.test", 8000).autoscale(by_requests));
        harness.settle();
        assert!(with_requests(demand(&harness.state, proxy), &[web.to_string()]).period_ms > 0);
        let requests =
            vec![ServiceRequests { service_id: web.to_string(), per_second: 9.0, ..Default::default() }];
        let (loads, report) = (Loads::default(), UsageReport { requests, ..Default::default() });
        loads.heard(&harness.state, worker, report.clone(), harness.now);
        assert_eq!(loads.usage(harness.now), Arc::default());
        loads.heard(&harness.state, proxy, report, harness.now);
        assert_ne!(loads.usage(harness.now), Arc::default());
        assert_eq!(loads.usage(harness.now + KEPT), Arc::default());
    }

    #[test]
    fn every_node_tells_of_connections_to_a_port_that_it_answers_at() {
        let mut harness = TestHarness::new();
        let (one, other) = (harness.add(node(1)), harness.add(node(2)));
        let by_connections = Autoscale { connections: Some(50.0), ..Autoscale::between(1, 9) };
        let web = harness.create(service("web").ingress_port(80).autoscale(by_connections));
        let plain = harness.create(service("plain").ingress_port(81));
        harness.settle();
        for node in [one, other] {
            let demand = demand(&harness.state, node);
            assert_eq!((demand.service_ids, demand.task_ids), (vec![web.to_string()], Vec::new()));
        }
        let loads = Loads::default();
        let told = [(web, 20.0), (web, f64::NAN), (plain, 20.0)];
        let told = told.map(|(id, per_second)| ServiceConnections { service_id: id.to_string(), per_second });
        loads.heard(
            &harness.state,
            one,
            UsageReport { services: told.to_vec(), ..Default::default() },
            harness.now,
        );
        let expected = NewConnections { per_second: 20.0, at: harness.now };
        assert_eq!(loads.usage(harness.now).connections, [((web, one), expected)].into());
    }
}
