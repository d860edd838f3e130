//! Taking a development cluster down: every trace of it goes, whatever state a crash left it in.

use crate::{
    DownOptions, Error, OptionsError, ProcessId, RecordError, Roots, daemon, folders,
    host_link::HostLink,
    lock::Lock,
    members::{Scope, stop_replicator, stored_ids},
    mounts, process,
    record::Record,
};
use proto::blocking;
use std::{collections::BTreeSet, time::Duration};

/// How long daemons may take to end by themselves.
const GRACE: Duration = Duration::from_secs(10);
/// How long killed daemons may take to end.
const KILL_PATIENCE: Duration = Duration::from_secs(20);

/// What [`down`] has found.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Down {
    /// There was no cluster.
    Nothing,
    /// There was one, or a part of one, and it is gone.
    Removed,
}

/// Takes a cluster down and removes every trace of it: daemons, containers, namespaces, the link and
/// table in the machine's namespace, cgroups, mounts and folders. Each step is told to `progress` in a
/// line. Running it again after an error continues.
pub async fn down(options: DownOptions, progress: &(dyn Fn(&str) + Send + Sync)) -> Result<Down, Error> {
    options.check()?;
    let runs = options.roots.run().exists();
    if !runs && (options.keep_data || !options.roots.data().exists()) {
        return Ok(Down::Nothing);
    }
    let (_lock, roots) = Lock::take(&options.roots)?;
    let record = readable(Record::load(&roots))?;
    if let Some(record) = record.as_ref().filter(|record| record.name != options.name) {
        return Err(OptionsError::OtherName {
            folder: roots.data().to_owned(),
            have: record.name.clone(),
            want: options.name,
        }
        .into());
    }
    let names = folders::node_names(&roots)?;
    if names.is_empty() && record.is_none() && !roots.namespaces().exists() {
        // The folders are somebody else's, or were made by taking the lock just now.
        folders::remove_run(&roots)?;
        folders::remove_data(&roots)?;
        return Ok(Down::Nothing);
    }
    stop_daemons(&roots, &names, progress).await?;
    let recorded = record.into_iter().flat_map(|record| record.ids.into_values());
    let ids = recorded.chain(names.iter().flat_map(|name| stored_ids(&roots.node_data(name)))).collect();
    let paths = vec![roots.run().to_owned(), roots.data().to_owned()];
    progress("killing remaining containers");
    let scope = Scope { paths: paths.clone(), ids };
    let run_dirs = Vec::from_iter(names.iter().map(|name| roots.node_run(name)));
    blocking(move || {
        run_dirs.iter().for_each(|run_dir| stop_replicator(run_dir));
        scope.end()
    })
    .await?;
    progress("removing the network");
    HostLink::new(&roots, &options.name).remove().await?;
    blocking(move || mounts::unmount_below(&paths)).await?;
    progress("removing the directories");
    let keep_data = options.keep_data;
    blocking(move || {
        if !keep_data {
            folders::remove_data(&roots)?;
        }
        folders::remove_run(&roots)
    })
    .await?;
    Ok(Down::Removed)
}

/// Returns the volumes with files that [`down`] would delete, other than retired copies. Blocking.
pub fn volumes_with_data(options: &DownOptions) -> Vec<String> {
    let nodes = folders::node_names(&options.roots).unwrap_or_default();
    let dirs = nodes.iter().flat_map(|node| std::fs::read_dir(options.roots.node_data(node).join("volumes")));
    let has_data = |dir: &std::fs::DirEntry| {
        std::fs::read_dir(dir.path().join("_data")).is_ok_and(|mut it| it.next().is_some())
    };
    let names =
        dirs.flatten().flatten().filter(has_data).map(|dir| dir.file_name().to_string_lossy().into_owned());
    BTreeSet::from_iter(names.filter(|name| !proto::model::retired::is_retired(name))).into_iter().collect()
}

/// A damaged record tells nothing, and must not keep its cluster from being removed.
fn readable(record: Result<Option<Record>, RecordError>) -> Result<Option<Record>, RecordError> {
    match record {
        Err(RecordError::Damaged { path, source }) => {
            tracing::warn!(path = %path.display(), %source, "the cluster record is corrupt; removing it with the cluster");
            Ok(None)
        }
        other => other,
    }
}

async fn stop_daemons(
    roots: &Roots,
    names: &BTreeSet<String>,
    progress: &(dyn Fn(&str) + Send + Sync),
) -> Result<(), Error> {
    let mut daemons: Vec<ProcessId> = Vec::new();
    for name in names {
        daemons.extend(daemon::running(roots, name)?);
    }
    if daemons.is_empty() {
        return Ok(());
    }
    progress(&format!("stopping {} daemons", daemons.len()));
    Ok(blocking(move || process::stop(&daemons, GRACE, KILL_PATIENCE)).await?)
}
