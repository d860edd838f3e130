//! Samples the load of a service while its page is open.

use super::{POLL, REFRESH_TIMEOUT};
use crate::{api, auth::Session, load::Load, now_ms, rates};
use proto::wire::{GetServiceCountersRequest, GetServiceCountersResponse};
use tokio::{
    sync::{Notify, watch},
    time::{sleep, timeout},
};
use tonic::Status;

pub async fn sample(session: &Session, service: &str, load: &watch::Sender<Load>, changed: &Notify) {
    let mut previous = None;
    loop {
        let outcome = timeout(REFRESH_TIMEOUT, counters(session, service)).await;
        let outcome =
            outcome.unwrap_or_else(|_| Err(Status::deadline_exceeded("the cluster does not respond")));
        load.send_modify(|load| match &outcome {
            Ok(counters) => {
                if let Some(previous) = &previous {
                    load.push(now_ms(), rates::between(previous, counters));
                }
                let missing = counters.failures.iter().map(|it| format!("{} ({})", it.hostname, it.error));
                load.history.missing_nodes = missing.collect();
                load.error = None;
            }
            // A line across the gap would show load that was not measured.
            Err(error) => *load = Load { error: Some(api::describe(error).to_owned()), ..Load::default() },
        });
        previous = outcome.ok();
        changed.notify_one();
        sleep(POLL).await;
    }
}

async fn counters(session: &Session, service: &str) -> Result<GetServiceCountersResponse, Status> {
    let (api, _) = session.connect().await?;
    api.get_service_counters(GetServiceCountersRequest { service: service.to_owned() }).await
}
