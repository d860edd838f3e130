//! Commands carried out: options in, calls made, answers printed.

mod alert;
pub mod attach;
pub mod build;
pub mod builder;
mod cert;
mod cluster_support;
mod cluster_volumes;
pub mod completion;
mod confirmation;
pub mod container;
mod container_stream;
pub mod context;
pub mod cp;
#[cfg(feature = "node")]
pub mod daemon;
pub mod dashboard;
#[cfg(feature = "node")]
pub mod dev;
mod dns;
pub mod events;
pub mod exec;
pub mod image;
mod inspect;
mod inspection;
pub mod installer;
pub mod job;
pub mod load_history;
mod log_search;
mod login;
pub mod logs;
pub mod man;
pub mod network;
pub mod node;
mod occupied_ports;
pub mod payload;
pub mod plugin;
pub mod port_forward;
mod project_delivery;
pub mod registry;
mod replication;
mod resolve_target;
mod retry;
mod route;
mod route_logs;
pub mod run;
pub mod service;
mod several;
mod signal_proxy;
pub mod stack;
pub mod stats;
pub mod status;
mod streams;
pub mod swarm;
pub mod system;
mod task_list;
pub mod top;
pub mod user;
pub mod volume;
mod volume_backups;
mod volume_transfer;
pub mod wording;

use crate::{
    args::Command, client::Client, connect::ConnectError, error::CliError, host::Host, node_only,
    printer::Printer,
};
use futures::{FutureExt, future::LocalBoxFuture};
use std::future::ready;

/// What every command is given.
#[derive(Debug)]
pub struct Session {
    /// Where the daemon is.
    pub host: Host,
    /// Where output goes.
    pub printer: Printer,
}

impl Session {
    /// Connects to the daemon.
    pub async fn client(&self) -> Result<Client, ConnectError> {
        crate::client::connect(&self.host).await
    }

    /// Whether the program runs under the name `docker`, which selects Docker's defaults where they differ.
    pub fn is_docker(&self) -> bool {
        self.printer.program() == "docker"
    }
}

/// Carries a command out.
pub fn run(session: &Session, command: Command) -> LocalBoxFuture<'_, Result<(), CliError>> {
    match command {
        Command::Swarm(command) => swarm::run(session, *command).boxed_local(),
        Command::Node(command) => node::run(session, command).boxed_local(),
        Command::Service(command) => service::run(session, command).boxed_local(),
        Command::Job(command) => job::run(session, command).boxed_local(),
        Command::Exec(args) => exec::run(session, *args).boxed_local(),
        Command::Run(args) => run::run(session, *args).boxed_local(),
        Command::Create(args) => container::create::run(session, *args).boxed_local(),
        Command::Start(args) => container::start::run(session, args).boxed_local(),
        Command::Ps(args) => container::ps::run(session, args).boxed_local(),
        Command::Stop(args) => container::lifecycle::stop(session, args).boxed_local(),
        Command::Restart(args) => container::lifecycle::restart(session, args).boxed_local(),
        Command::Kill(args) => container::lifecycle::kill(session, args).boxed_local(),
        Command::Pause(args) => container::lifecycle::pause(session, args).boxed_local(),
        Command::Unpause(args) => container::lifecycle::unpause(session, args).boxed_local(),
        Command::Rename(args) => container::lifecycle::rename(session, args).boxed_local(),
        Command::Update(args) => container::lifecycle::update(session, *args).boxed_local(),
        Command::Rm(args) => container::lifecycle::rm(session, args).boxed_local(),
        Command::Wait(args) => container::lifecycle::wait(session, args).boxed_local(),
        Command::ContainerPrune(args) => container::prune::run(session, args).boxed_local(),
        Command::Inspect(args) => inspect::run(session, args).boxed_local(),
        Command::Port(args) => container::port::run(session, args).boxed_local(),
        Command::Diff(args) => container::files::diff(session, args).boxed_local(),
        Command::Export(args) => container::files::export(session, args).boxed_local(),
        Command::Commit(args) => container::files::commit(session, args).boxed_local(),
        Command::Logs(args) => logs::run(session, args).boxed_local(),
        Command::Attach(args) => attach::run(session, args).boxed_local(),
        Command::Top(args) => top::run(session, args).boxed_local(),
        Command::Stats(args) if args.since.is_some() => load_history::run(session, args).boxed_local(),
        Command::Stats(args) => stats::run(session, args).boxed_local(),
        Command::Cp(args) => cp::run(session, args).boxed_local(),
        Command::PortForward(args) => port_forward::run(session, args).boxed_local(),
        Command::Container(command) => run(session, command.into()),
        Command::Stack(command) => stack::run(session, command).boxed_local(),
        Command::Network(command) => network::run(session, command).boxed_local(),
        Command::Route(command) => route::run(session, command).boxed_local(),
        Command::Dns(command) => dns::run(session, command).boxed_local(),
        Command::Cert(command) => cert::run(session, command).boxed_local(),
        Command::Secret(command) => payload::secret(session, command).boxed_local(),
        Command::Config(command) => payload::config(session, command).boxed_local(),
        Command::Image(command) => image::run(session, command).boxed_local(),
        Command::Registry(command) => registry::run(session, command).boxed_local(),
        Command::Volume(command) => volume::run(session, command).boxed_local(),
        Command::Plugin(command) => plugin::run(session, command).boxed_local(),
        Command::User(command) => user::run(session, command).boxed_local(),
        Command::Context(command) => context::run(session, command).boxed_local(),
        Command::System(command) => system::run(session, command).boxed_local(),
        Command::Status(args) => status::run(session, args).boxed_local(),
        Command::Alert(command) => alert::run(session, command).boxed_local(),
        Command::Dashboard(args) => dashboard::run(session, args).boxed_local(),
        Command::Events(args) => events::run(session, args).boxed_local(),
        Command::Build(args) => build::run(session, *args).boxed_local(),
        Command::Builder(command) => builder::run(session, command).boxed_local(),
        Command::Images(args) => image::ls::run(session, args).boxed_local(),
        Command::Load(args) => image::load::run(session, args).boxed_local(),
        Command::Import(args) => image::import::run(session, args).boxed_local(),
        Command::Save(args) => image::save::run(session, args).boxed_local(),
        Command::Pull(args) => image::pull::run(session, args).boxed_local(),
        Command::Push(args) => image::push::run(session, args).boxed_local(),
        Command::Tag(args) => image::tag::run(session, args).boxed_local(),
        Command::History(args) => image::history::run(session, args).boxed_local(),
        Command::Rmi(args) => image::rm::run(session, args).boxed_local(),
        Command::Login(args) => login::login(session, args).boxed_local(),
        Command::Logout(args) => ready(login::logout(session, &args)).boxed_local(),
        Command::Info(args) => system::info::run(session, args).boxed_local(),
        Command::Version(args) => system::version::run(session, args).boxed_local(),
        Command::Up(args) => node_only::up(session, args).boxed_local(),
        Command::Down(args) => node_only::down(session, args).boxed_local(),
        // Taken care of before there was a runtime.
        Command::Daemon(_) => ready(Ok(())).boxed_local(),
        Command::Completion(args) => ready(completion::run(session, &args)).boxed_local(),
        Command::Man(args) => ready(man::run(&args)).boxed_local(),
    }
}
