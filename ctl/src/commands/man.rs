//! `man`: writes man pages from the clap definitions.

use crate::{
    args::{Cli, help, manual::ManArgs},
    error::CliError,
};
use clap::CommandFactory;
use std::fs;

/// Writes one page per command, named like `shoal-service-create.1`.
pub fn run(args: &ManArgs) -> Result<(), CliError> {
    let command = help::with_examples(Cli::command());
    fs::create_dir_all(&args.directory)
        .and_then(|()| clap_mangen::generate_to(command, &args.directory))
        .map_err(|source| CliError::ManPages { directory: args.directory.clone(), source })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_command_gets_a_page_with_its_flags_and_examples() {
        let temporary = tempfile::tempdir().unwrap();
        let directory = temporary.path().join("man1");
        run(&ManArgs { directory: directory.clone() }).unwrap();
        let page = |name: &str| fs::read_to_string(directory.join(name)).unwrap().replace("\\-", "-");
        assert!(page("shoal.1").contains("shoal-service(1)"));
        assert!(page("shoal-swarm-backup-create.1").contains(".TH shoal-swarm-backup-create 1"));
        let create = page("shoal-service-create.1");
        assert!(create.contains("\\fB--replicas\\fR"), "{create}");
        assert!(create.contains("shoal service create --name web"), "{create}");
    }

    #[test]
    fn a_directory_that_cannot_be_created_is_named() {
        let error = run(&ManArgs { directory: "/dev/null/man1".into() }).unwrap_err().report();
        assert!(
            error.starts_with("cannot write the man pages to /dev/null/man1: Not a directory"),
            "{error}"
        );
    }
}
