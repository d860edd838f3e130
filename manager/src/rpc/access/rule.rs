//! What a rule over an RPC says.

use proto::{convert::REQUEST_BYTES_MAX, model::UserRole};
use std::time::Duration;

/// Who may make a call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Who {
    /// Everyone, even without a certificate.
    Anyone,
    /// Every node of the cluster.
    Node,
    /// People who may look at things, managers, and root on one of them.
    Viewer,
    /// The same, but of people only those who may change things.
    Operator,
    /// The same, but of people only those who may do everything.
    Admin,
    /// Managers only.
    Manager,
}

impl Who {
    /// What a person must be; `None` if it is not for people.
    pub fn level(self) -> Option<UserRole> {
        match self {
            Who::Viewer => Some(UserRole::Viewer),
            Who::Operator => Some(UserRole::Operator),
            Who::Admin => Some(UserRole::Admin),
            Who::Anyone | Who::Node | Who::Manager => None,
        }
    }
}

/// Where a call is answered.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ServedBy {
    /// On the manager that is called.
    Here,
    /// On the leader, wherever it is called.
    Leader,
}

/// What a caller sends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Body {
    /// One message.
    Whole,
    /// Messages as they come up.
    Stream,
}

/// The rule for one RPC.
#[derive(Debug, Clone, Copy)]
pub struct Rule {
    /// Its path in HTTP/2.
    pub path: &'static str,
    /// Who may call it.
    pub who: Who,
    /// Where it is answered.
    pub place: ServedBy,
    /// What is sent in it.
    pub body: Body,
    /// Whether it only reads, so that it may run twice.
    pub reads: bool,
    /// The secret that it hands out, if it does: who takes one is written down, though nothing changes.
    pub hands_out: Option<&'static str>,
    /// Whether also those may call it who have some stacks only. What answers must show and change nothing else.
    pub by_stack: bool,
    /// How long the message may be, with its framing, if it is a whole one.
    pub bytes_max: usize,
    /// How long it may take until the answer begins; `None` where callers send as things come up.
    pub time_max: Option<Duration>,
}

/// What managers accept in one message, and its five bytes of framing.
const BYTES_MAX: usize = REQUEST_BYTES_MAX + 5;
/// How long most calls may take: longer than a change waits for a majority of the managers, and for a leader before that.
const TIME_MAX: Duration = Duration::from_secs(30);

impl Rule {
    /// The same, but it hands out a secret.
    pub(super) const fn handing_out(self, secret: &'static str) -> Self {
        Self { hands_out: Some(secret), ..self }
    }

    /// The same, also for those who have some stacks only.
    pub(super) const fn by_stack(self) -> Self {
        Self { by_stack: true, ..self }
    }

    /// The same, but it may take so long.
    pub(super) const fn within(self, longest: Duration) -> Self {
        Self { time_max: Some(longest), ..self }
    }

    /// The same, but its message may be no longer than that.
    pub(super) const fn of_bytes(self, bytes_max: usize) -> Self {
        Self { bytes_max, ..self }
    }
}

pub(super) const fn rule(path: &'static str, who: Who, place: ServedBy) -> Rule {
    let (bytes_max, time_max) = (BYTES_MAX, Some(TIME_MAX));
    Rule {
        path,
        who,
        place,
        body: Body::Whole,
        reads: false,
        hands_out: None,
        by_stack: false,
        bytes_max,
        time_max,
    }
}

pub(super) const fn read(path: &'static str, who: Who, place: ServedBy) -> Rule {
    Rule { reads: true, ..rule(path, who, place) }
}

pub(super) const fn stream(path: &'static str, who: Who, place: ServedBy) -> Rule {
    Rule { body: Body::Stream, time_max: None, ..rule(path, who, place) }
}
