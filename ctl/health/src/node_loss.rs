//! What would stop or be lost if a node died. This affects neither health nor alerts.

use crate::{
    Observed,
    checks::replication::{LIST_VOLUMES, replication_state},
    observed::is_ready,
    wording::{counted, some_of},
};
use docker_core::{node::hostname, times};
use proto::{
    byte_size::docker_binary,
    model::{edge::EDGE_SERVICE, host_path::is_host_path},
    shell::quote_if_needed,
    wire::{Node, NodeLossForecast, StrandedTasks, VolumeAtRisk, replicated_volume::State},
};
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};

const ADD_MANAGER: &str = "shoal node add --role manager USER@HOST";
const ADD_WORKER: &str = "shoal node add USER@HOST";
/// The kinds of risks, in display order.
const KINDS: [&str; 6] = ["quorum", "proxy", "dns", "volume", "placement", "autolock"];

/// The consequences of losing any one ready node.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct NodeLoss {
    /// Such as `1 of 3 nodes is a single point of failure`.
    pub summary: String,
    /// Those that affect the whole cluster come first.
    pub risks: Vec<Risk>,
}

/// One consequence of a node's loss.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct Risk {
    /// The hostnames of the nodes. The loss of any one has this consequence.
    pub nodes: Vec<String>,
    /// `quorum`, `proxy`, `dns`, `volume`, `placement` or `autolock`.
    pub kind: &'static str,
    /// What would stop or be lost.
    pub reason: String,
    /// The command that removes the risk, or is the next step to that.
    pub command: String,
}

impl Risk {
    /// Describes it in a line, without the command.
    pub fn description(&self) -> String {
        let names: Vec<&str> = self.nodes.iter().map(String::as_str).collect();
        let any = if names.len() > 1 { "one of " } else { "" };
        format!("if {any}{} dies: {}", some_of(&names), self.reason)
    }
}

impl NodeLoss {
    /// Applies the rules. Returns `None` without the leader's forecast.
    pub fn of(observed: &Observed, now_ms: i64) -> Option<Self> {
        let forecast = observed.forecast.as_ref()?;
        let mut rules = Rules {
            observed,
            forecast,
            now_ms,
            ready: observed.nodes.iter().filter(|it| is_ready(it)).map(|it| (it.id.as_str(), it)).collect(),
            managers: observed.nodes.iter().filter(|it| it.manager.is_some()).collect(),
            found: BTreeMap::new(),
        };
        rules.quorum_and_autolock();
        rules.volumes();
        // With a single node, everything stops anyway.
        if observed.nodes.len() > 1 {
            rules.routes();
            rules.placement();
        }
        Some(rules.finish())
    }
}

struct Rules<'a> {
    observed: &'a Observed,
    forecast: &'a NodeLossForecast,
    now_ms: i64,
    ready: BTreeMap<&'a str, &'a Node>,
    managers: Vec<&'a Node>,
    /// The nodes by kind, reason and command.
    found: BTreeMap<(&'static str, String, String), Vec<&'a Node>>,
}

