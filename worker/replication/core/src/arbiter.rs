//! The leader's transitions of a pair. No intent and no timer affects their safety.

use crate::pair::{Claim, Fenced, Member, Pair, Phase, Status, Uuids};

/// What the leader wants of a pair.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Intent {
    /// Keep the standby in sync.
    Mirror,
    /// Make the standby the primary, once it is in sync.
    Switch,
    /// Run without the standby.
    Separate,
}

/// Returns the next epoch of a pair, if the members' latest statuses call for one.
pub fn arbitrate(pair: &Pair, intent: Intent, primary: Status, standby: Status) -> Option<Pair> {
    let member = pair.standby?;
    let claim_of = |status: Status| if status.epoch == pair.epoch { status.claim } else { Claim::None };
    let claim = claim_of(primary);
    let fenced = match claim_of(standby) {
        Claim::Fenced(fenced) => Some(fenced),
        _ => None,
    };
    let needs_full_sync =
        pair.needs_full_sync || [primary.suspect, standby.suspect].contains(&Some(member.copy));
    if pair.phase == Phase::Alone {
        let fenced = fenced.filter(|_| claim == Claim::Serving && intent != Intent::Separate)?;
        if needs_full_sync || pair.joined_as.is_some_and(|before| !can_resume_sync(before, fenced)) {
            return pair.with_standby(Some(member.node));
        }
        return Some(Pair { joined_as: Some(fenced), ..pair.enter(Phase::Joining(fenced.attach)) });
    }
    let is_handover = matches!(pair.phase, Phase::Handover(_));
    let successor = fenced.filter(|fenced| is_promotable(pair, fenced));
    match (claim, successor, fenced) {
        (Claim::Isolated, Some(_), _) if is_handover => Some(promote(pair, member)),
        (Claim::Isolated, _, None) if is_handover && intent == Intent::Switch => None,
        // A demoted primary keeps no record of a failure of the standby's disk.
        (Claim::Isolated, ..) => {
            Some(Pair { needs_full_sync: needs_full_sync || is_handover, ..pair.enter(Phase::Alone) })
        }
        (Claim::Stopped | Claim::Restarted(_), Some(_), _) => Some(promote(pair, member)),
        (_, Some(successor), _) => successor.has_waited.then(|| promote(pair, member)),
        (Claim::Restarted(own), None, Some(fenced)) => {
            let is_behind = fenced.uuids.is_some_and(|other| is_ahead(other, own));
            let next = if is_behind { promote(pair, member) } else { pair.enter(Phase::Alone) };
            Some(Pair { needs_full_sync: true, ..next })
        }
        (Claim::Mirrored, ..) if pair.joined_as.is_some() && claim_of(standby) == Claim::Mirrored => {
            let phase = next_phase(pair.phase, intent, claim, false).unwrap_or(pair.phase);
            Some(Pair { joined_as: None, ..pair.enter(phase) })
        }
        _ => next_phase(pair.phase, intent, claim, fenced.is_some()).map(|phase| pair.enter(phase)),
    }
}

/// Returns whether DRBD's metadata can be trusted after a sync whose end was not confirmed.
fn can_resume_sync(before: Fenced, now: Fenced) -> bool {
    match now.uuids {
        // DRBD clears its bitmap before the synced blocks are durable.
        None => now.attach == before.attach,
        // A primary that missed the end of the sync keeps writing under the UUID that the standby now has.
        Some(_) => now.uuids == before.uuids,
    }
}

/// Returns whether a standby provably has every acknowledged write.
fn is_promotable(pair: &Pair, standby: &Fenced) -> bool {
    matches!(pair.phase, Phase::InSync(attach) | Phase::Handover(attach) if attach == standby.attach)
        && standby.is_up_to_date
}

/// Returns whether a standby took writes after the primary's disk had failed.
fn is_ahead(standby: Uuids, primary: Uuids) -> bool {
    standby.current != primary.current && standby.bitmap == primary.current
}

fn promote(pair: &Pair, standby: Member) -> Pair {
    Pair { primary: standby, standby: Some(pair.primary), joined_as: None, ..pair.enter(Phase::Alone) }
}

/// Returns a transition that changes no role and permits no resume.
fn next_phase(phase: Phase, intent: Intent, primary: Claim, is_fenced: bool) -> Option<Phase> {
    match (phase, intent) {
        (Phase::Joining(attach), _) if primary == Claim::Mirrored => Some(Phase::InSync(attach)),
        (Phase::Joining(_), _) if is_fenced || intent == Intent::Separate => Some(Phase::Separating),
        // A primary that is not known to work may need the standby.
        (Phase::InSync(_), Intent::Separate) if primary == Claim::Mirrored => Some(Phase::Separating),
        (Phase::InSync(attach), Intent::Switch) if !is_fenced => Some(Phase::Handover(attach)),
        _ => None,
    }
}
