//! `swarm ca`.

use super::{Session, root_settings, update};
use crate::{
    args::swarm::{CaArgs, ClusterArgs},
    client::Client,
    commands::{cluster_support, retry::until_over},
    error::CliError,
    output::root_rotation::{self, COMMAND},
    parse::{csv, duration},
};
use proto::{
    model::Problems,
    wire::{Cluster, ClusterSpec, RotateRootRequest, UpdateClusterRequest},
};
use std::pin::pin;

/// Shows the root certificate, or puts another one in its place.
pub async fn run(session: &Session, args: CaArgs) -> Result<(), CliError> {
    let mut problems = Problems::default();
    let patience_ms =
        args.deadline.as_deref().and_then(|text| problems.take("--deadline", duration::parse_ms(text)));
    let ca_cert_pem = read(&args.ca_cert, "--ca-cert", &mut problems);
    let ca_key_pem = read(&args.ca_key, "--ca-key", &mut problems);
    let external_cas = for_root(args.external_cas, args.ca_cert.as_deref());
    let settings = ClusterArgs { cert_expiry: args.cert_expiry, external_cas, ..ClusterArgs::default() };
    if let Err(wrong) = update::check(&settings) {
        problems.0.extend(wrong.0);
    }
    problems.finish(())?;
    let client = session.client().await?;
    if !args.rotate {
        let cluster = cluster_support::cluster(&client).await.map_err(CliError::cluster)?;
        if let Some(rotation) = &cluster.root_rotation {
            session.printer.note(&format!(
                "shoal: root CA rotation in progress: {}. Wait for it with: {COMMAND}",
                root_rotation::line(rotation)
            ));
        }
        return Ok(session.printer.data(cluster.root_ca_pem)?);
    }
    let before = cluster_support::cluster(&client).await.map_err(CliError::cluster)?;
    let has_settings = settings.cert_expiry.is_some() || !settings.external_cas.is_empty();
    if has_settings {
        update::change(&client, |cluster| root_settings::changed(cluster, &settings)).await?;
    }
    let request = RotateRootRequest { patience_ms, ca_cert_pem, ca_key_pem };
    match client.trust().rotate_root(request).await {
        // Who asks for less to read has to know this too.
        Ok(answer) if answer.get_ref().called_off => session.printer.note(root_rotation::CALLED_OFF),
        Ok(_) => {}
        Err(refused) => {
            if has_settings {
                put_back(&client, before.spec).await;
            }
            return Err(CliError::cluster(refused));
        }
    }
    // Whoever comes from elsewhere would not be known any more when it is over.
    crate::client::renew_certificate(&client, &session.host).await?;
    if args.detach {
        return Ok(());
    }
    let mut interrupted = pin!(tokio::signal::ctrl_c());
    let cluster = tokio::select! {
        cluster = wait(session, client, args.quiet) => cluster?,
        signal = &mut interrupted => {
            signal.map_err(CliError::Signal)?;
            session.printer.note(&format!("shoal: stopped waiting; the rotation continues in the background. Wait for it again with: {COMMAND}"));
            return Ok(());
        }
    };
    if !args.quiet {
        let is_same = cluster.root_ca_pem == before.root_ca_pem;
        session.printer.note(if is_same { root_rotation::SAME } else { root_rotation::DONE });
    }
    Ok(session.printer.data(cluster.root_ca_pem)?)
}

/// Undoes settings that came with a root certificate which the managers refuse. They do no harm if that fails, and why the
/// certificate is refused is what matters.
async fn put_back(client: &Client, spec: Option<ClusterSpec>) {
    if let Ok(Cluster { version, .. }) = cluster_support::cluster(client).await {
        let _ = client.control().update_cluster(UpdateClusterRequest { version, spec }).await;
    }
}

/// What a file has that was given.
fn read(path: &Option<String>, option: &str, problems: &mut Problems) -> String {
    let Some(path) = path else { return String::new() };
    let text = compose::text::read(path).map_err(|error| format!("cannot read `{path}`: {error}"));
    match problems.take(option, text) {
        Some(text) if text.trim().is_empty() => {
            problems.add(option, format!("`{path}` is empty"));
            text
        }
        text => text.unwrap_or_default(),
    }
}

/// External authorities that name no root certificate are for the one that is given.
fn for_root(cas: Vec<String>, ca_cert: Option<&str>) -> Vec<String> {
    let Some(path) = ca_cert else { return cas };
    let names_one = |ca: &str| ca.to_ascii_lowercase().contains("cacert=") || !ca.contains('=');
    let with_root = |ca: String| match names_one(&ca) {
        true => ca,
        false => format!("{ca},{}", csv::field(&format!("cacert={path}"))),
    };
    cas.into_iter().map(with_root).collect()
}

/// Waits until no rotation is under way, and tells how far it is.
async fn wait(session: &Session, mut client: Client, quiet: bool) -> Result<Cluster, CliError> {
    let mut before = String::new();
    let cluster = until_over(session, &mut client, async |client| {
        let cluster = cluster_support::cluster(client).await?;
        let Some(rotation) = &cluster.root_rotation else { return Ok(Some(cluster)) };
        let line = root_rotation::line(rotation);
        if line != before && !quiet {
            session.printer.note(&line);
        }
        before = line;
        Ok(None)
    })
    .await?;
    // So that a context does not trust the old root any more either.
    crate::client::renew_certificate(&client, &session.host).await?;
    Ok(cluster)
}
