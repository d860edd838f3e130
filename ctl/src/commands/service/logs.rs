//! `service logs`.

use super::Session;
use crate::{
    args::service::LogsArgs,
    client::Client,
    commands::log_search::LogSearch,
    error::CliError,
    output::{
        logs::{Composer, Style},
        quote, tasks, times,
    },
    parse::{number, since},
};
use docker_core::log_order::{LogOrder, PAUSE};
use proto::{
    model::Problems,
    wire::{
        GetServiceRequest, GetTaskRequest, ListNodesRequest, LogChunk, LogOptions, LogsRequest, Node,
        SearchLogsRequest,
    },
};
use std::{pin::pin, time::Duration};
use tokio_stream::StreamExt;
use tonic::{Code, Status};

/// Lines shown of the log of a task that failed, and how long we wait for them.
const LAST_LINES: u64 = 10;
const LAST_LINES_WAIT: Duration = Duration::from_secs(2);

/// Which lines are shown, in words.
#[derive(Debug, Clone, Copy)]
pub struct Wanted<'a> {
    /// Whether to go on.
    pub follow: bool,
    /// How many from the end.
    pub tail: &'a str,
    /// From when.
    pub since: Option<&'a str>,
    /// Until when.
    pub until: Option<&'a str>,
}

/// Shows the output of a service or task.
pub async fn run(session: &Session, args: LogsArgs) -> Result<(), CliError> {
    search(session, &args, SearchLogsRequest { service: args.target.clone(), ..Default::default() }).await
}

/// Prints the lines that `args` selects from the service or stack of `target`, including those of past tasks.
pub async fn search(session: &Session, args: &LogsArgs, target: SearchLogsRequest) -> Result<(), CliError> {
    let (options, style) = parse(args)?;
    let request =
        SearchLogsRequest { options: Some(options), grep: args.grep.clone().unwrap_or_default(), ..target };
    show_search(session, &session.client().await?, request, style).await
}

/// Prints the result of a search.
pub async fn show_search(
    session: &Session,
    client: &Client,
    request: SearchLogsRequest,
    style: Style,
) -> Result<(), CliError> {
    let mut batches = LogSearch::open(session, client, request).await?;
    let mut output = Output { session, client, composer: Composer::new(style), nodes: Vec::new() };
    while let Some(batch) = batches.next_or_warning().await? {
        let Some(source) = batch.source else {
            session.printer.warning(&quote::one_line(&batch.warning));
            continue;
        };
        if !output.composer.knows(&source.task_id) {
            output.composer.learn_source(&source);
        }
        output
            .chunk(LogChunk { task_id: source.task_id, lines: batch.lines, warning: batch.warning })
            .await?;
    }
    output.end()
}

/// Returns the selection of lines and their style.
fn parse(args: &LogsArgs) -> Result<(LogOptions, Style), Problems> {
    let options = options(wanted(args), times::now_ms())?;
    let style = Style {
        raw: args.raw,
        timestamps: args.timestamps,
        resolve: !args.no_resolve,
        task_ids: !args.no_task_ids,
        shorten: !args.no_trunc,
    };
    Ok((options, style))
}

/// Shows the lines of all tasks of a service, or of one.
pub async fn show(
    session: &Session,
    client: &Client,
    target: String,
    options: LogOptions,
    style: Style,
) -> Result<(), CliError> {
    let mut output = Output { session, client, composer: Composer::new(style), nodes: Vec::new() };
    if !style.raw {
        let answer = client.control().list_nodes(ListNodesRequest {}).await.map_err(CliError::cluster)?;
        output.nodes = answer.into_inner().nodes;
    }
    let is_task = !options.follow
        && client.control().get_service(GetServiceRequest { service: target.clone() }).await.is_err();
    let mut order = LogOrder::new(options.follow || is_task);
    let stream = client
        .control()
        .logs(LogsRequest { target, options: Some(options) })
        .await
        .map_err(CliError::cluster)?;
    let mut chunks = pin!(stream.into_inner().timeout(PAUSE));
    let ended = loop {
        match chunks.next().await {
            Some(Ok(Ok(chunk))) => output.chunks(order.add(chunk)).await?,
            Some(Ok(Err(status))) => break Err(CliError::cluster(status)),
            // A node is slow, or gone: what has come is shown, also to who ends this now.
            Some(Err(_)) => output.chunks(order.rest()).await?,
            None => break Ok(()),
        }
    };
    output.chunks(order.rest()).await?;
    ended?;
    output.end()
}

fn wanted(args: &LogsArgs) -> Wanted<'_> {
    Wanted {
        follow: args.follow,
        tail: &args.tail,
        since: args.since.as_deref(),
        until: args.until.as_deref(),
    }
}

