//! A Barque agent or a Docker daemon with an empty data directory.

use super::registry::IMAGE;
use crate::control::{Control, TIMEOUT, status_message, until};
use crate::engine::{get, post};
use crate::processes::{children, signal};
use anyhow::{Context, ensure};
use barque_image::ImageStore;
use barque_proto::control::v1::instance_service_client::InstanceServiceClient;
use barque_proto::control::v1::{GetInstanceRequest, PullImageRequest};
use nix::sys::signal::Signal;
use serde_json::{Value, json};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;
use tempfile::TempDir;
use tokio::process::{Child, Command};
use tonic::transport::Channel;

const WAIT: (Duration, Duration) = (TIMEOUT, Duration::from_millis(50));

pub(super) struct Puller {
    api: Api,
    process: Child,
    data: TempDir,
}

enum Api {
    Barque { client: InstanceServiceClient<Channel>, instance: String },
    Docker { socket: PathBuf },
}

impl Puller {
    /// Starts an agent with the `oci` runtime, and waits until it is connected to one of `masters`.
    pub(super) async fn agent(program: &Path, masters: &[String]) -> anyhow::Result<Self> {
        let data = tempfile::tempdir()?;
        let instance = format!("pull-{}", rand::random::<u32>());
        let addresses: Vec<_> = masters.iter().map(|url| url.trim_start_matches("http://")).collect();
        let config = format!(
            "name = {instance:?}\nzone = \"us-east-1a\"\nmasters = {addresses:?}\nruntime = \"oci\"\n\
             data_dir = {:?}\nimages_dir = {:?}\n\
             introspection_addr = \"\"\nmonitoring_addr = \"\"\ncleanup.images = false\n",
            data.path().join("agent"),
            data.path().join("images")
        );
        let file = data.path().join("agent.toml");
        std::fs::write(&file, config)?;
        let process = spawn(Command::new(program).arg("agent").arg("--config").arg(file))?;
        let client = InstanceServiceClient::new(Control::connect(masters).await?.channel);
        until("the agent is connected", WAIT, async || {
            let request = GetInstanceRequest { instance: instance.clone(), ..GetInstanceRequest::default() };
            let view =
                client.clone().get_instance(request).await.ok().and_then(|it| it.into_inner().instance);
            Ok(view.and_then(|view| view.instance).is_some_and(|instance| instance.connected))
        })
        .await?;
        Ok(Self { api: Api::Barque { client, instance }, process, data })
    }

    /// Starts a daemon with the `overlay2` driver, in its own PID and mount namespaces.
    pub(super) async fn docker() -> anyhow::Result<Self> {
        let data = tempfile::tempdir()?;
        let socket = data.path().join("docker.sock");
        let script = "mount -t tmpfs run /run && dockerd --storage-driver overlay2 --bridge none \
                      --iptables=false --data-root \"$0\" --host \"unix://$1\"";
        let mut command = Command::new("unshare");
        command.args(["--pid", "--mount-proc", "--kill-child", "sh", "-c", script]);
        let process = spawn(command.arg(data.path().join("docker")).arg(&socket))?;
        let responds = async || Ok(get::<Value>(&socket, "/version").await.is_ok());
        until("the Docker daemon responds", WAIT, responds).await?;
        Ok(Self { api: Api::Docker { socket }, process, data })
    }

    /// Makes the request of `barque image pull` or of `docker pull`, and waits for its end.
    pub(super) async fn pull(&self) -> anyhow::Result<()> {
        match &self.api {
            Api::Barque { client, instance } => {
                let instance = instance.clone();
                let reference = IMAGE.to_owned();
                let request = PullImageRequest { instance, reference, ..PullImageRequest::default() };
                let response = client.clone().pull_image(request).await.map_err(status_message)?;
                let message = response.into_inner().message().await.map_err(status_message)?;
                message.map(drop).context("the pull ended without a result")
            }
            Api::Docker { socket } => {
                post(socket, &format!("/images/create?fromImage={IMAGE}"), &json!({})).await
            }
        }
    }

    /// Returns the directories of the image's layers, lowest first. Fails if the image was not pulled.
    pub(super) async fn layers(&self) -> anyhow::Result<Vec<PathBuf>> {
        let Api::Docker { socket } = &self.api else {
            let store = ImageStore::open(self.data.path().join("images"))?;
            let image = store.get(IMAGE)?.context("the agent has not stored the image")?;
            return Ok(image.layers.iter().map(|name| store.layers_dir().join(name)).collect());
        };
        let image: Value = get(socket, &format!("/images/{IMAGE}/json")).await?;
        let driver = &image["GraphDriver"];
        ensure!(driver["Name"] == "overlay2", "Docker does not use overlay2: {driver}");
        let lists = ["UpperDir", "LowerDir"].into_iter().filter_map(|key| driver["Data"][key].as_str());
        Ok(lists.flat_map(|list| list.split(':')).rev().map(PathBuf::from).collect())
    }

    pub(super) fn pid(&self) -> anyhow::Result<u32> {
        self.process.id().context("the process has exited")
    }

    /// Stops the process and removes its data.
    pub(super) async fn stop(mut self) -> anyhow::Result<()> {
        match self.api {
            Api::Barque { .. } => signal(self.pid()?, Signal::SIGTERM)?,
            // `unshare` exits when the namespace's first process and all others have exited.
            Api::Docker { .. } => {
                children(self.pid()?).into_iter().try_for_each(|pid| signal(pid, Signal::SIGKILL))?;
            }
        }
        tokio::time::timeout(TIMEOUT, self.process.wait()).await.context("the process did not exit")??;
        Ok(self.data.close()?)
    }
}

fn spawn(command: &mut Command) -> anyhow::Result<Child> {
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).kill_on_drop(true);
    command.spawn().with_context(|| format!("failed to run {}", command.as_std().get_program().display()))
}
