//! The request that starts a run of a job.

use crate::{
    cron::{begin, set},
    orchestrator::job,
    requests::service::ServiceError,
    state::{Expect, ObjectId, Transaction, derived::services::is_under_way},
};
use proto::model::{Overlap, Service, Timestamp};

/// Begins a run of a job now, whether it has a schedule or not. While another one is under way, its schedule says what becomes of
/// the two; without one that is refused, and so it is with one that is suspended, as nothing would begin the run that waits.
pub fn start(service: &Service, now: Timestamp) -> Result<Transaction, ServiceError> {
    let name = || service.spec.name.to_string();
    if service.removing {
        return Err(ServiceError::BeingRemoved(name()));
    }
    if !service.spec.mode.is_job() {
        return Err(ServiceError::NoJob(name()));
    }
    let schedule = service.spec.schedule.as_ref();
    let mut cron = service.cron.clone();
    let overlap = schedule.map_or(Overlap::Skip, |schedule| schedule.overlap);
    let is_suspended = schedule.is_some_and(|schedule| schedule.suspended);
    let run = match (overlap, &mut cron) {
        (Overlap::Queue, Some(cron)) if is_under_way(service) && cron.waiting.is_empty() && !is_suspended => {
            cron.waiting.push(now);
            cron.wished = Some(now);
            None
        }
        (Overlap::Queue | Overlap::Skip, _) if is_under_way(service) => {
            return Err(ServiceError::UnderWay(name()));
        }
        _ => Some(match (schedule, &mut cron) {
            (Some(schedule), Some(cron)) => begin(service, schedule, cron, None, (now, now)),
            _ => job::next_run(service, now),
        }),
    };
    let expect = vec![Expect { object: ObjectId::Service(service.id), version: service.version }];
    Ok(Transaction { expect, changes: vec![set(service, cron, run)] })
}
