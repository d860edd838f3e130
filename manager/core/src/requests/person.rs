//! Adds and removes users, and rotates and expires their tokens.

use crate::state::{State, Transaction};
use proto::model::{Cluster, PersonId, Timestamp, TokenDigest, User, user::TokenExpiry};

/// The most people a cluster has: all of them are written with each change of one.
pub const PEOPLE_MAX: usize = 1_000;

/// Says why a person can't be added or removed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PersonError {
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
    let mut changed = Cluster::clone(cluster);
    changed.people.insert(person.id, person);
    Ok(Transaction::of_cluster(changed, now))
}

/// Removes the person with a name or an id. From then on their token and certificates are nobody's.
pub fn remove(state: &State, named: &str, now: Timestamp) -> Result<(PersonId, Transaction), PersonError> {
    let cluster = state.cluster().ok_or(PersonError::NoCluster)?;
    let id = find(cluster, named)?.id;
    let mut changed = Cluster::clone(cluster);
    changed.people.remove(&id);
    Ok((id, Transaction::of_cluster(changed, now)))
}

/// Replaces a user's token. Certificates name the user's ID, so the new `id` revokes them all. The default lifetime is that of
/// the old token.
pub fn rotate(
    state: &State,
    named: &str,
    id: PersonId,
    token: TokenDigest,
    lifetime_ms: Option<u64>,
    now: Timestamp,
) -> Result<(User, Transaction), PersonError> {
    let cluster = state.cluster().ok_or(PersonError::NoCluster)?;
    let old = find(cluster, named)?;
    let lifetime_ms = lifetime_ms.or(old.expiry.map(|expiry| expiry.lifetime_ms)).unwrap_or(0);
    let user = User { id, token, expiry: TokenExpiry::after(lifetime_ms, now), ..old.clone() };
    let mut changed = Cluster::clone(cluster);
    changed.people.remove(&old.id);
    changed.people.insert(id, user.clone());
    Ok((user, Transaction::of_cluster(changed, now)))
}

/// Marks the tokens that are due as expired, if there are any.
pub fn expire(state: &State, now: Timestamp) -> Option<Transaction> {
    let cluster = state.cluster()?;
    let is_due = |expiry: TokenExpiry| !expiry.is_reached && expiry.at <= now;
    if !cluster.people.values().any(|user| user.expiry.is_some_and(is_due)) {
        return None;
    }
    let mut changed = Cluster::clone(cluster);
    for expiry in changed.people.values_mut().filter_map(|user| user.expiry.as_mut()) {
        expiry.is_reached |= expiry.at <= now;
    }
    Some(Transaction::of_cluster(changed, now))
}

fn find<'a>(cluster: &'a Cluster, named: &str) -> Result<&'a User, PersonError> {
    let found =
        cluster.people.values().find(|user| user.name.as_str() == named || user.id.to_string() == named);
    found.ok_or_else(|| PersonError::NotFound(named.chars().take(80).collect()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        authz::{self, Proof},
        testing::TestHarness,
    };
    use proto::model::UserRole;

    fn person(id: u128, name: &str) -> User {
        User {
            id: PersonId::from_bits(id),
            name: name.parse().unwrap(),
            level: UserRole::Viewer,
            stacks: Default::default(),
            stack_prefixes: Default::default(),
            token: TokenDigest([0; 32]),
            expiry: None,
            created_at: Timestamp(0),
        }
    }

    #[test]
    fn expiry_and_rotation_end_the_token_and_its_certificates() {
        let valid = |state: &State, user: &User| {
            [Proof::Token(user.token), Proof::Certificate(user.id)]
                .map(|proof| authz::find(state, proof).is_some())
        };
        let (mut harness, end) = (TestHarness::new(), Timestamp(100));
        let old = User { expiry: TokenExpiry::after(100, Timestamp(0)), ..person(1, "ci") };
        harness.apply(&add(&harness.state, old.clone(), Timestamp(0)).unwrap());
        assert_eq!((valid(&harness.state, &old), expire(&harness.state, Timestamp(99))), ([true; 2], None));
        harness.apply(&expire(&harness.state, end).unwrap());
        assert_eq!((valid(&harness.state, &old), expire(&harness.state, end)), ([false; 2], None));

        let (new, rotation) =
            rotate(&harness.state, "ci", PersonId::from_bits(2), TokenDigest([2; 32]), None, end).unwrap();
        harness.apply(&rotation);
        assert_eq!([valid(&harness.state, &old), valid(&harness.state, &new)], [[false; 2], [true; 2]]);
        assert_eq!(new.expiry.unwrap().at, Timestamp(200));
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
