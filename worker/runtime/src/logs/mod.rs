//! A container's output: kept by its shim in numbered files, read by anyone.
//!
//! The lines are as Docker's `json-file` has them: `{"log":"text\n","stream":"stdout","time":"..."}`.
//! The files are numbered from 1; the one with the highest number is written to. Rotation creates the
//! next and archives or removes the oldest. A file's number never changes, so a reader cannot lose its position.

mod files;
mod line;
mod lines_of;
mod options;
mod reader;
#[cfg(test)]
mod reader_tests;
mod scan;
pub(crate) mod splitter;
pub(crate) mod spool;
pub(crate) mod writer;

pub use crate::shim::outputs::keep;
pub use files::{current_file, numbers as file_numbers, path as file_path};
pub use line::{LogEntry, Stream};
pub use options::LogOptions;
pub use reader::{LogError, LogPlace, LogReader, Next, read, read_on};
pub use scan::{Scanner, line_at};
pub use spool::ArchiveDir;
