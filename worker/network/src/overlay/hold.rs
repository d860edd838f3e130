//! Connections to services that no task serves: held in a sandbox, and told to whoever can have a task start.

use std::collections::BTreeSet;
use std::io;

use netlink_packet_core::NLM_F_ACK;
use netlink_sys::{AsyncSocket, AsyncSocketExt, SocketAddr, TokioSocket};
use nix::errno::Errno;
use nix::libc::NETLINK_NETFILTER;
use proto::{error_chain::full_chain, model::ServiceId};
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tracing::warn;
use worker_core::overlay::Hold;
use worker_core::overlay::hold::GROUP;

use crate::links::is;
use crate::namespace::Namespace;
use crate::nft::NftError;
use crate::nft_dump::Dump;
use crate::nft_loaded::Loaded;
use crate::nft_messages::{ERROR, Message, attribute, request};
use crate::overlay::settle::Ground;

// Types of messages and attributes, as in the kernel's `nfnetlink_log.h`, which is part 4 of netfilter.
const PACKET: u16 = 0x400;
const CONFIG: u16 = 0x401;
const COMMAND: u16 = 1;
const BIND: u8 = 1;
const PAYLOAD: u16 = 9;

/// Room for what is told at once, in bytes.
const BUFFER: usize = 64 << 10;

/// The services that clients wait for. Clones share them.
pub(crate) type Awaited = watch::Sender<BTreeSet<ServiceId>>;

/// What a sandbox has of it.
#[derive(Debug, Default)]
pub(crate) struct Holding {
    /// What it is to hold; `None` until that is known.
    wanted: watch::Sender<Option<Hold>>,
    /// What came of carrying that out, in words if it failed; `None` while it is to be done.
    tried: Option<Result<(), String>>,
    /// The table, if there is one.
    pub(crate) loaded: Option<Loaded>,
    listener: JoinSet<()>,
}

impl Holding {
    /// Has a sandbox hold what it should. Where the kernel does not let it, these connections are refused as others are, and
    /// nothing else suffers.
    pub(crate) async fn settle(&mut self, ground: Ground<'_>, sandbox: &Namespace, hold: Hold) {
        if self.tried.is_some() && self.wanted.borrow().as_ref() == Some(&hold) {
            return;
        }
        // First: whoever is told of a packet has to know what it is for.
        self.wanted.send_replace(Some(hold.clone()));
        self.carry_out(ground, sandbox, &hold).await;
    }

    /// Has it hold this beside all that it holds already.
    pub(crate) async fn add(&mut self, ground: Ground<'_>, sandbox: &Namespace, hold: &Hold) {
        let both = self.wanted.borrow().as_ref().map_or_else(|| hold.clone(), |held| hold.besides(held));
        self.settle(ground, sandbox, both).await;
    }

    /// Tries again where it failed, and where nobody is told of held packets any more; says why it still fails.
    pub(crate) async fn retry(&mut self, ground: Ground<'_>, sandbox: &Namespace) -> Result<(), String> {
        while self.listener.try_join_next().is_some() {}
        let is_told = !self.listener.is_empty();
        let is_good = |hold: &Hold| self.tried == Some(Ok(())) && (is_told || hold.is_empty());
        let wanted = self.wanted.borrow().as_ref().filter(|hold| !is_good(hold)).cloned();
        if let Some(hold) = wanted {
            self.carry_out(ground, sandbox, &hold).await;
        }
        self.tried.clone().unwrap_or(Ok(()))
    }

    /// Notes that the table is not as it was loaded.
    pub(crate) fn forget(&mut self) {
        self.tried = None;
    }

    /// Says why connections are refused that should be held, if they are.
    pub(crate) fn fault(&self) -> Option<&str> {
        self.tried.as_ref()?.as_ref().err().map(String::as_str)
    }

