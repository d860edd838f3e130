//! `service create`.

use super::{Session, converge, own_variable};
use crate::{
    args::service::CreateArgs,
    client::Client,
    commands::image::resolve,
    error::CliError,
    output::{quote::one_line, start_first},
    spec::{self, Surroundings},
};
use deployment::convert::NAMESPACE;
use docker_core::names;
use proto::{
    model::Problems,
    network_promotion::promote_for,
    wire::{CreateServiceRequest, RegistryLogin, Service, ServiceSpec},
};
use tonic::Code;

/// How many names are made up before giving up; two in a row are taken once in millions of times.
const NAME_TRIES: usize = 5;

/// Creates a service and waits for it.
pub async fn run(session: &Session, args: CreateArgs) -> Result<(), CliError> {
    let mut spec = spec_of(&args)?;
    let client = session.client().await?;
    let login = resolve::pin(session, &client, &args.task.image, &mut spec).await?;
    let service = made(&client, args.name.is_some(), spec, login).await?;
    session.printer.line(&service.id)?;
    if let Some(notice) = start_first::notice(&service) {
        session.printer.note(&notice.to_string());
    }
    for warning in &service.warnings {
        session.printer.note(&format!("shoal: warning: {}", one_line(warning)));
    }
    converge::wait_with_routes(session, client, &service, &args.wait).await
}

/// The spec that the options make.
pub fn spec_of(args: &CreateArgs) -> Result<ServiceSpec, Problems> {
    let read_file = |path: &str| compose::text::read(path);
    spec::create(args, &Surroundings { read_file: &read_file, variable: &own_variable })
}

/// Creates a service, under a name that is made up if it has none.
pub async fn made(
    client: &Client,
    is_named: bool,
    mut spec: ServiceSpec,
    registry_login: Option<RegistryLogin>,
) -> Result<Service, CliError> {
    promote_for(&mut client.engine(), &mut client.control(), &mut spec).await.map_err(CliError::cluster)?;
    let request = CreateServiceRequest { spec: Some(spec), registry_login };
    match is_named {
        true => create(client, request).await,
        false => create_with_random_name(client, request).await,
    }
}

async fn create(client: &Client, request: CreateServiceRequest) -> Result<Service, CliError> {
    Ok(client.control().create_service(request).await.map_err(CliError::cluster)?.into_inner())
}

async fn create_with_random_name(
    client: &Client,
    mut request: CreateServiceRequest,
) -> Result<Service, CliError> {
    // `ADJECTIVE_NOUN` would be in the namespace of another stack.
    let is_in_stack = request.spec.as_ref().is_some_and(|spec| spec.labels.contains_key(NAMESPACE));
    let random_name = || names::random().map(|name| if is_in_stack { name.replace('_', "-") } else { name });
    for _ in 1..NAME_TRIES {
        request.spec.get_or_insert_default().name = random_name()?;
        match create(client, request.clone()).await {
            Err(CliError::Cluster(refusals))
                if refusals.iter().all(|status| status.code() == Code::AlreadyExists) => {}
            outcome => return outcome,
        }
    }
    request.spec.get_or_insert_default().name = random_name()?;
    create(client, request).await
}
