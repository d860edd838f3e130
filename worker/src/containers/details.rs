//! The details of a container that `inspect` and `ps` show beyond its task.

use crate::{
    executor::{Node, image_cache::ContainerImage, mounts::bind_propagation, provision::mounts_of},
    ledger::OwnTask,
    network::endpoints,
};
use proto::{
    convert::standalone::options_to_wire,
    model::{Mount, MountKind, Task, TaskId, TaskState, VolumeOptions},
    wire::{ContainerDetails, ContainerMount, ContainerProgram, ContainerState},
};
use serde::Deserialize;
use std::{fs, path::PathBuf};
use worker_core::{
    lifecycle::{Lifecycle, start_error},
    oci_spec::{self, ImageConfig, standalone},
    templates,
};
use worker_runtime::logs;

/// A container to describe. Its methods read a few small files.
pub(super) struct Described<'a> {
    pub node: &'a Node,
    pub task: &'a Task,
    /// `None` for a service's task.
    pub own: Option<&'a OwnTask>,
    pub image: Option<&'a ContainerImage>,
}

/// The part of an OCI spec that describes the main process.
#[derive(Deserialize)]
struct OciSpec {
    process: Process,
    #[serde(default)]
    hostname: String,
}

#[derive(Deserialize)]
struct Process {
    #[serde(default)]
    args: Vec<String>,
    #[serde(default)]
    env: Vec<String>,
    cwd: PathBuf,
}

