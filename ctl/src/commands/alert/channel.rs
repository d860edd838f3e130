//! `shoal alert channel`.

use super::list;
use crate::{
    args::{
        alert::{ChannelCommand, CreateArgs},
        context::LsArgs,
    },
    commands::{Session, several::Refusals},
    error::CliError,
    output::{alerts, listing, times},
    terminal,
};
use base64::{Engine, engine::general_purpose::STANDARD};
use proto::{
    model::Problems,
    wire::{AlertChannel, AlertChannelName, CreateAlertChannelRequest},
};

/// Runs a subcommand.
pub async fn run(session: &Session, command: ChannelCommand) -> Result<(), CliError> {
    match command {
        ChannelCommand::Create(args) => create(session, args).await,
        ChannelCommand::Ls(args) => ls(session, &args).await,
        ChannelCommand::Rm(args) => rm(session, args.names).await,
        ChannelCommand::Test(args) => test(session, args.name).await,
    }
}

async fn create(session: &Session, args: CreateArgs) -> Result<(), CliError> {
    let CreateArgs { kind, url_stdin, stacks, from, to, ca_file, name } = args;
    let ca_pem = ca_file.map(|path| match compose::text::read(&path) {
        Ok(pem) if pem.is_empty() => Err(format!("{} is empty", path.display())),
        read => read.map_err(|error| format!("cannot read {}: {error}", path.display())),
    });
    let ca_pem = ca_pem.transpose().map_err(|error| Problems::one("--ca-file", error))?;
    let secret = (kind == "webhook").then(signing_secret).transpose()?;
    let client = session.client().await?;
    let from = from.unwrap_or_default();
    let request = CreateAlertChannelRequest {
        channel: Some(AlertChannel { name: name.clone(), kind, stacks, from, to, ..Default::default() }),
        url: read_url(session, url_stdin)?,
        signing_secret: secret.clone().unwrap_or_default(),
        ca_pem: ca_pem.unwrap_or_default(),
    };
    client.alerts().create_alert_channel(request).await.map_err(CliError::cluster)?;
    if secret.is_some() {
        session.printer.note("Requests are signed with this secret, which is shown only once:");
    }
    session.printer.line(secret.as_ref().unwrap_or(&name))?;
    session.printer.note(&format!("Send a test message with 'shoal alert channel test {name}'."));
    Ok(())
}

/// Generates a secret in the format of Standard Webhooks.
fn signing_secret() -> Result<String, Problems> {
    let mut key = [0u8; 32];
    getrandom::fill(&mut key)
        .map_err(|error| Problems::one("--type", format!("cannot generate a signing secret: {error}")))?;
    Ok(format!("whsec_{}", STANDARD.encode(key)))
}

fn read_url(session: &Session, is_piped: bool) -> Result<String, Problems> {
    if !is_piped {
        session.printer.aside("URL: ");
    }
    let line = terminal::read_hidden();
    if !is_piped {
        session.printer.note("");
    }
    let line = line.map_err(|error| Problems::one("URL", format!("cannot read stdin: {error}")))?;
    match line.trim() {
        "" => Err(Problems::one("URL", "is empty: enter it at the prompt, or pipe it in with --url-stdin")),
        url => Ok(url.to_owned()),
    }
}

async fn ls(session: &Session, args: &LsArgs) -> Result<(), CliError> {
    let channels = list(session).await?.channels;
    let format = listing::Format::choose(&alerts::CHANNELS, args.format.as_deref(), args.quiet);
    let rows = alerts::channel_rows(&channels, times::now_ms());
    Ok(session.printer.data(listing::render(&alerts::CHANNELS, &format, rows)?)?)
}

async fn rm(session: &Session, names: Vec<String>) -> Result<(), CliError> {
    let mut client = session.client().await?.alerts();
    let mut refusals = Refusals::default();
    for name in names {
        let response = client.remove_alert_channel(AlertChannelName { name: name.clone() }).await;
        if refusals.take(response.map_err(CliError::cluster))?.is_some() {
            session.printer.line(&name)?;
        }
    }
    refusals.finish()
}

async fn test(session: &Session, name: String) -> Result<(), CliError> {
    let request = AlertChannelName { name: name.clone() };
    session.client().await?.alerts().test_alert_channel(request).await.map_err(CliError::cluster)?;
    Ok(session.printer.line(&format!("Test message delivered to {name}."))?)
}
