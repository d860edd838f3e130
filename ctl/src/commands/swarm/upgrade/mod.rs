//! `swarm upgrade`: installs a release on all nodes over ssh, one at a time.
//!
//! Each node gets a hold on its feature level before its daemon restarts, so the cluster stores nothing that the previous
//! version cannot read. `--finalize` removes the holds. The command keeps no other state, so a second run continues the first.

mod error;
mod member;
mod packages;
mod recovery;

pub use error::UpgradeError;

use super::{Session, unlock_key};
use crate::{
    args::swarm::UpgradeArgs,
    client::Client,
    commands::{
        cluster_support,
        installer::{Format, Installer, Source, plan},
    },
    connect::ConnectError,
    error::CliError,
    output::template::{self, Target},
};
use member::Member;
use packages::Packages;
use proto::{
    feature_level::{FEATURE_LEVEL, check_peer},
    wire::{Cluster, GetNodeRequest, ListNodesRequest, Node},
};
use std::collections::{BTreeMap, BTreeSet};

const STOPPED: &str = "The upgrade has stopped, and no further node is restarted. Run the command again to continue, or with \
                       the previous packages to roll back.";

/// One run of the command.
struct Upgrade<'a> {
    session: &'a Session,
    args: &'a UpgradeArgs,
    client: Client,
    cluster: Cluster,
    /// By node ID.
    members: BTreeMap<String, Member>,
}

/// The work on one node, whose package is staged.
struct Step {
    format: Format,
    version: String,
    needs_install: bool,
    /// Whether the version is higher than the installed one, so that the node needs a hold.
    is_upgrade: bool,
    /// Whether the node returns to the version from before its hold.
    releases_hold: bool,
}

/// Upgrades the cluster, rolls an upgrade back, or finalizes it.
pub async fn run(session: &Session, args: UpgradeArgs) -> Result<(), CliError> {
    let packages = args.packages.as_deref().map(Packages::open).transpose()?;
    let client = session.client().await?;
    let cluster = cluster_support::cluster(&client).await.map_err(CliError::cluster)?;
    check_peer("the cluster", cluster.feature_level).map_err(ConnectError::from)?;
    let mut upgrade = Upgrade { session, args: &args, client, cluster, members: BTreeMap::new() };
    let outcome = async {
        upgrade.log_in().await?;
        match packages {
            Some(packages) => upgrade.install(packages).await,
            None => upgrade.finalize().await,
        }
    };
    let outcome = outcome.await;
    for member in upgrade.members.into_values() {
        member.shell.close().await;
    }
    outcome
}

