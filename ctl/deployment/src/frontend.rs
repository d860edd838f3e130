//! The parts of a deployment that depend on its caller: output, builds and registry credentials.

use crate::{build_input::BuildInput, error::DeployError};
use compose::Report;
use proto::wire::{BuildResult, RegistryLogin};
use std::fmt;

/// A message for the user. It displays as the CLI prints it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Notice {
    /// The result may differ from what the user expects.
    Warning(String),
    /// A decision that the user may want to know.
    Note(String),
    /// A step that takes time.
    Progress(String),
}

impl fmt::Display for Notice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Warning(text) => write!(f, "shoal: warning: {text}"),
            Self::Note(text) => write!(f, "shoal: note: {text}"),
            Self::Progress(text) => f.write_str(text),
        }
    }
}

/// The receiver of a deployment's notices.
pub trait Output {
    /// Shows a notice.
    fn notify(&self, notice: Notice);

    /// Shows a warning.
    fn warn(&self, text: String) {
        self.notify(Notice::Warning(text));
    }

    /// Shows the warnings about Compose files.
    fn report(&self, report: &Report) {
        report.warnings().iter().for_each(|warning| self.warn(warning.to_string()));
    }
}

/// The caller of the pipeline.
pub trait Frontend: Output {
    /// Its error type.
    type Error: From<DeployError>;

    /// Runs named builds concurrently, and returns their results in the same order.
    fn build(
        &self,
        builds: Vec<(String, BuildInput)>,
    ) -> impl Future<Output = Result<Vec<BuildResult>, Self::Error>>;

    /// Returns the credentials for a registry that are to be sent with the stack.
    fn login(&self, registry: &str) -> Result<Option<RegistryLogin>, Self::Error>;
}
