//! The edits of a spec that flags and Compose keys share.

pub mod attachments;
pub mod autoscale;
pub mod confinement;
pub mod image_updates;
pub mod limits;
pub mod lists;
pub mod network;
pub mod payloads;
pub mod placement;
pub mod rollout;
pub mod scaling_steps;
pub mod schedule;
pub mod task;
