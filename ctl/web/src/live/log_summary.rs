//! States how complete the lines on a page are.

use super::log_lines::LINES_SHOWN;
use crate::ui::{self, Tone, format::sentence};
use maud::{Html, html};
use std::collections::BTreeSet;

#[derive(Clone, Default, PartialEq)]
pub struct Summary {
    /// The number of lines received, up to `LINES_SHOWN`.
    pub lines: usize,
    pub is_searching: bool,
    /// What the result lacks, such as a node.
    pub gaps: BTreeSet<String>,
    pub error: Option<String>,
}

impl Summary {
    pub fn view(&self) -> Html {
        let gaps =
            html! { strong { "The result is incomplete." } @for gap in &self.gaps { p { (sentence(gap)) } } };
        html! {
            @if let Some(error) = &self.error { (ui::alert(error)) } @else { p.muted { (self.count()) } }
            @if !self.gaps.is_empty() { (ui::notice(Tone::Warning, gaps)) }
        }
    }

    fn count(&self) -> String {
        match self.lines {
            _ if self.is_searching => "Searching…".to_owned(),
            0 => "No lines found.".to_owned(),
            1 => "1 line found. Times are in UTC.".to_owned(),
            lines if lines < LINES_SHOWN => format!("{lines} lines found. Times are in UTC."),
            _ => format!(
                "Only the newest {LINES_SHOWN} lines are shown. Search for older ones, or download all."
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::text;

    #[test]
    fn the_limit_and_missing_nodes_are_stated() {
        let gaps = ["node w1 is down".to_owned()].into();
        assert_eq!(
            text(Summary { lines: LINES_SHOWN, gaps, ..Default::default() }.view()),
            "Only the newest 2000 lines are shown. Search for older ones, or download all. \
             The result is incomplete. Node w1 is down"
        );
    }

    #[test]
    fn a_failed_search_is_not_an_empty_result() {
        assert_eq!(
            text(Summary { error: Some("no quorum".into()), ..Default::default() }.view()),
            "No quorum"
        );
    }
}
