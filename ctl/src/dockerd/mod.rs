//! `dockerd`: this program by the name of docker's daemon, with that one's options.
//!
//! [`options`] lists them and says what becomes of each, [`mapping`] makes options of `shoal daemon` of them.

mod file;
mod mapping;
pub mod options;
mod pid_file;
#[cfg(test)]
mod tests;

pub use pid_file::PidFileError;

use crate::{commands::daemon, docker_config, error::CliError};
use clap::{Arg, ArgAction, ArgMatches, Command};
use mapping::{Machine, wanted};
use options::{Fate, OPTIONS, Takes};
use pid_file::PidFile;
use proto::http_proxy::ProxyConfig;
use std::{collections::BTreeMap, env, io, path::Path};

/// Read if no other file is named and it exists.
const CONFIG_FILE: &str = "/etc/docker/daemon.json";

/// Values by the names of options.
type Given = BTreeMap<&'static str, Vec<String>>;

/// Runs the daemon until SIGTERM or SIGINT.
pub fn run() -> Result<(), CliError> {
    let flags = flags(&command().get_matches());
    let file = file(flags.get("config-file").and_then(|named| named.last()).map(Path::new))?;
    let folders = env::var_os("PATH").unwrap_or_default();
    let program =
        |name: &str| env::split_paths(&folders).map(|folder| folder.join(name)).find(|path| path.is_file());
    let machine = Machine { certificates: docker_config::certificates(), program: &program };
    let mut wanted = wanted(flags, file, &machine)?;
    wanted.daemon.data_dir = wanted.daemon.data_dir.map(existing_data_dir);
    ProxyConfig::from_variables(|name| wanted.proxies.get(name).cloned().or_else(|| env::var(name).ok()))
        .install();
    let settings = daemon::settings(wanted.daemon, daemon::File::default()).map_err(in_dockers_words)?;
    if wanted.validate {
        return Ok(());
    }
    let _pid_file = PidFile::take(wanted.pid_file)?;
    daemon::start(settings)
}

/// Uses `--data-root` itself if it is a data directory, as when it is the `DockerRootDir` of an earlier run.
fn existing_data_dir(subdirectory: std::path::PathBuf) -> std::path::PathBuf {
    // Docker's own data root has an `engine-id` too, so the name counts as well.
    let is_data_dir = |root: &&Path| {
        root.file_name() == subdirectory.file_name()
            && ["engine-id", "identity"].iter().any(|it| root.join(it).exists())
    };
    subdirectory
        .parent()
        .filter(is_data_dir)
        .filter(|_| !subdirectory.exists())
        .unwrap_or(&subdirectory)
        .to_owned()
}

/// Names an option as it was given: places to listen at have another name in our daemon's options.
fn in_dockers_words(error: CliError) -> CliError {
    match error {
        CliError::Options(mut problems) => {
            for problem in problems.0.iter_mut().filter(|problem| problem.field == "--docker-host") {
                problem.field = "--host".to_owned();
            }
            CliError::Options(problems)
        }
        other => other,
    }
}

/// The grammar.
pub fn command() -> Command {
    let flags = OPTIONS.iter().filter(|opt| opt.takes != Takes::InFileOnly).map(|opt| {
        let arg = Arg::new(opt.name).long(opt.name).short(opt.short).help(help(opt.fate));
        match opt.takes {
            // As Go reads them: --debug, --debug=false.
            Takes::Switch => arg
                .num_args(0..=1)
                .require_equals(true)
                .default_missing_value("true")
                .value_parser(["true", "false"])
                .hide_possible_values(true)
                .value_name("BOOL"),
            Takes::Many => arg.action(ArgAction::Append).value_name("VALUE"),
            Takes::One | Takes::InFileOnly => arg.value_name("VALUE"),
        }
    });
    Command::new("dockerd")
        .version(env!("CARGO_PKG_VERSION"))
        .about("Run the Shoal daemon with dockerd's options")
        .after_help("The configuration file uses the keys of Docker's daemon.json.")
        .max_term_width(100)
        .args_override_self(true)
        .disable_version_flag(true)
        .arg(Arg::new("version").short('v').long("version").action(ArgAction::Version).help("Print version"))
        .args(flags)
}

fn help(fate: Fate) -> String {
    match fate {
        Fate::Honoured(what) => what.to_owned(),
        Fate::PassedOver(reason) => format!("Ignored: {reason}"),
        Fate::Refused(_, instead) => format!("Not supported: {instead}"),
    }
}

fn flags(matches: &ArgMatches) -> Given {
    let of_option = |opt: &options::Opt| {
        let values = matches.try_get_many::<String>(opt.name).ok()??;
        Some((opt.name, values.cloned().collect()))
    };
    OPTIONS.iter().filter_map(of_option).collect()
}

fn file(named: Option<&Path>) -> Result<Given, CliError> {
    let path = named.unwrap_or(Path::new(CONFIG_FILE));
    match compose::text::read_settings(path) {
        Ok(text) => {
            let read =
                file::read(&text).map_err(|source| CliError::DaemonJson { path: path.to_owned(), source })?;
            Ok(read?)
        }
        Err(error) if named.is_none() && error.kind() == io::ErrorKind::NotFound => Ok(Given::new()),
        Err(source) => Err(CliError::ReadConfig { path: path.to_owned(), source }),
    }
}
