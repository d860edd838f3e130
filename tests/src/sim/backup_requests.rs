//! The requests of a stack's operator: releases, policies, snapshots, restores and moves. Each is sent once, and may be rejected or
//! lost.

use super::{happening::Happening, leader::Waiter, requests::Request, rng::Rng, world::World};
use manager_core::{
    backups::{self, BackupError},
    releases::{self, Deployment},
    requests::stack::NewIds,
    state::{State, Transaction, records::releases::Options},
};
use proto::{
    model::{StackSpec, Timestamp},
    wire::{
        StartStackOperationRequest, StartVolumeOperationRequest, start_stack_operation_request,
        start_volume_operation_request,
    },
};
use std::time::Duration;

impl World {
    /// Makes leaders drive operations from now on.
    pub fn start_backups(&mut self) {
        self.after(Duration::ZERO, Happening::DriveBackups);
    }

    /// Starts an ordered release.
    pub fn release(&mut self, spec: StackSpec, rollback_on_failure: bool) {
        let Some(member) = self.ready_leader() else { return };
        let ids = NewIds::draw(&spec, &mut self.rng);
        self.promises.written.asked(&Request::DeployStack(
            Box::new(spec.clone()),
            Box::new(ids.clone()),
            false,
        ));
        let options = Options { is_ordered: true, rollback_on_failure, ..Options::default() };
        let deployment = Deployment {
            snapshot: None,
            replaced: Default::default(),
            spec,
            contents: Vec::new(),
            logins: Default::default(),
            origin: Default::default(),
            options,
        };
        let started =
            releases::deploy(&self.group.members[member].state, deployment, &ids, self.clock_of(member));
        self.propose(member, vec![started.expect("the stack is valid").transaction], Waiter::Follower);
    }

    /// Sets the backup policy of a volume.
    pub fn set_backup_policy(&mut self, volume: &str, policy: &str) {
        let policy = policy.parse().expect("the policy is valid");
        self.plan_backups(|state, now, _| Ok(backups::set_policy(state, None, volume, Some(policy), now)?.0));
    }

    /// Starts an operation on a volume.
    pub fn operate_on_volume(&mut self, volume: &str, kind: start_volume_operation_request::Kind) {
        let request =
            StartVolumeOperationRequest { volume: volume.to_owned(), kind: Some(kind), ..Default::default() };
        self.plan_backups(|state, now, ids| Ok(backups::start(state, None, &request, now, ids)?.transaction));
    }

    /// Starts an operation on a stack.
    pub fn operate_on_stack(&mut self, stack: &str, kind: start_stack_operation_request::Kind) {
        let request = StartStackOperationRequest {
            stack: stack.to_owned(),
            kind: Some(kind),
            is_partial: true,
            dry_run: false,
        };
        self.plan_backups(|state, now, ids| {
            Ok(backups::start_for_stack(state, None, &request, now, ids)?.transaction)
        });
    }

    fn plan_backups(
        &mut self,
        plan: impl FnOnce(&State, Timestamp, &mut Rng) -> Result<Transaction, BackupError>,
    ) {
        let Some(member) = self.ready_leader() else { return };
        let now = self.wall_of(member);
        match plan(&self.group.members[member].state, now, &mut self.rng) {
            Ok(transaction) => self.propose(member, vec![transaction], Waiter::Follower),
            Err(error) => self.note(format_args!("a backup request is rejected: {error}")),
        }
    }
}
