//! Durable local storage for managers and workers: a key-value store on sled, and encryption at rest.
//!
//! # Layout
//!
//! * [`disk`]: ordered keys in named tables, written in atomic batches that are durable when they
//!   return. [`disk::SledDisk`] is the real one; [`disk::MemDisk`] replaces it in simulations.
//! * [`sealed`]: a disk wrapper that encrypts every value under one data key.
//! * [`sabotage`]: fault injection for debug builds.
//!
//! **Invariant:** nothing is acknowledged before it has been synced to the device.

pub mod disk;
pub mod sabotage;
pub mod sealed;
