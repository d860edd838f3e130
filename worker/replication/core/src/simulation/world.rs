//! Three nodes, the leader and the networks between them, with the invariants that hold after every event.

use super::Control;
use super::drbd::{Connection, PeerDisk, Writes};
use super::node::Node;
use crate::arbiter::{Intent, arbitrate};
use crate::pair::{Claim, Member, Pair, Phase, Status};
use crate::replica::{Disk, Link};
use std::mem::take;

pub const NODES: usize = 3;

/// Something that happens on a node, or to its messages. An age selects an earlier message.
#[derive(Debug, Clone, Copy)]
pub enum Event {
    Assign {
        age: usize,
    },
    Report {
        age: usize,
    },
    /// The process runs its chosen step, or else observes and chooses one.
    Run {
        expired: u8,
    },
    Store,
    Write,
    Handshake {
        rejecting: u8,
    },
    Receive,
    Barrier,
    NoticeLoss,
    Recover,
    Arbitrate,
    Intend(Intent),
    ChangeLeader,
    ReplaceStandby,
    Mute,
    Timeout,
    /// Another program runs `drbdsetup disconnect`.
    DisconnectWithoutForce,
    Crash {
        commands: u8,
    },
    Shutdown,
    PowerCut {
        kept: Writes,
    },
    FailDisk {
        kept: Writes,
    },
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Violation {
    /// A copy that serves, or may be promoted, lacks an acknowledged write.
    LostWrite,
    ReplacedPrimaryAcknowledged,
    /// The copies differ, although they are in sync and idle.
    Diverged,
    DeadEnd,
}

pub struct World {
    pub nodes: [Node; NODES],
    pub pair: Pair,
    pub acknowledged: Writes,
    pub writes: u32,
    /// Every event and the state after it, if wanted.
    pub trace: Option<Vec<String>>,
    intent: Intent,
    records: Vec<Pair>,
    sent: [Vec<Status>; NODES],
    reports: [Status; NODES],
    /// The last epoch in which the standby sent a claim that suffices for its promotion.
    pub promotable_in: u64,
    /// The writes that the documented double fault has destroyed.
    excused: Writes,
    sessions: u64,
    controls: &'static [Control],
}

fn index(member: Member) -> usize {
    member.node.bits() as usize
}

impl World {
    pub fn new(controls: &'static [Control]) -> Self {
        let nodes = [0, 1, 2].map(|index| Node::new(index, controls));
        let pair = Pair::new(nodes[0].id).with_standby(Some(nodes[1].id)).unwrap();
        Self {
            nodes,
            pair,
            acknowledged: 0,
            writes: 0,
            trace: None,
            intent: Intent::Mirror,
            records: vec![pair],
            sent: Default::default(),
            reports: Default::default(),
            promotable_in: 0,
            excused: 0,
            sessions: 0,
            controls,
        }
    }

    /// Returns the primary and the standby.
    pub fn roles(&self) -> [usize; 2] {
        [index(self.pair.primary), index(self.pair.standby.unwrap())]
    }

    /// Returns whether both ends have a node's connection, and no packets are lost.
    pub fn is_linked(&self, at: usize) -> bool {
        let (node, peer) = (&self.nodes[at], &self.nodes[self.nodes[at].session.0]);
        let works = |node: &Node| node.drbd.is_connected() && !node.is_muted;
        works(node) && works(peer) && node.session.1 == peer.session.1
    }

    pub fn apply(&mut self, at: usize, event: Event) -> Result<(), Violation> {
        let before = self.trace.is_some().then(|| self.describe(at));
        self.change(at, event);
        if let Some(before) = before {
            let changes = self.describe(at).into_iter().filter(|line| !before.contains(line));
            self.trace.get_or_insert_default().extend(changes.map(|line| format!("{at} {event:x?}: {line}")));
        }
        self.check(at)
    }

