//! `barque port-forward`.

use crate::argument::ArgumentError;
use crate::connection::Target;
use crate::container::ContainerName;
use crate::error::Error;
use crate::output::print;
use barque_proto::control::v1::connect_port_response::Message as Response;
use barque_proto::control::v1::task_service_client::TaskServiceClient;
use barque_proto::control::v1::{ConnectPortRequest, GetTaskRequest};
use barque_proto::types::v1::Task;
use clap::Args;
use std::convert::Infallible;
use std::net::Ipv4Addr;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::OwnedReadHalf;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, mpsc};
use tokio::task::JoinSet;
use tokio_stream::wrappers::ReceiverStream;

/// Maximum concurrent connections per port, which matches the agent's limit.
const CONNECTIONS_MAX: usize = 256;
/// Size of the read buffer.
const READ_BYTES: usize = 32 * 1024;
/// Maximum chunks queued for the master, so that a slow container applies backpressure to its client.
const QUEUED_CHUNKS_MAX: usize = 8;
/// Retry backoff after a failed `accept`.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(20);
/// Interval at which the task's status is polled.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Options of `barque port-forward`.
#[derive(Debug, Args)]
pub struct PortForward {
    /// TASK or TASK/CONTAINER, where TASK is an ID, a unique ID prefix, an ARN, or a service for its oldest task;
    /// defaults to the first essential container
    container: ContainerName,
    /// [LOCAL:]REMOTE: a local port, bound to localhost, and a container port, whether published or not.
    /// `:80` picks a free local port
    #[arg(required = true, value_name = "PORT")]
    ports: Vec<PortPair>,
    /// Cluster name
    #[arg(long, default_value = "default")]
    cluster: String,
    #[command(flatten)]
    target: Target,
}

/// A local port and the container port that it forwards to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct PortPair {
    /// 0 picks a free port.
    local: u16,
    remote: u16,
}

impl FromStr for PortPair {
    type Err = ArgumentError;

    fn from_str(text: &str) -> Result<Self, ArgumentError> {
        let (local, remote) = text.split_once(':').unwrap_or((text, text));
        let port = |text: &str| text.parse().ok().filter(|port| *port > 0);
        let local = if local.is_empty() { Some(0) } else { port(local) };
        let ports = local.zip(port(remote)).map(|(local, remote)| Self { local, remote });
        ports.ok_or_else(|| ArgumentError::PortPair(text.to_owned()))
    }
}

/// The container that connections are forwarded to.
struct Container {
    target: Target,
    cluster: String,
    name: ContainerName,
}

