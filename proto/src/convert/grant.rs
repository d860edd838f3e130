//! Join tokens with bounds.

use crate::{model::LimitedJoinToken, wire};

impl From<&LimitedJoinToken> for wire::JoinGrant {
    fn from(grant: &LimitedJoinToken) -> Self {
        wire::JoinGrant {
            id: grant.id(),
            role: wire::Role::from(grant.role).into(),
            created_at: grant.created_at.0,
            expires_at: grant.expires_at.map(|at| at.0),
            uses_left: grant.uses_left,
        }
    }
}
