//! Installs or upgrades Shoal on a host over ssh, for `swarm init`, `node add` and `swarm upgrade`.

mod destination;
mod error;
mod facts;
pub mod plan;
mod shell;
mod source;

pub use destination::Destination;
pub use error::InstallError;
pub use facts::Facts;
pub use shell::Shell;
pub use source::{Format, Source};

use crate::{args::Cli, printer::Printer, unoptimized};
use clap::CommandFactory;
use proto::wire::Cluster;

/// Pairs a destination below `/etc` with the content of a file in `deploy`.
macro_rules! system_file {
    ($from:literal, $to:literal, $name:literal) => {
        (concat!($to, $name), include_str!(concat!("../../../../deploy/", $from, $name)))
    };
}

const CONFIG: &str = include_str!("../../../../deploy/config.toml");
/// The units and drop-in files of the packages. The daemon's unit is last, because it marks a complete installation.
const SYSTEM_FILES: [(&str, &str); 6] = [
    system_file!("system/", "", "NetworkManager/conf.d/50-shoal.conf"),
    system_file!("system/", "", "needrestart/conf.d/shoal.conf"),
    system_file!("system/", "", "systemd/network/00-shoal.link"),
    system_file!("system/", "", "systemd/network/00-shoal.network"),
    system_file!("systemd/", "systemd/system/", "shoal-containers.service"),
    system_file!("systemd/", "systemd/system/", "shoal.service"),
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
}

impl Installer<'_> {
    /// Leaves the host with a running daemon of the source's version. `force` installs a build that is not newer.
    pub async fn run(mut self, mut source: Source, force: bool) -> Result<(), InstallError> {
        let format = source.format;
        let version = self.stage(&mut source).await?;
        if plan::needs_install(self.facts, format, &version, force)? {
            if !format.is_package() {
                self.shell.run("install the dependencies", &["install_dependencies"]).await?;
            }
            if format == Format::Binary {
                self.upload_binary(&mut source).await?;
            }
            // A first package brings dependencies that the check requires, such as nft.
            let is_first_package = format.is_package() && self.facts.packaged.is_none();
            if !is_first_package {
                self.printer.note(&self.check_staged().await?);
            }
            self.install(format, &version).await?;
            if is_first_package {
                self.printer.note(&self.check("check_installed").await?);
            }
        } else {
            self.printer.note(&format!("{version} is already installed"));
            if self.facts.node.is_none() {
                self.printer.note(&self.check("check_installed").await?);
            }
            if self.facts.node.is_none() || !self.facts.runs_installed_binary() {
                self.start().await?;
            }
        }

        let remedy = "To deploy from Git, install git and an OpenSSH client on the managers.";
        self.install_optional("install git", "install_git", remedy).await?;
        let remedy = "To replicate volumes, install drbd-utils and e2fsprogs on the host.";
        self.install_optional("install drbd-utils", "install_drbd", remedy).await
    }

    /// Copies a package to the host and unpacks it, which changes nothing else. Returns the source's version.
    pub async fn stage(&mut self, source: &mut Source) -> Result<String, InstallError> {
        if !self.facts.has_systemd {
            return Err(InstallError::NoSystemd);
        }
        let Some(extension) = source.format.extension() else {
            return Ok(Cli::command().render_long_version().trim().to_owned());
        };
        self.shell.upload(&mut source.file, &format!("shoal.{extension}")).await?;
        let unpacked = self.shell.run("unpack the package", &[&format!("unpack_{extension}")]).await?;
        // Warnings may precede the result.
        let (arch, version) =
            unpacked.lines().next_back().and_then(|line| line.split_once(' ')).unwrap_or_default();
        plan::check_platform(self.facts, arch)?;
        Ok(format!("shoal {version}"))
    }

    /// Runs `system check` with the staged binary, and returns its summary and its warnings, which include firewall commands.
    pub async fn check_staged(&mut self) -> Result<String, InstallError> {
        self.shell.run("run the binary on the host", &["try_staged"]).await?;
        self.check("check_staged").await
    }

    /// Installs what is staged, and restarts the daemon.
    pub async fn install(&mut self, format: Format, version: &str) -> Result<(), InstallError> {
        self.printer.note(&format!("Installing {version}"));
        let Some(extension) = format.extension() else {
            for (path, content) in SYSTEM_FILES {
                let content = content.replace("/usr/bin/shoal", "/usr/local/bin/shoal");
                self.shell.run("install the system files", &["install_file", path, &content]).await?;
            }
            return self.shell.run("install the binary", &["install_binary", CONFIG]).await.map(drop);
        };
        self.shell.run("install the package", &[&format!("install_{extension}")]).await?;
        // The host's policy may keep packages from starting services.
        self.start().await
    }

    /// Starts the daemon, or restarts it if it runs a binary that has been replaced.
    pub async fn start(&mut self) -> Result<(), InstallError> {
        self.shell.run("start the daemon", &["start_daemon", "start"]).await.map(drop)
    }

    async fn upload_binary(&mut self, source: &mut Source) -> Result<(), InstallError> {
        plan::check_platform(self.facts, std::env::consts::ARCH)?;
        unoptimized::warn(self.printer);
        self.printer.note("Copying the binary");
        self.shell.upload(&mut source.file, "usr/bin/shoal").await
    }

    async fn check(&mut self, step: &str) -> Result<String, InstallError> {
        let port = docker_core::cluster::data_path_port(&self.cluster.spec.clone().unwrap_or_default());
        let vxlan = format!("--data-path-port={port}");
        let wireguard =
            self.cluster.encryption.as_ref().map(|status| format!("--wireguard-port={}", status.port));
        let mut words = vec![step, &vxlan];
        words.extend(wireguard.as_deref());
        let table = self.shell.run("use the host, because 'shoal system check' failed", &words).await?;
        // Forty passed checks would hide the warnings.
        let rows =
            table.lines().filter(|row| row.split("  ").all(|cell| !["ok", "STATE"].contains(&cell.trim())));
        Ok(rows.collect::<Vec<_>>().join("\n").trim().to_owned())
    }

    async fn install_optional(
        &mut self,
        action: &'static str,
        step: &str,
        remedy: &str,
    ) -> Result<(), InstallError> {
        match self.shell.run(action, &[step]).await {
            // A node runs without it, and some distributions have no package.
            Err(error @ InstallError::Step { .. }) => {
                self.printer.warning(&format!("{error}\n{remedy}"));
                Ok(())
            }
            installed => installed.map(drop),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{collections::BTreeSet, fs, path::Path};

    fn files_below(dir: &Path) -> Vec<String> {
        let entries = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
        entries
            .flat_map(|path| {
                if path.is_dir() { files_below(&path) } else { vec![fs::read_to_string(path).unwrap()] }
            })
            .collect()
    }

    #[test]
    fn a_copied_binary_gets_every_system_file_of_the_packages() {
        let deploy = Path::new(env!("CARGO_MANIFEST_DIR")).join("../deploy");
        let packaged: BTreeSet<String> =
            ["system", "systemd"].iter().flat_map(|dir| files_below(&deploy.join(dir))).collect();
        assert_eq!(BTreeSet::from(SYSTEM_FILES.map(|(_, content)| content.to_owned())), packaged);
    }
}
