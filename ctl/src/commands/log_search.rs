//! The client's stream of `SearchLogs`. A followed stream resumes after a leader change or a daemon restart.

use super::{Session, retry};
use crate::{
    client::Client,
    error::CliError,
    output::{quote, times},
};
use proto::{
    log_cursor::LogCursor,
    wire::{LogBatch, SearchLogsRequest},
};
use std::time::Duration;
use tonic::{Code, Streaming};

/// Limits the rate of retries when streams fail right after they open.
const RESUME_DELAY: Duration = Duration::from_millis(300);

/// An open search.
pub struct LogSearch<'a> {
    session: &'a Session,
    client: Client,
    batches: Streaming<LogBatch>,
    cursor: LogCursor,
    has_resumed: bool,
}

impl<'a> LogSearch<'a> {
    /// Starts a search.
    pub async fn open(
        session: &'a Session,
        client: &Client,
        request: SearchLogsRequest,
    ) -> Result<Self, CliError> {
        let cursor = LogCursor::new(request.clone(), times::now_ms());
        let batches = client.log_search().search_logs(request).await.map_err(CliError::cluster)?.into_inner();
        Ok(Self { session, client: client.clone(), batches, cursor, has_resumed: false })
    }

    /// Returns the next batch that has lines, or `None` at the end. Prints warnings to stderr.
    pub async fn next(&mut self) -> Result<Option<LogBatch>, CliError> {
        while let Some(batch) = self.next_or_warning().await? {
            if batch.warning.is_empty() {
                return Ok(Some(batch));
            }
            let task = batch.source.map(|source| format!("{}@{}: ", source.service_name, source.hostname));
            self.session.printer.warning(&quote::one_line(&format!(
                "{}{}",
                task.unwrap_or_default(),
                batch.warning
            )));
        }
        Ok(None)
    }

    /// Returns the next batch that has lines or a warning, or `None` at the end.
    pub async fn next_or_warning(&mut self) -> Result<Option<LogBatch>, CliError> {
        loop {
            match self.batches.message().await {
                Ok(Some(mut batch)) => {
                    self.cursor.advance(&mut batch);
                    if !batch.lines.is_empty() || !batch.warning.is_empty() {
                        return Ok(Some(batch));
                    }
                }
                Ok(None) => return Ok(None),
                // The service was removed during the outage.
                Err(status) if self.has_resumed && status.code() == Code::NotFound => return Ok(None),
                Err(status) if self.cursor.follows() && retry::is_lost(&status) => {
                    Box::pin(self.resume()).await?
                }
                Err(status) => return Err(CliError::cluster(status)),
            }
        }
    }

    async fn resume(&mut self) -> Result<(), CliError> {
        self.session.printer.warning("the log stream was interrupted; reconnecting");
        tokio::time::sleep(RESUME_DELAY).await;
        let request = self.cursor.resume();
        self.batches = retry::until_over(self.session, &mut self.client, async |client: &Client| {
            client.log_search().search_logs(request.clone()).await.map(|response| Some(response.into_inner()))
        })
        .await?;
        self.has_resumed = true;
        Ok(())
    }
}
