//! Choice of the task that gets a request.

/// The properties of a task that the choice depends on.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Candidate {
    /// Its requests in flight.
    pub active: u32,
    /// Whether it failed recently. It is then chosen only if no other task is left.
    pub is_ejected: bool,
    /// Whether this request already failed on it. It is then never chosen.
    pub is_tried: bool,
}

/// A group of a service's tasks during an update with weighted canaries.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Side {
    /// The tasks of earlier specs.
    Stable,
    /// The tasks of the new spec.
    Canary,
}

impl Side {
    /// Returns the side that a value of `X-Shoal-Canary` forces.
    pub fn forced_by(value: &[u8]) -> Option<Side> {
        if value.eq_ignore_ascii_case(b"always") {
            Some(Side::Canary)
        } else {
            value.eq_ignore_ascii_case(b"never").then_some(Side::Stable)
        }
    }
}

/// The tasks of a service that take new requests.
#[derive(Debug, Clone)]
pub struct Balancer<T> {
    /// All tasks, unless the service has weighted canaries.
    pub stable: Vec<T>,
    /// The weighted canaries.
    pub canary: Vec<T>,
    /// The canaries' share of requests in percent.
    pub weight: u8,
}

impl<T> Default for Balancer<T> {
    fn default() -> Self {
        Self { stable: Vec::new(), canary: Vec::new(), weight: 0 }
    }
}

impl<T> Balancer<T> {
    /// Returns whether there is no task.
    pub fn is_empty(&self) -> bool {
        self.stable.is_empty() && self.canary.is_empty()
    }

    /// Returns the first task that `is_pinned` accepts, within the forced side.
    pub fn pinned(&self, forced: Option<Side>, is_pinned: impl Fn(&T) -> bool) -> Option<&T> {
        self.sides(forced, 0).into_iter().flatten().find(|task| is_pinned(task))
    }

    /// Chooses a side by weight, and there the less busy of two random tasks. Returns `None` if all tasks were tried.
    ///
    /// The other side is used if the chosen one has no healthy task. A forced side is left only if it has no task at all.
    pub fn choose(
        &self,
        forced: Option<Side>,
        random: u64,
        describe: impl Fn(&T) -> Candidate,
    ) -> Option<&T> {
        let [first, second] = self.sides(forced, random % 100);
        let random = random / 100;
        [(first, false), (second, false), (first, true), (second, true)]
            .into_iter()
            .find_map(|(tasks, allows_ejected)| two_choices(tasks, allows_ejected, random, &describe))
    }

    /// Returns the tasks in order of preference, for a roll of 0 to 99.
    fn sides(&self, forced: Option<Side>, roll: u64) -> [&[T]; 2] {
        let (stable, canary, none): (&[T], &[T], &[T]) = (&self.stable, &self.canary, &[]);
        match forced {
            Some(Side::Canary) if !canary.is_empty() => [canary, none],
            Some(Side::Stable) if !stable.is_empty() => [stable, none],
            _ if roll < u64::from(self.weight) => [canary, stable],
            _ => [stable, canary],
        }
    }
}

fn two_choices<'a, T>(
    tasks: &'a [T],
    allows_ejected: bool,
    random: u64,
    describe: &impl Fn(&T) -> Candidate,
) -> Option<&'a T> {
    let load = |task: &T| {
        let candidate = describe(task);
        (!candidate.is_tried && (allows_ejected || !candidate.is_ejected)).then_some(candidate.active)
    };
    // Unless tasks are failing, the cost does not depend on their number.
    let (one, other) = two_of(tasks, random)?;
    if let (Some(one_load), Some(other_load)) = (load(one), load(other)) {
        return Some(if other_load < one_load { other } else { one });
    }
    let eligible: Vec<(&T, u32)> = tasks.iter().filter_map(|task| Some((task, load(task)?))).collect();
    let (one, other) = two_of(&eligible, random.reverse_bits() >> 8)?;
    Some(if other.1 < one.1 { other.0 } else { one.0 })
}

