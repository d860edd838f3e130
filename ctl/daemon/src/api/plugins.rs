//! Local RPCs that manage this daemon's plugins.

use crate::{
    api::local_service::LocalService,
    images::{STEPS_WAITING, of_pull, of_store, pulled_as, reference, registries::Registries, telling},
};
use proto::{
    error_chain::full_chain,
    model::mount_options::{LOCAL_DRIVER, driver_name},
    wire::{
        self, DisablePluginRequest, DisablePluginResponse, EnablePluginRequest, EnablePluginResponse,
        GetPluginPrivilegesRequest, GetPluginPrivilegesResponse, InstallPluginRequest, ListPluginsRequest,
        ListPluginsResponse, PluginPrivilege, PullProgress, RemovePluginRequest, RemovePluginResponse,
        SetPluginRequest, SetPluginResponse, node_plugins_server,
    },
};
use std::time::Duration;
use tokio::{sync::mpsc, task::spawn_blocking};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status};
use tracing::warn;
use worker::{
    InstalledPlugin, InstalledPlugins, NamedVolumes, PluginsError, RunningPlugins,
    plugin::{self, PluginConfig, PluginConfigError, Settings},
};
use worker_images::{ContentKind, Image, PullOptions, Reference, RemoveError, plugin_config};

/// How long a plugin may take to come up, as docker has it.
const PATIENCE: Duration = Duration::from_secs(30);

#[proto::rpc_service]
impl node_plugins_server::NodePlugins for LocalService {
    type InstallPluginStream = ReceiverStream<Result<PullProgress, Status>>;

    async fn list_plugins(
        &self,
        request: Request<ListPluginsRequest>,
    ) -> Result<Response<ListPluginsResponse>, Status> {
        let ListPluginsRequest { plugin: wanted } = request.into_inner();
        let plugins = self.with_plugins(move |plugins| match wanted.as_str() {
            "" => plugins.list(),
            wanted => Ok(vec![plugins.find(wanted)?]),
        });
        let plugins = plugins.await?;
        Ok(Response::new(ListPluginsResponse { plugins: plugins.into_iter().map(describe).collect() }))
    }

    async fn get_plugin_privileges(
        &self,
        request: Request<GetPluginPrivilegesRequest>,
    ) -> Result<Response<GetPluginPrivilegesResponse>, Status> {
        let GetPluginPrivilegesRequest { reference: wanted, registry_login } = request.into_inner();
        let wanted = reference(&wanted)?;
        let options = Registries::of(&self.node).options(&wanted, registry_login);
        let config = plugin_config(&wanted, &options).await.map_err(|error| of_pull(&error))?;
        let config = plugin::parse(&config).map_err(|error| unusable(&wanted, &error))?;
        Ok(Response::new(GetPluginPrivilegesResponse { privileges: plugin::privileges(&config) }))
    }

    async fn install_plugin(
        &self,
        request: Request<InstallPluginRequest>,
    ) -> Result<Response<Self::InstallPluginStream>, Status> {
        let InstallPluginRequest { reference: wanted, name, granted, registry_login } = request.into_inner();
        let name = name_of(if name.is_empty() { &wanted } else { &name })?;
        let wanted = reference(&wanted)?;
        let taken = name.clone();
        self.with_plugins(move |plugins| plugins.check_name(&taken)).await?;
        let options = Registries::of(&self.node).options(&wanted, registry_login);
        let options = PullOptions { kind: ContentKind::Plugin, ..options };
        let (steps, receiver) = mpsc::channel(STEPS_WAITING);
        let this = self.clone();
        tokio::spawn(async move {
            let last = match this.store.pull(&wanted, &options, telling(steps.clone())).await {
                Ok(image) => {
                    let taken = this.take_in(&image, &wanted, name, &granted).await;
                    taken.map(|()| pulled_as(&image, &wanted))
                }
                Err(error) => Err(of_pull(&error)),
            };
            let _ = steps.send(last).await;
        });
        Ok(Response::new(ReceiverStream::new(receiver)))
    }

    async fn enable_plugin(
        &self,
        request: Request<EnablePluginRequest>,
    ) -> Result<Response<EnablePluginResponse>, Status> {
        let EnablePluginRequest { plugin, timeout_seconds } = request.into_inner();
        let patience = match timeout_seconds {
            0 => PATIENCE,
            seconds => Duration::from_secs(seconds.into()),
        };
        self.node.engine().await?.plugins().enable(&plugin, patience).await.map_err(refused)?;
        Ok(Response::new(EnablePluginResponse {}))
    }

