//! Plans the project files of a deployment, and sends them.

use super::Options;
use crate::{
    convert::{
        NAMESPACE, backups,
        project_files::{
            Archive, Deployer, Plan, Survey, check_left_in_checkout, find, find_with_deployed, has_binds,
        },
    },
    error::{ComposeErrors, DeployError},
    frontend::{Notice, Output},
    project::{LoadedProject, Origin, git},
};
use health::quote;
use proto::{
    byte_size,
    client::Client,
    wire::{
        ApplyStackRequest, ListServicesRequest, SendProjectFilesRequest,
        manager_images_client::ManagerImagesClient,
    },
};
use std::{mem, path::Path, time::UNIX_EPOCH};

/// The size of one message.
const CHUNK_BYTES: usize = 256 << 10;

/// Rewrites the mounts of project paths, and prints the new decisions. Returns the archives to [`send`].
pub async fn plan(
    output: &dyn Output,
    client: &Client,
    read: &LoadedProject,
    request: &mut ApplyStackRequest,
    args: &Options,
) -> Result<Vec<(String, Archive)>, DeployError> {
    if matches!(read.origin, Origin::Pasted(_)) {
        return Ok(Vec::new());
    }
    let archives = rewrite(output, client, read, request, args).await?;
    if read.run().is_some() {
        check_left_in_checkout(request.spec.get_or_insert_default(), &read.checkout.root)?;
    }
    Ok(archives)
}

async fn rewrite(
    output: &dyn Output,
    client: &Client,
    read: &LoadedProject,
    request: &mut ApplyStackRequest,
    args: &Options,
) -> Result<Vec<(String, Archive)>, DeployError> {
    let spec = request.spec.get_or_insert_default();
    if !has_binds(spec) {
        return Ok(Vec::new());
    }
    let listed = client.control().list_services(ListServicesRequest {}).await?;
    let services = listed.into_inner().services.into_iter().filter_map(|service| service.spec);
    let deployed = Vec::from_iter(services.filter(|it| it.labels.get(NAMESPACE) == Some(&read.stack)));
    let (stack, mut checkout) = (read.stack.clone(), read.checkout.clone());
    let mounts = match read.run() {
        Some(_) => find(spec, &read.loaded.project, &checkout),
        None => find_with_deployed(spec, &read.loaded.project, &mut checkout, &deployed),
    };
    if mounts.is_empty() {
        return Ok(Vec::new());
    }
    let now_ms = UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64;
    let deployer = match read.run() {
        None => Deployer::Client,
        Some(_) if args.overwrite_project_files => Deployer::OverwritingRun,
        Some(_) => Deployer::Run,
    };
    let mut survey = Survey {
        stack,
        checkout,
        tracked: None,
        now_ms,
        mounts,
        deployed,
        cluster: Default::default(),
        deployer,
        unsendable: Default::default(),
    };
    survey.cluster = client.inventory().inspect_project(survey.request()).await?.into_inner();
    if let Some(run) = read.run() {
        survey.tracked = Some(git::tracked_in_run(run));
    } else {
        let tracked = git::tracked_files(Path::new(&survey.checkout.root)).await;
        survey.tracked =
            tracked.map_err(|error| DeployError::TrackedFiles(quote::one_line(&error.to_string())))?;
    }
    survey.find_unsendable(args.project_files_limit);
    request.replaced_services = survey.stale_services();
    let mut plan = Plan::new(&survey, spec, args.project_files_limit);
    for check in mem::take(&mut plan.checks) {
        let response = client.inventory().inspect_project(check.request(&read.stack)).await?;
        plan.resolve(&survey, &check, response.get_ref(), args.overwrite_project_files);
    }
    plan.add_labels(spec);
    backups::follow_project_paths(&mut request.volume_backups, &survey.mounts, spec);
    backups::follow_project_paths(&mut request.replication, &survey.mounts, spec);
    output.report(&plan.report);
    if plan.report.has_errors() {
        return Err(ComposeErrors(plan.report.errors()).into());
    }
    for decision in &plan.decisions {
        output.notify(Notice::Note(quote::one_line(decision)));
    }
    request.project_paths = plan.records.into_iter().collect();
    Ok(plan.archives)
}

/// Stores archives in the cluster.
pub async fn send(
    output: &dyn Output,
    client: &Client,
    stack: &str,
    archives: Vec<(String, Archive)>,
) -> Result<(), DeployError> {
    for (path, Archive { digest, bytes, .. }) in archives {
        let size = byte_size::docker_binary(bytes.len() as u64);
        output.notify(Notice::Progress(format!("Sending {} ({size})", quote::one_line(&path))));
        let first =
            SendProjectFilesRequest { stack: stack.to_owned(), digest: digest.into(), data: Vec::new() };
        let chunks = bytes
            .chunks(CHUNK_BYTES)
            .map(|data| SendProjectFilesRequest { data: data.to_vec(), ..Default::default() });
        let messages: Vec<_> = [first].into_iter().chain(chunks).collect();
        let mut images = ManagerImagesClient::new(client.channel());
        images.send_project_files(tokio_stream::iter(messages)).await?;
    }
    Ok(())
}
