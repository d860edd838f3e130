//! Who stands for election when, and when nobody does.

use super::*;
use proptest::prelude::*;

const fn ms(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

#[test]
fn a_leader_is_asked_before_anyone_stands() {
    let next = |silence, leader, rank, backed| {
        next(&View { silence: ms(silence), leader, rank, backed, round_trip: ms(0) })
    };
    let gone = |since| Leader::Gone { since: ms(since) };
    let table = [
        (next(100, Leader::Heard, 0, None), Step::Wait(ms(1_000))),
        (next(1_100, Leader::Heard, 0, None), Step::AskLeader(ms(600))),
        (next(9_000, Leader::Heard, 0, None), Step::AskLeader(ms(300))),
        (next(100, Leader::HungUp, 1, None), Step::AskLeader(ms(1_600))),
        (next(110, gone(0), 0, None), Step::Canvass),
        (next(110, gone(0), 1, None), Step::Wait(ms(60))),
        (next(170, gone(60), 1, None), Step::Canvass),
        (next(115, gone(5), 0, Some(true)), Step::Stand),
        (next(115, gone(5), 0, Some(false)), Step::Wait(ms(20))),
        (next(9_000, gone(8_000), 0, Some(false)), Step::Wait(ms(500))),
        (next(900, Leader::Silent, 0, None), Step::Wait(ms(800))),
        (next(1_820, Leader::Silent, 2, None), Step::Canvass),
        (next(2_000, Leader::Silent, 0, Some(false)), Step::Wait(ms(250))),
        (next(100, Leader::Unknown, 0, None), Step::Wait(ms(300))),
        (next(460, Leader::Unknown, 1, None), Step::Canvass),
    ];
    for (number, (step, expected)) in table.into_iter().enumerate() {
        assert_eq!(step, expected, "line {number}");
    }
}

#[test]
fn distant_managers_give_a_candidate_time_to_win() {
    let view = View { silence: ms(0), leader: Leader::Unknown, rank: 0, backed: None, round_trip: ms(500) };
    assert_eq!(next(&view), Step::Wait(ms(1_900)));
    assert_eq!(next(&View { rank: 1, ..view }), Step::Wait(ms(2_960)));
}

#[test]
fn nobody_votes_for_a_shorter_log_or_while_there_may_be_a_leader() {
    let gone = Leader::Gone { since: ms(0) };
    let table = [
        (Leader::Heard, ms(1_400), true),
        (Leader::Heard, ms(1_390), false),
        (Leader::HungUp, ms(1_390), false),
        (Leader::Silent, LEASE, true),
        (Leader::Silent, ms(600), false),
        (gone, ms(0), true),
        (Leader::Unknown, ms(300), false),
        (Leader::Unknown, ms(390), true),
    ];
    for (leader, silence, votes) in table {
        assert_eq!(would_vote(leader, silence, &(3, 7), &(3, 7)), votes, "{leader:?} after {silence:?}");
        assert_eq!(would_vote(leader, silence, &(3, 7), &(4, 1)), votes, "{leader:?} after {silence:?}");
        assert!(!would_vote(leader, silence, &(3, 7), &(3, 6)));
    }
}

#[test]
fn while_one_group_takes_the_place_of_another_both_have_to_agree() {
    let groups = [BTreeSet::from([1, 2, 3]), BTreeSet::from([3, 4])];
    assert!(is_majority(&groups, &BTreeSet::from([1, 3, 4])));
    assert!(!is_majority(&groups, &BTreeSet::from([1, 2, 3])));
    assert!(!is_majority(&groups[1..], &BTreeSet::from([3])));
}

#[test]
fn the_next_leader_is_there_stays_and_has_nearly_everything() {
    let it = |id, behind| Successor { id, behind, reachable: true, drained: false, leaves: false };
    let chosen = |of: &[Successor]| successor(of).map(|it| it.id);
    assert_eq!(chosen(&[it(1, 5), it(2, 0), it(3, 0)]), Some(2));
    assert_eq!(chosen(&[it(1, 5), Successor { drained: true, ..it(2, 0) }]), Some(1));
    assert_eq!(chosen(&[Successor { drained: true, ..it(2, 0) }]), Some(2));
    let gone = [Successor { reachable: false, ..it(1, 0) }, Successor { leaves: true, ..it(2, 0) }];
    assert_eq!(chosen(&gone), None);
}

/// What becomes of a leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fate {
    /// Its process ends, which each notices after a while.
    Ended,
    /// Nothing gets through to it or from it any more.
    CutOff,
    /// Its heartbeats and answers are late, by less than this.
    Late(u64),
    /// Its heartbeats are late by less than this, and the first voter gets nothing from it; the others have an answer in 290 ms.
    Unheard(u64),
}

