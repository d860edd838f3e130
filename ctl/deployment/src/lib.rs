//! Deploys a Compose project. `stack deploy`, `stack diff`, pasted files and Git runs all use this one [`pipeline`].
//!
//! [`project`] loads the files, and [`convert`] makes specs of them. [`parse`] and [`spec`] have the rules that Compose keys share
//! with the CLI's flags.

#![deny(clippy::print_stdout, clippy::print_stderr)]

pub mod build_input;
pub mod content;
pub mod convert;
pub mod error;
pub mod frontend;
pub mod output;
pub mod parse;
pub mod pipeline;
pub mod project;
pub mod resolve;
pub mod spec;
mod text;

pub use text::{TextDeployment, deploy_text};
