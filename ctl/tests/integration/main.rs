//! Tests of the `shoal` binary against a fake daemon.

mod builds;
mod commands;
mod completion;
mod containers;
mod fake;
mod fake_builds;
mod fake_engine;
mod networks;
mod stacks;
mod text_files;
