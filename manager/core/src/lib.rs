//! Everything a manager decides, as pure functions: no I/O, no clock, no randomness, no tasks.
//!
//! [`state`] is what the managers replicate. Each loop looks at a snapshot of it and answers with a
//! [`Decision`]; [`reconcile::pass`] runs them all, and is the only thing the manager's shell and the
//! simulation call. `now` and new ids are arguments. That is what lets whole clusters run in one
//! thread from one seed.
//!
//! | Module | Decides |
//! | --- | --- |
//! | [`liveness`] | which nodes are up, down or lost for good |
//! | `moment` | how long is waited from a time that a clock ahead has written |
//! | [`updater`] | how a new spec, or the previous one, gets to a service's tasks |
//! | [`orchestrator`] | which tasks there are, when one is replaced, when a replacement starts |
//! | [`cron`] | when a job on a schedule runs |
//! | [`orchestrator::enforcer`] | which tasks have to leave their node |
//! | [`orchestrator::taints`] | which tasks a node does not take, or not for long |
//! | [`rebalancer`] | which tasks are better off on another node |
//! | `budget` | how many tasks of a service may be taken down just now |
//! | [`allocator`] | when a service has what the cluster hands out |
//! | [`scheduler`] | which node a task goes to, or why to none |
//! | [`stacks`] | what of a stack waits for what, and what of it goes |
//! | [`orchestrator::volume_binding`] | which volumes a task has to find again |
//! | [`image_watch`] | when an image's tag is looked up, and what a new digest leads to |
//! | [`reaper`] | what is forgotten |
//! | [`cluster::join_tokens`] | whom a join token lets in |
//! | [`authz`] | what a person may change and see |
//! | [`payloads`] | who needs which content of secrets and configs |
//! | [`networks::ports`] | which ports services hold, and which one they get that name none |
//! | [`ipam`] | which addresses a network has, and who gets which |
//! | [`networks`] | what a node knows of the networks it takes part in |
//! | [`dispatch::assignments`] | what a node is told |
//! | [`dispatch::affected_nodes`] | which nodes may have to be told something |
//! | [`dispatch::connection_drain`] | when a task that gets connections may be stopped |
//! | [`dispatch::network_acks`] | how far a node is with what it was told of networks |
//! | [`dispatch::network_updates`] | both for all nodes of a leadership |
//! | [`events`] | what people are told of what happened |
//! | [`cluster::backups`] | when the next backup is due |
//! | [`cluster::autolock`] | what managers are unlocked with after a restart |
//! | [`cluster::replacement`] | who becomes a manager in the place of one that is down |
//! | [`cluster::force_new_cluster`] | what is left of a cluster that goes on with one manager |
//! | [`cluster::renewal`] | which certificates get their node another one though they have ended |
//! | [`cluster::root_rotation`] | when another root certificate has taken the place of the cluster's |
//! | [`cluster::signers`] | who signs certificates |
//! | [`cluster::features`] | what changes the state may be given, going by the oldest manager |
//! | [`cluster::elections`] | when a manager stands for election, and who leads after one that stops |
//! | [`cluster::raft_watermark`] | which manager has forgotten what it had acknowledged |
//! | [`cluster::membership`] | who may be promoted, demoted or removed, and who votes |
//! | [`requests`] | what a person may do, and what comes of it |

pub mod allocator;
mod amounts;
pub mod authz;
pub mod autoscaler;
pub mod cluster;
pub mod cron;
mod decision;
pub mod dispatch;
pub mod events;
pub mod image_watch;
pub mod ipam;
pub mod liveness;
mod moment;
pub mod networks;
pub mod orchestrator;
pub mod payloads;
pub mod reaper;
pub mod rebalancer;
pub mod reconcile;
pub mod requests;
pub mod scheduler;
pub mod stacks;
pub mod state;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
pub mod updater;

pub use decision::{CHANGES_MAX, Decision};

#[cfg(test)]
#[global_allocator]
static MEMORY: proto::testing::Counted = proto::testing::Counted;
