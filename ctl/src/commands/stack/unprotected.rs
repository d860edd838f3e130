//! The note of a deployment whose data has no backup policy.

use super::Session;
use crate::{client::Client, commands::volume_backups, output::quote};
use proto::{shell::quote_if_needed, wire::VolumeBackupStatus};
use std::collections::BTreeSet;

const NAMES_MAX: usize = 3;

/// Prints the note. It is advisory, so a failed listing does not fail the deployment.
pub async fn note(session: &Session, client: &Client, stack: &str) {
    let volumes = volume_backups::overview(client).await.unwrap_or_default().volumes;
    if let Some(line) = describe(stack, &volumes) {
        session.printer.note(&quote::one_line(&line));
    }
}

fn describe(stack: &str, volumes: &[VolumeBackupStatus]) -> Option<String> {
    let unprotected = volumes.iter().filter(|it| it.is_unprotected && it.stack == stack);
    let names = Vec::from_iter(unprotected.map(|it| it.name.as_str()).collect::<BTreeSet<_>>());
    let (name, subject) = match names[..] {
        [] => return None,
        [name] => (quote_if_needed(name).to_string(), format!("{name} has")),
        _ if names.len() <= NAMES_MAX => ("VOLUME".to_owned(), format!("{} have", names.join(", "))),
        _ => (
            "VOLUME".to_owned(),
            format!("{} and {} more have", names[..NAMES_MAX].join(", "), names.len() - NAMES_MAX),
        ),
    };
    Some(format!(
        "shoal: {subject} no backups; set x-backup, or run: shoal volume update --backup @daily {name}"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_line_names_the_unprotected_volumes_of_the_stack() {
        let volume = |name: &str, stack: &str, is_unprotected| VolumeBackupStatus {
            name: name.into(),
            stack: stack.into(),
            is_unprotected,
            ..Default::default()
        };
        let mut volumes = vec![volume("bank_db", "bank", true), volume("shop_db", "shop", false)];
        assert_eq!(describe("shop", &volumes), None);
        volumes.push(volume("a", "shop", true));
        let expected = "shoal: a has no backups; set x-backup, or run: shoal volume update --backup @daily a";
        assert_eq!(describe("shop", &volumes).unwrap(), expected);
        volumes.extend(["a", "b", "c", "d"].map(|name| volume(name, "shop", true)));
        assert!(
            describe("shop", &volumes).unwrap().starts_with("shoal: a, b, c and 1 more have no backups;")
        );
    }
}
