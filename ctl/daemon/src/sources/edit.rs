//! Changes a stack's stored file or variables. It happens on the leader, because no client gets the values.

use super::service::SourcesService;
use deployment::TextDeployment;
use manager::{caller::Caller, consensus::author::Author, rpc::of_source};
use manager_core::{
    sources::{self, Edit, SourceError},
    state::{State, records::sources::Source},
};
use proto::{
    model::{Name, variables::Variables},
    wire::{EditStackRequest, EditStackResponse},
};
use tonic::Status;

impl SourcesService {
    pub(super) async fn edit(
        &self,
        author: &Author,
        caller: Caller,
        request: EditStackRequest,
    ) -> Result<EditStackResponse, Status> {
        let state = self.state().await?;
        if let Some(text) = request.text.clone().filter(|_| request.stack.is_empty()) {
            if let Some(name) = request.unset.first() {
                return Err(Status::invalid_argument(format!(
                    "cannot remove variable {name:?}: no variables are stored"
                )));
            }
            let deployment = text_deployment(&request, text, Variables::from_iter(&request.set));
            let response = self.deploy_text(caller, deployment).await?;
            let version =
                response.stack.parse().map(|stack| sources::version(&state, &stack)).unwrap_or_default();
            return Ok(EditStackResponse { version, ..response });
        }
        let stack = super::service::stack_name(&state, &request.stack)?;
        let set = Variables::from_iter(&request.set);
        let decide = |state: &State| {
            let edit = sources::edit(
                state,
                author.person.as_ref(),
                &stack,
                &set,
                &request.unset,
                &request.env_files,
            )?;
            if !request.version.is_empty() && request.version != sources::version(state, &stack) {
                return Err(SourceError::Changed(stack.clone()));
            }
            if request.text.is_some() && edit.source.repository.is_some() {
                return Err(SourceError::Following(stack.clone()));
            }
            Ok(edit)
        };
        let Edit { source, mut changes } = decide(&state).map_err(of_source)?;

        let is_active = !source.is_suspended;
        let text = source.text.as_ref().filter(|_| is_active && source.repository.is_none());
        let mut response = if let Some(text) = request.text.as_ref().or(text) {
            let is_new_text = source.text.as_ref() != Some(text);
            let resolves_tags = is_new_text || (request.text.is_some() && changes.is_empty());
            if is_new_text {
                changes.insert(0, format!("{} Compose file", if source.text.is_some() { '~' } else { '+' }));
            }
            let (variables, revision) = (source.variables.clone(), source.revision);
            self.deploy_text(
                caller,
                TextDeployment {
                    revision,
                    resolves_tags,
                    ..text_deployment(&request, text.clone(), variables)
                },
            )
            .await?
        } else if !request.dry_run {
            let action = format!("the variables of stack {stack} ({})", changes.join(", "));
            let view = self
                .change(author, &stack, action, |state| {
                    // The dashboard confirms what its preview has shown, also before the upgrade is final.
                    sources::confirm_run(
                        state,
                        decide(state)?.source,
                        request.is_confirmed && state.has_private_defaults(),
                    )
                })
                .await?;
            let run = view.git.filter(|_| !state.backups().is_standby).map_or(0, |git| git.requested_run);
            EditStackResponse { run, ..Default::default() }
        } else if is_active && source.repository.is_some() {
            self.plan(&state, &stack, &source, caller).await
        } else {
            EditStackResponse::default()
        };
        if request.text.is_none() {
            response.warnings.extend(why_only_stored(&state, &stack, &source));
        }
        let details = response.differs.then(|| response.changes.clone());
        Ok(EditStackResponse {
            stack: stack.to_string(),
            version: sources::version(&state, &stack),
            differs: response.differs || !changes.is_empty(),
            changes: changes.into_iter().chain(details).collect::<Vec<_>>().join("\n"),
            ..response
        })
    }

    async fn deploy_text(
        &self,
        caller: Caller,
        deployment: TextDeployment,
    ) -> Result<EditStackResponse, Status> {
        deployment::deploy_text(self.node.manager_channel(caller), deployment).await
    }
}

fn text_deployment(request: &EditStackRequest, text: String, variables: Variables) -> TextDeployment {
    let (stack, prune, dry_run) = (request.stack.clone(), request.prune, request.dry_run);
    TextDeployment {
        stack,
        text,
        variables,
        revision: 0,
        prune,
        resolves_tags: true,
        dry_run,
        is_confirmed: request.is_confirmed,
    }
}

/// Returns the reason why a change of variables deploys nothing.
fn why_only_stored(state: &State, stack: &Name, source: &Source) -> Option<String> {
    let reason = match source {
        Source { repository: Some(_), is_suspended: true, .. } => {
            format!("following is suspended until `shoal stack sync {stack}`")
        }
        Source { repository: Some(_), .. } if state.backups().is_standby => {
            "the cluster is in standby until `shoal swarm backup resume`".to_owned()
        }
        Source { is_suspended: true, .. } => {
            "the stack was rolled back; deploy its file in the dashboard".to_owned()
        }
        Source { repository: None, text: None, .. } => format!(
            "stack {stack} has no stored source. They apply after `shoal stack follow`, or to a file in the dashboard, but not \
             to `shoal stack deploy`"
        ),
        _ => return None,
    };
    Some(format!("the variables are only stored, and nothing is deployed: {reason}"))
}
