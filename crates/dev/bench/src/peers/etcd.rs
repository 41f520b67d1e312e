//! A three-member etcd cluster with the documented default setup (Debian's `etcd-server`, version 3).
//!
//! Only the protocol fields that the benchmarks use are declared.

use super::call;
use anyhow::anyhow;
use std::process::{Child, Command, Stdio};
use std::time::Duration;
use tempfile::TempDir;
use tonic::Status;
use tonic::transport::Channel;

const CLIENT_PORT_BASE: u16 = 27_200;
const PEER_PORT_BASE: u16 = 27_210;
const MEMBERS: u16 = 3;

#[derive(Clone, PartialEq, prost::Message)]
struct PutRequest {
    #[prost(bytes = "vec", tag = "1")]
    key: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    value: Vec<u8>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct RangeRequest {
    #[prost(bytes = "vec", tag = "1")]
    key: Vec<u8>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Empty {}

#[derive(Clone, PartialEq, prost::Message)]
struct StatusResponse {
    #[prost(message, optional, tag = "1")]
    header: Option<Header>,
    /// Member ID of the leader.
    #[prost(uint64, tag = "4")]
    leader: u64,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Header {
    #[prost(uint64, tag = "2")]
    member_id: u64,
}

pub(crate) struct Members {
    data: TempDir,
    running: Vec<Option<Child>>,
}

impl Drop for Members {
    fn drop(&mut self) {
        for member in 0..self.running.len() {
            let _ = self.kill(member);
        }
    }
}

impl Members {
    pub(crate) fn start_all() -> anyhow::Result<Self> {
        let data = tempfile::tempdir()?;
        let mut members = Self { data, running: (0..MEMBERS).map(|_| None).collect() };
        for member in 0..usize::from(MEMBERS) {
            members.start(member)?;
        }
        Ok(members)
    }

    pub(super) fn start(&mut self, member: usize) -> anyhow::Result<()> {
        let number = u16::try_from(member).unwrap_or(u16::MAX);
        let name = |number: u16| format!("member-{number}");
        let client = format!("http://127.0.0.1:{}", CLIENT_PORT_BASE + number);
        let peer = |number: u16| format!("http://127.0.0.1:{}", PEER_PORT_BASE + number);
        let initial_cluster: Vec<String> =
            (0..MEMBERS).map(|number| format!("{}={}", name(number), peer(number))).collect();
        let mut command = Command::new("etcd");
        command.arg("--data-dir").arg(self.data.path().join(name(number))).args(["--name", &name(number)]);
        command.args(["--listen-client-urls", &client, "--advertise-client-urls", &client]);
        command.args(["--listen-peer-urls", &peer(number), "--initial-advertise-peer-urls", &peer(number)]);
        command.args(["--initial-cluster", &initial_cluster.join(","), "--log-level", "error"]);
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        let child = command
            .spawn()
            .map_err(|error| anyhow!("etcd: {error} (on Debian: apt-get install etcd-server)"))?;
        if let Some(slot) = self.running.get_mut(member) {
            *slot = Some(child);
        }
        Ok(())
    }

    pub(crate) fn processes(&self) -> Vec<u32> {
        self.running.iter().flatten().map(Child::id).collect()
    }

    pub(crate) fn addresses(&self) -> Vec<String> {
        (0..MEMBERS).map(|number| format!("http://127.0.0.1:{}", CLIENT_PORT_BASE + number)).collect()
    }

    pub(super) async fn leader(&self) -> Option<usize> {
        for (index, address) in self.addresses().iter().enumerate() {
            let Ok(client) = super::Client::connect(super::Peer::Etcd, address).await else { continue };
            let request_future =
                call::<_, StatusResponse>(&client.channel, "/etcdserverpb.Maintenance/Status", Empty {});
            let response = tokio::time::timeout(Duration::from_secs(1), request_future).await;
            if let Ok(Ok(StatusResponse { header: Some(header), leader })) = response
                && header.member_id == leader
            {
                return Some(index);
            }
        }
        None
    }

    pub(super) fn kill(&mut self, member: usize) -> anyhow::Result<()> {
        let Some(mut child) = self.running.get_mut(member).and_then(Option::take) else { return Ok(()) };
        child.kill().and_then(|()| child.wait()).map(drop).map_err(anyhow::Error::from)
    }
}

pub(super) async fn write(channel: &Channel, value: String) -> Result<(), Status> {
    let request = PutRequest { key: b"value".to_vec(), value: value.into_bytes() };
    call::<_, Empty>(channel, "/etcdserverpb.KV/Put", request).await.map(drop)
}

pub(super) async fn read(channel: &Channel) -> Result<(), Status> {
    call::<_, Empty>(channel, "/etcdserverpb.KV/Range", RangeRequest { key: b"value".to_vec() })
        .await
        .map(drop)
}
