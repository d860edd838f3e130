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
//! | [`enforcer`] | which tasks have to leave their node |
//! | [`taints`] | which tasks a node does not take, or not for long |
//! | [`rebalancer`] | which tasks are better off on another node |
//! | `budget` | how many tasks of a service may be taken down just now |
//! | [`allocator`] | when a service has what the cluster hands out |
//! | [`scheduler`] | which node a task goes to, or why to none |
//! | [`stacks`] | what of a stack waits for what, and what of it goes |
//! | [`homes`] | which volumes a task has to find again |
//! | [`image_watch`] | when an image's tag is looked up, and what a new digest leads to |
//! | [`reaper`] | what is forgotten |
//! | [`admission`] | whom a join token lets in |
//! | [`people`] | what a person may change and see |
//! | [`payloads`] | who needs which content of secrets and configs |
//! | [`ports`] | which ports services hold, and which one they get that name none |
//! | [`ipam`] | which addresses a network has, and who gets which |
//! | [`networks`] | what a node knows of the networks it takes part in |
//! | [`assignments`] | what a node is told |
//! | [`audience`] | which nodes may have to be told something |
//! | [`drains`] | when a task that gets connections may be stopped |
//! | [`under_way`] | how far a node is with what it was told of networks |
//! | [`network_news`] | both for all nodes of a leadership |
//! | [`events`] | what people are told of what happened |
//! | [`backups`] | when the next backup is due |
//! | [`lock`] | what managers are unlocked with after a restart |
//! | [`replacement`] | who becomes a manager in the place of one that is down |
//! | [`refounding`] | what is left of a cluster that goes on with one manager |
//! | [`renewal`] | which certificates get their node another one though they have ended |
//! | [`root_rotation`] | when another root certificate has taken the place of the cluster's |
//! | [`signers`] | who signs certificates |
//! | [`features`] | what changes the state may be given, going by the oldest manager |
//! | [`elections`] | when a manager stands for election, and who leads after one that stops |
//! | [`promise`] | which manager has forgotten what it had acknowledged |
//! | [`membership`] | who may be promoted, demoted or removed, and who votes |
//! | [`requests`] | what a person may do, and what comes of it |

pub mod admission;
pub mod allocator;
mod amounts;
pub mod assignments;
pub mod audience;
pub mod autoscaler;
pub mod backups;
pub(crate) mod budget;
pub mod cron;
mod decision;
pub mod drains;
pub mod elections;
pub mod enforcer;
pub mod events;
pub mod features;
pub mod fence;
pub mod homes;
pub mod image_watch;
pub mod ipam;
pub mod liveness;
pub mod lock;
pub mod membership;
mod moment;
pub mod network_news;
pub mod networks;
pub mod orchestrator;
pub mod payloads;
pub mod people;
pub mod placement;
pub mod ports;
pub mod promise;
pub mod reaper;
pub mod rebalancer;
pub mod reconcile;
pub mod refounding;
pub mod renewal;
pub mod replacement;
pub mod requests;
pub mod root_rotation;
pub mod scheduler;
pub mod signers;
pub mod stacks;
pub mod state;
pub mod taints;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
pub mod under_way;
pub mod updater;

pub use decision::{CHANGES_MAX, Decision};

#[cfg(test)]
#[global_allocator]
static MEMORY: proto::testing::Counted = proto::testing::Counted;
