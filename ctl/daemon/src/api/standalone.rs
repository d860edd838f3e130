//! The lifecycle RPCs of standalone containers. They need neither a cluster nor a quorum.

use crate::{
    api::containers::{Outputs, told},
    node::Node,
};
use futures::{Stream, StreamExt};
use proto::{
    convert::{SPAN_MAX, standalone::container_request},
    error_chain::full_chain,
    error_detail::StatusExt,
    model::{Alias, Name, Problems, Signal, Task, TaskId, Timestamp},
    wire::{
        self, ClusterEvents, ConnectContainerRequest, ConnectContainerResponse, ContainerStdin,
        CreateContainerRequest, CreateContainerResponse, DisconnectContainerRequest,
        DisconnectContainerResponse, EndpointOptions, ErrorObject, ErrorReason, KillContainerRequest,
        KillContainerResponse, NetworkAttachment, PauseContainerRequest, PauseContainerResponse,
        RemoveContainerRequest, RemoveContainerResponse, RenameContainerRequest, RenameContainerResponse,
        RestartContainerRequest, RestartContainerResponse, StartContainerRequest, StopContainerRequest,
        StopContainerResponse, UnpauseContainerRequest, UnpauseContainerResponse, UpdateContainerRequest,
        UpdateContainerResponse, WaitContainerRequest, WaitContainerResponse, WatchEventsRequest,
    },
};
use std::{collections::BTreeMap, fmt::Display, future::Future, mem::take, pin::Pin, time::Duration};
use tonic::Status;
use worker::{
    FindError, Join, NewContainer, Removal, StandaloneContainers, StandaloneError, Stdin, Stop, WaitCondition,
};

/// A stream of the node's events.
pub type Events = Pin<Box<dyn Stream<Item = Result<ClusterEvents, Status>> + Send>>;

/// How many generated names are tried for a container without one.
const NAME_ATTEMPTS: u32 = 10;

/// The delay before a wait looks for the successor of an agent that has ended.
const NEXT_AGENT_DELAY: Duration = Duration::from_millis(100);

/// The containers that an RPC applies to.
#[derive(Debug, Clone, Copy)]
enum Scope {
    Standalone,
    WithServiceTasks,
}

/// Creates a container.
pub async fn create(node: &Node, request: CreateContainerRequest) -> Result<CreateContainerResponse, Status> {
    let stdin = match request.stdin() {
        ContainerStdin::None => Stdin::None,
        ContainerStdin::Once => Stdin::Once,
        ContainerStdin::Kept => Stdin::Kept,
    };
    let CreateContainerRequest { spec, options, endpoints, remove_when_ended, without_init, .. } = request;
    let mut spec = spec.ok_or_else(|| Status::invalid_argument("a container spec is required"))?;
    let is_unnamed = spec.name.is_empty();
    if is_unnamed {
        spec.name = generated_name(0)?;
    }
    let mut warnings = propagation_warnings(node, &spec);
    let joins = joins(&mut spec, endpoints.into_iter().collect(), &mut warnings)?;
    warnings.extend(replace_default_runtime(node, &mut spec));
    let mut defaults = node.config.container_defaults.clone();
    defaults.no_new_privileges &= !sets_no_new_privileges(&spec);
    let mut request = container_request(spec, options.unwrap_or_default(), remove_when_ended)?;
    request.warnings.extend(warnings);
    defaults.apply(&mut request.spec.task.container);
    request.spec.task.container.init |= defaults.init && !without_init;
    let own = node.engine().await?.own().clone();
    let mut new = NewContainer { request, joins, remove_when_ended, stdin };
    let mut attempt = 1;
    loop {
        let id = random_id()?;
        match own.create(id, new.clone(), Timestamp(jiff::Timestamp::now().as_millisecond())).await {
            Ok(warnings) => return Ok(CreateContainerResponse { id: id.to_string(), warnings }),
            Err(StandaloneError::NameTaken { .. }) if is_unnamed && attempt < NAME_ATTEMPTS => {
                new.request.spec.name = generated_name(attempt)?.parse::<Name>().map_err(invalid)?;
                attempt += 1;
            }
            Err(error) => return Err(status(error)),
        }
    }
}

