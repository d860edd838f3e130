//! The `StackSources` service. The auth layer sends its RPCs to the leader.

use super::{Shared, lock, ssh_key};
use crate::node::Node;
use manager::{
    caller::caller_of,
    clock::{Clock, new_id, new_secret},
    consensus::{author::Author, store::ProposeError},
    rpc::{author_of, of_propose, of_source},
};
use manager_core::{
    sources::{self, Generated, SourceError, previews},
    state::{Refusal, State, Transaction, records::sources::Source},
};
use proto::{
    model::{Name, UserRole},
    wire::{self, plan_run_request, stack_run, stack_sources_server},
};
use std::sync::{Arc, Weak};
use tonic::{Request, Response, Status};

/// Serves `shoal.v1.StackSources`.
pub(crate) struct SourcesService {
    pub(super) node: Node,
    pub(super) shared: Arc<Shared>,
}

impl SourcesService {
    pub(crate) fn server(node: Node, shared: Arc<Shared>) -> stack_sources_server::StackSourcesServer<Self> {
        stack_sources_server::StackSourcesServer::new(Self { node, shared })
    }

    pub(super) async fn state(&self) -> Result<State, Status> {
        self.node.serving_manager()?.store().current().await.map_err(of_propose)
    }

    /// Stores a source with its audit event, and decides again if that was stale. Returns the source as it was decided.
    pub(super) async fn change(
        &self,
        author: &Author,
        stack: &Name,
        action: String,
        decide: impl Fn(&State) -> Result<Source, SourceError>,
    ) -> Result<wire::StackSource, Status> {
        let manager = self.node.serving_manager()?;
        loop {
            let state = self.state().await?;
            let source = decide(&state).map_err(of_source)?;
            let mut transaction = Transaction::of(vec![sources::store(&state, stack, source.clone())]);
            previews::detach(&state, stack, &source, &mut transaction, Clock::wall());
            transaction.changes.extend(author.deed(&state, vec![action.clone()]));
            match manager.store().propose(transaction).await {
                Ok(_) => {
                    return Ok(sources::view(
                        &manager.store().latest(),
                        author.person.as_ref(),
                        stack,
                        &source,
                        0,
                        Clock::wall(),
                    ));
                }
                Err(ProposeError::Refused(Refusal::Stale { .. })) => {}
                Err(error) => return Err(of_propose(error)),
            }
        }
    }
}

/// Resolves the name or the ID of a stack, which need not exist.
pub(super) fn stack_name(state: &State, text: &str) -> Result<Name, Status> {
    match text.parse().ok().and_then(|id| state.stack(id)) {
        Some(stack) => Ok(stack.spec.name.clone()),
        None => text.parse().map_err(|error| Status::invalid_argument(format!("invalid stack: {error}"))),
    }
}

fn followed_name(state: &State, request: &wire::FollowStackRequest) -> Result<Name, Status> {
    match request.previews {
        Some(_) => previews::template_name(&request.stack).map_err(of_source),
        None => stack_name(state, &request.stack),
    }
}

fn generate(stack: &Name) -> Result<Generated, Status> {
    let mut seed = [0; 32];
    getrandom::fill(&mut seed).map_err(|error| Status::internal(error.to_string()))?;
    let (ssh_key, deploy_key) = ssh_key::from_seed(&seed, &format!("shoal-{stack}"));
    Ok(Generated { operator: new_id(), webhook: new_secret(), ssh_key, deploy_key })
}

#[proto::rpc_service]
impl stack_sources_server::StackSources for SourcesService {
    async fn follow_stack(
        &self,
        request: Request<wire::FollowStackRequest>,
    ) -> Result<Response<wire::StackSource>, Status> {
        let (author, request) = (author_of(&request)?, request.into_inner());
        let stack = followed_name(&self.state().await?, &request)?;
        let generated = generate(&stack)?;
        let decide = |state: &State| {
            sources::follow(state, author.person.as_ref(), &stack, &request, &generated, Clock::wall())
        };
        // It is recorded only if the URL is valid, and so has no credentials.
        let action = format!("stack {stack} ({})", request.url);
        self.change(&author, &stack, action, decide).await.map(Response::new)
    }

    async fn unfollow_stack(
        &self,
        request: Request<wire::StackSourceName>,
    ) -> Result<Response<wire::StackSource>, Status> {
        let (author, stack) =
            (author_of(&request)?, stack_name(&self.state().await?, &request.get_ref().stack)?);
        let decide = |state: &State| sources::unfollow(state, author.person.as_ref(), &stack);
        self.change(&author, &stack, format!("stack {stack}"), decide).await.map(Response::new)
    }

