//! The process: serves the daemon, and runs a driver for each group until SIGTERM.

use crate::{
    OpenVolumes,
    control::{self, CONTROL_SOCKET, Directory, LOCK, RELAY_SOCKET, Request, UNCLOSED},
    drbd::{self, MINORS},
    driver::{Context, Driver, Event, Volatile},
    files::{self, Files, Record},
    lock,
    relay::Relays,
    tools::{cannot, if_found},
};
use futures::{StreamExt, future::abortable, stream::FuturesUnordered};
use nix::{
    libc::MCL_ONFAULT,
    sys::mman::{MlockAllFlags, mlockall},
};
use pki::{Handshakes, Material};
use replication_core::{group::GroupId, messages::Assignment};
use rustix::net::{RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, recvmsg};
use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::{self, IoSliceMut},
    mem::MaybeUninit,
    os::unix::ffi::OsStrExt,
    path::Path,
    sync::{Arc, Mutex, mpsc},
    thread,
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt, Interest},
    net::{TcpStream, UnixDatagram, UnixListener, UnixStream},
    signal::unix::{SignalKind, signal},
    sync::watch,
};
use tracing::{debug, error, warn};

struct Process {
    context: Arc<Context>,
    /// `None` once the process is stopping.
    drivers: Mutex<Option<BTreeMap<GroupId, Running>>>,
}

struct Running {
    minor: u32,
    events: mpsc::Sender<Event>,
    thread: thread::JoinHandle<()>,
}

pub(crate) fn run(data_dir: &Path, run_dir: &Path, volumes: OpenVolumes) -> io::Result<()> {
    let directory = Directory::create(run_dir)?;
    let singleton = File::create(directory.join(LOCK))?;
    if singleton.try_lock().is_err() {
        return Ok(());
    }
    fs::write(directory.join(UNCLOSED), data_dir.as_os_str().as_bytes())?;
    nix::unistd::setsid().map_err(cannot("start a session"))?;
    // Freeing memory may need writes to a device, which need the relay.
    let locked = mlockall(MlockAllFlags::all() | MlockAllFlags::from_bits_retain(MCL_ONFAULT));
    if let Err(error) = locked.map_err(io::Error::from).and(fs::write("/proc/self/oom_score_adj", "-999")) {
        warn!(%error, "cannot protect the replicator from memory pressure");
    }
    // Its memory has the node's key.
    nix::sys::prctl::set_dumpable(false)?;
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build()?;
    let _in_runtime = runtime.enter();
    let context = Context {
        data_dir: data_dir.canonicalize()?,
        directory,
        boot_id: fs::read_to_string("/proc/sys/kernel/random/boot_id")?,
        volumes,
        relays: Relays::new(),
        report: watch::Sender::default(),
    };
    let process = Arc::new(Process { context: Arc::new(context), drivers: Mutex::default() });
    process.resume();
    runtime.block_on(process.clone().serve())?;
    process.close();
    fs::remove_file(process.context.directory.join(UNCLOSED))
}

impl Process {
    /// Starts the drivers of the stored groups, which unfreeze their devices even without a daemon.
    fn resume(&self) {
        let (data_dir, mut drivers) = (&self.context.data_dir, BTreeMap::new());
        let mut groups = files::groups(data_dir);
        // Those that have a minor number keep it.
        groups.sort_by_cached_key(|&group| Volatile::read(&self.context, group).is_none());
        for group in groups {
            let record = Files::new(data_dir, group).record();
            if let Err(error) = record.and_then(|it| it.map_or(Ok(()), |it| self.start(&mut drivers, it))) {
                error!(%group, %error, "cannot resume a replicated device");
            }
        }
        *lock(&self.drivers) = Some(drivers);
    }

    async fn serve(self: Arc<Self>) -> io::Result<()> {
        let mut terminate = signal(SignalKind::terminate())?;
        let [control, relay] = [CONTROL_SOCKET, RELAY_SOCKET].map(|name| self.context.directory.join(name));
        if_found(fs::remove_file(&control)).and(if_found(fs::remove_file(&relay)))?;
        let (relay, control) = (UnixDatagram::bind(relay)?, UnixListener::bind(control)?);
        let (mut limit, mut handshakes) = (Handshakes::default(), FuturesUnordered::new());
        loop {
            // All are cancel safe: sockets stay in the kernel's queues, and handshakes in their set.
            tokio::select! {
                _ = terminate.recv() => return Ok(()),
                accepted = control.accept() => drop(tokio::spawn(self.clone().respond(accepted?.0))),
                socket = relay.async_io(Interest::READABLE, || receive(&relay)) => {
                    let Ok((addr, socket)) = socket.and_then(|it| Ok((it.peer_addr()?, it))) else { continue };
                    let (handshake, handle) = abortable(self.context.relays.accept(socket));
                    let number = limit.begin(pki::site(addr.ip().to_canonical()), handle);
                    handshakes.push(async move { (number, handshake.await) });
                }
                Some((number, result)) = handshakes.next() => {
                    limit.end(number);
                    debug!(?result, "relay handshake ended");
                }
            }
        }
    }

