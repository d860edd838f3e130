//! Clients that read and write registers through every manager, and note what they were told.

use super::{Call, ClientResponse, FIRST, Operation, Value};
use crate::{cluster::TestCluster, sim::rng::Rng};
use anyhow::{Context, Result, anyhow, ensure};
use dev_cluster::Node;
use proto::wire::{
    Content, CreatePayloadRequest, GetPayloadRequest, Payload, PayloadKind, PayloadSpec, UpdatePayloadRequest,
};
use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    thread::JoinHandle,
    time::{Duration, Instant},
};
use tokio::{
    runtime::Runtime,
    task::JoinSet,
    time::{sleep, timeout},
};
use tonic::{Code, Status};

/// The label that is the register.
const LABEL: &str = "held";
/// How long a client waits for an answer.
const PATIENCE: Duration = Duration::from_secs(3);
/// How long it waits at most before it asks again.
const PAUSE_MAX_MS: u64 = 30;

/// A few registers in a cluster.
#[derive(Debug, Clone)]
pub struct Registers(Arc<Vec<String>>);

impl Registers {
    /// Makes so many, each a config.
    pub fn create(cluster: &TestCluster, count: usize) -> Result<Self> {
        let names: Vec<String> = (0..count).map(|number| format!("register-{number}")).collect();
        let client = cluster.on(cluster.node("m1").client())?;
        cluster.call(async {
            for name in &names {
                let content = Some(Content { data: b"a register".to_vec() });
                let request = CreatePayloadRequest { spec: Some(spec(name, FIRST)), content };
                client.control().create_payload(request).await?;
            }
            Ok(())
        })?;
        Ok(Self(Arc::new(names)))
    }
}

fn spec(name: &str, value: Value) -> PayloadSpec {
    PayloadSpec {
        kind: PayloadKind::Config.into(),
        name: name.to_owned(),
        labels: [(LABEL.to_owned(), value.to_string())].into(),
        ..PayloadSpec::default()
    }
}

/// What a register's config says: its value, and the version that says so.
fn held(payload: &Payload) -> Result<(Value, u64)> {
    let labels = &payload.spec.as_ref().context("a config without a spec")?.labels;
    let value = labels.get(LABEL).and_then(|value| value.parse().ok());
    Ok((value.with_context(|| format!("a register holds {labels:?}"))?, payload.version))
}

/// Clients that ask until they are told to end.
pub struct Clients {
    ended: Arc<AtomicBool>,
    thread: JoinHandle<Result<Seen>>,
}

/// What clients were told.
struct Seen {
    /// For each register.
    histories: Vec<Vec<Operation>>,
    /// Refusals that nobody should get. They are in the histories as calls without an answer.
    odd: Vec<String>,
}

impl Seen {
    fn new(registers: &Registers) -> Self {
        Self { histories: vec![Vec::new(); registers.0.len()], odd: Vec::new() }
    }
}

impl Clients {
    /// Begins with so many, spread over the managers. Nodes that are workers at times are asked when they are not.
    pub fn start(managers: Vec<Node>, registers: &Registers, count: usize, seed: u64) -> Self {
        let ended = Arc::new(AtomicBool::new(false));
        let (told, registers) = (ended.clone(), registers.clone());
        let thread = std::thread::spawn(move || {
            let runtime = Runtime::new()?;
            let managers = Arc::new(managers);
            let (mut rng, begun, values) = (Rng::new(seed), Instant::now(), Arc::new(AtomicU64::new(FIRST)));
            let clients = (0..count).map(|number| Client {
                number,
                managers: managers.clone(),
                at: number % managers.len(),
                channel: None,
                registers: registers.clone(),
                known: BTreeMap::new(),
                rng: rng.fork(),
                begun,
                values: values.clone(),
                seen: Seen::new(&registers),
            });
            runtime.block_on(async {
                let mut set: JoinSet<_> = clients.map(|client| client.run(told.clone())).collect();
                let mut all = Seen::new(&registers);
                while let Some(seen) = set.join_next().await {
                    let Seen { histories, odd } = seen??;
                    all.histories.iter_mut().zip(histories).for_each(|(all, own)| all.extend(own));
                    all.odd.extend(odd);
                }
                Ok(all)
            })
        });
        Self { ended, thread }
    }

    /// Ends it, and has what each register's clients saw judged. Fails after that if one of them got a refusal that nobody should get.
    pub fn end<T>(self, judge: impl FnOnce(&[Vec<Operation>]) -> Result<T>) -> Result<T> {
        self.ended.store(true, Ordering::Relaxed);
        let Seen { histories, odd } = self.thread.join().map_err(|_| anyhow!("a client panicked"))??;
        let verdict = judge(&histories)?;
        ensure!(
            odd.is_empty(),
            "the histories are in order, but
{}",
            odd.join(
                "
"
            )
        );
        Ok(verdict)
    }
}