/// A stored spec does not distinguish `no-new-privileges=false` from the default.
fn sets_no_new_privileges(spec: &wire::ServiceSpec) -> bool {
    let confinement =
        spec.task.iter().flat_map(|task| &task.container).flat_map(|container| &container.confinement);
    confinement.flat_map(|it| &it.security_opts).any(|option| option.starts_with("no-new-privileges"))
}

/// Warns of each explicit `rprivate` that the node replaces. A stored spec does not distinguish it from the default.
fn propagation_warnings(node: &Node, spec: &wire::ServiceSpec) -> Vec<String> {
    let mounts = spec.task.iter().flat_map(|task| &task.container).flat_map(|container| &container.mounts);
    let is_replaced = |mount: &&wire::Mount| {
        node.config.data_dir.starts_with(&mount.source)
            && mount.bind.as_ref().is_some_and(|bind| {
                bind.propagation == "rprivate" && !["readonly", "disabled"].contains(&bind.recursive.as_str())
            })
    };
    let warning = |mount: &wire::Mount| {
        format!(
            "Bind source {} contains the daemon's data directory, so it is rslave instead of rprivate: use \
             bind-recursive=readonly or disabled to keep it private",
            mount.source
        )
    };
    mounts.filter(is_replaced).map(warning).collect()
}

/// Selects the built-in runtime in place of Docker's default, unless that is registered. Returns a warning if it does.
fn replace_default_runtime(node: &Node, spec: &mut wire::ServiceSpec) -> Option<String> {
    let runtime = &mut spec.task.as_mut()?.container.as_mut()?.confinement.as_mut()?.runtime;
    let is_default = ["runc", "io.containerd.runc.v2"].contains(&runtime.as_str());
    let name = (is_default && !node.config.runtimes.contains_key(runtime)).then(|| take(runtime))?;
    Some(format!(
        "Runtime {name} is not registered, so the built-in runtime is used: register it with --add-runtime {name}=PATH"
    ))
}

/// Generates a name. After a collision it ends with the number of the attempt.
fn generated_name(attempt: u32) -> Result<String, Status> {
    let name = docker_core::names::random().map_err(|error| Status::internal(error.to_string()))?;
    Ok(if attempt == 0 { name } else { format!("{name}{attempt}") })
}

fn random_id() -> Result<TaskId, Status> {
    let mut bits = [0; 16];
    getrandom::fill(&mut bits)
        .map_err(|error| Status::internal(format!("cannot generate a random ID: {error}")))?;
    Ok(proto::container_id::generate(u128::from_ne_bytes(bits)))
}

/// Takes the networks out of a spec, where they have names instead of IDs, and adds those that only `endpoints` names.
fn joins(
    spec: &mut wire::ServiceSpec,
    mut endpoints: BTreeMap<String, EndpointOptions>,
    warnings: &mut Vec<String>,
) -> Result<Vec<Join>, Problems> {
    let (mut problems, mut joins) = (Problems::default(), Vec::new());
    for attachment in spec.task.as_mut().map(|task| take(&mut task.attachments)).unwrap_or_default() {
        let options = endpoints.remove(&attachment.network).unwrap_or_default();
        joins.push(join(attachment, options, "--network-alias", warnings, &mut problems));
    }
    let others = endpoints.into_iter().map(|(network, options)| Join {
        network,
        aliases: Default::default(),
        options,
    });
    joins.extend(others);
    problems.finish(joins)
}

fn join(
    attachment: NetworkAttachment,
    mut options: EndpointOptions,
    flag: &str,
    warnings: &mut Vec<String>,
    problems: &mut Problems,
) -> Join {
    // Compose sends the container's name as an alias. No DNS query can contain a label of that length.
    let is_long_name = |alias: &&String| alias.parse::<Alias>().is_err() && Name::of_container(alias).is_ok();
    let (long, aliases): (Vec<_>, Vec<_>) = attachment.aliases.iter().partition(is_long_name);
    warnings.extend(
        long.iter()
            .map(|alias| format!("Alias {alias} does not resolve: a DNS label has at most 63 characters")),
    );
    let aliases = problems.take_all(flag, aliases.iter().map(|alias| alias.parse::<Alias>()));
    if options.ipv4_address.is_empty() {
        options.ipv4_address = attachment.ipv4_address;
    }
    Join { network: attachment.network, aliases: aliases.into_iter().collect(), options }
}