impl Upgrade<'_> {
    async fn log_in(&mut self) -> Result<(), CliError> {
        let ssh = template::parse(&self.args.ssh, Target::Object)?;
        let local = member::local_node(&self.session.host, &self.client).await;
        for node in self.nodes().await? {
            let is_local = local.as_ref() == Some(&node.id);
            let member = Member::log_in(node, &ssh, is_local).await?;
            // A node with a hold may have been broken by an earlier run.
            let may_be_broken = member.facts.held_from.is_some() && !self.args.finalize;
            if !member.was_ready() && !may_be_broken {
                return Err(UpgradeError::NotReady(member.name).into());
            }
            self.members.insert(member.node.id.clone(), member);
        }
        Ok(())
    }

    async fn install(&mut self, mut packages: Packages) -> Result<(), CliError> {
        // Also fails before any change unless the user is an admin.
        let unlock_key = unlock_key::present(&self.client).await?;
        let mut staged = Vec::new();
        for id in self.in_order().await? {
            staged.push((self.stage(&id, &mut packages).await?, id));
        }
        let is_rollback = staged.iter().any(|(version, id)| {
            let facts = &self.members[id].facts;
            plan::is_rollback(facts, facts.format(), version)
        });
        let mut steps = BTreeMap::new();
        for (version, id) in staged {
            if let Some(step) = self.plan(&id, version, is_rollback).await? {
                steps.insert(id, step);
            }
        }
        self.check_problems(steps.values().any(|step| step.is_upgrade)).await?;
        if self.args.dry_run {
            return Ok(self.session.printer.line("Dry run: nothing was changed.")?);
        }
        if steps.values().any(|step| step.needs_install) {
            self.back_up().await?;
        }
        while !steps.is_empty() {
            // The leadership may have moved.
            let next = self.in_order().await?.into_iter().find_map(|id| steps.remove_entry(&id));
            let Some((id, step)) = next else { break };
            self.perform(&id, step, &unlock_key).await.inspect_err(|_| self.session.printer.note(STOPPED))?;
        }
        let mut is_held = false;
        for member in self.members.values_mut() {
            is_held |= member.shell.probe().await.map_err(member.failed())?.held_from.is_some();
        }
        Ok(self.session.printer.line(match is_held {
            true => {
                "All nodes run the new version. Finish with 'shoal swarm upgrade --finalize'; until then, \
                     the previous packages roll the upgrade back."
            }
            false => "All nodes run the version of these packages.",
        })?)
    }

    /// Copies a node's package to it, and returns the package's version.
    async fn stage(&mut self, id: &str, packages: &mut Packages) -> Result<String, CliError> {
        let member = self.members.get_mut(id).expect("the order has only members");
        let (failed, facts) = (member.failed(), &member.facts);
        let path =
            packages.find(facts.format(), &facts.platform)?.ok_or_else(|| UpgradeError::NoPackage {
                node: member.name.clone(),
                platform: facts.platform.clone(),
                format: facts.format().extension().unwrap_or_default(),
            })?;
        let mut source = Source::open(Some(&path)).await.map_err(&failed)?;
        let printer = &self.session.printer;
        let mut installer = Installer { shell: &mut member.shell, facts, cluster: &self.cluster, printer };
        installer.stage(&mut source).await.map_err(&failed)
    }

    /// Decides and prints a node's step, and checks that its package can run. Returns `None` if there is nothing to do.
    async fn plan(&mut self, id: &str, version: String, is_rollback: bool) -> Result<Option<Step>, CliError> {
        let member = self.members.get_mut(id).expect("the order has only members");
        let (failed, was_ready, facts) = (member.failed(), member.was_ready(), &member.facts);
        let (format, printer) = (facts.format(), &self.session.printer);
        let installed = facts.version(format).unwrap_or_default();
        // A node that joined during the upgrade has no hold, and returns with the others.
        let force = self.args.force || (is_rollback && installed != version);
        let needs_install = plan::needs_install(facts, format, &version, force).map_err(&failed)?;
        if needs_install {
            let mut installer =
                Installer { shell: &mut member.shell, facts, cluster: &self.cluster, printer };
            installer.check_staged().await.map_err(&failed)?;
        }
        let needs_start = !was_ready || !facts.runs_installed_binary();
        let change = match (needs_install, needs_start) {
            (true, _) => format!("{installed} -> {version}"),
            (false, true) => format!("{version} is installed, but not running"),
            (false, false) => format!("{version} is already installed"),
        };
        printer.line(&format!("{}: {change}", member.name))?;
        let is_upgrade = plan::is_upgrade(installed, &version);
        let releases_hold = facts.held_from.as_ref() == Some(&version);
        Ok((needs_install || needs_start || releases_hold).then_some(Step {
            format,
            version,
            needs_install,
            is_upgrade,
            releases_hold,
        }))
    }

    /// Prints the cluster's problems. An outage stops a second run from spreading a version that may have caused it.
    async fn check_problems(&self, is_upgrading: bool) -> Result<(), CliError> {
        let is_continuing = is_upgrading && self.members.values().any(|it| it.facts.held_from.is_some());
        for problem in recovery::known_problems(&self.client).await.map_err(CliError::cluster)? {
            if problem.is_critical && is_continuing && !self.args.force {
                return Err(UpgradeError::Outage(recovery::describe(&problem)).into());
            }
            self.session
                .printer
                .warning(&format!("the cluster already has a problem, {}", recovery::describe(&problem)));
        }
        Ok(())
    }

    async fn back_up(&mut self) -> Result<(), CliError> {
        let mut managers = self.members.values_mut().filter(|it| it.node.manager.is_some());
        let manager = managers.find(|it| it.was_ready()).ok_or(UpgradeError::NoManager)?;
        let path = manager.run("back up the cluster", &["back_up"]).await?;
        self.session.printer.note(&format!("Backup on {}: {path}", manager.name));
        Ok(())
    }

    /// Upgrades one node, and waits until the cluster has recovered.
    async fn perform(&mut self, id: &str, step: Step, unlock_key: &str) -> Result<(), CliError> {
        let known = recovery::known_problems(&self.client).await.map_err(CliError::cluster)?;
        let member = self.members.get_mut(id).expect("the order has only members");
        let (failed, printer) = (member.failed(), &self.session.printer);
        printer.note(&format!("Node {}:", member.name));
        if step.is_upgrade {
            let installed = member.facts.version(step.format).unwrap_or_default().to_owned();
            let level = self.cluster.feature_level.to_string();
            member.run("hold the feature level", &["hold_level", &level, &installed]).await?;
        }
        let mut installer =
            Installer { shell: &mut member.shell, facts: &member.facts, cluster: &self.cluster, printer };
        match step.needs_install {
            true => installer.install(step.format, &step.version).await,
            false => installer.start().await,
        }
        .map_err(&failed)?;
        recovery::resume(member, unlock_key).await?;
        let unmet = async |client: &Client| recovery::unmet(client, id, &known).await;
        recovery::wait(self.session, &mut self.client, &format!("node {}", member.name), unmet).await?;
        if step.releases_hold {
            member.run("release the feature level", &["release_level"]).await?;
        }
        Ok(())
    }

    /// Removes the holds, and waits until the nodes and the cluster have this binary's feature level.
    async fn finalize(&mut self) -> Result<(), CliError> {
        // An earlier run may have removed the last hold, and stopped before the level rose.
        let is_pending = self.cluster.feature_level < FEATURE_LEVEL && self.check_complete().is_ok();
        if !is_pending && self.members.values().all(|member| member.facts.held_from.is_none()) {
            return Ok(self.session.printer.line("There is no upgrade to finalize.")?);
        }
        self.check_complete()?;
        if self.args.dry_run {
            return Ok(self.session.printer.line("Dry run: the upgrade can be finalized.")?);
        }
        let encrypt = super::encryption::choose(self.session, &self.cluster, self.args.encrypt)?;
        // The managers are last, so that every node supports the cluster's new level.
        for id in self.in_order().await? {
            let member = self.members.get_mut(&id).expect("the order has only members");
            member.run("release the feature level", &["release_level"]).await?;
            let unmet = async |client: &Client| {
                let node = client.control().get_node(GetNodeRequest { node: id.clone() }).await?.into_inner();
                let level = node.description.unwrap_or_default().feature_level;
                Ok((level < FEATURE_LEVEL).then(|| format!("it still has feature level {level}")))
            };
            recovery::wait(self.session, &mut self.client, &format!("node {}", member.name), unmet).await?;
        }
        let unmet = async |client: &Client| {
            let level = cluster_support::cluster(client).await?.feature_level;
            Ok((level < FEATURE_LEVEL).then(|| format!("the cluster still has feature level {level}")))
        };
        recovery::wait(self.session, &mut self.client, "the leader", unmet).await?;
        self.session
            .printer
            .line(&format!("The upgrade is final: the cluster has feature level {FEATURE_LEVEL}."))?;
        match encrypt {
            Some(encrypt) => {
                super::encryption::apply(self.session, &self.client, &self.cluster, encrypt).await
            }
            None => Ok(()),
        }
    }

    /// Checks that all nodes run one build, whose version is this binary's.
    fn check_complete(&self) -> Result<(), UpgradeError> {
        let build = |member: &Member| match member.facts.runs_installed_binary() {
            true => member.facts.version(Format::Binary).unwrap_or_default().to_owned(),
            false => format!("a replaced binary on {}", member.name),
        };
        let builds: BTreeSet<String> = self.members.values().map(build).collect();
        if builds.len() > 1 {
            return Err(UpgradeError::Mixed(Vec::from_iter(builds).join(", ")));
        }
        let mut versions =
            self.members.values().filter_map(|it| Some(&it.node.description.as_ref()?.version));
        match versions.find(|version| *version != env!("CARGO_PKG_VERSION")) {
            Some(version) => Err(UpgradeError::OtherVersion(version.clone())),
            None => Ok(()),
        }
    }

    /// Returns the IDs of the members that are still in the cluster, in the order of their turns.
    async fn in_order(&self) -> Result<Vec<String>, CliError> {
        let mut nodes = self.nodes().await?;
        nodes.retain(|node| self.members.contains_key(&node.id));
        nodes.sort_by_cached_key(|node| member::turn(node, self.members[&node.id].was_ready()));
        Ok(nodes.into_iter().map(|node| node.id).collect())
    }

    async fn nodes(&self) -> Result<Vec<Node>, CliError> {
        Ok(self
            .client
            .control()
            .list_nodes(ListNodesRequest {})
            .await
            .map_err(CliError::cluster)?
            .into_inner()
            .nodes)
    }
}
