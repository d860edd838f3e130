//! The events of one seed: faults in random order, recovery, and then the loss of a node for good.

use super::drbd::{Connection, Writes};
use super::world::{Event, NODES, Violation, World};
use crate::arbiter::Intent;
use crate::pair::Phase;
use crate::replica::Link;

/// Leaves blocks for the writes that prove recovery.
const MAX_RANDOM_WRITES: u32 = 110;
/// The rounds without a new epoch after which timers expire during recovery.
const TIMER_ROUNDS: u32 = 10;

/// SplitMix64.
struct Random(u64);

impl Random {
    fn bits(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let bits = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let bits = (bits ^ (bits >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        bits ^ (bits >> 31)
    }

    fn below(&mut self, limit: usize) -> usize {
        (self.bits() % limit as u64) as usize
    }
}

pub fn run(world: &mut World, seed: u64) -> Result<(), Violation> {
    let random = &mut Random(seed);
    recover(world, None)?;
    for _ in 0..4 {
        // Few kinds of faults at a time reach deeper states than all at once.
        let kinds = [(); 3].map(|()| random.below(13));
        for _ in 0..=random.below(6) {
            if random.below(3) == 0 {
                advance_to_joining(world)?;
            }
            wander(world, random)?;
            let kind = kinds[random.below(3)];
            inject(world, random, kind)?;
        }
        wander(world, random)?;
        recover(world, None)?;
    }
    world.apply(0, Event::Intend([Intent::Mirror, Intent::Switch][random.below(2)]))?;
    wander(world, random)?;
    // Once the standby has offered to take over, its death may be that of a primary that is alone.
    let is_redundant = matches!(world.pair.phase, Phase::InSync(_) | Phase::Handover(_));
    if !is_redundant || world.promotable_in == world.pair.epoch {
        recover(world, None)?;
    }
    let dead = world.roles()[random.below(2)];
    world.apply(dead, Event::PowerCut { kept: 0 })?;
    recover(world, Some(dead))
}

/// Runs ordinary events in random order, while some kinds are paused on each node.
fn wander(world: &mut World, random: &mut Random) -> Result<(), Violation> {
    let paused = [(); NODES].map(|()| random.bits() & random.bits());
    let expired = random.bits() as u8;
    let longest = [8, 40, 80, 160][random.below(4)];
    for _ in 0..random.below(longest) {
        let at = if random.below(16) == 0 { random.below(NODES) } else { world.roles()[random.below(2)] };
        let age = random.below(16).saturating_sub(11);
        let (kind, event) = match random.below(18) {
            0 => (0, Event::Assign { age }),
            1 => (1, Event::Report { age }),
            2 => (2, Event::Arbitrate),
            3 => (3, Event::Store),
            4 => (4, Event::Barrier),
            5 => (5, Event::NoticeLoss),
            6 => (6, Event::Recover),
            7 | 8 => (7, Event::Handshake { rejecting: random.below(4) as u8 }),
            9 if world.writes < MAX_RANDOM_WRITES => (8, Event::Write),
            9..=13 => (9, Event::Receive),
            _ => (10, Event::Run { expired: expired & random.bits() as u8 }),
        };
        if paused[at] & (1 << kind) == 0 {
            world.apply(at, event)?;
        }
    }
    Ok(())
}

fn inject(world: &mut World, random: &mut Random, kind: usize) -> Result<(), Violation> {
    let (roles, role) = (world.roles(), random.below(2));
    let kept = [0, Writes::from(random.bits())][random.below(2)];
    let event = match kind {
        0 => {
            Event::Intend([Intent::Mirror, Intent::Switch, Intent::Switch, Intent::Separate][random.below(4)])
        }
        1 => [Event::ChangeLeader, Event::ReplaceStandby][random.below(2)],
        2 => Event::Mute,
        3 => Event::Timeout,
        4 => Event::DisconnectWithoutForce,
        5 | 6 => Event::Crash { commands: random.below(4) as u8 },
        7 => Event::Shutdown,
        8 => {
            world.apply(roles[1 - role], Event::PowerCut { kept })?;
            Event::PowerCut { kept }
        }
        9 => Event::PowerCut { kept },
        _ => Event::FailDisk { kept },
    };
    world.apply(roles[role], event)
}

/// Runs until the copies are about to connect, which random events alone seldom reach.
fn advance_to_joining(world: &mut World) -> Result<(), Violation> {
    for _ in 0..TIMER_ROUNDS {
        if world.roles().iter().all(|&at| world.nodes[at].relay.is_some()) || is_in_sync(world) {
            break;
        }
        round(world, None, false)?;
    }
    Ok(())
}

/// Ends all faults, and requires that a write succeeds: in sync, unless a node is dead.
pub fn recover(world: &mut World, dead: Option<usize>) -> Result<(), Violation> {
    // The leader must cancel a handover to a dead standby, and must not cancel one from a dead primary.
    if dead != Some(world.roles()[0]) {
        world.apply(0, Event::Intend(Intent::Mirror))?;
    }
    let mut idle = 0;
    for _ in 0..10 * TIMER_ROUNDS {
        let epoch = world.pair.epoch;
        round(world, dead, idle >= TIMER_ROUNDS)?;
        idle = if world.pair.epoch == epoch { idle + 1 } else { 0 };
        let [primary, standby] = world.roles();
        let node = &world.nodes[primary];
        let is_ready = if dead.is_some() { world.pair.phase == Phase::Alone } else { is_in_sync(world) };
        if idle > 0 && is_ready && node.containers.is_some() && !node.drbd.is_frozen {
            let write = 1 << world.writes;
            world.apply(primary, Event::Write)?;
            deliver(world, standby)?;
            deliver(world, primary)?;
            let [own, other] = [primary, standby].map(|at| world.nodes[at].drbd.image.data);
            return match world.acknowledged & write {
                0 => Err(Violation::DeadEnd),
                _ if dead.is_none() && own != other => Err(Violation::Diverged),
                _ => Ok(()),
            };
        }
    }
    Err(Violation::DeadEnd)
}

fn is_in_sync(world: &World) -> bool {
    matches!(world.pair.phase, Phase::InSync(_))
        && world.roles().into_iter().all(|at| {
            let node = &world.nodes[at];
            let is_steady = node.step.is_none() && !node.is_closing && node.drbd.has_disk();
            is_steady && world.is_linked(at) && node.drbd.observe().link == Link::Mirrored
        })
}

/// Gives each member and the leader a turn.
pub fn round(world: &mut World, dead: Option<usize>, is_late: bool) -> Result<(), Violation> {
    let run = Event::Run { expired: if is_late { u8::MAX } else { 0 } };
    for at in world.roles().into_iter().filter(|&at| Some(at) != dead) {
        let has_timed_out = is_late && world.nodes[at].drbd.connection == Connection::Waiting;
        world.apply(at, if has_timed_out { Event::Timeout } else { Event::Handshake { rejecting: 1 } })?;
        deliver(world, at)?;
        for event in [Event::Recover, Event::NoticeLoss, Event::Assign { age: 0 }, run] {
            world.apply(at, event)?;
        }
        if world.nodes[at].step.is_some() {
            world.apply(at, run)?;
            world.apply(at, run)?;
        }
        world.apply(at, Event::Report { age: 0 })?;
    }
    world.apply(0, Event::Arbitrate)
}

fn deliver(world: &mut World, at: usize) -> Result<(), Violation> {
    let packets = world.nodes[world.nodes[at].session.0].drbd.outbox.len();
    (0..packets).try_for_each(|_| world.apply(at, Event::Receive))
}
