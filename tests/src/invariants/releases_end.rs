//! Every release ends, unless it awaits a user.
//!
//! Seen red: when `drive` does not end a release whose services are done.

use super::{Broken, Kept};
use manager_core::{releases::awaits_promotion, state::State};

/// Checks the last release of every stack.
pub(super) fn check(state: &State) -> Kept {
    let mut latest = state.stacks().filter_map(|stack| state.latest_release(stack.id));
    match latest.find(|it| it.is_running() && !awaits_promotion(state, it)) {
        Some(it) => Err(Broken::new(
            "releases_end",
            format!("release {} of {} is running: {:?}", it.number, it.spec.name, it.progress),
        )),
        None => Ok(()),
    }
}
