//! `RUN` and its mounts.

use super::{
    Origin, Outcome, StepInput,
    copy::{Selected, plain_copy},
};
use crate::{
    BuildError, Client, Progress,
    cache::{Draft, Lease},
    solve::{Snapshot, Solver},
};
use build_core::{
    cache::{Key, RecordKind},
    plan::{Access, Mount, Run, Sharing, Source},
};
use proto::{
    blocking,
    wire::{build_event, build_query},
};
use std::{collections::BTreeMap, fs, os::unix::fs::PermissionsExt};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::UnixStream,
    sync::{OwnedRwLockReadGuard, OwnedRwLockWriteGuard, mpsc},
    task::JoinSet,
};
use worker::{BuildCommand, BuildMount, BuildOutput};

/// The largest secret, in bytes.
const MAX_SECRET_BYTES: usize = 500 << 10;
/// The most open connections to an SSH agent for one mount.
const MAX_SSH_CONNECTIONS: usize = 64;

/// Runs work and passes its output to the client.
pub(super) async fn with_output<F: Future>(
    progress: &Progress,
    work: impl FnOnce(mpsc::Sender<BuildOutput>) -> F,
) -> F::Output {
    let (sender, mut receiver) = mpsc::channel(8);
    let forward = async {
        while let Some(output) = receiver.recv().await {
            let event = match output {
                BuildOutput::Stdout(data) => build_event::Kind::Stdout(data),
                BuildOutput::Stderr(data) => build_event::Kind::Stderr(data),
            };
            progress.send(event).await;
        }
    };
    tokio::join!(work(sender), forward).0
}

/// The initial content of cache mounts, by their IDs.
type Seeds<'a> = BTreeMap<&'a str, Selected>;

/// A cache mount that a command uses.
struct MountedCache {
    lease: Lease,
    _shared: Option<OwnedRwLockReadGuard<()>>,
    _exclusive: Option<OwnedRwLockWriteGuard<()>>,
}

