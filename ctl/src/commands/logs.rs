//! `logs`.

use super::{
    Session,
    container_stream::open_task,
    log_search::LogSearch,
    resolve_target::{self, ResolvedTarget},
    service::logs::{Wanted, options, show, show_search},
};
use crate::{
    args::views::LogsArgs,
    client::Client,
    error::CliError,
    output::{
        logs::{Composer, Style},
        times,
    },
};
use docker_core::container::names::{find_or_first, has_container, is_own};
use proto::wire::{LogOptions, SearchLogsRequest, container_output::Kind, container_request::Action};

/// Shows the output of one container as it was written, and that of a service headed by its tasks.
pub async fn run(session: &Session, args: LogsArgs) -> Result<(), CliError> {
    let LogsArgs { follow, since, until, tail, timestamps, target } = args;
    let wanted = Wanted { follow, tail: &tail, since: since.as_deref(), until: until.as_deref() };
    let options = options(wanted, times::now_ms())?;
    let client = session.client().await?;
    let style = Style { raw: false, timestamps, resolve: true, task_ids: false, shorten: true };
    let mut search = None;
    let task = match resolve_target::by(&client, &target).await? {
        ResolvedTarget::Task(task) => {
            if follow && !is_own(&task) && has_container(&task) {
                search = Box::pin(search_task(session, &client, &task.id, options)).await?;
            }
            *task
        }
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
    // Opened in either case: it fails if the task's node is down, while a search only warns.
    let mut log = open_task(&client, &task, Action::Logs(options)).await?;
    if let Some(search) = &mut search {
        drop(log);
        while let Some(batch) = search.next().await? {
            for line in batch.lines {
                session.printer.written(composer.line(&task.id, line))?;
            }
        }
    } else {
        while let Some(kind) = log.next().await? {
            let Kind::Log(chunk) = kind else { continue };
            if !chunk.warning.is_empty() {
                session.printer.note(&format!("shoal: warning: {}", chunk.warning));
            }
            for line in chunk.lines {
                session.printer.written(composer.line(&task.id, line))?;
            }
        }
    }
    for (task, end) in composer.missing_ends() {
        session.printer.written(composer.line(&task, end))?;
    }
    Ok(())
}

/// Opens a task's log as a search, which resumes. Returns `None` if the managers are unreachable.
async fn search_task<'a>(
    session: &'a Session,
    client: &Client,
    task: &str,
    options: LogOptions,
) -> Result<Option<LogSearch<'a>>, CliError> {
    let request =
        SearchLogsRequest { service: task.to_owned(), options: Some(options), ..Default::default() };
    match LogSearch::open(session, client, request).await {
        Err(error) if error.may_be_about_this_node() => Ok(None),
        opened => opened.map(Some),
    }
}
