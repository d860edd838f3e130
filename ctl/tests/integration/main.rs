//! Tests of the `shoal` binary against a fake daemon.

mod commands;
mod completion;
mod fake;
mod networks;
mod stacks;
mod text_files;