impl Solver<'_> {
    pub(super) async fn run(&self, input: StepInput<'_>, run: &Run) -> Outcome {
        let options = &self.build.job.options;
        let mut key = options.extra_hosts.iter().fold(input.key.clone().and(&options.network), Key::and);
        if let Some(hostname) = &self.build.settings.hostname {
            key = key.and("hostname").and(hostname);
        }
        let (mut binds, mut seeds) = (Vec::new(), Seeds::new());
        for mount in &run.mounts {
            if let Mount::Bind { from, source, .. } = mount {
                let origin = self.origin(from).await?;
                let selected = self.select(origin.clone(), source, None).await?;
                key = key.and(selected.fingerprint);
                binds.push((origin, selected));
            }
            if let Mount::Cache { id, from, source, .. } = mount
                && *from != Source::Scratch
            {
                let selected = self.select(self.origin(from).await?, source, None).await?;
                key = key.and(selected.fingerprint);
                seeds.insert(id.as_str(), selected);
            }
        }
        let create = self.execute(&input, run, binds, seeds);
        self.build.layer(key, input.title, input.uses_cache, create).await
    }

    async fn execute(
        &self,
        input: &StepInput<'_>,
        run: &Run,
        binds: Vec<(Origin, Selected)>,
        seeds: Seeds<'_>,
    ) -> Result<Draft, BuildError> {
        let (build, client) = (self.build, &self.build.job.client);
        let (mut mounts, mut env) = (Vec::new(), [run.proxy_env.as_slice(), &run.env].concat());
        let (mut binds, mut snapshots, mut agents) = (binds.into_iter(), Vec::new(), JoinSet::new());
        let caches = self.caches(input, run, seeds).await?;
        for mount in run.mounts.iter().cloned() {
            match mount {
                Mount::Bind { source, target, is_writable, .. } => {
                    let (snapshot, subpath) = match binds.next().expect("each bind mount has a selection") {
                        (Origin::Layers(snapshot), _) => (snapshot, source),
                        (Origin::Client(..), selected) => (
                            self.materialize_mount(selected, "/source", input.progress).await?,
                            "/source".into(),
                        ),
                    };
                    mounts.push(BuildMount::Layers {
                        layers: snapshot.layers.clone(),
                        subpath,
                        target,
                        is_writable,
                    });
                    snapshots.push(snapshot);
                }
                Mount::Cache { id, target, is_writable, .. } => {
                    mounts.push(BuildMount::Directory {
                        source: caches[&id].lease.data(),
                        target,
                        is_writable,
                    });
                }
                Mount::Tmpfs { target, size_bytes } => mounts.push(BuildMount::Tmpfs { target, size_bytes }),
                Mount::Script { target, content } => {
                    mounts.push(BuildMount::File { content, target, uid: 0, gid: 0, mode: 0o755 });
                }
                Mount::Secret { id, target, env: name, is_required, access: Access { uid, gid, mode } } => {
                    let Some(content) = secret(client, &id, is_required).await? else { continue };
                    if let Some(name) = name {
                        let text = str::from_utf8(&content).ok().filter(|text| !text.contains('\0'));
                        let binary =
                            || BuildError::Invalid(format!("secret `{id}` is not text: mount it as a file"));
                        set(&mut env, &name, text.ok_or_else(binary)?);
                    }
                    mounts.extend(target.map(|target| BuildMount::File { content, target, uid, gid, mode }));
                }
                Mount::Ssh { id, target, is_required, access: Access { uid, gid, mode } } => {
                    if !has_agent(client, &id, is_required).await? {
                        continue;
                    }
                    if agents.is_empty() {
                        set(&mut env, "SSH_AUTH_SOCK", &target);
                    }
                    let (connections, accepted) = mpsc::channel(1);
                    agents.spawn(forward_agent(client.clone(), id, accepted));
                    mounts.push(BuildMount::Socket { connections, target, uid, gid, mode });
                }
            }
        }
        let draft = build.cache.draft()?;
        let command = BuildCommand {
            layers: input.parent.layers.clone(),
            output: Some(draft.data.clone()),
            args: run.args.clone(),
            env,
            user: run.user.clone(),
            workdir: run.workdir.clone(),
            mounts,
            network: build.network_of(run.network),
            is_insecure: run.is_insecure,
            settings: build.settings.clone(),
        };
        let _permit = build.commands.acquire().await;
        let exit =
            with_output(input.progress, |output| build.job.runner.run(command, output, &build.cancel)).await;
        for cache in caches.into_values() {
            let directory = cache.lease.data();
            if let Ok(bytes) =
                blocking(move || worker_files::disk_usage(&directory).map_err(BuildError::other)).await
            {
                build.cache.update(&cache.lease, |record| record.size_bytes = bytes);
            }
        }
        match exit.map_err(BuildError::other)? {
            0 => Ok(draft),
            code => Err(BuildError::Exit(code)),
        }
    }

    /// Locks the cache mounts of a command in the order of their IDs, so that two commands cannot deadlock.
    async fn caches(
        &self,
        input: &StepInput<'_>,
        run: &Run,
        mut seeds: Seeds<'_>,
    ) -> Result<BTreeMap<String, MountedCache>, BuildError> {
        let (cache, stack) = (&self.build.cache, &self.build.job.options.stack);
        let wanted = BTreeMap::from_iter(run.mounts.iter().filter_map(|mount| match mount {
            Mount::Cache { id, sharing, access, .. } => Some((id, (*sharing, *access))),
            _ => None,
        }));
        let mut caches = BTreeMap::new();
        for (id, (sharing, access)) in wanted {
            let seed = seeds.remove(id.as_str());
            let key = Key::new("mount", stack)
                .and(id)
                .and(seed.as_ref().map(|seed| seed.fingerprint).unwrap_or_default())
                .and(format!("{}:{}:{:o}", access.uid, access.gid, access.mode));
            let key = |instance: u32| key.clone().and(instance.to_be_bytes()).finish();
            let locking = async {
                match sharing {
                    Sharing::Shared => (key(0), Some(cache.lock(&key(0)).read_owned().await), None),
                    Sharing::Locked => (key(0), None, Some(cache.lock(&key(0)).write_owned().await)),
                    Sharing::Private => (0..)
                        .find_map(|n| Some((key(n), None, Some(cache.lock(&key(n)).try_write_owned().ok()?))))
                        .expect("only finitely many instances are locked"),
                }
            };
            let locked = self.build.cancel.run_until_cancelled(locking).await;
            let (key, _shared, _exclusive) = locked.ok_or(BuildError::Canceled)?;
            let _creating = cache.lock(&format!("creating {key}")).write_owned().await;
            let lease = match self.build.find(&key, input.uses_cache) {
                Some(lease) => lease,
                None => {
                    let draft = self.new_cache(seed, access, input.progress).await?;
                    let description = format!("cache mount {id}");
                    cache
                        .insert(draft, &key, RecordKind::Mount, stack, &description, self.build.started_at)
                        .await?
                }
            };
            caches.insert(id.clone(), MountedCache { lease, _shared, _exclusive });
        }
        Ok(caches)
    }

    async fn new_cache(
        &self,
        seed: Option<Selected>,
        access: Access,
        progress: &Progress,
    ) -> Result<Draft, BuildError> {
        let draft = match seed {
            Some(seed) => self.write(&Snapshot::default(), &plain_copy("/"), vec![seed], progress).await?,
            None => self.build.cache.draft()?,
        };
        std::os::unix::fs::chown(&draft.data, Some(access.uid), Some(access.gid))
            .and_then(|()| fs::set_permissions(&draft.data, fs::Permissions::from_mode(access.mode)))
            .map_err(BuildError::at(&draft.data))?;
        Ok(draft)
    }
}