    async fn carry_out(&mut self, ground: Ground<'_>, sandbox: &Namespace, hold: &Hold) {
        let before = self.tried.take();
        let tried = self.load(ground, sandbox, hold).await.map_err(|error| full_chain(&error));
        if let Err(reason) = &tried {
            // Who is held by an earlier table would wait for nothing. Where this fails too there is none.
            drop(ground.nft.load(sandbox, &hold.table, hold.removal()).await);
            if before.as_ref() != Some(&tried) {
                warn!(
                    reason,
                    "cannot hold connections to services without tasks; rejecting them without waking the service"
                );
            }
        }
        self.tried = Some(tried);
    }

    async fn load(&mut self, ground: Ground<'_>, sandbox: &Namespace, hold: &Hold) -> Result<(), NftError> {
        let Ground { host, nft, .. } = ground;
        self.loaded = None;
        let failed = |source| NftError::Look { namespace: sandbox.path().to_owned(), source };
        if hold.is_empty() {
            // Until its socket is closed nobody else may listen.
            self.listener.shutdown().await;
            let name = hold.table.clone();
            // An earlier daemon may have left it.
            let found = sandbox.run(move || Dump::open()?.tables(&name)).await?.map_err(failed)?;
            if !found.parts.is_empty() {
                nft.load(sandbox, &hold.table, hold.removal()).await?;
            }
            return Ok(());
        }
        while self.listener.try_join_next().is_some() {}
        if self.listener.is_empty() {
            let runtime = Handle::current();
            let opened = sandbox.run(move || {
                let _runtime = runtime.enter();
                open()
            });
            let socket = opened.await?.map_err(failed)?;
            self.listener.spawn(listen(socket, self.wanted.subscribe(), host.awaited.clone()));
        }
        // Last: nobody is to wait of whom nobody is told.
        let script = || hold.script();
        self.loaded = Some(Loaded::load(nft, sandbox, &hold.table, None, script(), script).await?.loaded);
        Ok(())
    }
}

/// Opens a socket in the namespace of the calling thread that is told of held packets.
fn open() -> io::Result<TokioSocket> {
    let socket = TokioSocket::new(NETLINK_NETFILTER)?;
    let kernel = SocketAddr::new(0, 0);
    socket.socket_ref().bind(&kernel)?;
    let bind = request((CONFIG, NLM_F_ACK, 0), (0, GROUP), &attribute(COMMAND, &[BIND]));
    socket.socket_ref().send_to(&bind, &kernel, 0)?;
    loop {
        // The kernel has answered by now; packets may have come before that.
        let (answer, _) = socket.socket_ref().recv_from_full()?;
        if let Some(message) = Message::first(&answer).filter(|message| message.kind == ERROR) {
            return message.error().map_or(Ok(socket), Err);
        }
    }
}

async fn listen(socket: TokioSocket, hold: watch::Receiver<Option<Hold>>, awaited: Awaited) {
    let mut buffer = vec![0; BUFFER];
    loop {
        match socket.recv(&mut buffer).await {
            Ok(length) => {
                let services = callees(&buffer[..length], hold.borrow().as_ref());
                if !services.is_empty() {
                    awaited.send_modify(|known| known.extend(services));
                }
            }
            // More was told than there is room for. Clients try again.
            Err(error) if is(&error, Errno::ENOBUFS) => {}
            Err(error) => {
                warn!(%error, "cannot detect clients waiting for services without tasks");
                return;
            }
        }
    }
}

/// Finds the services that the packets are for which a datagram of the kernel tells of.
fn callees(mut datagram: &[u8], hold: Option<&Hold>) -> BTreeSet<ServiceId> {
    let mut services = BTreeSet::new();
    while let (Some(message), Some(hold)) = (Message::first(datagram), hold) {
        datagram = datagram.get(message.length.next_multiple_of(4)..).unwrap_or_default();
        let told = message.answer().filter(|_| message.kind == PACKET);
        services.extend(told.and_then(|told| hold.callee(told.attribute(PAYLOAD)?)));
    }
    services
}
