//! Every endpoint of docker's API, and how far it is supported. The table decides where a call goes, what callers of
//! the missing ones are told, and what the documentation says.

use Support::{No, Partly, Yes};

/// How far an endpoint is supported.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Support {
    /// As in docker.
    Yes,
    /// It answers; what is missing.
    Partly(&'static str),
    /// It does not; what to do instead.
    No(&'static str),
}

/// One endpoint.
#[derive(Debug, PartialEq, Eq)]
pub struct Row {
    /// Which one.
    pub endpoint: Endpoint,
    /// The method of HTTP.
    pub method: &'static str,
    /// The path without a version, with a place such as `{id}` for the name of the object.
    pub path: &'static str,
    /// How far it is supported.
    pub support: Support,
}

const NO_CHECKPOINTS: &str =
    "use `docker pause` to suspend a container, or `docker commit` to save its files";

/// Names the endpoints and lists them, so that none can be without a row.
macro_rules! endpoints {
    ($($name:ident $method:literal $path:literal $support:expr;)*) => {
        /// An endpoint, by the name that docker's description gives to the operation.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        #[allow(missing_docs)]
        pub enum Endpoint { $($name,)* }

        /// All endpoints, in the order of docker's description.
        pub const ENDPOINTS: &[Row] = &[$(
            Row { endpoint: Endpoint::$name, method: $method, path: $path, support: $support },
        )*];
    };
}

endpoints! {
    ContainerList "GET" "/containers/json" Yes;
    ContainerCreate "POST" "/containers/create" Partly("Windows fields, `StorageOpt` and image mounts are rejected");
    ContainerInspect "GET" "/containers/{id}/json" Yes;
    ContainerTop "GET" "/containers/{id}/top" Yes;
    ContainerLogs "GET" "/containers/{id}/logs" Yes;
    ContainerChanges "GET" "/containers/{id}/changes" Yes;
    ContainerExport "GET" "/containers/{id}/export" Yes;
    ContainerStats "GET" "/containers/{id}/stats" Yes;
    ContainerResize "POST" "/containers/{id}/resize" Yes;
    ContainerStart "POST" "/containers/{id}/start" Yes;
    ContainerStop "POST" "/containers/{id}/stop" Yes;
    ContainerRestart "POST" "/containers/{id}/restart" Yes;
    ContainerKill "POST" "/containers/{id}/kill" Yes;
    ContainerUpdate "POST" "/containers/{id}/update" Yes;
    ContainerRename "POST" "/containers/{id}/rename" Yes;
    ContainerPause "POST" "/containers/{id}/pause" Yes;
    ContainerUnpause "POST" "/containers/{id}/unpause" Yes;
    ContainerAttach "POST" "/containers/{id}/attach" Yes;
    ContainerAttachWebsocket "GET" "/containers/{id}/attach/ws" Yes;
    ContainerWait "POST" "/containers/{id}/wait" Yes;
    CheckpointList "GET" "/containers/{id}/checkpoints" No(NO_CHECKPOINTS);
    CheckpointCreate "POST" "/containers/{id}/checkpoints" No(NO_CHECKPOINTS);
    CheckpointDelete "DELETE" "/containers/{id}/checkpoints/{name}" No(NO_CHECKPOINTS);
    ContainerDelete "DELETE" "/containers/{id}" Yes;
    ContainerArchiveInfo "HEAD" "/containers/{id}/archive" Yes;
    ContainerArchive "GET" "/containers/{id}/archive" Partly("sockets, pipes and devices are not copied");
    PutContainerArchive "PUT" "/containers/{id}/archive" Partly("sockets, pipes and devices are not copied");
    ContainerPrune "POST" "/containers/prune" Yes;
    ImageList "GET" "/images/json" Yes;
    ImageBuild "POST" "/build" Partly("`squash`, custom networks and outputs other than an image are rejected; `cachefrom` and resource limits other than `memory` are ignored with a warning; no intermediate containers are kept");
    BuildPrune "POST" "/build/prune" Partly("only the `until` and `type` filters; `min-free-space` is not supported");
    BuildCancel "POST" "/build/cancel" Yes;
    ImageCreate "POST" "/images/create" Yes;
    ImageInspect "GET" "/images/{name}/json" Yes;
    ImageAttestations "GET" "/images/{name}/attestations" No("query the registry with another tool, such as Skopeo");
    ImageHistory "GET" "/images/{name}/history" Yes;
    ImagePush "POST" "/images/{name}/push" Yes;
    ImageTag "POST" "/images/{name}/tag" Yes;
    ImageDelete "DELETE" "/images/{name}" Yes;
    ImageSearch "GET" "/images/search" No("search the registry directly");
    ImagePrune "POST" "/images/prune" Yes;
    SystemAuth "POST" "/auth" Yes;
    SystemInfo "GET" "/info" Yes;
    SystemVersion "GET" "/version" Yes;
    SystemPing "GET" "/_ping" Yes;
    SystemPingHead "HEAD" "/_ping" Yes;
    ImageCommit "POST" "/commit" Yes;
    SystemEvents "GET" "/events" Partly("there are no plugin or daemon events");
    SystemDataUsage "GET" "/system/df" Yes;
    ImageGet "GET" "/images/{name}/get" Yes;
    ImageGetAll "GET" "/images/get" Yes;
    ImageLoad "POST" "/images/load" Yes;
    ContainerExec "POST" "/containers/{id}/exec" Yes;
    ExecStart "POST" "/exec/{id}/start" Yes;
    ExecResize "POST" "/exec/{id}/resize" Yes;
    ExecInspect "GET" "/exec/{id}/json" Yes;
    VolumeList "GET" "/volumes" Yes;
    VolumeCreate "POST" "/volumes/create" Partly("cluster volumes are not supported");
    VolumeInspect "GET" "/volumes/{name}" Yes;
    VolumeUpdate "PUT" "/volumes/{name}" No("only cluster volumes can be updated, and Shoal has none");
    VolumeDelete "DELETE" "/volumes/{name}" Partly("a worker needs `force` for a volume that a service has used");
    VolumePrune "POST" "/volumes/prune" Yes;
    NetworkList "GET" "/networks" Yes;
    NetworkInspect "GET" "/networks/{id}" Yes;
    NetworkDelete "DELETE" "/networks/{id}" Yes;
    NetworkCreate "POST" "/networks/create" Partly("`ConfigOnly`, `ConfigFrom`, `ipvlan` and network plugins are not supported");
    NetworkConnect "POST" "/networks/{id}/connect" Partly("`LinkLocalIPs`, `DriverOpts` and `GwPriority` are rejected");
    NetworkDisconnect "POST" "/networks/{id}/disconnect" Yes;
    NetworkPrune "POST" "/networks/prune" Yes;
    PluginList "GET" "/plugins" Yes;
    GetPluginPrivileges "GET" "/plugins/privileges" Partly("volume plugins only");
    PluginPull "POST" "/plugins/pull" Partly("volume plugins only, except those that mount the host's entire `/dev`");
    PluginInspect "GET" "/plugins/{name}/json" Yes;
    PluginDelete "DELETE" "/plugins/{name}" Yes;
    PluginEnable "POST" "/plugins/{name}/enable" Yes;
    PluginDisable "POST" "/plugins/{name}/disable" Yes;
    PluginUpgrade "POST" "/plugins/{name}/upgrade" No("remove the plugin with `docker plugin rm` and install the new one");
    PluginCreate "POST" "/plugins/create" No("create and push plugins with Docker Engine");
    PluginPush "POST" "/plugins/{name}/push" No("create and push plugins with Docker Engine");
    PluginSet "POST" "/plugins/{name}/set" Yes;
    NodeList "GET" "/nodes" Yes;
    NodeInspect "GET" "/nodes/{id}" Yes;
    NodeDelete "DELETE" "/nodes/{id}" Yes;
    NodeUpdate "POST" "/nodes/{id}/update" Yes;
    SwarmInspect "GET" "/swarm" Yes;
    SwarmInit "POST" "/swarm/init" Yes;
    SwarmJoin "POST" "/swarm/join" Yes;
    SwarmLeave "POST" "/swarm/leave" Yes;
    SwarmUpdate "POST" "/swarm/update" Partly("cluster labels and a default log driver are not supported");
    SwarmUnlockkey "GET" "/swarm/unlockkey" Yes;
    SwarmUnlock "POST" "/swarm/unlock" Yes;
    ServiceList "GET" "/services" Yes;
    ServiceCreate "POST" "/services/create" Yes;
    ServiceInspect "GET" "/services/{id}" Yes;
    ServiceDelete "DELETE" "/services/{id}" Yes;
    ServiceUpdate "POST" "/services/{id}/update" Yes;
    ServiceLogs "GET" "/services/{id}/logs" Yes;
    TaskList "GET" "/tasks" Yes;
    TaskInspect "GET" "/tasks/{id}" Yes;
    TaskLogs "GET" "/tasks/{id}/logs" Yes;
    SecretList "GET" "/secrets" Yes;
    SecretCreate "POST" "/secrets/create" Yes;
    SecretInspect "GET" "/secrets/{id}" Yes;
    SecretDelete "DELETE" "/secrets/{id}" Yes;
    SecretUpdate "POST" "/secrets/{id}/update" Yes;
    ConfigList "GET" "/configs" Yes;
    ConfigCreate "POST" "/configs/create" Yes;
    ConfigInspect "GET" "/configs/{id}" Yes;
    ConfigDelete "DELETE" "/configs/{id}" Yes;
    ConfigUpdate "POST" "/configs/{id}/update" Yes;
    DistributionInspect "GET" "/distribution/{name}/json" Yes;
    Session "POST" "/session" Yes;
    Grpc "POST" "/grpc" Partly("builds Dockerfiles into the node's image store; LLB, other frontends and outputs, attestations, cache export and build history are not supported");
}