#[derive(Debug)]
struct Voter {
    /// When it has heard a leader or a candidate last.
    heard: u64,
    /// When the leader hangs up on it.
    hung_up: u64,
    /// What it has found out, and when.
    found: (u64, Leader),
    backed: Option<bool>,
    /// When it looks again.
    looks: u64,
    log: u64,
}

impl Voter {
    fn leader(&self, now: u64) -> Leader {
        match self.found {
            (at, Leader::Gone { .. }) if now >= at => Leader::Gone { since: ms(now - at) },
            (at, found) if now >= at && found != Leader::Heard => found,
            _ if now >= self.hung_up => Leader::HungUp,
            _ => Leader::Heard,
        }
    }

    fn silence(&self, now: u64) -> Duration {
        let answered = Some(self.found).filter(|&(at, found)| now >= at && found == Leader::Heard);
        ms(now.saturating_sub(answered.map_or(self.heard, |(at, _)| at.max(self.heard))))
    }

    fn hear(&mut self, now: u64, of: Leader) {
        (self.heard, self.hung_up, self.found) = (now, u64::MAX, (now, of));
    }
}

/// Voters whose leader meets its fate at the beginning. Each step takes a millisecond.
#[derive(Debug)]
struct Group {
    voters: Vec<Voter>,
    fate: Fate,
    delay: u64,
    /// How far heartbeats are apart.
    period: Duration,
    /// How late each is.
    late: Vec<u64>,
}

impl Group {
    /// Who stands when, until one has won and the others have heard of it.
    fn elect(mut self) -> Vec<(u64, usize)> {
        let (mut stood, mut news) = (Vec::new(), Vec::<(u64, bool)>::new());
        for now in 0..3_000 {
            if news.contains(&(now, true)) {
                return stood;
            }
            if news.contains(&(now, false)) {
                self.voters.iter_mut().for_each(|it| it.hear(now, Leader::Unknown));
            }
            if self.has_heartbeat(now) {
                let without = usize::from(matches!(self.fate, Fate::Unheard(_)));
                self.voters.iter_mut().skip(without).for_each(|it| it.hear(now, Leader::Heard));
            }
            for me in 0..self.voters.len() {
                if self.look(me, now) {
                    stood.push((now, me));
                    let log = self.voters[me].log;
                    let votes = self.voters.iter().filter(|it| it.log <= log).count();
                    news.push((now + self.delay, self.is_majority(votes)));
                }
            }
        }
        stood
    }

    fn has_heartbeat(&self, now: u64) -> bool {
        let (Fate::Late(_) | Fate::Unheard(_)) = self.fate else { return false };
        let mut beats = self.late.iter().zip(1..);
        beats.any(|(late, beat)| now == beat * u64::try_from(self.period.as_millis()).unwrap() + late)
    }

