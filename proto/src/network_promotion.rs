//! Converts a node's local network to a cluster network when a service first names it.
//!
//! `docker network create NAME` creates a local network, which services cannot join. A client calls [`promote`] before it
//! sends a service's spec, so that this network works with services too.

use crate::wire::{
    CreateNetworkRequest, GetNetworkRequest, ListLocalNetworksRequest, LocalNetwork, NetworkSpec,
    RemoveLocalNetworkRequest, RemoveNetworkRequest, ServiceSpec, control_client::ControlClient,
    node_engine_client::NodeEngineClient,
};
use tonic::{
    Code, Status,
    body::Body,
    client::GrpcService,
    codegen::{Body as HttpBody, Bytes, StdError},
};

const MTU_OPTION: &str = "com.docker.network.driver.mtu";

/// Promotes the networks that a service attaches to, as [`promote`] does.
pub async fn promote_for<T, U>(
    engine: &mut NodeEngineClient<T>,
    control: &mut ControlClient<U>,
    spec: &mut ServiceSpec,
) -> Result<(), Status>
where
    T: GrpcService<Body>,
    T::Error: Into<StdError>,
    T::ResponseBody: HttpBody<Data = Bytes> + Send + 'static,
    <T::ResponseBody as HttpBody>::Error: Into<StdError> + Send,
    U: GrpcService<Body>,
    U::Error: Into<StdError>,
    U::ResponseBody: HttpBody<Data = Bytes> + Send + 'static,
    <U::ResponseBody as HttpBody>::Error: Into<StdError> + Send,
{
    let Some(task) = &mut spec.task else { return Ok(()) };
    let mut networks = Vec::new();
    for attachment in &task.attachments {
        networks.push(attachment.network.clone());
    }
    promote(engine, control, &mut networks).await?;
    for (attachment, network) in task.attachments.iter_mut().zip(networks) {
        attachment.network = network;
    }
    Ok(())
}

/// Converts each of `networks` that is the name or ID of a local network, and replaces it with its name. A cluster network of
/// the same name takes precedence. Does nothing if `engine` cannot list local networks, as on a manager's remote API.
pub async fn promote<T, U>(
    engine: &mut NodeEngineClient<T>,
    control: &mut ControlClient<U>,
    networks: &mut [String],
) -> Result<(), Status>
where
    T: GrpcService<Body>,
    T::Error: Into<StdError>,
    T::ResponseBody: HttpBody<Data = Bytes> + Send + 'static,
    <T::ResponseBody as HttpBody>::Error: Into<StdError> + Send,
    U: GrpcService<Body>,
    U::Error: Into<StdError>,
    U::ResponseBody: HttpBody<Data = Bytes> + Send + 'static,
    <U::ResponseBody as HttpBody>::Error: Into<StdError> + Send,
{
    if networks.is_empty() {
        return Ok(());
    }
    let Ok(listed) = engine.list_local_networks(ListLocalNetworksRequest {}).await else { return Ok(()) };
    let locals = listed.into_inner().networks;
    for wanted in networks {
        let Some((local, name)) = find(&locals, wanted) else { continue };
        name.clone_into(wanted);
        match control.get_network(GetNetworkRequest { network: name.to_owned() }).await {
            // The managers also match ID prefixes.
            Ok(found) if found.get_ref().spec.as_ref().is_some_and(|spec| spec.name == name) => continue,
            Err(status) if status.code() != Code::NotFound => return Err(status),
            _ => {}
        }
        let spec = cluster_spec(local).map_err(|cause| impossible(name, &cause))?;
        // The cluster network is created first, so that an interruption never leaves the name without a network.
        let created = match control.create_network(CreateNetworkRequest { spec: Some(spec) }).await {
            Ok(created) => created.into_inner(),
            // Another client is promoting it.
            Err(status) if status.code() == Code::AlreadyExists => continue,
            Err(status) if matches!(status.code(), Code::InvalidArgument | Code::FailedPrecondition) => {
                return Err(impossible(name, status.message()));
            }
            Err(status) => return Err(status),
        };
        let removed =
            engine.remove_local_network(RemoveLocalNetworkRequest { network: local.id.clone() }).await;
        if let Err(status) = removed
            && status.code() != Code::NotFound
        {
            control.remove_network(RemoveNetworkRequest { network: created.id }).await?;
            return Err(impossible(name, status.message()));
        }
    }
    Ok(())
}

/// Finds a local network that a user created, by its name or ID, and returns it with its name.
fn find<'a>(locals: &'a [LocalNetwork], wanted: &str) -> Option<(&'a LocalNetwork, &'a str)> {
    locals.iter().filter(|local| !local.predefined).find_map(|local| {
        let name = local.spec.as_ref()?.name.as_str();
        (name == wanted || local.id == wanted).then_some((local, name))
    })
}

/// Returns the spec of the cluster network that replaces a local one, or the reason why none can.
fn cluster_spec(local: &LocalNetwork) -> Result<NetworkSpec, String> {
    if !local.members.is_empty() {
        let names: Vec<&str> = local.members.iter().map(|member| member.container_name.as_str()).collect();
        return Err(format!("running containers use it ({})", names.join(", ")));
    }
    if !local.reserved_addresses.is_empty() {
        return Err("it has auxiliary addresses".to_owned());
    }
    let mut spec = local.spec.clone().unwrap_or_default();
    let mtu_option = spec.options.remove(MTU_OPTION).and_then(|mtu| mtu.parse().ok());
    spec.mtu = spec.mtu.or(mtu_option);
    // Standalone containers could join it before. Managers allow no attachable macvlan network.
    spec.attachable = spec.driver == "bridge";
    Ok(spec)
}

fn impossible(name: &str, cause: &str) -> Status {
    Status::failed_precondition(format!(
        "network {name} is local to this node, and cannot be converted to a cluster network for a service: {cause}; \
         use a network that was created with `--scope swarm` or `--driver overlay`"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::LocalNetworkMember;

    fn front() -> LocalNetwork {
        let options = [(MTU_OPTION.to_owned(), "1400".to_owned())].into();
        let spec =
            NetworkSpec { name: "front".into(), driver: "bridge".into(), options, ..Default::default() };
        LocalNetwork { id: "ab1".into(), spec: Some(spec), ..Default::default() }
    }

    #[test]
    fn a_promoted_network_keeps_its_settings_and_stays_open_to_containers() {
        let spec = cluster_spec(&front()).unwrap();
        assert!(spec.attachable && spec.options.is_empty());
        assert_eq!((spec.name.as_str(), spec.mtu), ("front", Some(1400)));
    }

    #[test]
    fn a_network_with_running_containers_is_not_promoted() {
        let members = vec![LocalNetworkMember { container_name: "db".into(), ..Default::default() }];
        let cause = cluster_spec(&LocalNetwork { members, ..front() }).unwrap_err();
        assert_eq!(cause, "running containers use it (db)");
    }

    #[test]
    fn predefined_networks_are_never_promoted() {
        assert!(find(&[front()], "ab1").is_some() && find(&[front()], "ab").is_none());
        assert!(find(&[LocalNetwork { predefined: true, ..front() }], "front").is_none());
    }
}
