//! Integration tests of the disk and its encryption.
#![allow(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

mod bounds;
mod damage;
mod disk;
mod golden;
mod power_cut;
mod sealed;
