//! Three Nomad servers and one client on loopback, with default timing and without TLS or ACLs.
//!
//! Writes and reads use the metadata of a namespace, which is cheaper than a variable because Nomad does not
//! encrypt it. Tasks use the `exec` driver.

use super::cgroups::CgroupGuard;
use super::{Cluster, SERVERS, TASK_MEMORY_MIB};
use crate::daemon::{Daemon, fetch_json, http_client, send};
use crate::processes::{children, signal};
use anyhow::{Context, ensure};
use barque_runtime_docker::sleeper;
use http::Request;
use nix::sys::signal::Signal;
use serde_json::{Value, json};
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use tempfile::TempDir;

const HTTP_PORT_BASE: usize = 27_300;
const RPC_PORT_BASE: usize = 27_310;
const SERF_PORT_BASE: usize = 27_320;
/// The fingerprinters that contact cloud metadata services or other servers.
const REMOTE_FINGERPRINTERS: &str = "env_aws,env_azure,env_digitalocean,env_gce,consul,vault";

/// The fields are dropped in order, so the processes exit before their cgroups and files are removed.
pub(super) struct Nomad {
    /// The `unshare` process. The client is its child, in new PID and mount namespaces, so that all tasks and
    /// mounts disappear with it.
    worker: Daemon,
    servers: Vec<Daemon>,
    http: reqwest::Client,
    _cgroups: CgroupGuard,
    data: TempDir,
}

impl Nomad {
    pub(super) async fn start() -> anyhow::Result<Self> {
        let data = tempfile::tempdir()?;
        let cgroups = CgroupGuard::new();
        let http = http_client(None)?;
        let servers = (0..SERVERS).map(|server| start_server(data.path(), server));
        let servers = servers.collect::<anyhow::Result<Vec<_>>>()?;
        // A client that finds no leader backs off for several seconds.
        let has_leader = async || send(http.get(url(0, "nodes"))).await.map(|_| true);
        servers[0].until("Nomad has a leader", has_leader).await?;
        let nomad = Self { worker: start_worker(data.path())?, servers, http, _cgroups: cgroups, data };
        let is_ready = async || {
            let node = &nomad.get(0, "nodes").await?[0];
            Ok(node["Status"] == "ready" && node["Drivers"]["exec"]["Healthy"] == true)
        };
        nomad.worker.until("the Nomad client is ready", is_ready).await?;
        Ok(nomad)
    }

    async fn get(&self, server: usize, path: &str) -> anyhow::Result<Value> {
        fetch_json(self.http.get(url(server, path))).await
    }
}

impl Drop for Nomad {
    fn drop(&mut self) {
        // `unshare` exits only after every process in the namespace has exited.
        for client in children(self.worker.pid()) {
            if signal(client, Signal::SIGKILL).is_ok() {
                self.worker.wait();
            }
        }
    }
}

impl Cluster for Nomad {
    fn servers(&self) -> Vec<u32> {
        self.servers.iter().map(Daemon::pid).collect()
    }

    fn worker(&self) -> anyhow::Result<Vec<u32>> {
        let pids = children(self.worker.pid());
        ensure!(!pids.is_empty(), "the Nomad client has exited");
        Ok(pids)
    }

    async fn leader(&self) -> anyhow::Result<usize> {
        let is_healthy =
            async || Ok(self.get(0, "operator/autopilot/health").await?["FailureTolerance"] == 1);
        self.servers[0].until("all Nomad servers are healthy", is_healthy).await?;
        let leader = self.get(0, "status/leader").await?;
        addresses(RPC_PORT_BASE).iter().position(|address| leader == *address).context("Nomad has no leader")
    }

    fn write(&self, server: usize, value: &str) -> anyhow::Result<Request<String>> {
        let body = json!({ "Name": "bench", "Meta": { "value": value } });
        Ok(Request::post(url(server, "namespace/bench")).body(body.to_string())?)
    }

    fn read(&self, server: usize) -> anyhow::Result<Request<String>> {
        Ok(Request::get(url(server, "namespace/bench")).body(String::new())?)
    }

