//! What managers answer about the unlock key.

use super::UnlockKey;
use crate::{
    clock::Clock,
    consensus::store::{ProposeError, Store},
    rpc::status::{author_of, of_propose},
};
use manager_core::{
    cluster::autolock::{self, LockError},
    state::{Refusal, State, Transaction},
};
use proto::{
    model::{ClusterSpec, Timestamp},
    wire::{GetUnlockKeyRequest, RotateUnlockKeyRequest, UnlockKeyResponse, locks_server},
};
use tonic::{Request, Response, Status};
use tracing::info;

/// Answers people.
pub struct LocksService {
    store: Store,
    clock: Clock,
}

impl LocksService {
    /// The service for a listener.
    pub fn server(store: Store, clock: Clock) -> locks_server::LocksServer<Self> {
        locks_server::LocksServer::new(Self { store, clock })
    }
}

/// Has all managers ask for an unlock key after a restart, if they do not yet, as `shoal swarm update --autolock` does.
pub async fn lock_all(store: &Store, now: Timestamp) -> Result<(), Status> {
    loop {
        let state = store.current().await.map_err(of_propose)?;
        let cluster = state.cluster().ok_or_else(|| Status::unavailable("there is no cluster yet"))?;
        let spec = ClusterSpec { autolock: true, ..cluster.spec.clone() };
        let locked = autolock::with_settings(cluster, spec, UnlockKey::new_secret);
        match store.propose(Transaction::of_cluster(locked, now)).await {
            // Somebody else changed the cluster at the same moment.
            Err(ProposeError::Refused(Refusal::Stale { .. })) => {}
            done => return done.map(drop).map_err(of_propose),
        }
    }
}

fn shown(state: &State) -> UnlockKeyResponse {
    let secret = state.cluster().map(|cluster| cluster.lock.key.as_str()).filter(|secret| !secret.is_empty());
    UnlockKeyResponse {
        key: secret.map_or_else(String::new, |secret| UnlockKey::of_secret(secret).to_string()),
    }
}

#[proto::rpc_service]
impl locks_server::Locks for LocksService {
    async fn get_unlock_key(
        &self,
        _: Request<GetUnlockKeyRequest>,
    ) -> Result<Response<UnlockKeyResponse>, Status> {
        Ok(Response::new(shown(&self.store.current().await.map_err(of_propose)?)))
    }

    async fn rotate_unlock_key(
        &self,
        request: Request<RotateUnlockKeyRequest>,
    ) -> Result<Response<UnlockKeyResponse>, Status> {
        let store = self.store.by(author_of(&request)?);
        loop {
            let state = store.current().await.map_err(of_propose)?;
            let rotated = autolock::rotate(&state, self.clock.now(), UnlockKey::new_secret());
            let rotated =
                rotated.map_err(|error: LockError| Status::failed_precondition(error.to_string()))?;
            match store.propose(rotated).await {
                Ok(_) => break,
                // Somebody else changed the cluster at the same moment.
                Err(ProposeError::Refused(Refusal::Stale { .. })) => {}
                Err(error) => return Err(of_propose(error)),
            }
        }
        info!("unlock key rotated");
        Ok(Response::new(shown(&store.snapshot())))
    }
}