    /// Has a voter take its next step, if it is time to; tells whether it stands.
    fn look(&mut self, me: usize, now: u64) -> bool {
        let voter = &self.voters[me];
        if now < voter.looks && now != voter.hung_up {
            return false;
        }
        let (leader, silence) = (voter.leader(now), voter.silence(now));
        let view = View {
            silence,
            leader,
            rank: u32::try_from(me).unwrap(),
            backed: voter.backed,
            round_trip: ms(0),
        };
        let mut backed = None;
        let step = next(&view);
        let pause = match step {
            Step::Wait(pause) => u64::try_from(pause.as_millis()).unwrap().max(1),
            Step::AskLeader(longest) => {
                let longest = u64::try_from(longest.as_millis()).unwrap();
                let (after, found) = match self.fate {
                    Fate::Ended => (self.delay, Leader::Gone { since: ms(0) }),
                    Fate::Late(late) if late < longest => (late, Leader::Heard),
                    Fate::Unheard(_) if me > 0 => (290, Leader::Heard),
                    Fate::CutOff | Fate::Late(_) | Fate::Unheard(_) => (longest, Leader::Silent),
                };
                self.voters[me].found = (now + after, found);
                after
            }
            Step::Canvass => {
                backed = Some(self.is_majority(self.votes(me, now)));
                2 * self.delay
            }
            Step::Stand => {
                self.voters[me].hear(now, Leader::Unknown);
                1
            }
        };
        (self.voters[me].backed, self.voters[me].looks) = (backed, now + pause);
        step == Step::Stand
    }

    /// Whether so many are a majority of the voters and their leader.
    fn is_majority(&self, votes: usize) -> bool {
        votes * 2 > self.voters.len() + 1
    }

    fn votes(&self, me: usize, now: u64) -> usize {
        let asked = now + self.delay;
        let log = &self.voters[me].log;
        let would_vote = |it: &&Voter| would_vote(it.leader(asked), it.silence(asked), &it.log, log);
        let others = self.voters.iter().enumerate().filter(|(it, _)| *it != me).map(|(_, it)| it);
        1 + others.filter(would_vote).count()
    }
}

/// Groups of three and of five, whose logs and moments differ a little.
fn group(fate: Fate) -> impl Strategy<Value = Group> {
    let voter = (0_u64..20, 20_u64..35, 1_u64..3);
    let late = match fate {
        Fate::Late(late) | Fate::Unheard(late) => late,
        Fate::Ended | Fate::CutOff => 1,
    };
    let voters = prop::sample::select(vec![2_usize, 4])
        .prop_flat_map(move |count| prop::collection::vec(voter.clone(), count));
    (voters, 1_u64..10, prop::collection::vec(0..late, 5)).prop_map(move |(voters, delay, late)| {
        let voter = |(heard, hung_up, log)| Voter {
            heard,
            hung_up: if fate == Fate::Ended { hung_up } else { u64::MAX },
            found: (heard, Leader::Heard),
            backed: None,
            looks: heard,
            log,
        };
        Group { voters: voters.into_iter().map(voter).collect(), fate, delay, period: HEARTBEAT, late }
    })
}

proptest! {
    #[test]
    fn a_leader_whose_process_ends_is_replaced_at_once_by_the_first_who_stands(group in group(Fate::Ended)) {
        let stood = group.elect();
        prop_assert_eq!(stood.len(), 1, "{:?}", stood);
        prop_assert!(stood[0].0 < 350, "{:?}", stood);
    }

    #[test]
    fn a_leader_that_is_cut_off_is_replaced_soon_by_the_first_who_stands(group in group(Fate::CutOff)) {
        let stood = group.elect();
        prop_assert_eq!(stood.len(), 1, "{:?}", stood);
        prop_assert!((1_700..2_000).contains(&stood[0].0), "{:?}", stood);
    }

    #[test]
    fn nobody_stands_while_the_leader_is_only_late(group in group(Fate::Late(1_190))) {
        prop_assert_eq!(group.elect(), vec![]);
    }

    #[test]
    fn nobody_stands_when_a_calm_leader_is_suddenly_late(group in group(Fate::Late(690))) {
        prop_assert_eq!(Group { period: 2 * HEARTBEAT, ..group }.elect(), vec![]);
    }

    #[test]
    fn one_who_has_lost_the_way_to_the_leader_unseats_nobody_whom_the_others_hear_late(
        group in group(Fate::Unheard(890)),
    ) {
        prop_assert_eq!(group.elect(), vec![]);
    }
}
