//! The parts of a tree: leaves with entries, and forks with smaller parts.

use std::{borrow::Borrow, sync::Arc};

/// The most entries or parts in one part. More take longer to copy, and fewer need more memory and steps.
const FULL: usize = 32;
/// Neighbours are joined if one has fewer than a quarter, and both together no more than this.
const JOINED_MAX: usize = FULL * 3 / 4;
/// A part grows by so many places at a time, as many stay as large as they are.
const STEP: usize = 4;

#[derive(Clone)]
pub(super) enum Part<K, V> {
    Leaf(Arc<Vec<(K, V)>>),
    /// Smaller parts. Beside each, except the first, is a key that none in it is below, and all before it are.
    Fork(Arc<Vec<(K, Part<K, V>)>>),
}

impl<K, V> Default for Part<K, V> {
    fn default() -> Self {
        Part::Leaf(Arc::default())
    }
}

/// How many items come before the one wanted.
///
/// It looks at one in four, and then among three. Most parts of a large tree are not in the processor's caches, and so it waits for the
/// memory twice, where a binary search waits at each of its five steps.
pub(super) fn count_before<T>(items: &[T], is_before: impl Fn(&T) -> bool) -> usize {
    let (fours, _) = items.as_chunks::<4>();
    let passed = 4 * fours.iter().filter(|[.., last]| is_before(last)).count();
    passed + items[passed..].iter().take(3).filter(|item| is_before(item)).count()
}

/// The place of the part that a key belongs to.
fn branch_of<K: Borrow<Q>, Q: Ord + ?Sized, P>(parts: &[(K, P)], key: &Q) -> usize {
    // The key beside the first part says nothing.
    count_before(&parts[1..], |(first, _)| first.borrow() <= key)
}

/// The place of a key among entries, or the one that it would have.
fn find<K: Borrow<Q>, Q: Ord + ?Sized, V>(entries: &[(K, V)], key: &Q) -> Result<usize, usize> {
    let place = count_before(entries, |(known, _)| known.borrow() < key);
    if entries.get(place).is_some_and(|(known, _)| known.borrow() == key) { Ok(place) } else { Err(place) }
}

