//! Notices processes that the kernel has killed because memory was used up, while their container runs on.

use proto::aligned_timer::nap;
use std::time::Duration;
use worker_runtime::Running;

/// How often the kernel's count is looked at. Each time that it has grown all managers write it down.
const PERIOD: Duration = Duration::from_secs(5);

/// Waits until there are more than are known, and says how many.
pub(super) async fn more_kills(running: &Running, known: u32) -> u32 {
    loop {
        nap(PERIOD).await;
        // The kernel answers at once.
        let kills = u32::try_from(running.oom_kills()).unwrap_or(u32::MAX);
        if kills > known {
            return kills;
        }
    }
}
