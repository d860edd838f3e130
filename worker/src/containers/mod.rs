//! What people do with the containers of this node: each time a conversation of two streams, which comes from the managers or
//! over the daemon's own socket.

mod archive;
mod attach;
mod backup_command;
mod details;
mod ended_layers;
mod files;
mod forward;
mod list;
mod program;
mod project_query;
mod query;
mod signal;
mod sizes;
mod stale_mounts;
mod usage;
mod volume;
mod volume_steps;

pub use ended_layers::PruneLayersError;
pub(crate) use ended_layers::prune_layers;
pub(crate) use volume::expire_retired;

pub use files::{ContainerFiles, ContainerFilesError};
pub use volume_steps::FreezeBarrier;

use crate::{board::Board, executor::Node, load::Monitor, logs};
use futures::{Stream, StreamExt, stream::once};
use proto::{
    error_chain::Chain,
    model::{ServiceId, TaskId},
    wire::{
        ContainerDemand, ContainerInput, ContainerOutput, ContainerRefusal, ContainerRequest, LogOptions,
        ServedOutput, container_input, container_output::Kind, container_request::Action,
        dispatcher_client::DispatcherClient,
    },
};
use sizes::Sizes;
use std::{
    collections::{BTreeMap, BTreeSet},
    future::ready,
    sync::Arc,
    time::Duration,
};
use tokio::{
    sync::{Semaphore, mpsc},
    time::timeout,
};
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;
use tracing::{debug, warn};
use worker_core::idleness::Inbound;
use worker_network::ConntrackError;

/// Conversations at once; each program that is run for one has a process of its own beside it.
const CONVERSATIONS_MAX: usize = 500;
/// Messages of one that may wait to be sent; then the container waits.
const OUTPUTS_MAX: usize = 16;
/// How long somebody may take to say what is wanted.
const REQUEST_TIME_MAX: Duration = Duration::from_secs(10);
/// What a shell says of a program that can't be run.
const NOT_RUN: i32 = 126;

/// The node's containers, for those who want something of them. Clones share it.
#[derive(Clone)]
pub struct Containers(Arc<Shared>);

struct Shared {
    node: Arc<Node>,
    board: Board,
    monitor: Arc<Monitor>,
    places: Semaphore,
    sizes: Sizes,
    probes: query::Probes,
}

impl std::fmt::Debug for Containers {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Containers").field("board", &self.0.board).finish_non_exhaustive()
    }
}

impl Containers {
    pub(crate) fn new(node: Arc<Node>, board: Board, monitor: Arc<Monitor>) -> Self {
        let (places, sizes) = (Semaphore::new(CONVERSATIONS_MAX), Sizes::default());
        Self(Arc::new(Shared { node, board, monitor, places, sizes, probes: query::Probes::default() }))
    }

    /// How many files of containers' logs were removed before they were sent to whoever else is to have them.
    pub fn lost_log_files(&self) -> u64 {
        self.0.node.log_senders.lost_files()
    }

    /// Finds the connections that others made to the containers of these tasks.
    pub(crate) async fn inbound(
        &self,
        tasks: &BTreeSet<TaskId>,
    ) -> Result<BTreeMap<TaskId, BTreeSet<Inbound>>, ConntrackError> {
        self.0.node.network.inbound(tasks).await
    }

    /// Waits until clients wait for services that no task serves, and takes these.
    pub(crate) async fn awaited(&self) -> BTreeSet<ServiceId> {
        self.0.node.network.overlays().awaited().await
    }

    /// Begins a conversation. It goes on by itself until it is over; a program that was begun even longer.
    pub fn open(
        &self,
        inputs: impl Stream<Item = ContainerInput> + Send + Unpin + 'static,
    ) -> mpsc::Receiver<ContainerOutput> {
        let (outputs, to_send) = mpsc::channel(OUTPUTS_MAX);
        let containers = self.clone();
        tokio::spawn(async move { containers.converse(inputs, outputs).await });
        to_send
    }

    /// Answers managers that somebody asked.
    pub(crate) async fn serve(self, channel: Channel, ContainerDemand { demand_id }: ContainerDemand) {
        for _ in 0..logs::CALLS_MAX {
            let (inputs, heard) = mpsc::channel(1);
            let outputs = ReceiverStream::new(self.open(ReceiverStream::new(heard)));
            let first = ServedOutput { demand_id: demand_id.clone(), output: None };
            let rest = outputs.map(|output| ServedOutput { output: Some(output), ..ServedOutput::default() });
            let mut client = DispatcherClient::new(channel.clone());
            match client.serve_container(once(ready(first)).chain(rest)).await {
                Ok(answer) => {
                    let mut said = answer.into_inner();
                    // Dropping the answer would cut off what is still to be sent. Managers end it when they have it all.
                    while let Ok(Some(input)) = said.message().await {
                        let _ = inputs.send(input).await;
                    }
                    debug!(demand = %demand_id, "container request served");
                    return;
                }
                Err(status) => {
                    warn!(demand = %demand_id, error = %Chain(&status), "cannot serve container request")
                }
            }
        }
    }