    async fn respond(self: Arc<Self>, mut stream: UnixStream) -> io::Result<()> {
        let known = match control::read(&mut stream).await? {
            Request::Assign { cert_pem, key_pem, root_pem, assignments } => {
                self.assign(Material { cert_pem, key_pem, root_pem }, assignments)?;
                None
            }
            Request::Report { known } => known,
        };
        let mut reports = self.context.report.subscribe();
        let changed = async { reports.wait_for(|it| Some(it) != known.as_ref()).await.map(|it| it.clone()) };
        // The other arm ends the call: the daemon has closed the connection.
        let report = tokio::select! {
            report = changed => report.map_err(io::Error::other)?,
            _ = stream.read_u8() => return Ok(()),
        };
        stream.write_all(&control::line(&report)?).await
    }

    fn assign(&self, material: Material, assignments: Vec<Assignment>) -> io::Result<()> {
        let node = self.context.relays.set_credentials(material)?;
        let Some(drivers) = &mut *lock(&self.drivers) else { return Ok(()) };
        drivers.retain(|_, driver| !driver.thread.is_finished());
        for (_, driver) in drivers.iter().filter(|(id, _)| assignments.iter().all(|it| it.group.id != **id)) {
            let _ = driver.events.send(Event::Unassigned);
        }
        for assignment in assignments {
            let group = assignment.group.id;
            if !drivers.contains_key(&group)
                && let Err(error) = self.start(drivers, Record { node, group: assignment.group.clone() })
            {
                error!(%group, %error, "cannot add a replicated device");
                continue;
            }
            // A driver that has just ended is replaced at the next call.
            let _ = drivers[&group].events.send(Event::Assigned(node, Box::new(assignment)));
        }
        Ok(())
    }

    fn start(&self, drivers: &mut BTreeMap<GroupId, Running>, record: Record) -> io::Result<()> {
        let (group, devices) = (record.group.id, drbd::status::read()?);
        let is_unclaimed = |minor: u32| drivers.values().all(|driver| driver.minor != minor);
        let free = { MINORS }.find(|minor| is_unclaimed(*minor) && !devices.contains_key(minor));
        let volatile = Volatile::read(&self.context, group)
            .filter(|known| is_unclaimed(known.minor))
            .or_else(|| Some(Volatile::new(&self.context, free?)))
            .ok_or_else(|| io::Error::other(format!("the node has {} devices already", MINORS.len())))?;
        let (minor, (events, queue)) = (volatile.minor, mpsc::channel());
        let driver = Driver::new(self.context.clone(), record, volatile, events.clone());
        let thread = thread::Builder::new().spawn(move || driver.run(&queue))?;
        drivers.insert(group, Running { minor, events, thread });
        Ok(())
    }

    /// Detaches all devices. The relays run meanwhile, and carry the last writes.
    fn close(&self) {
        let drivers = lock(&self.drivers).take().unwrap_or_default();
        drivers.values().for_each(|driver| drop(driver.events.send(Event::Close)));
        drivers.into_values().for_each(|driver| drop(driver.thread.join()));
        drbd::remove_firewall();
    }
}

/// Receives a connection from the daemon.
fn receive(socket: &UnixDatagram) -> io::Result<TcpStream> {
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let mut ancillary = RecvAncillaryBuffer::new(&mut space);
    recvmsg(socket, &mut [IoSliceMut::new(&mut [0])], &mut ancillary, RecvFlags::CMSG_CLOEXEC)?;
    let descriptor = ancillary.drain().find_map(|message| match message {
        RecvAncillaryMessage::ScmRights(mut descriptors) => descriptors.next(),
        _ => None,
    });
    TcpStream::from_std(descriptor.ok_or_else(|| io::Error::other("the message has no socket"))?.into())
}
