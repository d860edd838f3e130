//! `network connect`.

use super::{
    Session,
    target::{self, Target},
    task_wait,
};
use crate::{
    args::network::ConnectArgs,
    commands::service::{converge, edit::edit},
    error::CliError,
    output::{networks, progress::Goal},
    parse::endpoint,
};
use proto::{
    model::{Alias, Problems},
    wire::{
        ConnectContainerRequest, ConnectTaskRequest, EndpointOptions, Network, NetworkAttachment, ServiceSpec,
    },
};

/// Connects a container of this node, a service, whose tasks are replaced one after the other, or one task that runs.
pub async fn run(session: &Session, args: ConnectArgs) -> Result<(), CliError> {
    let mut problems = Problems::default();
    problems.take_all("--alias", args.aliases.iter().map(|alias| alias.parse::<Alias>()));
    let ipv4 = args.ip.as_deref().and_then(|text| problems.take("--ip", endpoint::ipv4(text)));
    let ipv6 = args.ip6.as_deref().and_then(|text| problems.take("--ip6", endpoint::ipv6(text)));
    let options = problems.finish(EndpointOptions {
        ipv4_address: ipv4.unwrap_or_default(),
        ipv6_address: ipv6.unwrap_or_default(),
        links: args.links,
        ..Default::default()
    })?;
    let options = Some(options).filter(|options| *options != EndpointOptions::default());
    let client = session.client().await?;
    if let Some(container) = target::own_container(&client, &args.target).await {
        let network =
            Some(NetworkAttachment { network: args.network, aliases: args.aliases, ..Default::default() });
        let request = ConnectContainerRequest { container, network, options };
        return client.node().connect_container(request).await.map(drop).map_err(CliError::node);
    }
    let network = target::network(&client, &args.network, &args.target).await?;
    if options.is_some() {
        let message = "--ip, --ip6 and --link apply only to standalone containers: omit them";
        return Err(Problems::one("CONTAINER", message).into());
    }
    match target::find(&client, &args.target).await? {
        Target::Service(service) => {
            let change = |spec: &mut ServiceSpec| attach(spec, &network, &args.aliases);
            let service = edit(&client, &service.id, change).await?;
            converge::wait(session, client, &service, Goal::Spec, &args.wait).await
        }
        Target::Task(task) => {
            let request =
                ConnectTaskRequest { network: network.id.clone(), task: task.id, aliases: args.aliases };
            let task = client.control().connect_task(request).await.map_err(CliError::cluster)?.into_inner();
            task_wait::carried_out(session, client, &task, &network, &args.wait).await
        }
    }
}

fn attach(spec: &mut ServiceSpec, network: &Network, aliases: &[String]) -> Result<(), Problems> {
    let mut problems = Problems::default();
    let (service, name) = (spec.name.clone(), networks::name(network));
    let task = spec.task.get_or_insert_default();
    if task.attachments.iter().any(|attachment| attachment.network == network.id) {
        let message = format!(
            "service `{service}` is already connected to network `{name}`: change its aliases with `shoal service \
             update --network-add name={name},alias=NAME {service}`"
        );
        problems.add("NETWORK", message);
    }
    task.attachments.push(NetworkAttachment {
        network: network.id.clone(),
        aliases: aliases.to_vec(),
        ..Default::default()
    });
    problems.finish(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::output::fixtures;

    #[test]
    fn a_service_is_attached_once() {
        let mut spec = fixtures::web().spec.unwrap();
        let before = spec.task.clone().unwrap().attachments.len();
        let network = fixtures::network("back");
        attach(&mut spec, &network, &["www".into()]).unwrap();
        let attachments = spec.task.clone().unwrap().attachments;
        assert_eq!(
            (attachments.len(), attachments[before].aliases.as_slice()),
            (before + 1, &["www".into()][..])
        );
        let refused = attach(&mut spec, &network, &[]).unwrap_err().to_string();
        assert!(refused.contains("--network-add name=back,alias=NAME web"), "{refused}");
    }
}
