//! `shoal context`.

mod create;
mod ls;

use super::Session;
use crate::{
    args::context::ContextCommand,
    contexts::{Contexts, NO_CONTEXT},
    docker_link::{Choice, LinkError, choose},
    error::CliError,
};
use std::env;

/// What goes before the context that was chosen, the first of them before the second.
const VARIABLES: [&str; 2] = ["SHOAL_HOST", "SHOAL_CONTEXT"];

/// Carries a command out.
pub async fn run(session: &Session, command: ContextCommand) -> Result<(), CliError> {
    let contexts = Contexts::usual();
    match command {
        ContextCommand::Create(args) => create::run(session, &contexts, args).await,
        ContextCommand::Ls(args) => ls::run(session, &contexts, &args),
        ContextCommand::Use(args) => {
            contexts.choose(&args.name)?;
            session.printer.line(&args.name)?;
            in_use(session, &contexts).map(drop)
        }
        ContextCommand::Show => {
            let name = used(VARIABLES.map(variable), contexts.current())?;
            Ok(session.printer.line(&name.unwrap_or_else(|| NO_CONTEXT.to_owned()))?)
        }
        ContextCommand::Rm(args) => args.names.iter().try_for_each(|name| {
            contexts.remove(name, args.force)?;
            Ok(session.printer.line(name)?)
        }),
    }
}

fn variable(name: &str) -> Option<String> {
    env::var(name).ok().filter(|value| !value.is_empty())
}

/// Returns the context that commands use. Warns if that is not the selected one.
pub(super) fn in_use(session: &Session, contexts: &Contexts) -> Result<Option<String>, CliError> {
    let (variables, chosen) = (VARIABLES.map(variable), contexts.current());
    if let Some(warning) = overruled(variables.clone(), chosen.clone())? {
        session.printer.note(&warning);
    }
    Ok(used(variables, chosen)?)
}

/// The context that commands go to which name neither one nor a daemon.
fn used(variables: [Option<String>; 2], chosen: Option<String>) -> Result<Option<String>, LinkError> {
    Ok(match choose([None, None], variables, chosen)? {
        Choice::Context(name) => Some(name),
        Choice::Usual | Choice::Host(_) => None,
    })
}

/// Says that a variable has commands go elsewhere than to the context that was chosen.
fn overruled(variables: [Option<String>; 2], chosen: Option<String>) -> Result<Option<String>, LinkError> {
    let variable = VARIABLES[usize::from(variables[0].is_none())];
    let is_used = used(variables, chosen.clone())? == chosen;
    let name = chosen.as_deref().unwrap_or(NO_CONTEXT);
    Ok((!is_used).then(|| {
        format!(
            "shoal: warning: {variable} overrides context `{name}`: unset the variable to use the context"
        )
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_variable_that_goes_before_the_chosen_context_is_told() {
        let text = |text: &str| (!text.is_empty()).then(|| text.to_owned());
        for (variables, chosen, goes_to, warns_of) in [
            (["", ""], "", "", ""),
            (["", ""], "prod", "prod", ""),
            (["", "prod"], "prod", "prod", ""),
            (["unix:///x", ""], "", "", ""),
            (["unix:///x", ""], "prod", "", "SHOAL_HOST"),
            (["unix:///x", "prod"], "prod", "", "SHOAL_HOST"),
            (["", "test"], "prod", "test", "SHOAL_CONTEXT"),
            (["", "test"], "", "test", "SHOAL_CONTEXT"),
        ] {
            assert_eq!(
                used(variables.map(text), text(chosen)).unwrap(),
                text(goes_to),
                "{variables:?} {chosen}"
            );
            let warning = overruled(variables.map(text), text(chosen)).unwrap();
            assert_eq!(warning.is_some(), !warns_of.is_empty(), "{variables:?} {chosen}");
            assert!(warning.unwrap_or_default().contains(warns_of), "{variables:?} {chosen}");
        }
    }
}