fn set(env: &mut Vec<String>, name: &str, value: &str) {
    env.retain(|entry| entry.split_once('=').is_none_or(|(other, _)| other != name));
    env.push(format!("{name}={value}"));
}

async fn secret(client: &Client, id: &str, is_required: bool) -> Result<Option<Vec<u8>>, BuildError> {
    let mut replies = client.query(build_query::Kind::ReadSecret(id.to_owned())).await;
    let too_large =
        || BuildError::Invalid(format!("secret `{id}` exceeds 500 KiB: pass it in a context instead"));
    let content = replies.collect(MAX_SECRET_BYTES).await?.ok_or_else(too_large)?;
    if replies.is_not_found && is_required {
        return Err(BuildError::Invalid(format!("secret `{id}` is required: add --secret id={id},src=FILE")));
    }
    Ok((!replies.is_not_found).then_some(content))
}

async fn has_agent(client: &Client, id: &str, is_required: bool) -> Result<bool, BuildError> {
    let mut replies = client.query(build_query::Kind::CheckSsh(id.to_owned())).await;
    replies.collect(0).await?;
    if replies.is_not_found && is_required {
        return Err(BuildError::Invalid(format!("SSH agent `{id}` is required: add --ssh {id}")));
    }
    Ok(!replies.is_not_found)
}

/// Connects each of a command's connections to the client's agent.
async fn forward_agent(client: Client, id: String, mut accepted: mpsc::Receiver<UnixStream>) {
    let mut connections = JoinSet::new();
    while let Some(mut stream) = accepted.recv().await {
        let client = client.clone();
        let mut replies = client.query(build_query::Kind::OpenSsh(id.clone())).await;
        connections.spawn(async move {
            let (query, (mut reader, mut writer)) = (replies.id, stream.split());
            let input = async {
                let mut buffer = vec![0; 16 << 10];
                while let Ok(count @ 1..) = reader.read(&mut buffer).await {
                    client.continue_query(query, build_query::Kind::SshInput(buffer[..count].to_vec())).await;
                }
                client.continue_query(query, build_query::Kind::SshInput(Vec::new())).await;
            };
            let output = async {
                while let Ok(Some(data)) = replies.chunk().await {
                    if writer.write_all(&data).await.is_err() {
                        break;
                    }
                }
                drop(replies);
                let _ = writer.shutdown().await;
            };
            tokio::join!(input, output);
        });
        while connections.try_join_next().is_some() {}
        if connections.len() >= MAX_SSH_CONNECTIONS {
            connections.join_next().await;
        }
    }
}