/// Reads what is wanted.
pub fn options(wanted: Wanted<'_>, now_ms: i64) -> Result<LogOptions, Problems> {
    let mut problems = Problems::default();
    let tail = match wanted.tail {
        "all" => None,
        count => problems.take("--tail", number::large_count(count)),
    };
    let mut time = |option, text: Option<&str>| {
        text.and_then(|text| problems.take(option, since::parse_ms(text, now_ms)))
    };
    let (since, until) = (time("--since", wanted.since), time("--until", wanted.until));
    problems.finish(LogOptions { follow: wanted.follow, tail, since, until, stdout: true, stderr: true })
}

struct Output<'a> {
    session: &'a Session,
    client: &'a Client,
    composer: Composer,
    nodes: Vec<Node>,
}

impl Output<'_> {
    async fn chunks(&mut self, chunks: Vec<LogChunk>) -> Result<(), CliError> {
        for chunk in chunks {
            self.chunk(chunk).await?;
        }
        Ok(())
    }

    async fn chunk(&mut self, chunk: LogChunk) -> Result<(), CliError> {
        let says_something = !chunk.lines.is_empty() || !chunk.warning.is_empty();
        if says_something && !self.composer.knows(&chunk.task_id) {
            self.learn(&chunk.task_id).await?;
        }
        if !chunk.warning.is_empty() {
            let (task, warning) = (self.composer.head(&chunk.task_id), quote::one_line(&chunk.warning));
            self.session.printer.note(&format!("shoal: warning: {task}: {warning}"));
        }
        for line in chunk.lines {
            let printed = self.composer.line(&chunk.task_id, line);
            self.session.printer.written(printed)?;
        }
        Ok(())
    }

    /// A task that was forgotten meanwhile keeps its id as its name.
    async fn learn(&mut self, task_id: &str) -> Result<(), CliError> {
        let answer = self.client.control().get_task(GetTaskRequest { task: task_id.to_owned() }).await;
        match answer {
            Ok(task) => self.composer.learn(&task.into_inner(), &tasks::hostnames(&self.nodes)),
            Err(status) if status.code() == Code::NotFound => {}
            Err(status) => return Err(CliError::cluster(status)),
        }
        Ok(())
    }

    fn end(mut self) -> Result<(), CliError> {
        for (task, end) in self.composer.missing_ends() {
            let printed = self.composer.line(&task, end);
            self.session.printer.written(printed)?;
        }
        Ok(())
    }
}

/// The end of one task's log, as far as it can be had soon, else what the managers keep of it; a failure to read it is not
/// worth more words than the failure it is to explain.
pub async fn last_lines(client: &Client, task: String) -> Vec<String> {
    let lines = end_of_log(client, task.clone()).await;
    if !lines.is_empty() {
        return lines;
    }
    let known = client.control().get_task(GetTaskRequest { task }).await;
    known.ok().and_then(|known| known.into_inner().status).unwrap_or_default().last_lines
}

async fn end_of_log(client: &Client, task: String) -> Vec<String> {
    let mut lines = Vec::new();
    let read = async {
        let options = LogOptions { tail: Some(LAST_LINES), stdout: true, stderr: true, ..Default::default() };
        let request = LogsRequest { target: task, options: Some(options) };
        let mut chunks = client.control().logs(request).await?.into_inner();
        while let Some(chunk) = chunks.message().await? {
            let text = chunk.lines.iter().map(|line| quote::one_line(&String::from_utf8_lossy(&line.data)));
            lines.extend(text.filter(|line| !line.is_empty()));
        }
        Ok::<(), Status>(())
    };
    // What came before the time was over or the stream broke is shown.
    let _ = tokio::time::timeout(LAST_LINES_WAIT, read).await;
    lines
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::{Cli, Command, service::ServiceCommand};
    use clap::Parser;

    fn options_of(line: &[&str]) -> Result<LogOptions, Problems> {
        let words = ["shoal", "service", "logs"].iter().chain(line);
        match Cli::try_parse_from(words).unwrap().command {
            Command::Service(ServiceCommand::Logs(args)) => options(wanted(&args), 100_000),
            other => panic!("not service logs: {other:?}"),
        }
    }

    #[test]
    fn options_are_read_together() {
        let all = options_of(&["web"]).unwrap();
        assert_eq!((all.tail, all.since, all.follow), (None, None, false));
        let some = options_of(&["-f", "-n", "5", "--since", "10s", "web"]).unwrap();
        assert_eq!((some.tail, some.since, some.follow), (Some(5), Some(90_000), true));
        assert_eq!(options_of(&["--until", "5s", "web"]).unwrap().until, Some(95_000));
        assert_eq!(options_of(&["-n", "x", "--since", "later", "web"]).unwrap_err().0.len(), 2);
    }
}
