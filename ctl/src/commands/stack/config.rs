//! `stack config`.

use super::Session;
use crate::{args::stack::ConfigArgs, error::CliError};
use compose::{Key, Node, SourceLocation};
use deployment::project;

/// Prints a project as one file.
pub fn run(session: &Session, args: &ConfigArgs) -> Result<(), CliError> {
    let mut read = project::load(&args.project.selection(), None, args.skip_interpolation)?;
    if read.stack.is_empty() {
        // Nothing of what is printed depends on it.
        read.stack = "stack".into();
    } else if let Some(root) = read.loaded.tree.as_map_mut() {
        let place = SourceLocation::start_of("name");
        root.set(Key { text: "name".into(), place: place.clone() }, Node::text(&read.stack, &place));
    }
    if !args.skip_interpolation {
        read.check(session)?;
    }
    if args.quiet {
        return Ok(());
    }
    let text = compose::yaml::to_text(&read.loaded.tree);
    // Every `$` is written twice, so that nothing is filled in later, which here is to be.
    Ok(session.printer.data(if args.skip_interpolation { text.replace("$$", "$") } else { text })?)
}
