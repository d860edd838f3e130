//! A model of one DRBD 8.4 device, after `drivers/block/drbd` in Linux 6.1.

use crate::pair::Uuids;
use crate::replica::{Device, Disk, Link};
use std::collections::VecDeque;
use std::mem::take;

/// A set of writes. Each has its own block, and includes an `fsync`.
pub type Writes = u128;

/// An image and its metadata. A power cut changes only `data`.
#[derive(Debug, Clone, Copy, Default)]
pub struct Image {
    pub copy: Option<u64>,
    pub data: Writes,
    pub durable: Writes,
    pub uuids: Uuids,
    /// The sync attribute.
    pub is_write_through: bool,
    /// The bitmap and the activity log.
    out_of_sync: Writes,
    is_consistent: bool,
    is_peer_outdated: bool,
    /// Never cleared, because real standbys were seen to keep it after a sync.
    is_crashed_primary: bool,
}

#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub enum Connection {
    #[default]
    StandAlone,
    Waiting,
    Connected,
    Lost,
}

#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub enum PeerDisk {
    #[default]
    Unknown,
    Diskless,
    /// `Inconsistent` or `Outdated`. Losing such a peer freezes nothing.
    Behind,
    UpToDate,
}

#[derive(Debug, Clone, Copy)]
pub enum Packet {
    Write(Writes),
    Ack(Writes),
    NegativeAck(Writes),
    /// Acknowledges a barrier or a part of a sync.
    InSync(Writes),
    SyncData {
        blocks: Writes,
        data: Writes,
    },
    SyncEnd(u64),
    UpToDate,
    Diskless,
    Secondary,
}

#[derive(Debug, Clone, Default)]
pub struct Drbd {
    pub image: Image,
    pub disk: Disk,
    pub connection: Connection,
    pub peer: PeerDisk,
    pub is_primary: bool,
    pub is_frozen: bool,
    /// Whether `on-no-data-accessible` has its default, `io-error`, instead of `suspend-io`.
    pub fails_without_data: bool,
    pub outbox: VecDeque<Packet>,
    /// Writes reported as successful.
    pub completed: Writes,
    pending: Writes,
    /// Writes received since the last barrier.
    received: Writes,
    is_flushing: bool,
    is_peer_primary: bool,
    rotates_on_resume: bool,
    last_uuid: u64,
}

impl Drbd {
    pub fn new(index: usize, fails_without_data: bool) -> Self {
        Self { last_uuid: index as u64 * 1_000_000, fails_without_data, ..Self::default() }
    }

    pub fn observe(&self) -> Device {
        let link = match (self.connection, self.peer) {
            (Connection::StandAlone, _) => Link::Off,
            (Connection::Lost, _) => Link::Broken,
            (Connection::Connected, PeerDisk::Diskless) if self.is_primary => Link::Broken,
            (Connection::Connected, PeerDisk::UpToDate) if self.disk != Disk::Inconsistent => Link::Mirrored,
            _ => Link::Pending,
        };
        let Self { disk, is_primary, is_frozen, .. } = *self;
        Device { copy: self.image.copy, disk, link, is_primary, is_frozen }
    }

    pub fn has_disk(&self) -> bool {
        !matches!(self.disk, Disk::Absent | Disk::Failed)
    }

    pub fn is_connected(&self) -> bool {
        matches!(self.connection, Connection::Connected)
    }

    pub fn create(&mut self, copy: Option<u64>) {
        self.image = Image { copy, ..Image::default() };
    }

    pub fn attach(&mut self, has_fencing: bool) {
        self.disk = match self.image {
            Image { is_consistent: false, .. } => Disk::Inconsistent,
            Image { is_peer_outdated: false, .. } if has_fencing => Disk::Consistent,
            _ => Disk::UpToDate,
        };
    }

    pub fn detach(&mut self) {
        if self.has_disk() {
            self.image.is_crashed_primary |= self.is_primary;
            self.disk = Disk::Failed;
            self.send(Packet::Diskless);
            self.freeze_without_data();
        }
    }

    /// Removes the resource. Packets that were sent may still arrive.
    pub fn down(&mut self) {
        self.image.is_crashed_primary |= self.is_primary;
        let Self { image, outbox, last_uuid, fails_without_data, .. } = take(self);
        *self = Self { image, outbox, last_uuid, fails_without_data, ..Self::default() };
    }

    /// Accepts any data. A disk that needs the force always rotates its UUID.
    pub fn promote(&mut self) {
        if self.disk != Disk::UpToDate || self.image.uuids.bitmap == 0 {
            self.rotate();
        }
        (self.is_primary, self.disk, self.image.is_consistent) = (true, Disk::UpToDate, true);
        self.set_peer(PeerDisk::Behind);
    }

