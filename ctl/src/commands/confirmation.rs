//! Questions that are answered with y or N before something is lost.

use crate::{error::CliError, output::quote, printer::Printer};
use std::io::{self, BufRead, IsTerminal};

/// Asks, and fails unless the answer is yes. It is read from standard input, be that a terminal or not,
/// and its end means no.
pub fn ask(printer: &Printer, question: &str) -> Result<(), CliError> {
    printer.aside(format!("{question} [y/N] "));
    let agreed = agreed(io::stdin().lock()).map_err(CliError::Answer)?;
    if !io::stdin().is_terminal() {
        // Nobody ended the line of the question.
        printer.note("");
    }
    if agreed { Ok(()) } else { Err(CliError::Declined) }
}

/// Asks in a terminal, where only a yes agrees. Elsewhere the answer is no.
pub fn ask_in_terminal(printer: &Printer, question: &str) -> Result<bool, CliError> {
    if !io::stdin().is_terminal() {
        return Ok(false);
    }
    printer.aside(format!("{question} [y/N] "));
    agreed(io::stdin().lock()).map_err(CliError::Answer)
}

/// Asks in a terminal, if a deployment has failed for lack of a confirmation. Returns whether to repeat it with one.
pub fn confirms<T>(printer: &Printer, outcome: &Result<T, CliError>) -> Result<bool, CliError> {
    let Some(question) = outcome.as_ref().err().and_then(CliError::question) else { return Ok(false) };
    ask_in_terminal(printer, &format!("{}. Continue?", quote::one_line(question)))
}

/// Offers something in a terminal, where an empty line accepts it. Elsewhere it is declined.
pub fn offer(printer: &Printer, question: &str) -> Result<bool, CliError> {
    if !io::stdin().is_terminal() {
        return Ok(false);
    }
    printer.aside(format!("{question} [Y/n] "));
    let mut answer = String::new();
    io::stdin().read_line(&mut answer).map_err(CliError::Answer)?;
    Ok(answer == "\n" || agreed(answer.as_bytes()).map_err(CliError::Answer)?)
}

/// Builds the prompt of a prune. `subject` directly follows "This will remove".
pub fn prune_question(subject: &str, filters: &[String]) -> String {
    let mut text = format!("WARNING! This will remove{subject}\n");
    if !filters.is_empty() {
        text += "Items to be pruned will be filtered with:\n";
        text.extend(filters.iter().map(|filter| format!("- {filter}\n")));
    }
    text + "Are you sure you want to continue?"
}

fn agreed(mut input: impl BufRead) -> io::Result<bool> {
    let mut answer = String::new();
    input.read_line(&mut answer)?;
    Ok(["y", "yes"].contains(&answer.trim().to_ascii_lowercase().as_str()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_prompt_of_a_prune_lists_its_filters() {
        let expected = "\
WARNING! This will remove all stopped containers.
Items to be pruned will be filtered with:
- label=team=a
Are you sure you want to continue?";
        assert_eq!(prune_question(" all stopped containers.", &["label=team=a".into()]), expected);
    }

    #[test]
    fn only_a_yes_is_one() {
        for (answer, yes) in [("y\n", true), ("YES\n", true), ("n\n", false), ("\n", false), ("", false)] {
            assert_eq!(agreed(answer.as_bytes()).unwrap(), yes, "{answer:?}");
        }
    }
}
