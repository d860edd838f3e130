//! A host, and the process that runs the node's rules on it.

use super::Control;
use super::drbd::{Connection, Drbd, Writes};
use crate::pair::{AttachId, Pair, Phase, Status};
use crate::replica::{Disk, Link, Memory, Replica, Step};
use proto::model::NodeId;
use std::time::Duration;

#[derive(Debug, Clone)]
pub struct Node {
    pub id: NodeId,
    pub drbd: Drbd,
    pub is_on: bool,
    pub is_closing: bool,
    pub is_disk_broken: bool,
    /// The writes of the running containers.
    pub containers: Option<Writes>,
    /// The epoch for which the relay still accepts a connection.
    pub relay: Option<u64>,
    /// The peer and the number of the last connection.
    pub session: (usize, u64),
    /// Whether its packets on that connection are lost.
    pub is_muted: bool,
    /// Whether it saw the disk of its peer fail on that connection.
    pub has_outlived_disk: bool,
    /// A step that was chosen and has not run yet.
    pub step: Option<(Step, Pair)>,
    pub pair: Option<Pair>,
    stored_pair: Option<Pair>,
    is_confirmed: bool,
    memory: Memory,
    stored_memory: Memory,
    last_attach: u64,
    controls: &'static [Control],
}

impl Node {
    pub fn new(index: usize, controls: &'static [Control]) -> Self {
        Self {
            id: NodeId::from_bits(index as u128),
            drbd: Drbd::new(index, controls.contains(&Control::NoSuspendWithoutData)),
            is_on: true,
            is_closing: false,
            is_disk_broken: false,
            containers: None,
            relay: None,
            session: (index, 0),
            is_muted: false,
            has_outlived_disk: false,
            step: None,
            pair: None,
            stored_pair: None,
            is_confirmed: false,
            memory: Memory::default(),
            stored_memory: Memory::default(),
            last_attach: index as u64 * 1_000_000,
            controls,
        }
    }

    pub fn assign(&mut self, pair: Pair) {
        self.is_confirmed = true;
        if self.pair.is_none_or(|known| known.epoch < pair.epoch) {
            self.pair = Some(pair);
        }
    }

    pub fn store(&mut self) {
        self.stored_memory = self.memory;
        if !self.is_disk_broken {
            self.stored_pair = self.pair;
        }
    }

    /// Observes the device, and chooses a step. `expired` has a bit for each timer.
    pub fn decide(&mut self, expired: u8, is_blank: bool) -> Option<Status> {
        let (pair, device) = (self.pair?, self.drbd.observe());
        let timer = |bit: u8| if expired & bit == 0 { Duration::ZERO } else { Duration::MAX };
        self.memory.observe(&device);
        let mut replica = Replica {
            node: self.id,
            pair,
            is_confirmed: self.is_confirmed,
            is_blank,
            is_closing: self.is_closing,
            device,
            memory: self.memory,
            frozen_for: timer(1),
            disconnected_for: timer(2),
            epoch_age: timer(4),
        };
        self.step = replica.next_step().map(|step| (step, pair));
        for control in self.controls {
            match control {
                Control::NoPermission if device.is_frozen && self.step.is_none() => {
                    self.step = Some((Step::Resume, pair));
                }
                Control::NoDisconnect if !device.is_primary && matches!(pair.phase, Phase::InSync(_)) => {
                    self.drbd.flush();
                    (replica.device.link, replica.memory.is_flushed) = (Link::Off, true);
                }
                _ => {}
            }
        }
        if let Some((step, _)) = self.step {
            self.last_attach += 1;
            self.memory.begin(step, &pair, AttachId(self.last_attach));
            self.stored_memory = self.memory;
        } else if device.is_primary && !device.is_frozen {
            self.containers.get_or_insert(0);
        }
        Some(replica.status(replica.needs_uuids().then_some(self.drbd.image.uuids)))
    }

    /// Runs the chosen step, but at most `commands` of its commands.
    pub fn act(&mut self, commands: u8) {
        if let Some((step, pair)) = self.step.take()
            && commands > 0
            && self.run(step, pair, commands)
        {
            self.memory.complete(step, &pair);
        }
    }

    pub fn crash(&mut self) {
        (self.pair, self.memory) = (self.stored_pair, self.stored_memory);
        (self.step, self.relay, self.is_confirmed, self.is_muted) = (None, None, false, true);
    }

    pub fn power_off(&mut self) {
        let is_muted = self.is_muted;
        self.stored_memory = Memory::default();
        self.crash();
        self.drbd.down();
        (self.is_on, self.is_closing, self.containers, self.is_muted) = (false, false, None, is_muted);
    }

    fn run(&mut self, step: Step, pair: Pair, commands: u8) -> bool {
        let drbd = &mut self.drbd;
        match step {
            Step::Create(_) | Step::Connect if self.is_disk_broken => return false,
            Step::Flush | Step::Promote if !drbd.has_disk() => return false,
            Step::Create(copy) => drbd.create((commands > 1).then_some(copy)),
            Step::Attach if self.is_disk_broken || commands == 1 => {
                drbd.disk = Disk::Failed;
                return false;
            }
            Step::Attach => drbd.attach(true),
            Step::Down => drbd.down(),
            Step::Connect => {
                drbd.image.is_write_through &= drbd.is_primary;
                drbd.connection = Connection::Waiting;
                (self.stored_pair, self.relay) = (self.pair, Some(pair.epoch));
            }
            Step::Disconnect => {
                drbd.disconnect(Connection::StandAlone);
                self.relay = None;
            }

            Step::Flush if self.controls.contains(&Control::NoFlush) && !drbd.is_connected() => {}
            Step::Flush => {
                drbd.image.is_write_through = !self.controls.contains(&Control::NoWriteThrough);
                drbd.flush();
            }
            Step::Promote => {
                if drbd.disk != Disk::UpToDate && !self.controls.contains(&Control::NoReattach) {
                    drbd.detach();
                    if commands > 1 {
                        drbd.attach(false);
                    }
                }
                if commands > 2 {
                    drbd.promote();
                }
            }
            Step::Resume => drbd.resume(),
            Step::Abort => {
                if !self.controls.contains(&Control::NoKill) {
                    self.containers = None;
                }
                if commands > 1 {
                    drbd.detach();
                }
                if commands > 2 {
                    drbd.resume();
                }
            }
            Step::Demote => {
                self.containers = None;
                return commands > 1 && drbd.demote();
            }
        }
        true
    }
}
