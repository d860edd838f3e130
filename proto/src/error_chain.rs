//! Formats an error and its causes as one line: `error: cause: root cause`.

use std::{error::Error, fmt, iter};

/// Formats an error with every cause.
pub fn full_chain(error: &dyn Error) -> String {
    join(error, Omit::Nothing)
}

/// Formats an error without the causes that the line already contains, for errors that quote their source.
pub fn compact_chain(error: &dyn Error) -> String {
    join(error, Omit::Contained)
}

/// Displays an error lazily, without the causes whose message equals the preceding one.
pub struct Chain<'a>(pub &'a (dyn Error + 'static));

impl fmt::Display for Chain<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&join(self.0, Omit::Repeated))
    }
}

/// Selects the causes to leave out.
#[derive(Clone, Copy)]
enum Omit {
    Nothing,
    Repeated,
    Contained,
}

fn join(error: &dyn Error, omit: Omit) -> String {
    let mut line = error.to_string();
    let mut previous = line.clone();
    for cause in iter::successors(error.source(), |&cause| cause.source()) {
        let message = cause.to_string();
        let omitted = match omit {
            Omit::Nothing => false,
            Omit::Repeated => message == previous,
            Omit::Contained => line.contains(&message),
        };
        if !omitted {
            line.push_str(": ");
            line.push_str(&message);
        }
        previous = message;
    }
    line
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io;

    #[derive(Debug, thiserror::Error)]
    #[error("cannot read `x`")]
    struct Outer(#[source] Middle);

    #[derive(Debug, thiserror::Error)]
    #[error(transparent)]
    struct Middle(io::Error);

    #[test]
    fn every_cause_is_said_once() {
        let error = Outer(Middle(io::Error::other("the disk is gone")));
        assert_eq!(Chain(&error).to_string(), "cannot read `x`: the disk is gone");
    }

    #[derive(Debug, thiserror::Error)]
    #[error("{0}")]
    struct Wrapper(&'static str, #[source] io::Error);

    #[test]
    fn each_form_omits_only_its_own_kind_of_repetition() {
        let forms = |message| {
            let error = Wrapper(message, io::Error::other("gone"));
            [full_chain(&error), Chain(&error).to_string(), compact_chain(&error)]
        };
        assert_eq!(forms("gone"), ["gone: gone", "gone", "gone"]);
        assert_eq!(forms("it is gone"), ["it is gone: gone", "it is gone: gone", "it is gone"]);
        assert_eq!(forms("failed"), ["failed: gone"; 3]);
    }
}
