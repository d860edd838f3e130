//! The work beside the protocol: the stored record, reserved space, the mount, and the files of a former member.
//!
//! One job at a time runs on a thread of its own, because the rules must continue when the disk hangs.

use super::{Driver, Job};
use crate::{drbd::update_capacity, files::Files};
use replication_core::{
    group::{Disposal, Group},
    replica::{Link, Replica, Step},
};
use std::{
    fs, io,
    sync::mpsc,
    thread,
    time::{Duration, Instant},
};
use tracing::info;

/// How often the holes that a sync or a trim has made are allocated again.
const RESERVE_INTERVAL: Duration = Duration::from_secs(10);

/// What this process has done already.
#[derive(Default)]
pub(super) struct Upkeep {
    /// The size of the image, as its loop device has it.
    pub image_bytes: u64,
    pub is_disposed: bool,
    stored: Option<(u64, u64)>,
    reserved_at: Option<Instant>,
    is_unlinked: bool,
    running: Option<(Job, mpsc::Receiver<io::Result<Done>>)>,
}

/// The result of a job.
enum Done {
    Stored((u64, u64)),
    /// The image's size, and why it is not as large as it should be.
    Reserved(u64, io::Result<()>),
    Unlinked,
    Disposed,
}

impl Upkeep {
    pub fn is_busy(&self) -> bool {
        self.running.is_some()
    }
}

impl Driver {
    pub(super) fn is_stored(&self) -> bool {
        self.upkeep.stored == Some(self.record.group.revision())
    }

    pub(super) fn keep_up(&mut self, replica: &Replica, step: Option<Step>) {
        self.finish_job();
        let (device, disposal) = (replica.device, self.record.group.former.get(&replica.node).copied());
        let has_primary_role = replica.pair.primary.node == replica.node && disposal.is_none();
        self.upkeep.is_unlinked &= !has_primary_role;
        self.upkeep.is_disposed &= disposal.is_some();
        if !replica.is_confirmed || self.upkeep.is_disposed {
            return;
        }
        if !self.is_stored() {
            // A failure delays only new connections, so that a full disk stops no service.
            let node = replica.node;
            self.start_job(Job::Store, move |files, group| {
                let revision = group.revision();
                files.store(&super::Record { node, group }).map(|()| Done::Stored(revision))
            });
        }
        if self.upkeep.is_busy() || device.is_frozen || step.is_some_and(|step| step != Step::Connect) {
            return;
        }
        if device.is_primary {
            self.attempt(Job::Keep, |it| it.mount.keep(&it.record.group, it.waker()));
        } else if !has_primary_role && !self.upkeep.is_unlinked {
            let context = self.context.clone();
            self.start_job(Job::Unlink, move |_, group| {
                let unlinked = (context.volumes)(&context.data_dir, group.id).unlink();
                unlinked.map(|()| Done::Unlinked).map_err(io::Error::other)
            });
        }
        let known_bytes = self.upkeep.image_bytes;
        match (disposal, device.copy) {
            (Some(disposal), _) if self.upkeep.is_unlinked => {
                self.start_job(Job::Dispose, move |files, group| dispose(files, &group, disposal));
            }
            (None, Some(copy)) if self.must_reserve(device.link) => {
                self.start_job(Job::Reserve, move |files, group| reserve(files, &group, copy, known_bytes));
            }
            _ => {}
        }
    }

    fn must_reserve(&self, link: Link) -> bool {
        self.upkeep.image_bytes < self.record.group.image_bytes
            || link != Link::Pending
                && self.upkeep.reserved_at.is_none_or(|at| at.elapsed() >= RESERVE_INTERVAL)
    }

    fn start_job(&mut self, job: Job, work: impl FnOnce(&Files, Group) -> io::Result<Done> + Send + 'static) {
        if self.upkeep.is_busy() || !self.is_due(job) {
            return;
        }
        let (files, group, wake) = (self.files.clone(), self.record.group.clone(), self.waker());
        let (sender, result) = mpsc::channel();
        self.upkeep.running = Some((job, result));
        thread::spawn(move || {
            let _ = sender.send(work(&files, group));
            wake();
        });
    }

    fn finish_job(&mut self) {
        let Some((job, Ok(result))) = self.upkeep.running.as_ref().map(|(job, it)| (*job, it.try_recv()))
        else {
            return;
        };
        self.upkeep.running = None;
        self.attempt(job, |Self { upkeep, failures, .. }| {
            match result? {
                Done::Stored(revision) => upkeep.stored = Some(revision),
                Done::Reserved(bytes, result) => {
                    (upkeep.image_bytes, upkeep.reserved_at) = (bytes, Some(Instant::now()));
                    return result;
                }
                Done::Unlinked => upkeep.is_unlinked = true,
                Done::Disposed => {
                    (upkeep.is_disposed, upkeep.stored) = (true, None);
                    failures.clear();
                }
            }
            Ok(())
        });
    }
}

fn reserve(files: &Files, group: &Group, copy: u64, known_bytes: u64) -> io::Result<Done> {
    // A standby can join with the smaller size.
    let reserved =
        files.reserve(copy, group.device_bytes).and_then(|()| files.reserve(copy, group.image_bytes));
    let bytes = fs::metadata(files.image())?.len();
    if bytes != known_bytes {
        update_capacity(&files.image())?;
    }
    Ok(Done::Reserved(bytes, reserved))
}

fn dispose(files: &Files, group: &Group, disposal: Disposal) -> io::Result<Done> {
    match disposal {
        Disposal::Keep if files.image().try_exists()? => files.keep(group.pair.epoch)?,
        Disposal::Keep | Disposal::Delete => files.delete()?,
    }
    info!(group = %group.id, ?disposal, "this node no longer has a copy");
    Ok(Done::Disposed)
}