    async fn converse(
        &self,
        mut inputs: impl Stream<Item = ContainerInput> + Send + Unpin,
        outputs: mpsc::Sender<ContainerOutput>,
    ) {
        let first = timeout(REQUEST_TIME_MAX, inputs.next()).await.ok().flatten();
        // Whoever says nothing does not wait for an answer either.
        let Some(container_input::Kind::Request(request)) = first.and_then(|input| input.kind) else {
            return;
        };
        // What is over at once is always done: it may be what ends the others.
        let lasts = match &request.action {
            Some(
                Action::Exec(_)
                | Action::Attach(_)
                | Action::CopyOut(_)
                | Action::CopyIn(_)
                | Action::Volume(_)
                | Action::Forward(_),
            ) => true,
            Some(Action::Logs(wanted)) => wanted.follow,
            Some(Action::Usage(wanted)) => wanted.follow,
            Some(
                Action::Processes(_)
                | Action::Signal(_)
                | Action::Resize(_)
                | Action::Look(_)
                | Action::Query(_),
            )
            | None => false,
        };
        let place = lasts.then(|| self.0.places.try_acquire()).transpose();
        let refusal = match place {
            Ok(_place) => self.answer(request, inputs, &outputs).await.err(),
            Err(_) => Some(refusal(format!(
                "the node has reached its limit of {CONVERSATIONS_MAX} concurrent container streams: close \
                 some, or try again later"
            ))),
        };
        if let Some(refusal) = refusal {
            // Fails only if nobody listens any more.
            let _ = say(&outputs, Kind::Refused(refusal)).await;
        }
    }

    async fn answer(
        &self,
        ContainerRequest { task, action }: ContainerRequest,
        inputs: impl Stream<Item = ContainerInput> + Send + Unpin,
        outputs: &mpsc::Sender<ContainerOutput>,
    ) -> Result<(), ContainerRefusal> {
        if let Some(Action::Volume(transfer)) = action {
            return self.transfer_volume(transfer, inputs, outputs).await;
        }
        let task: TaskId = task.parse().map_err(|error| refusal(format!("{error}")))?;
        let needs_root = matches!(
            action,
            Some(Action::Exec(_) | Action::Look(_) | Action::CopyOut(_) | Action::CopyIn(_))
        );
        if needs_root && self.0.node.proxies.contains(task) {
            return Err(refusal(ContainerFilesError::Proxy(task).to_string()));
        }
        match action {
            Some(Action::Exec(wanted)) => {
                let program = self.start(task, wanted).await?;
                program::converse(task, program, inputs, outputs).await;
            }
            Some(Action::Attach(wanted)) => self.attach(task, wanted, inputs, outputs).await?,
            Some(Action::Resize(wanted)) => self.resize(task, wanted).await?,
            Some(Action::Logs(options)) => self.logs(task, options, outputs).await,
            Some(Action::Processes(_)) => {
                let processes = self.processes(task).await?;
                say(outputs, processes).await;
            }
            Some(Action::Usage(wanted)) => self.usage(task, wanted, outputs).await?,
            Some(Action::Signal(wanted)) => self.signal(task, &wanted.signal).await?,
            Some(Action::Look(wanted)) => {
                let file = self.look(task, wanted).await?;
                say(outputs, file).await;
            }
            Some(Action::CopyOut(wanted)) => self.copy_out(task, wanted, outputs).await?,
            Some(Action::CopyIn(wanted)) => self.copy_in(task, wanted, inputs, outputs).await?,
            Some(Action::Forward(wanted)) => self.forward(task, wanted, inputs, outputs).await?,
            Some(Action::Query(query)) => {
                let result = self.query(query).await?;
                say(outputs, Kind::QueryResult(result)).await;
            }
            Some(Action::Volume(_)) => unreachable!("a volume transfer has returned above"),
            // A newer program may ask for more than this one knows.
            None => {
                return Err(refusal("the node's daemon is too old for this request: upgrade it".to_owned()));
            }
        }
        Ok(())
    }

    async fn logs(&self, task: TaskId, options: LogOptions, outputs: &mpsc::Sender<ContainerOutput>) {
        let (chunks, mut read) = mpsc::channel(1);
        let tell = async {
            while let Some(chunk) = read.recv().await {
                if !say(outputs, Kind::Log(chunk)).await {
                    return;
                }
            }
        };
        tokio::select! {
            ((), ()) = async { tokio::join!(logs::read(chunks, self.0.board.clone(), task.to_string(), options), tell) } => {}
            // Nothing may ever come that would show it.
            () = outputs.closed() => {}
        }
    }
}

fn refusal(reason: String) -> ContainerRefusal {
    ContainerRefusal { reason, code: NOT_RUN, read_only: false }
}

/// Says something; `false` once nobody listens.
async fn say(outputs: &mpsc::Sender<ContainerOutput>, kind: Kind) -> bool {
    outputs.send(ContainerOutput { kind: Some(kind) }).await.is_ok()
}
