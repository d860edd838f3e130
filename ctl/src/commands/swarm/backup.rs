//! `swarm backup`.

use super::{Session, bucket, holder};
use crate::{
    args::swarm::backup::{BackupCommand, CreateArgs, KeyArgs, LsArgs, RestoreArgs, VerifyArgs},
    client::Client,
    error::CliError,
    output::{backups, listing, sizes, times},
    terminal,
};
use ::daemon::backup::{BackupError, BackupKey, Header, KeyError, VerifyError, verify};
use proto::model::Problems;
use proto::wire::{
    ExportBackupRequest, GetBackupKeyRequest, ListBackupsRequest, ListBackupsResponse,
    ListVolumeBackupsResponse, RestoreBackupRequest, RestoreFromBucketRequest, RestoreOptions,
    StartBackupRequest,
};
use std::{
    fs::File,
    io::{self, Read},
    path::{Path, PathBuf},
    sync::mpsc,
    time::{Duration, Instant},
};

/// Where the key may be, besides in a file.
const KEY_VARIABLE: &str = "SHOAL_BACKUP_KEY";
/// How long this node's manager may take to write a backup.
const WRITE_TIME_MAX: Duration = Duration::from_secs(60);
/// How often that is looked at.
const LOOK: Duration = Duration::from_millis(50);
/// Bytes of a backup in one message.
const PIECE_BYTES: u64 = 1 << 20;
/// The warning of `create` and `verify`.
const OMITS_IMAGES: &str = "shoal: this backup has the names of the cluster's images, but not their content: to include \
                            it, run 'shoal swarm backup create --with-images FILE'";
/// The note on which credentials are valid after `restore`.
const RESTORED: &str = "The join tokens were rotated: tokens from before the restore are invalid. Users and their \
                        tokens were restored from the backup, including users removed since: check 'shoal user ls', \
                        and remove them again ('shoal user rm').\n\n";
/// The warning of `restore`.
const RESTORED_WITHOUT_IMAGES: &str = "shoal: this backup has the names of the cluster's images, but not their content. \
                                       Returning nodes supply their copies: check 'shoal image ls --cluster', and \
                                       load or push the images that have none";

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
    /// The stream ended early.
    #[error("the manager sent an incomplete backup, so no file was written: try again")]
    Incomplete,
    /// No bucket is set.
    #[error("the cluster has no bucket: set one with 'shoal swarm backup target set'")]
    NoBucket,
    /// No holder is set.
    #[error("no worker holds the state's backups: choose one with 'shoal swarm backup holder set'")]
    NoHolder,

    /// Both keys would be read from stdin.
    #[error(
        "--key-file - conflicts with --secret-key-stdin: put the backup key in a file or in {KEY_VARIABLE}"
    )]
    StdinTwice,
    /// The leader failed to write to the bucket.
    #[error("the backup to the bucket failed, and will be retried: {0}")]
    NotCopied(String),
    /// A restore left data or services out.
    #[error("the cluster was restored, but not completely; 'shoal status' shows what is still missing:\n{}", .0.join("\n"))]
    NotRestored(Vec<String>),
    /// The wait for services timed out.
    #[error("the cluster was restored, but some services are not running yet: see 'shoal status'")]
    ServicesNotRunning,
}

/// Carries a command out.
pub async fn run(session: &Session, command: BackupCommand) -> Result<(), CliError> {
    match command {
        BackupCommand::Create(CreateArgs { file: Some(file), with_images }) => {
            export(session, Path::new(&file), with_images).await
        }
        BackupCommand::Create(CreateArgs { file: None, .. }) => create(session).await,
        BackupCommand::Ls(args) => ls(session, args).await,
        BackupCommand::Verify(args) => try_out(session, args).await,
        BackupCommand::Restore(args) => restore(session, *args).await,
        BackupCommand::Target(command) => Box::pin(bucket::target(session, command)).await,
        BackupCommand::Holder(command) => Box::pin(holder::run(session, command)).await,
        BackupCommand::Resume(args) => Box::pin(bucket::resume(session, args)).await,
        BackupCommand::Key => Ok(session.printer.line(&key_of_cluster(session).await?)?),
    }
}

