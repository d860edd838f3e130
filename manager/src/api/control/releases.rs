//! The RPCs that list and roll back the releases of a stack.

use super::{ControlService, stacks};
use crate::{
    clock::{Clock, RandomIds},
    consensus::store::ProposeError,
    rpc::status::{of_find, of_propose, of_stack_denial},
};
use manager_core::{
    queries::find,
    releases::{self, RollbackError, Started},
    requests::safe_rollback,
    sources,
    state::{
        Change, State,
        records::releases::{Origin, Outcome, Release},
    },
};
use proto::{
    model::{Name, StackService},
    wire::{
        self, ApplyStackResponse, ListReleasesRequest, ListReleasesResponse, RollbackStackRequest, release,
    },
};
use tonic::{Request, Status};
use tracing::info;

const MESSAGE_BYTES_MAX: usize = 500;
const COMMIT_BYTES_MAX: usize = 100;
const SNAPSHOT_ID_BYTES_MAX: usize = 64;

impl ControlService {
    pub(super) async fn list_releases(
        &self,
        request: Request<ListReleasesRequest>,
    ) -> Result<ListReleasesResponse, Status> {
        let state = self.state().await?;
        let ListReleasesRequest { stack, with_specs } = request.into_inner();
        let stack = find::stack(&state, &stack).map_err(of_find)?;
        let describe = if with_specs { view_with_spec } else { view };
        Ok(ListReleasesResponse {
            releases: state.releases(stack.id).iter().map(|it| describe(&state, it)).collect(),
        })
    }

    pub(super) async fn rollback_stack(
        &self,
        request: Request<RollbackStackRequest>,
    ) -> Result<ApplyStackResponse, Status> {
        let RollbackStackRequest { stack, to, message, force, dry_run } = request.into_inner();
        let (origin, to) = (self.origin(String::new(), message)?, (to > 0).then_some(to));
        self.refresh_unwritten(None).await?;
        loop {
            let state = self.state().await?;
            let stack = find::stack(&state, &stack).map_err(of_find)?;
            if self.store.author().is_some_and(|author| !author.has_stack(&stack.spec.name)) {
                return Err(Status::permission_denied(format!(
                    "stack {} is outside your stacks",
                    stack.spec.name
                )));
            }
            let started =
                releases::rollback(&state, stack, to, origin.clone(), &mut RandomIds, self.clock.now());
            let started = started.map_err(|error| match error {
                RollbackError::Rejected(problems) => stacks::of_refusals(problems),
                RollbackError::NotFound(..) => Status::not_found(error.to_string()),
                _ => Status::failed_precondition(error.to_string()),
            })?;
            stacks::check_volumes(&state, &started.whole, &[])?;
            if !force {
                safe_rollback::check_volumes(&state, &started.transaction)
                    .map_err(|error| Status::failed_precondition(error.to_string()))?;
            }
            let restored = started.transaction.changes.iter().find_map(|change| match change {
                Change::AddRelease { release, .. } => release.restores,
                _ => None,
            });
            let lost = restored
                .or(to)
                .map(|number| releases::unrestorable(&state, stack, number))
                .unwrap_or_default();
            if let Some(service) = lost.first().filter(|_| !force) {
                return Err(Status::failed_precondition(format!(
                    "service {service} was pruned, and the last release with its spec is no longer kept: deploy files that have \
                     it, or roll back without it with --force"
                )));
            }
            let source = sources::rolled_back(&state, &stack.spec.name, &started, Clock::wall());
            let Started { whole, mut transaction, release, .. } = started;
            transaction.changes.extend(source);
            self.check_route_secrets(&state, &transaction)?;
            if dry_run {
                if let Some(author) = self.store.author() {
                    author.sign(&state, vec![transaction]).map_err(of_stack_denial)?;
                }
                let changes = whole.changes.iter().map(stacks::wire_change).collect();
                return stacks::answer(self, &whole.state, &whole, None, &[], changes, Vec::new());
            }
            if !transaction.changes.is_empty() {
                match self.store.propose(transaction).await {
                    Ok(_) => info!(stack = %stack.id, "stack rolled back"),
                    Err(ProposeError::Refused(refusal)) if stacks::came_first(&refusal) => continue,
                    Err(error) => return Err(of_propose(error)),
                }
            }
            // Steps and jobs are not among the changes, and the client must not wait for them.
            let restored = whole.state.stack(whole.stack).into_iter().flat_map(|it| &it.spec.services);
            let mut names: Vec<Name> = restored.map(|one| one.spec.name.clone()).collect();
            let changes: Vec<_> = whole.changes.iter().map(stacks::wire_change).collect();
            names.retain(|name| changes.iter().any(|it| it.after.is_some() && it.name == name.as_str()));
            return stacks::answer(
                self,
                &self.store.snapshot(),
                &whole,
                release,
                &names,
                changes,
                Vec::new(),
            );
        }
    }