    async fn disable_plugin(
        &self,
        request: Request<DisablePluginRequest>,
    ) -> Result<Response<DisablePluginResponse>, Status> {
        let DisablePluginRequest { plugin, force } = request.into_inner();
        self.disable(plugin, force).await?;
        Ok(Response::new(DisablePluginResponse {}))
    }

    async fn set_plugin(
        &self,
        request: Request<SetPluginRequest>,
    ) -> Result<Response<SetPluginResponse>, Status> {
        let SetPluginRequest { plugin, settings } = request.into_inner();
        match self.running().await? {
            Some(running) => running.set(plugin, settings).await.map_err(refused)?,
            None => self.with_plugins(move |plugins| plugins.set(&plugin, &settings)).await?,
        }
        Ok(Response::new(SetPluginResponse {}))
    }

    async fn remove_plugin(
        &self,
        request: Request<RemovePluginRequest>,
    ) -> Result<Response<RemovePluginResponse>, Status> {
        let RemovePluginRequest { plugin: wanted, force } = request.into_inner();
        let plugin = self.with_plugins(move |plugins| plugins.find(&wanted)).await?;
        if !force {
            if plugin.enabled {
                return Err(refused(PluginsError::Active(plugin.name)));
            }
            self.check_unused(&plugin).await?;
        }
        if plugin.enabled {
            self.disable(plugin.name.clone(), true).await?;
        }
        let (holder, image) = (plugin.holder(), plugin.image.clone());
        match self.running().await? {
            Some(running) => running.remove(&plugin.name).await.map_err(refused)?,
            None => self.with_plugins(move |plugins| plugins.remove(&plugin)).await?,
        }
        self.let_go(&holder, &image).await?;
        Ok(Response::new(RemovePluginResponse {}))
    }
}

impl LocalService {
    /// Does something with the plugins that waits for the disk.
    async fn with_plugins<T: Send + 'static>(
        &self,
        work: impl FnOnce(&InstalledPlugins) -> Result<T, PluginsError> + Send + 'static,
    ) -> Result<T, Status> {
        let plugins = InstalledPlugins::new(&self.node.config.data_dir);
        let done = spawn_blocking(move || work(&plugins)).await;
        done.map_err(|_| Status::cancelled("the daemon is stopping"))?.map_err(refused)
    }

    /// Makes a plugin of what was pulled, if it asks for no more than was granted; else that is removed again.
    async fn take_in(
        &self,
        image: &Image,
        reference: &Reference,
        name: String,
        granted: &[PluginPrivilege],
    ) -> Result<(), Status> {
        let id = random_id()?;
        let holder = plugin::container_name(&id);
        let added = self.add(image, reference, (id, name), granted).await;
        if added.is_err()
            && let Err(status) = self.let_go(&holder, &image.id.to_string()).await
        {
            let reason = status.message();
            warn!(image = %image.id, reason, "cannot remove the image of a plugin that was not installed");
        }
        added
    }

    async fn add(
        &self,
        image: &Image,
        reference: &Reference,
        (id, name): (String, String),
        granted: &[PluginPrivilege],
    ) -> Result<(), Status> {
        let image_id = image.id.to_string();
        let details = self.store.inspect(&image_id).await.map_err(|error| of_store(&error))?;
        let config = details.map(|details| details.raw_config).unwrap_or_default();
        let read = plugin::parse(&config).map_err(|error| unusable(reference, &error))?;
        check_granted(&name, &read, granted)?;
        let (reference, settings, enabled) = (reference.to_string(), Settings::of(&read), false);
        let plugin = InstalledPlugin { id, name, reference, image: image_id, config, settings, enabled };
        self.store.hold(image.id, &plugin.holder()).await.map_err(|error| of_store(&error))?;
        self.with_plugins(move |plugins| plugins.add(&plugin)).await
    }

    /// Lets go of a plugin's image, which is removed unless another plugin is made of it.
    async fn let_go(&self, holder: &str, image: &str) -> Result<(), Status> {
        self.store.release(holder).await.map_err(|error| of_store(&error))?;
        match self.store.remove(image, false, self.in_use().await?).await {
            Ok(_) | Err(RemoveError::Refused(_) | RemoveError::NotFound { .. }) => Ok(()),
            Err(RemoveError::Store(error)) => Err(of_store(&error)),
        }
    }

    async fn disable(&self, plugin: String, force: bool) -> Result<(), Status> {
        self.node.engine().await?.plugins().disable(&plugin, force).await.map_err(refused)
    }

    /// Returns the supervisor of the plugins; `None` if the node needs no agent, and so has no enabled plugin.
    async fn running(&self) -> Result<Option<RunningPlugins>, Status> {
        Ok(self.node.existing_engine().await?.map(|agent| agent.plugins().clone()))
    }

    /// Refuses to remove a plugin that has volumes: what it keeps in its own folder would go with it.
    async fn check_unused(&self, plugin: &InstalledPlugin) -> Result<(), Status> {
        let volumes = NamedVolumes::new(&self.node.config.data_dir);
        let listed = spawn_blocking(move || volumes.list()).await;
        let listed = listed.map_err(|_| Status::cancelled("the daemon is stopping"))?;
        let listed = listed.map_err(|error| Status::internal(full_chain(&error)))?;
        let is_its = |volume: &worker::NamedVolume| {
            volume.plugin.as_ref().is_some_and(|owner| owner.name == plugin.driver())
        };
        let volumes: Vec<String> =
            listed.into_iter().filter(is_its).map(|volume| format!("volume {}", volume.name)).collect();
        match volumes.is_empty() {
            true => Ok(()),
            false => {
                Err(refused(PluginsError::Used { name: plugin.name.clone(), users: volumes.join(", ") }))
            }
        }
    }
}

