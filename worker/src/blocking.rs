//! Blocking I/O from async code.

use std::panic;
use tokio::task::spawn_blocking;

/// Runs `work` on the blocking thread pool, and propagates its panic.
pub(crate) async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    match spawn_blocking(work).await {
        Ok(done) => done,
        // Never aborted: it can only have panicked.
        Err(failed) => panic::resume_unwind(failed.into_panic()),
    }
}
