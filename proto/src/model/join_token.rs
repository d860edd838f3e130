//! Join tokens with an expiry time or a limited number of uses.

use super::{Role, Timestamp, TokenDigest};
use serde::{Deserialize, Serialize};

/// How much of a token's digest names it.
const ID_CHARS: usize = 12;

/// What the cluster knows of such a token.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LimitedJoinToken {
    /// What it makes of a node.
    pub role: Role,
    /// What its secret is known by.
    pub token: TokenDigest,
    /// When it was made.
    pub created_at: Timestamp,
    /// From when on it lets nobody in.
    pub expires_at: Option<Timestamp>,
    /// How many more nodes it lets in; `None`: any number.
    pub uses_left: Option<u32>,
}

impl LimitedJoinToken {
    /// What people call it: the beginning of its digest.
    pub fn id(&self) -> String {
        self.token.to_string().chars().take(ID_CHARS).collect()
    }

    /// Whether its time is over.
    pub fn has_expired(&self, now: Timestamp) -> bool {
        self.expires_at.is_some_and(|end| end <= now)
    }
}
