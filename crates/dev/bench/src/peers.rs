//! Compares three masters with a three-member etcd cluster, alternating the same load on the same host.
//!
//! Both use the same disk and their default settings, and both acknowledge a write once a quorum has synced
//! it. A write sets one 256-byte value: a key in etcd, a cluster tag in Barque. Clients are spread evenly
//! across the members.

mod barque;
mod etcd;
mod failover;
mod load;

pub(crate) use barque::{Access, CLUSTER, Masters, sibling_binary, write as write_tag};
pub(crate) use etcd::Members as EtcdMembers;
pub(crate) use failover::next_write;

use crate::control::TIMEOUT;
use crate::measure::Measure;
use crate::options::BenchOptions;
use anyhow::{Context, anyhow};
use futures::future::try_join_all;
use std::path::PathBuf;
use std::time::Duration;
use tonic::transport::{Channel, Endpoint};
use tonic::{Request, Status};
use tonic_prost::ProstCodec;

/// Client counts to measure.
pub(crate) const CLIENTS: [u32; 4] = [1, 16, 64, 256];
/// Size of a written value.
const VALUE_BYTES: usize = 256;

/// The system under test.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Peer {
    Barque,
    Etcd,
}

/// A three-member cluster of either system.
enum Members {
    Barque(Masters),
    Etcd(etcd::Members),
}

impl Members {
    /// Returns the client address of each member.
    fn addresses(&self) -> Vec<String> {
        match self {
            Self::Barque(masters) => masters.addresses(),
            Self::Etcd(members) => members.addresses(),
        }
    }

    /// Returns the PIDs of the members that have not been killed.
    fn processes(&self) -> Vec<u32> {
        match self {
            Self::Barque(masters) => masters.processes(),
            Self::Etcd(members) => members.processes(),
        }
    }

    /// Returns the leader's index in `addresses`.
    async fn leader(&self) -> Option<usize> {
        match self {
            Self::Barque(masters) => masters.leader().await,
            Self::Etcd(members) => members.leader().await,
        }
    }

    /// Waits until the members have exited, so that the next run can use their ports.
    async fn stop(self) -> anyhow::Result<()> {
        match self {
            Self::Barque(masters) => masters.stop().await,
            // Dropping them kills them and waits.
            Self::Etcd(_) => Ok(()),
        }
    }

    /// Restarts a killed member, unless its supervisor does.
    fn restart(&mut self, member: usize) -> anyhow::Result<()> {
        match self {
            Self::Barque(_) => Ok(()),
            Self::Etcd(members) => members.kill(member).and_then(|()| members.start(member)),
        }
    }
}

/// A client with its own connection.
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

    /// Writes the value. It is durable on a quorum when this returns.
    async fn write(&self, number: u64) -> Result<(), Status> {
        let value = value(number);
        match self.peer {
            Peer::Barque => barque::write(&self.channel, value).await,
            Peer::Etcd => etcd::write(&self.channel, value).await,
        }
    }

    /// Reads the value linearizably.
    async fn read(&self) -> Result<(), Status> {
        match self.peer {
            Peer::Barque => barque::read(&self.channel).await,
            Peer::Etcd => etcd::read(&self.channel).await,
        }
    }
}

/// Returns the value that a client writes in its call `number`.
pub(crate) fn value(number: u64) -> String {
    format!("{number:0VALUE_BYTES$}")
}

/// Makes a unary call without generated code, so that both systems use the same client path.
async fn call<Q, A>(channel: &Channel, path: &'static str, message: Q) -> Result<A, Status>
where
    Q: prost::Message + Send + Sync + 'static,
    A: prost::Message + Default + Send + Sync + 'static,
{
    let mut client = tonic::client::Grpc::new(channel.clone());
    client.ready().await.map_err(|error| Status::unavailable(error.to_string()))?;
    let path = http::uri::PathAndQuery::from_static(path);
    Ok(client.unary(Request::new(message), path, ProstCodec::<Q, A>::default()).await?.into_inner())
}

/// Measures the throughput and latency of writes and reads.
pub(crate) fn writes(options: &BenchOptions) -> anyhow::Result<Vec<Measure>> {
    run(async {
        if options.lease_reads {
            let lease = Members::Barque(Masters::start_with_lease_reads(options.program.clone()).await?);
            until_ready(Peer::Barque, &lease).await?;
            let clusters = [lease, start(Peer::Barque, options.program.clone()).await?];
            let measures = load::measure_read_modes(&clusters, options).await;
            try_join_all(clusters.map(Members::stop)).await?;
            return measures;
        }
        let clusters = [
            (Peer::Barque, start(Peer::Barque, options.program.clone()).await?),
            (Peer::Etcd, start(Peer::Etcd, None).await?),
        ];
        let measures = load::measure(&clusters, options).await;
        try_join_all(clusters.map(|(_, members)| members.stop())).await?;
        measures
    })
}

/// Measures write downtime after the leader is killed.
pub(crate) fn failover(options: &BenchOptions) -> anyhow::Result<Vec<Measure>> {
    run(async {
        let mut clusters = [
            (Peer::Barque, start(Peer::Barque, options.program.clone()).await?),
            (Peer::Etcd, start(Peer::Etcd, None).await?),
        ];
        failover::measure(&mut clusters, options.quick).await
    })
}

/// Runs `work` to completion on half of the cores, leaving the rest to the system under test.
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

/// Waits until every member accepts writes.
async fn until_ready(peer: Peer, members: &Members) -> anyhow::Result<()> {
    let ready = async {
        for address in members.addresses() {
            while !accepts_writes(peer, &address).await {
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        }
    };
    tokio::time::timeout(TIMEOUT, ready)
        .await
        .map_err(|_| anyhow!("{peer:?} was not ready after {TIMEOUT:?}"))
}

async fn accepts_writes(peer: Peer, address: &str) -> bool {
    let write = async { Client::connect(peer, address).await.ok()?.write(0).await.ok() };
    tokio::time::timeout(Duration::from_secs(2), write).await.is_ok_and(|written| written.is_some())
}