impl PortForward {
    /// Runs until an error occurs or the task stops, which is also reported as an error.
    pub(super) async fn run(mut self) -> Result<(), Error> {
        let channel = self.target.connect().await?;
        self.container.task = super::task::resolve(&channel, &self.cluster, self.container.task).await?;
        drop(channel);

        let container =
            Arc::new(Container { target: self.target, cluster: self.cluster, name: self.container });
        if let Some(message) = stop_message(&container.task().await?) {
            return Err(Error::NotReached(message));
        }
        let mut forwarding = JoinSet::new();
        for PortPair { local, remote } in self.ports {
            let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, local)).await.map_err(|error| {
                Error::Input(format!(
                    "failed to listen on local port {local}: {error}; use `:{remote}` to pick a free port"
                ))
            })?;
            print(&format!("{} -> {remote}", listener.local_addr()?))?;
            forwarding.spawn(forward(listener, Arc::clone(&container), remote));
        }
        loop {
            // Poll any master and ignore errors, so that forwarding survives a master failure or the loss of
            // the leader.
            if let Ok(task) = container.task().await
                && let Some(message) = stop_message(&task)
            {
                return Err(Error::NotReached(message));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

/// Returns an error message if the task has stopped.
fn stop_message(task: &Task) -> Option<String> {
    let has_ended = matches!(task.last_status.as_str(), "DEPROVISIONING" | "STOPPED");
    let reason = Some(&task.stopped_reason).filter(|reason| !reason.is_empty());
    let reason = reason.map(|reason| format!(": {reason}")).unwrap_or_default();
    has_ended.then(|| format!("task {} has stopped{reason}", task.id))
}

impl Container {
    async fn task(&self) -> Result<Task, Error> {
        let mut client = TaskServiceClient::new(self.target.connect().await?);
        let cluster = self.cluster.clone();
        let task = self.name.task.clone();
        let found = client.get_task(GetTaskRequest { cluster, task, stale: true }).await?.into_inner();
        Ok(found.task.and_then(|view| view.task).unwrap_or_default())
    }

    /// Relays one connection until it closes. Each uses its own connection to a master, so that none blocks
    /// another.
    async fn relay(&self, port: u16, peer: TcpStream) -> Result<(), Error> {
        let mut client = TaskServiceClient::new(self.target.connect().await?);
        let (requests, rx) = mpsc::channel(QUEUED_CHUNKS_MAX);
        let first = ConnectPortRequest {
            cluster: self.cluster.clone(),
            task: self.name.task.clone(),
            container: self.name.container.clone(),
            port: port.into(),
            ..ConnectPortRequest::default()
        };
        // The new channel has capacity for the first message.
        let _ = requests.try_send(first);
        let mut responses = client.connect_port(ReceiverStream::new(rx)).await?.into_inner();
        peer.set_nodelay(true)?;
        let (from_peer, mut to_peer) = peer.into_split();
        let receiving = async {
            while let Some(response) = responses.message().await? {
                match response.message {
                    Some(Response::Output(data)) => to_peer.write_all(&data).await?,
                    Some(Response::OutputEnd(_)) => to_peer.shutdown().await?,
                    None => {}
                }
            }
            Ok(())
        };
        tokio::select! {
            result = receiving => result,
            Err(error) = forward_input(from_peer, requests) => Err(error.into()),
        }
    }
}

/// Accepts and forwards connections to a local port indefinitely.
async fn forward(listener: TcpListener, container: Arc<Container>, port: u16) -> Infallible {
    let slots = Arc::new(Semaphore::new(CONNECTIONS_MAX));
    let mut connections = JoinSet::new();
    loop {
        let accepted = tokio::select! {
            accepted = listener.accept(), if slots.available_permits() > 0 => accepted,
            Some(_) = connections.join_next() => continue,
        };
        let Ok((peer, _)) = accepted else {
            // Probably out of file descriptors; wait for some to be released.
            tokio::time::sleep(ACCEPT_BACKOFF).await;
            continue;
        };
        let container = Arc::clone(&container);
        let permit = Arc::clone(&slots).try_acquire_owned();
        connections.spawn(async move {
            let _permit = permit;
            match container.relay(port, peer).await {
                // An I/O error means that the local client disconnected, which is not worth reporting.
                Ok(()) | Err(Error::Io(_)) => {}
                Err(error) => eprintln!("barque: {error}"),
            }
        });
    }
}

/// Forwards the local client's data until it closes its side.
async fn forward_input(
    mut from_peer: OwnedReadHalf,
    requests: mpsc::Sender<ConnectPortRequest>,
) -> std::io::Result<()> {
    let mut buffer = vec![0; READ_BYTES];
    loop {
        let count = from_peer.read(&mut buffer).await?;
        let input = buffer[..count].to_vec().into();
        let request = ConnectPortRequest { input, ..ConnectPortRequest::default() };
        // Dropping the sender signals the end of input.
        if count == 0 || requests.send(request).await.is_err() {
            return Ok(());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_port_or_port_pair() {
        for (text, local, remote) in [("80", 80, 80), ("8080:80", 8080, 80), (":80", 0, 80)] {
            assert_eq!(text.parse(), Ok(PortPair { local, remote }));
        }
        for invalid in ["", ":", "80:", "0", "8080:0", "1:2:3", "70000", "http"] {
            assert!(invalid.parse::<PortPair>().is_err(), "{invalid}");
        }
    }
}
