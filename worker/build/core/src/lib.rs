//! The rules of image builds: the Dockerfile language, `.dockerignore`, the selection of files, and cache keys.
//!
//! The builder and its clients share this crate. It does no I/O.

pub mod cache;
pub mod commit;
pub mod compression;
pub mod diagnostic;
pub mod dockerfile;
mod glob;
pub mod ignore;
pub mod image;
pub mod listing;
pub mod mode;
pub mod plan;
pub mod planner;
pub mod remote;
pub mod select;
pub mod source_key;
pub mod tree;
pub mod tree_path;