/// Streams a backup into a file, which appears only once it is complete.
async fn export(session: &Session, path: &Path, with_images: bool) -> Result<(), CliError> {
    let mut backups = session.client().await?.backups();
    let started = match with_images {
        true => backups.export_backup_with_images(ExportBackupRequest {}).await,
        false => backups.export_backup(ExportBackupRequest {}).await,
    };
    let mut pieces = started.map_err(CliError::cluster)?.into_inner();
    let failed = |source| BackupFault::Write { path: path.to_owned(), source };
    let (mut file, mut header, mut written) =
        (proto::whole_file::Writer::create(path).map_err(failed)?, None, 0);
    while let Some(piece) = pieces.message().await.map_err(CliError::cluster)? {
        if written == 0 {
            header = Some(Header::read(&piece.data));
        }
        file.append(&piece.data).map_err(failed)?;
        written += piece.data.len() as u64;
    }
    let omits_images = match header {
        Some(Ok((header, header_bytes))) if header.file_bytes(header_bytes) == written => header.omits_images,
        // This CLI cannot check the file of a newer manager.
        Some(Err(BackupError::NewerFormat(_))) => false,
        _ => return Err(BackupFault::Incomplete.into()),
    };
    file.commit().map_err(failed)?;
    session.printer.line(&path.display().to_string())?;
    if omits_images {
        session.printer.note(OMITS_IMAGES);
    }
    Ok(())
}

/// Starts a backup on every manager, and waits for this node's file and the bucket's copy.
async fn create(session: &Session) -> Result<(), CliError> {
    let client = session.client().await?;
    let is_writable = |it: &ListVolumeBackupsResponse| !it.target_url.is_empty() && !it.is_standby;
    let url = bucket::list(&client)
        .await
        .map_err(CliError::cluster)
        .map(|status| Some(status).filter(is_writable).map(|it| it.target_url));
    // A context cannot list a node's files, so without a bucket it has no result to wait for.
    let (is_local, url) = match (listed(session).await, url) {
        (Ok(_), url) => (true, url?),
        (Err(_), Ok(Some(url))) => (false, Some(url)),
        (Err(error), _) => return Err(error),
    };
    let begun =
        client.backups().start_backup(StartBackupRequest {}).await.map_err(CliError::cluster)?.into_inner();
    if is_local {
        session.printer.line(&wait_for_file(session, begun.created_at).await?)?;
    }
    if let Some(url) = url {
        bucket::wait_for_copy(&client, begun.created_at).await?;
        session.printer.note(&format!("Copied the cluster state and images to {url}"));
    } else if begun.omits_images {
        session.printer.note(OMITS_IMAGES);
    }
    Ok(())
}

