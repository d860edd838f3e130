//! Everything a manager decides, as pure functions: no I/O, no clock, no randomness, no tasks.
//!
//! [`state`] is what the managers replicate. Each loop looks at a snapshot of it and answers with a
//! [`Decision`]; [`reconcile::pass`] runs them all, and is the only thing the manager's shell and the
//! simulation call. `now` and new ids are arguments. That is what lets whole clusters run in one
//! thread from one seed.
//!
//! The modules form layers, with [`reconcile`] at the top and [`state`] at the bottom; `docs/design/architecture.md` has the order.
//!
//! | Module | Decides |
//! | --- | --- |
//! | [`requests`] | whether an API request is valid, and the transaction that it becomes |
//! | [`authz`] | what a user may read and change |
//! | [`liveness`] | which nodes are ready, down or lost |
//! | [`orchestrator`] | which tasks exist; restarts and evictions |
//! | [`updater`] | rolling updates and rollbacks |
//! | [`allocator`], [`ipam`] | the addresses and other resources that services and tasks get |
//! | [`scheduler`] | which node a task goes to, or why to none |
//! | [`measured_memory`] | which samples of the tasks' memory are stored |
//! | [`volumes`] | where data is, and where tasks must run to find it |
//! | [`backups`] | snapshots, restores and moves of volumes |
//! | [`replication`] | which volumes are replicated, where, and when they fail over |
//! | [`alerts`] | when an incident fires and resolves, and which channels are notified |
//! | [`rebalancer`] | which tasks move to another node |
//! | [`autoscaler`] | how many replicas a service needs |
//! | [`cron`] | when a scheduled job runs |
//! | [`image_watch`] | when an image's tag is resolved, and what a new digest leads to |
//! | [`images`] | the cluster's own images, their replicas, and the sources of downloads |
//! | [`builds`] | who may build, and on which node |
//! | [`releases`] | the order of a deployment's updates, its outcome, and its rollback |
//! | [`sources`] | a stack's repository, stored file and variables, and when a commit is deployed |
//! | [`stacks`] | the start order within a stack, and what is removed with it |
//! | [`payloads`] | which versions of secrets and configs are dropped |
//! | [`networks`] | each node's view of its networks, and published ports |
//! | [`routes`] | the edge service, and the proxies' configuration |
//! | [`certificates`] | which certificates are ordered, renewed and served |
//! | [`encryption`] | keys, stages and key rotation of the encrypted data path |
//! | [`reaper`] | which finished tasks and services are deleted |
//! | [`dispatch`] | the assignments and network updates that each node is sent |
//! | [`cluster`] | membership, elections, certificates, backups, feature levels |
//! | [`replacement`] | which worker replaces a lost manager |
//! | [`node_loss`] | what depends on a single node |
//! | [`node_removal`] | what is removed with a node |
//! | [`events`] | the events between two states |
//! | [`log_positions`] | where an interrupted log stream resumes |
//! | [`log_search`] | the inputs and the merge of a log search |
//! | [`queries`] | slots, placement filters, disruption budgets, ownership and lookups, for all rules |
//! | `scope` | which services and networks a pass examines |
//! | `moment` | how long to wait from a timestamp that a fast clock wrote |

pub mod alerts;
pub mod allocator;
mod amounts;
pub mod authz;
pub mod autoscaler;
pub mod backups;
pub mod builds;
pub mod certificates;
pub mod cluster;
pub mod cron;
mod decision;
pub mod dispatch;
pub mod encryption;
pub mod events;
pub mod image_watch;
pub mod images;
pub mod ipam;
pub mod liveness;
pub mod log_positions;
pub mod log_search;
pub mod measured_memory;
mod moment;
pub mod networks;
pub mod node_loss;
pub mod node_removal;
pub mod orchestrator;
pub mod payloads;
pub mod queries;
pub mod reaper;
pub mod rebalancer;
pub mod reboots;
pub mod reconcile;
pub mod releases;
pub mod replacement;
pub mod replication;
pub mod requests;
pub mod routes;
pub mod scheduler;
pub mod scope;
pub mod sources;
pub mod stacks;
pub mod state;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
pub mod updater;
pub mod volumes;

pub use decision::{CHANGES_MAX, Decision};

#[cfg(test)]
#[global_allocator]
static MEMORY: proto::testing::Counted = proto::testing::Counted;
