//! Which function answers which endpoint.

use crate::{
    ApiError, ApiResponse, Backend, Call, archive, attach, auth, build::endpoints as builds, connections,
    container_files, containers, conversation::find_container, disk_usage, distribution, events, exec,
    image_transfers, images, logs, networks, nodes, own_containers, payloads, plugins, service_changes,
    services, swarm, system, tasks, volumes,
};
use docker_core::endpoints::{Endpoint, Row, Support};
use futures::future::BoxFuture;
use http::StatusCode;
use proto::wire::PayloadKind;

/// Answers a call.
pub fn answer(backend: &Backend, call: Call) -> BoxFuture<'_, Result<ApiResponse, ApiError>> {
    Box::pin(answered(backend, call))
}

async fn answered(backend: &Backend, call: Call) -> Result<ApiResponse, ApiError> {
    match call.row.endpoint {
        Endpoint::SystemPing | Endpoint::SystemPingHead => Ok(system::ping(backend, &call)),
        Endpoint::SystemVersion => Ok(system::version(backend)),
        Endpoint::SystemInfo => system::info(backend).await,
        Endpoint::SystemEvents => events::follow(backend, call).await,
        Endpoint::NodeList => nodes::list(backend, call).await,
        Endpoint::NodeInspect => nodes::inspect(backend, call).await,
        Endpoint::ServiceList => services::list(backend, call).await,
        Endpoint::ServiceInspect => services::inspect(backend, call).await,
        Endpoint::ServiceCreate => service_changes::create(backend, call).await,
        Endpoint::ServiceUpdate => service_changes::update(backend, call).await,
        Endpoint::ServiceDelete => service_changes::remove(backend, call).await,
        Endpoint::ServiceLogs => logs::of_service(backend, call).await,
        Endpoint::TaskLogs => logs::of_task(backend, call).await,
        Endpoint::DistributionInspect => distribution::inspect(backend, call).await,
        Endpoint::TaskList => tasks::list(backend, call).await,
        Endpoint::TaskInspect => tasks::inspect(backend, call).await,
        Endpoint::NetworkList => networks::list(backend, call).await,
        Endpoint::NetworkInspect => networks::inspect(backend, call).await,
        Endpoint::NetworkCreate => networks::create(backend, call).await,
        Endpoint::NetworkDelete => networks::remove(backend, call).await,
        Endpoint::NetworkConnect => connections::connect(backend, call).await,
        Endpoint::NetworkDisconnect => connections::disconnect(backend, call).await,
        Endpoint::NetworkPrune => networks::prune(backend, call).await,
        Endpoint::SecretCreate => payloads::create(backend, call, PayloadKind::Secret).await,
        Endpoint::SecretUpdate => payloads::update(backend, call, PayloadKind::Secret).await,
        Endpoint::SecretDelete => payloads::remove(backend, call, PayloadKind::Secret).await,
        Endpoint::ConfigCreate => payloads::create(backend, call, PayloadKind::Config).await,
        Endpoint::ConfigUpdate => payloads::update(backend, call, PayloadKind::Config).await,
        Endpoint::ConfigDelete => payloads::remove(backend, call, PayloadKind::Config).await,
        Endpoint::SwarmInspect => swarm::inspect(backend).await,
        Endpoint::SwarmInit => swarm::init(backend, call).await,
        Endpoint::SwarmJoin => swarm::join(backend, call).await,
        Endpoint::SwarmLeave => swarm::leave(backend, call).await,
        Endpoint::SwarmUpdate => swarm::update(backend, call).await,
        Endpoint::SwarmUnlockkey => swarm::unlock_key(backend).await,
        Endpoint::SwarmUnlock => swarm::unlock(backend, call).await,
        Endpoint::NodeUpdate => nodes::update(backend, call).await,
        Endpoint::NodeDelete => nodes::remove(backend, call).await,
        Endpoint::ImageList => images::list(backend, call).await,
        Endpoint::ImageInspect => images::inspect(backend, call).await,
        Endpoint::ImageHistory => images::history(backend, call).await,
        Endpoint::ImageCreate => image_transfers::pull(backend, call).await,
        Endpoint::ImageBuild => builds::build(backend, call).await,
        Endpoint::BuildPrune => builds::prune(backend, call).await,
        Endpoint::BuildCancel => builds::cancel(backend, &call),
        Endpoint::Session => builds::session(backend, call),
        Endpoint::Grpc => builds::grpc(backend, call),
        Endpoint::ImagePush => image_transfers::push(backend, call).await,
        Endpoint::ImageLoad => image_transfers::load(backend, call).await,
        Endpoint::ImageGet | Endpoint::ImageGetAll => image_transfers::save(backend, call).await,
        Endpoint::ImageTag => images::tag(backend, call).await,
        Endpoint::ImageDelete => images::remove(backend, call).await,
        Endpoint::ImagePrune => images::prune(backend, call).await,
        Endpoint::SystemAuth => auth::log_in(backend, call).await,
        Endpoint::SystemDataUsage => disk_usage::report(backend, call).await,
        Endpoint::SecretList => payloads::list(backend, call, PayloadKind::Secret).await,
        Endpoint::SecretInspect => payloads::inspect(backend, call, PayloadKind::Secret).await,
        Endpoint::ConfigList => payloads::list(backend, call, PayloadKind::Config).await,
        Endpoint::ConfigInspect => payloads::inspect(backend, call, PayloadKind::Config).await,
        Endpoint::ContainerCreate => own_containers::create(backend, call).await,
        Endpoint::ContainerStart => own_containers::start(backend, call).await,
        Endpoint::ContainerDelete => own_containers::remove(backend, call).await,
        Endpoint::ContainerRestart => own_containers::restart(backend, call).await,
        Endpoint::ContainerPause => own_containers::pause(backend, call).await,
        Endpoint::ContainerUnpause => own_containers::unpause(backend, call).await,
        Endpoint::ContainerRename => own_containers::rename(backend, call).await,
        Endpoint::ContainerUpdate => own_containers::update(backend, call).await,
        Endpoint::ContainerPrune => own_containers::prune(backend, call).await,
        Endpoint::ContainerChanges => container_files::changes(backend, call).await,
        Endpoint::ContainerExport => container_files::export(backend, call).await,
        Endpoint::ImageCommit => container_files::commit(backend, call).await,
        Endpoint::ContainerAttachWebsocket => attach::websocket(backend, call).await,
        Endpoint::ContainerList => containers::list(backend, call).await,
        Endpoint::ContainerInspect => containers::inspect(backend, call).await,
        Endpoint::ContainerTop => containers::top(backend, call).await,
        Endpoint::ContainerLogs => logs::of_container(backend, call).await,
        Endpoint::ContainerStats => containers::stats(backend, call).await,
        Endpoint::ContainerWait => containers::wait(backend, call).await,
        Endpoint::ContainerKill => containers::kill(backend, call).await,
        Endpoint::ContainerStop => containers::stop(backend, call).await,
        Endpoint::ContainerAttach => attach::attach(backend, call).await,
        Endpoint::ContainerResize => attach::resize(backend, call).await,
        Endpoint::ContainerArchiveInfo => archive::look(backend, call).await,
        Endpoint::ContainerArchive => archive::read(backend, call).await,
        Endpoint::PutContainerArchive => archive::write(backend, call).await,
        Endpoint::ContainerExec => exec::create(backend, call).await,
        Endpoint::ExecStart => exec::start(backend, call).await,
        Endpoint::ExecInspect => exec::inspect(backend, &call),
        Endpoint::ExecResize => exec::resize(backend, call).await,
        Endpoint::VolumeList => volumes::list(backend, call).await,
        Endpoint::VolumeInspect => volumes::inspect(backend, call).await,
        Endpoint::VolumeCreate => volumes::create(backend, call).await,
        Endpoint::VolumeDelete => volumes::remove(backend, call).await,
        Endpoint::VolumePrune => volumes::prune(backend, call).await,
        Endpoint::PluginList => plugins::list(backend, call).await,
        Endpoint::PluginInspect => plugins::inspect(backend, call).await,
        Endpoint::GetPluginPrivileges => plugins::privileges(backend, call).await,
        Endpoint::PluginPull => plugins::pull(backend, call).await,
        Endpoint::PluginEnable => plugins::enable(backend, call).await,
        Endpoint::PluginDisable => plugins::disable(backend, call).await,
        Endpoint::PluginSet => plugins::set(backend, call).await,
        Endpoint::PluginDelete => plugins::remove(backend, call).await,
        _ => {
            let mut refusal = unsupported(call.row);
            if call.row.path.starts_with("/containers/{id}")
                && let Err(missing) = find_container(backend, &call.name).await
            {
                refusal = missing;
            }
            call.discard().await;
            Err(refusal)
        }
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
