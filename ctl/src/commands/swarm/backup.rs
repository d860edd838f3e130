//! `swarm backup`.

use super::Session;
use crate::{
    args::swarm::backup::{BackupCommand, CreateArgs, KeyArgs, LsArgs, RestoreArgs, VerifyArgs},
    error::CliError,
    output::{backups, listing, times},
};
use ::daemon::backup::{BackupKey, KeyError, VerifyError, verify, whole_file};
use proto::wire::{
    ExportBackupRequest, GetBackupKeyRequest, ListBackupsRequest, ListBackupsResponse, RestoreBackupRequest,
    RestoreOptions, StartBackupRequest,
};
use std::{
    fs,
    io::{self, Read},
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

/// Where the key may be, besides in a file.
const KEY_VARIABLE: &str = "SHOAL_BACKUP_KEY";
/// How long this node's manager may take to write a backup.
const WRITE_TIME_MAX: Duration = Duration::from_secs(60);
/// How often that is looked at.
const LOOK: Duration = Duration::from_millis(50);
/// Bytes of a backup in one message.
const PIECE_BYTES: usize = 1 << 20;

/// Says why a backup can't be written, read or tried.
#[derive(Debug, thiserror::Error)]
pub enum BackupFault {
    /// A file can't be read.
    #[error("cannot read {}", .path.display())]
    Read {
        /// The file.
        path: PathBuf,
        /// Why.
        #[source]
        source: io::Error,
    },
    /// A file can't be written.
    #[error("cannot write {}", .path.display())]
    Write {
        /// The file.
        path: PathBuf,
        /// Why.
        #[source]
        source: io::Error,
    },
    /// There is none.
    #[error(
        "the backup key is required: pass --key-file, or set {KEY_VARIABLE}; 'shoal swarm backup key' prints it on a \
         manager of the backup's cluster"
    )]
    NoKey,
    /// It is none.
    #[error(transparent)]
    Key(#[from] KeyError),
    /// The backup can't be restored.
    #[error(transparent)]
    Verify(#[from] Box<VerifyError>),
    /// The manager has written none.
    #[error(
        "the backup was started, but this node did not write it within {WRITE_TIME_MAX:?}: see the daemon log and \
         'shoal swarm backup ls'"
    )]
    NotWritten,
}

/// Carries a command out.
pub async fn run(session: &Session, command: BackupCommand) -> Result<(), CliError> {
    match command {
        BackupCommand::Create(CreateArgs { file: Some(file) }) => export(session, Path::new(&file)).await,
        BackupCommand::Create(CreateArgs { file: None }) => create(session).await,
        BackupCommand::Ls(args) => ls(session, args).await,
        BackupCommand::Verify(args) => try_out(session, args).await,
        BackupCommand::Restore(args) => restore(session, args).await,
        BackupCommand::Key => Ok(session.printer.line(&key_of_cluster(session).await?)?),
    }
}

/// Writes one backup to a file. It is there whole or not at all.
async fn export(session: &Session, path: &Path) -> Result<(), CliError> {
    let mut backups = session.client().await?.backups();
    let mut pieces =
        backups.export_backup(ExportBackupRequest {}).await.map_err(CliError::cluster)?.into_inner();
    let mut backup = Vec::new();
    while let Some(piece) = pieces.message().await.map_err(CliError::cluster)? {
        backup.extend(piece.data);
    }
    whole_file::write(path, &backup)
        .map_err(|source| BackupFault::Write { path: path.to_owned(), source })?;
    Ok(session.printer.line(&path.display().to_string())?)
}

/// Has every manager write a backup, and waits for this node's.
async fn create(session: &Session) -> Result<(), CliError> {
    // Who can't be told of this node's, as over a context, begins none.
    listed(session).await?;
    let mut backups = session.client().await?.backups();
    let begun = backups.start_backup(StartBackupRequest {}).await.map_err(CliError::cluster)?.into_inner();
    let until = Instant::now() + WRITE_TIME_MAX;
    loop {
        let listed = listed(session).await?.backups;
        if let Some(written) = listed.iter().find(|backup| backup.created_at >= begun.created_at) {
            return Ok(session.printer.line(&written.path)?);
        }
        if Instant::now() > until {
            return Err(BackupFault::NotWritten.into());
        }
        tokio::time::sleep(LOOK).await;
    }
}

