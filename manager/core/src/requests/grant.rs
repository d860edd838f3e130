//! Making and revoking join tokens with bounds.

use crate::state::{State, Transaction};
use proto::model::{Cluster, LimitedJoinToken, Timestamp};

/// The most such tokens that a cluster has: all of them are written whenever one is used.
pub const GRANTS_MAX: usize = 1_000;

/// Says why a token can't be made or revoked.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum GrantError {
    /// Nobody has it.
    #[error("join token `{0}` not found: see `shoal swarm join-token ls`")]
    NotFound(String),
    /// There is no room.
    #[error("the cluster has reached the limit of {GRANTS_MAX} limited join tokens: revoke some")]
    TooMany,
    /// It is being made.
    #[error("the cluster is initializing; try again")]
    NoCluster,
}

/// Adds a token. Those whose time is over are forgotten.
pub fn add(state: &State, grant: LimitedJoinToken, now: Timestamp) -> Result<Transaction, GrantError> {
    let cluster = state.cluster().ok_or(GrantError::NoCluster)?;
    let mut changed = Cluster::clone(cluster);
    changed.grants.retain(|grant| !grant.has_expired(now));
    if changed.grants.len() >= GRANTS_MAX {
        return Err(GrantError::TooMany);
    }
    changed.grants.push(grant);
    Ok(Transaction::of_cluster(changed, now))
}

/// Revokes the token that is called so.
pub fn revoke(state: &State, id: &str, now: Timestamp) -> Result<Transaction, GrantError> {
    let cluster = state.cluster().ok_or(GrantError::NoCluster)?;
    let mut changed = Cluster::clone(cluster);
    changed.grants.retain(|grant| grant.id() != id);
    if changed.grants.len() == cluster.grants.len() {
        return Err(GrantError::NotFound(id.chars().take(80).collect()));
    }
    Ok(Transaction::of_cluster(changed, now))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{cluster::join_tokens::digest, testing::TestHarness};
    use proto::model::Role;
    use std::time::Duration;

    fn grant(secret: &str, expires_at: Option<Timestamp>) -> LimitedJoinToken {
        let created_at = Timestamp(0);
        LimitedJoinToken {
            role: Role::Worker,
            token: digest(secret),
            created_at,
            expires_at,
            uses_left: None,
        }
    }

    #[test]
    fn a_revoked_token_is_gone_and_an_expired_one_is_forgotten_with_the_next() {
        let mut harness = TestHarness::new();
        for (secret, expires_at) in [("a", None), ("b", Some(harness.now + Duration::from_secs(1)))] {
            let adding = add(&harness.state, grant(secret, expires_at), harness.now).unwrap();
            harness.apply(&adding);
        }
        let revoking = revoke(&harness.state, &grant("a", None).id(), harness.now).unwrap();
        harness.apply(&revoking);
        assert!(matches!(revoke(&harness.state, "a", harness.now), Err(GrantError::NotFound(_))));
        harness.now = harness.now + Duration::from_secs(1);
        let adding = add(&harness.state, grant("c", None), harness.now).unwrap();
        harness.apply(&adding);
        assert_eq!(harness.state.cluster().unwrap().grants, [grant("c", None)]);
    }
}
