//! `run`.

use super::{
    Session, attach,
    container_stream::{ContainerStream, open_here},
    exec::ExecFailed,
    image::pull,
    streams::{Joining, Parting, size},
};
use crate::{args::run::RunArgs, client::Client, error::CliError, spec, spec::Surroundings};
use docker_core::{container::ports, names};
use proto::{
    model::Problems,
    wire::{
        AttachRequest, ContainerStdin, CreateContainerRequest, InspectImageRequest, PullImageRequest,
        ServiceSpec, StartContainerRequest, WaitContainerRequest, container_output::Kind,
        container_request::Action,
    },
};
use std::{
    io::{self, IsTerminal},
    path::PathBuf,
    time::Duration,
};
use tokio::time::timeout;
use tonic::Code;

/// How many names are made up before giving up.
const NAME_TRIES: usize = 5;
/// How long a container that has ended may take to be gone. How it ended is known, and is told then.
const REMOVAL_TIME_MAX: Duration = Duration::from_secs(10);

/// Runs a command in a new container of this node. In the foreground its streams and its end are this command's own.
pub async fn run(session: &Session, args: RunArgs) -> Result<(), CliError> {
    if args.tty && args.interactive && !args.detach && !io::stdin().is_terminal() {
        return Err(ExecFailed::NoTerminal.into());
    }
    let not_run = |error| CliError::NotRun(Box::new(error));
    let keys = attach::keys(args.detach_keys.as_deref()).map_err(|problems| not_run(problems.into()))?;
    let Made { client, id, joined } = make(session, &args).await.map_err(not_run)?;
    let request = StartContainerRequest { container: id.clone() };
    let told = client.node().start_container(request).await.map_err(CliError::node).map_err(not_run)?;
    match told.into_inner().message().await.map_err(CliError::node)?.and_then(|output| output.kind) {
        Some(Kind::Started(_)) => {}
        Some(Kind::Refused(refused)) => {
            if args.rm {
                drop(joined);
                until_gone(&client, id).await;
            }
            return Err(ExecFailed::refused(refused).into());
        }
        _ => return Err(ExecFailed::Lost.into()),
    }
    let Some(conversation) = joined else { return Ok(session.printer.line(&id)?) };
    let (stdin, tty, signals) = (args.interactive, args.tty, args.sig_proxy);
    let joining = Joining { stdin, tty, keys: Some(keys), is_main: true, signals, detach: false };
    let parted = joining.join(session, conversation).await;
    let has_ended = matches!(parted, Ok(Parting::Ended)) || parted.as_ref().is_err_and(CliError::is_told);
    if args.rm && has_ended {
        until_gone(&client, id).await;
    }
    parted.map(drop)
}

/// Waits until a container that goes by itself is gone: the next command may want its name, its ports or its volumes.
async fn until_gone(client: &Client, id: String) {
    let request = WaitContainerRequest { container: id, next_end: true, removed: true };
    // One that can't be asked for any more is gone.
    let _ = timeout(REMOVAL_TIME_MAX, client.node().wait_container(request)).await;
}

/// A container that is to be started.
struct Made {
    client: Client,
    id: String,
    /// With its main process, if it runs in the foreground.
    joined: Option<ContainerStream>,
}

async fn make(session: &Session, args: &RunArgs) -> Result<Made, CliError> {
    let (when, mut spec) = spec_of(args)?;
    let client = session.client().await?;
    fetch(session, &client, when, args).await?;
    if args.publish_all {
        let image = args.image_and_command.first().cloned().unwrap_or_default();
        let found =
            client.node().inspect_image(InspectImageRequest { image }).await.map_err(CliError::node)?;
        ports::publish_all(&found.into_inner(), &mut spec.ports);
    }
    let stdin = match (args.interactive, args.detach) {
        (false, _) => ContainerStdin::None,
        (true, false) => ContainerStdin::Once,
        (true, true) => ContainerStdin::Kept,
    };
    let request =
        CreateContainerRequest { spec: Some(spec), remove_when_ended: args.rm, stdin: stdin.into() };
    let id = create(&client, request).await?;
    if args.detach {
        return Ok(Made { client, id, joined: None });
    }
    let wanted = AttachRequest { stdin: args.interactive, terminal: size() };
    let mut conversation = open_here(&client, &id, Action::Attach(wanted)).await?;
    // From its answer on nothing is missed.
    match conversation.next().await? {
        Some(Kind::Attached(_)) => Ok(Made { client, id, joined: Some(conversation) }),
        _ => Err(ExecFailed::Lost.into()),
    }
}

/// When an image is downloaded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fetch {
    Always,
    Missing,
    Never,
}

fn spec_of(args: &RunArgs) -> Result<(Fetch, ServiceSpec), Problems> {
    let mut problems = Problems::default();
    let when = match args.pull.as_str() {
        "always" => Ok(Fetch::Always),
        "missing" => Ok(Fetch::Missing),
        "never" => Ok(Fetch::Never),
        other => Err(format!("invalid value `{other}`: expected always, missing or never")),
    };
    let when = problems.take("--pull", when);
    // A relative path without a folder to begin in is refused by the node.
    let folder = std::env::current_dir().unwrap_or_else(|_| PathBuf::new());
    let read_file = |path: &str| compose::text::read(path);
    let variable = |name: &str| std::env::var(name).ok();
    match spec::run(args, &folder, &Surroundings { read_file: &read_file, variable: &variable }) {
        Ok(spec) => problems.finish((when.unwrap_or(Fetch::Missing), spec)),
        Err(more) => {
            problems.0.extend(more.0);
            Err(problems)
        }
    }
}

/// Downloads the image if that is wanted.
async fn fetch(session: &Session, client: &Client, when: Fetch, args: &RunArgs) -> Result<(), CliError> {
    let image = args.image_and_command.first().cloned().unwrap_or_default();
    if when != Fetch::Always {
        match client.node().inspect_image(InspectImageRequest { image: image.clone() }).await {
            Err(status) if status.code() == Code::NotFound && when == Fetch::Missing => {
                session.printer.note(&format!("image {image} not found on this node; pulling it"));
            }
            Err(status) => return Err(CliError::node(status)),
            Ok(_) => return Ok(()),
        }
    }
    let registry_login = pull::login(session, &image);
    let request = PullImageRequest { reference: image, registry_login };
    let steps = client.node().pull_image(request).await.map_err(CliError::node)?.into_inner();
    pull::follow(session, steps, args.quiet).await
}

/// Makes the container, under a name that is made up if it has none; its id.
async fn create(client: &Client, mut request: CreateContainerRequest) -> Result<String, CliError> {
    let is_named = request.spec.as_ref().is_some_and(|spec| !spec.name.is_empty());
    let mut tries = if is_named { 1 } else { NAME_TRIES };
    loop {
        tries -= 1;
        if !is_named {
            request.spec.get_or_insert_default().name = names::random()?;
        }
        match client.node().create_container(request.clone()).await {
            Err(status) if status.code() == Code::AlreadyExists && tries > 0 => {}
            made => return Ok(made.map_err(CliError::node)?.into_inner().id),
        }
    }
}
