//! Three masters, run by `barque dev`.

use super::call;
use crate::control::TIMEOUT;
use crate::processes::signal;
use anyhow::{Context, anyhow};
use barque_proto::control::v1::{
    ChangeTagsRequest, ChangeTagsResponse, GetStatusRequest, GetStatusResponse, ListTagsRequest,
    ListTagsResponse,
};
use barque_proto::types::v1::Tag;
use nix::sys::signal::Signal;
use serde::Deserialize;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;
use tempfile::TempDir;
use tokio::process::{Child, Command};
use tonic::Status;
use tonic::transport::Channel;

/// ARN of the cluster whose tag holds the benchmark's value.
pub(crate) const CLUSTER: &str = "arn:aws:ecs:us-east-1:000000000000:cluster/default";
const PORTS_FROM: &str = "27100";
/// The first port of masters with lease reads, which run beside those without.
const LEASE_PORTS_FROM: &str = "27200";

pub(crate) struct Masters {
    /// The `barque dev` process. Its children exit with it.
    dev: Child,
    program: PathBuf,
    data: TempDir,
}

#[derive(Deserialize)]
struct DevFile {
    masters: Vec<Master>,
    agents: Vec<Agent>,
    access_key_id: String,
    secret_access_key: String,
    region: String,
}

/// Endpoints and credentials for the AWS API.
pub(crate) struct Access {
    /// AWS endpoint of each master.
    pub(crate) aws: Vec<String>,
    pub(crate) access_key_id: String,
    pub(crate) secret_access_key: String,
    pub(crate) region: String,
}

#[derive(Deserialize)]
struct Agent {
    pid: u32,
}

#[derive(Deserialize)]
struct Master {
    name: String,
    pid: i32,
    grpc: String,
    aws: String,
    data_dir: PathBuf,
}

impl Masters {
    pub(super) async fn start(program: Option<PathBuf>) -> anyhow::Result<Self> {
        Self::start_with(program, &["--agents", "0", "--runtime", "sim"]).await
    }

    pub(super) async fn start_with_lease_reads(program: Option<PathBuf>) -> anyhow::Result<Self> {
        let arguments = ["--agents", "0", "--runtime", "sim", "--lease-reads"];
        Self::start_at(program, &arguments, LEASE_PORTS_FROM).await
    }

    /// Starts `barque dev` with `arguments` and waits until it is ready.
    pub(crate) async fn start_with(program: Option<PathBuf>, arguments: &[&str]) -> anyhow::Result<Self> {
        Self::start_at(program, arguments, PORTS_FROM).await
    }

