//! Runs a probe or a hook in a container, and keeps a part of its output.

use crate::{
    exec::{ExecError, Program},
    output::Output,
};
use proto::model::Signal;
use std::{future::pending, io, time::Duration};
use tokio::time::timeout;

/// The most output that is kept, in bytes. The rest is read and dropped.
pub const OUTPUT_MAX: usize = 4096;
/// How long a program that was killed may take to end.
const KILLED: Duration = Duration::from_secs(5);
/// How long what it wrote last may take to be read after its end.
const LAST_WORDS: Duration = Duration::from_millis(100);

/// What came of a program.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Executed {
    /// Its exit code, or 128 plus the number of the signal that ended it; `None` if its time was over.
    pub code: Option<i32>,
    /// At most [`OUTPUT_MAX`] bytes of its stdout and stderr.
    pub output: Vec<u8>,
}

/// Which part of a long output is kept.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Keep {
    First,
    Last,
}

/// Waits for a program, and kills it after `limit`.
pub(crate) async fn run(mut program: Program, limit: Duration, keep: Keep) -> Result<Executed, ExecError> {
    let mut output = Vec::new();
    let ended = timeout(limit, until_ended(&mut program, &mut output, keep)).await;
    if ended.is_err() {
        program.remote.signal(Signal::KILL).await;
        // Whatever comes of that, its time is over.
        let _ = timeout(KILLED, program.end.code()).await;
    }
    let code = ended.ok().transpose().map_err(ExecError::Lost)?;
    Ok(Executed { code, output })
}

/// What a program left behind in the container may hold its output open, so that is not waited for to its end.
async fn until_ended(program: &mut Program, output: &mut Vec<u8>, keep: Keep) -> io::Result<i32> {
    let Program { stdout, stderr, end, .. } = program;
    let mut outputs = Outputs { stdout: Some(stdout), stderr: stderr.as_mut(), kept: output, keep };
    let code = loop {
        tokio::select! {
            biased;
            () = outputs.read(), if outputs.are_open() => {}
            code = end.code() => break code,
        }
    };
    // Its last words may not have been seen before its end was.
    let last_words = async {
        while outputs.are_open() {
            outputs.read().await;
        }
    };
    let _ = timeout(LAST_WORDS, last_words).await;
    code
}

/// What a program writes, as long as it does.
struct Outputs<'a> {
    stdout: Option<&'a mut Output>,
    stderr: Option<&'a mut Output>,
    kept: &'a mut Vec<u8>,
    keep: Keep,
}

impl Outputs<'_> {
    fn are_open(&self) -> bool {
        self.stdout.is_some() || self.stderr.is_some()
    }

    /// Takes the next piece of either. Nothing is lost if this is given up.
    async fn read(&mut self) {
        let (mut from_stdout, mut from_stderr) = ([0; OUTPUT_MAX], [0; OUTPUT_MAX]);
        let (output, piece) = tokio::select! {
            length = read(&mut self.stdout, &mut from_stdout) => {
                (&mut self.stdout, &from_stdout[..length.unwrap_or(0)])
            }
            length = read(&mut self.stderr, &mut from_stderr) => {
                (&mut self.stderr, &from_stderr[..length.unwrap_or(0)])
            }
        };
        if piece.is_empty() {
            *output = None;
        }
        self.kept.extend_from_slice(piece);
        match self.keep {
            Keep::First => self.kept.truncate(OUTPUT_MAX),
            Keep::Last => drop(self.kept.drain(..self.kept.len().saturating_sub(OUTPUT_MAX))),
        }
    }
}

/// Reads from an output that has not ended.
async fn read(output: &mut Option<&mut Output>, chunk: &mut [u8]) -> io::Result<usize> {
    match output {
        Some(output) => output.read(chunk).await,
        None => pending().await,
    }
}
