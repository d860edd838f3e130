//! `stats`.

use super::{Session, container_stream::open_task, exec::ExecFailed, resolve_target};
use crate::{
    args::views::StatsArgs,
    client::Client,
    error::CliError,
    output::{
        listing::{self, Format},
        stats::{LISTING, Used},
        tasks::slot_order,
    },
};
use docker_core::task::{full_name, service_name};
use proto::wire::{ContainerUsage, Task, UsageRequest, container_output::Kind, container_request::Action};
use std::{
    collections::BTreeMap,
    io::{self, IsTerminal},
    time::Duration,
};
use tokio::{
    sync::mpsc,
    time::{Instant, interval_at},
};

/// How many containers are followed at once: each takes a conversation with its node.
const CONTAINERS_MAX: usize = 100;
/// How often what is known is shown.
const PERIOD: Duration = Duration::from_secs(1);
/// After how many times it is looked for new containers.
const LOOK_EVERY: usize = 5;

/// What one container's node says.
enum News {
    Used(ContainerUsage),
    Ended,
    Failed(String),
}

/// Services by name, slots by number.
type RowKey = (String, u64, String, String);

struct Watched {
    used: Used,
    trouble: Option<String>,
    is_told: bool,
}

/// The containers that are followed.
struct Watch {
    client: Client,
    targets: Vec<String>,
    containers: BTreeMap<RowKey, Watched>,
    news: mpsc::Sender<(RowKey, News)>,
}

/// Shows what containers use, every second or once.
pub async fn run(session: &Session, args: StatsArgs) -> Result<(), CliError> {
    let format = Format::choose(&LISTING, args.format.as_deref(), false);
    // What is wrong with it is told before anything else.
    listing::render(&LISTING, &format, Vec::new())?;
    let (news, mut heard) = mpsc::channel(CONTAINERS_MAX);
    let (client, targets) = (session.client().await?, args.targets);
    let mut watch = Watch { client, targets, containers: BTreeMap::new(), news };
    watch.look().await?;
    let draws = !args.no_stream && format.is_table() && io::stdout().is_terminal();
    let mut clock = interval_at(Instant::now() + PERIOD, PERIOD);
    let mut shown = 0;
    loop {
        if args.no_stream && watch.is_complete() {
            return watch.show(session, &format, !args.no_trunc, false);
        }
        tokio::select! {
            Some((place, news)) = heard.recv() => watch.take(place, news),
            _ = clock.tick(), if !args.no_stream => {
                watch.show(session, &format, !args.no_trunc, draws)?;
                shown += 1;
                if shown % LOOK_EVERY == 0 {
                    // Managers may be changing; those that are known are followed on.
                    let _ = watch.look().await;
                }
            }
        }
    }
}

impl Watch {
    /// Looks for containers that are not followed yet.
    async fn look(&mut self) -> Result<(), CliError> {
        let mut tasks = Vec::new();
        for target in &self.targets {
            let running = resolve_target::by(&self.client, target).await?.running();
            if running.is_empty() && self.containers.is_empty() {
                let reason = format!(
                    "no container of {target} is running: see 'shoal ps --all' or 'shoal service ps'"
                );
                return Err(ExecFailed::Refused { reason, code: 1 }.into());
            }
            tasks.extend(running);
        }
        if self.targets.is_empty() {
            tasks = resolve_target::all_running(&self.client).await?;
        }
        if tasks.len() > CONTAINERS_MAX {
            let reason = format!(
                "{} running containers exceed the limit of {CONTAINERS_MAX} per command: specify smaller services, or tasks as SERVICE.SLOT",
                tasks.len()
            );
            return Err(ExecFailed::Refused { reason, code: 1 }.into());
        }
        for task in tasks {
            let place = place(&task);
            if !self.containers.contains_key(&place) {
                let used = Used {
                    id: proto::container_id::long(&task.id),
                    name: full_name(&task),
                    ..Used::default()
                };
                self.containers.insert(place.clone(), Watched { used, trouble: None, is_told: false });
                tokio::spawn(follow(self.client.clone(), task, place, self.news.clone()));
            }
        }
        Ok(())
    }

    fn take(&mut self, place: RowKey, news: News) {
        match news {
            News::Ended => drop(self.containers.remove(&place)),
            News::Used(usage) => {
                if let Some(watched) = self.containers.get_mut(&place) {
                    watched.used.note(usage);
                }
            }
            News::Failed(trouble) => {
                if let Some(watched) = self.containers.get_mut(&place) {
                    watched.trouble = Some(trouble);
                }
            }
        }
    }

    /// Whether all that can be told of each is known.
    fn is_complete(&self) -> bool {
        self.containers.values().all(|watched| watched.used.before.is_some() || watched.trouble.is_some())
    }

    fn show(
        &mut self,
        session: &Session,
        format: &Format,
        shorten: bool,
        draws: bool,
    ) -> Result<(), CliError> {
        let rows = self.containers.values().map(|watched| watched.used.row(shorten)).collect();
        let mut text = listing::render(&LISTING, format, rows)?;
        for watched in self.containers.values_mut() {
            let Some(trouble) = &watched.trouble else { continue };
            if draws {
                text += &format!("{}: {trouble}\n", watched.used.name);
            } else if !watched.is_told {
                session.printer.note(&format!("shoal: warning: {}: {trouble}", watched.used.name));
                watched.is_told = true;
            }
        }
        if draws {
            // Drawn over the picture before, without a moment of nothing.
            text = format!("\x1b[H{}\x1b[J", text.replace('\n', "\x1b[K\n"));
        }
        Ok(session.printer.data(text)?)
    }
}

fn place(task: &Task) -> RowKey {
    let (number, slot) = slot_order(&task.slot);
    (service_name(task).to_owned(), number, slot.to_owned(), task.id.clone())
}

/// Tells what a container uses until it ends.
async fn follow(client: Client, task: Task, place: RowKey, news: mpsc::Sender<(RowKey, News)>) {
    let told = async {
        let mut asked = open_task(&client, &task, Action::Usage(UsageRequest { follow: true })).await?;
        while let Some(kind) = asked.next().await? {
            if let Kind::Usage(usage) = kind
                && news.send((place.clone(), News::Used(usage))).await.is_err()
            {
                break;
            }
        }
        Ok::<_, CliError>(News::Ended)
    };
    let last = told.await.unwrap_or_else(|error| News::Failed(error.report()));
    let _ = news.send((place, last)).await;
}
