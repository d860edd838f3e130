//! `create`, and the first half of `run`.

use crate::{
    args::run::CreateArgs,
    client::Client,
    commands::{Session, image::pull},
    error::CliError,
    spec::{self, Surroundings},
};
use docker_core::names;
use proto::{
    container_id,
    model::Problems,
    wire::{
        ContainerStdin, CreateContainerRequest, CreateContainerResponse, InspectImageRequest,
        PullImageRequest,
    },
};
use std::{
    env,
    fs::{self, File},
    io::{self, Write},
    path::Path,
};
use tonic::Code;

/// How many random names are tried.
const NAME_TRIES: usize = 5;

/// When an image is pulled.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum PullPolicy {
    Always,
    Missing,
    Never,
}

/// Creates a container and prints its ID.
pub async fn run(session: &Session, args: CreateArgs) -> Result<(), CliError> {
    let (_, id) = create(session, &args, false).await?;
    Ok(session.printer.line(&container_id::long(&id))?)
}

/// Pulls the image if needed and creates the container. Returns the connection and the container's ID.
///
/// The stdin of a `detached` container stays open when an attached client leaves.
pub async fn create(
    session: &Session,
    args: &CreateArgs,
    detached: bool,
) -> Result<(Client, String), CliError> {
    let (policy, mut request) = parse(args)?;
    if detached && args.interactive {
        request.set_stdin(ContainerStdin::Kept);
    }
    let client = session.client().await?;
    let image = args.image_and_command.first().map_or("", String::as_str);
    fetch(session, &client, image, policy, args.quiet).await?;
    if let Some(platform) = &args.platform {
        check_platform(&client, image, platform).await?;
    }
    let created = match &args.cidfile {
        Some(path) => send_with_id_file(&client, request, path).await?,
        None => send(&client, request).await?,
    };
    created.warnings.iter().for_each(|warning| session.printer.warning(warning));
    Ok((client, created.id))
}

fn parse(args: &CreateArgs) -> Result<(PullPolicy, CreateContainerRequest), Problems> {
    let mut problems = Problems::default();
    let policy = match args.pull.as_str() {
        "always" => Ok(PullPolicy::Always),
        "missing" => Ok(PullPolicy::Missing),
        "never" => Ok(PullPolicy::Never),
        other => Err(format!("invalid value `{other}`: expected always, missing or never")),
    };
    let policy = problems.take("--pull", policy);
    // Without a working directory a bind source stays relative, which the node rejects.
    let directory = env::current_dir().unwrap_or_default();
    let read_file = |path: &str| compose::text::read(path);
    let variable = |name: &str| env::var(name).ok();
    match spec::create_container(
        args,
        &directory,
        &Surroundings { read_file: &read_file, variable: &variable },
    ) {
        Ok(request) => problems.finish((policy.unwrap_or(PullPolicy::Missing), request)),
        Err(more) => {
            problems.0.extend(more.0);
            Err(problems)
        }
    }
}

async fn fetch(
    session: &Session,
    client: &Client,
    image: &str,
    policy: PullPolicy,
    quiet: bool,
) -> Result<(), CliError> {
    if policy != PullPolicy::Always {
        match client.node().inspect_image(InspectImageRequest { image: image.to_owned() }).await {
            Err(status) if status.code() == Code::NotFound && policy == PullPolicy::Missing => {
                session.printer.note(&format!("image {image} not found on this node; pulling it"));
            }
            Err(status) => return Err(CliError::node(status)),
            Ok(_) => return Ok(()),
        }
    }
    let request =
        PullImageRequest { reference: image.to_owned(), registry_login: pull::login(session, image) };
    let steps = client.node().pull_image(request).await.map_err(CliError::node)?.into_inner();
    pull::follow(session, steps, quiet).await
}

async fn check_platform(client: &Client, image: &str, platform: &str) -> Result<(), CliError> {
    let request = InspectImageRequest { image: image.to_owned() };
    let found = client.node().inspect_image(request).await.map_err(CliError::node)?.into_inner();
    if is_platform(platform, &found.os, &found.arch) {
        return Ok(());
    }
    let message = format!(
        "image {image} is for {}/{}, and a node pulls only its own platform: omit the option",
        found.os, found.arch
    );
    Err(Problems::one("--platform", message).into())
}

/// Whether `OS[/ARCH[/VARIANT]]` or `ARCH` names this platform.
fn is_platform(platform: &str, os: &str, arch: &str) -> bool {
    let is_arch =
        |name: &str| name == arch || [("x86_64", "amd64"), ("aarch64", "arm64")].contains(&(name, arch));
    match platform.split('/').collect::<Vec<_>>()[..] {
        [name] => name == os || is_arch(name),
        [wanted_os, name] | [wanted_os, name, _] => wanted_os == os && is_arch(name),
        _ => false,
    }
}

/// Creates the ID file first, so that a file that exists prevents the container.
async fn send_with_id_file(
    client: &Client,
    request: CreateContainerRequest,
    path: &Path,
) -> Result<CreateContainerResponse, CliError> {
    let failed = |source: io::Error| CliError::IdFile { path: path.to_owned(), source };
    let mut file = File::create_new(path).map_err(failed)?;
    match send(client, request).await {
        Ok(created) => {
            file.write_all(container_id::long(&created.id).as_bytes()).map(|()| created).map_err(failed)
        }
        Err(error) => {
            // The daemon's error is the one to report.
            let _ = fs::remove_file(path);
            Err(error)
        }
    }
}

/// Sends the request, with a random name if it has none.
async fn send(
    client: &Client,
    mut request: CreateContainerRequest,
) -> Result<CreateContainerResponse, CliError> {
    let is_named = request.spec.as_ref().is_some_and(|spec| !spec.name.is_empty());
    let mut tries = if is_named { 1 } else { NAME_TRIES };
    loop {
        tries -= 1;
        if !is_named {
            request.spec.get_or_insert_default().name = names::random()?;
        }
        match client.node().create_container(request.clone()).await {
            Err(status) if status.code() == Code::AlreadyExists && tries > 0 => {}
            Err(status) => return Err(CliError::node(spec::with_container_flags(status))),
            Ok(response) => return Ok(response.into_inner()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_platform_is_an_os_an_architecture_or_both() {
        for platform in ["linux", "amd64", "linux/amd64", "linux/x86_64", "linux/amd64/v2"] {
            assert!(is_platform(platform, "linux", "amd64"), "{platform}");
        }
        for platform in ["windows", "linux/arm64", "linux/", ""] {
            assert!(!is_platform(platform, "linux", "amd64"), "{platform}");
        }
    }
}
