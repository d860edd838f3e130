//! `volume update` and `swarm update --volume-backup`.

use crate::{
    args::volume_backups::UpdateArgs,
    client::Client,
    commands::{Session, replication},
    error::CliError,
};
use proto::{
    model::{BackupMode, BackupPolicy, Problems},
    wire::{self, SetBackupPolicyRequest},
};

/// Sets or removes the backup and replication policies of a volume.
pub async fn update(session: &Session, args: UpdateArgs) -> Result<(), CliError> {
    let backup = args.backup.as_deref().map(|backup| for_volume(backup, &args)).transpose()?;
    let mut client = session.client().await?;
    let goal = match &args.replication {
        Some(policy) => Some(Box::pin(replication::set(session, &client, &args.name, policy)).await?),
        None => None,
    };
    if let Some(request) = backup {
        set(session, &client, request).await?;
    }
    if let Some(goal) = goal.filter(|_| !args.detach) {
        replication::wait_or_cancel(session, &mut client, &goal, false).await?;
    }
    Ok(session.printer.line(&args.name)?)
}

/// Sends a policy, and prints the warnings.
pub async fn set(
    session: &Session,
    client: &Client,
    request: SetBackupPolicyRequest,
) -> Result<(), CliError> {
    let response =
        client.volume_backups().set_backup_policy(request).await.map_err(CliError::cluster)?.into_inner();
    response.warnings.iter().for_each(|warning| session.printer.warning(warning));
    Ok(())
}

fn for_volume(backup: &str, args: &UpdateArgs) -> Result<SetBackupPolicyRequest, Problems> {
    const FLAG: &str = "--backup";
    let (volume, scripts) =
        (args.name.clone(), [&args.backup_command, &args.backup_before, &args.backup_after]);
    if backup == "default" {
        if scripts.iter().any(|script| script.is_some()) {
            return Err(Problems::one(FLAG, "the default policy has no commands: specify a schedule"));
        }
        return Ok(SetBackupPolicyRequest { volume, ..Default::default() });
    }
    let [command, before, after] = scripts.map(|script| match script {
        Some(script) => vec!["/bin/sh".to_owned(), "-c".to_owned(), script.clone()],
        None => Vec::new(),
    });
    let options = backup.parse::<BackupPolicy>().map_err(|error| Problems::one(FLAG, error))?;
    let policy = BackupPolicy { command, before, after, ..options };
    policy.validate().map_err(|error| Problems::one(FLAG, error))?;
    Ok(SetBackupPolicyRequest {
        volume,
        policy: Some(wire::BackupPolicy::from(&policy)),
        is_automatic: false,
    })
}

/// Parses the cluster's default policy.
pub fn for_cluster(text: &str) -> Result<SetBackupPolicyRequest, Problems> {
    const FLAG: &str = "--volume-backup";
    if text == "default" {
        return Ok(SetBackupPolicyRequest { is_automatic: true, ..Default::default() });
    }
    let policy = text.parse::<BackupPolicy>().map_err(|error| Problems::one(FLAG, error))?;
    if policy.mode == BackupMode::Dump || policy.service.is_some() {
        let message =
            "the default policy has no commands: set mode=dump and service= with 'shoal volume update'";
        return Err(Problems::one(FLAG, message));
    }
    if policy.cron.is_none() && policy != BackupPolicy::default() {
        return Err(Problems::one(FLAG, "`off` takes no options: remove them, or specify a schedule"));
    }
    let policy = policy.cron.is_some().then(|| wire::BackupPolicy::from(&policy));
    Ok(SetBackupPolicyRequest { policy, ..Default::default() })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn policy(backup: &str, command: Option<&str>) -> Result<Option<wire::BackupPolicy>, Problems> {
        let args = UpdateArgs {
            backup: Some(backup.into()),
            backup_command: command.map(str::to_owned),
            backup_before: None,
            backup_after: None,
            replication: None,
            detach: false,
            name: "db".into(),
        };
        Ok(for_volume(backup, &args)?.policy)
    }

    #[test]
    fn off_and_default_differ_for_a_volume_and_for_the_cluster() {
        assert!(for_cluster("default").unwrap().is_automatic && !for_cluster("off").unwrap().is_automatic);
        assert_eq!(policy("off", None).unwrap().unwrap().cron, "off");
        assert_eq!(policy("default", None).unwrap(), None);
        assert_eq!(for_cluster("off").unwrap().policy, None);
        assert!(for_cluster("off,keep=7d").is_err());
    }

    #[test]
    fn a_command_runs_in_a_shell_and_only_for_a_dump() {
        let dump = policy("@daily,mode=dump", Some("dump -U $USER")).unwrap().unwrap();
        assert_eq!(dump.command, ["/bin/sh", "-c", "dump -U $USER"]);
        for (backup, command) in
            [("default", Some("dump")), ("@daily", Some("dump")), ("@daily,mode=dump", None)]
        {
            assert!(policy(backup, command).is_err(), "{backup}");
        }
        assert!(for_cluster("@daily,mode=dump").is_err());
    }
}
