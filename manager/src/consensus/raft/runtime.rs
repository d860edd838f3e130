//! openraft's runtime: tokio, with the daemon's shared ticks ([`next_pulse`]) and with room for slow links in its timeouts.

use super::settings::HEARTBEATS_APART;
use manager_core::cluster::latency::ROUND_TRIP_MAX;
use openraft::{AsyncRuntime, OptionalSend, TokioRuntime as Tokio};
use proto::aligned_timer::next_pulse;
use std::time::Duration;

/// openraft counts from when it has sent a heartbeat, which on a busy machine is well after the tick that led to it. What this leaves of
/// half a second a tick comes nearer to the moments: they are reached within 15 s.
const AFTER_TICK: Duration = Duration::from_millis(150);

/// openraft's runtime.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Runtime;

impl AsyncRuntime for Runtime {
    type JoinError = <Tokio as AsyncRuntime>::JoinError;
    type JoinHandle<T: OptionalSend + 'static> = <Tokio as AsyncRuntime>::JoinHandle<T>;
    type Sleep = <Tokio as AsyncRuntime>::Sleep;
    type Instant = <Tokio as AsyncRuntime>::Instant;
    type TimeoutError = <Tokio as AsyncRuntime>::TimeoutError;
    type Timeout<R, T: Future<Output = R> + OptionalSend> = <Tokio as AsyncRuntime>::Timeout<R, T>;
    type ThreadLocalRng = <Tokio as AsyncRuntime>::ThreadLocalRng;
    type OneshotSender<T: OptionalSend> = <Tokio as AsyncRuntime>::OneshotSender<T>;
    type OneshotReceiverError = <Tokio as AsyncRuntime>::OneshotReceiverError;
    type OneshotReceiver<T: OptionalSend> = <Tokio as AsyncRuntime>::OneshotReceiver<T>;

    /// Only the ticks of openraft 0.9 sleep so, and each has a leader send a heartbeat, unless it comes too soon after the last.
    fn sleep_until(_: Self::Instant) -> Self::Sleep {
        Tokio::sleep_until(next_pulse(HEARTBEATS_APART + AFTER_TICK))
    }

    fn spawn<T>(future: T) -> Self::JoinHandle<T::Output>
    where
        T: Future + OptionalSend + 'static,
        T::Output: OptionalSend + 'static,
    {
        Tokio::spawn(future)
    }

    fn sleep(duration: Duration) -> Self::Sleep {
        Tokio::sleep(duration)
    }

    /// openraft's RPC timeouts are fixed. They become upper bounds here, and `network` enforces them for each peer's latency.
    fn timeout<R, F: Future<Output = R> + OptionalSend>(
        duration: Duration,
        future: F,
    ) -> Self::Timeout<R, F> {
        Tokio::timeout(duration.saturating_add(2 * ROUND_TRIP_MAX), future)
    }

    fn timeout_at<R, F: Future<Output = R> + OptionalSend>(
        at: Self::Instant,
        future: F,
    ) -> Self::Timeout<R, F> {
        Tokio::timeout_at(at, future)
    }

    fn is_panic(join_error: &Self::JoinError) -> bool {
        Tokio::is_panic(join_error)
    }

    fn thread_rng() -> Self::ThreadLocalRng {
        Tokio::thread_rng()
    }

    fn oneshot<T: OptionalSend>() -> (Self::OneshotSender<T>, Self::OneshotReceiver<T>) {
        Tokio::oneshot()
    }
}