/// Connects a container to a network.
pub async fn connect(
    node: &Node,
    request: ConnectContainerRequest,
) -> Result<ConnectContainerResponse, Status> {
    let mut problems = Problems::default();
    let mut warnings = Vec::new();
    let join = join(
        request.network.unwrap_or_default(),
        request.options.unwrap_or_default(),
        "--alias",
        &mut warnings,
        &mut problems,
    );
    warnings
        .iter()
        .for_each(|warning| tracing::warn!(container = request.container, warning, "network alias ignored"));
    let join = problems.finish(join)?;
    let connect = move |own: StandaloneContainers, task: Task| async move { own.connect(&task, join).await };
    apply(node, &request.container, Scope::Standalone, connect).await?;
    Ok(ConnectContainerResponse {})
}

/// Disconnects a container from a network.
pub async fn disconnect(
    node: &Node,
    request: DisconnectContainerRequest,
) -> Result<DisconnectContainerResponse, Status> {
    let network = request.network;
    let disconnect =
        move |own: StandaloneContainers, task: Task| async move { own.disconnect(&task, &network).await };
    apply(node, &request.container, Scope::Standalone, disconnect).await?;
    Ok(DisconnectContainerResponse {})
}

/// Starts a container. The stream reports that it runs, or why the start failed.
pub async fn start(node: &Node, request: StartContainerRequest) -> Result<Outputs, Status> {
    let start = |own: StandaloneContainers, task: Task| async move { own.start(&task).await };
    apply(node, &request.container, Scope::Standalone, start).await.map(told)
}

/// Stops a container, and responds after its exit.
pub async fn stop(node: &Node, request: StopContainerRequest) -> Result<StopContainerResponse, Status> {
    let how = stop_options(request.grace_ms, &request.signal)?;
    let stop = move |own: StandaloneContainers, task: Task| async move { own.stop(&task, how).await };
    apply(node, &request.container, Scope::WithServiceTasks, stop).await?;
    Ok(StopContainerResponse {})
}

/// Stops a container and starts it again.
pub async fn restart(
    node: &Node,
    request: RestartContainerRequest,
) -> Result<RestartContainerResponse, Status> {
    let how = stop_options(request.grace_ms, &request.signal)?;
    let restart = move |own: StandaloneContainers, task: Task| async move { own.restart(&task, how).await };
    apply(node, &request.container, Scope::WithServiceTasks, restart).await?;
    Ok(RestartContainerResponse {})
}

/// Sends a signal to a container.
pub async fn kill(node: &Node, request: KillContainerRequest) -> Result<KillContainerResponse, Status> {
    let signal = signal(&request.signal)?.unwrap_or(Signal::KILL);
    let kill = move |own: StandaloneContainers, task: Task| async move { own.kill(&task, signal).await };
    apply(node, &request.container, Scope::WithServiceTasks, kill).await?;
    Ok(KillContainerResponse {})
}

/// Pauses a container.
pub async fn pause(node: &Node, request: PauseContainerRequest) -> Result<PauseContainerResponse, Status> {
    let pause = |own: StandaloneContainers, task: Task| async move { own.pause(&task).await };
    apply(node, &request.container, Scope::WithServiceTasks, pause).await?;
    Ok(PauseContainerResponse {})
}

/// Resumes a paused container.
pub async fn unpause(
    node: &Node,
    request: UnpauseContainerRequest,
) -> Result<UnpauseContainerResponse, Status> {
    let unpause = |own: StandaloneContainers, task: Task| async move { own.unpause(&task).await };
    apply(node, &request.container, Scope::WithServiceTasks, unpause).await?;
    Ok(UnpauseContainerResponse {})
}