    async fn sync_stack(
        &self,
        request: Request<wire::SyncStackRequest>,
    ) -> Result<Response<wire::StackSource>, Status> {
        let (author, request) = (author_of(&request)?, request.into_inner());
        let stack = stack_name(&self.state().await?, &request.stack)?;
        let decide = |state: &State| {
            if request.confirmed_run != 0 {
                return sources::answer(state, author.person.as_ref(), &stack, request.confirmed_run);
            }
            let source =
                sources::sync(state, author.person.as_ref(), &stack, request.overwrite_project_files)?;
            sources::confirm_run(state, source, request.is_confirmed)
        };
        self.change(&author, &stack, format!("stack {stack}"), decide).await.map(Response::new)
    }

    async fn plan_run(
        &self,
        request: Request<wire::PlanRunRequest>,
    ) -> Result<Response<wire::EditStackResponse>, Status> {
        let (author, caller, state) = (author_of(&request)?, caller_of(&request)?, self.state().await?);
        let user = author.person.as_ref();
        let response = match request.into_inner().request {
            Some(plan_run_request::Request::Follow(follow)) => {
                let stack = followed_name(&state, &follow)?;
                let generated = generate(&stack)?;
                let source = sources::follow(&state, user, &stack, &follow, &generated, Clock::wall())
                    .map_err(of_source)?;
                if source.repository.as_ref().is_some_and(|it| it.deploy_key == generated.deploy_key) {
                    let warnings = vec!["the changes are unknown until the repository has the deploy key that following creates".to_owned()];
                    let version = sources::version(&state, &stack);
                    wire::EditStackResponse {
                        stack: stack.to_string(),
                        version,
                        warnings,
                        is_unknown: true,
                        ..Default::default()
                    }
                } else {
                    self.plan(&state, &stack, &source, caller).await
                }
            }
            Some(plan_run_request::Request::Sync(sync)) => {
                let stack = stack_name(&state, &sync.stack)?;
                let source =
                    sources::sync(&state, user, &stack, sync.overwrite_project_files).map_err(of_source)?;
                self.plan(&state, &stack, &source, caller).await
            }
            None => return Err(Status::invalid_argument("the request has nothing to plan")),
        };
        Ok(Response::new(response))
    }

    async fn poll_stack(
        &self,
        request: Request<wire::StackSourceName>,
    ) -> Result<Response<wire::PollStackResponse>, Status> {
        let (author, state) = (author_of(&request)?, self.state().await?);
        let stack = stack_name(&state, &request.get_ref().stack)?;
        let source = sources::open(&state, author.person.as_ref(), &stack).map_err(of_source)?;
        let repository = source.repository.ok_or_else(|| of_source(SourceError::NotFollowing(stack)))?;
        self.shared.polls.push(&repository.url.remote);
        Ok(Response::new(wire::PollStackResponse {}))
    }

    async fn edit_stack(
        &self,
        request: Request<wire::EditStackRequest>,
    ) -> Result<Response<wire::EditStackResponse>, Status> {
        let (author, caller) = (author_of(&request)?, caller_of(&request)?);
        Box::pin(self.edit(&author, caller, request.into_inner())).await.map(Response::new)
    }

    async fn get_stack_source(
        &self,
        request: Request<wire::GetStackSourceRequest>,
    ) -> Result<Response<wire::StackSource>, Status> {
        let (author, request, state) = (author_of(&request)?, request.into_inner(), self.state().await?);
        let (user, stack) = (author.person.as_ref(), stack_name(&state, &request.stack)?);
        let source = state.source(&stack);
        if !sources::is_visible(user, &stack) || (source.is_none() && state.stack_named(&stack).is_none()) {
            return Err(Status::not_found(format!("stack `{}` not found", request.stack)));
        }
        let mut view = sources::view(
            &state,
            user,
            &stack,
            source.unwrap_or(&Source::default()),
            request.first_run,
            Clock::wall(),
        );
        let last = view.git.as_mut().and_then(|git| git.runs.last_mut());
        if let Some(run) = last.filter(|run| run.state() == stack_run::State::Running)
            && user.is_none_or(|user| user.level >= UserRole::Operator)
            && let Some(buffer) = lock(&self.shared.outputs).get(&stack).and_then(Weak::upgrade)
        {
            let output = lock(&buffer).output().clone();
            (run.output, run.output_offset) = (output.text, output.offset);
        }
        Ok(Response::new(view))
    }

    async fn list_stack_sources(
        &self,
        request: Request<wire::ListStackSourcesRequest>,
    ) -> Result<Response<wire::ListStackSourcesResponse>, Status> {
        let (author, state) = (author_of(&request)?, self.state().await?);
        Ok(Response::new(wire::ListStackSourcesResponse {
            sources: sources::list(&state, author.person.as_ref(), Clock::wall()),
        }))
    }
}