struct Client {
    number: usize,
    managers: Arc<Vec<Node>>,
    /// Which of them it asks.
    at: usize,
    channel: Option<dev_cluster::Client>,
    registers: Registers,
    /// What it last saw in registers.
    known: BTreeMap<usize, (Value, u64)>,
    rng: Rng,
    begun: Instant,
    /// Gives out values, each once.
    values: Arc<AtomicU64>,
    seen: Seen,
}

impl Client {
    async fn run(mut self, ended: Arc<AtomicBool>) -> Result<Seen> {
        while !ended.load(Ordering::Relaxed) {
            match self.managers[self.at].client().await {
                Ok(client) if self.channel.is_none() => self.channel = Some(client),
                _ if self.channel.is_some() => {}
                // Its daemon is not there.
                _ => self.turn(),
            }
            if let Some(client) = self.channel.clone() {
                self.ask(&client).await?;
            }
            sleep(self.rng.millis(0, PAUSE_MAX_MS)).await;
        }
        Ok(self.seen)
    }

    fn turn(&mut self) {
        (self.at, self.channel) = (self.rng.place(self.managers.len()), None);
    }

    async fn ask(&mut self, client: &dev_cluster::Client) -> Result<()> {
        let register = self.rng.place(self.registers.0.len());
        let new = || self.values.fetch_add(1, Ordering::Relaxed) + 1;
        let known = self.known.get(&register).copied();
        let (call, version) = match (self.rng.between(0, 9), known) {
            (0..=5, _) => (Call::Read, 0),
            (6 | 7, Some((from, version))) => (Call::Replace { from, to: new() }, version),
            _ => (Call::Write(new()), 0),
        };
        let begun = self.begun.elapsed();
        let asked = timeout(PATIENCE, carry_out(client, &self.registers.0[register], call, version)).await;
        let ended = self.begun.elapsed();
        let answer = match asked {
            Ok(Ok(payload)) => {
                let (value, version) = held(&payload)?;
                self.known.insert(register, (value, version));
                if call == Call::Read { ClientResponse::Holds(value) } else { ClientResponse::Done }
            }
            // It was promoted and is a worker again, or is to become a manager yet.
            Ok(Err(status)) if is_worker(&status) => {
                self.turn();
                return Ok(());
            }
            Ok(Err(status)) => refusal(&status).unwrap_or_else(|| {
                self.seen.odd.push(format!("after {ended:.1?} {call:?} was answered with {status:?}"));
                ClientResponse::Unknown
            }),
            Err(_) => ClientResponse::Unknown,
        };
        if answer == ClientResponse::Refused {
            self.known.remove(&register);
        }
        self.seen.histories[register].push(Operation { client: self.number, call, begun, ended, answer });
        // Some stay with a manager that does not answer: it may have something old to say later.
        if answer == ClientResponse::Unknown && self.rng.chance(50) {
            self.turn();
        }
        Ok(())
    }
}

async fn carry_out(
    client: &dev_cluster::Client,
    name: &str,
    call: Call,
    version: u64,
) -> Result<Payload, Status> {
    let (kind, payload) = (PayloadKind::Config.into(), name.to_owned());
    let to = match call {
        Call::Read => {
            let found = client.control().get_payload(GetPayloadRequest { kind, payload }).await?;
            return Ok(found.into_inner());
        }
        Call::Write(to) | Call::Replace { to, .. } => to,
    };
    let spec = Some(spec(name, to));
    let request = UpdatePayloadRequest { kind, payload, version, spec, ..UpdatePayloadRequest::default() };
    let updated = client.control().update_payload(request).await?.into_inner();
    updated.payload.ok_or_else(|| Status::internal("an answer without the config"))
}

fn is_worker(status: &Status) -> bool {
    status.code() == Code::FailedPrecondition
        && status.message().contains("only managers have the cluster state")
}

/// What a client knows after a call that failed; `None` if it should never fail so.
fn refusal(status: &Status) -> Option<ClientResponse> {
    match status.code() {
        Code::Aborted => Some(ClientResponse::Refused),
        Code::Unavailable | Code::DeadlineExceeded | Code::Cancelled | Code::Unknown | Code::Internal => {
            Some(ClientResponse::Unknown)
        }
        // Nothing here is asked wrongly, and nobody removes a register.
        _ => None,
    }
}
