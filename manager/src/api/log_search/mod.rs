//! The LogSearch service: nodes search their logs, and the leader merges the results.

mod fan_out;
mod reader;
mod validation;

use crate::{
    clock::Clock,
    consensus::{leadership::Leadership, store::Store},
    dispatcher::{Hub, LogSubscriptions},
    rpc::status::{author_of, leader_changing, of_find, of_problems, of_propose},
};
use manager_core::{log_search::Scope, state::State};
use proto::{
    model::User,
    wire::{LogBatch, LogOptions, SearchLogsRequest, log_search_server},
};
use regex::bytes::Regex;
use std::sync::{Arc, atomic::AtomicBool};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::{Request, Response, Status};

/// The batches that may wait for a client, before the nodes wait too.
const QUEUED_BATCHES: usize = 32;

/// Serves `SearchLogs`.
#[derive(Clone)]
pub(crate) struct LogSearchService {
    pub(crate) store: Store,
    pub(crate) leadership: Leadership,
    pub(crate) hub: Hub,
    pub(crate) subscriptions: LogSubscriptions,
    pub(crate) clock: Clock,
}

impl LogSearchService {
    /// Returns the service for a listener.
    pub(crate) fn server(self) -> log_search_server::LogSearchServer<Self> {
        log_search_server::LogSearchServer::new(self)
    }
}

/// What the readers of one RPC share.
struct Search {
    service: LogSearchService,
    grep: Option<Regex>,
    /// The caller's stack patterns; empty for a caller without a limit.
    stacks: Vec<String>,
    /// Makes the readers fetch their remaining lines and end.
    finish: CancellationToken,
    /// Whether a node has a log of the target, with or without matching lines.
    has_logs: AtomicBool,
}

impl Search {
    fn state(&self) -> State {
        self.service.store.snapshot()
    }
}

#[proto::rpc_service]
impl log_search_server::LogSearch for LogSearchService {
    type SearchLogsStream = ReceiverStream<Result<LogBatch, Status>>;

    async fn search_logs(
        &self,
        request: Request<SearchLogsRequest>,
    ) -> Result<Response<Self::SearchLogsStream>, Status> {
        let author = author_of(&request)?;
        let mut request = request.into_inner();
        request.options.get_or_insert(LogOptions { stdout: true, stderr: true, ..LogOptions::default() });
        let grep = validation::check(&request).map_err(of_problems)?;
        let term = self.leadership.my_term().ok_or_else(leader_changing)?;
        let state = self.store.current().await.map_err(of_propose)?;
        let scope =
            Scope::resolve(&author.seen(state), author.person.clone(), &mut request).map_err(of_find)?;
        if scope.omits_removed_tasks(&request) {
            request.removed_since = request.removed_since.or(Some(self.clock.now().0));
        }
        let stacks = author.person.as_ref().map(User::stack_patterns).unwrap_or_default();
        let search = Arc::new(Search {
            service: self.clone(),
            grep,
            stacks,
            finish: CancellationToken::new(),
            has_logs: AtomicBool::new(false),
        });
        let (output, batches) = mpsc::channel(QUEUED_BATCHES);
        tokio::spawn(async move {
            // Cancelling the fan-out aborts its readers, which cancels the nodes' searches.
            let outcome = tokio::select! {
                outcome = fan_out::run(&search, scope, request, &output) => outcome,
                () = search.service.leadership.my_term_changed(Some(term)) => Err(leader_changing()),
                () = output.closed() => Ok(()),
            };
            if let Err(status) = outcome {
                // Fails only if the client is gone.
                let _ = output.send(Err(status)).await;
            }
        });
        Ok(Response::new(ReceiverStream::new(batches)))
    }
}