/// Renames a container.
pub async fn rename(node: &Node, request: RenameContainerRequest) -> Result<RenameContainerResponse, Status> {
    let name =
        Name::of_container(request.name.strip_prefix('/').unwrap_or(&request.name)).map_err(invalid)?;
    let rename = move |own: StandaloneContainers, task: Task| async move { own.rename(&task, name).await };
    apply(node, &request.container, Scope::WithServiceTasks, rename).await?;
    Ok(RenameContainerResponse {})
}

/// Updates a container's limits and restart policy.
pub async fn update(node: &Node, request: UpdateContainerRequest) -> Result<UpdateContainerResponse, Status> {
    let container = request.container.clone();
    let update =
        move |own: StandaloneContainers, task: Task| async move { own.update(&task, &request).await };
    Ok(UpdateContainerResponse { warnings: apply(node, &container, Scope::WithServiceTasks, update).await? })
}

/// Waits for a container's exit or removal. The wait continues on the next agent when the node joins or leaves a cluster.
pub async fn wait(node: &Node, request: WaitContainerRequest) -> Result<WaitContainerResponse, Status> {
    let condition = match request.exited_after {
        _ if request.removed => WaitCondition::Removed,
        Some(time) => WaitCondition::ExitAfter(Timestamp(time)),
        None if request.next_end => WaitCondition::HasExited,
        None => WaitCondition::NotRunning,
    };
    let mut container = request.container;
    loop {
        let (own, task) = find(node, &container, Scope::Standalone).await?;
        match own.wait(&task, condition).await {
            Err(StandaloneError::Ended) if !node.stopping().is_cancelled() => {}
            exit => return exit.map_err(status),
        }
        container = task.id.to_string();
        tokio::time::sleep(NEXT_AGENT_DELAY).await;
    }
}

/// Removes a container.
pub async fn remove(node: &Node, request: RemoveContainerRequest) -> Result<RemoveContainerResponse, Status> {
    let removal = Removal { force: request.force, volumes: request.volumes };
    let remove = move |own: StandaloneContainers, task: Task| async move { own.remove(&task, removal).await };
    apply(node, &request.container, Scope::WithServiceTasks, remove).await?;
    Ok(RemoveContainerResponse {})
}

/// Streams the node's events.
pub async fn watch(node: &Node, request: WatchEventsRequest) -> Result<Events, Status> {
    Ok(Box::pin(node.events().follow(request).map(Ok)))
}

/// Runs an operation on a container. It completes even if the client disconnects.
async fn apply<T, F>(
    node: &Node,
    container: &str,
    scope: Scope,
    operation: impl FnOnce(StandaloneContainers, Task) -> F,
) -> Result<T, Status>
where
    T: Send + 'static,
    F: Future<Output = Result<T, StandaloneError>> + Send + 'static,
{
    let (own, task) = find(node, container, scope).await?;
    own.detached(operation(own.clone(), task)).await.map_err(status)
}

async fn find(node: &Node, container: &str, scope: Scope) -> Result<(StandaloneContainers, Task), Status> {
    let missing = || status(FindError::Missing(container.to_owned()).into());
    let own = node.existing_engine().await?.ok_or_else(missing)?.own().clone();
    let found = match scope {
        Scope::Standalone => own.find(container).await,
        Scope::WithServiceTasks => own.find_any(container).await,
    };
    Ok((own, found.map_err(status)?))
}

fn stop_options(grace_ms: Option<u64>, signal_name: &str) -> Result<Stop, Status> {
    let grace = grace_ms.map(|millis| Duration::from_millis(millis).min(SPAN_MAX));
    Ok(Stop { grace, signal: signal(signal_name)? })
}

fn signal(name: &str) -> Result<Option<Signal>, Status> {
    if name.is_empty() { Ok(None) } else { name.parse::<Signal>().map(Some).map_err(invalid) }
}

fn invalid(error: impl Display) -> Status {
    Status::invalid_argument(error.to_string())
}

fn status(error: StandaloneError) -> Status {
    let status = Status::new(error.code(), full_chain(&error));
    match error {
        StandaloneError::Options(problems) => problems.into(),
        StandaloneError::Place(error) => error.into(),
        StandaloneError::Find(FindError::Missing(name)) => {
            status.with_object(ErrorReason::NotFound, ErrorObject::new("container", name))
        }
        _ => status,
    }
}