    fn change(&mut self, at: usize, event: Event) {
        let node = &mut self.nodes[at];
        match event {
            Event::Report { age } => self.reports[at] = earlier(&self.sent[at], age).unwrap_or_default(),
            Event::Arbitrate => {
                let [primary, standby] = self.roles();
                self.commit(self.decide(self.reports[primary], self.reports[standby]));
            }
            Event::Intend(intent) => self.intent = intent,
            Event::ChangeLeader => self.reports = Default::default(),
            Event::ReplaceStandby => {
                let [primary, standby] = self.roles();
                self.commit(self.pair.with_standby(Some(self.nodes[NODES - primary - standby].id)));
            }
            Event::Recover => (node.is_on, node.is_disk_broken) = (true, false),
            _ if !node.is_on => {}
            Event::Assign { age } => node.assign(earlier(&self.records, age).unwrap_or(self.pair)),
            Event::Run { .. } if node.step.is_some() => node.act(u8::MAX),
            Event::Run { .. } if node.is_closing && node.drbd.disk == Disk::Absent => {
                node.drbd.flush();
                node.power_off();
            }
            Event::Run { expired } => self.observe(at, expired),
            Event::Store => node.store(),
            Event::Write => {
                if let Some(writes) = node.containers.as_mut().filter(|_| !node.drbd.is_frozen) {
                    *writes |= 1 << self.writes;
                    node.drbd.write(1 << self.writes);
                    self.writes += 1;
                }
            }
            Event::Handshake { rejecting } => self.handshake(at, rejecting),
            Event::Receive => self.receive(at),
            Event::Barrier => node.drbd.barrier(),
            Event::NoticeLoss => {
                if node.drbd.is_connected() && !self.is_linked(at) {
                    self.change(at, Event::Timeout);
                }
            }
            Event::Mute => node.is_muted = true,
            Event::Timeout if node.drbd.connection == Connection::StandAlone => {}
            Event::Timeout => {
                node.drbd.disconnect(Connection::Lost);
                node.relay = None;
            }
            Event::DisconnectWithoutForce => self.disconnect_without_force(at),
            Event::Crash { commands } => {
                node.act(commands);
                node.crash();
            }
            Event::Shutdown => node.is_closing = true,
            Event::PowerCut { kept } => {
                node.power_off();
                self.drop_cache(at, kept);
            }
            Event::FailDisk { kept } => {
                node.is_disk_broken = true;
                node.drbd.detach();
                self.drop_cache(at, kept);
            }
        }
    }

    fn observe(&mut self, at: usize, expired: u8) {
        let Some(status) = self.nodes[at].decide(expired, self.writes == 0) else { return };
        if self.sent[at].last() == Some(&status) {
            return;
        }
        self.sent[at].push(status);
        let stopped = Status { epoch: self.pair.epoch, claim: Claim::Stopped, suspect: None };
        if at == self.roles()[1] && self.decide(stopped, status).is_some_and(|next| index(next.primary) == at)
        {
            self.promotable_in = self.pair.epoch;
        }
    }

    fn decide(&self, mut primary: Status, mut standby: Status) -> Option<Pair> {
        let mut pair = self.pair;
        for control in self.controls {
            control.forge(&mut pair, &mut primary, &mut standby);
        }
        arbitrate(&pair, self.intent, primary, standby)
    }

    fn commit(&mut self, next: Option<Pair>) {
        if let Some(next) = next {
            self.pair = next;
            self.records.push(next);
        }
    }

    fn handshake(&mut self, at: usize, rejecting: u8) {
        let Some(pair) = self.nodes[at].pair.filter(|pair| index(pair.primary) == at) else { return };
        let other = index(pair.standby.unwrap());
        let [node, peer] = self.nodes.get_disjoint_mut([at, other]).unwrap();
        let is_forced = self.controls.iter().any(|control| control.connects(&node.drbd, &peer.drbd));
        if !is_forced && (node.relay.is_none() || node.relay != peer.relay) {
            return;
        }
        let is_accepted = node.drbd.handshake(&mut peer.drbd);
        self.sessions += 1;
        for (node, peer, bit) in [(node, other, 1), (peer, at, 2)] {
            (node.relay, node.session, node.is_muted) = (None, (peer, self.sessions), false);
            node.has_outlived_disk = node.drbd.peer == PeerDisk::Diskless;
            if !is_accepted {
                node.drbd.disconnect(if rejecting & bit == 0 {
                    Connection::Lost
                } else {
                    Connection::StandAlone
                });
            }
        }
    }

