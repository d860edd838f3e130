//! Streams the passes of a move from one node to another.

use super::{QUEUE_MAX, Service, blocking, cancelled, locks::Resource, required};
use crate::distribution::ask;
use pki::Peer;
use proto::{
    model::NodeId,
    wire::{
        AuthorizeVolumePeerRequest, ReceiveVolumeRequest, RepositoryAccess, VolumePeer, VolumeStepResult,
        volume_agent_client::VolumeAgentClient,
        volume_grants_client::VolumeGrantsClient,
        volume_step::{Pass, Transfer},
    },
};
use std::{error::Error, io, iter, time::Duration};
use tokio::{runtime::Handle, sync::mpsc, time::timeout};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Status, Streaming, transport::Channel};
use worker::{StepContext, VolumeStepError};

/// The interval of pings, which queue behind the data on a slow link, and the timeout of a stream's first message.
const STALL_TIMEOUT: Duration = Duration::from_secs(30);

impl Service {
    /// Sends one pass, and waits until the destination has synced it.
    pub(super) async fn transfer(
        &self,
        step: StepContext,
        request: Transfer,
    ) -> Result<VolumeStepResult, Status> {
        let is_final = match Pass::try_from(request.pass) {
            Ok(Pass::Live) => false,
            Ok(Pass::Stopped) => true,
            _ => return Err(Status::invalid_argument("the pass of a transfer must be live or stopped")),
        };
        let to = required(request.to.clone(), "destination")?;
        let mut client = VolumeAgentClient::new(self.dial(&to)?);
        let (containers, copies, runtime) = (self.containers()?, self.copies.clone(), Handle::current());
        let (operation, volume, cancel) =
            (step.operation.clone(), request.volume.clone(), step.cancel.clone());
        let first = ReceiveVolumeRequest {
            operation: operation.clone(),
            volume: volume.clone(),
            ..Default::default()
        };
        let (messages, queue) = mpsc::channel(QUEUE_MAX);
        let sending = blocking(move || {
            let send = |message: ReceiveVolumeRequest| {
                runtime.block_on(async {
                    let sent = step.cancel.run_until_cancelled(messages.send(message)).await;
                    if matches!(sent, Some(Ok(()))) {
                        return Ok(());
                    }
                    // The RPC is failing, and its status has the cause.
                    step.cancel.cancelled().await;
                    Err(VolumeStepError::Cancelled)
                })
            };
            send(first)?;
            let mut send_data = |data: Vec<u8>| {
                send(ReceiveVolumeRequest { data, ..Default::default() }).map_err(io::Error::other)
            };
            // Before the stream closes, so that the destination's error does not hide this one.
            let sent = containers.send_volume(&copies, &step, &request, &mut send_data);
            let result = sent.inspect_err(|_| step.cancel.cancel())?;
            send(ReceiveVolumeRequest { is_final, ..Default::default() }).map(|()| result)
        });
        let receiving = async {
            let received =
                cancel.run_until_cancelled(client.receive_volume(ReceiverStream::new(queue))).await;
            let was_cancelled = cancel.is_cancelled();
            cancel.cancel();
            if was_cancelled { None } else { received }
        };
        let result = match tokio::join!(sending, receiving) {
            (_, Some(Err(status))) => Err(Status::new(
                // Only transport errors have a source.
                if status.source().is_some() { Code::Unavailable } else { status.code() },
                format!("cannot send volume `{volume}` to node {}: {}", to.hostname, status.message()),
            )),
            (Ok(_), None) => Err(cancelled()),
            (sent, _) => sent,
        };
        if result.is_err() {
            let copies = self.copies.clone();
            blocking(move || copies.reset_transfer(&operation, &volume)).await?;
        }
        result
    }

    /// Applies one pass from a peer that the leader has authorized.
    pub(super) async fn receive(
        &self,
        peer: NodeId,
        mut stream: Streaming<ReceiveVolumeRequest>,
    ) -> Result<(), Status> {
        let first = timeout(STALL_TIMEOUT, stream.message()).await;
        let first = first.map_err(|_| Status::deadline_exceeded("the transfer did not start in time"))??;
        let ReceiveVolumeRequest { operation, volume, data, mut is_final } =
            required(first.filter(|first| !first.volume.is_empty()), "volume")?;
        let resource = format!("staging/{operation}/{volume}");
        let request = AuthorizeVolumePeerRequest { node_id: peer.to_string(), resource };
        let mut leader = VolumeGrantsClient::new(self.node.distribution.leader_channel()?);
        if ask(leader.authorize_volume_peer(request)).await?.access() != RepositoryAccess::Full {
            return Err(Status::permission_denied(format!("node {peer} may not write to volume `{volume}`")));
        }
        let locks = self.agent.locks.lock([Resource::Operation(operation.clone())].into()).await;
        let (copies, runtime, cancel) =
            (self.copies.clone(), Handle::current(), self.node.stopping().child_token());
        let _cancels_with_the_rpc = cancel.clone().drop_guard();
        blocking(move || {
            let _locks = locks;
            // The mirror reads to the end of the stream, and detects an early one.
            let rest = iter::from_fn(|| {
                let message = runtime.block_on(cancel.run_until_cancelled(stream.message()))?.ok()??;
                is_final = message.is_final;
                Some(message.data)
            });
            copies.receive(&operation, &volume, &mut iter::once(data).chain(rest))?;
            if is_final { copies.complete_staging(&operation, &volume) } else { Ok(()) }
        })
        .await
    }

    fn dial(&self, peer: &VolumePeer) -> Result<Channel, Status> {
        let node =
            peer.node_id.parse::<NodeId>().map_err(|error| Status::invalid_argument(error.to_string()))?;
        let credentials = self.node.distribution.credentials()?;
        if node == credentials.identity().node {
            return Err(Status::invalid_argument("the destination of a transfer must be another node"));
        }
        pki::patient_channel(&peer.addr, Peer::Node(node), &credentials, STALL_TIMEOUT)
            .map_err(|error| Status::unavailable(error.to_string()))
    }
}
