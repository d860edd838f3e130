//! Arguments of `shoal route` and `shoal cert`.

use super::list::{ListArgs, filter_keys};
use crate::output::{access_log::Format, certificates, routes};
use clap::{Args, Subcommand};

/// Subcommands of `route`.
#[derive(Debug, Subcommand)]
pub enum RouteCommand {
    /// List routes with their ready tasks and certificates
    #[command(visible_alias = "list")]
    Ls(RouteLsArgs),
    /// Show the access log of the proxies
    Logs(RouteLogsArgs),
}

/// Options of `route ls`.
#[derive(Debug, Args)]
#[command(mut_arg("filters", filter_keys(routes::FILTERS)), mut_arg("quiet", |arg| arg.help("Print only URLs")))]
pub struct RouteLsArgs {
    /// Common list options.
    #[command(flatten)]
    pub list: ListArgs,
}

/// Options of `route logs`.
#[derive(Debug, Args)]
pub struct RouteLogsArgs {
    /// Keep streaming new requests
    #[arg(short, long)]
    pub follow: bool,
    /// Show only these comma-separated status codes or classes, such as 404 or 5xx
    #[arg(long = "status", value_name = "STATUS", value_delimiter = ',')]
    pub statuses: Vec<String>,
    /// Show requests since this time: a local time, an RFC 3339 or Unix timestamp, or a relative duration such as 42m
    #[arg(long, value_name = "TIME")]
    pub since: Option<String>,
    /// Show requests before this time (same formats as --since)
    #[arg(long, value_name = "TIME")]
    pub until: Option<String>,
    /// Show only requests whose JSON record matches this regular expression
    #[arg(long, value_name = "REGEX")]
    pub grep: Option<String>,
    /// Number of most recent matching requests to show, up to 10000, or 'all'
    #[arg(short = 'n', long, value_name = "LINES", default_value = "all")]
    pub tail: String,
    /// Output format
    #[arg(long, value_enum, default_value = "text")]
    pub format: Format,
    /// Host name, or a wildcard such as '*.example.com' [default: all hosts]
    pub host: Option<String>,
}

/// Subcommands of `cert`.
#[derive(Debug, Subcommand)]
pub enum CertCommand {
    /// List the certificates of routes
    #[command(visible_alias = "list")]
    Ls(CertLsArgs),
    /// Print the certificate of the internal CA, in PEM format
    ///
    /// The internal CA issues the certificates of routes with tls=internal, and of names under .localhost,
    /// .internal and .test, and by default .local, .lan and .home.arpa. Clients must trust it. It is separate from the root CA of the nodes.
    Ca,
    /// Replace certificates now, regardless of their renewal time and of earlier failures
    Renew(RenewArgs),
    /// Remove certificates that no route uses, without revoking them
    #[command(visible_alias = "remove")]
    Rm(CertRmArgs),
}

/// Options of `cert ls`.
#[derive(Debug, Args)]
#[command(mut_arg("filters", filter_keys(certificates::FILTERS)))]
#[command(mut_arg("quiet", |arg| arg.help("Print only hosts")))]
pub struct CertLsArgs {
    /// Common list options.
    #[command(flatten)]
    pub list: ListArgs,
}

/// Options of `cert renew`.
#[derive(Debug, Args)]
pub struct RenewArgs {
    /// Return immediately instead of waiting up to a minute for the new certificates
    #[arg(short, long)]
    pub detach: bool,
    /// Host names, as in 'cert ls'
    #[arg(required = true, value_name = "HOST")]
    pub hosts: Vec<String>,
}

/// Options of `cert rm`.
#[derive(Debug, Args)]
pub struct CertRmArgs {
    /// Host names, as in 'cert ls'
    #[arg(required = true, value_name = "HOST")]
    pub hosts: Vec<String>,
}
