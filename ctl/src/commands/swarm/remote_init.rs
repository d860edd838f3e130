//! `swarm init ssh://HOST`: installs a server, creates a cluster there, and makes this machine its admin's.

use super::{Session, init, unlock_key};
use crate::{
    args::swarm::InitArgs,
    certify,
    client::{self, Client},
    commands::{
        context,
        installer::{Destination, InstallError, Installer, Shell, Source},
    },
    contexts::{Contexts, PendingInit},
    error::CliError,
    host::Host,
    output::quote,
};
use proto::{
    model::{ClusterId, Name, Problems},
    wire::{
        Cluster, CreateUserRequest, GetBackupKeyRequest, InfoRequest, InitRequest, Level,
        RotateUserTokenRequest, UserSpec,
    },
};
use std::{
    env,
    net::{IpAddr, SocketAddr},
};
use tonic::{Code, Status};

/// One run of the command.
struct Setup<'a> {
    session: &'a Session,
    args: &'a InitArgs,
    /// The destination as the user wrote it.
    destination: &'a str,
    /// The host name or address that ssh connects to.
    host: String,
    contexts: Contexts,
    /// The name of the new context.
    name: Name,
}

/// Creates the cluster, or completes the run that has created it.
pub async fn run(
    session: &Session,
    destination: &str,
    args: &InitArgs,
    mut request: InitRequest,
) -> Result<(), CliError> {
    let mut problems = Problems::default();
    let parsed = Destination::parse(destination, &mut problems);
    let name =
        parsed.as_ref().and_then(|parsed| problems.take("DESTINATION", context_name(&parsed.name).parse()));
    let Some((parsed, name)) = parsed.zip(name) else { return Err(problems.into()) };
    let setup = Setup {
        session,
        args,
        destination,
        host: parsed.host_name().await,
        contexts: Contexts::usual(),
        name,
    };
    let source = Source::open(args.install.package.as_deref()).await.map_err(setup.failed())?;
    let mut shell = parsed.log_in().await.map_err(setup.failed())?;
    let is_new = match setup.prepare(&mut shell, source, &mut request).await {
        Ok(is_new) => is_new,
        Err(error) => {
            shell.close().await;
            return Err(error);
        }
    };
    let stream = shell.into_daemon_stream().await.map_err(setup.failed())?;
    let client = client::greet(&Host::Ssh { user: None, name: parsed.name, port: None }, stream).await?;
    if is_new {
        setup.create(&client, request).await?;
    }
    setup.connect(&client).await
}

