//! Tips for Docker commands and flags that Shoal lacks or names differently.

use clap::{
    Error,
    error::{ContextKind, ContextValue, ErrorKind},
};

/// Commands that do not exist, or not below the given command, each with a tip that names the alternative.
const INSTEAD: [(&str, &str); 10] = [
    ("buildx", "use 'build' to build an image, or 'stack deploy' to build the images of a Compose file"),
    (
        "compose",
        "to deploy a Compose file, use 'stack deploy -c FILE STACK'; linked as docker, Shoal runs an installed Compose plugin",
    ),
    ("delete", "to remove an object, use 'rm'"),
    (
        "login",
        "use 'registry login' to store credentials for the cluster, or --with-registry-auth for a service",
    ),
    ("logout", "to remove the cluster's credentials for a registry, use 'registry logout'"),
    ("pause", "use 'service scale SERVICE=0' to stop a service's tasks, or 'shoal pause' for a container"),
    ("restart", "use 'service update --force' to restart a service, or 'shoal restart' for a container"),
    ("search", "searching registries is not supported"),
    ("start", "use 'service scale' to start a service's tasks, or 'shoal start' for a container"),
    ("status", "use 'shoal status' for the cluster, 'service ps' for tasks, or 'info' for this node"),
];

/// Replaces clap's spelling-based suggestion where it would mislead.
pub fn advised(mut error: Error) -> Error {
    match error.kind() {
        ErrorKind::InvalidSubcommand => {
            let wrong = text(&error, ContextKind::InvalidSubcommand);
            if let Some((_, advice)) = INSTEAD.iter().find(|(name, _)| Some(*name) == wrong.as_deref()) {
                error.remove(ContextKind::SuggestedSubcommand);
                error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![advice.into()]));
            }
        }
        ErrorKind::UnknownArgument => {
            // `--env-rm` is closer in spelling to `--env`, but the user means `--env-add`.
            let wrong = text(&error, ContextKind::InvalidArg).unwrap_or_default();
            if text(&error, ContextKind::SuggestedArg) == Some(format!("{wrong}-rm")) {
                error.insert(ContextKind::SuggestedArg, ContextValue::String(format!("{wrong}-add")));
                error.remove(ContextKind::Usage);
            }
        }
        _ => {}
    }
    error
}

fn text(error: &Error, kind: ContextKind) -> Option<String> {
    match error.get(kind) {
        Some(ContextValue::String(text)) => Some(text.clone()),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::Cli;
    use clap::{CommandFactory, Parser};

    fn said(line: &str) -> String {
        let words = ["shoal"].into_iter().chain(line.split(' '));
        advised(Cli::try_parse_from(words).unwrap_err()).to_string()
    }

    #[test]
    fn dockers_words_are_answered_with_ours() {
        for (line, tip) in [
            ("service login", "tip: use 'registry login' to store credentials"),
            ("compose up -d", "tip: to deploy a Compose file, use 'stack deploy"),
            ("service restart web", "tip: use 'service update --force' to restart a service"),
            ("service rollbak", "'rollback'"),
        ] {
            let said = said(line);
            assert!(said.contains(tip), "{line}: {said}");
            assert_eq!(said.matches("tip:").count(), 1, "{line}: {said}");
        }
    }

    #[test]
    fn what_is_to_be_added_to_a_service_is_not_taken_for_what_is_to_go() {
        for option in ["--env", "--publish", "--secret"] {
            let said = said(&format!("service update {option} a web"));
            assert!(said.contains(&format!("'{option}-add'")) && !said.contains("-rm"), "{said}");
        }
    }

    #[test]
    fn each_option_that_removes_has_one_that_adds() {
        let cli = Cli::command();
        let update = cli.find_subcommand("service").and_then(|it| it.find_subcommand("update"));
        let options: Vec<_> = update.unwrap().get_arguments().filter_map(|it| it.get_long()).collect();
        for name in options.iter().filter_map(|option| option.strip_suffix("-rm")) {
            assert!(options.contains(&format!("{name}-add").as_str()), "--{name}");
        }
    }
}