/// Waits for this node's backup from `since` or later, and returns its path.
async fn wait_for_file(session: &Session, since: i64) -> Result<String, CliError> {
    let until = Instant::now() + WRITE_TIME_MAX;
    loop {
        let listed = listed(session).await?.backups;
        if let Some(written) = listed.iter().find(|backup| backup.created_at >= since) {
            return Ok(written.path.clone());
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
    let file =
        File::open(&args.file).map_err(|source| BackupFault::Read { path: args.file.into(), source })?;
    let key = match given_key(&args.key)? {
        Some(key) => key,
        None => key_of_cluster(session).await?,
    };
    let key: BackupKey = key.parse().map_err(BackupFault::Key)?;
    let found = verify(Box::new(file), key).await.map_err(|error| BackupFault::Verify(Box::new(error)))?;
    let made = times::go_text(found.header.created_at.0);
    session.printer.line(&format!(
        "This backup can be restored: cluster {} at {made} (services: {}, tasks: {}, nodes: {}).",
        found.header.cluster, found.services, found.tasks, found.nodes
    ))?;
    if let Some(bytes) = found.header.image_bytes() {
        session.printer.line(&format!("It includes the cluster's images ({}).", sizes::decimal(bytes)))?;
    }
    if found.header.omits_images {
        session.printer.note(OMITS_IMAGES);
    }
    Ok(())
}

async fn restore(session: &Session, args: RestoreArgs) -> Result<(), CliError> {
    let Some(name) = args.file.clone() else {
        if args.bucket.access_key.is_some() {
            return Err(Problems::one("--access-key", "needs the URL of a bucket").into());
        }
        return Box::pin(holder::take_over(session, restore_options(&args)?)).await;
    };
    if args.bucket.access_key.is_some() || (name.starts_with("s3:") && !Path::new(&name).exists()) {
        if args.bucket.secret_key_stdin && args.key.key_file.as_deref() == Some("-") {
            return Err(BackupFault::StdinTwice.into());
        }
        let request = RestoreFromBucketRequest {
            options: Some(restore_options(&args)?),
            target: Some(bucket::read_target(name, args.bucket)?),
            nodes_lost: args.nodes_lost,
            hold: args.hold,
        };
        return Box::pin(bucket::restore(session, request)).await;
    }
    let failed = |source| BackupFault::Read { path: PathBuf::from(&name), source };
    let file = File::open(&name).map_err(failed)?;
    let data = read_piece(&file).map_err(failed)?;
    // The daemon reports an invalid header.
    let omits_images = Header::read(&data).is_ok_and(|(header, _)| header.omits_images);
    let options = restore_options(&args)?;
    let first = RestoreBackupRequest { options: Some(options), data };
    let (report, read_errors) = mpsc::channel();
    let rest = std::iter::from_fn(move || {
        let data = read_piece(&file).map_err(|error| report.send(error)).ok()?;
        (!data.is_empty()).then_some(RestoreBackupRequest { options: None, data })
    });
    let messages = [first].into_iter().chain(rest);
    let client = session.client().await?;
    let made = client.node_backups().restore_backup(tokio_stream::iter(messages)).await;
    // The daemon sees a read error only as a truncated file.
    let made = made.map_err(|status| match read_errors.try_recv() {
        Ok(source) => failed(source).into(),
        Err(_) => CliError::node(status),
    });
    let made = made?.into_inner();
    print_restored(session, &client, super::founded_anew(&made)).await?;
    if omits_images {
        session.printer.note(RESTORED_WITHOUT_IMAGES);
    }
    Ok(())
}

fn restore_options(args: &RestoreArgs) -> Result<RestoreOptions, BackupFault> {
    Ok(RestoreOptions {
        key: given_key(&args.key)?.unwrap_or_default(),
        advertise_addr: args.advertise_addr.clone().unwrap_or_default(),
        listen_addr: args.listen_addr.clone().unwrap_or_default(),
        data_path_addr: args.data_path_addr.clone().unwrap_or_default(),
    })
}

/// Prints the summary of a restored cluster, and which credentials are valid.
pub(super) async fn print_restored(
    session: &Session,
    client: &Client,
    summary: String,
) -> Result<(), CliError> {
    let lock = super::unlock_key::told(client).await?;
    Ok(session.printer.data(summary + RESTORED + &lock)?)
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
            let key = terminal::read_text()
                .map_err(|source| BackupFault::Read { path: "standard input".into(), source })?;
            Ok(Some(key.trim().to_owned()))
        }
        Some(path) => {
            let key = compose::text::read(path);
            let key = key.map_err(|source| BackupFault::Read { path: path.into(), source })?;
            Ok(Some(key.trim().to_owned()))
        }
    }
}

/// Reads up to one message of a backup. The result is empty at the end of the file.
fn read_piece(file: &File) -> io::Result<Vec<u8>> {
    let mut data = Vec::new();
    file.take(PIECE_BYTES).read_to_end(&mut data)?;
    Ok(data)
}
