//! What people's requests come to: the changes that a leader proposes for them.

use super::requests::Request;
use manager_core::{
    orchestrator::shutdown,
    rebalancer, reboots,
    requests::{
        connection, job, network as network_requests, node as node_requests, payload,
        service as service_requests, stack,
    },
    state::{Change, State, Transaction},
};
use proto::model::{
    Content, NetworkId, Node, NodeId, NodeState, NodeStatus, PayloadId, PayloadKind, PayloadSpec, ServiceId,
    TaskId, Timestamp,
};
use std::collections::{BTreeMap, BTreeSet};

/// What a request comes to, on the present state.
pub(super) fn transactions(
    state: &State,
    request: &Request,
    now: Timestamp,
) -> Result<Vec<Transaction>, String> {
    let service = |id: &ServiceId| state.service(*id).ok_or_else(|| format!("there is no service {id}"));
    let node = |id: &NodeId| state.node(*id).ok_or_else(|| format!("there is no node {id}"));
    let network = |id: &NetworkId| state.network(*id).ok_or_else(|| format!("there is no network {id}"));
    let task = |id: &TaskId| state.task(*id).ok_or_else(|| format!("there is no task {id}"));
    let secret = |id: &PayloadId| state.payload(*id).ok_or_else(|| format!("there is no secret {id}"));
    let text = |error: &dyn std::error::Error| error.to_string();
    let one = |transaction: Transaction| vec![transaction];
    match request {
        Request::Create(id, spec) => {
            service_requests::create(state, *id, (**spec).clone(), now).map(one).map_err(|error| text(&error))
        }
        Request::Update(id, spec, version) => {
            service_requests::update(state, service(id)?, *version, (**spec).clone(), now)
                .map(one)
                .map_err(|error| text(&error))
        }
        Request::Rollback(id, back) => {
            service_requests::rollback(state, service(id)?, *back, now).map(one).map_err(|error| text(&error))
        }
        Request::Control(id, control) => service_requests::control(state, service(id)?, *control, now)
            .map(one)
            .map_err(|error| text(&error)),
        Request::Start(id) => job::start(service(id)?, now).map(one).map_err(|error| text(&error)),
        Request::Rebalance(true) => rebalancer::begin(state, now)
            .map(|(_, begun)| Vec::from_iter(begun))
            .map_err(|error| text(&error)),
        Request::Rebalance(false) => Ok(Vec::from_iter(rebalancer::stop(state, now))),
        Request::Reboot => {
            let ready = state.nodes().filter(|node| node.status.state == NodeState::Ready).map(AsRef::as_ref);
            let requested = reboots::request(state, &Vec::from_iter(ready), now, &Default::default());
            requested.map(|(transaction, _)| one(transaction)).map_err(|error| text(&error))
        }
        Request::HandOver(id, boot) => {
            let host = node(id)?.description.as_ref().and_then(|it| it.host.as_ref());
            let is_current = host.is_some_and(|host| host.boot_id == boot.to_string());
            Ok(Vec::from_iter(shutdown::begin(state, *id).filter(|_| is_current)))
        }
        Request::Remove(id) => Ok(one(service_requests::remove(service(id)?, now))),
        Request::Join(node) => {
            let status = NodeStatus { state: NodeState::Unknown, since: now, ..node.status.clone() };
            let node = Node { created_at: now, updated_at: now, status, ..(**node).clone() };
            Ok(one(Transaction::of(vec![Change::PutNode(Box::new(node))])))
        }
        Request::SetNode(id, spec, version) => {
            node_requests::update(state, node(id)?, *version, spec.clone(), &BTreeSet::new(), now)
                .map(one)
                .map_err(|error| text(&error))
        }
        Request::RemoveNode(id) => {
            node_requests::remove(state, node(id)?, true, now).map_err(|error| text(&error))
        }
        Request::CreateNetwork(id, spec) => {
            network_requests::create(state, *id, (**spec).clone(), now).map(one).map_err(|error| text(&error))
        }
        Request::RemoveNetwork(id) => {
            network_requests::remove(state, network(id)?).map(one).map_err(|error| text(&error))
        }
        Request::Connect(id, to) => connection::connect(state, task(id)?, network(to)?, BTreeSet::new())
            .map(one)
            .map_err(|error| text(&error)),
        Request::Disconnect(id, from) => {
            connection::disconnect(task(id)?, network(from)?, false).map(one).map_err(|error| text(&error))
        }
        Request::CreateSecret(id, name) => {
            let name = name.parse().expect("people use good names");
            let (kind, labels) = (PayloadKind::Secret, BTreeMap::new());
            let spec = PayloadSpec { kind, name, labels, templated: false };
            let content = Content::checked("the first content".into());
            payload::create(state, *id, spec, content, now).map(one).map_err(|error| text(&error))
        }
        Request::RenewSecret(id, content, roll) => {
            let content = Some((Content::checked(content.to_string().into()), *roll));
            let edit = payload::Edit { content, spec: None, version: 0 };
            let renewed = payload::update(state, secret(id)?, edit, now);
            renewed.map(|(transaction, _)| one(transaction)).map_err(|error| text(&error))
        }
        Request::RemoveSecret(id) => {
            payload::remove(state, secret(id)?).map(one).map_err(|error| text(&error))
        }
        Request::DeployStack(spec, ids, prune) => {
            stack::apply(state, (**spec).clone(), Vec::new(), *prune, ids, now)
                .map(|applied| one(applied.transaction))
                .map_err(|error| text(&error))
        }
        Request::RemoveStack(id) => {
            let known = state.stack(*id).ok_or_else(|| format!("there is no stack {id}"))?;
            stack::remove(state, known, now)
                .map(|removed| one(removed.transaction))
                .map_err(|error| text(&error))
        }
    }
}