impl Rules<'_> {
    fn report(&mut self, node_id: &str, kind: &'static str, reason: &str, command: &str) {
        if let Some(node) = self.ready.get(node_id).copied() {
            self.found.entry((kind, reason.to_owned(), command.to_owned())).or_default().push(node);
        }
    }

    fn quorum_and_autolock(&mut self) {
        let (total, mut reachable) = (self.managers.len(), self.managers.clone());
        reachable.retain(|node| node.manager.as_ref().is_some_and(|it| it.reachable || it.leader));
        let mut reason = match self.observed.nodes.len() {
            1 => "everything stops".to_owned(),
            _ => "quorum is lost, so none of its tasks is replaced".to_owned(),
        };
        if total == 1 && self.observed.backups.cluster_backup_at.is_none() {
            reason += ", and the cluster state is lost";
        }
        let command = if total < 3 {
            reason += "; failover needs three managers";
            self.add_managers()
        } else {
            reason += "; start or replace the unreachable managers";
            "shoal node ls".to_owned()
        };
        for node in &reachable {
            if reachable.len() <= total / 2 + 1 {
                self.report(&node.id, "quorum", &reason, &command);
            }
            if self.observed.autolock {
                let reason = "after a reboot, it waits for 'shoal swarm unlock'";
                self.report(&node.id, "autolock", reason, "shoal swarm update --autolock=false");
            }
        }
    }

    fn add_managers(&self) -> String {
        let missing = 3_usize.saturating_sub(self.managers.len());
        let workers = self.ready.values().filter(|node| node.manager.is_none());
        let names: Vec<String> = workers.take(missing).map(|node| quote_if_needed(hostname(node))).collect();
        if names.len() < missing {
            ADD_MANAGER.to_owned()
        } else {
            format!("shoal node promote {}", names.join(" "))
        }
    }

    fn volumes(&mut self) {
        let (observed, forecast) = (self.observed, self.forecast);
        // By node ID and name: the data, and the services that stop.
        let mut volumes = BTreeMap::<_, (Option<&VolumeAtRisk>, Vec<&str>)>::new();
        for volume in &forecast.volumes {
            volumes.entry((&volume.node_id, &volume.name)).or_default().0 = Some(volume);
        }
        for tasks in forecast.tasks.iter().filter(|it| !it.volume.is_empty() && observed.nodes.len() > 1) {
            volumes.entry((&tasks.node_id, &tasks.volume)).or_default().1.push(&tasks.service);
        }
        let replicated: BTreeMap<_, _> =
            observed.replicated.iter().map(|it| ((&it.node_id, &it.name), it)).collect();
        for ((node_id, name), (data, services)) in volumes {
            let mut reason = match data.map(|it| it.snapshot_at) {
                None => format!("no other node has {name}"),
                Some(None) => format!("{name} loses all data, with no snapshot elsewhere"),
                Some(Some(at)) => {
                    let age = times::ago(at, self.now_ms).to_lowercase();
                    format!("{name} loses the writes since its snapshot {age}")
                }
            };
            if !services.is_empty() {
                reason += &format!(", which stops {}", some_of(&services));
            }
            let quoted = quote_if_needed(name);
            let replicate = format!("shoal volume update --replication on {quoted}");
            let command = match replicated.get(&(node_id, name)) {
                Some(volume) if matches!(volume.state(), State::InSync | State::Switching) => {
                    if volume.problem.is_empty() {
                        continue;
                    }
                    reason = format!("{name} may not fail over: {}", volume.problem);
                    LIST_VOLUMES.to_owned()
                }
                Some(volume) if volume.state() != State::Reverting => {
                    reason += &format!("; its replication is {}", replication_state(volume));
                    LIST_VOLUMES.to_owned()
                }
                // Tasks only read it, or have not written yet.
                _ if data.is_none() && is_host_path(name) => {
                    reason += "; copy it to another node";
                    format!("shoal service explain {}", services.first().copied().unwrap_or_default())
                }
                _ if self.managers.len() >= 3 => replicate,
                _ if data.is_none_or(|it| it.snapshot_at.is_some()) => {
                    reason += "; add managers first";
                    replicate
                }
                _ if observed.nodes.len() == 1 && observed.backups.target_url.is_empty() => {
                    "shoal swarm backup target set --access-key ID --secret-key-stdin URL".to_owned()
                }
                _ => format!("shoal volume update --backup @hourly {quoted}"),
            };
            self.report(node_id, "volume", &reason, &command);
        }
    }

    fn routes(&mut self) {
        let (observed, forecast) = (self.observed, self.forecast);
        if let Some(node_id) =
            forecast.only_proxy_node_id.as_ref().filter(|_| !observed.routes.routes.is_empty())
        {
            let command = match observed.routes.proxies_desired {
                ..=1 if !observed.edge.constraints.is_empty() => {
                    "shoal swarm update --edge-constraint none".to_owned()
                }
                ..=1 if self.managers.len() < 3 => self.add_managers(),
                _ => format!("shoal service ps --no-trunc {EDGE_SERVICE}"),
            };
            self.report(node_id, "proxy", "all routes stop, because it runs the only proxy", &command);
        }
        let mut hosts = BTreeMap::<&str, Vec<&str>>::new();
        forecast.hosts.iter().for_each(|it| hosts.entry(&it.node_id).or_default().push(&it.host));
        let name = observed.edge.dns.as_ref().map(|it| it.edge_name.as_str()).filter(|it| !it.is_empty());
        let name = name.unwrap_or("NAME");
        for (node_id, hosts) in hosts {
            let reason = format!(
                "clients lose {}, whose DNS names only this node; use a CNAME to {name}",
                some_of(&hosts)
            );
            self.report(node_id, "dns", &reason, &format!("shoal swarm update --edge-dns {name}"));
        }
    }

    fn placement(&mut self) {
        let forecast = self.forecast;
        for it in forecast.tasks.iter().filter(|it| it.volume.is_empty()) {
            let StrandedTasks { service, reason, constraint, .. } = it;
            if it.measured_bytes > 0 {
                let (tasks, each) = (counted(it.tasks as usize, "task"), docker_binary(it.measured_bytes));
                let reason =
                    format!("no other node has the memory for {tasks} of {service}, at about {each} each");
                self.report(&it.node_id, "placement", &reason, ADD_WORKER);
                continue;
            }
            let effect = if it.is_outage {
                "stops".to_owned()
            } else {
                format!("loses {}", counted(it.tasks as usize, "task"))
            };
            let command = if it.lacks_capacity {
                ADD_WORKER.to_owned()
            } else if constraint.is_empty() {
                format!("shoal service explain {service}")
            } else {
                format!("shoal service update --constraint-rm {} {service}", quote_if_needed(constraint))
            };
            self.report(&it.node_id, "placement", &format!("{service} {effect}: {reason}"), &command);
        }
    }

    fn finish(self) -> NodeLoss {
        let (mut risks, mut needed) = (Vec::new(), BTreeSet::new());
        for ((kind, reason, command), nodes) in self.found {
            // Autolock only delays a node's return.
            if kind != "autolock" {
                needed.extend(nodes.iter().copied().map(|node| node.id.as_str()));
            }
            let mut nodes: Vec<String> = nodes.into_iter().map(|node| hostname(node).to_owned()).collect();
            nodes.sort();
            risks.push(Risk { nodes, kind, reason, command });
        }
        risks.sort_by_key(|risk| KINDS.iter().position(|kind| *kind == risk.kind));
        let mut summary = match (needed.len(), self.ready.len()) {
            (0, _) => "no node is a single point of failure".to_owned(),
            (_, 1) => "the only node is a single point of failure".to_owned(),
            (1, total) => format!("1 of {total} nodes is a single point of failure"),
            (count, total) => format!("{count} of {total} nodes are single points of failure"),
        };
        if self.forecast.unchecked_nodes > 0 {
            summary += &format!(
                "; the tasks of {} were not checked",
                counted(self.forecast.unchecked_nodes as usize, "node")
            );
        }
        NodeLoss { summary, risks }
    }
}
