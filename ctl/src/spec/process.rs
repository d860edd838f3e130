//! How the containers' main process is run.

use crate::args::service::ProcessArgs;
use proto::{model::Problems, wire};

/// Changes what was given.
pub fn apply(args: &ProcessArgs, container: &mut wire::ContainerSpec, problems: &mut Problems) {
    container.init = args.init.unwrap_or(container.init);
    container.tty = args.tty.unwrap_or(container.tty);
    container.stdin_open = args.interactive.unwrap_or(container.stdin_open);
    if args.credential_spec.is_some() {
        problems
            .add("--credential-spec", "applies only to Windows containers, which are not supported: omit it");
    }
    // Docker's name for what Linux has anyway.
    if args.isolation.as_ref().is_some_and(|isolation| !matches!(isolation.as_str(), "" | "default")) {
        problems.add("--isolation", "applies only to Windows containers, which are not supported: omit it");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_not_given_stays_and_what_is_for_windows_is_refused() {
        let (mut container, mut problems) = (wire::ContainerSpec::default(), Problems::default());
        apply(&ProcessArgs { init: Some(true), ..Default::default() }, &mut container, &mut problems);
        apply(&ProcessArgs { tty: Some(true), ..Default::default() }, &mut container, &mut problems);
        apply(&ProcessArgs { interactive: Some(true), ..Default::default() }, &mut container, &mut problems);
        assert!(container.init && container.tty && container.stdin_open && problems.0.is_empty());
        let windows = ProcessArgs {
            init: Some(false),
            credential_spec: Some("file://x.json".into()),
            isolation: Some("hyperv".into()),
            ..Default::default()
        };
        apply(&windows, &mut container, &mut problems);
        assert!(!container.init && container.tty);
        assert!(
            problems.0.len() == 2 && problems.to_string().contains("only to Windows containers"),
            "{problems}"
        );
    }
}
