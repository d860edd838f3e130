//! Adds to the kernel's status of a device what only its history shows: timeouts, a lost link, and a stalled disk.

use crate::drbd::status::{Connection, Status};
use replication_core::replica::{Device, Disk, HANDOVER_TIMEOUT, Link};
use std::time::{Duration, Instant};

/// How long a link may be neither syncing nor in sync.
const LINK_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a disk may complete no request.
const STALL_TIMEOUT: Duration = Duration::from_secs(30);

/// Measures how long a condition has held.
#[derive(Default)]
struct Timer(Option<Instant>);

impl Timer {
    fn update(&mut self, holds: bool, now: Instant) -> Duration {
        self.0 = holds.then(|| self.0.unwrap_or(now));
        self.0.map_or(Duration::ZERO, |since| now - since)
    }
}

/// The history of one device in this process.
#[derive(Default)]
pub(crate) struct Observer {
    was_established: bool,
    is_stalled: bool,
    completed: u64,
    frozen: Timer,
    disconnected: Timer,
    waiting: Timer,
    stalled: Timer,
}

/// The result of one observation.
pub(crate) struct Observation {
    /// Its `copy` is not set.
    pub device: Device,
    pub frozen_for: Duration,
    pub disconnected_for: Duration,
    /// Whether the disk hangs, and no mounted volume depends on it alone.
    pub is_stalled: bool,
}

impl Observer {
    pub fn observe(&mut self, status: &Status, has_relay: bool, now: Instant) -> Observation {
        let link = self.link(status, has_relay, now);
        let is_unchanged = std::mem::replace(&mut self.completed, status.completed) == status.completed;
        // A stalled primary closes its link.
        let is_watched = link == Link::Mirrored || !status.is_primary || self.is_stalled;
        self.is_stalled =
            self.stalled.update(status.is_busy && is_unchanged && is_watched, now) >= STALL_TIMEOUT;
        let Status { disk, is_primary, is_frozen, .. } = *status;
        Observation {
            device: Device { copy: None, disk, link, is_primary, is_frozen },
            frozen_for: self.frozen.update(is_frozen, now),
            disconnected_for: self.disconnected.update(link == Link::Off, now),
            is_stalled: self.is_stalled,
        }
    }

    fn link(&mut self, status: &Status, has_relay: bool, now: Instant) -> Link {
        let link = match status.connection {
            Connection::StandAlone => Link::Off,
            _ if !has_relay => Link::Broken,
            Connection::Down if self.was_established => Link::Broken,
            Connection::Down => Link::Pending,
            _ if status.is_primary && status.peer_disk == Disk::Failed => Link::Broken,
            Connection::Connected if status.peer_disk == Disk::UpToDate => Link::Mirrored,
            _ => Link::Pending,
        };
        self.was_established =
            link != Link::Off && (self.was_established || status.connection != Connection::Down);
        let is_waiting = link == Link::Pending && status.connection != Connection::Syncing;
        // A primary without a disk is handing over.
        let timeout = if status.peer_disk == Disk::Failed { HANDOVER_TIMEOUT } else { LINK_TIMEOUT };
        if self.waiting.update(is_waiting, now) >= timeout { Link::Broken } else { link }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use Connection::*;

    fn status(connection: Connection) -> Status {
        Status {
            connection,
            disk: Disk::UpToDate,
            peer_disk: Disk::UpToDate,
            is_primary: true,
            ..Status::default()
        }
    }

    /// Observes one status every 20 seconds.
    fn observe<const N: usize>(statuses: [Status; N]) -> [Observation; N] {
        let (mut observer, mut now) = (Observer::default(), Instant::now());
        statuses.map(|status| {
            now += Duration::from_secs(20);
            observer.observe(&status, true, now)
        })
    }

    #[test]
    fn a_link_is_broken_once_it_is_lost_or_late_but_a_sync_may_take_long() {
        use Link::*;
        let states = [Down, Syncing, Syncing, Syncing, Connected, Down, StandAlone, Down, Down, Down];
        assert_eq!(
            observe(states.map(status)).map(|it| it.device.link),
            [Pending, Pending, Pending, Pending, Mirrored, Broken, Off, Pending, Pending, Broken]
        );
    }

    #[test]
    fn only_a_disk_with_a_complete_peer_counts_as_stalled() {
        let is_stalled =
            |connection| observe([Status { is_busy: true, ..status(connection) }; 3])[2].is_stalled;
        assert_eq!([Connected, Syncing, StandAlone].map(is_stalled), [true, false, false]);
    }

    #[test]
    fn a_stall_outlasts_the_link_and_ends_with_a_completion() {
        let busy = |(connection, completed)| Status { is_busy: true, completed, ..status(connection) };
        let history = [(Connected, 0), (Connected, 0), (Connected, 0), (Down, 0), (Down, 1)];
        assert_eq!(observe(history.map(busy)).map(|it| it.is_stalled), [false, false, true, true, false]);
    }
}
