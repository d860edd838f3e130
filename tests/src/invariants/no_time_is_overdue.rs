//! A leader that has made a pass has decided about every time of a schedule that has come by its machine's clock.
//!
//! Seen red: with a leader that does not ask to be woken for the next time.

use super::{Broken, Kept};
use crate::sim::schedules::times;
use manager_core::state::State;
use proto::model::Timestamp;

/// Looks at the state that a pass leads to, when the clock shows this.
pub(super) fn check(next: &State, wall: Timestamp) -> Kept {
    for service in next.services().filter(|service| !service.removing) {
        let Some(schedule) = service.spec.schedule.as_ref().filter(|schedule| !schedule.suspended) else {
            continue;
        };
        let settled = service.cron.as_ref().and_then(|cron| cron.settled);
        let overdue =
            settled.map_or(Some(wall), |settled| times(&schedule.expression, settled, wall).first().copied());
        if let Some(time) = overdue {
            let what = format!("nothing is decided about the time {} of job {}", time.0, service.spec.name);
            return Err(Broken::new("no_time_is_overdue", what));
        }
    }
    Ok(())
}
