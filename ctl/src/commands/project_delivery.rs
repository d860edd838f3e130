//! Verifies that tracked project files have reached their volumes. A node starts a task despite a conflict, so convergence does
//! not show it.

use super::{Session, retry::until_over};
use crate::{client::Client, error::CliError, output::quote};
use deployment::convert::{NAMESPACE, project_files::undelivered};
use proto::{
    model::sent_paths::{SENT_LABEL, SentPaths, parse},
    wire::{InspectProjectRequest, ListServicesRequest, Service, ServiceSpec},
};
use std::collections::{BTreeMap, BTreeSet};

/// Runs [`verify`] on the cluster's services that match a filter.
pub async fn verify_matching(
    session: &Session,
    filter: impl Fn(&ServiceSpec) -> bool,
) -> Result<(), CliError> {
    let mut client = session.client().await?;
    let listed = until_over(session, &mut client, async |client: &Client| {
        client.control().list_services(ListServicesRequest {}).await.map(Some)
    });
    let mut services = Box::pin(listed).await?.into_inner().services;
    services.retain(|service| service.spec.as_ref().is_some_and(&filter));
    verify(session, &services).await
}

/// Fails if a running service lacks tracked files of its spec. Sends no request for services without such files.
pub async fn verify(session: &Session, services: &[Service]) -> Result<(), CliError> {
    let mut stacks: BTreeMap<String, Vec<(String, SentPaths)>> = BTreeMap::new();
    for spec in services.iter().filter_map(|service| service.spec.as_ref()) {
        let mut paths = parse(spec.labels.get(SENT_LABEL));
        paths.retain(|_, sent| sent.tracked.is_some());
        if let Some(stack) = spec.labels.get(NAMESPACE).filter(|_| !paths.is_empty()) {
            stacks.entry(stack.clone()).or_default().push((spec.name.clone(), paths));
        }
    }
    let mut lines = Vec::new();
    for (stack, members) in &stacks {
        lines.extend(Box::pin(inspect(session, stack, members)).await?);
    }
    if lines.is_empty() { Ok(()) } else { Err(CliError::Undelivered(lines)) }
}

/// Returns the undelivered files of a stack's services, and warns of those whose node did not respond.
async fn inspect(
    session: &Session,
    stack: &str,
    services: &[(String, SentPaths)],
) -> Result<BTreeSet<String>, CliError> {
    let mut client = session.client().await?;
    let inspected = until_over(session, &mut client, async |client: &Client| {
        let request = InspectProjectRequest { stack: stack.to_owned(), ..Default::default() };
        client.inventory().inspect_project(request).await.map(Some)
    });
    let response = inspected.await?.into_inner();
    let unchecked = response.unchecked.iter().filter_map(|(source, node)| {
        let sent = services.iter().find_map(|(_, paths)| paths.get(source))?;
        Some(format!(
            "cannot verify that {} has arrived, because node {node} did not respond: see 'shoal status'",
            sent.path
        ))
    });
    let lines =
        services.iter().flat_map(|(name, paths)| undelivered(name, paths, &response)).chain(unchecked);
    Ok(lines.map(|line| format!("stack {stack}: {}", quote::one_line(&line))).collect())
}
