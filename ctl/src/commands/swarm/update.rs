//! `swarm update`.

use super::{Session, encryption, unlock_key};
use crate::{
    args::swarm::{ClusterArgs, UpdateArgs},
    client::Client,
    commands::{alert, cluster_support, replication, retry, volume_backups::policy},
    error::CliError,
    output,
    parse::alert_thresholds,
    spec,
};
use proto::{
    feature_level::is_current,
    model::Problems,
    wire::{Cluster, ClusterSpec, GetClusterRequest, UpdateClusterRequest},
};

/// Changes the cluster's settings.
pub async fn run(session: &Session, mut args: UpdateArgs) -> Result<(), CliError> {
    let mut problems = Problems::default();
    spec::read_acme_ca(&mut args.cluster.edge, |path| compose::text::read(path), &mut problems);
    spec::set_cluster(&args.cluster, &mut ClusterSpec::default(), &mut problems);
    let thresholds = args.alert_threshold.as_deref().map(alert_thresholds::parse);
    let thresholds = thresholds.and_then(|parsed| problems.take("--alert-threshold", parsed));
    problems.finish(())?;
    let volume_backup = args.volume_backup.as_deref().map(policy::for_cluster).transpose()?;
    let mut client = session.client().await?;
    // An older leader would drop the setting.
    if args.cluster.reboot_window.is_some()
        && !is_current(cluster_support::cluster(&client).await.map_err(CliError::cluster)?.feature_level)
    {
        let reason = "it needs a final upgrade: run `shoal swarm upgrade --finalize`";
        return Err(Problems::one("--reboot-window", reason).into());
    }
    let wanted = |cluster: &Cluster| {
        let mut spec = changed(cluster, &args.cluster);
        if args.rotate_wireguard_keys {
            let data_path = spec.data_path.get_or_insert_default();
            data_path.key_epoch = data_path.key_epoch.saturating_add(1);
        }
        spec
    };
    let encrypt = args.cluster.encryption.encrypt;
    let mut is_switching = false;
    if let Some(encrypt) = encrypt {
        let before = cluster_support::cluster(&client).await.map_err(CliError::cluster)?;
        is_switching = encrypt != before.encryption.is_some();
        let spec = wanted(&before);
        if encrypt && is_switching {
            session.printer.note(&output::encryption::port_notice(&spec.data_path.unwrap_or_default()));
        }
    }
    let goal = match &args.volume_replication {
        Some(policy) => Some(Box::pin(replication::set(session, &client, "", policy)).await?),
        None => None,
    };
    if let Some(request) = volume_backup {
        policy::set(session, &client, request).await?;
    }
    if let Some(thresholds) = thresholds {
        alert::set_thresholds(session, &client, thresholds).await?;
    }
    change(&client, wanted).await?;
    session.printer.line("Swarm updated.")?;
    if args.cluster.autolock == Some(true) {
        session.printer.data(unlock_key::told(&client).await?)?;
    }
    if encrypt == Some(false) && is_switching {
        session.printer.note(output::encryption::TURNED_OFF);
    }
    if !args.detach && (encrypt == Some(true) || args.rotate_wireguard_keys) {
        encryption::wait(session, client.clone(), is_switching, args.rotate_wireguard_keys).await?;
    }
    if let Some(goal) = goal.filter(|_| !args.detach) {
        replication::wait_or_cancel(session, &mut client, &goal, false).await?;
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
        let request = UpdateClusterRequest { version: cluster.version, spec: Some(spec) };
        control.update_cluster(request).await.map_err(CliError::cluster)
    })
    .await?;
    Ok(())
}
