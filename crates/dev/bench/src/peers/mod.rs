//! Three masters beside three members of etcd: the same load on the same machine, in turns.
//!
//! Both keep their data on the same disk with their usual settings, and both acknowledge a write when a majority has it on disk. A
//! write sets one value of 256 bytes: in etcd a key, here a tag of a cluster. Clients are spread evenly over the members.

mod barque;
mod etcd;
mod failover;
mod load;

pub(crate) use barque::{Access, CLUSTER, Masters, beside_this};

use crate::control::PATIENCE;
use crate::measure::Measure;
use crate::options::Wanted;
use anyhow::{Context, anyhow};
use std::path::PathBuf;
use std::time::Duration;
use tonic::transport::{Channel, Endpoint};
use tonic::{Request, Status};
use tonic_prost::ProstCodec;

/// Clients at once.
pub(crate) const CLIENTS: [u32; 4] = [1, 16, 64, 256];
/// The value of a write.
const VALUE_BYTES: usize = 256;

/// Who is measured.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Peer {
    Barque,
    Etcd,
}

/// Three members of one kind.
enum Members {
    Barque(Masters),
    Etcd(etcd::Members),
}

impl Members {
    /// Where each member takes calls.
    fn addresses(&self) -> Vec<String> {
        match self {
            Self::Barque(masters) => masters.addresses(),
            Self::Etcd(members) => members.addresses(),
        }
    }

    /// Their processes, without those that were killed.
    fn processes(&self) -> Vec<u32> {
        match self {
            Self::Barque(masters) => masters.processes(),
            Self::Etcd(members) => members.processes(),
        }
    }

    /// The place of the leader among the addresses.
    async fn leader(&self) -> Option<usize> {
        match self {
            Self::Barque(masters) => masters.leader().await,
            Self::Etcd(members) => members.leader().await,
        }
    }

    /// Starts a killed member again, if nobody else does.
    fn revive(&mut self, member: usize) -> anyhow::Result<()> {
        match self {
            Self::Barque(_) => Ok(()),
            Self::Etcd(members) => members.kill(member).and_then(|()| members.start(member)),
        }
    }
}

/// A client with a connection of its own.
#[derive(Debug, Clone)]
struct Client {
    peer: Peer,
    channel: Channel,
}

impl Client {
    async fn connect(peer: Peer, address: &str) -> anyhow::Result<Self> {
        let endpoint = Endpoint::from_shared(address.to_owned())?;
        let endpoint = endpoint.connect_timeout(Duration::from_secs(2)).tcp_nodelay(true);
        let channel = endpoint.connect().await.with_context(|| address.to_owned())?;
        Ok(Self { peer, channel })
    }

    /// Sets the value; it is on the disks of a majority when this returns.
    async fn write(&self, number: u64) -> Result<(), Status> {
        let value = format!("{number:0VALUE_BYTES$}");
        match self.peer {
            Peer::Barque => barque::write(&self.channel, value).await,
            Peer::Etcd => etcd::write(&self.channel, value).await,
        }
    }

    /// Reads the value, as new as any that was acknowledged before.
    async fn read(&self) -> Result<(), Status> {
        match self.peer {
            Peer::Barque => barque::read(&self.channel).await,
            Peer::Etcd => etcd::read(&self.channel).await,
        }
    }
}

/// One call, without generated code: both sides go through the same few lines.
async fn call<Q, A>(channel: &Channel, path: &'static str, question: Q) -> Result<A, Status>
where
    Q: prost::Message + Send + Sync + 'static,
    A: prost::Message + Default + Send + Sync + 'static,
{
    let mut client = tonic::client::Grpc::new(channel.clone());
    client.ready().await.map_err(|error| Status::unavailable(error.to_string()))?;
    let path = http::uri::PathAndQuery::from_static(path);
    Ok(client.unary(Request::new(question), path, ProstCodec::<Q, A>::default()).await?.into_inner())
}

/// Writes and reads per second, and how long they take.
pub(crate) fn writes(wanted: &Wanted) -> anyhow::Result<Vec<Measure>> {
    run(async {
        let all = [
            (Peer::Barque, start(Peer::Barque, wanted.program.clone()).await?),
            (Peer::Etcd, start(Peer::Etcd, None).await?),
        ];
        load::measure(&all, wanted).await
    })
}

/// How long no write succeeds after the leader was killed.
pub(crate) fn failover(wanted: &Wanted) -> anyhow::Result<Vec<Measure>> {
    run(async {
        let mut all = [
            (Peer::Barque, start(Peer::Barque, wanted.program.clone()).await?),
            (Peer::Etcd, start(Peer::Etcd, None).await?),
        ];
        failover::measure(&mut all, wanted.quick).await
    })
}

/// Runs `work` to its end, on half of the cores: the others are for whoever is measured.
pub(crate) fn run<T>(work: impl Future<Output = anyhow::Result<T>>) -> anyhow::Result<T> {
    let threads = std::thread::available_parallelism().map_or(1, |cores| cores.get().div_ceil(2));
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(threads).enable_all().build();
    runtime?.block_on(work)
}

async fn start(peer: Peer, program: Option<PathBuf>) -> anyhow::Result<Members> {
    let members = match peer {
        Peer::Barque => Members::Barque(Masters::start(program).await?),
        Peer::Etcd => Members::Etcd(etcd::Members::start_all()?),
    };
    until_ready(peer, &members).await?;
    Ok(members)
}

/// Waits until every member takes writes.
async fn until_ready(peer: Peer, members: &Members) -> anyhow::Result<()> {
    let ready = async {
        for address in members.addresses() {
            while !takes_writes(peer, &address).await {
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        }
    };
    tokio::time::timeout(PATIENCE, ready)
        .await
        .map_err(|_| anyhow!("{peer:?} is not ready after {PATIENCE:?}"))
}

async fn takes_writes(peer: Peer, address: &str) -> bool {
    let write = async { Client::connect(peer, address).await.ok()?.write(0).await.ok() };
    tokio::time::timeout(Duration::from_secs(2), write).await.is_ok_and(|written| written.is_some())
}
