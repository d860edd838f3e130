//! A leader that looks at what has changed overlooks nothing: what it decides applies to what it was decided from, a pass over
//! everything finds nothing left to do after that, nor would it be awake sooner.
//!
//! Seen red: without the services on nodes that changed in `reconcile::incremental`, and without `View::ask_to_be_woken`.

use super::{Broken, Kept};
use manager_core::{queries::contacts::Liveness, reconcile, state::State};
use proto::model::{IdSource, Timestamp};

/// Passes over everything that a leader's pass leads to.
pub(super) fn check(
    next: &State,
    now: Timestamp,
    liveness: &Liveness,
    wake_at: Option<Timestamp>,
    ids: &mut dyn IdSource,
) -> Kept {
    let again = reconcile::pass(next, now, ids, liveness);
    if !again.is_empty() && wake_at != Some(now) {
        return Err(broken(format!("a second pass decides {:?}", again.transactions)));
    }
    match again.wake_at.is_some_and(|at| wake_at.is_none_or(|own| own > at)) {
        true => {
            Err(broken(format!("the leader sleeps until {wake_at:?}, and is needed at {:?}", again.wake_at)))
        }
        false => Ok(()),
    }
}

pub(super) fn broken(what: String) -> Broken {
    Broken::new("plan_rests", what)
}
