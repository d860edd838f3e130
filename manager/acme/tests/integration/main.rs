//! The leader's loop against a cluster in memory and a fake ACME server on loopback.
#![allow(clippy::unwrap_used, reason = "a test that cannot continue has failed")]

mod accounts;
mod fake_ca;
mod fake_cluster;
mod orders;
mod without_acme;
