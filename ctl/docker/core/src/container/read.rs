//! The way back: what clients say of a container.

use super::{ConfigReference, ContainerSpec, DnsConfig, PayloadFile, SecretReference, Ulimit};
use crate::times::millis;
use proto::{model::Problems, wire};

impl ContainerSpec {
    /// Reads it, noting every problem.
    pub fn into_wire(self, problems: &mut Problems) -> wire::ContainerSpec {
        let secrets = self.secrets.into_iter().map(|secret| secret.into_wire(problems)).collect();
        let configs = self.configs.into_iter().map(|config| config.into_wire(problems)).collect();
        let mut probe = |field, probe: Option<crate::health::Healthcheck>| {
            probe.and_then(|probe| problems.take(field, probe.into_wire())).flatten()
        };
        wire::ContainerSpec {
            health: probe("Healthcheck", self.healthcheck),
            startup: probe("StartupProbe", self.startup_probe),
            readiness: probe("ReadinessProbe", self.readiness_probe),
            image: self.image,
            entrypoint: self.command,
            args: self.args,
            env: self.env,
            labels: self.labels.into_iter().collect(),
            workdir: self.dir,
            user: self.user,
            groups: self.groups,
            hostname: self.hostname,
            read_only: self.read_only,
            mounts: self.mounts.into_iter().map(|mount| mount.into_wire(problems)).collect(),
            cap_add: self.capability_add,
            cap_drop: self.capability_drop,
            stop_signal: self.stop_signal,
            stop_grace_period_ms: self.stop_grace_period.map(millis),
            hosts: self.hosts.iter().flat_map(|line| hosts(line)).collect(),
            dns: self.dns_config.map(Into::into),
            ulimits: self.ulimits.into_iter().map(Ulimit::into_text).collect(),
            sysctls: self.sysctls.into_iter().map(|(name, value)| format!("{name}={value}")).collect(),
            oom_score_adj: self.oom_score_adj,
            secrets,
            configs,
            confinement: self.confinement.into_wire(problems),
            init: self.init,
            tty: self.tty,
            stdin_open: self.open_stdin,
            kernel: self.kernel_options.map(Into::into),
            post_start: self.post_start.into_iter().map(Into::into).collect(),
            pre_stop: self.pre_stop.into_iter().map(Into::into).collect(),
        }
    }
}

/// The names on a line of hosts(5), each with its address.
fn hosts(line: &str) -> Vec<String> {
    let mut words = line.split_whitespace();
    let address = words.next().unwrap_or_default();
    words.map(|name| format!("{name}:{address}")).collect()
}

impl SecretReference {
    fn into_wire(self, problems: &mut Problems) -> wire::PayloadUse {
        self.file.into_wire(
            "Secrets.File",
            (self.secret_id, self.secret_name, self.content_version),
            problems,
        )
    }
}

impl ConfigReference {
    fn into_wire(self, problems: &mut Problems) -> wire::PayloadUse {
        self.file.into_wire(
            "Configs.File",
            (self.config_id, self.config_name, self.content_version),
            problems,
        )
    }
}

impl PayloadFile {
    /// The use of a payload of this id, name and edition.
    fn into_wire(
        self,
        field: &str,
        (id, name, edition): (String, String, u64),
        problems: &mut Problems,
    ) -> wire::PayloadUse {
        let mut owner = |which: &str, text: &str| match text {
            "" => 0,
            _ => problems.take(format!("{field}.{which}"), text.parse()).unwrap_or(0),
        };
        wire::PayloadUse {
            uid: owner("UID", &self.uid),
            gid: owner("GID", &self.gid),
            payload: if id.is_empty() { name.clone() } else { id },
            name,
            edition,
            target: self.name,
            mode: self.mode,
        }
    }
}

impl From<DnsConfig> for wire::DnsConfig {
    fn from(dns: DnsConfig) -> Self {
        wire::DnsConfig { servers: dns.nameservers, searches: dns.search, options: dns.options }
    }
}

impl Ulimit {
    pub(super) fn into_text(self) -> String {
        format!("{}={}:{}", self.name, self.soft, self.hard)
    }
}