impl Setup<'_> {
    /// Installs Shoal, and completes the request. Returns `false` if an earlier run has created the cluster.
    async fn prepare(
        &self,
        shell: &mut Shell,
        source: Source,
        request: &mut InitRequest,
    ) -> Result<bool, CliError> {
        let facts = shell.probe().await.map_err(self.failed())?;
        if let Some(node) = facts.node {
            let pending = self.contexts.pending_init(&self.name).filter(|pending| pending.node == node);
            let pending = pending.ok_or(InstallError::InCluster(node)).map_err(self.failed())?;
            if pending.options != self.options() {
                return Err(self.failed()(InstallError::OtherOptions));
            }
            shell.run("start the daemon", &["start_daemon", "start"]).await.map_err(self.failed())?;
            return Ok(false);
        }
        // The context's cluster may live on without this server.
        self.contexts.check_free(&self.name)?;
        let cluster = Cluster { spec: request.spec.clone(), ..Cluster::default() };
        let installer = Installer { shell, facts: &facts, cluster: &cluster, printer: &self.session.printer };
        installer.run(source, self.args.install.force).await.map_err(self.failed())?;

        // Of several addresses, the host advertises the one that ssh reached, or behind NAT that of its default route.
        if request.advertise_addr.is_empty() && request.listen_addr.is_empty() && !facts.has_advertise_addr {
            let addrs = tokio::net::lookup_host((self.host.as_str(), 0)).await.into_iter().flatten();
            // A loopback address is a tunnel.
            if let Some(addr) = addrs.filter(|addr| !addr.ip().is_loopback()).min_by_key(SocketAddr::is_ipv6)
            {
                let step =
                    ["chosen_address", if addr.is_ipv4() { "-4" } else { "-6" }, &addr.ip().to_string()];
                let chosen = shell.run("choose an address", &step).await.map_err(self.failed())?;
                if chosen.parse::<IpAddr>().is_ok() {
                    request.advertise_addr = chosen;
                }
            }
        }
        Ok(true)
    }

    async fn create(&self, client: &Client, request: InitRequest) -> Result<(), CliError> {
        let node = client.node().init(request).await.map_err(CliError::node)?.into_inner().node_id;
        Ok(self.contexts.begin_init(&self.name, &PendingInit { node, options: self.options() })?)
    }

    /// Saves the backup key and an admin's context, and selects the context.
    async fn connect(&self, client: &Client) -> Result<(), CliError> {
        let printer = &self.session.printer;
        // A locked manager that restarts needs this key, whatever fails below.
        printer.data(unlock_key::told(client).await?)?;
        let info = client.node().info(InfoRequest::default()).await.map_err(CliError::node)?.into_inner();
        let key = client.backups().get_backup_key(GetBackupKeyRequest {}).await.map_err(CliError::node)?;
        let cluster = info.cluster_id.parse::<ClusterId>();
        let cluster = cluster.map_err(|error| CliError::node(Status::internal(error.to_string())))?;
        let key_file = self.contexts.save_backup_key(&self.name, cluster, &key.into_inner().key)?;

        let token = admin_token(client).await.map_err(CliError::node)?;
        let hosts = manager_addrs(&self.host, &info.advertise_addr);
        let enrolled = certify::enrol(self.name.clone(), hosts, &token).await;
        let saved = enrolled.map_err(InstallError::NoContext).map_err(self.failed())?;
        self.contexts.save(&saved)?;
        self.contexts.choose(self.name.as_str())?;

        init::report_settings(self.session, client, self.args).await?;
        printer.data(format!(
            "Node {} ({}) is the manager of a new cluster.\n\
             Commands now use the context {}, as the admin {}.\n\
             Keep a copy of the backup key, without which no backup can be restored: {}\n",
            quote::escaped(&info.description.unwrap_or_default().hostname),
            quote::escaped(&info.node_id),
            self.name,
            quote::escaped(&saved.user),
            key_file.display()
        ))?;
        self.contexts.end_init(&self.name)?;
        context::in_use(self.session, &self.contexts).map(drop)
    }

    /// Returns the options that decide what cluster is created, for comparison with those of another run.
    fn options(&self) -> String {
        format!("{:?}", (&self.args.data_path_port, &self.args.member, &self.args.cluster))
    }

    /// Returns a function that adds the host to an error.
    fn failed(&self) -> impl Fn(InstallError) -> CliError {
        |source| CliError::Install { destination: self.destination.to_owned(), source }
    }
}

/// Creates an admin that is named after the local user. If an earlier run has done that, its token is replaced.
async fn admin_token(client: &Client) -> Result<String, Status> {
    // The audit log has `root` for the managers' sockets.
    let name = env::var("USER").ok().filter(|name| name != "root" && Name::short(name).is_ok());
    let name = name.unwrap_or_else(|| "admin".to_owned());
    let spec = UserSpec { name: name.clone(), level: Level::Admin.into(), stacks: Vec::new() };
    let mut access = client.access();
    match access.create_user(CreateUserRequest { spec: Some(spec), lifetime_ms: 0 }).await {
        Err(status) if status.code() == Code::AlreadyExists => {
            let rotated = access.rotate_user_token(RotateUserTokenRequest { user: name, lifetime_ms: None });
            Ok(rotated.await?.into_inner().token)
        }
        created => Ok(created?.into_inner().token),
    }
}

/// Returns the name of a host's context. An IPv6 address loses its colons.
fn context_name(host: &str) -> String {
    host.trim_matches([':', '.']).replace([':', '%'], "-")
}

/// Returns the addresses of a context: the ssh host, which works through NAT, and then the advertised address.
fn manager_addrs(host: &str, advertised: &str) -> Vec<String> {
    let port = advertised.rsplit(':').next().unwrap_or_default();
    let public = if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") };
    let mut addrs = vec![public, advertised.to_owned()];
    addrs.dedup();
    addrs
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_kind_of_host_names_a_context() {
        let names = ["server1.example.com.", "192.0.2.1", "2001:db8::1", "::1"].map(context_name);
        assert_eq!(names, ["server1.example.com", "192.0.2.1", "2001-db8--1", "1"]);
        assert!(names.iter().all(|name| name.parse::<Name>().is_ok()));
    }

    #[test]
    fn a_context_tries_the_ssh_host_first_at_the_advertised_port() {
        assert_eq!(manager_addrs("one.example", "10.0.0.1:4000"), ["one.example:4000", "10.0.0.1:4000"]);
        assert_eq!(manager_addrs("2001:db8::1", "[2001:db8::1]:2377"), ["[2001:db8::1]:2377"]);
    }
}
