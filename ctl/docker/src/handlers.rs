//! Which function answers which endpoint.

use crate::{
    ApiError, ApiResponse, Backend, Call, archive, attach, auth, build::endpoints as builds, connections,
    container_files, containers, conversation::find_container, disk_usage, distribution, events, exec,
    image_transfers, images, logs, networks, nodes, own_containers, payloads, plugins, service_changes,
    services, swarm, system, tasks, volumes,
};
use docker_core::endpoints::{Endpoint, Row, Support};
use futures::{FutureExt, future::BoxFuture};
use http::StatusCode;
use proto::wire::PayloadKind;

/// Returns the response to a call. Each handler's future is boxed here: unoptimized, a function that awaited all of them would
/// have a stack frame of a megabyte.
pub fn answer(backend: &Backend, call: Call) -> BoxFuture<'_, Result<ApiResponse, ApiError>> {
    match call.row.endpoint {
        Endpoint::SystemPing | Endpoint::SystemPingHead => {
            async move { Ok(system::ping(backend, &call)) }.boxed()
        }
        Endpoint::SystemVersion => async move { Ok(system::version(backend)) }.boxed(),
        Endpoint::SystemInfo => system::info(backend).boxed(),
        Endpoint::SystemEvents => events::follow(backend, call).boxed(),
        Endpoint::NodeList => nodes::list(backend, call).boxed(),
        Endpoint::NodeInspect => nodes::inspect(backend, call).boxed(),
        Endpoint::ServiceList => services::list(backend, call).boxed(),
        Endpoint::ServiceInspect => services::inspect(backend, call).boxed(),
        Endpoint::ServiceCreate => service_changes::create(backend, call).boxed(),
        Endpoint::ServiceUpdate => service_changes::update(backend, call).boxed(),
        Endpoint::ServiceDelete => service_changes::remove(backend, call).boxed(),
        Endpoint::ServiceLogs => logs::of_service(backend, call).boxed(),
        Endpoint::TaskLogs => logs::of_task(backend, call).boxed(),
        Endpoint::DistributionInspect => distribution::inspect(backend, call).boxed(),
        Endpoint::TaskList => tasks::list(backend, call).boxed(),
        Endpoint::TaskInspect => tasks::inspect(backend, call).boxed(),
        Endpoint::NetworkList => networks::list(backend, call).boxed(),
        Endpoint::NetworkInspect => networks::inspect(backend, call).boxed(),
        Endpoint::NetworkCreate => networks::create(backend, call).boxed(),
        Endpoint::NetworkDelete => networks::remove(backend, call).boxed(),
        Endpoint::NetworkConnect => connections::connect(backend, call).boxed(),
        Endpoint::NetworkDisconnect => connections::disconnect(backend, call).boxed(),
        Endpoint::NetworkPrune => networks::prune(backend, call).boxed(),
        Endpoint::SecretCreate => payloads::create(backend, call, PayloadKind::Secret).boxed(),
        Endpoint::SecretUpdate => payloads::update(backend, call, PayloadKind::Secret).boxed(),
        Endpoint::SecretDelete => payloads::remove(backend, call, PayloadKind::Secret).boxed(),
        Endpoint::ConfigCreate => payloads::create(backend, call, PayloadKind::Config).boxed(),
        Endpoint::ConfigUpdate => payloads::update(backend, call, PayloadKind::Config).boxed(),
        Endpoint::ConfigDelete => payloads::remove(backend, call, PayloadKind::Config).boxed(),
        Endpoint::SwarmInspect => swarm::inspect(backend).boxed(),
        Endpoint::SwarmInit => swarm::init(backend, call).boxed(),
        Endpoint::SwarmJoin => swarm::join(backend, call).boxed(),
        Endpoint::SwarmLeave => swarm::leave(backend, call).boxed(),
        Endpoint::SwarmUpdate => swarm::update(backend, call).boxed(),
        Endpoint::SwarmUnlockkey => swarm::unlock_key(backend).boxed(),
        Endpoint::SwarmUnlock => swarm::unlock(backend, call).boxed(),
        Endpoint::NodeUpdate => nodes::update(backend, call).boxed(),
        Endpoint::NodeDelete => nodes::remove(backend, call).boxed(),
        Endpoint::ImageList => images::list(backend, call).boxed(),
        Endpoint::ImageInspect => images::inspect(backend, call).boxed(),
        Endpoint::ImageHistory => images::history(backend, call).boxed(),
        Endpoint::ImageCreate => image_transfers::pull(backend, call).boxed(),
        Endpoint::ImageBuild => builds::build(backend, call).boxed(),
        Endpoint::BuildPrune => builds::prune(backend, call).boxed(),
        Endpoint::BuildCancel => async move { builds::cancel(backend, &call) }.boxed(),
        Endpoint::Session => async move { builds::session(backend, call) }.boxed(),
        Endpoint::Grpc => async move { builds::grpc(backend, call) }.boxed(),
        Endpoint::ImagePush => image_transfers::push(backend, call).boxed(),
        Endpoint::ImageLoad => image_transfers::load(backend, call).boxed(),
        Endpoint::ImageGet | Endpoint::ImageGetAll => image_transfers::save(backend, call).boxed(),
        Endpoint::ImageTag => images::tag(backend, call).boxed(),
        Endpoint::ImageDelete => images::remove(backend, call).boxed(),
        Endpoint::ImagePrune => images::prune(backend, call).boxed(),
        Endpoint::SystemAuth => auth::log_in(backend, call).boxed(),
        Endpoint::SystemDataUsage => disk_usage::report(backend, call).boxed(),
        Endpoint::SecretList => payloads::list(backend, call, PayloadKind::Secret).boxed(),
        Endpoint::SecretInspect => payloads::inspect(backend, call, PayloadKind::Secret).boxed(),
        Endpoint::ConfigList => payloads::list(backend, call, PayloadKind::Config).boxed(),
        Endpoint::ConfigInspect => payloads::inspect(backend, call, PayloadKind::Config).boxed(),
        Endpoint::ContainerCreate => own_containers::create(backend, call).boxed(),
        Endpoint::ContainerStart => own_containers::start(backend, call).boxed(),
        Endpoint::ContainerDelete => own_containers::remove(backend, call).boxed(),
        Endpoint::ContainerRestart => own_containers::restart(backend, call).boxed(),
        Endpoint::ContainerPause => own_containers::pause(backend, call).boxed(),
        Endpoint::ContainerUnpause => own_containers::unpause(backend, call).boxed(),
        Endpoint::ContainerRename => own_containers::rename(backend, call).boxed(),
        Endpoint::ContainerUpdate => own_containers::update(backend, call).boxed(),
        Endpoint::ContainerPrune => own_containers::prune(backend, call).boxed(),
        Endpoint::ContainerChanges => container_files::changes(backend, call).boxed(),
        Endpoint::ContainerExport => container_files::export(backend, call).boxed(),
        Endpoint::ImageCommit => container_files::commit(backend, call).boxed(),
        Endpoint::ContainerAttachWebsocket => attach::websocket(backend, call).boxed(),
        Endpoint::ContainerList => containers::list(backend, call).boxed(),
        Endpoint::ContainerInspect => containers::inspect(backend, call).boxed(),
        Endpoint::ContainerTop => containers::top(backend, call).boxed(),
        Endpoint::ContainerLogs => logs::of_container(backend, call).boxed(),
        Endpoint::ContainerStats => containers::stats(backend, call).boxed(),
        Endpoint::ContainerWait => containers::wait(backend, call).boxed(),
        Endpoint::ContainerKill => containers::kill(backend, call).boxed(),
        Endpoint::ContainerStop => containers::stop(backend, call).boxed(),
        Endpoint::ContainerAttach => attach::attach(backend, call).boxed(),
        Endpoint::ContainerResize => attach::resize(backend, call).boxed(),
        Endpoint::ContainerArchiveInfo => archive::look(backend, call).boxed(),
        Endpoint::ContainerArchive => archive::read(backend, call).boxed(),
        Endpoint::PutContainerArchive => archive::write(backend, call).boxed(),
        Endpoint::ContainerExec => exec::create(backend, call).boxed(),
        Endpoint::ExecStart => exec::start(backend, call).boxed(),
        Endpoint::ExecInspect => async move { exec::inspect(backend, &call) }.boxed(),
        Endpoint::ExecResize => exec::resize(backend, call).boxed(),
        Endpoint::VolumeList => volumes::list(backend, call).boxed(),
        Endpoint::VolumeInspect => volumes::inspect(backend, call).boxed(),
        Endpoint::VolumeCreate => volumes::create(backend, call).boxed(),
        Endpoint::VolumeDelete => volumes::remove(backend, call).boxed(),
        Endpoint::VolumePrune => volumes::prune(backend, call).boxed(),
        Endpoint::PluginList => plugins::list(backend, call).boxed(),
        Endpoint::PluginInspect => plugins::inspect(backend, call).boxed(),
        Endpoint::GetPluginPrivileges => plugins::privileges(backend, call).boxed(),
        Endpoint::PluginPull => plugins::pull(backend, call).boxed(),
        Endpoint::PluginEnable => plugins::enable(backend, call).boxed(),
        Endpoint::PluginDisable => plugins::disable(backend, call).boxed(),
        Endpoint::PluginSet => plugins::set(backend, call).boxed(),
        Endpoint::PluginDelete => plugins::remove(backend, call).boxed(),
        _ => async move {
            let mut refusal = unsupported(call.row);
            if call.row.path.starts_with("/containers/{id}")
                && let Err(missing) = find_container(backend, &call.name).await
            {
                refusal = missing;
            }
            call.discard().await;
            Err(refusal)
        }
        .boxed(),
    }
}

/// Says that an endpoint is missing, and what to do instead.
fn unsupported(row: &Row) -> ApiError {
    let instead = match row.support {
        Support::No(instead) => format!(": {instead}"),
        Support::Yes | Support::Partly(_) => String::new(),
    };
    let message = format!("{} {} is not supported by Shoal{instead}", row.method, row.path);
    ApiError::new(StatusCode::NOT_IMPLEMENTED, message)
}
