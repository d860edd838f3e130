//! `shoal dns`.

use super::{Session, several::Refusals};
use crate::{
    args::{
        context::LsArgs,
        dns::{AddArgs, DnsCommand, ZoneCommand},
    },
    client::Client,
    error::CliError,
    output::{
        listing::{self, Listing, Row},
        times,
    },
    terminal,
};
use gotmpl::Value;
use proto::wire::{AddDnsZoneRequest, DnsZone, ListDnsZonesRequest, RemoveDnsZoneRequest};

const LISTING: Listing = Listing {
    fields: &[
        ("Name", "NAME"),
        ("Provider", "PROVIDER"),
        ("Server", "SERVER"),
        ("KeyName", "KEY NAME"),
        ("Resolver", "RESOLVER"),
        ("UpdatedAt", "UPDATED"),
    ],
    table: "{{.Name}}\t{{.Provider}}\t{{.Server}}\t{{.UpdatedAt}}",
    quiet: "{{.Name}}",
};

/// Runs a `dns` subcommand.
pub async fn run(session: &Session, DnsCommand::Zone(command): DnsCommand) -> Result<(), CliError> {
    let client = session.client().await?;
    match command {
        ZoneCommand::Add(args) => add(session, &client, args).await,
        ZoneCommand::Ls(args) => ls(session, &client, &args).await,
        ZoneCommand::Rm(args) => rm(session, &client, args.zones).await,
    }
}

async fn add(session: &Session, client: &Client, args: AddArgs) -> Result<(), CliError> {
    if !args.token_stdin {
        session.printer.aside("Token or TSIG secret: ");
    }
    let token = terminal::read_hidden().map_err(CliError::Stdin)?;
    if !args.token_stdin {
        session.printer.note("");
    }
    let zone = DnsZone {
        name: args.zone,
        provider: args.provider,
        server: args.server.unwrap_or_default(),
        tsig_name: args.key_name.unwrap_or_default(),
        tsig_algorithm: args.algorithm.unwrap_or_default(),
        resolver: args.resolver.unwrap_or_default(),
        updated_at: 0,
    };
    let added = client.ingress().add_dns_zone(AddDnsZoneRequest { zone: Some(zone), token }).await;
    Ok(session.printer.line(&added.map_err(CliError::cluster)?.into_inner().name)?)
}

async fn ls(session: &Session, client: &Client, args: &LsArgs) -> Result<(), CliError> {
    let listed = client.ingress().list_dns_zones(ListDnsZonesRequest {}).await.map_err(CliError::cluster)?;
    let row = |zone: &DnsZone| {
        Row::from([
            ("Name", Value::from(zone.name.as_str())),
            ("Provider", Value::from(zone.provider.as_str())),
            ("Server", Value::from(zone.server.as_str())),
            ("KeyName", Value::from(zone.tsig_name.as_str())),
            ("Resolver", Value::from(zone.resolver.as_str())),
            ("UpdatedAt", Value::from(times::ago(zone.updated_at, times::now_ms()))),
        ])
    };
    let rows: Vec<Row> = listed.get_ref().zones.iter().map(row).collect();
    let format = listing::Format::choose(&LISTING, args.format.as_deref(), args.quiet);
    Ok(session.printer.data(listing::render(&LISTING, &format, rows)?)?)
}

async fn rm(session: &Session, client: &Client, names: Vec<String>) -> Result<(), CliError> {
    let mut refusals = Refusals::default();
    for name in names {
        let response = client.ingress().remove_dns_zone(RemoveDnsZoneRequest { name: name.clone() }).await;
        if refusals.take(response.map_err(CliError::cluster))?.is_some() {
            session.printer.line(&name)?;
        }
    }
    refusals.finish()
}
