//! Adding and removing people.

use super::node_support::{self, NeedsUpgrade};
use crate::state::{State, Transaction};
use proto::model::{Cluster, PersonId, Timestamp, User};

/// The most people a cluster has: all of them are written with each change of one.
pub const PEOPLE_MAX: usize = 1_000;

/// Says why a person can't be added or removed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PersonError {
    /// Part of the cluster runs a version that does not support the request.
    #[error(transparent)]
    NeedsUpgrade(#[from] NeedsUpgrade),
    /// Someone has the name.
    #[error("user `{0}` already exists: choose another name, or remove that user first")]
    NameTaken(String),
    /// Nobody has it.
    #[error("user `{0}` not found")]
    NotFound(String),
    /// There is no room.
    #[error("the cluster has reached the limit of {PEOPLE_MAX} users")]
    TooMany,
    /// It is being made.
    #[error("the cluster is initializing; try again")]
    NoCluster,
}

/// Adds a person.
pub fn add(state: &State, person: User, now: Timestamp) -> Result<Transaction, PersonError> {
    let cluster = state.cluster().ok_or(PersonError::NoCluster)?;
    if cluster.people.values().any(|other| other.name == person.name) {
        return Err(PersonError::NameTaken(person.name.to_string()));
    }
    if cluster.people.len() >= PEOPLE_MAX {
        return Err(PersonError::TooMany);
    }
    node_support::check_names(state, person.stacks.iter().chain([&person.name]), [])?;
    let mut changed = Cluster::clone(cluster);
    changed.people.insert(person.id, person);
    Ok(Transaction::of_cluster(changed, now))
}

/// Removes the person with a name or an id. From then on their token and certificates are nobody's.
pub fn remove(state: &State, named: &str, now: Timestamp) -> Result<(PersonId, Transaction), PersonError> {
    let cluster = state.cluster().ok_or(PersonError::NoCluster)?;
    let is_meant = |person: &&User| person.name.as_str() == named || person.id.to_string() == named;
    let found = cluster.people.values().find(is_meant).map(|person| person.id);
    let id = found.ok_or_else(|| PersonError::NotFound(named.chars().take(80).collect()))?;
    let mut changed = Cluster::clone(cluster);
    changed.people.remove(&id);
    Ok((id, Transaction::of_cluster(changed, now)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::TestHarness;
    use proto::model::{TokenDigest, UserRole};

    fn person(id: u128, name: &str) -> User {
        User {
            id: PersonId::from_bits(id),
            name: name.parse().unwrap(),
            level: UserRole::Viewer,
            stacks: Default::default(),
            token: TokenDigest([0; 32]),
            created_at: Timestamp(0),
        }
    }

    #[test]
    fn a_name_is_one_persons_until_they_are_removed() {
        let mut harness = TestHarness::new();
        let adding = add(&harness.state, person(1, "eve"), harness.now).unwrap();
        harness.apply(&adding);
        assert_eq!(
            add(&harness.state, person(2, "eve"), harness.now),
            Err(PersonError::NameTaken("eve".into()))
        );
        let (id, removing) = remove(&harness.state, "eve", harness.now).unwrap();
        assert_eq!(id, PersonId::from_bits(1));
        harness.apply(&removing);
        assert!(remove(&harness.state, "eve", harness.now).is_err());
        assert!(add(&harness.state, person(2, "eve"), harness.now).is_ok());
    }
}
