//! Fetches the load history, the releases and the node usage of an open page.

use super::POLL;
use crate::{
    api::{self, Api},
    load::{self, Load, Mark, Range},
    now_ms,
    objects::{service_name, service_stack},
    page::Page,
    pages::{Visit, releases},
};
use futures::FutureExt;
use proto::wire::{
    GetHealthSignalsRequest, ListServicesRequest, ListTasksRequest, LoadHistory, LoadHistoryRequest, Release,
    Service, ServiceHistoryRequest,
};
use std::{collections::HashMap, time::Duration};
use tokio::{
    sync::{Notify, watch},
    time::{sleep, timeout},
};
use tonic::Status;

/// Longer than the leader waits for nodes, so that a partial result arrives.
const TIMEOUT: Duration = Duration::from_secs(30);
const PERIOD: Duration = Duration::from_secs(10);
/// Each fetch queries every node that the page shows, so large clusters are polled less often.
const PERIOD_PER_NODE: Duration = Duration::from_millis(100);
/// The period for ranges above an hour, for which nodes read days of samples.
const LONG_PERIOD: Duration = Duration::from_secs(60);
/// The greatest age of a sample that counts as current usage.
const RECENT_MS: i64 = 2 * 60_000;

pub async fn poll(visit: &Visit, range: Range, load: &watch::Sender<Load>, changed: &Notify) {
    loop {
        let failed = |cause: &str| Load { error: Some(cause.to_owned()), ..Load::default() };
        let fetched = match timeout(TIMEOUT, fetch(visit, range).boxed()).await {
            Ok(Ok(fetched)) => fetched,
            Ok(Err(error)) => failed(api::describe(&error)),
            Err(_) => failed("the cluster does not respond"),
        };
        let period = match &fetched.error {
            Some(_) => POLL,
            None if range == Range::HOUR => PERIOD.max(PERIOD_PER_NODE * fetched.usage.len() as u32),
            None => LONG_PERIOD,
        };
        load.send_replace(fetched);
        changed.notify_one();
        sleep(period).await;
    }
}

async fn fetch(visit: &Visit, range: Range) -> Result<Load, Status> {
    let (api, _) = visit.session.connect().await?;
    let at_ms = now_ms();
    let all = LoadHistoryRequest { since: at_ms - range.span_ms, points: range.points, ..Default::default() };
    let (request, mut fetched) = match &visit.page {
        Page::Service(name, _) => {
            (LoadHistoryRequest { services: vec![name.clone()], ..all }, Load::default())
        }
        Page::Route(host, _) => (LoadHistoryRequest { host: host.clone(), ..all }, Load::default()),
        Page::Node(id) => (LoadHistoryRequest { node: id.clone(), ..all }, usage(&api, id).await?),
        _ => return usage(&api, "").await,
    };
    fetched.history = api.get_load_history(request).await?;
    fetched.marks = marks(&api, &visit.page, &fetched.history).await?;
    fetched.marks.retain(|mark| mark.at_ms >= at_ms - range.span_ms);
    fetched.at_ms = at_ms;
    Ok(fetched)
}

/// Fetches the usage of one node, or of all if `node` is empty.
async fn usage(api: &Api, node: &str) -> Result<Load, Status> {
    let request =
        LoadHistoryRequest { since: now_ms() - RECENT_MS, node: node.to_owned(), ..Default::default() };
    let (recent, signals) =
        tokio::try_join!(api.get_load_history(request), api.get_health_signals(GetHealthSignalsRequest {}))?;
    Ok(Load { usage: load::usage(&recent, &signals), ..Load::default() })
}

/// Returns the changes of the services that cause a page's load, the oldest first. A node gets only releases.
async fn marks(api: &Api, page: &Page, history: &LoadHistory) -> Result<Vec<Mark>, Status> {
    let mut releases = HashMap::<String, Vec<Release>>::new();
    let mut marks = Vec::new();
    for service in services(api, page, history).await? {
        let (name, stack) = (service_name(&service), service_stack(&service));
        if !stack.is_empty() && !releases.contains_key(stack) {
            // A stack that another client deployed may exist only as a label.
            let listed = match releases::list(api, stack).await {
                Err(error) if api::is_rejection(&error) => Vec::new(),
                listed => listed?,
            };
            marks.extend(listed.iter().map(|release| Mark::of_release(stack, release)));
            releases.insert(stack.to_owned(), listed);
        }
        if !matches!(page, Page::Node(_)) {
            let listed = api.service_history(ServiceHistoryRequest { service: service.id.clone() }).await?;
            let releases = releases.get(stack).map(Vec::as_slice).unwrap_or_default();
            marks.extend(listed.revisions.iter().filter_map(|it| Mark::of_revision(name, it, releases)));
        }
    }
    marks.sort();
    Ok(marks)
}

async fn services(api: &Api, page: &Page, history: &LoadHistory) -> Result<Vec<Service>, Status> {
    let ids: Vec<String> = match page {
        Page::Node(id) => {
            let request = ListTasksRequest { nodes: vec![id.clone()], brief: true, ..Default::default() };
            api.list_tasks(request).await?.tasks.into_iter().map(|task| task.service_id).collect()
        }
        _ => history.series.iter().map(|series| series.id.clone()).collect(),
    };
    let mut services = api.list_services(ListServicesRequest {}).await?.services;
    services.retain(|service| ids.contains(&service.id));
    Ok(services)
}
