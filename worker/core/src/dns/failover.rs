//! Failover between upstream servers: which one is queried next, and whose response the client gets.
//!
//! Queries overlap, so a slow server does not lose its turn. Records from any server win at once. A negative response
//! waits for the servers listed before its sender: the first server often knows private names that the others do not.

use std::collections::BTreeSet;

/// The result of querying one server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    /// It returned records.
    Found,
    /// It reported that there are none.
    NotFound,
    /// It returned an error, is unreachable, or timed out.
    Failed,
}

/// Findings of recent queries. Servers are identified by their index in `resolv.conf`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ServerHistory {
    /// The server that is queried first.
    pub preferred: usize,
    /// The servers that a negative response does not wait for.
    pub unresponsive: BTreeSet<usize>,
}

/// The state of one forwarded query.
#[derive(Debug)]
pub struct Failover {
    history: ServerHistory,
    /// The servers that have not been queried, in the order in which they will be.
    unsent: Vec<usize>,
    /// The servers without an outcome, queried or not.
    pending: BTreeSet<usize>,
    found: Option<usize>,
    /// The first server in the list that sent a negative response.
    not_found: Option<usize>,
}

impl Failover {
    /// Starts a query to this many servers.
    pub fn new(servers: usize, history: ServerHistory) -> Self {
        let mut unsent: Vec<usize> = (0..servers).collect();
        unsent.sort_by_key(|&server| (server != history.preferred, history.unresponsive.contains(&server)));
        Self { history, unsent, pending: (0..servers).collect(), found: None, not_found: None }
    }

    /// Returns the next server to query, if one can still change the result.
    pub fn next_server(&mut self) -> Option<usize> {
        let position = self.unsent.iter().position(|&server| self.is_awaited(server))?;
        Some(self.unsent.remove(position))
    }

    /// Records the outcome of a server.
    pub fn record(&mut self, server: usize, outcome: Outcome) {
        self.pending.remove(&server);
        match outcome {
            Outcome::Found => self.found = Some(server),
            Outcome::NotFound => {
                self.not_found = Some(self.not_found.map_or(server, |other| other.min(server)))
            }
            Outcome::Failed => return,
        }
        self.history.unresponsive.remove(&server);
    }

    /// Whether a negative response has arrived.
    pub fn has_negative(&self) -> bool {
        self.not_found.is_some()
    }

    /// Marks the servers that a negative response waits for as unresponsive, which makes it the winner.
    pub fn stop_waiting(&mut self) {
        let awaited: Vec<usize> = self.awaited().collect();
        self.history.unresponsive.extend(awaited);
    }

    /// Returns the server whose response the client gets, once that is decided.
    pub fn winner(&self) -> Option<usize> {
        self.found.or(self.not_found.filter(|_| self.awaited().next().is_none()))
    }

    /// Returns the history for later queries.
    pub fn into_history(self) -> ServerHistory {
        ServerHistory { preferred: self.winner().unwrap_or(self.history.preferred), ..self.history }
    }

    fn awaited(&self) -> impl Iterator<Item = usize> {
        self.pending.iter().copied().filter(|&server| self.is_awaited(server))
    }

    fn is_awaited(&self, server: usize) -> bool {
        self.not_found.is_none_or(|sender| server < sender && !self.history.unresponsive.contains(&server))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A query that the first two of three servers have been sent.
    fn two_sent() -> Failover {
        let mut failover = Failover::new(3, ServerHistory::default());
        assert_eq!((failover.next_server(), failover.next_server()), (Some(0), Some(1)));
        failover
    }

    #[test]
    fn a_slow_server_overrules_the_negative_response_of_a_later_one() {
        let mut failover = two_sent();
        failover.record(1, Outcome::NotFound);
        assert_eq!((failover.winner(), failover.next_server()), (None, None));
        failover.record(0, Outcome::Found);
        assert_eq!(failover.winner(), Some(0));
    }

    #[test]
    fn a_negative_response_wins_once_the_earlier_servers_have_failed() {
        let mut failover = two_sent();
        failover.record(1, Outcome::NotFound);
        failover.record(0, Outcome::Failed);
        assert_eq!(failover.winner(), Some(1));
    }

    #[test]
    fn a_preferred_server_does_not_hide_the_names_of_an_earlier_one() {
        let mut failover = two_sent();
        failover.record(1, Outcome::Found);
        let mut next = Failover::new(3, failover.into_history());
        assert_eq!(next.next_server(), Some(1));
        next.record(1, Outcome::NotFound);
        assert_eq!((next.winner(), next.next_server()), (None, Some(0)));
    }

    #[test]
    fn a_dead_server_delays_only_one_negative_response() {
        let mut failover = two_sent();
        failover.record(1, Outcome::NotFound);
        failover.stop_waiting();
        assert_eq!(failover.winner(), Some(1));
        let mut next = Failover::new(3, failover.into_history());
        assert_eq!(next.next_server(), Some(1));
        next.record(1, Outcome::NotFound);
        assert_eq!(next.winner(), Some(1));
    }
}
