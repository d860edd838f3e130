//! `shoal up` and `shoal down`: a development cluster on this machine.

use super::{Session, confirmation};
use crate::{
    args::dev::{DownArgs, UpArgs},
    error::CliError,
    host::Host,
};
use dev_cluster::{Down, DownOptions, UpOptions};
use proto::model::Problems;
use std::{
    env,
    path::{Path, PathBuf},
};

/// Brings a development cluster up.
pub async fn up(session: &Session, args: UpArgs) -> Result<(), CliError> {
    let program = env::current_exe().map_err(CliError::Program)?;
    let mut options = UpOptions::new(&args.name, program);
    options.managers = args.managers;
    options.workers = args.workers;
    options.host_link = !args.no_host_link;
    options.separate_images = args.separate_images;
    options.encrypt = args.encrypt;
    options.data_path_port = args.data_path_port;
    options.daemon_args = args.daemon_args;
    if let Some(subnet) = &args.subnet {
        let mut problems = Problems::default();
        options.subnet = problems.take("--subnet", subnet.parse());
        problems.finish(())?;
    }
    let up = dev_cluster::up(options, &|line| session.printer.note(line)).await.map_err(Box::new)?;
    for note in &up.notes {
        session.printer.note(&format!("note: {note}"));
    }
    if !up.changed {
        session.printer.note(&format!("cluster `{}` is already up", up.cluster.name()));
    }
    for node in up.cluster.nodes() {
        session.printer.line(&format!(
            "{}\t{}\tunix://{}",
            node.name(),
            node.addr(),
            node.socket().display()
        ))?;
    }
    if let Some(node) = up.cluster.nodes().first()
        && let Some(hint) = way_to(&node.socket(), &Host::Usual.sockets())
    {
        session.printer.note(&hint);
    }
    Ok(())
}

/// How other commands are told to go to a daemon, if they would go elsewhere.
fn way_to(socket: &Path, usual: &[PathBuf]) -> Option<String> {
    let is_usual = usual.iter().any(|usual| usual == socket);
    let hint = || format!("to use this cluster, run: export SHOAL_HOST=unix://{}", socket.display());
    (!is_usual).then(hint)
}

/// Takes a development cluster down.
pub async fn down(session: &Session, args: DownArgs) -> Result<(), CliError> {
    let options = DownOptions { keep_data: args.keep_data, ..DownOptions::new(&args.name) };
    let volumes =
        if args.keep_data || args.force { Vec::new() } else { dev_cluster::volumes_with_data(&options) };
    if !volumes.is_empty() {
        let subject =
            format!(" these volumes and all their data, which --keep-data keeps: {}", volumes.join(", "));
        confirmation::ask(&session.printer, &confirmation::prune_question(&subject, &[]))?;
    }
    match dev_cluster::down(options, &|line| session.printer.note(line)).await.map_err(Box::new)? {
        Down::Removed => session.printer.note(&format!("cluster `{}` is down", args.name)),
        Down::Nothing => session.printer.note(&format!("cluster `{}` not found", args.name)),
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cluster_that_commands_do_not_find_by_themselves_is_told_with_the_way_to_it() {
        let usual = [PathBuf::from("/run/shoal/dev/m1/shoal.sock")];
        assert_eq!(way_to(Path::new("/run/shoal/dev/m1/shoal.sock"), &usual), None);
        let hint = way_to(Path::new("/run/shoal/other/m1/shoal.sock"), &usual).unwrap();
        assert!(hint.ends_with("export SHOAL_HOST=unix:///run/shoal/other/m1/shoal.sock"), "{hint}");
    }
}
