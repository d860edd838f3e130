//! Proxy RPC through which users operate on a container, on whichever node it runs.

use super::volume_transfer::{Authorized, authorize, record_import};
use crate::{
    consensus::{author::Author, store::Store},
    dispatcher::{Containers, Hub, Inputs, Outputs, Silence, VolumeRefresh},
    rpc::status::{author_of, of_container, of_propose},
};
use futures::{
    StreamExt,
    stream::{once, pending},
};
use manager_core::{
    requests::container::{self, ContainerLocation},
    state::{ObjectId, State},
};
use proto::wire::{
    ContainerInput, ContainerRequest, StdinEnd, container_input::Kind, container_request::Action,
    containers_server,
};
use proto::{
    error_detail::StatusExt,
    model::{NodeId, TaskId, User, UserRole},
    wire::{ErrorObject, ErrorReason},
};
use std::{
    collections::{BTreeSet, HashMap, hash_map::Entry},
    future::ready,
    sync::{Arc, Mutex, PoisonError},
    time::{Duration, Instant},
};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tonic::{Request, Response, Status, Streaming};

/// How long a caller may take to say what it wants.
const REQUEST_TIME_MAX: Duration = Duration::from_secs(10);

/// How long connections of one person to the ports of one container count as one deed.
const FORWARDS_PERIOD: Duration = Duration::from_secs(3600);

/// Answers people.
#[derive(Clone)]
pub struct ContainersService {
    /// The state.
    pub store: Store,
    /// The agents' sessions.
    pub hub: Hub,
    /// The way to the nodes.
    pub containers: Containers,
    /// Whose connections to ports were written down lately.
    pub forwards: Forwards,
    /// Updates the volume records.
    pub volumes: VolumeRefresh,
}

/// When somebody's connections to the ports of a container were last written down. A page may need a dozen, which would leave
/// no room for anything else.
#[derive(Clone, Default)]
pub struct Forwards(Arc<Mutex<HashMap<(String, TaskId), Instant>>>);

impl Forwards {
    /// Whether one is to be written down.
    fn is_due(&self, who: &str, task: TaskId) -> bool {
        let mut noted = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        noted.retain(|_, at| at.elapsed() < FORWARDS_PERIOD);
        match noted.entry((who.to_owned(), task)) {
            Entry::Occupied(_) => false,
            Entry::Vacant(free) => {
                free.insert(Instant::now());
                true
            }
        }
    }
}

impl ContainersService {
    /// The service for a listener.
    pub fn server(self) -> containers_server::ContainersServer<Self> {
        containers_server::ContainersServer::new(self)
    }

    /// Connects a client's stream to a node.
    async fn relay(
        &self,
        node: NodeId,
        request: ContainerRequest,
        inputs: Streaming<ContainerInput>,
    ) -> Result<Outputs, Silence> {
        let over = CancellationToken::new();
        let inputs = until_over(request, inputs, over.clone());
        let outputs = self.containers.open(&self.hub, node, inputs).await?;
        // Dropped with the response, when the node has finished or the client is gone.
        let over = over.drop_guard();
        Ok(Box::pin(outputs.inspect(move |_| {
            let _held = &over;
        })))
    }

    /// Writes down who does something to a container before they do. What they run may hold secrets, and is left out.
    async fn note(
        &self,
        author: &Author,
        state: &State,
        task: TaskId,
        request: &ContainerRequest,
    ) -> Result<(), Status> {
        let is_deed = match &request.action {
            Some(Action::Forward(_)) => self.forwards.is_due(&author.who, task),
            action => action.as_ref().is_some_and(|action| action.deed().is_some()),
        };
        if !is_deed {
            return Ok(());
        }
        let objects = state.words(ObjectId::Task(task)).into_iter().collect();
        author.note(&self.store, objects).await.map_err(of_propose)
    }
}

#[proto::rpc_service]
impl containers_server::Containers for ContainersService {
    type OpenStream = Outputs;

    async fn open(
        &self,
        request: Request<Streaming<ContainerInput>>,
    ) -> Result<Response<Self::OpenStream>, Status> {
        let author = author_of(&request)?;
        let mut inputs = request.into_inner();
        let request = first_request(&mut inputs).await?;
        let state = self.store.current().await.map_err(of_propose)?;
        let place = allowed(&author, &state, &request)?;
        self.note(&author, &state, place.task, &request).await?;
        let request = ContainerRequest { task: place.task.to_string(), ..request };
        let outputs = self.relay(place.node, request, inputs).await;
        outputs.map(Response::new).map_err(|silence| silent(&state, place, silence))
    }

    type TransferVolumeStream = Outputs;

    async fn transfer_volume(
        &self,
        request: Request<Streaming<ContainerInput>>,
    ) -> Result<Response<Self::TransferVolumeStream>, Status> {
        let author = author_of(&request)?;
        let mut inputs = request.into_inner();
        let request = first_request(&mut inputs).await?;
        let refreshed = self.volumes.all(&BTreeSet::new()).await.map_err(of_propose)?;
        let state = self.store.current().await.map_err(of_propose)?;
        let Authorized { node, request, description } = authorize(author.person.as_ref(), &state, request)?;
        // Not `unavailable`, which clients explain as a loss of quorum.
        let failed = |cause: String| {
            Status::failed_precondition(format!("cannot {description}: {cause}; see 'shoal node ls'"))
        };
        // Without the node's report, another stack's volume could pass for a new one.
        let is_limited = author.person.as_ref().is_some_and(|user| !user.stacks.is_empty());
        if let Some(error) = refreshed.failures.get(&node).filter(|_| is_limited) {
            return Err(failed(error.to_string()));
        }
        author.note(&self.store, vec![description.clone()]).await.map_err(of_propose)?;
        let is_import = matches!(&request.action, Some(Action::Volume(transfer)) if transfer.is_import);
        let outputs =
            self.relay(node, request, inputs).await.map_err(|silence| failed(silence.to_string()))?;
        Ok(Response::new(if is_import {
            record_import(outputs, self.volumes.clone(), node)
        } else {
            outputs
        }))
    }
}

