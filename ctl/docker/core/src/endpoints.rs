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
    ContainerList "GET" "/containers/json" Partly("containers of the node that is asked; `before`, `since` and ports are no filters");
    ContainerCreate "POST" "/containers/create" Partly("without a restart policy; the cluster chooses addresses in its networks");
    ContainerInspect "GET" "/containers/{id}/json" Yes;
    ContainerTop "GET" "/containers/{id}/top" Partly("as by `ps -ef` only");
    ContainerLogs "GET" "/containers/{id}/logs" Partly("`details` adds nothing: what the log options `labels` and `env` name is in the files only");
    ContainerChanges "GET" "/containers/{id}/changes" No("compare with the image by `docker exec`");
    ContainerExport "GET" "/containers/{id}/export" No("use `docker cp ID:/ -`");
    ContainerStats "GET" "/containers/{id}/stats" Yes;
    ContainerResize "POST" "/containers/{id}/resize" Yes;
    ContainerStart "POST" "/containers/{id}/start" Partly("a container that was made, once");
    ContainerStop "POST" "/containers/{id}/stop" Partly("its service may start another one: scale it with `shoal service scale`");
    ContainerRestart "POST" "/containers/{id}/restart" No("use `shoal service update --force`");
    ContainerKill "POST" "/containers/{id}/kill" Partly("its service may start another one: scale it with `shoal service scale`");
    ContainerUpdate "POST" "/containers/{id}/update" No("containers are run by services: use `shoal service create`");
    ContainerRename "POST" "/containers/{id}/rename" No("containers are run by services: use `shoal service create`");
    ContainerPause "POST" "/containers/{id}/pause" No("containers are run by services: use `shoal service scale` or `shoal service rm`");
    ContainerUnpause "POST" "/containers/{id}/unpause" No("containers are run by services: use `shoal service scale` or `shoal service rm`");
    ContainerAttach "POST" "/containers/{id}/attach" Partly("with `logs` what is said goes nowhere");
    ContainerAttachWebsocket "GET" "/containers/{id}/attach/ws" No("use `docker attach`");
    ContainerWait "POST" "/containers/{id}/wait" Yes;
    ContainerDelete "DELETE" "/containers/{id}" Partly("of those that were made by themselves");
    ContainerArchiveInfo "HEAD" "/containers/{id}/archive" Partly("once the container was started; sockets, pipes and devices are left out");
    ContainerArchive "GET" "/containers/{id}/archive" Partly("once the container was started; sockets, pipes and devices are left out");
    PutContainerArchive "PUT" "/containers/{id}/archive" Partly("while the container runs; owners are taken by number, whatever `copyUIDGID` says");
    ContainerPrune "POST" "/containers/prune" No("containers are run by services: use `shoal service scale` or `shoal service rm`");
    ImageList "GET" "/images/json" Partly("labels, and who uses an image, are not told");
    ImageBuild "POST" "/build" No("images are built and published by other tools, such as buildah and skopeo");
    BuildPrune "POST" "/build/prune" No("images are built and published by other tools, such as buildah and skopeo");
    ImageCreate "POST" "/images/create" Partly("images are pulled, and not made from file systems");
    ImageInspect "GET" "/images/{name}/json" Yes;
    ImageAttestations "GET" "/images/{name}/attestations" No("images are built and published by other tools, such as buildah and skopeo");
    ImageHistory "GET" "/images/{name}/history" Yes;
    ImagePush "POST" "/images/{name}/push" Yes;
    ImageTag "POST" "/images/{name}/tag" Yes;
    ImageDelete "DELETE" "/images/{name}" Yes;
    ImageSearch "GET" "/images/search" No("search at the registry");
    ImagePrune "POST" "/images/prune" Partly("`until` and labels are not known");
    SystemAuth "POST" "/auth" Yes;
    SystemInfo "GET" "/info" Partly("proxies are not told");
    SystemVersion "GET" "/version" Yes;
    SystemPing "GET" "/_ping" Yes;
    SystemPingHead "HEAD" "/_ping" Yes;
    ImageCommit "POST" "/commit" No("images are built and published by other tools, such as buildah and skopeo");
    SystemEvents "GET" "/events" Partly("workers tell only of containers that were run on them; of images it tells which ones nodes removed for want of room, of volumes nothing");
    SystemDataUsage "GET" "/system/df" Partly("images, and volumes without their sizes");
    ImageGet "GET" "/images/{name}/get" Yes;
    ImageGetAll "GET" "/images/get" Yes;
    ImageLoad "POST" "/images/load" Yes;
    ContainerExec "POST" "/containers/{id}/exec" Yes;
    ExecStart "POST" "/exec/{id}/start" Yes;
    ExecResize "POST" "/exec/{id}/resize" Yes;
    ExecInspect "GET" "/exec/{id}/json" Yes;
    VolumeList "GET" "/volumes" Yes;
    VolumeCreate "POST" "/volumes/create" Partly("there are no cluster volumes");
    VolumeInspect "GET" "/volumes/{name}" Yes;
    VolumeUpdate "PUT" "/volumes/{name}" No("there are no cluster volumes");
    VolumeDelete "DELETE" "/volumes/{name}" Partly("workers remove volumes only with `force`, since they know no services");
    VolumePrune "POST" "/volumes/prune" Partly("on managers only");
    NetworkList "GET" "/networks" Partly("nodes that are no managers know only the networks they have by themselves");
    NetworkInspect "GET" "/networks/{id}" Yes;
    NetworkDelete "DELETE" "/networks/{id}" Yes;
    NetworkCreate "POST" "/networks/create" Partly("addresses can't be kept free one by one, and networks can't be made from others");
    NetworkConnect "POST" "/networks/{id}/connect" Partly("addresses can't be chosen");
    NetworkDisconnect "POST" "/networks/{id}/disconnect" Yes;
    NetworkPrune "POST" "/networks/prune" Partly("`until` is not known");
    PluginList "GET" "/plugins" Yes;
    GetPluginPrivileges "GET" "/plugins/privileges" Partly("of volume plugins");
    PluginPull "POST" "/plugins/pull" Partly("only plugins for volumes, and none to which all of the node's `/dev` is mounted");
    PluginInspect "GET" "/plugins/{name}/json" Yes;
    PluginDelete "DELETE" "/plugins/{name}" Yes;
    PluginEnable "POST" "/plugins/{name}/enable" Yes;
    PluginDisable "POST" "/plugins/{name}/disable" Yes;
    PluginUpgrade "POST" "/plugins/{name}/upgrade" No("remove the plugin with `docker plugin rm` and install the new one");
    PluginCreate "POST" "/plugins/create" No("plugins are built and published by docker's own engine");
    PluginPush "POST" "/plugins/{name}/push" No("plugins are built and published by docker's own engine");
    PluginSet "POST" "/plugins/{name}/set" Yes;
    NodeList "GET" "/nodes" Yes;
    NodeInspect "GET" "/nodes/{id}" Yes;
    NodeDelete "DELETE" "/nodes/{id}" Yes;
    NodeUpdate "POST" "/nodes/{id}/update" Yes;
    SwarmInspect "GET" "/swarm" Yes;
    SwarmInit "POST" "/swarm/init" Partly("the port of networks is fixed");
    SwarmJoin "POST" "/swarm/join" Yes;
    SwarmLeave "POST" "/swarm/leave" Yes;
    SwarmUpdate "POST" "/swarm/update" Partly("the cluster has no labels and no log driver for all services");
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
    Session "POST" "/session" No("images are built and published by other tools, such as buildah and skopeo");
}
