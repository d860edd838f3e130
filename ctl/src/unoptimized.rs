//! The warning about a binary that was built without optimization.

use crate::printer::Printer;

/// Prints a warning unless this is a release build.
pub fn warn(printer: &Printer) {
    if env!("SHOAL_COMMIT") == "debug" {
        printer.warning(
            "this binary is unoptimized: for production, use a release package or 'cargo build --release -p ctl'",
        );
    }
}
