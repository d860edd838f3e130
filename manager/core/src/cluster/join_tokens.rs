//! Join token validation: which token admits a new node, in which role, and until when.

use crate::state::Transaction;
use proto::model::{Cluster, Role, Timestamp, TokenDigest};
use sha2::{Digest, Sha256};

/// A newcomer who may come in.
#[derive(Debug, Clone, PartialEq)]
pub struct Admission {
    /// What they are.
    pub role: Role,
    /// What has to happen together with the addition of their node: a token with a number of uses has one less then. Of two
    /// who come with the last one, one finds that the cluster has changed.
    pub transaction: Transaction,
}

/// Why nobody is let in.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Refused {
    /// The cluster has no such token.
    #[error(
        "the join token is not valid; it may have been rotated, revoked or used up: run `shoal swarm \
         join-token` on a manager"
    )]
    Unknown,
    /// Its time is over.
    #[error("the join token has expired: get a new one with `shoal swarm join-token` on a manager")]
    Expired,
}

/// What the managers know a secret by. Only digests are compared: how long that takes tells nothing of the secret.
pub fn digest(secret: &str) -> TokenDigest {
    TokenDigest(Sha256::digest(secret).into())
}

/// Decides about a newcomer with the secret part of a join token.
pub fn admit(cluster: &Cluster, secret: &str, now: Timestamp) -> Result<Admission, Refused> {
    let shown = digest(secret);
    let standing =
        [(Role::Worker, &cluster.join_tokens.worker), (Role::Manager, &cluster.join_tokens.manager)];
    if let Some((role, _)) = standing.into_iter().find(|(_, secret)| digest(secret) == shown) {
        return Ok(Admission { role, transaction: Transaction::default() });
    }
    let place = cluster.grants.iter().position(|grant| grant.token == shown).ok_or(Refused::Unknown)?;
    let grant = &cluster.grants[place];
    if grant.has_expired(now) {
        return Err(Refused::Expired);
    }
    let transaction = match grant.uses_left {
        None => Transaction::default(),
        Some(uses) => {
            let mut changed = Cluster::clone(cluster);
            match uses.saturating_sub(1) {
                0 => drop(changed.grants.remove(place)),
                left => changed.grants[place].uses_left = Some(left),
            }
            Transaction::of_cluster(changed, now)
        }
    };
    Ok(Admission { role: grant.role, transaction })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        requests::grant,
        state::{Change, Refusal},
        testing::{TestHarness, node},
    };
    use proto::model::LimitedJoinToken;
    use std::time::Duration;

    fn harness(uses_left: Option<u32>, life: Option<Duration>) -> TestHarness {
        let mut harness = TestHarness::new();
        harness.edit_cluster(|cluster| {
            cluster.join_tokens.worker = "w".into();
            cluster.join_tokens.manager = "m".into();
        });
        let now = harness.now;
        let expires_at = life.map(|life| now + life);
        let token = digest("some");
        let made = LimitedJoinToken { role: Role::Manager, token, created_at: now, expires_at, uses_left };
        let adding = grant::add(&harness.state, made, now).unwrap();
        harness.apply(&adding);
        harness
    }

    fn come(harness: &TestHarness, secret: &str, number: u32) -> Result<(Role, Transaction), Refused> {
        let mut admission = admit(harness.state.cluster().unwrap(), secret, harness.now)?;
        admission.transaction.changes.push(Change::PutNode(Box::new(node(number).build())));
        Ok((admission.role, admission.transaction))
    }

    #[test]
    fn the_standing_tokens_let_in_as_what_they_are_for_and_nothing_else_does() {
        let harness = harness(None, None);
        for (secret, role) in [("w", Role::Worker), ("m", Role::Manager), ("some", Role::Manager)] {
            assert_eq!(come(&harness, secret, 1).map(|(role, _)| role), Ok(role));
        }
        assert_eq!(come(&harness, "other", 1), Err(Refused::Unknown));
        assert_eq!(come(&harness, "", 1), Err(Refused::Unknown));
    }

    #[test]
    fn a_token_lets_in_as_many_as_it_says() {
        let mut harness = harness(Some(2), None);
        for number in 1..=2 {
            let (_, joining) = come(&harness, "some", number).unwrap();
            harness.apply(&joining);
        }
        assert_eq!(come(&harness, "some", 3), Err(Refused::Unknown));
    }

    #[test]
    fn of_two_who_come_with_the_last_use_one_is_let_in() {
        let harness = harness(Some(1), None);
        let [one, other] = [1, 2].map(|number| come(&harness, "some", number).unwrap().1);
        let mut state = harness.state.clone();
        state.apply(&one).unwrap();
        assert!(matches!(state.apply(&other), Err(Refusal::Stale { .. })));
        assert_eq!(state.nodes().count(), 1);
    }

    #[test]
    fn a_token_ends_when_its_time_is_over() {
        let mut harness = harness(Some(5), Some(Duration::from_secs(60)));
        harness.now = harness.now + Duration::from_millis(59_999);
        assert!(come(&harness, "some", 1).is_ok());
        harness.now = harness.now + Duration::from_millis(1);
        assert_eq!(come(&harness, "some", 1), Err(Refused::Expired));
    }
}