    fn receive(&mut self, at: usize) {
        let (other, session) = self.nodes[at].session;
        if self.nodes[at].drbd.is_connected()
            && self.nodes[other].session.1 == session
            && !self.nodes[other].is_muted
            && let Some(packet) = self.nodes[other].drbd.outbox.pop_front()
        {
            self.nodes[at].drbd.receive(packet);
            if self.nodes[at].drbd.peer == PeerDisk::Diskless {
                self.nodes[at].has_outlived_disk = true;
            }
        }
    }

    fn disconnect_without_force(&mut self, at: usize) {
        if !self.is_linked(at) || self.controls.contains(&Control::OnlyForcedDisconnects) {
            return;
        }
        let other = self.nodes[at].session.0;
        let [node, peer] = self.nodes.get_disjoint_mut([at, other]).unwrap();
        let is_mirrored = |node: &Node| node.drbd.has_disk() && node.drbd.observe().link == Link::Mirrored;
        if node.drbd.is_primary && is_mirrored(node) && is_mirrored(peer) {
            node.drbd.outdate(&mut peer.drbd);
        }
    }

    fn drop_cache(&mut self, at: usize, kept: Writes) {
        let is_standby = at == self.roles()[1];
        let node = &mut self.nodes[at];
        let image = &mut node.drbd.image;
        image.durable = (image.data & kept) | (image.durable & !kept);
        // The documented double fault: the primary's disk has failed, and the standby loses what it has not flushed.
        if is_standby && node.has_outlived_disk {
            self.excused |= image.data & !image.durable;
        }
        image.data = image.durable;
    }

    fn check(&mut self, at: usize) -> Result<(), Violation> {
        let [primary, standby] = self.roles();
        let node = &mut self.nodes[at];
        let completed = take(&mut node.drbd.completed) & node.containers.unwrap_or(0);
        self.acknowledged |= completed;
        // An acknowledgment that the standby sent before it disconnected may arrive at any time.
        if at != primary && completed & !self.excused & !self.nodes[primary].drbd.image.durable != 0 {
            return Err(Violation::ReplacedPrimaryAcknowledged);
        }
        let (node, other) = (&self.nodes[primary], &self.nodes[standby].drbd);
        let is_serving = node.containers.is_some() && !node.drbd.is_frozen;
        let mut present = Writes::MAX;
        if matches!(self.pair.phase, Phase::Alone) || (is_serving && node.drbd.has_disk()) {
            present &= node.drbd.image.durable;
        } else if is_serving && other.disk == Disk::UpToDate && self.is_linked(primary) {
            present &= other.image.data;
        }
        if self.promotable_in == self.pair.epoch {
            present &= other.image.durable;
        }
        if self.acknowledged & !self.excused & !present == 0 { Ok(()) } else { Err(Violation::LostWrite) }
    }

    fn describe(&self, at: usize) -> [String; 5] {
        let Node { drbd, step, is_muted, is_on, .. } = &self.nodes[at];
        let image = drbd.image;
        [
            format!("{:?} in epoch {}, roles {:?}", self.pair.phase, self.pair.epoch, self.roles()),
            format!("{:?}, peer {:?}, muted {is_muted}, on {is_on}", drbd.observe(), drbd.peer),
            format!("data {:x}, durable {:x}, {:?}", image.data, image.durable, image.uuids),
            format!("step {:?}", step.map(|(step, _)| step)),
            format!("{:?}", self.sent[at].last()),
        ]
    }
}

fn earlier<T: Copy>(messages: &[T], age: usize) -> Option<T> {
    messages.get(messages.len().saturating_sub(age + 1)).copied()
}