    /// Fails while the unmount would block.
    pub fn demote(&mut self) -> bool {
        if !self.is_frozen && self.pending == 0 {
            self.is_primary = false;
            self.send(Packet::Secondary);
        }
        !self.is_primary
    }

    /// Reports every pending write that reached the local disk as successful, even after a detach.
    pub fn resume(&mut self) {
        if take(&mut self.rotates_on_resume) && self.has_disk() {
            self.rotate();
        }
        self.is_frozen = false;
        self.complete(self.image.durable);
        self.pending = 0;
    }

    pub fn flush(&mut self) {
        self.image.durable = self.image.data;
    }

    pub fn write(&mut self, write: Writes) {
        self.pending |= write;
        if self.has_disk() {
            self.image.data |= write;
            self.image.out_of_sync |= write;
            self.flush();
        }
        let is_syncing = self.peer == PeerDisk::Behind && self.has_disk();
        if self.is_connected() && (self.peer == PeerDisk::UpToDate || is_syncing) {
            self.send(Packet::Write(write));
        } else {
            self.complete_locally(write);
        }
    }

    /// Acknowledges a barrier. The flush follows, as in `receive_Barrier`, and the power may fail before it.
    pub fn barrier(&mut self) {
        if self.is_connected() && self.received != 0 {
            self.outbox.push_back(Packet::InSync(take(&mut self.received)));
            self.is_flushing = true;
        }
    }

    /// Completes the flush of a barrier, which a diskless node skips.
    pub fn finish_barrier(&mut self) {
        if take(&mut self.is_flushing) && self.has_disk() {
            self.flush();
        }
    }

    pub fn receive(&mut self, packet: Packet) {
        self.finish_barrier();
        match packet {
            Packet::Write(write) if self.has_disk() => {
                self.image.data |= write;
                if self.image.is_write_through {
                    self.flush();
                }
                self.received |= write;
                if self.peer == PeerDisk::Diskless {
                    self.image.out_of_sync |= write;
                }
                self.send(Packet::Ack(write));
            }
            Packet::Write(write) => self.send(Packet::NegativeAck(write)),
            Packet::Ack(write) => self.complete(write),
            Packet::NegativeAck(write) => self.complete_locally(write),
            Packet::Secondary => self.is_peer_primary = false,
            Packet::Diskless => self.lose_peer(PeerDisk::Diskless),
            Packet::UpToDate if !self.has_disk() => self.peer = PeerDisk::UpToDate,
            _ if !self.has_disk() => {}
            Packet::InSync(blocks) => self.image.out_of_sync &= !blocks,
            Packet::SyncData { blocks, data } => {
                self.image.data = (self.image.data & !blocks) | (data & blocks);
                self.image.out_of_sync &= !blocks;
                self.send(Packet::InSync(blocks));
            }
            Packet::SyncEnd(current) => {
                self.image.uuids.current = current;
                self.finish_sync();
                self.send(Packet::UpToDate);
            }
            Packet::UpToDate => self.finish_sync(),
        }
    }

    /// Ends the connection without telling the peer.
    pub fn disconnect(&mut self, next: Connection) {
        let was_connected = self.is_connected();
        (self.connection, self.is_peer_primary, self.received) = (next, false, 0);
        if was_connected && self.peer != PeerDisk::Behind {
            // Fencing is an option of the disk, so a diskless primary has none.
            self.is_frozen |= self.is_primary && self.has_disk();
            self.lose_peer(PeerDisk::Unknown);
        }
        self.complete_locally(self.pending);
    }

    /// Disconnects without force, which outdates the standby and lets the primary continue.
    pub fn outdate(&mut self, standby: &mut Self) {
        standby.disk = Disk::Consistent;
        standby.disconnect(Connection::Lost);
        self.lose_peer(PeerDisk::Behind);
        self.disconnect(Connection::StandAlone);
    }

    /// Connects two devices, of which only `self` may be primary. Returns `false` if DRBD rejects the pair.
    pub fn handshake(&mut self, other: &mut Self) -> bool {
        let is_same = self.image.uuids.current == other.image.uuids.current;
        let has_disks = self.has_disk() && other.has_disk();
        let is_source = has_disks && self.is_source_for(other);
        let is_target = has_disks && !is_source && other.is_source_for(self);
        let is_rejected = match has_disks {
            true => (is_target && self.is_primary) || !(is_source || is_target || is_same),
            false => self.is_primary && !self.has_disk() && !(is_same && other.has_disk()),
        };
        if is_rejected {
            return false;
        }
        let has_rebooted = other.disk == Disk::Consistent;
        self.meet(other);
        other.meet(self);
        if is_source {
            self.start_sync(other);
        } else if is_target {
            other.start_sync(self);
        } else if has_rebooted && self.rotates_on_resume {
            // "Can not thaw IO with an only Consistent peer": it resumes alone, and the peer stays `UpToDate`.
            self.disconnect(Connection::Lost);
            self.resume();
        }
        self.is_frozen &= !self.has_disk() && self.peer != PeerDisk::UpToDate;
        true
    }