impl Described<'_> {
    /// Returns the main process as it was started. Without an OCI spec, which is kept in memory only, a standalone container's
    /// is derived from its spec and its image.
    pub(super) fn program(&self) -> Option<ContainerProgram> {
        let spec = fs::read(self.node.runtime.dir(self.task.id).config()).ok();
        if let Some(OciSpec { process, hostname }) = spec.and_then(|spec| serde_json::from_slice(&spec).ok())
        {
            let Process { args, env, cwd } = process;
            return Some(ContainerProgram { args, env, workdir: cwd.display().to_string(), hostname });
        }
        let (own, image) = (self.own?, &self.image?.pinned.config);
        let (id, container) = (self.task.id, &self.task.spec.task.container);
        let (args, workdir) = standalone::command(container, image).ok()?;
        let hostname = container.hostname.clone().or_else(|| self.node.files.hostname(id));
        Some(ContainerProgram {
            args,
            env: standalone::configured_env(container, image, &own.options).ok()?,
            workdir: workdir.display().to_string(),
            hostname: hostname.unwrap_or_else(|| standalone::default_hostname(id)),
        })
    }

    pub(super) fn details(&self, program: Option<&ContainerProgram>) -> ContainerDetails {
        let Self { node, task, own, image } = *self;
        let first_run = Lifecycle::default();
        let lifecycle = own.map_or(&first_run, |own| &own.lifecycle);
        let (last, exit, state) = (lifecycle.last_run(task), lifecycle.exit(task), self.state(lifecycle));
        let is_running = matches!(state, ContainerState::Running | ContainerState::Paused);
        let started_at = task.status.running_at.or(last.map(|last| last.started_at));
        let name_of = |id: TaskId| Some(node.ledger.task(id).ok()??.spec.name.to_string());
        let files = node
            .files
            .paths(own.and_then(|own| own.options.network_container).unwrap_or(task.network_holder()));
        let has_run = is_running || started_at.is_some();
        let text = |path: Option<PathBuf>| {
            path.filter(|_| has_run).map(|path| path.display().to_string()).unwrap_or_default()
        };
        let attachment = if is_running { node.network.attachment(&task.id.to_string()) } else { None };
        // The ports of a standalone container are withdrawn while it has no network for them.
        let has_ports =
            is_running && (own.is_none() || node.network.has_published_ports(&task.id.to_string()));
        let (cgroups, confinement) =
            (node.runtime.node_cgroups().version, &task.spec.task.container.confinement);
        // A task gets the daemon's default when it starts.
        let cgroupns = confinement
            .cgroup_namespace
            .or(node.container_defaults.cgroup_namespace.filter(|_| own.is_none()));
        ContainerDetails {
            cgroupns: cgroupns.unwrap_or(oci_spec::cgroup_namespace(cgroups, confinement)).to_string(),
            masked_paths: oci_spec::masked_paths(confinement),
            readonly_paths: oci_spec::read_only_paths(cgroups, confinement),
            options: own.map(|own| options_to_wire(&own.options, name_of)),
            state: state.into(),
            started_at: started_at.map(|at| at.0),
            finished_at: last.map(|last| last.finished_at.0),
            exit_code: exit.code,
            oom_killed: exit.oom_killed || task.status.oom_kills > 0,
            error: start_error(&task.status).unwrap_or_default().to_owned(),
            restart_count: lifecycle.restart_count,
            image_id: image.map(|image| image.pinned.id.clone()).unwrap_or_default(),
            image_config_json: image.map(|image| image.config_json.clone()).unwrap_or_default(),
            endpoints: endpoints::describe(&node.network, &node.networks, task, own),
            ports: task.spec.host_ports().filter(|_| has_ports).map(Into::into).collect(),
            mounts: self.mounts(),
            log_path: text(Some(logs::current_file(&node.runtime.dir(task.id)))),
            hosts_path: text(files.hosts),
            hostname_path: text(files.hostname),
            resolv_conf_path: text(files.resolv_conf),
            network_namespace_path: text(attachment.map(|attachment| attachment.netns)),
            hostname: program.map(|program| program.hostname.clone()).unwrap_or_default(),
            log: Some((&task.spec.task.log.or_of_node(&node.log)).into()),
            health_log: node.runs.health_log(task.id),
        }
    }

    fn state(&self, lifecycle: &Lifecycle) -> ContainerState {
        let (task, runs) = (self.task, &self.node.runs);
        let state = match self.own {
            Some(own) => lifecycle.state(own.options.restart, task),
            // A service's task stays in `Starting` until its container is ready.
            None if task.status.state == TaskState::Running || runs.running(task.id).is_some() => {
                ContainerState::Running
            }
            None if task.status.running_at.is_some() || task.status.exit.is_some() => ContainerState::Exited,
            None => ContainerState::Created,
        };
        if state == ContainerState::Running && runs.is_paused(task.id) {
            ContainerState::Paused
        } else {
            state
        }
    }

    fn mounts(&self) -> Vec<ContainerMount> {
        let (id, no_image) = (self.task.id, ImageConfig::default());
        let image = self.image.map_or(&no_image, |image| &image.pinned.config);
        let mut requested = self.task.spec.task.container.mounts.clone();
        if !requested.is_empty()
            && let Ok(Some(expanded)) = templates::fill(self.task, &self.node.description)
        {
            requested = expanded.task.container.mounts;
        }
        let mut mounts: Vec<Mount> = match self.own {
            Some(own) => mounts_of(id, &requested, &image.volumes, &own.options),
            None => {
                let declared = image.uncovered_volumes(&requested).into_iter().map(anonymous_volume);
                requested.into_iter().chain(declared).collect()
            }
        };
        for mount in &mut mounts {
            if let MountKind::Bind { source, options } = &mut mount.kind {
                options.propagation =
                    bind_propagation(options, source.as_ref(), self.node.runtime.dir(id).path());
            }
        }
        let describe = |(index, mount): (usize, &Mount)| {
            let host_path = match &mount.kind {
                MountKind::Bind { source, .. } => source.clone(),
                MountKind::Volume { name, options } if options.plugin.is_none() => {
                    self.node.volumes.data_path(id, index, name.as_deref()).display().to_string()
                }
                MountKind::Volume { .. } | MountKind::Tmpfs { .. } => String::new(),
            };
            ContainerMount { mount: Some(mount.into()), host_path }
        };
        mounts.iter().enumerate().map(describe).collect()
    }
}

fn anonymous_volume(target: &str) -> Mount {
    let kind = MountKind::Volume { name: None, options: VolumeOptions::default() };
    Mount { target: target.to_owned(), read_only: false, kind }
}
