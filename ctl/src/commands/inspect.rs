//! `inspect` and `container inspect`.

use super::{
    Session, container, inspection,
    network::{self, scope::Scopes},
    several::Refusals,
    volume,
};
use crate::{
    args::container::{InspectArgs, ObjectKind},
    client::Client,
    error::CliError,
};
use clap::ValueEnum;
use docker_core::{
    container::{inspect::InspectedContainer, parts::KnownContainer},
    image_inspect::InspectedImage,
    network::InspectedNetwork,
    version::ApiVersion,
    volume::InspectedVolume,
};
use proto::wire::InspectImageRequest;
use serde::Serialize;
use std::{collections::HashMap, slice};
use tonic::{Code, Status};

/// An object in Docker's JSON format.
#[derive(Serialize)]
#[serde(untagged)]
enum Inspected {
    Container(Box<InspectedContainer>),
    Image(Box<InspectedImage>),
    Network(Box<InspectedNetwork>),
    Volume(Box<InspectedVolume>),
}

/// Finds objects by name.
struct Lookup {
    client: Client,
    containers: Vec<KnownContainer>,
    measures: bool,
}

/// Prints containers, images, networks or volumes.
pub async fn run(session: &Session, args: InspectArgs) -> Result<(), CliError> {
    let client = session.client().await?;
    // Scripts test for a container with `shoal inspect NAME`, and an image or a volume often has the same name.
    let kind = args.kind.or((!session.is_docker()).then_some(ObjectKind::Container));
    let containers = match kind {
        None | Some(ObjectKind::Container) => container::all(&client).await?,
        Some(_) => Vec::new(),
    };
    let lookup = Lookup { client, containers, measures: args.common.size };
    let mut refusals = Refusals::default();
    let mut found = Vec::new();
    for name in &args.common.names {
        let object = match kind {
            Some(kind) => lookup.of_kind(kind, name).await,
            None => lookup.of_any_kind(name).await,
        };
        found.extend(refusals.take(object)?);
    }
    inspection::print(session, &found, args.common.format.as_deref())?;
    refusals.finish()
}

impl Lookup {
    async fn of_any_kind(&self, name: &str) -> Result<Inspected, CliError> {
        for kind in ObjectKind::value_variants() {
            match self.of_kind(*kind, name).await {
                Err(error) if error.has_code(Code::NotFound) => {}
                // The name is not valid for this type, or the managers cannot be reached.
                Err(CliError::Node(_) | CliError::Cluster(_)) if *kind != ObjectKind::Container => {}
                result => return result,
            }
        }
        let message = format!("no such container, image, network or volume on this node: {name}");
        Err(CliError::node(Status::not_found(message)))
    }

    async fn of_kind(&self, kind: ObjectKind, name: &str) -> Result<Inspected, CliError> {
        let client = &self.client;
        Ok(match kind {
            ObjectKind::Container => {
                let known = container::find(&self.containers, name)?;
                let sizes = match self.measures {
                    true => container::sizes(client, slice::from_ref(known)).await?,
                    false => HashMap::new(),
                };
                Inspected::Container(Box::new(
                    InspectedContainer::from(known).with_size(sizes.get(known.id())),
                ))
            }
            ObjectKind::Image => {
                let request = InspectImageRequest { image: name.to_owned() };
                let image = client.node().inspect_image(request).await.map_err(CliError::node)?.into_inner();
                Inspected::Image(Box::new(InspectedImage::new(image, ApiVersion::NEWEST)?))
            }
            ObjectKind::Network => {
                let found = Scopes::load(client).await?.find(client, name).await?;
                let mut described = network::inspect::describe(client, vec![found], false).await?;
                Inspected::Network(Box::new(described.remove(0)))
            }
            ObjectKind::Volume => {
                let volumes = volume::all(client).await?;
                Inspected::Volume(Box::new(volume::find(&volumes, name)?))
            }
        })
    }
}