    async fn start_at(
        program: Option<PathBuf>,
        arguments: &[&str],
        ports_from: &str,
    ) -> anyhow::Result<Self> {
        let program = program.map_or_else(sibling_binary, Ok)?;
        let data = tempfile::tempdir()?;
        let mut command = Command::new(&program);
        command.arg("dev").args(arguments).args(["--ports-from", ports_from, "--data-dir"]);
        command
            .arg(data.path())
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .kill_on_drop(true);
        let dev = command.spawn().map_err(|error| anyhow!("{}: {error}", program.display()))?;
        let masters = Self { dev, program, data };
        let ready = async {
            while masters.file().is_none() {
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        };
        tokio::time::timeout(TIMEOUT, ready)
            .await
            .map_err(|_| anyhow!("`barque dev` did not become ready"))?;
        Ok(masters)
    }

    /// Starts a process with `count` simulated instances, which is killed on drop.
    pub(crate) fn simulate(&self, name: &str, count: u32) -> anyhow::Result<Child> {
        let addresses = self.addresses();
        let masters: Vec<_> = addresses.iter().map(|url| url.trim_start_matches("http://")).collect();
        let config = format!(
            "name = \"{name}\"\nzone = \"us-east-1\"\nmasters = {masters:?}\ndata_dir = {:?}\nruntime = \"sim\"\n\
             instances = {count}\ncpu_units = 4096\nmemory_mib = 16384\n",
            self.data.path().join(name)
        );
        let file = self.data.path().join(format!("{name}.toml"));
        std::fs::write(&file, config)?;
        let mut command = Command::new(&self.program);
        command.arg("agent").arg("--config").arg(file).stdin(Stdio::null());
        command.stdout(Stdio::null()).stderr(Stdio::null()).kill_on_drop(true);
        command.spawn().map_err(|error| anyhow!("{}: {error}", self.program.display()))
    }

    fn file(&self) -> Option<DevFile> {
        serde_json::from_slice(&std::fs::read(self.data.path().join("dev.json")).ok()?).ok()
    }

    /// Stops the installation and its containers with `SIGINT`.
    pub(crate) async fn stop(mut self) -> anyhow::Result<()> {
        signal(self.dev.id().context("`barque dev` has already exited")?, Signal::SIGINT)?;
        let exit = tokio::time::timeout(TIMEOUT, self.dev.wait()).await;
        exit.map_err(|_| anyhow!("`barque dev` did not exit within {TIMEOUT:?}"))??;
        Ok(())
    }

    /// Returns the installation's data directory.
    pub(crate) fn directory(&self) -> &Path {
        self.data.path()
    }

    /// Returns the data directory of each master.
    pub(crate) fn data_dirs(&self) -> Vec<PathBuf> {
        let masters = self.file().map(|file| file.masters).unwrap_or_default();
        masters.into_iter().map(|master| master.data_dir).collect()
    }

    /// Returns the size of the binary.
    pub(crate) fn binary_bytes(&self) -> anyhow::Result<f64> {
        let metadata = std::fs::metadata(&self.program)?;
        #[expect(clippy::cast_precision_loss, reason = "the binary is far smaller than 2^52 bytes")]
        Ok(metadata.len() as f64)
    }

    /// Returns the PIDs of the masters.
    pub(crate) fn processes(&self) -> Vec<u32> {
        let masters = self.file().map(|file| file.masters).unwrap_or_default();
        masters.iter().map(|master| master.pid.unsigned_abs()).collect()
    }

    /// Returns the PID of the first agent.
    pub(crate) fn agent(&self) -> anyhow::Result<u32> {
        let agents = self.file().map(|file| file.agents).unwrap_or_default();
        agents.first().map(|agent| agent.pid).context("no agent is running")
    }

    pub(crate) fn addresses(&self) -> Vec<String> {
        let masters = self.file().map(|file| file.masters).unwrap_or_default();
        masters
            .into_iter()
            .map(|master| format!("http://{}", master.grpc.trim_start_matches("http://")))
            .collect()
    }

    pub(crate) fn access(&self) -> anyhow::Result<Access> {
        let DevFile { masters, access_key_id, secret_access_key, region, .. } =
            self.file().context("failed to read dev.json")?;
        let aws = masters.into_iter().map(|master| master.aws).collect();
        Ok(Access { aws, access_key_id, secret_access_key, region })
    }

    pub(crate) async fn leader(&self) -> Option<usize> {
        let masters = self.file()?.masters;
        for address in self.addresses() {
            let Ok(client) = super::Client::connect(super::Peer::Barque, &address).await else { continue };
            let path = "/barque.control.v1.MasterService/GetStatus";
            let request_future =
                call::<_, GetStatusResponse>(&client.channel, path, GetStatusRequest::default());
            let response = tokio::time::timeout(Duration::from_secs(1), request_future).await;
            if let Ok(Ok(status)) = response
                && let Some(index) = masters.iter().position(|master| master.name == status.leader)
            {
                return Some(index);
            }
        }
        None
    }

    /// Kills a master, which `barque dev` then restarts.
    pub(crate) fn kill(&self, member: usize) -> anyhow::Result<()> {
        signal(*self.processes().get(member).context("no such master")?, Signal::SIGKILL)
    }
}

/// Returns the `barque` binary next to the current executable.
pub(crate) fn sibling_binary() -> anyhow::Result<PathBuf> {
    let current = std::env::current_exe()?;
    let program = current.with_file_name("barque");
    let exists = Path::exists(&program);
    exists.then_some(program).with_context(|| {
        "no `barque` binary next to this one: run cargo build --release --package barque --features jemalloc".to_owned()
    })
}

pub(crate) async fn write(channel: &Channel, value: String) -> Result<(), Status> {
    let set = vec![Tag { key: "value".into(), value }];
    let request = ChangeTagsRequest { arn: CLUSTER.into(), set, removed: Vec::new(), ..Default::default() };
    call::<_, ChangeTagsResponse>(channel, "/barque.control.v1.TagService/ChangeTags", request)
        .await
        .map(drop)
}

/// Makes the cheapest possible call, a gRPC health check.
pub(super) async fn ping(channel: &Channel) -> Result<(), Status> {
    call(channel, "/grpc.health.v1.Health/Check", ()).await
}

pub(super) async fn read(channel: &Channel) -> Result<(), Status> {
    let request = ListTagsRequest { arn: CLUSTER.into(), ..ListTagsRequest::default() };
    call::<_, ListTagsResponse>(channel, "/barque.control.v1.TagService/ListTags", request).await.map(drop)
}