async fn listed(session: &Session) -> Result<ListBackupsResponse, CliError> {
    let mut node = session.client().await?.node_backups();
    Ok(node.list_backups(ListBackupsRequest {}).await.map_err(CliError::node)?.into_inner())
}

async fn ls(session: &Session, args: LsArgs) -> Result<(), CliError> {
    let listed = listed(session).await?;
    let format = listing::Format::choose(&backups::LISTING, args.format.as_deref(), args.quiet);
    let rows = backups::rows(&listed.backups, times::now_ms());
    Ok(session.printer.data(listing::render(&backups::LISTING, &format, rows)?)?)
}

async fn try_out(session: &Session, args: VerifyArgs) -> Result<(), CliError> {
    let backup = read(&args.file)?;
    let key = match given_key(&args.key)? {
        Some(key) => key,
        None => key_of_cluster(session).await?,
    };
    let key: BackupKey = key.parse().map_err(BackupFault::Key)?;
    let found = verify(backup, key).await.map_err(|error| BackupFault::Verify(Box::new(error)))?;
    let made = times::go_text(found.header.created_at.0);
    Ok(session.printer.line(&format!(
        "This backup can be restored: cluster {} at {made} (services: {}, tasks: {}, nodes: {}).",
        found.header.cluster, found.services, found.tasks, found.nodes
    ))?)
}

async fn restore(session: &Session, args: RestoreArgs) -> Result<(), CliError> {
    let backup = read(&args.file)?;
    let options = RestoreOptions {
        key: given_key(&args.key)?.ok_or(BackupFault::NoKey)?,
        advertise_addr: args.advertise_addr.unwrap_or_default(),
        listen_addr: args.listen_addr.unwrap_or_default(),
        data_path_addr: args.data_path_addr.unwrap_or_default(),
    };
    let first = RestoreBackupRequest { options: Some(options), data: Vec::new() };
    let pieces =
        backup.chunks(PIECE_BYTES).map(|data| RestoreBackupRequest { options: None, data: data.to_vec() });
    let messages: Vec<_> = [first].into_iter().chain(pieces).collect();
    let client = session.client().await?;
    let made = client.node_backups().restore_backup(tokio_stream::iter(messages)).await;
    let made = made.map_err(CliError::node)?.into_inner();
    let lock = super::unlock_key::told(&client).await?;
    Ok(session.printer.data(super::founded_anew(&made) + super::RESTORED + &lock)?)
}

async fn key_of_cluster(session: &Session) -> Result<String, CliError> {
    let mut backups = session.client().await?.backups();
    Ok(backups.get_backup_key(GetBackupKeyRequest {}).await.map_err(CliError::cluster)?.into_inner().key)
}

/// The key that was given, if one was.
fn given_key(args: &KeyArgs) -> Result<Option<String>, BackupFault> {
    match args.key_file.as_deref() {
        None => Ok(std::env::var(KEY_VARIABLE).ok().filter(|key| !key.is_empty())),
        Some("-") => {
            let mut key = String::new();
            let read = io::stdin().lock().read_to_string(&mut key);
            read.map_err(|source| BackupFault::Read { path: "standard input".into(), source })?;
            Ok(Some(key.trim().to_owned()))
        }
        Some(path) => {
            let key = compose::text::read(path);
            let key = key.map_err(|source| BackupFault::Read { path: path.into(), source })?;
            Ok(Some(key.trim().to_owned()))
        }
    }
}

fn read(path: &str) -> Result<Vec<u8>, BackupFault> {
    fs::read(path).map_err(|source| BackupFault::Read { path: path.into(), source })
}
