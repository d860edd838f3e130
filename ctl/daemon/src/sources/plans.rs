//! Dry runs of a followed stack: `shoal stack diff` on the repository's head, as the calling user.

use super::{checkout::Checkout, follower::resolve_arg, service::SourcesService};
use docker_core::words::short_commit;
use manager::caller::Caller;
use manager_core::{
    sources::{self, OutputBuffer, previews, renderings},
    state::{
        State,
        records::sources::{Repository, Source, Trigger},
    },
};
use proto::{error_chain::full_chain, model::Name, wire::EditStackResponse};
use worker::BuildOutput;

impl SourcesService {
    /// Returns what the requested run of a source would change. A failure is only a warning, because the request may be one step
    /// toward a working stack.
    pub(super) async fn plan(
        &self,
        state: &State,
        stack: &Name,
        source: &Source,
        caller: Caller,
    ) -> EditStackResponse {
        let response = match &source.repository {
            Some(repository) if source.template.is_none() => {
                Box::pin(self.diff(state, stack, source, repository, caller)).await
            }
            _ => Ok(EditStackResponse::default()),
        };
        let mut response = response.unwrap_or_else(|cause| EditStackResponse {
            warnings: vec![cause],
            is_unknown: true,
            ..Default::default()
        });
        (response.stack, response.version) = (stack.to_string(), sources::version(state, stack));
        response
    }

    async fn diff(
        &self,
        state: &State,
        stack: &Name,
        source: &Source,
        repository: &Repository,
        caller: Caller,
    ) -> Result<EditStackResponse, String> {
        let _permit = self.shared.dry_runs.acquire().await;
        let checkout = Checkout::of(&self.node, repository)
            .await
            .map_err(|cause| format!("cannot fetch the repository: {cause}"))?;
        let [mut stdout, mut stderr] = [(); 2].map(|()| OutputBuffer::default());
        let collect = |chunk| match chunk {
            BuildOutput::Stdout(bytes) => stdout.push(&bytes),
            BuildOutput::Stderr(bytes) => stderr.push(&bytes),
        };
        let trigger = repository.request.map_or(Trigger::Commit, |it| it.trigger);
        let args = ["diff", "--exit-code", resolve_arg(trigger)].map(String::from).into();
        let inherited = previews::with_inherited(state, source.clone());
        let code = checkout
            .run(stack, &inherited, args, caller, collect)
            .await
            .map_err(|error| full_chain(&error))?;
        let (changes, messages) = (stdout.output(), &stderr.output().text);
        if code > 1 {
            return Err(format!(
                "the deployment would fail: {}",
                messages.trim().trim_start_matches("shoal: error: ")
            ));
        }
        let warnings = messages.lines().filter_map(|line| line.strip_prefix("shoal: warning: "));
        let mut warnings = Vec::from_iter(warnings.map(str::to_owned));
        if changes.offset > 0 {
            warnings.push("the diff is long, and its beginning is omitted".to_owned());
        }
        if let Some(rejected) = source.rendering.as_ref().filter(|it| it.is_rejected) {
            let result = match trigger {
                Trigger::Sync => "this deploys it again, unless a later commit has replaced it",
                _ => "the run fails, unless the stack's files or images have changed since",
            };
            warnings
                .push(format!("a user has rolled back commit {}: {result}", short_commit(&rejected.commit)));
        }
        // A dry run builds nothing, so this may be the only sign of new code.
        let (old, new) = (renderings::deployed_commit(state, stack, source), &checkout.head);
        let commit = match old {
            _ if old == new.commit => String::new(),
            "" => format!("+ commit {} {}\n", short_commit(&new.commit), new.subject),
            _ => format!("~ commit {} -> {} {}\n", short_commit(old), short_commit(&new.commit), new.subject),
        };
        let differs = code == 1 || !commit.is_empty();
        let changes = if code == 1 { commit + &changes.text } else { commit };
        Ok(EditStackResponse { changes, differs, warnings, ..Default::default() })
    }
}
