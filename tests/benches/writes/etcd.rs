//! Members of etcd in the places of managers: on their nodes, in the same network and on the same disk. It is written to by its
//! own calls.

use crate::{VALUE_BYTES, closed_loop::Writer};
use anyhow::{Context, Result, bail};
use dev_cluster::Client;
use http::uri::PathAndQuery;
use prost::Message;
use std::{
    fs,
    io::ErrorKind,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    time::{Duration, Instant},
};
use tests::cluster::TestCluster;
use tonic::{Request, client::Grpc, transport::Channel};
use tonic_prost::ProstCodec;

const PEER_PORT: u16 = 2380;
/// The socket of a member in its folder. etcd wants a port in every URL, and so there is one in the file's name.
const SOCKET: &str = "client:1";
const START_TIME_MAX: Duration = Duration::from_secs(30);

/// `etcdserverpb.PutRequest`.
#[derive(Clone, PartialEq, Message)]
struct Put {
    #[prost(bytes = "vec", tag = "1")]
    key: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    value: Vec<u8>,
}

/// An answer, or a question without anything in it.
#[derive(Clone, PartialEq, Message)]
struct Empty {}

/// `etcdserverpb.ResponseHeader`.
#[derive(Clone, PartialEq, Message)]
struct Header {
    #[prost(uint64, tag = "2")]
    member: u64,
}

/// `etcdserverpb.StatusResponse`.
#[derive(Clone, PartialEq, Message)]
struct Status {
    #[prost(message, optional, tag = "1")]
    header: Option<Header>,
    #[prost(uint64, tag = "4")]
    leader: u64,
}

/// A running cluster; ended when dropped.
pub struct Etcd {
    members: Vec<Child>,
    /// The socket of the one that leads.
    leader: PathBuf,
}

impl Etcd {
    /// Starts a member beside each daemon of a cluster; `None` if etcd is not installed.
    pub async fn start(cluster: &TestCluster) -> Result<Option<Self>> {
        let url = |name: &str| format!("https://{}:{PEER_PORT}", cluster.node(name).addr());
        let names = cluster.names();
        let peers: Vec<String> = names.iter().map(|name| format!("{name}={}", url(name))).collect();
        let mut etcd = Self { members: Vec::new(), leader: PathBuf::new() };
        let mut sockets = Vec::new();
        for name in &names {
            let folder = cluster.dir().join(format!("etcd-{name}"));
            fs::create_dir(&folder)?;
            sockets.push(folder.join(SOCKET));
            let mut command = Command::new("etcd");
            command
                .current_dir(folder)
                .args(["--name", name, "--initial-cluster", &peers.join(","), "--data-dir", "data"])
                .args(["--listen-client-urls", &format!("unix://{SOCKET}")])
                // Nobody goes there.
                .args(["--advertise-client-urls", "http://localhost:2379"])
                .args(["--listen-peer-urls", &url(name), "--initial-advertise-peer-urls", &url(name)])
                .arg("--peer-auto-tls")
                .stdout(Stdio::null())
                .stderr(Stdio::null());
            match cluster.node(name).exec_in_netns(move || command.spawn()).await? {
                Ok(member) => etcd.members.push(member),
                Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
                Err(error) => return Err(error).context("etcd can't be started"),
            }
        }
        etcd.leader = leader(sockets).await?;
        Ok(Some(etcd))
    }

    /// Some that put a key of their own each, every one over a connection of its own.
    pub async fn writers(&self, number: usize) -> Result<Vec<KeyWriter>> {
        let mut writers = Vec::new();
        for number in 0..number {
            let key = format!("key-{number}").into_bytes();
            writers.push(KeyWriter { grpc: grpc(&self.leader).await?, key });
        }
        Ok(writers)
    }
}

impl Drop for Etcd {
    fn drop(&mut self) {
        for member in &mut self.members {
            let _ = member.kill();
            let _ = member.wait();
        }
    }
}

/// A connection such as Shoal's clients have.
async fn grpc(socket: &Path) -> Result<Grpc<Channel>> {
    Ok(Grpc::new(Client::connect(socket).await?.channel()))
}

/// The socket of the member that leads, once one does.
async fn leader(sockets: Vec<PathBuf>) -> Result<PathBuf> {
    let begun = Instant::now();
    while begun.elapsed() < START_TIME_MAX {
        for socket in &sockets {
            if leads(socket).await.unwrap_or(false) {
                return Ok(socket.clone());
            }
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    bail!("etcd has no leader after {START_TIME_MAX:?}")
}

async fn leads(socket: &Path) -> Result<bool> {
    let status: Status = call(&mut grpc(socket).await?, "/etcdserverpb.Maintenance/Status", Empty {}).await?;
    Ok(status.header.is_some_and(|header| header.member == status.leader))
}

async fn call<Q: Message + Default + 'static, A: Message + Default + 'static>(
    grpc: &mut Grpc<Channel>,
    path: &'static str,
    question: Q,
) -> Result<A> {
    grpc.ready().await?;
    let path = PathAndQuery::from_static(path);
    Ok(grpc.unary(Request::new(question), path, ProstCodec::<Q, A>::default()).await?.into_inner())
}

/// Writes its own key again and again.
pub struct KeyWriter {
    grpc: Grpc<Channel>,
    key: Vec<u8>,
}

impl Writer for KeyWriter {
    async fn write(&mut self) -> Result<()> {
        let put = Put { key: self.key.clone(), value: vec![b'x'; VALUE_BYTES] };
        let Empty {} = call(&mut self.grpc, "/etcdserverpb.KV/Put", put).await?;
        Ok(())
    }
}
