//! Blocking work from async code.

use std::panic::resume_unwind;

/// Runs `work` on the blocking thread pool, and propagates its panic.
///
/// Only a runtime that shuts down cancels the work. The calling task then unwinds without a message.
pub async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    let result = tokio::task::spawn_blocking(work).await;
    result
        .unwrap_or_else(|error| resume_unwind(error.try_into_panic().unwrap_or_else(|error| Box::new(error))))
}
