//! Runs Docker's CLI plugins, such as Compose and buildx, when the binary is linked as `docker`.

use crate::{
    args::{Target, help::TOPICS},
    docker_config,
    docker_link::{self, LinkError},
    error::CliError,
};
use clap::Args;
use std::{env, os::unix::process::CommandExt, path::PathBuf, process::Command};

/// The directories that the Docker CLI searches after the user's.
const SYSTEM_DIRECTORIES: [&str; 4] = [
    "/usr/local/lib/docker/cli-plugins",
    "/usr/local/libexec/docker/cli-plugins",
    "/usr/lib/docker/cli-plugins",
    "/usr/libexec/docker/cli-plugins",
];

/// Replaces the process with the plugin that its arguments name. Returns if they name no installed plugin.
pub fn exec_requested() -> Result<(), CliError> {
    let globals = docker_link::grammar(Target::augment_args(clap::Command::new("docker")));
    // The full grammar reports errors.
    let matches = globals
        .args_override_self(true)
        .allow_external_subcommands(true)
        .try_get_matches()
        .unwrap_or_default();
    let Some(name) = matches.subcommand_name().filter(|name| is_plugin_name(name)) else { return Ok(()) };
    if let Some(directory) = matches.get_one::<PathBuf>("config") {
        docker_config::use_directory(directory);
    }
    let directories =
        docker_config::plugin_directories()?.into_iter().chain(SYSTEM_DIRECTORIES.map(PathBuf::from));
    let Some(path) = directories.map(|it| it.join(format!("docker-{name}"))).find(|path| path.is_file())
    else {
        return Ok(());
    };
    let mut args = env::args_os();
    // Plugins can connect to the daemon through `system dial-stdio` of this command.
    let original = args.next().unwrap_or_default();
    let source =
        Command::new(&path).args(args).env("DOCKER_CLI_PLUGIN_ORIGINAL_CLI_COMMAND", original).exec();
    Err(LinkError::Plugin { path, source }.into())
}

/// A plugin cannot replace a built-in command.
fn is_plugin_name(name: &str) -> bool {
    let is_built_in = name == "help" || TOPICS.iter().any(|(_, commands)| commands.contains(&name));
    !is_built_in && name.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit())
}