async fn first_request(inputs: &mut Streaming<ContainerInput>) -> Result<ContainerRequest, Status> {
    let first = timeout(REQUEST_TIME_MAX, inputs.message())
        .await
        .map_err(|_| Status::deadline_exceeded("timed out waiting for the first message"))??;
    let Some(ContainerInput { kind: Some(Kind::Request(request)) }) = first else {
        return Err(Status::invalid_argument("the first message must be the request"));
    };
    Ok(request)
}

/// Where the container is with which this may be done.
fn allowed(author: &Author, state: &State, request: &ContainerRequest) -> Result<ContainerLocation, Status> {
    // Access to a container must not grant access to the volumes of its node.
    if matches!(request.action, Some(Action::Volume(_))) {
        return Err(Status::invalid_argument("the action `volume` requires the TransferVolume RPC"));
    }
    if matches!(request.action, Some(Action::Query(_))) {
        return Err(Status::invalid_argument("the action `query` is internal: use the Inventory service"));
    }
    let is_privileged = matches!(&request.action, Some(Action::Exec(exec)) if exec.privileged);
    if is_privileged {
        container::check_privileged(state).map_err(of_container)?;
        if author.person.as_ref().is_some_and(|person| person.level < UserRole::Admin) {
            return Err(Status::permission_denied(
                "--privileged: this grants host access and requires the admin role",
            ));
        }
    }
    // What one that has ended has left can still be read.
    let must_run = !matches!(request.action, Some(Action::Logs(_) | Action::Look(_) | Action::CopyOut(_)));
    let place = container::place(state, &request.task, must_run).map_err(of_container)?;
    if author.lacks(state, ObjectId::Task(place.task)) {
        return Err(Status::permission_denied(format!("container {} is outside your stacks", request.task)));
    }
    check_edge_access(author.person.as_ref(), state, place.task, request)?;
    Ok(place)
}

/// Limits users other than admins to the logs, processes and usage of an edge proxy, which holds the keys of all sites.
fn check_edge_access(
    user: Option<&User>,
    state: &State,
    task: TaskId,
    request: &ContainerRequest,
) -> Result<(), Status> {
    let only_observes =
        matches!(request.action, Some(Action::Logs(_) | Action::Processes(_) | Action::Usage(_)));
    let is_edge = state.task(task).is_some_and(|task| task.spec.task.edge);
    if is_edge && !only_observes && user.is_some_and(|user| user.level < UserRole::Admin) {
        return Err(Status::permission_denied(format!(
            "cannot access container {}: it is an edge proxy, which requires the admin role; see `shoal service \
             logs shoal-edge`",
            request.task
        )));
    }
    Ok(())
}

/// What the node is told. That the caller says no more is told as the end of standard input: the stream itself ends when
/// nobody listens any more.
fn until_over(
    request: ContainerRequest,
    inputs: Streaming<ContainerInput>,
    over: CancellationToken,
) -> Inputs {
    let input = |kind| ready(Ok(ContainerInput { kind: Some(kind) }));
    let said = inputs.take_while(|input| ready(input.is_ok()));
    let all = once(input(Kind::Request(request)))
        .chain(said)
        .chain(once(input(Kind::StdinEnd(StdinEnd {}))))
        .chain(pending());
    Box::pin(all.take_until(over.cancelled_owned()))
}

fn silent(state: &State, ContainerLocation { task, node }: ContainerLocation, silence: Silence) -> Status {
    let name = state.node(node).and_then(|node| node.description.as_ref()).map(|said| said.hostname.clone());
    let name = name.unwrap_or_else(|| node.to_string());
    let text = format!("cannot reach container {task} on node {name}: {silence}");
    Status::unavailable(text).with_object(ErrorReason::NodeUnreachable, ErrorObject::new("node", name))
}

#[cfg(test)]
mod tests {
    use super::*;
    use manager_core::testing::{TestHarness, node, service};
    use proto::model::{PersonId, Timestamp, TokenDigest};

    #[test]
    fn only_an_admin_enters_or_signals_an_edge_proxy() {
        let mut harness = TestHarness::new();
        harness.add(node(1).manager());
        let web = harness.create(service("web").route("shop.test", 80));
        harness.settle();
        let (proxy, web) = (harness.live(harness.edge())[0].id, harness.live(web)[0].id);
        let may = |level: UserRole, task: TaskId, action: &Action| {
            let user = User {
                id: PersonId::from_bits(1),
                name: "eve".parse().unwrap(),
                level,
                stacks: Default::default(),
                stack_prefixes: Default::default(),
                token: TokenDigest([7; 32]),
                expiry: None,
                created_at: Timestamp(0),
            };
            let request = ContainerRequest { task: task.to_string(), action: Some(action.clone()) };
            check_edge_access(Some(&user), &harness.state, task, &request).is_ok()
        };
        for action in [
            Action::Exec(Default::default()),
            Action::Attach(Default::default()),
            Action::Signal(Default::default()),
            Action::Look(Default::default()),
            Action::CopyOut(Default::default()),
            Action::CopyIn(Default::default()),
            Action::Forward(Default::default()),
        ] {
            assert!(!may(UserRole::Operator, proxy, &action));
            assert!(may(UserRole::Operator, web, &action));
            assert!(may(UserRole::Admin, proxy, &action));
        }
        assert!(may(UserRole::Operator, proxy, &Action::Logs(Default::default())));
    }
}
