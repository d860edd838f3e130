//! Sessions of nodes, each of which is woken only for changes that may concern it.

use crate::{
    dispatch::{
        affected_nodes::{AffectedNodes, Concerned, News},
        assignments::SentAssignments,
        network_updates::NetworkUpdates,
    },
    state::{State, Transaction},
};
use proptest::{prelude::*, test_runner::TestCaseError};
use proto::model::{NodeId, Timestamp};
use std::collections::BTreeMap;

/// The sessions of all nodes.
pub(super) struct Sessions {
    state: State,
    audience: AffectedNodes,
    networks: NetworkUpdates,
    all: BTreeMap<NodeId, Session>,
}

/// A session that looks at what is news, and what it would say if it looked at everything.
#[derive(Default)]
struct Session {
    told: SentAssignments,
    whole: SentAssignments,
    news: News,
    is_woken: bool,
}

impl Sessions {
    /// None yet: each begins with the next change.
    pub fn new(state: &State) -> Self {
        Self {
            state: state.clone(),
            audience: AffectedNodes::default(),
            networks: NetworkUpdates::default(),
            all: BTreeMap::new(),
        }
    }

    /// Takes in what was applied, one transaction after the other. For whoever is not woken there is nothing new.
    pub fn follow(&mut self, applied: &[Transaction], now: Timestamp) -> Result<(), TestCaseError> {
        for (number, transaction) in (1..).zip(applied) {
            let events = self.state.apply(transaction).expect("it was applied before").events;
            let concerned = self.audience.of(&self.state, Some(&events));
            let (tables, of_networks) = self.networks.follow(&self.state, now);
            for node in self.state.nodes() {
                let is_new = !self.all.contains_key(&node.id);
                let session = self.all.entry(node.id).or_default();
                session.is_woken |= is_new || of_networks.contains(&node.id);
                match &concerned {
                    Concerned::All => (session.is_woken, session.news) = (true, News::default()),
                    Concerned::Nodes(nodes) => {
                        let tasks = nodes.get(&node.id);
                        session.is_woken |= tasks.is_some();
                        session.news.add(tasks.cloned().unwrap_or_default());
                    }
                }
                // Sessions come to it when they can.
                if number % 3 == 1 && number < applied.len() {
                    continue;
                }
                let say = |told: &mut SentAssignments, news: &News| {
                    told.tell(&self.state, &tables, node.id, news, |_| false)
                };
                let all = say(&mut session.whole, &News::default());
                match std::mem::take(&mut session.is_woken) {
                    true => prop_assert_eq!(say(&mut session.told, &session.news.take()), all),
                    false => prop_assert!(all.is_none(), "{:?} woke nobody for {:?}", events, all),
                }
            }
        }
        Ok(())
    }
}
