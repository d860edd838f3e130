//! `logs`.

use super::{
    Session,
    container_stream::open_task,
    resolve_target::{self, ResolvedTarget},
    service::logs::{Wanted, options, show, show_search},
};
use crate::{
    args::views::LogsArgs,
    error::CliError,
    output::{
        logs::{Composer, Style},
        times,
    },
};
use docker_core::container::names::find_or_first;
use proto::wire::{SearchLogsRequest, container_output::Kind, container_request::Action};

/// Shows the output of one container as it was written, and that of a service headed by its tasks.
pub async fn run(session: &Session, args: LogsArgs) -> Result<(), CliError> {
    let LogsArgs { follow, since, until, tail, timestamps, target } = args;
    let wanted = Wanted { follow, tail: &tail, since: since.as_deref(), until: until.as_deref() };
    let options = options(wanted, times::now_ms())?;
    let client = session.client().await?;
    let style = Style { raw: false, timestamps, resolve: true, task_ids: false, shorten: true };
    let task = match resolve_target::by(&client, &target).await? {
        ResolvedTarget::Task(task) => *task,
        ResolvedTarget::Service(tasks) => {
            let shown = if follow {
                // Only a search resumes after a leader change.
                let request = SearchLogsRequest {
                    service: target.clone(),
                    options: Some(options),
                    removed_since: Some(times::now_ms()),
                    ..Default::default()
                };
                Box::pin(show_search(session, &client, request, style)).await
            } else {
                show(session, &client, target.clone(), options, style).await
            };
            match shown {
                // Where managers can't be asked, a container of this node's own stands for its service.
                Err(error) if error.may_be_about_this_node() => {
                    find_or_first(&tasks, &target).ok_or(error)?.clone()
                }
                shown => return shown,
            }
        }
    };
    let mut composer = Composer::new(Style { raw: true, ..style });
    let mut log = open_task(&client, &task, Action::Logs(options)).await?;
    while let Some(kind) = log.next().await? {
        let Kind::Log(chunk) = kind else { continue };
        if !chunk.warning.is_empty() {
            session.printer.note(&format!("shoal: warning: {}", chunk.warning));
        }
        for line in chunk.lines {
            session.printer.written(composer.line(&task.id, line))?;
        }
    }
    for (task, end) in composer.missing_ends() {
        session.printer.written(composer.line(&task, end))?;
    }
    Ok(())
}