    /// Validates the description of a release, and adds the caller.
    pub(super) fn origin(&self, commit: String, message: String) -> Result<Origin, Status> {
        for (field, text, limit) in
            [("commit", &commit, COMMIT_BYTES_MAX), ("message", &message, MESSAGE_BYTES_MAX)]
        {
            if text.len() > limit || text.contains(char::is_control) {
                return Err(Status::invalid_argument(format!(
                    "invalid release {field}: use one line of at most {limit} bytes"
                )));
            }
        }
        Ok(Origin {
            user: self.person().map(|user| (user.id, user.name.clone())),
            commit,
            message,
            snapshot: String::new(),
        })
    }

    /// Validates the ID of the snapshot that precedes a release.
    pub(super) fn snapshot_id(&self, id: String) -> Result<String, Status> {
        if id.len() > SNAPSHOT_ID_BYTES_MAX || !id.bytes().all(|byte| byte.is_ascii_alphanumeric()) {
            return Err(Status::invalid_argument(
                "invalid release snapshot: use the ID that `shoal stack snapshot` prints",
            ));
        }
        Ok(id)
    }
}

fn view_with_spec(state: &State, release: &Release) -> wire::Release {
    let payloads = release.spec.payloads.iter().zip(&release.payloads);
    let versions =
        payloads.filter_map(|(spec, stored)| Some((format!("{} {}", spec.kind, spec.name), (*stored)?.1)));
    wire::Release {
        spec: Some(release.spec.as_ref().into()),
        payload_versions: versions.collect(),
        ..view(state, release)
    }
}

pub(super) fn view(state: &State, release: &Release) -> wire::Release {
    let service = |StackService { spec, .. }: &StackService| wire::ReleaseService {
        name: spec.name.to_string(),
        image: spec.task.container.image.clone(),
        changed: release.progress.services.contains_key(&spec.name),
        is_step: releases::is_step(&release.spec, &spec.name),
        waiting_for: releases::waiting_for(state, release, &spec.name).unwrap_or_default(),
        withdrawn: !release.is_running() && release.withholds(&spec.name),
        follows_promotion: release.withholds(&spec.name)
            && releases::awaited_canary(state, release, &spec.name).is_some(),
    };
    let (outcome, failure) = match &release.progress.end {
        None => (release::State::Running, None),
        Some((_, Outcome::Succeeded)) => (release::State::Succeeded, None),
        Some((_, Outcome::Superseded)) => (release::State::Superseded, None),
        Some((_, Outcome::Failed(failure))) => (release::State::Failed, Some(failure)),
    };
    wire::Release {
        number: release.number,
        state: outcome.into(),
        user: release.origin.user.as_ref().map(|(_, name)| name.to_string()).unwrap_or_default(),
        created_at: release.created_at.0,
        ended_at: release.progress.end.as_ref().map_or(0, |(at, _)| at.0),
        commit: release.origin.commit.clone(),
        message: release.origin.message.clone(),
        snapshot: release
            .snapshot
            .map_or_else(|| release.origin.snapshot.clone(), manager_core::backups::snapshot_id),
        restores: release.restores.unwrap_or(0),
        rollback_on_failure: release.options.rollback_on_failure,
        awaits_promotion: releases::awaits_promotion(state, release),
        left_over: release.left_over.iter().map(Name::to_string).collect(),
        services: release.spec.services.iter().map(service).collect(),
        failure: failure.map(|failure| wire::ReleaseFailure {
            service: failure.service.to_string(),
            reason: failure.reason.clone(),
            task_id: failure.task.map(|task| task.to_string()).unwrap_or_default(),
            rolled_back_by: failure.rolled_back_by.unwrap_or(0),
        }),
        ..Default::default()
    }
}
