//! Why a command failed, in one sentence that says what to do.

use crate::{
    builds::BuildError,
    certify::CertifyError,
    client,
    commands::{
        cp::CopyFailed,
        exec::ExecFailed,
        image::{SaveError, SourceError},
        installer::InstallError,
        port_forward::ListenError,
        stack::{RunError, TakeoverError},
        swarm::UpgradeError,
    },
    connect::ConnectError,
    contexts::ContextError,
    docker_config::LoginError,
    docker_link::LinkError,
    host::{Host, SOCKET},
    output::{network_check::NetworksDiffer, template::FormatError},
    printer::OutputError,
};
use deployment::error::{ComposeErrors, DeployError, explain};
use docker_core::names::NameError;
use proto::{error_chain::full_chain, model::Problems, wire::InfoResponse};
use proto::{error_detail::StatusExt, wire::ErrorReason};
use std::{fmt, io, path::PathBuf};
use tonic::{Code, Status};

/// Why a command failed.
#[derive(Debug, thiserror::Error)]
pub enum CliError {
    /// A deployment failed before it was applied.
    #[error(transparent)]
    Deploy(DeployError),
    /// The options are wrong; nothing was sent.
    #[error("{}", all_problems(.0))]
    Options(Problems),
    /// No daemon can be reached.
    #[error(transparent)]
    Connect(#[from] ConnectError),
    /// The cluster refused, once or for several objects.
    #[error("{}", explained(.0))]
    Cluster(Vec<Status>),
    /// The cluster can't be asked through this node.
    #[error("{0}")]
    NotHere(String),
    /// This node's daemon refused, once or for several objects.
    #[error("{}", explained(.0))]
    Node(Vec<Status>),
    /// `--format` can't be carried out.
    #[error(transparent)]
    Format(#[from] FormatError),
    /// An answer can't be shown.
    #[error("cannot format the daemon's response as JSON")]
    Json(#[from] serde_json::Error),
    /// Standard output is gone.
    #[error(transparent)]
    Output(#[from] OutputError),
    /// No name could be made up.
    #[error(transparent)]
    Name(#[from] NameError),
    /// An archive can't be read.
    #[error(transparent)]
    Source(#[from] SourceError),
    /// An archive can't be written.
    #[error(transparent)]
    Save(#[from] SaveError),
    /// An installation on a host failed.
    #[error("{destination}")]
    Install {
        /// The host as the user specified it, or the node.
        destination: String,
        /// The cause.
        #[source]
        source: InstallError,
    },
    /// `swarm upgrade` cannot start or continue.
    #[error(transparent)]
    Upgrade(#[from] UpgradeError),
    /// A stack cannot replace its Compose project.
    #[error(transparent)]
    Takeover(#[from] TakeoverError),
    /// The cluster has not deployed a stack from its source.
    #[error(transparent)]
    Run(#[from] RunError),
    /// An image cannot be built.
    #[error(transparent)]
    Build(#[from] BuildError),
    /// A backup can't be written, read or tried.
    #[cfg(feature = "node")]
    #[error(transparent)]
    Backup(#[from] crate::commands::swarm::backup::BackupFault),
    /// The login of a registry can't be had.
    #[error(transparent)]
    Login(#[from] LoginError),
    /// The service did not become what was asked for.
    #[error(transparent)]
    NotConverged(#[from] NotConverged),
    /// A job failed.
    #[error(transparent)]
    Job(#[from] JobFailed),
    /// A command in a container.
    #[error(transparent)]
    Exec(#[from] ExecFailed),
    /// A container could not be run.
    #[error(transparent)]
    NotRun(Box<CliError>),
    /// The file of `--cidfile` cannot be written.
    #[error("cannot write the container ID to {}: specify a file that does not exist yet", path.display())]
    IdFile {
        /// The file.
        path: PathBuf,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// Files are not copied.
    #[error(transparent)]
    Copy(#[from] CopyFailed),
    /// A port of this machine can't be listened on.
    #[error(transparent)]
    Listen(#[from] ListenError),
    /// The dashboard's port cannot be bound.
    #[error("cannot listen on {address}: choose another port with --listen")]
    DashboardListen {
        /// The address.
        address: std::net::SocketAddr,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// A person stopped waiting for a job.
    #[error(
        "stopped waiting; the job continues in the background: see 'shoal service ps {job}', or stop it with 'shoal service rm {job}'"
    )]
    Interrupted {
        /// Its name.
        job: String,
    },
    /// The user pressed Ctrl-C during an operation on volumes. The string describes its state.
    #[error("interrupted: {0}")]
    Canceled(String),
    /// Services of a stack did not become what was asked for.
    #[error(transparent)]
    StackNotConverged(#[from] StackNotConverged),
    /// A deployment or rollback was sent, but its result did not arrive.
    #[error(
        "the outcome for stack {stack} is unknown: {}\nthe change may have been applied: check 'shoal stack history {stack}' first",
        .cause.report()
    )]
    OutcomeUnknown {
        /// The stack's name.
        stack: String,
        /// The failure that hid the result.
        cause: Box<CliError>,
    },
    /// Volumes kept their own versions of tracked project files. Each string names files and their node.
    #[error(
        "the change was applied, but volumes kept their own versions of these project files:\n  {}\nsave them with \
         'shoal cp' if you need them, then run 'shoal stack deploy --overwrite-project-files' in a checkout of the \
         version that should run",
        .0.join("\n  ")
    )]
    Undelivered(Vec<String>),
    /// Compose files are wrong; nothing was sent.
    #[error(transparent)]
    Compose(#[from] ComposeErrors),
    /// Nobody knows whether a deployment would change something.
    #[error(transparent)]
    NotCompared(Box<CliError>),
    /// A deployment would change something.
    #[error("the stack differs from its Compose files")]
    StackDiffers,
    /// Another machine can't be looked at from here.
    #[error(
        "this command checks the local host, but {0} is remote: run it there, or pass --host unix://{SOCKET} to check \
         this host"
    )]
    Elsewhere(Host),
    /// The machine lacks something.
    #[cfg(feature = "node")]
    #[error(transparent)]
    Unfit(#[from] preflight::Unfit),
    /// Networks are not as they should be.
    #[error(transparent)]
    Networks(#[from] NetworksDiffer),
    /// This program can't be started or found.
    #[error("cannot start")]
    Program(#[source] io::Error),
    /// The configuration file can't be read.
    #[error("cannot read the configuration file `{path}`")]
    ReadConfig {
        /// The file.
        path: PathBuf,
        /// Why.
        #[source]
        source: io::Error,
    },
    /// The configuration file is wrong.
    #[error("the configuration file `{path}` is not valid")]
    Config {
        /// The file.
        path: PathBuf,
        /// Where and why.
        #[source]
        source: Box<toml::de::Error>,
    },
    /// The configuration file of docker's daemon is wrong.
    #[error("`{path}` is not a valid dockerd configuration file")]
    DaemonJson {
        /// The file.
        path: PathBuf,
        /// Where and why.
        #[source]
        source: serde_json::Error,
    },
    /// Docker's settings lead to no daemon.
    #[error(transparent)]
    Link(#[from] LinkError),
    /// A context can't be used.
    #[error(transparent)]
    Context(#[from] ContextError),
    /// The managers give no certificate.
    #[error(transparent)]
    Certify(#[from] CertifyError),
    /// Another daemon has its process number where this one wants it.
    #[cfg(feature = "node")]
    #[error(transparent)]
    PidFile(#[from] crate::dockerd::PidFileError),
    /// The daemon can't run.
    #[cfg(feature = "node")]
    #[error(transparent)]
    Daemon(::daemon::DaemonError),
    /// The development cluster can't be brought up or down.
    #[cfg(feature = "node")]
    #[error(transparent)]
    Dev(#[from] Box<dev_cluster::Error>),
    /// The named command is not part of the client-only build.
    #[error("cannot run '{0}': this is a client-only build; run it on Linux with the full shoal binary")]
    NodeOnly(&'static str),
    /// The services run, but these of their new ports and URLs do not work.
    #[error("the services run, and nothing is rolled back, but {}", .0.join("; "))]
    NotLive(Vec<String>),
    /// A question was answered with no.
    #[error("nothing was changed: answer y, or use --force to skip the prompt")]
    Declined,
    /// The answer to a question can't be read.
    #[error("cannot read the answer from standard input; use --force to skip the prompt")]
    Answer(#[source] io::Error),
    /// A key, token, user name or password cannot be read.
    #[error("cannot read standard input")]
    Stdin(#[source] io::Error),
    /// Ctrl-C can't be listened for.
    #[error("cannot listen for Ctrl-C")]
    Signal(#[source] io::Error),
    /// `status` found problems, and has printed them.
    #[error("the cluster is not healthy")]
    Unhealthy,
    /// The man pages cannot be written.
    #[error("cannot write the man pages to {}", directory.display())]
    ManPages {
        /// The target directory.
        directory: PathBuf,
        /// The cause.
        #[source]
        source: io::Error,
    },
}

/// A service that did not become what was asked for.
#[derive(Debug, thiserror::Error)]
pub struct NotConverged {
    /// Its name.
    pub service: String,
    /// What went wrong.
    pub reason: String,
    /// The end of the log of the task that shows it best.
    pub log: Vec<String>,
    /// Whether an update waits for a person to decide.
    pub is_paused: bool,
}

impl fmt::Display for NotConverged {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { service, reason, log, is_paused } = self;
        write!(f, "service {service} did not converge: {reason}")?;
        if !log.is_empty() {
            write!(f, "\nlast lines of the task's log:")?;
            log.iter().try_for_each(|line| write!(f, "\n    {line}"))?;
        }
        write!(f, "\nsee 'shoal service ps --no-trunc {service}' for every task")?;
        if *is_paused {
            write!(
                f,
                "\nthe update is paused: undo it with 'shoal service rollback {service}', or continue with 'shoal service rollout resume {service}'"
            )?;
        }
        Ok(())
    }
}

/// Services of a stack that did not become what was asked for.
#[derive(Debug, thiserror::Error)]
pub struct StackNotConverged {
    /// The stack's name.
    pub stack: String,
    /// The services, with the reasons.
    pub services: Vec<NotConverged>,
    /// Lines about the release and its rollback.
    pub notes: Vec<String>,
}

impl fmt::Display for StackNotConverged {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "stack {} did not converge:", self.stack)?;
        self.services.iter().try_for_each(|service| write!(f, "\n{service}"))?;
        self.notes.iter().try_for_each(|note| write!(f, "\n{note}"))
    }
}

impl From<DeployError> for CliError {
    fn from(error: DeployError) -> Self {
        match error {
            DeployError::Compose(errors) => errors.into(),
            DeployError::Request(problems) => problems.into(),
            DeployError::Cluster(status) => CliError::cluster(status),
            error => CliError::Deploy(error),
        }
    }
}

impl From<Problems> for CliError {
    fn from(problems: Problems) -> Self {
        CliError::Options(problems)
    }
}

impl CliError {
    /// What the cluster answered to one call.
    pub fn cluster(status: Status) -> Self {
        CliError::Cluster(vec![status])
    }

    /// What this node's daemon answered to one call.
    pub fn node(status: Status) -> Self {
        CliError::Node(vec![status])
    }

    /// The status the process ends with: 2 if the command was written wrong, else 1. A reader that
    /// closed our output has what it wanted.
    pub fn exit_status(&self) -> u8 {
        match self {
            CliError::NotCompared(error) if error.exit_status() == 0 => 0,
            CliError::Options(_)
            | CliError::Format(_)
            | CliError::Compose(_)
            | CliError::Deploy(DeployError::NoComposeFile { .. })
            | CliError::NotCompared(_)
            | CliError::Elsewhere(_)
            | CliError::Connect(ConnectError::Host(_)) => 2,
            _ if self.question().is_some() => proto::model::stack::UNCONFIRMED_EXIT_CODE,
            CliError::Run(RunError::Unconfirmed { .. }) => proto::model::stack::UNCONFIRMED_EXIT_CODE,
            CliError::Job(failed) => failed.code,
            CliError::Exec(failed) => failed.exit_status(),
            // As docker does, whatever the reason; scripts tell it from what the command itself ends with.
            CliError::NotRun(_) => 125,
            // As a shell says of a program that SIGINT ended.
            CliError::Interrupted { .. } | CliError::Canceled(_) | CliError::Build(BuildError::Canceled) => {
                130
            }
            CliError::Output(OutputError(error)) if error.kind() == io::ErrorKind::BrokenPipe => 0,
            _ => 1,
        }
    }

    /// Whether the failure has been printed already, so that only the exit status is left to report.
    pub fn is_told(&self) -> bool {
        matches!(self, CliError::Exec(ExecFailed::Ended(_)) | CliError::Unhealthy)
    }

    /// Whether this is a response of the daemon or the cluster with this status code.
    pub fn has_code(&self, code: Code) -> bool {
        match self {
            CliError::Cluster(statuses) | CliError::Node(statuses) => {
                statuses.iter().all(|status| status.code() == code)
            }
            _ => false,
        }
    }

    /// Returns the effects for which the managers require a confirmation.
    pub fn question(&self) -> Option<&str> {
        let CliError::Cluster(statuses) = self else { return None };
        statuses.iter().find(|it| it.reason() == ErrorReason::ConfirmationRequired).map(Status::message)
    }

    /// Formats the error with its causes.
    pub fn report(&self) -> String {
        full_chain(self)
    }

    /// Whether what this node is may explain the refusal better than the answer does.
    pub fn may_be_about_this_node(&self) -> bool {
        let statuses = match self {
            CliError::Cluster(statuses) => statuses,
            CliError::NotCompared(error) => return error.may_be_about_this_node(),
            _ => return false,
        };
        statuses.iter().any(|status| {
            matches!(status.code(), Code::Unimplemented | Code::FailedPrecondition | Code::Unavailable)
        })
    }

    /// Explains the refusal by what this node is, if that is the reason.
    pub fn with_info(self, info: &InfoResponse) -> Self {
        if let CliError::NotCompared(error) = self {
            return CliError::NotCompared(Box::new(error.with_info(info)));
        }
        match client::why_not_here(info) {
            Some(reason) if self.may_be_about_this_node() => CliError::NotHere(reason),
            _ => self,
        }
    }
}

/// Says that a job that was waited for has failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("job {job} failed: {reason}")]
pub struct JobFailed {
    /// Its name.
    pub job: String,
    /// Why.
    pub reason: String,
    /// The exit code of a task that failed, else 1.
    pub code: u8,
}

fn all_problems(problems: &Problems) -> String {
    match problems.0.as_slice() {
        [one] => one.to_string(),
        all => {
            let lines = all.iter().map(|problem| format!("\n  {problem}"));
            format!("{} options are invalid:{}", all.len(), lines.collect::<String>())
        }
    }
}

fn explained(statuses: &[Status]) -> String {
    statuses.iter().map(explain).collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::wire::{ManagerAddr, Role};

    fn info(state: &str, role: Role) -> InfoResponse {
        let managers = vec![ManagerAddr { addr: "10.0.0.1:2377".into(), ..Default::default() }];
        InfoResponse { state: state.into(), role: role.into(), managers, ..Default::default() }
    }

    #[test]
    fn several_problems_are_told_together() {
        let mut problems = Problems::default();
        problems.add("--replicas", "`x` is not a count");
        let one = CliError::from(problems.clone());
        assert_eq!((one.report().as_str(), one.exit_status()), ("--replicas: `x` is not a count", 2));
        problems.add("--mode", "`y` is not one of the choices");
        let two = CliError::from(problems).report();
        assert_eq!(
            two,
            "2 options are invalid:\n  --replicas: `x` is not a count\n  --mode: `y` is not one of the choices"
        );
    }

    #[test]
    fn what_the_managers_refuse_is_told_line_by_line() {
        let refused =
            CliError::cluster(Status::invalid_argument("name: too long\nports: ingress is not there yet"));
        assert_eq!(
            refused.report(),
            "the managers rejected the request:\n  name: too long\n  ports: ingress is not there yet"
        );
        assert_eq!(refused.exit_status(), 1);
        let missing = Status::not_found("service web not found");
        let several = CliError::Cluster(vec![missing.clone(), missing]);
        assert_eq!(several.report(), "service web not found\nservice web not found");
    }

    #[test]
    fn a_node_that_is_no_manager_explains_the_refusal() {
        let refused = || CliError::cluster(Status::failed_precondition("not a manager"));
        let report = |info| refused().with_info(&info).report();
        assert!(report(info("inactive", Role::Unspecified)).contains("shoal swarm init"));
        assert!(
            report(info("active", Role::Worker))
                .contains("this node is a worker: run this on a manager (10.0.0.1:2377)")
        );
        assert_eq!(report(info("active", Role::Manager)), "not a manager");
        let missing = CliError::cluster(Status::not_found("no such service"));
        assert_eq!(missing.with_info(&info("active", Role::Worker)).report(), "no such service");
    }

    #[test]
    fn only_a_missing_leader_is_blamed_on_quorum() {
        let report = |reason| CliError::cluster(Status::unavailable("down").with_reason(reason)).report();
        for reason in [ErrorReason::NoLeader, ErrorReason::LeaderChanging] {
            assert!(report(reason).contains("the cluster needs quorum"));
        }
        assert_eq!(report(ErrorReason::NodeUnreachable), "down");
        assert_eq!(CliError::node(Status::unavailable("stopping")).report(), "stopping");
    }

    #[test]
    fn a_closed_output_is_no_failure() {
        let closed = CliError::Output(OutputError(io::Error::from(io::ErrorKind::BrokenPipe)));
        assert_eq!(closed.exit_status(), 0);
    }

    #[test]
    fn a_service_that_does_not_converge_shows_the_log() {
        let error = NotConverged {
            service: "web".into(),
            reason: "web.1 failed".into(),
            log: vec!["boom".into()],
            is_paused: false,
        };
        let expected = "service web did not converge: web.1 failed\nlast lines of the task's log:\n    boom\n\
                        see 'shoal service ps --no-trunc web' for every task";
        assert_eq!(error.to_string(), expected);
        let paused = NotConverged { is_paused: true, ..error }.to_string();
        assert!(paused.ends_with(
            "\nthe update is paused: undo it with 'shoal service rollback web', or continue with 'shoal service rollout resume web'"
        ));
    }
}
