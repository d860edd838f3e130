//! Runs the steps that the rules choose.

use super::{BACKOFF, BUSY_INTERVAL, Driver, Job, POLL_INTERVAL};
use crate::relay::{Relay, Route};
use proto::backoff::Backoff;
use replication_core::{
    pair::AttachId,
    replica::{Disk, Link, Replica, Step},
};
use std::{
    io,
    time::{Duration, Instant},
};
use tracing::{info, warn};

/// The current relay, and the outcome of earlier ones.
pub(super) struct LinkState {
    pub relay: Option<Relay>,
    /// Why the last attempt did not bring the copies in sync.
    pub error: Option<String>,
    was_mirrored: bool,
    /// Each attempt costs commits, and may pause writes.
    backoff: Backoff,
    retry_at: Instant,
}

impl Default for LinkState {
    fn default() -> Self {
        Self { relay: None, error: None, was_mirrored: false, backoff: BACKOFF, retry_at: Instant::now() }
    }
}

impl LinkState {
    pub fn observe(&mut self, link: Link, is_syncing: bool) {
        self.error.take_if(|_| is_syncing);
        if link == Link::Mirrored {
            (self.error, self.was_mirrored, self.backoff) = (None, true, BACKOFF);
        } else if link == Link::Off
            && let Some(relay) = self.relay.take()
            && !std::mem::take(&mut self.was_mirrored)
        {
            self.error = relay.outcome().error;
            self.retry_at = Instant::now() + self.backoff.next_delay();
        }
    }
}

impl Driver {
    /// Runs a step if it is due, and returns the delay until the next pass.
    pub(super) fn advance(&mut self, step: Step, replica: &Replica) -> Duration {
        match step {
            // After a reboot, an older record must not pass for the newest.
            Step::Connect | Step::Create(_) if !self.is_stored() => return POLL_INTERVAL,
            Step::Create(_) | Step::Attach | Step::Promote if self.upkeep.is_busy() => return POLL_INTERVAL,
            Step::Connect if self.link.retry_at > Instant::now() => return POLL_INTERVAL,
            Step::Demote if self.is_due(Job::Step(step)) => {
                match self.attempt(Job::Keep, |it| it.mount.release()) {
                    Some(true) => {}
                    _ => return BUSY_INTERVAL,
                }
            }
            _ => {}
        }
        let done = self.attempt(Job::Step(step), |driver| {
            let attach = AttachId(getrandom::u64().map_err(|error| io::Error::other(error.to_string()))?);
            let remembered = driver.remember(|memory| memory.begin(step, &replica.pair, attach));
            // A full run directory must not keep a device frozen.
            if step != Step::Disconnect {
                remembered?;
            }
            driver.uuids = None;
            driver.execute(step, replica)?;
            info!(?step, epoch = replica.pair.epoch, "replication step done");
            driver.remember(|memory| memory.complete(step, &replica.pair))
        });
        done.map_or(POLL_INTERVAL, |()| Duration::ZERO)
    }

    fn execute(&mut self, step: Step, replica: &Replica) -> io::Result<()> {
        let (resource, copy) = (self.resource, replica.device.copy.unwrap_or_default());
        let (image, metadata) = (self.files.image(), self.files.metadata(copy));
        match step {
            Step::Create(copy) => {
                self.upkeep.image_bytes = 0;
                self.files.create(resource, copy, self.record.group.device_bytes)
            }
            Step::Attach => resource.attach(&image, &metadata),
            Step::Down => resource.down(),
            Step::Connect => self.connect(replica),
            Step::Disconnect => resource.disconnect(),
            Step::Flush => self.flush(copy),
            Step::Promote => {
                self.flush(copy)?;
                if replica.device.disk == Disk::Consistent {
                    resource.reattach_unfenced(&image, &metadata)?;
                }
                resource.promote()
            }
            Step::Resume => resource.resume(),
            Step::Abort => {
                warn!("the device is frozen and may not resume; killing its containers");
                self.mount.kill_users()?;
                if replica.device.disk != Disk::Failed {
                    resource.detach()?;
                }
                // A container may have started meanwhile. Any later one gets only errors.
                self.mount.kill_users().and_then(|()| resource.resume())
            }
            Step::Demote => resource.demote(),
        }
    }

    fn flush(&self, copy: u64) -> io::Result<()> {
        // A second flush could succeed without the lost writes.
        self.files
            .set_write_through(true)
            .and_then(|()| self.files.flush(copy))
            .inspect_err(|_| drop(self.resource.detach()))
    }

    fn connect(&mut self, replica: &Replica) -> io::Result<()> {
        let peer = replica.pair.members().find(|member| member.node != replica.node);
        let route = Route {
            resource: self.resource,
            epoch: replica.pair.epoch,
            is_primary: replica.device.is_primary,
            peer: peer.ok_or_else(|| io::Error::other("the group has no other member"))?.node,
            peer_addr: self.peer_addr.clone(),
        };
        if !replica.device.is_primary {
            // A sync would wait for the disk at each block.
            self.files.set_write_through(false)?;
        }
        self.resource.connect().inspect_err(|error| {
            self.link.error = Some(error.to_string());
            self.link.retry_at = Instant::now() + self.link.backoff.next_delay();
        })?;
        self.link.relay = Some(self.context.relays.open(route, self.waker()));
        Ok(())
    }
}
