//! `swarm update`.

use super::{Session, unlock_key};
use crate::{
    args::swarm::{ClusterArgs, UpdateArgs},
    client::Client,
    commands::retry,
    error::CliError,
    spec,
};
use proto::{
    model::{
        Problems,
        cluster::{check_build_constraints, check_node_access},
    },
    wire::{Cluster, ClusterSpec, GetClusterRequest, UpdateClusterRequest},
};

/// Changes the cluster's settings.
pub async fn run(session: &Session, args: UpdateArgs) -> Result<(), CliError> {
    check(&args.cluster)?;
    let client = session.client().await?;
    change(&client, |cluster| changed(cluster, &args.cluster)).await?;
    session.printer.line("Swarm updated.")?;
    if args.cluster.autolock == Some(true) {
        session.printer.data(unlock_key::told(&client).await?)?;
    }
    Ok(())
}

/// Whether the settings are well formed.
pub fn check(settings: &ClusterArgs) -> Result<(), Problems> {
    let mut problems = Problems::default();
    spec::set_cluster(settings, &mut ClusterSpec::default(), &mut problems);
    problems.finish(())
}

/// The cluster's settings with those that are given.
pub fn changed(cluster: &Cluster, settings: &ClusterArgs) -> ClusterSpec {
    let mut spec = cluster.spec.clone().unwrap_or_default();
    spec::set_cluster(settings, &mut spec, &mut Problems::default());
    spec
}

/// Puts other settings in place of the cluster's.
pub async fn change(client: &Client, changed: impl Fn(&Cluster) -> ClusterSpec) -> Result<(), CliError> {
    let control = client.control();
    retry::while_stale(async || {
        let mut control = control.clone();
        let cluster =
            control.get_cluster(GetClusterRequest {}).await.map_err(CliError::cluster)?.into_inner();
        let spec = changed(&cluster);
        check_feature_level(&spec, cluster.feature_level)?;
        let request = UpdateClusterRequest { version: cluster.version, spec: Some(spec) };
        control.update_cluster(request).await.map_err(CliError::cluster)
    })
    .await?;
    Ok(())
}

/// Rejects settings that the cluster cannot store yet. A leader that predates them would ignore them silently.
pub fn check_feature_level(spec: &ClusterSpec, feature_level: u32) -> Result<(), Problems> {
    let mut problems = Problems::default();
    problems.take("--node-access", check_node_access(spec.node_access.unwrap_or_default(), feature_level));
    let constraints = spec.build_constraints.as_ref().map_or(0, |constraints| constraints.list.len());
    problems.take("--build-constraint", check_build_constraints(constraints, feature_level));
    problems.finish(())
}