impl<K: Ord + Clone, V: Clone> Part<K, V> {
    pub fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        match self {
            Part::Leaf(entries) => find(entries, key).ok().map(|place| &entries[place].1),
            Part::Fork(parts) => parts[branch_of(parts, key)].1.get(key),
        }
    }

    pub fn get_mut<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<&mut V>
    where
        K: Borrow<Q>,
    {
        match self {
            Part::Leaf(entries) => {
                let place = find(entries, key).ok()?;
                Some(&mut Arc::make_mut(entries)[place].1)
            }
            Part::Fork(parts) => {
                let place = branch_of(parts, key);
                Arc::make_mut(parts)[place].1.get_mut(key)
            }
        }
    }

    /// Enters a value; says whether the key is new.
    pub fn insert_at_root(&mut self, key: K, value: V) -> bool {
        let (is_new, split) = self.insert(key, value);
        if let Some((first, second)) = split {
            let whole = std::mem::take(self);
            // The key beside the first part is not looked at.
            *self = Part::Fork(Arc::new(vec![(first.clone(), whole), (first, second)]));
        }
        is_new
    }

    /// The same; if it had to be parted for that, also gives the second half and the key to be beside it.
    fn insert(&mut self, key: K, value: V) -> (bool, Option<(K, Self)>) {
        match self {
            Part::Leaf(entries) => match find(entries, &key) {
                Ok(place) => {
                    Arc::make_mut(entries)[place].1 = value;
                    (false, None)
                }
                Err(place) => {
                    let half = put(Arc::make_mut(entries), place, (key, value));
                    (true, half.map(|half| (half[0].0.clone(), Part::Leaf(Arc::new(half)))))
                }
            },
            Part::Fork(parts) => {
                let place = branch_of(parts, &key);
                let parts = Arc::make_mut(parts);
                let (is_new, split) = parts[place].1.insert(key, value);
                let half = split.and_then(|second| put(parts, place + 1, second));
                (is_new, half.map(|half| (half[0].0.clone(), Part::Fork(Arc::new(half)))))
            }
        }
    }

    /// Takes a key out; says whether it was there.
    pub fn remove_at_root<Q: Ord + ?Sized>(&mut self, key: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        let was_there = self.remove(key, false);
        while let Part::Fork(parts) = self
            && parts.len() <= 1
        {
            let last = parts.first().map(|(_, part)| part.clone());
            *self = last.unwrap_or_default();
        }
        was_there
    }

    fn remove<Q: Ord + ?Sized>(&mut self, key: &Q, mut is_there: bool) -> bool
    where
        K: Borrow<Q>,
    {
        match self {
            Part::Leaf(entries) => {
                let found = find(entries, key);
                if let Ok(place) = found {
                    Arc::make_mut(entries).remove(place);
                }
                found.is_ok()
            }
            Part::Fork(parts) => {
                let place = branch_of(parts, key);
                // Nothing is copied for a key that is not there.
                if !is_there && Arc::strong_count(parts) > 1 {
                    is_there = parts[place].1.get(key).is_some();
                    if !is_there {
                        return false;
                    }
                }
                let parts = Arc::make_mut(parts);
                if !parts[place].1.remove(key, is_there) {
                    return false;
                }
                let left = parts[place].1.len();
                if left == 0 {
                    parts.remove(place);
                } else if left < FULL / 4 {
                    join_neighbour(parts, place);
                }
                true
            }
        }
    }

    fn len(&self) -> usize {
        match self {
            Part::Leaf(entries) => entries.len(),
            Part::Fork(parts) => parts.len(),
        }
    }

    /// Takes in the part behind it, which is as deep, and the key that is beside that.
    fn append(&mut self, first: K, next: &Self) {
        match (self, next) {
            (Part::Leaf(entries), Part::Leaf(more)) => Arc::make_mut(entries).extend_from_slice(more),
            (Part::Fork(parts), Part::Fork(more)) => {
                let parts = Arc::make_mut(parts);
                let place = parts.len();
                parts.extend_from_slice(more);
                parts[place].0 = first;
            }
            _ => unreachable!("the parts of a fork are equally deep"),
        }
    }
}

impl<K, V> Part<K, V> {
    /// Whether it is the same one, and not only as good.
    pub fn is_same(&self, other: &Self) -> bool {
        match (self, other) {
            (Part::Leaf(entries), Part::Leaf(others)) => Arc::ptr_eq(entries, others),
            (Part::Fork(parts), Part::Fork(others)) => Arc::ptr_eq(parts, others),
            _ => false,
        }
    }
}

/// Puts an item into its place; gives the second half if there were too many.
fn put<T>(items: &mut Vec<T>, place: usize, item: T) -> Option<Vec<T>> {
    if items.len() < FULL {
        insert(items, place, item);
        return None;
    }
    // What comes in order fills one part after the other. One entry goes along, or each of those that come in falling order
    // would have a part of its own.
    if place == items.len() {
        let mut half = items.split_off(place - 1);
        half.push(item);
        return Some(half);
    }
    let middle = items.len() / 2;
    let mut half = items.split_off(middle);
    items.shrink_to_fit();
    match place.checked_sub(middle) {
        Some(place) if place > 0 => insert(&mut half, place, item),
        _ => insert(items, place, item),
    }
    Some(half)
}

fn insert<T>(items: &mut Vec<T>, place: usize, item: T) {
    if items.len() == items.capacity() {
        items.reserve_exact(STEP);
    }
    items.insert(place, item);
}

/// Joins a part with the one before or behind it if there is room.
fn join_neighbour<K: Ord + Clone, V: Clone>(parts: &mut Vec<(K, Part<K, V>)>, place: usize) {
    let fits = |first: usize| {
        parts.get(first + 1).is_some_and(|next| parts[first].1.len() + next.1.len() <= JOINED_MAX)
    };
    let pairs = [place.checked_sub(1), Some(place)];
    if let Some(first) = pairs.into_iter().flatten().find(|&first| fits(first)) {
        let (key, next) = parts.remove(first + 1);
        parts[first].1.append(key, &next);
    }
}