fn check_granted(name: &str, config: &PluginConfig, granted: &[PluginPrivilege]) -> Result<(), Status> {
    let lacking = plugin::lacking(config, granted);
    if lacking.is_empty() {
        return Ok(());
    }
    let text = format!("plugin {name} requires privileges that were not granted: {}", lacking.join(", "));
    Err(Status::failed_precondition(text))
}

/// The name of a plugin has a tag, and no digest.
fn name_of(text: &str) -> Result<String, Status> {
    let reference = reference(text)?;
    let familiar = reference.familiar();
    let name = familiar.split('@').next().unwrap_or_default();
    if driver_name(name) == LOCAL_DRIVER {
        let why =
            "the name `local` is reserved for the built-in volume driver: choose another name with --alias";
        return Err(Status::invalid_argument(why));
    }
    Ok(if reference.tag().is_some() { name.to_owned() } else { format!("{name}:latest") })
}

fn random_id() -> Result<String, Status> {
    let mut bytes = [0; 6];
    getrandom::fill(&mut bytes)
        .map_err(|error| Status::internal(format!("cannot generate a random ID: {error}")))?;
    Ok(hex::encode(bytes))
}

fn describe(plugin: InstalledPlugin) -> wire::InstalledPlugin {
    wire::InstalledPlugin {
        id: plugin.id,
        name: plugin.name,
        reference: plugin.reference,
        enabled: plugin.enabled,
        config_json: plugin.config,
        settings_json: serde_json::to_string(&plugin.settings).unwrap_or_default(),
    }
}

fn unusable(reference: &Reference, error: &PluginConfigError) -> Status {
    Status::failed_precondition(format!("cannot use plugin {}: {}", reference.familiar(), full_chain(error)))
}

fn refused(error: PluginsError) -> Status {
    let text = full_chain(&error);
    match error {
        PluginsError::NotFound(_) => Status::not_found(text),
        PluginsError::Taken(_) => Status::already_exists(text),
        PluginsError::Setting(_) => Status::invalid_argument(text),
        PluginsError::Disk { .. } => Status::internal(text),
        _ => Status::failed_precondition(text),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plugins_name_has_a_tag_and_no_digest() {
        let pinned = format!("r.lan:5000/array@sha256:{}", "a".repeat(64));
        for (given, name) in [
            ("vieux/sshfs", "vieux/sshfs:latest"),
            ("docker.io/vieux/sshfs:1", "vieux/sshfs:1"),
            (pinned.as_str(), "r.lan:5000/array:latest"),
        ] {
            assert_eq!(name_of(given).unwrap(), name);
        }
        assert!(["local", "local:latest"].map(name_of).iter().all(Result::is_err));
    }
}
