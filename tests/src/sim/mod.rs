//! Whole clusters in one thread, from one seed.
//!
//! The two cores run for real: the managers' state, loops, assignments and requests, and the workers'
//! agent. What carries out their decisions is modelled here: the consensus group by what it promises,
//! sessions, machines, containers, and the people in front of it all. Time is virtual, and everything
//! random comes from the seed, so that a seed replays a history exactly.
//!
//! | Module | What it is |
//! | --- | --- |
//! | [`world`] | the event loop, and everything there is |
//! | [`history`] | a faulty phase, then a quiet one in which everything has to converge |
//! | [`happening`], [`queue`] | the events, and their order |
//! | [`group`], [`elections`], [`leader`] | the managers: the log, who leads, what a leader does |
//! | [`dispatcher`], [`sessions`] | the two halves of the agents' sessions |
//! | [`network`], [`wire`] | links, partitions, and connections that deliver in order or break |
//! | `loads`, `figures`, [`images`] | what services have to do, what their tags stand for, and that they follow it |
//! | `catalog` | pushes, replication and garbage collection of the cluster's own images |
//! | `backups`, `backup_requests` | releases, snapshots, restores and moves of a stack with volumes |
//! | [`clients`] | who connects to services that may be idle |
//! | [`schedules`], `clocks` | when jobs run, and what managers' machines take the time for |
//! | [`hosts`], [`containers`], [`kernels`] | machines, daemons, ledgers, containers, what kernels hold of networks |
//! | [`tally`] | how much of what is happened, so that a simulation in which nothing does is noticed |
//! | [`users`], [`wishes`], `places`, [`automation`], [`secrets`], [`stacks`] | what people ask for |
//! | [`requests`], [`proposals`] | how they are answered |
//! | [`faults`] | what goes wrong |
//! | [`trace`], [`failure`] | what happened, and what is told of it when a promise was broken |
//!
//! What must hold is in [`invariants`](crate::invariants), a file for each promise.

mod automation;
mod backup_requests;
mod backups;
mod catalog;
pub mod clients;
mod clocks;
pub mod containers;
mod dispatcher;
mod elections;
pub mod failure;
mod faults;
mod figures;
pub mod group;
mod happening;
pub mod history;
pub mod hosts;
pub mod images;
pub mod kernels;
mod leader;
mod loads;
pub mod network;
mod places;
mod proposals;
mod queue;
mod reboots;
pub mod requests;
pub mod rng;
pub mod schedules;
pub mod script;
mod secrets;
mod sessions;
pub mod settings;
mod stacks;
pub mod tally;
pub mod trace;
mod users;
mod wire;
pub mod wishes;
pub mod world;

pub use failure::Failure;
pub use history::{Summary, run};
pub use settings::Settings;
pub use tally::Tally;
pub use world::World;