    /// Follows `drbd_uuid_compare`, except that a match in the history is rejected. Both end in a full sync.
    fn is_source_for(&self, other: &Self) -> bool {
        let (own, peer) = (self.image, other.image);
        match (own.uuids.bitmap != 0, peer.uuids.bitmap != 0) {
            _ if !own.is_consistent || !peer.is_consistent => own.is_consistent,
            _ if own.uuids.current != peer.uuids.current => own.uuids.bitmap == peer.uuids.current,
            (true, false) => true,
            (false, true) => false,
            _ if self.is_primary => own.is_crashed_primary || peer.is_crashed_primary,
            // DRBD breaks a tie by who dialed first. The copy's number stands in for that.
            _ => own.is_crashed_primary && (!peer.is_crashed_primary || own.copy > peer.copy),
        }
    }

    fn meet(&mut self, other: &Self) {
        self.outbox.clear();
        (self.connection, self.is_peer_primary) = (Connection::Connected, other.is_primary);
        if self.disk == Disk::Consistent {
            self.disk = Disk::UpToDate;
        }
        match other.disk {
            Disk::Absent | Disk::Failed => self.lose_peer(PeerDisk::Diskless),
            Disk::Inconsistent => self.set_peer(PeerDisk::Behind),
            Disk::Consistent | Disk::UpToDate => self.set_peer(PeerDisk::UpToDate),
        }
    }

    fn start_sync(&mut self, target: &mut Self) {
        let (Uuids { current, bitmap }, theirs) = (self.image.uuids, target.image.uuids.current);
        let is_related = theirs != 0 && [current, bitmap].contains(&theirs);
        let blocks = if is_related { self.image.out_of_sync | target.image.out_of_sync } else { Writes::MAX };
        self.last_uuid += 1;
        self.image.uuids.bitmap = self.last_uuid;
        target.image.uuids = Uuids { current: self.last_uuid, bitmap: 0 };
        (target.disk, target.image.is_consistent) = (Disk::Inconsistent, false);
        self.set_peer(PeerDisk::Behind);
        // Blocks that neither side has are left out, so that an acknowledgment cannot clear a later write's bit.
        let blocks = blocks & (self.image.data | target.image.data);
        for half in [Writes::MAX / 3, !(Writes::MAX / 3)] {
            self.send(Packet::SyncData { blocks: blocks & half, data: self.image.data });
        }
        (self.image.out_of_sync, target.image.out_of_sync) = (blocks, blocks);
        self.send(Packet::SyncEnd(current));
    }

    fn finish_sync(&mut self) {
        (self.disk, self.image.uuids.bitmap) = (Disk::UpToDate, 0);
        self.image.is_consistent = true;
        self.set_peer(PeerDisk::UpToDate);
    }

    fn lose_peer(&mut self, peer: PeerDisk) {
        self.set_peer(peer);
        self.freeze_without_data();
        let is_written = self.is_primary || self.is_peer_primary;
        if is_written && self.disk == Disk::UpToDate && self.image.uuids.bitmap == 0 {
            self.rotates_on_resume = self.is_frozen;
            if !self.is_frozen {
                self.rotate();
            }
        }
    }

    fn set_peer(&mut self, peer: PeerDisk) {
        self.peer = peer;
        if self.has_disk() {
            self.image.is_peer_outdated = peer == PeerDisk::Behind;
        }
    }

    fn freeze_without_data(&mut self) {
        let has_data = self.has_disk() || self.peer == PeerDisk::UpToDate;
        self.is_frozen |= self.is_primary && !has_data && !self.fails_without_data;
    }

    fn rotate(&mut self) {
        self.last_uuid += 1;
        self.image.uuids = Uuids { current: self.last_uuid, bitmap: self.image.uuids.current };
    }

    fn complete_locally(&mut self, writes: Writes) {
        if !self.is_frozen {
            self.complete(writes & self.image.durable);
            self.pending &= !writes;
        }
    }

    fn complete(&mut self, writes: Writes) {
        if !self.is_frozen {
            self.completed |= self.pending & writes;
            self.pending &= !writes;
        }
    }

    fn send(&mut self, packet: Packet) {
        if self.is_connected() {
            self.outbox.push_back(packet);
        }
    }
}