/// Returns two different items, or the only one twice.
fn two_of<T>(items: &[T], random: u64) -> Option<(&T, &T)> {
    let count = items.len() as u64;
    let first = random.checked_rem(count)?;
    let offset = (random / count).checked_rem(count - 1).unwrap_or(0);
    Some((&items[first as usize], &items[((first + 1 + offset) % count) as usize]))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    type Task = (char, Candidate);

    const IDLE: Candidate = Candidate { active: 0, is_ejected: false, is_tried: false };
    const EJECTED: Candidate = Candidate { is_ejected: true, ..IDLE };
    const TRIED: Candidate = Candidate { is_tried: true, ..IDLE };

    fn balancer(stable: &[Task], canary: &[Task], weight: u8) -> Balancer<Task> {
        Balancer { stable: stable.to_vec(), canary: canary.to_vec(), weight }
    }

    /// Returns how many of 600 consecutive random values choose the task.
    fn share(balancer: &Balancer<Task>, forced: Option<Side>, name: char) -> usize {
        let choices = (0..600).filter_map(|random| balancer.choose(forced, random, |task| task.1));
        choices.filter(|task| task.0 == name).count()
    }

    #[test]
    fn idle_tasks_get_equal_shares() {
        let tasks = balancer(&[('a', IDLE), ('b', IDLE), ('c', IDLE)], &[], 0);
        assert_eq!(['a', 'b', 'c'].map(|name| share(&tasks, None, name)), [200; 3]);
    }

    #[test]
    fn the_busiest_task_is_never_chosen() {
        let tasks = balancer(&[('a', IDLE), ('b', Candidate { active: 9, ..IDLE }), ('c', IDLE)], &[], 0);
        assert_eq!(share(&tasks, None, 'b'), 0);
    }

    #[test]
    fn canaries_get_their_weight_unless_a_side_is_forced() {
        let tasks = balancer(&[('a', IDLE)], &[('c', IDLE)], 5);
        let shares = [None, Some(Side::Canary), Some(Side::Stable)].map(|forced| share(&tasks, forced, 'c'));
        assert_eq!(shares, [30, 600, 0]);
    }

    #[test]
    fn a_side_without_healthy_tasks_is_left_unless_it_is_forced() {
        let tasks = balancer(&[('a', IDLE)], &[('c', EJECTED)], 100);
        assert_eq!((share(&tasks, None, 'a'), share(&tasks, Some(Side::Canary), 'c')), (600, 600));
    }

    #[test]
    fn a_side_without_tasks_gets_no_requests_at_any_weight() {
        assert_eq!(share(&balancer(&[], &[('c', IDLE)], 0), None, 'c'), 600);
        assert_eq!(share(&balancer(&[('a', IDLE)], &[], 100), None, 'a'), 600);
    }

    #[test]
    fn a_forced_side_without_tasks_is_ignored() {
        assert_eq!(share(&balancer(&[('a', IDLE)], &[], 5), Some(Side::Canary), 'a'), 600);
    }

    #[test]
    fn an_ejected_task_is_the_last_resort() {
        assert_eq!(share(&balancer(&[('a', EJECTED), ('b', IDLE)], &[], 0), None, 'a'), 0);
        assert_eq!(share(&balancer(&[('a', EJECTED), ('b', TRIED)], &[], 0), None, 'a'), 600);
    }

    #[test]
    fn a_pin_holds_on_either_side_but_not_against_a_forced_one() {
        let tasks = balancer(&[('a', IDLE)], &[('c', IDLE)], 0);
        assert!(tasks.pinned(None, |task| task.0 == 'c').is_some());
        assert!(tasks.pinned(Some(Side::Stable), |task| task.0 == 'c').is_none());
    }

    proptest! {
        #[test]
        fn the_best_class_of_task_is_always_found(
            tasks in prop::collection::vec(any::<(u32, bool, bool)>(), 0..8),
            split in 0usize..8,
            weight in 0u8..=100,
            random in any::<u64>(),
        ) {
            let tasks: Vec<Task> = tasks
                .into_iter()
                .map(|(active, is_ejected, is_tried)| ('t', Candidate { active, is_ejected, is_tried }))
                .collect();
            let (stable, canary) = tasks.split_at(split.min(tasks.len()));
            let chosen = balancer(stable, canary, weight).choose(None, random, |task| task.1).map(|task| task.1);
            let best = tasks.iter().filter(|task| !task.1.is_tried).map(|task| (false, task.1.is_ejected)).min();
            prop_assert_eq!(chosen.map(|task| (task.is_tried, task.is_ejected)), best);
        }
    }
}
