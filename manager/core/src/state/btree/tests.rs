//! Maps compared with those of the standard library.

use super::{Map, Set};
use proptest::{collection, prelude::*};
use std::{collections::BTreeMap, sync::Arc};

/// What is done to a map: keys put in or taken out, or changed in place.
fn deeds() -> impl Strategy<Value = Vec<(u8, u16)>> {
    let some = prop_oneof![0u16..4000, any::<u16>()];
    collection::vec((0u8..8, some), 0..200)
}

proptest! {
    #[test]
    fn a_map_has_what_was_put_into_it_in_order_and_clones_stay_as_they_were(deeds in deeds(), cut in 0usize..200, from: u16, to: u16) {
        let (mut map, mut known) = (Map::default(), BTreeMap::new());
        let mut kept = None;
        for (nth, (deed, key)) in deeds.into_iter().enumerate() {
            if nth == cut {
                kept = Some((map.clone(), known.clone()));
            }
            match deed {
                // Neighbours go together, so that parts fill up and run empty.
                0..4 => {
                    for key in key..key.saturating_add(40) {
                        map.insert_mut(key, nth);
                        known.insert(key, nth);
                    }
                }
                4..7 => {
                    for key in key..key.saturating_add(60) {
                        prop_assert_eq!(map.remove_mut(&key), known.remove(&key).is_some());
                    }
                }
                _ => prop_assert_eq!(
                    map.get_mut(&key).map(|value| *value += 1),
                    known.get_mut(&key).map(|value| *value += 1)
                ),
            }
        }
        for (map, known) in [(map, known)].into_iter().chain(kept) {
            prop_assert_eq!(map.size(), known.len());
            prop_assert!(map.iter().eq(known.iter()));
            prop_assert!(known.iter().all(|(key, value)| map.get(key) == Some(value)));
            prop_assert_eq!(map.get(&from), known.get(&from));
            prop_assert!(map.range(from..).eq(known.range(from..)));
            if from <= to {
                prop_assert!(map.range(from..=to).eq(known.range(from..=to)));
                prop_assert!(map.range(from..to).eq(known.range(from..to)));
            }
            prop_assert_eq!(&known.into_iter().collect::<Map<_, _>>(), &map);
        }
    }
}

proptest! {
    #[test]
    fn what_two_maps_have_in_common_is_left_out_of_their_differences(deeds in deeds(), cut in 0usize..200) {
        let (mut map, mut before) = (Map::<u16, Arc<usize>>::default(), Map::default());
        for (nth, (deed, key)) in deeds.into_iter().enumerate() {
            if nth == cut {
                before = map.clone();
            }
            for key in key..key.saturating_add(40 * u16::from(deed % 2) + 1) {
                match deed {
                    0..5 => map.insert_mut(key, Arc::new(nth)),
                    _ => _ = map.remove_mut(&key),
                }
            }
        }
        for (before, map) in [(&before, &map), (&map, &before), (&map, &map), (&Map::default(), &map)] {
            let keys: std::collections::BTreeSet<_> = before.keys().chain(map.keys()).collect();
            let both = keys.into_iter().map(|key| (before.get(key), map.get(key)));
            let is_other = |(one, other): &(Option<&Arc<usize>>, Option<&Arc<usize>>)| {
                one.map(Arc::as_ptr) != other.map(Arc::as_ptr)
            };
            let expected: Vec<_> = both.filter(is_other).collect();
            prop_assert_eq!(map.since(before).collect::<Vec<_>>(), expected);
        }
    }
}

#[test]
fn a_set_is_emptied_from_either_end() {
    for backwards in [false, true] {
        let mut set = Set::default();
        (0..10_000).for_each(|key| set.insert_mut(key));
        for key in 0..10_000 {
            let key = if backwards { 9_999 - key } else { key };
            assert!(set.remove_mut(&key) && !set.remove_mut(&key));
        }
        assert!(set.is_empty() && set.iter().next().is_none());
    }
}
