//! `shoal plugin`.

use super::{
    Session, confirmation,
    image::pull::{follow, login},
    inspection,
    several::Refusals,
};
use crate::{
    args::plugin::{InstallArgs, LsArgs, PluginCommand, PluginInspectArgs, RmArgs},
    error::CliError,
    output::{listing, plugins},
    parse::filters,
};
use docker_core::{image::familiar, plugin::InspectedPlugin};
use proto::wire::{
    DisablePluginRequest, EnablePluginRequest, GetPluginPrivilegesRequest, InstallPluginRequest,
    ListPluginsRequest, PluginPrivilege, RemovePluginRequest, SetPluginRequest,
};

/// The keys that `--filter` accepts.
pub const FILTERS: &[&str] = &["capability", "enabled"];

/// Carries a command out.
pub async fn run(session: &Session, command: PluginCommand) -> Result<(), CliError> {
    match command {
        PluginCommand::Install(args) => install(session, args).await,
        PluginCommand::Ls(args) => ls(session, args).await,
        PluginCommand::Inspect(args) => inspect(session, args).await,
        PluginCommand::Enable(args) => enable(session, args.name, args.timeout).await,
        PluginCommand::Disable(args) => {
            let request = DisablePluginRequest { plugin: args.name.clone(), force: args.force };
            session.client().await?.plugins().disable_plugin(request).await.map_err(CliError::node)?;
            Ok(session.printer.line(&args.name)?)
        }
        PluginCommand::Set(args) => set(session, args.name, args.settings).await,
        PluginCommand::Rm(args) => rm(session, args).await,
    }
}

async fn install(session: &Session, args: InstallArgs) -> Result<(), CliError> {
    let mut node = session.client().await?.plugins();
    let (reference, registry_login) = (args.reference.clone(), login(session, &args.reference));
    let asked = GetPluginPrivilegesRequest { reference, registry_login: registry_login.clone() };
    let asked = node.get_plugin_privileges(asked).await.map_err(CliError::node)?;
    let granted = asked.into_inner().privileges;
    if !args.grant_all_permissions && !granted.is_empty() {
        confirmation::ask(&session.printer, &question(&args.reference, &granted))?;
    }
    let name = args.alias.unwrap_or_else(|| familiar(&args.reference).to_owned());
    let (reference, wanted) = (args.reference.clone(), name.clone());
    let request = InstallPluginRequest { reference, name: wanted, granted, registry_login };
    let steps = node.install_plugin(request).await.map_err(CliError::node)?.into_inner();
    follow(session, steps, false).await?;
    if !args.settings.is_empty() {
        set(session, name.clone(), args.settings).await?;
    }
    match args.disable {
        true => Ok(session.printer.line(&name)?),
        false => enable(session, name, 0).await,
    }
}

/// Asks as docker does.
fn question(plugin: &str, privileges: &[PluginPrivilege]) -> String {
    let line = |asked: &PluginPrivilege| format!(" - {}: [{}]\n", asked.name, asked.values.join(" "));
    let lines: String = privileges.iter().map(line).collect();
    format!(
        "Plugin \"{plugin}\" is requesting the following privileges:\n{lines}Do you grant the above permissions?"
    )
}

async fn all(session: &Session, plugin: &str) -> Result<Vec<InspectedPlugin>, CliError> {
    let request = ListPluginsRequest { plugin: plugin.to_owned() };
    let listed = session.client().await?.plugins().list_plugins(request).await.map_err(CliError::node)?;
    Ok(listed.into_inner().plugins.into_iter().map(InspectedPlugin::from).collect())
}

async fn ls(session: &Session, args: LsArgs) -> Result<(), CliError> {
    let filters = filters::checked(&args.list.filters, FILTERS, |_, _| {})?;
    let mut found = all(session, "").await?;
    found.retain(|plugin| plugin.matches(&filters));
    let format = listing::Format::choose(&plugins::LISTING, args.list.format.as_deref(), args.list.quiet);
    let rows = plugins::rows(&found, args.no_trunc);
    Ok(session.printer.data(listing::render(&plugins::LISTING, &format, rows)?)?)
}

async fn inspect(session: &Session, args: PluginInspectArgs) -> Result<(), CliError> {
    let mut refusals = Refusals::default();
    let mut found = Vec::new();
    for name in args.names {
        found.extend(refusals.take(all(session, &name).await)?.unwrap_or_default());
    }
    inspection::print(session, &found, args.format.as_deref())?;
    refusals.finish()
}

async fn enable(session: &Session, name: String, timeout_seconds: u32) -> Result<(), CliError> {
    let request = EnablePluginRequest { plugin: name.clone(), timeout_seconds };
    session.client().await?.plugins().enable_plugin(request).await.map_err(CliError::node)?;
    Ok(session.printer.line(&name)?)
}

async fn set(session: &Session, plugin: String, settings: Vec<String>) -> Result<(), CliError> {
    let request = SetPluginRequest { plugin, settings };
    session.client().await?.plugins().set_plugin(request).await.map_err(CliError::node)?;
    Ok(())
}

async fn rm(session: &Session, args: RmArgs) -> Result<(), CliError> {
    let mut node = session.client().await?.plugins();
    let mut refusals = Refusals::default();
    for name in args.names {
        let request = RemovePluginRequest { plugin: name.clone(), force: args.force };
        if refusals.take(node.remove_plugin(request).await.map_err(CliError::node))?.is_some() {
            session.printer.line(&name)?;
        }
    }
    refusals.finish()
}
