//! The `ReplicaReports` service: takes a node's report, and long-polls for its assignments.

use super::{Replication, reports::Entry};
use crate::{
    caller::caller_node,
    rpc::{access::REPORT_BYTES_MAX, status::of_propose},
};
use manager_core::{
    queries::credentials::login_of,
    replication::{groups_on, is_used, standby_services},
    state::State,
};
use proto::{
    model::{NodeId, Service},
    wire::{
        RegistryLogin, ReportReplicasRequest, ReportReplicasResponse, StandbyImage,
        replica_reports_server::{ReplicaReports, ReplicaReportsServer},
    },
};
use replication_core::{group::Group, messages::Assignment};
use sha2::{Digest, Sha256};
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};
use tonic::{Request, Response, Status};

const WAIT_MAX: Duration = Duration::from_secs(5);
/// The minimum interval between checks of a node's assignments, if it has some.
const MEMBER_DEBOUNCE: Duration = Duration::from_millis(10);
/// The same for the other nodes, which may be thousands.
const SPARE_DEBOUNCE: Duration = Duration::from_millis(500);

#[proto::rpc_service]
impl ReplicaReports for Replication {
    async fn report_replicas(
        &self,
        request: Request<ReportReplicasRequest>,
    ) -> Result<Response<ReportReplicasResponse>, Status> {
        let (node, request) = (caller_node(&request)?, request.into_inner());
        let entry = parse(node, &request)?;
        self.images.record_port(node, request.port);
        self.table.send_if_modified(|table| table.record(node, entry, Instant::now()));
        let wait = Duration::from_millis(request.wait_ms).min(WAIT_MAX);
        // After the wait, the node gets the same assignments again.
        let _ = timeout(wait, self.await_change(node, &request.known_digest)).await;
        // A replaced leader must not confirm an old role.
        let state = self.store.current().await.map_err(of_propose)?;
        let response = self.response(&state, node);
        if !response.is_used {
            self.table.send_if_modified(|table| {
                table.set_dormant(node);
                false
            });
        }
        Ok(Response::new(response))
    }
}

impl Replication {
    pub(crate) fn server(&self) -> ReplicaReportsServer<Self> {
        ReplicaReportsServer::new(self.clone()).max_decoding_message_size(REPORT_BYTES_MAX)
    }

    async fn await_change(&self, node: NodeId, known_digest: &[u8]) {
        let mut states = self.store.watch();
        while self.response(&self.store.latest(), node).digest == known_digest {
            let is_spare = groups_on(&self.store.latest(), node).is_empty();
            sleep(if is_spare { SPARE_DEBOUNCE } else { MEMBER_DEBOUNCE }).await;
            if states.changed().await.is_err() {
                return;
            }
        }
    }

    fn response(&self, state: &State, node: NodeId) -> ReportReplicasResponse {
        let assignment = |group: &Group| {
            let peer = group.pair.member(node).and(group.pair.members().find(|member| member.node != node));
            let peer_addr = peer.and_then(|peer| self.images.addr_of(state, peer.node));
            Assignment { group: group.clone(), peer_addr }
        };
        let image = |service: &Service| {
            let image = service.spec.task.container.image.clone();
            let registry_login = login_of(state, Some(service), &image).map(RegistryLogin::from);
            StandbyImage { service_id: service.id.to_string(), image, registry_login }
        };
        let assignments = Vec::from_iter(groups_on(state, node).into_iter().map(assignment));
        let assignments_json = serde_json::to_string(&assignments).expect("all map keys are strings");
        ReportReplicasResponse {
            // The other fields are not urgent, and arrive when the wait ends.
            digest: Sha256::digest(assignments_json.as_bytes()).to_vec(),
            assignments_json,
            images: standby_services(state, node).into_iter().map(image).collect(),
            is_used: is_used(state),
            generation: state.cluster().map_or(0, |cluster| cluster.generation.number),
        }
    }
}

fn parse(node: NodeId, request: &ReportReplicasRequest) -> Result<Entry, Status> {
    let json = Some(request.report_json.as_str()).filter(|json| !json.is_empty());
    let report = json.map(serde_json::from_str).transpose().map_err(|error| {
        Status::invalid_argument(format!(
            "cannot parse the replication report of node {node}: {error}; upgrade the managers first"
        ))
    })?;
    Ok(Entry {
        report,
        error: request.error.clone(),
        image_errors: request.image_errors.clone().into_iter().collect(),
        probe_id: request.probe_id,
        run_id: request.run_id,
        sequence: request.sequence,
        is_dormant: false,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_report_differs_from_one_without_groups() {
        let has_report = |json: &str| {
            let request = ReportReplicasRequest { report_json: json.to_owned(), ..Default::default() };
            parse(NodeId::from_bits(1), &request).ok().map(|entry| entry.report.is_some())
        };
        assert_eq!(["", "{}", "{"].map(has_report), [Some(false), Some(true), None]);
    }
}
