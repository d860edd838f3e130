//! Tests of the `shoal` binary against a fake daemon.

mod alerts;
mod builds;
mod commands;
mod completion;
mod containers;
mod fake;
mod fake_builds;
mod fake_engine;
mod fake_ingress;
mod fake_volumes;
mod networks;
mod releases;
mod routes;
mod stacks;
mod text_files;
mod volumes;
