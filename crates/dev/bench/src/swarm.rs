//! A Docker Swarm of three managers with default settings. Each daemon runs in its own network, mount and PID
//! namespaces, so it leaves nothing behind and does not involve the host's daemon.

use crate::control::{TIMEOUT, until};
use crate::engine::{docker, get, post};
use crate::subprocess::run_command;
use anyhow::{Context, anyhow};
use serde_json::{Value, json};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;
use tempfile::TempDir;
use tokio::process::{Child, Command};

const MEMBERS: usize = 3;
const WAIT: (Duration, Duration) = (TIMEOUT, Duration::from_millis(100));

pub(crate) struct Members {
    engines: Vec<Child>,
    /// Network namespaces, which outlive a killed daemon. The last one holds the bridge between the others.
    networks: Vec<Network>,
    data: TempDir,
}

impl Members {
    pub(crate) async fn start_all() -> anyhow::Result<Self> {
        let with_requirements =
            |reason| anyhow!("{reason:#} (it needs root, and on Debian: apt-get install docker.io iproute2)");
        run_command("unshare", &["--net", "dockerd", "--version"]).await.map_err(with_requirements)?;
        let data = tempfile::tempdir()?;
        let mut members =
            Self { engines: Vec::new(), networks: networks().await.map_err(with_requirements)?, data };
        for member in 0..MEMBERS {
            let engine = members.engine(member).await?;
            members.engines.push(engine);
        }
        let sockets = members.sockets();
        let first = address(0);
        docker(&sockets[0], &["swarm", "init", "--advertise-addr", &first]).await?;
        let swarm: Value = get(&sockets[0], "/v1.41/swarm").await?;
        let token = swarm["JoinTokens"]["Manager"].as_str().context("the Swarm has no join token")?;
        for socket in &sockets[1..] {
            docker(socket, &["swarm", "join", "--token", token, &first]).await?;
        }
        Ok(members)
    }

    /// Returns the socket of each daemon.
    pub(crate) fn sockets(&self) -> Vec<PathBuf> {
        (0..MEMBERS).map(|member| self.data.path().join(format!("{member}.sock"))).collect()
    }

    /// Waits until every member accepts writes and returns the leader's index.
    pub(crate) async fn leader(&self) -> anyhow::Result<usize> {
        for socket in self.sockets() {
            until("a Swarm manager accepts writes", WAIT, async || Ok(write(&socket).await.is_ok())).await?;
        }
        let nodes: Vec<Value> = get(&self.sockets()[0], "/v1.41/nodes").await?;
        let leader = nodes.iter().map(|node| &node["ManagerStatus"]).find(|status| status["Leader"] == true);
        let leader_address = leader.and_then(|status| status["Addr"].as_str()?.split(':').next());
        (0..MEMBERS)
            .find(|member| Some(address(*member).as_str()) == leader_address)
            .context("the Swarm has no leader")
    }

    /// Kills a daemon and all of its processes.
    pub(crate) async fn kill(&mut self, member: usize) -> anyhow::Result<()> {
        self.engines[member].kill().await.map_err(anyhow::Error::from)
    }

    /// Restarts a killed daemon.
    pub(crate) async fn restart(&mut self, member: usize) -> anyhow::Result<()> {
        self.engines[member] = self.engine(member).await?;
        Ok(())
    }

    async fn engine(&self, member: usize) -> anyhow::Result<Child> {
        let socket = &self.sockets()[member];
        let mut command = Command::new("nsenter");
        command.arg(self.networks[member].nsenter_arg()).args([
            "unshare",
            "--pid",
            "--mount-proc",
            "--kill-child",
        ]);
        command.args([
            "sh",
            "-c",
            "mount -t tmpfs run /run && dockerd --data-root \"$0\" --host \"unix://$1\"",
        ]);
        command.arg(self.data.path().join(member.to_string())).arg(socket);
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).kill_on_drop(true);
        let engine = command.spawn().context("nsenter")?;
        until("the Docker daemon responds", WAIT, async || {
            Ok(get::<Value>(socket, "/version").await.is_ok())
        })
        .await?;
        Ok(engine)
    }
}

/// Makes the smallest replicated write in a Swarm, by creating a config.
pub(crate) async fn write(socket: &Path) -> anyhow::Result<()> {
    let config = json!({ "Name": format!("value-{}", rand::random::<u64>()), "Data": "MA==" });
    post(socket, "/v1.41/configs/create", &config).await
}

fn address(member: usize) -> String {
    format!("192.0.2.{}", member + 1)
}

async fn networks() -> anyhow::Result<Vec<Network>> {
    let switch = Network::new().await?;
    let mut networks = Vec::new();
    switch.ip("link add name switch up type bridge").await?;
    for member in 0..MEMBERS {
        let network = Network::new().await?;
        switch.ip(&format!("link add port{member} type veth peer name eth0 netns {}", network.pid)).await?;
        switch.ip(&format!("link set port{member} master switch up")).await?;
        network.ip(&format!("address add {}/24 dev eth0", address(member))).await?;
        network.ip("link set eth0 up").await?;
        network.ip("link set lo up").await?;
        networks.push(network);
    }
    networks.push(switch);
    Ok(networks)
}

/// A network namespace, kept alive by a process that waits for its input to close.
struct Network {
    pid: u32,
    _holder: Child,
}

impl Network {
    async fn new() -> anyhow::Result<Self> {
        let holder = Command::new("unshare").args(["--net", "cat"]).stdin(Stdio::piped()).spawn();
        let holder = holder.context("unshare")?;
        let pid = holder.id().context("unshare exited")?;
        // Until it has executed `cat`, the process may still be in the host's network namespace, which must
        // not be modified.
        let is_ready =
            async || Ok(std::fs::read(format!("/proc/{pid}/comm")).is_ok_and(|name| name == b"cat\n"));
        until("the network namespace exists", WAIT, is_ready).await?;
        Ok(Self { pid, _holder: holder })
    }

    /// Returns the `nsenter` argument for this namespace.
    fn nsenter_arg(&self) -> String {
        format!("--net=/proc/{}/ns/net", self.pid)
    }

    async fn ip(&self, command: &str) -> anyhow::Result<()> {
        let entry = self.nsenter_arg();
        run_command(
            "nsenter",
            &[entry.as_str(), "ip"].into_iter().chain(command.split(' ')).collect::<Vec<_>>(),
        )
        .await
    }
}
