//! Deterministic simulation of whole clusters: scripted scenarios and seeded random runs.

mod backups;
mod cron;
mod data;
mod drains;
mod followers;
mod histories;
mod idle;
mod placement;
mod releases;
mod replay;
mod scenarios;
