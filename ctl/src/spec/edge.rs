//! The cluster's settings for routes and the data path, from the options of `swarm init` and `swarm update`.

use super::given;
use crate::{
    args::swarm::edge::{EdgeSettings, EncryptionSettings},
    parse::{number, route},
};
use proto::{
    model::{Problems, edge::DEFAULT_ACME_DIRECTORY},
    wire::{AcmeSpec, DataPathSpec, EdgeSpec},
};
use std::io;

/// The value that resets a setting.
const NONE: &str = "none";

/// Replaces the path in `--acme-ca` with the file's content. An update may be retried, but a pipe can be read only once.
pub fn read_acme_ca(
    args: &mut EdgeSettings,
    read: impl Fn(&str) -> io::Result<String>,
    problems: &mut Problems,
) {
    let Some(path) = args.acme_ca.take_if(|path| path.as_str() != NONE) else { return };
    let content = match read(&path) {
        Ok(content) if content.trim().is_empty() => {
            Err(format!("`{path}` is empty: specify a PEM file, or none"))
        }
        Ok(content) => Ok(content),
        Err(error) => Err(format!("cannot read `{path}`: {error}")),
    };
    args.acme_ca = problems.take("--acme-ca", content);
}

/// Applies the settings for routes. [`read_acme_ca`] must have been called.
pub fn apply(args: &EdgeSettings, spec: &mut Option<EdgeSpec>, problems: &mut Problems) {
    edit(spec, |edge| {
        for (values, list) in [
            (&args.edge_constraints, &mut edge.constraints),
            (&args.trusted_proxies, &mut edge.trusted_proxies),
            (&args.shared_hosts, &mut edge.shared_hosts),
        ] {
            set_list(values, list);
        }
        edge.traefik_labels = args.traefik_labels.unwrap_or(edge.traefik_labels);
        edge.proxy_protocol = args.proxy_protocol.unwrap_or(edge.proxy_protocol);
        set_text(&args.registry_host, &mut edge.registry_host);
        if edge.registry_host.is_empty() {
            edge.registry_tls = None;
        }
        if let Some(tls) = given(problems, "--registry-tls", &args.registry_tls, route::parse_tls) {
            edge.registry_tls = tls;
        }
        set_text(&args.dashboard, &mut edge.dashboard_host);
        if edge.dashboard_host.is_empty() {
            edge.dashboard_tls = None;
        }
        if let Some(tls) = given(problems, "--dashboard-tls", &args.dashboard_tls, route::parse_tls) {
            edge.dashboard_tls = tls;
        }
        edit(&mut edge.acme, |acme| apply_acme(args, acme));
        edit(&mut edge.dns, |dns| {
            set_list(&args.acme_wildcards, &mut dns.acme_wildcards);
            set_text(&args.edge_dns, &mut dns.edge_name);
        });
    });
}

fn apply_acme(args: &EdgeSettings, acme: &mut AcmeSpec) {
    set_text(&args.acme_directory, &mut acme.directory);
    set_text(&args.acme_email, &mut acme.email);
    set_text(&args.acme_ca, &mut acme.ca_pem);
    set_text(&args.acme_eab_id, &mut acme.eab_id);
    set_text(&args.acme_eab_secret, &mut acme.eab_from);
    match args.acme_accept_terms {
        Some(true) if acme.directory.is_empty() => {
            acme.accepted_directory = DEFAULT_ACME_DIRECTORY.to_owned()
        }
        Some(true) => acme.accepted_directory.clone_from(&acme.directory),
        Some(false) => acme.accepted_directory.clear(),
        None => {}
    }
}

/// Applies `--encrypt`, `--wireguard-port` and `--data-path-mtu`.
pub fn apply_encryption(args: &EncryptionSettings, spec: &mut Option<DataPathSpec>, problems: &mut Problems) {
    let port = given(problems, "--wireguard-port", &args.wireguard_port, number::count);
    let mtu = given(problems, "--data-path-mtu", &args.data_path_mtu, number::count);
    edit(spec, |data_path| {
        data_path.mtu = mtu.or(data_path.mtu);
        data_path.encrypted = args.encrypt.unwrap_or(data_path.encrypted);
        data_path.is_encryption_declined =
            args.encrypt.map_or(data_path.is_encryption_declined, |encrypt| !encrypt);
        data_path.wireguard_port = port.unwrap_or(data_path.wireguard_port);
    });
}

