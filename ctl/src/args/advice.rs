//! Tips for Docker commands and flags that Shoal lacks or names differently.

use clap::{
    Error,
    error::{ContextKind, ContextValue, ErrorKind},
};

/// Commands that do not exist, or not below the given command, each with a tip that names the alternative.
const INSTEAD: [(&str, &str); 12] = [
    ("checkpoint", "checkpoints are not supported"),
    ("manifest", "manifest lists are not supported: use a registry client such as skopeo"),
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

/// Docker's flags that are rejected: the last words of the commands, the flags, and the reason.
const REJECTED: [(&str, &str, &str); 21] = [
    ("shoal docker", "debug log-level", "the client has no log: set the daemon's log-level"),
    ("run create", "cpu-count cpu-percent io-maxbandwidth io-maxiops", "it applies only to Windows"),
    ("run create", "annotation", "annotations are not passed to the runtime: use --label"),
    ("run create", "storage-opt", "storage driver options are not supported"),
    ("run create", "use-api-socket", "mount the socket with -v /var/run/docker.sock:/var/run/docker.sock"),
    ("create", "attach", "attach with 'start --attach'"),
    ("run create connect", "link-local-ip driver-opt gw-priority", "this endpoint setting is not supported"),
    ("start", "checkpoint checkpoint-dir", "checkpoints are not supported"),
    ("logs", "details", "use Docker's client to show log attributes"),
    ("stats", "all", "stopped containers use no resources: list them with 'ps --all'"),
    ("build", "cache-from", "external caches are not supported: the node's build cache applies"),
    (
        "build",
        "cgroup-parent cpu-period cpu-quota cpu-shares cpuset-cpus cpuset-mems memory-swap compress isolation security-opt squash",
        "it applies only to Docker's legacy builder: omit it",
    ),
    (
        "pull push history inspect load rm rmi save",
        "platform",
        "a node stores an image for one platform: omit it",
    ),
    ("images ls", "tree", "a node stores an image for one platform: omit it"),
    ("pull push", "all-tags", "run the command for each tag"),
    ("history", "human", "select the output with --format"),
    ("rm rmi", "no-prune", "images have no parents, and layers stay while another image has them: omit it"),
    (
        "network/create",
        "config-from config-only ipam-driver ipam-opt",
        "config-only networks and IPAM drivers are not supported: use --subnet",
    ),
    (
        "volume/create volume/update",
        "availability group limit-bytes required-bytes scope secret sharing topology-preferred topology-required type",
        "CSI volumes are not supported: use NFS or a volume plugin",
    ),
    (
        "context/create",
        "description docker from",
        "Shoal's contexts are not Docker's: see 'context create --help'",
    ),
    (
        "init update",
        "max-snapshots",
        "managers keep one Raft snapshot: keep older states with 'swarm backup'",
    ),
];

/// Returns why a command, given by its usage line, lacks one of Docker's flags.
fn rejection(usage: &str, flag: &str) -> Option<&'static str> {
    let words = usage.split_whitespace().skip(1).take_while(|word| word.starts_with(char::is_alphabetic));
    let (command, flag) = (format!("/{}", words.collect::<Vec<_>>().join("/")), flag.strip_prefix("--")?);
    let applies = |commands: &str, flags: &str| {
        commands.split(' ').any(|last| command.ends_with(&format!("/{last}")))
            && flags.split(' ').any(|known| known == flag)
    };
    REJECTED.iter().find(|(commands, flags, _)| applies(commands, flags)).map(|(.., reason)| *reason)
}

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
            } else if let Some(reason) =
                error.get(ContextKind::Usage).and_then(|usage| rejection(&usage.to_string(), &wrong))
            {
                error.remove(ContextKind::SuggestedArg);
                error.remove(ContextKind::Usage);
                error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![reason.into()]));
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
            ("run --cpu-count=2 nginx", "tip: it applies only to Windows"),
            ("volume create --sharing all data", "tip: CSI volumes are not supported"),
            ("image pull --all-tags nginx", "tip: run the command for each tag"),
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
