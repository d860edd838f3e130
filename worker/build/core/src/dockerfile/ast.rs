//! The syntax tree of a Dockerfile.

use crate::{diagnostic::Position, plan::Network};

/// An argument as written, with its quotes and variables.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Word {
    pub text: String,
    pub position: Position,
}

/// A `FROM` instruction and those after it.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct StageSource {
    pub position: Position,
    /// `None` if `FROM` has a syntax error.
    pub base: Option<Word>,
    /// In lowercase.
    pub name: Option<Word>,
    pub platform: Option<Word>,
    pub instructions: Vec<Instruction>,
}

impl StageSource {
    /// Returns a stage without a valid `FROM`, whose instructions can still be checked.
    pub(crate) fn invalid(position: Position) -> Self {
        Self { position, base: None, name: None, platform: None, instructions: Vec::new() }
    }
}

/// An instruction other than `FROM`.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Instruction {
    pub position: Position,
    /// The instruction on one line, with its keyword in uppercase and without the content of heredocs.
    pub text: String,
    pub command: Command,
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Command {
    Arg(Vec<(Word, Option<Word>)>),
    Cmd(CommandLine),
    Copy(Box<CopyCommand>),
    Entrypoint(CommandLine),
    Env(Vec<(Word, Word)>),
    Expose(Vec<Word>),
    Healthcheck(Healthcheck),
    Label(Vec<(Word, Word)>),
    Maintainer(String),
    /// The trigger as it is stored in the image's config.
    Onbuild(String),
    Run(RunCommand),
    Shell(Vec<String>),
    StopSignal(Word),
    User(Word),
    Volume(Vec<Word>),
    Workdir(Word),
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) enum CommandLine {
    /// The JSON form.
    Exec(Vec<String>),
    Shell(String),
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct RunCommand {
    pub line: CommandLine,
    pub heredocs: Vec<Heredoc>,
    /// Whether the command is nothing but one heredoc.
    pub is_script: bool,
    pub mounts: Vec<Word>,
    pub network: Network,
    pub is_insecure: bool,
}

/// `COPY` or `ADD`.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct CopyCommand {
    pub is_add: bool,
    pub paths: Vec<Word>,
    pub heredocs: Vec<Heredoc>,
    pub destination: Word,
    pub from: Option<Word>,
    pub chown: Option<Word>,
    pub chmod: Option<Word>,
    pub checksum: Option<Word>,
    pub excludes: Vec<Word>,
    pub is_linked: bool,
    pub keeps_parents: bool,
    pub keeps_git_dir: Option<bool>,
    pub unpack: Option<bool>,
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Heredoc {
    /// The position of `<<`.
    pub position: Position,
    pub name: String,
    /// Whether the name is quoted, which turns off expansion.
    pub is_quoted: bool,
    /// `<<-`.
    pub strips_tabs: bool,
    /// The lines as written.
    pub body: String,
}

impl Heredoc {
    /// Returns the body, without leading tabs for `<<-`.
    pub(crate) fn content(&self) -> String {
        if self.strips_tabs {
            self.body.split_inclusive('\n').map(|line| line.trim_start_matches('\t')).collect()
        } else {
            self.body.clone()
        }
    }
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Healthcheck {
    /// `NONE`, or `CMD` or `CMD-SHELL` with the command.
    pub test: Vec<String>,
    /// Each duration's name in the image's config, with its nanoseconds. 0 means the default.
    pub durations: [(&'static str, u64); 4],
    pub retries: u32,
}
