//! `barque port-forward`.

use crate::argument::ArgumentError;
use crate::connection::Target;
use crate::container::ContainerName;
use crate::error::Error;
use crate::output::print;
use barque_proto::control::v1::connect_port_response::Message as Response;
use barque_proto::control::v1::tasks_client::TasksClient;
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

/// Connections under way for each port at most: as many as an agent serves.
const CONNECTIONS_MAX: usize = 256;
/// Bytes read at once.
const READ_BYTES: usize = 32 * 1024;
/// Pieces that may wait for the master: a slow container slows its client down.
const PIECES_MAX: usize = 8;
/// Before a connection is accepted that could not be.
const ACCEPT_PAUSE: Duration = Duration::from_millis(20);
/// How often the task is looked at.
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// Options of `barque port-forward`.
#[derive(Debug, Args)]
pub struct PortForward {
    /// TASK or TASK/CONTAINER: the task's id, a unique beginning of it, or its ARN; the first essential container if none is named
    container: ContainerName,
    /// [HERE:]THERE: a port of this machine, for this machine only, and the port in the container, published or not. `:80` takes any free
    /// one
    #[arg(required = true, value_name = "PORT")]
    ports: Vec<Ports>,
    /// The cluster
    #[arg(long, default_value = "default")]
    cluster: String,
    #[command(flatten)]
    target: Target,
}

/// A port here and the one it leads to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Ports {
    /// 0 for any.
    here: u16,
    there: u16,
}

impl FromStr for Ports {
    type Err = ArgumentError;

    fn from_str(text: &str) -> Result<Self, ArgumentError> {
        let (here, there) = text.split_once(':').unwrap_or((text, text));
        let port = |text: &str| text.parse().ok().filter(|port| *port > 0);
        let here = if here.is_empty() { Some(0) } else { port(here) };
        let ports = here.zip(port(there)).map(|(here, there)| Self { here, there });
        ports.ok_or_else(|| ArgumentError::PortPair(text.to_owned()))
    }
}

/// Where connections lead.
struct Container {
    target: Target,
    cluster: String,
    name: ContainerName,
}

impl PortForward {
    /// Ends only with an error, at the latest when the task has stopped.
    pub(super) async fn run(self) -> Result<(), Error> {
        let container =
            Arc::new(Container { target: self.target, cluster: self.cluster, name: self.container });
        if let Some(why) = stopped(&container.task().await?) {
            return Err(Error::NotReached(why));
        }
        let mut forwarding = JoinSet::new();
        for Ports { here, there } in self.ports {
            let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, here)).await.map_err(|error| {
                Error::Input(format!(
                    "cannot listen on port {here} here: {error}; `:{there}` takes a free one"
                ))
            })?;
            print(&format!("{} -> {there}", listener.local_addr()?))?;
            forwarding.spawn(forward(listener, Arc::clone(&container), there));
        }
        loop {
            // Whichever master answers: this ends neither with one that dies, nor with one that knows no leader.
            if let Ok(task) = container.task().await
                && let Some(why) = stopped(&task)
            {
                return Err(Error::NotReached(why));
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }
}

/// Why a task takes no connections any more.
fn stopped(task: &Task) -> Option<String> {
    let has_ended = matches!(task.last_status.as_str(), "DEPROVISIONING" | "STOPPED");
    let reason = Some(&task.stopped_reason).filter(|reason| !reason.is_empty());
    let reason = reason.map(|reason| format!(": {reason}")).unwrap_or_default();
    has_ended.then(|| format!("task {} has stopped{reason}", task.id))
}

impl Container {
    async fn task(&self) -> Result<Task, Error> {
        let mut client = TasksClient::new(self.target.connect().await?);
        let (cluster, task) = (self.cluster.clone(), self.name.task.clone());
        let found = client.get_task(GetTaskRequest { cluster, task, stale: true }).await?.into_inner();
        Ok(found.task.and_then(|view| view.task).unwrap_or_default())
    }

    /// Carries one connection to its end. It has one of its own to a master, too: none waits for another.
    async fn carry(&self, port: u16, peer: TcpStream) -> Result<(), Error> {
        let mut client = TasksClient::new(self.target.connect().await?);
        let (requests, rx) = mpsc::channel(PIECES_MAX);
        let first = ConnectPortRequest {
            cluster: self.cluster.clone(),
            task: self.name.task.clone(),
            container: self.name.container.clone(),
            port: port.into(),
            ..ConnectPortRequest::default()
        };
        // There is room for the first.
        let _ = requests.try_send(first);
        let mut responses = client.connect_port(ReceiverStream::new(rx)).await?.into_inner();
        peer.set_nodelay(true)?;
        let (from_peer, mut to_peer) = peer.into_split();
        let heard = async {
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
            ended = heard => ended,
            Err(error) = say(from_peer, requests) => Err(error.into()),
        }
    }
}

/// Takes connections to a port of this machine, for ever.
async fn forward(listener: TcpListener, container: Arc<Container>, port: u16) -> Infallible {
    let places = Arc::new(Semaphore::new(CONNECTIONS_MAX));
    let mut connections = JoinSet::new();
    loop {
        let accepted = tokio::select! {
            accepted = listener.accept(), if places.available_permits() > 0 => accepted,
            Some(_) = connections.join_next() => continue,
        };
        let Ok((peer, _)) = accepted else {
            // Out of descriptors: some will be free again.
            tokio::time::sleep(ACCEPT_PAUSE).await;
            continue;
        };
        let (container, place) = (Arc::clone(&container), Arc::clone(&places).try_acquire_owned());
        connections.spawn(async move {
            let _place = place;
            match container.carry(port, peer).await {
                // That a program here breaks off is its own affair.
                Ok(()) | Err(Error::Io(_)) => {}
                Err(error) => eprintln!("barque: {error}"),
            }
        });
    }
}

/// What a program here says, until it has no more to say.
async fn say(
    mut from_peer: OwnedReadHalf,
    requests: mpsc::Sender<ConnectPortRequest>,
) -> std::io::Result<()> {
    let mut buffer = vec![0; READ_BYTES];
    loop {
        let count = from_peer.read(&mut buffer).await?;
        let input = buffer[..count].to_vec().into();
        let request = ConnectPortRequest { input, ..ConnectPortRequest::default() };
        // To drop the sender says that there is no more.
        if count == 0 || requests.send(request).await.is_err() {
            return Ok(());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ports_are_one_or_two() {
        for (text, here, there) in [("80", 80, 80), ("8080:80", 8080, 80), (":80", 0, 80)] {
            assert_eq!(text.parse(), Ok(Ports { here, there }));
        }
        for wrong in ["", ":", "80:", "0", "8080:0", "1:2:3", "70000", "http"] {
            assert!(wrong.parse::<Ports>().is_err(), "{wrong}");
        }
    }
}
