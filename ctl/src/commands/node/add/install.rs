//! Installs or upgrades Shoal on the remote host, checks the host, and starts the daemon.

use super::{
    error::AddError,
    facts::Facts,
    plan,
    shell::Shell,
    source::{Format, Source},
};
use crate::{args::Cli, printer::Printer, unoptimized};
use clap::CommandFactory;
use proto::wire::Cluster;

const CONFIG: &str = include_str!("../../../../../deploy/config.toml");
const UNITS: [&str; 2] = [
    include_str!("../../../../../deploy/systemd/shoal.service"),
    include_str!("../../../../../deploy/systemd/shoal-containers.service"),
];

/// One installation on one host.
pub struct Installer<'a> {
    /// The shell on the host.
    pub shell: &'a mut Shell,
    /// The host's state before the installation.
    pub facts: &'a Facts,
    /// The cluster, whose ports the host is checked for.
    pub cluster: &'a Cluster,
    /// Receives progress messages.
    pub printer: &'a Printer,
    /// Whether to install a build that is not newer.
    pub force: bool,
}

impl Installer<'_> {
    /// Leaves the host with a running daemon of the source's version.
    pub async fn run(mut self, source: Source) -> Result<(), AddError> {
        if !self.facts.has_systemd {
            return Err(AddError::NoSystemd);
        }
        match source.format {
            Format::Binary => self.binary(source).await?,
            Format::Deb => self.package(source, "deb").await?,
            Format::Rpm => self.package(source, "rpm").await?,
        }
        match self.shell.run("install restic", &["install_restic"]).await {
            // Only backups need it, and some distributions have no package.
            Err(error @ AddError::Step { .. }) => {
                self.printer.warning(&format!(
                    "{error}\nTo back up volumes, install restic 0.14 or newer on the host."
                ));
                Ok(())
            }
            installed => installed.map(drop),
        }
    }

    async fn binary(&mut self, mut source: Source) -> Result<(), AddError> {
        let version = Cli::command().render_long_version();
        let version = version.trim();
        if !plan::needs_install(self.facts, source.format, version, self.force)? {
            return self.keep(version).await;
        }
        plan::check_platform(self.facts, std::env::consts::ARCH)?;
        unoptimized::warn(self.printer);
        self.printer.note("Copying the binary");
        self.shell.upload(&mut source.file, "usr/bin/shoal").await?;
        self.shell.run("run the binary on the host", &["try_staged"]).await?;
        self.check("check_staged").await?;
        self.printer.note(&format!("Installing {version}"));
        let [daemon, containers] = UNITS.map(|unit| unit.replace("/usr/bin/shoal", "/usr/local/bin/shoal"));
        self.shell
            .run("install the binary", &["install_binary", &daemon, &containers, CONFIG])
            .await
            .map(drop)
    }

    async fn package(&mut self, mut source: Source, extension: &str) -> Result<(), AddError> {
        self.printer.note("Copying the package");
        self.shell.upload(&mut source.file, &format!("shoal.{extension}")).await?;
        let unpacked = self.shell.run("unpack the package", &[&format!("unpack_{extension}")]).await?;
        // Warnings may precede the result.
        let (arch, version) =
            unpacked.lines().next_back().and_then(|line| line.split_once(' ')).unwrap_or_default();
        plan::check_platform(self.facts, arch)?;
        let version = format!("shoal {version}");
        if !plan::needs_install(self.facts, source.format, &version, self.force)? {
            return self.keep(&version).await;
        }
        // A first installation brings dependencies that the check requires, such as nft.
        let is_first = self.facts.packaged.is_none();
        if !is_first {
            self.check("check_staged").await?;
        }
        self.printer.note(&format!("Installing {version}"));
        self.shell.run("install the package", &[&format!("install_{extension}")]).await?;
        if is_first {
            self.check("check_installed").await?;
        }
        // The host's policy may keep packages from starting services.
        self.start().await
    }

    async fn keep(&mut self, version: &str) -> Result<(), AddError> {
        self.printer.note(&format!("{version} is already installed"));
        if self.facts.node.is_none() {
            self.check("check_installed").await?;
        }
        if self.facts.node.is_none() || self.facts.state.is_none() {
            self.start().await?;
        }
        Ok(())
    }

    /// Runs `system check` and prints its table, whose warnings include firewall commands.
    async fn check(&mut self, step: &str) -> Result<(), AddError> {
        let port = docker_core::cluster::data_path_port(&self.cluster.spec.clone().unwrap_or_default());
        let vxlan = format!("--data-path-port={port}");
        let wireguard =
            self.cluster.encryption.as_ref().map(|status| format!("--wireguard-port={}", status.port));
        let mut words = vec![step, &vxlan];
        words.extend(wireguard.as_deref());
        self.printer
            .note(&self.shell.run("use the host, because 'shoal system check' failed", &words).await?);
        Ok(())
    }

    async fn start(&mut self) -> Result<(), AddError> {
        self.shell.run("start the daemon", &["start_daemon", "start"]).await.map(drop)
    }
}
