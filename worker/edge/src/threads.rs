//! The threads that serve connections. Each has its own runtime, and a connection stays on one of them.
//!
//! A shared runtime polls all sockets from one thread at a time. On a busy node that thread is often preempted, and the others then
//! sleep although their sockets are ready.

use crate::auth::PASSWORD_CHECKS_MAX;
use std::{io, num::NonZeroUsize, sync::Arc, thread};
use tokio::runtime::{Builder, Handle, Runtime};
use tokio_util::sync::{CancellationToken, DropGuard};

/// Returns a runtime for one thread.
pub(crate) fn runtime() -> io::Result<Runtime> {
    Builder::new_current_thread().max_blocking_threads(PASSWORD_CHECKS_MAX).enable_all().build()
}

/// The caller's runtime, and further ones that end when this is dropped.
pub(crate) struct Threads {
    runtimes: Vec<Arc<Handle>>,
    _stop: DropGuard,
}

impl Threads {
    pub fn start(count: NonZeroUsize) -> io::Result<Self> {
        let stop = CancellationToken::new();
        let mut threads = Self { runtimes: vec![Handle::current().into()], _stop: stop.clone().drop_guard() };
        for _ in 1..count.get() {
            let (runtime, stop) = (runtime()?, stop.clone());
            threads.runtimes.push(runtime.handle().clone().into());
            thread::Builder::new()
                .name("shoal-edge".to_owned())
                .spawn(move || runtime.block_on(stop.cancelled()))?;
        }
        Ok(threads)
    }

    /// Returns the runtime with the fewest connections, and counts one more until the result is dropped.
    pub fn least_loaded(&self) -> Arc<Handle> {
        self.runtimes
            .iter()
            .min_by_key(|runtime| Arc::strong_count(runtime))
            .expect("there is a runtime")
            .clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_connection_goes_to_the_thread_with_the_fewest() {
        let threads = Threads::start(2.try_into().unwrap()).unwrap();
        let thread_of =
            async |runtime: &Handle| runtime.spawn(async { thread::current().id() }).await.unwrap();
        let (first, second) = (threads.least_loaded(), threads.least_loaded());
        let other = thread_of(&second).await;
        assert_ne!(thread_of(&first).await, other);
        drop(second);
        assert_eq!(thread_of(&threads.least_loaded()).await, other);
    }
}