/// Applies `--data-path-port`.
pub fn set_data_path_port(text: &Option<String>, spec: &mut Option<DataPathSpec>, problems: &mut Problems) {
    if let Some(port) = given(problems, "--data-path-port", text, number::count) {
        edit(spec, |data_path| data_path.port = port);
    }
}

/// Edits a message. An absent one stays absent if it keeps its defaults.
fn edit<T: Default + PartialEq>(message: &mut Option<T>, change: impl FnOnce(&mut T)) {
    let was_present = message.is_some();
    let mut edited = message.take().unwrap_or_default();
    change(&mut edited);
    *message = (was_present || edited != T::default()).then_some(edited);
}

fn set_list(values: &[String], setting: &mut Vec<String>) {
    match values {
        [] => {}
        [only] if only == NONE => setting.clear(),
        values => *setting = values.to_vec(),
    }
}

fn set_text(value: &Option<String>, setting: &mut String) {
    match value.as_deref() {
        None => {}
        Some(NONE) => setting.clear(),
        Some(value) => value.clone_into(setting),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::{Cli, Command, swarm::SwarmCommand};
    use clap::Parser;
    use proto::wire::ClusterSpec;

    /// Applies the options of several `swarm update` commands in turn.
    fn updated(lines: &[&str]) -> Result<ClusterSpec, Problems> {
        let (mut spec, mut problems) = (ClusterSpec::default(), Problems::default());
        for line in lines {
            let words = ["shoal", "swarm", "update"].into_iter().chain(line.split(' '));
            let Command::Swarm(command) = Cli::try_parse_from(words).unwrap().command else {
                panic!("{line}")
            };
            let SwarmCommand::Update(mut args) = *command else { panic!("{line}") };
            read_acme_ca(
                &mut args.cluster.edge,
                |path| Ok(path.replace("empty", "").to_uppercase()),
                &mut problems,
            );
            apply(&args.cluster.edge, &mut spec.edge, &mut problems);
            apply_encryption(&args.cluster.encryption, &mut spec.data_path, &mut problems);
        }
        problems.finish(spec)
    }

    fn acme(lines: &[&str]) -> AcmeSpec {
        updated(lines).unwrap().edge.unwrap().acme.unwrap()
    }

    #[test]
    fn options_that_restate_the_defaults_send_nothing() {
        assert_eq!(updated(&["--shared-host none --acme-ca none"]), Ok(ClusterSpec::default()));
    }

    #[test]
    fn the_terms_are_accepted_for_one_directory() {
        assert_eq!(acme(&["--acme-accept-terms"]).accepted_directory, DEFAULT_ACME_DIRECTORY);
        let first = "--acme-accept-terms --acme-directory https://a.test/dir";
        assert_eq!(
            acme(&[first, "--acme-directory https://b.test/dir"]).accepted_directory,
            "https://a.test/dir"
        );
        assert_eq!(acme(&[first, "--acme-accept-terms=false"]).accepted_directory, "");
    }

    #[test]
    fn settings_stay_until_they_are_replaced_or_reset() {
        let first = "--trusted-proxy 10.0.0.0/8,192.0.2.1 --shared-host a.test --traefik-labels --encrypt \
                     --registry-host r.test --registry-tls internal --dashboard d.test --dashboard-tls internal";
        let spec = updated(&[
            first,
            "--shared-host b.test --registry-host none --dashboard none --wireguard-port 5000",
        ])
        .unwrap();
        let expected = EdgeSpec {
            trusted_proxies: vec!["10.0.0.0/8".into(), "192.0.2.1".into()],
            shared_hosts: vec!["b.test".into()],
            traefik_labels: true,
            ..Default::default()
        };
        assert_eq!(spec.edge, Some(expected));
        assert_eq!(
            spec.data_path,
            Some(DataPathSpec { encrypted: true, wireguard_port: 5000, ..Default::default() })
        );
        assert_eq!(
            updated(&["--encrypt", "--encrypt=false"]).unwrap().data_path,
            Some(DataPathSpec { is_encryption_declined: true, ..Default::default() })
        );
    }

    #[test]
    fn the_ca_file_is_read_and_must_not_be_empty() {
        assert_eq!(acme(&["--acme-ca pem"]).ca_pem, "PEM");
        assert_eq!(acme(&["--acme-ca pem", "--acme-ca none"]).ca_pem, "");
        assert!(updated(&["--acme-ca empty"]).unwrap_err().to_string().contains("`empty` is empty"));
    }
}