    async fn create(&self, leader: usize, name: &str, count: u32) -> anyhow::Result<()> {
        let task = json!({
            "Name": "main",
            "Driver": "exec",
            "Config": { "command": "/bin/sleeper" },
            "Resources": { "CPU": 1, "MemoryMB": TASK_MEMORY_MIB },
            "LogConfig": { "MaxFiles": 1, "MaxFileSizeMB": 1 },
        });
        // By default, each task reserves 300 MB of disk.
        let group =
            json!({ "Name": "main", "Count": count, "EphemeralDisk": { "SizeMB": 10 }, "Tasks": [task] });
        let job = json!({ "Job": { "ID": name, "Type": "service", "TaskGroups": [group] } });
        send(self.http.post(url(leader, "jobs")).body(job.to_string())).await.map(drop)
    }

    async fn running(&self, leader: usize, name: &str) -> anyhow::Result<u32> {
        let summary = &self.get(leader, &format!("job/{name}/summary")).await?["Summary"]["main"];
        ensure!(summary["Failed"] == 0, "tasks of the job {name} failed: {summary}");
        Ok(summary["Running"].as_u64().context("the job summary has no running count")?.try_into()?)
    }

    fn restart(&mut self, server: usize) -> anyhow::Result<()> {
        self.servers[server] = start_server(self.data.path(), server)?;
        Ok(())
    }
}

fn url(server: usize, path: &str) -> String {
    format!("http://127.0.0.1:{}/v1/{path}", HTTP_PORT_BASE + server)
}

fn addresses(port_base: usize) -> Vec<String> {
    (0..SERVERS).map(|server| format!("127.0.0.1:{}", port_base + server)).collect()
}

fn start_server(directory: &Path, server: usize) -> anyhow::Result<Daemon> {
    let join = json!({ "retry_join": addresses(SERF_PORT_BASE), "retry_interval": "200ms" });
    let config = json!({
        "server": { "enabled": true, "bootstrap_expect": SERVERS, "server_join": join },
        // A killed server remains a voter, so the next kill need not wait for its promotion.
        "autopilot": { "cleanup_dead_servers": false, "server_stabilization_time": "1s" },
    });
    start_agent(directory, server, &[], config)
}

fn start_worker(directory: &Path) -> anyhow::Result<Daemon> {
    // The default chroot links or copies the host's /bin, /lib and /usr for each task. This one contains a
    // single file, like Barque's image.
    let chroot = directory.join("chroot");
    fs::create_dir(&chroot)?;
    fs::write(chroot.join("sleeper"), sleeper::EXECUTABLE)?;
    fs::set_permissions(chroot.join("sleeper"), Permissions::from_mode(0o755))?;
    let client = json!({
        "enabled": true,
        "servers": addresses(RPC_PORT_BASE),
        "network_interface": "lo",
        "chroot_env": { chroot.display().to_string(): "/bin" },
        "options": { "fingerprint.denylist": REMOTE_FINGERPRINTERS, "driver.allowlist": "exec" },
    });
    // The helper processes of each task leave their sockets in the temporary directory.
    let temporary = format!("TMPDIR={}", directory.display());
    let wrapper = ["env", &temporary, "unshare", "--pid", "--mount-proc", "--kill-child"];
    start_agent(directory, SERVERS, &wrapper, json!({ "client": client }))
}

/// Adds the settings that all agents share to `config`, and starts the agent through the command `wrapper`.
fn start_agent(
    directory: &Path,
    number: usize,
    wrapper: &[&str],
    mut config: Value,
) -> anyhow::Result<Daemon> {
    let name = format!("agent-{number}");
    let data_dir = directory.join(&name);
    config["name"] = json!(name);
    config["data_dir"] = json!(data_dir);
    config["bind_addr"] = json!("127.0.0.1");
    config["advertise"] = json!({ "http": "127.0.0.1", "rpc": "127.0.0.1", "serf": "127.0.0.1" });
    config["ports"] = json!({ "http": HTTP_PORT_BASE + number, "rpc": RPC_PORT_BASE + number, "serf": SERF_PORT_BASE + number });
    config["disable_update_check"] = json!(true);
    config["consul"] =
        json!({ "auto_advertise": false, "server_auto_join": false, "client_auto_join": false });
    // Connections of consecutive runs overlap, and the default limit is 100.
    config["limits"] = json!({ "http_max_conns_per_client": 0 });
    let file = data_dir.with_extension("json").display().to_string();
    fs::write(&file, config.to_string())?;
    Daemon::start(&[wrapper, &["nomad", "agent", "-config", &file]].concat(), data_dir.with_extension("log"))
}
