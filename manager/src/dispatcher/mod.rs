//! Conversations with the agents: who is there, what each is told, what each reports.
//!
//! An agent keeps one session with the leader (other managers pass it on). A session ends with its
//! connection or with the leadership; the agent then opens another one and is told everything anew.

mod attachments;
mod containers;
mod edge_sessions;
mod edge_updates;
mod fanout_limit;
mod hub;
mod loads;
mod log_follower;
mod log_subscription;
mod logs;
mod network_questions;
mod node_queries;
mod registration;
mod reports;
mod responses;
mod service;
mod session;
mod stale_volumes;
mod tables;
mod tunnels;
mod volume_refresh;
mod volume_sizes;
mod wake_requests;

pub use containers::{Containers, Inputs, Outputs};
pub use edge_sessions::ProxiesBehind;
pub use hub::{AWAKE_PERIOD, Hub};
pub use loads::Loads;
pub use log_follower::LogFollower;
pub use log_subscription::{LogFailure, LogSubscription, LogSubscriptions};
pub use logs::{LogBroker, LogStream};
pub use network_questions::{NetworkQuestions, Silence};
pub use node_queries::{NodeQueries, QUERY_TIMEOUT, QueryError};
pub use responses::ResponseCounts;
pub use service::DispatcherService;
pub use tunnels::Tunnels;
pub use volume_refresh::{Refreshed, VolumeRefresh};
pub use volume_sizes::VolumeSizes;
pub use wake_requests::WakeRequests;
