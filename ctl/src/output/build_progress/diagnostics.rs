//! The errors and warnings of a Dockerfile, with their source lines.

use crate::output::quote;
use build_core::diagnostic::Diagnostic;

/// The most characters that are shown on either side of the column.
const CONTEXT_CHARS: usize = 100;

/// Formats each finding as `FILE:LINE:COLUMN: LABEL MESSAGE`, with the line and a caret below it. No line break ends the text.
pub fn render(file: &str, content: &[u8], findings: &[(&str, &Diagnostic)]) -> String {
    let content = String::from_utf8_lossy(content);
    let source: Vec<&str> = content.trim_start_matches('\u{feff}').lines().collect();
    let mut lines = Vec::new();
    for (label, finding) in findings {
        let labeled =
            Diagnostic { position: finding.position, message: format!("{label}{}", finding.message) };
        lines.push(quote::escaped(&labeled.render(file)));
        let Some(position) = finding.position else { continue };
        let Some(line) = source.get((position.line as usize).wrapping_sub(1)) else { continue };
        let column = (position.column as usize).saturating_sub(1);
        let skipped = column.saturating_sub(CONTEXT_CHARS);
        let excerpt = |start: usize, length: usize| {
            let chars = line.chars().skip(start).take(length);
            quote::escaped(&chars.map(|c| if c == '\t' { ' ' } else { c }).collect::<String>())
        };
        let before = excerpt(skipped, column - skipped);
        lines.push(format!("{:>5} | {before}{}", position.line, excerpt(column, CONTEXT_CHARS)));
        lines.push(format!("      | {}^", " ".repeat(before.chars().count())));
    }
    lines.join("\n")
}
