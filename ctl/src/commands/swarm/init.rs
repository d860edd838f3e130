//! `swarm init`.

use super::{Session, availability, instructions, remote_init, unlock_key};
use crate::{args::swarm::InitArgs, client::Client, error::CliError, spec};
use proto::{
    model::Problems,
    wire::{ClusterSpec, GetClusterRequest, InitRequest},
};

/// Creates a cluster.
pub async fn run(session: &Session, mut args: InitArgs) -> Result<(), CliError> {
    let mut problems = Problems::default();
    let availability = availability(&args.member, &mut problems);
    let mut spec = ClusterSpec::default();
    spec::read_acme_ca(&mut args.cluster.edge, |path| compose::text::read(path), &mut problems);
    spec::set_data_path_port(&args.data_path_port, &mut spec.data_path, &mut problems);
    spec::set_cluster(&args.cluster, &mut spec, &mut problems);
    let only_locks = ClusterSpec { autolock: spec.autolock.filter(|locks| *locks), ..Default::default() };
    // `--encrypt=false` does not show in the spec.
    if args.force_new_cluster && (spec != only_locks || args.cluster.encryption.encrypt.is_some()) {
        problems.add(
            "--force-new-cluster",
            "keeps the existing cluster settings, except for --autolock: change them afterward with 'shoal swarm update'",
        );
    }
    let request = problems.finish(InitRequest {
        advertise_addr: args.member.advertise_addr.clone().unwrap_or_default(),
        listen_addr: args.member.listen_addr.clone().unwrap_or_default(),
        data_path_addr: args.member.data_path_addr.clone().unwrap_or_default(),
        availability: availability.into(),
        spec: Some(spec),
        force_new_cluster: args.force_new_cluster,
        no_default_encryption: args.cluster.encryption.encrypt == Some(false),
    })?;
    if let Some(destination) = &args.destination {
        return Box::pin(remote_init::run(session, destination, &args, request)).await;
    }
    let client = session.client().await?;
    let made = client.node().init(request).await.map_err(CliError::node)?.into_inner();
    let lock = unlock_key::told(&client).await?;
    if args.force_new_cluster {
        return Ok(session.printer.data(super::founded_anew(&made) + &lock)?);
    }
    session.printer.data(format!(
        "Swarm initialized: current node ({}) is now a manager.\n\n{}\
         To add a manager to this swarm, run 'shoal swarm join-token manager' and follow the instructions.\n\n\
         Backups are encrypted: run 'shoal swarm backup key' and store the key outside the swarm.\n\n{lock}",
        made.node_id,
        instructions("worker", &made.worker_token, &made.advertise_addr)
    ))?;
    report_settings(session, &client, &args).await
}

/// Prints what the user should know about the settings of a new cluster.
pub(super) async fn report_settings(
    session: &Session,
    client: &Client,
    args: &InitArgs,
) -> Result<(), CliError> {
    let cluster =
        client.control().get_cluster(GetClusterRequest {}).await.map_err(CliError::cluster)?.into_inner();
    if cluster.spec.and_then(|spec| spec.external_cas).is_some_and(|cas| !cas.list.is_empty()) {
        session.printer.note(
            "shoal: the managers sign certificates until the cluster uses the external CA's root certificate: shoal \
             swarm ca --rotate --ca-cert FILE",
        );
    }
    if args.cluster.encryption.encrypt.is_none() && cluster.encryption.is_some() {
        session.printer.note("Container traffic between nodes is encrypted with WireGuard.");
    }
    Ok(())
}
