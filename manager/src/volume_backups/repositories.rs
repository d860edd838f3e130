//! The addresses and passwords of a backup set's repositories.

use super::{VolumeBackups, steps::hostname};
use crate::recovery::backup::BackupKey;
use manager_core::state::{
    State,
    records::backups::{BackupSet, Location, SetId},
};
use proto::wire::{ResticRepository, restic_repository};
use ring::hmac;
use tonic::Status;

impl VolumeBackups {
    /// Returns what a step needs to open the current repository at a location.
    pub(super) fn repository(&self, set: &BackupSet, location: Location) -> Result<ResticRepository, Status> {
        self.repository_of(set, location, set.generation(location))
    }

    /// Like [`Self::repository`], for any generation.
    pub(super) fn repository_of(
        &self,
        set: &BackupSet,
        location: Location,
        generation: usize,
    ) -> Result<ResticRepository, Status> {
        let state = self.store.latest();
        let secret = state.cluster().map(|cluster| &cluster.backups.key).filter(|secret| !secret.is_empty());
        let secret = secret.ok_or_else(|| Status::internal("the cluster has no backup key"))?;
        let location = match (location, &state.backups().target) {
            (Location::Node(node), _) => restic_repository::Location::Holder(self.steps.peer(node)?),
            (Location::Bucket, Some(target)) => restic_repository::Location::Bucket(target.into()),
            (Location::Bucket, None) => {
                return Err(Status::failed_precondition(
                    "the cluster has no bucket any more: set one with `shoal swarm backup target set`",
                ));
            }
        };
        let password = password(&BackupKey::of_secret(secret), set.id);
        Ok(ResticRepository { path: set.repository_path(generation), password, location: Some(location) })
    }
}

/// Derives the password of a set's repositories. Users repeat this with `openssl`, so it never changes.
pub(super) fn password(key: &BackupKey, set: SetId) -> String {
    let key = hmac::Key::new(hmac::HMAC_SHA256, key.to_string().as_bytes());
    hex::encode(hmac::sign(&key, set.to_string().as_bytes()))
}

/// Returns `on node NAME` or `in the bucket`.
pub(super) fn describe(state: &State, location: Location) -> String {
    match location {
        Location::Node(node) => format!("on node {}", hostname(state, node)),
        Location::Bucket => "in the bucket".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_is_the_one_that_openssl_derives() {
        // printf %s 0000000000000000000000001 | openssl dgst -sha256 -hmac SHLBAK-1-secret
        assert_eq!(
            password(&BackupKey::of_secret("secret"), "0000000000000000000000001".parse().unwrap()),
            "76693c84b2d173c6032690d649684a63f6ca99b0ce2e0edb7799337a5c876f4e"
        );
    }
}
