//! Where the other managers are at present.

use super::{Member, RaftId};
use manager_core::state::State;
use std::{
    collections::BTreeMap,
    sync::{Arc, PoisonError, RwLock},
};

/// The managers' present addresses: as the state has them, and as managers have said since that moved. Without a leader nobody can
/// write that into the state, and there may be none before the others know it. Clones share one book.
///
/// Whatever is in it, a message goes only to the member that it is for: its certificate has to name the node.
#[derive(Debug, Clone, Default)]
pub struct AddressBook {
    /// Where this manager is, which it tells the others; empty if it does not say.
    own: Arc<str>,
    entries: Arc<RwLock<Entries>>,
}

#[derive(Debug, Default)]
struct Entries {
    of_state: BTreeMap<RaftId, Member>,
    moved: BTreeMap<RaftId, Moved>,
}

/// A member that is elsewhere than the state has it.
#[derive(Debug)]
struct Moved {
    to: Member,
    /// Where the state had it when it said so: once it has another address there, that is newer.
    from: Option<String>,
}

impl AddressBook {
    /// The book of a manager that others reach at this address.
    pub fn of(own: &str) -> Self {
        Self { own: own.into(), entries: Arc::default() }
    }

    /// Where this manager is.
    pub fn own(&self) -> &str {
        &self.own
    }

    /// Takes the managers and their addresses from the state.
    pub fn read_from(&self, state: &State) {
        let members = state.managers().filter_map(|node| {
            let manager = node.manager.as_ref()?;
            Some((manager.raft_id, Member { node: node.id, addr: manager.addr.clone() }))
        });
        let of_state: BTreeMap<RaftId, Member> = members.collect();
        // Nothing that panics is done under the lock.
        let mut entries = self.entries.write().unwrap_or_else(PoisonError::into_inner);
        entries.moved.retain(|id, moved| {
            let named = of_state.get(id).map(|member| &member.addr);
            // A manager that was just started reads its log again, and knows the others only after that.
            moved.from = moved.from.take().or_else(|| named.cloned());
            moved.from.as_ref() == named
        });
        entries.of_state = of_state;
    }

    /// Notes where a member is, as it says itself or as it was found there; tells whether that is news.
    pub fn found(&self, id: RaftId, member: Member) -> bool {
        if self.find(id).as_ref() == Some(&member) {
            return false;
        }
        let mut entries = self.entries.write().unwrap_or_else(PoisonError::into_inner);
        let from = entries.of_state.get(&id).map(|member| member.addr.clone());
        entries.moved.insert(id, Moved { to: member, from });
        true
    }

    /// A member, if the state names it or it has said where it is.
    pub fn find(&self, id: RaftId) -> Option<Member> {
        let entries = self.entries.read().unwrap_or_else(PoisonError::into_inner);
        entries.moved.get(&id).map(|moved| &moved.to).or_else(|| entries.of_state.get(&id)).cloned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use manager_core::testing::{TestHarness, node};
    use proto::model::NodeId;

    #[test]
    fn what_a_member_says_counts_until_the_state_has_news_of_it() {
        let mut harness = TestHarness::new();
        let one = harness.add(node(1).manager());
        let (book, at) = (AddressBook::default(), |addr: &str| Member { node: one, addr: addr.into() });
        book.read_from(&harness.state);
        assert_eq!(book.find(1), Some(at("node-1:2377")));
        assert!(book.found(1, at("192.0.2.7:2377")) && !book.found(1, at("192.0.2.7:2377")));
        book.read_from(&harness.state);
        assert_eq!(book.find(1), Some(at("192.0.2.7:2377")), "the state has only what was before");
        harness.edit_node(one, |node| node.manager.as_mut().unwrap().addr = "192.0.2.8:2377".into());
        book.read_from(&harness.state);
        assert_eq!(book.find(1), Some(at("192.0.2.8:2377")));
    }

    #[test]
    fn a_member_that_the_state_does_not_name_yet_is_found_where_it_says() {
        let (book, member) =
            (AddressBook::default(), Member { node: NodeId::from_bits(1), addr: "192.0.2.7:2377".into() });
        assert_eq!(book.find(1), None);
        assert!(book.found(1, member.clone()));
        assert_eq!(book.find(1).as_ref(), Some(&member));
        // What is read from the log is older than what it says.
        let mut harness = TestHarness::new();
        harness.add(node(1).manager());
        book.read_from(&harness.state);
        assert_eq!(book.find(1), Some(member));
    }
}
