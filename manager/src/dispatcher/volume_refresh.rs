//! Updates the volume records from the nodes' reports.

use super::{NodeQueries, QUERY_TIMEOUT, QueryError, VolumeSizes};
use crate::consensus::store::{ProposeError, Store};
use manager_core::{
    state::{
        derived::claims::{self, is_host_path},
        records::volumes::Contents,
    },
    volumes::{self, Observation},
};
use proto::{
    model::{NodeId, Timestamp},
    wire::{DataContents, DataQuery, DataReport, NodeQuery},
};
use std::collections::{BTreeMap, BTreeSet};
use tracing::{debug, info};

/// Queries nodes for their data, and commits what has changed.
#[derive(Clone)]
pub struct VolumeRefresh {
    /// Has no author: an observation is the cluster's own change, whichever request prompts it.
    pub store: Store,
    /// The client for the nodes.
    pub queries: NodeQueries,
    /// The sizes in the reports.
    pub(crate) sizes: VolumeSizes,
}

/// The outcome of a refresh.
#[derive(Debug, Default)]
pub struct Refreshed {
    /// The nodes that did not respond. Their records are unchanged, like those of nodes that are too old to report.
    pub failures: BTreeMap<NodeId, QueryError>,
}

impl VolumeRefresh {
    /// Refreshes the volumes and the given host paths on all nodes.
    pub async fn all(&self, paths: &BTreeSet<String>) -> Result<Refreshed, ProposeError> {
        let nodes = self.store.latest().nodes().map(|node| node.id).collect();
        self.nodes(nodes, paths).await
    }

    /// Refreshes the volumes and the given host paths on some nodes.
    pub async fn nodes(
        &self,
        nodes: Vec<NodeId>,
        paths: &BTreeSet<String>,
    ) -> Result<Refreshed, ProposeError> {
        let mut refreshed = Refreshed::default();
        self.store.settle().await?;
        let as_of = self.store.latest().version();
        let data = Some(DataQuery { host_paths: paths.iter().cloned().collect() });
        let query = NodeQuery { data, ..Default::default() };
        let queries = nodes.into_iter().map(|node| (node, query.clone())).collect();
        let (mut batch, mut rejoined) = (Vec::new(), Vec::<(NodeId, Vec<NodeId>)>::new());
        for (node, outcome) in self.queries.query_all(queries, QUERY_TIMEOUT).await {
            match outcome {
                Ok(result) => batch.extend(result.data.map(|mut report| {
                    self.sizes.record(node, std::mem::take(&mut report.size_bytes));
                    let former = report.former_node_ids.iter().filter_map(|id| id.parse().ok());
                    rejoined.extend((!report.former_node_ids.is_empty()).then(|| (node, former.collect())));
                    keep_external(&mut report, |name| {
                        self.store.latest().volume(name, node).map(|copy| copy.contents)
                    });
                    let (probed, found) = observations(report, paths);
                    volumes::observe(&self.store.latest(), node, as_of, &probed, found)
                })),
                Err(error) => {
                    debug!(%node, %error, "node did not report its volumes");
                    refreshed.failures.insert(node, error);
                }
            }
        }
        batch.retain(|transaction| !transaction.changes.is_empty());
        if !batch.is_empty() {
            self.store.propose_all(batch).await?;
        }
        for (node, former) in rejoined {
            let transaction = volumes::rejoin(&self.store.latest(), node, &former);
            if !transaction.changes.is_empty() {
                match self.store.propose(transaction).await {
                    Ok(_) => info!(%node, "node has joined again with its volumes"),
                    // The next refresh decides again.
                    Err(ProposeError::Refused(_)) => {}
                    Err(error) => return Err(error),
                }
            }
        }
        Ok(refreshed)
    }

    /// Returns the host paths of all services.
    pub fn mounted_paths(&self) -> BTreeSet<String> {
        self.store.latest().services().flat_map(|service| claims::host_paths(&service.spec)).collect()
    }
}

/// Keeps a bound directory external if its probe failed, so that a hung network mount does not tie tasks to the node.
fn keep_external(report: &mut DataReport, known: impl Fn(&str) -> Option<Contents>) {
    for volume in &mut report.volumes {
        if volume.host_contents == Some(i32::from(DataContents::Unspecified))
            && known(&volume.name) == Some(Contents::External)
        {
            volume.host_contents = Some(DataContents::External.into());
        }
    }
}

/// Returns the requested paths whose probe succeeded, and everything that exists.
fn observations(report: DataReport, requested: &BTreeSet<String>) -> (BTreeSet<String>, Vec<Observation>) {
    let (mut probed, mut found) = (BTreeSet::new(), Vec::new());
    for volume in report.volumes.into_iter().filter(|volume| !is_host_path(&volume.name)) {
        let host_contents = volume.host_contents.map(|_| match volume.host_contents() {
            DataContents::Missing => Contents::Empty,
            reported => contents(reported).unwrap_or(Contents::Data),
        });
        found.push(Observation {
            host_contents,
            contents: contents(volume.contents()).unwrap_or(Contents::Data),
            name: volume.name,
            stack: Some(volume.stack).filter(|stack| !stack.is_empty()),
            imported_at: volume.imported_at.map(Timestamp),
        });
    }
    for (name, reported) in report.host_paths {
        let reported = DataContents::try_from(reported).unwrap_or_default();
        if reported != DataContents::Unspecified && requested.contains(&name) {
            probed.insert(name.clone());
            found.extend(contents(reported).map(|contents| Observation {
                name,
                contents,
                stack: None,
                imported_at: None,
                host_contents: None,
            }));
        }
    }
    (probed, found)
}

fn contents(reported: DataContents) -> Option<Contents> {
    match reported {
        DataContents::Unspecified | DataContents::Missing => None,
        DataContents::Empty => Some(Contents::Empty),
        DataContents::Data => Some(Contents::Data),
        DataContents::External => Some(Contents::External),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::wire::VolumeReport;

    #[test]
    fn a_failed_probe_does_not_make_a_network_directory_local() {
        for known in [Contents::External, Contents::Data] {
            let host_contents = Some(DataContents::Unspecified.into());
            let volumes = vec![VolumeReport { name: "db".into(), host_contents, ..Default::default() }];
            let mut report = DataReport { volumes, ..Default::default() };
            keep_external(&mut report, |_| Some(known));
            assert_eq!(observations(report, &BTreeSet::new()).1[0].host_contents, Some(known));
        }
    }

    #[test]
    fn an_unknown_result_is_neither_missing_nor_empty() {
        let paths = [
            ("/empty", DataContents::Empty),
            ("/missing", DataContents::Missing),
            ("/hung", DataContents::Unspecified),
            ("/unrequested", DataContents::Data),
        ];
        let report = DataReport {
            volumes: vec![VolumeReport { name: "db".into(), contents: 99, ..Default::default() }],
            host_paths: paths.map(|(path, contents)| (path.to_owned(), i32::from(contents))).into(),
            ..Default::default()
        };
        let requested = ["/empty", "/missing", "/hung", "/omitted"].map(String::from).into();
        let (probed, found) = observations(report, &requested);
        assert_eq!(Vec::from_iter(probed), ["/empty", "/missing"]);
        let found: Vec<_> = found.iter().map(|it| (it.name.as_str(), it.contents)).collect();
        assert_eq!(found, [("db", Contents::Data), ("/empty", Contents::Empty)]);
    }
}
