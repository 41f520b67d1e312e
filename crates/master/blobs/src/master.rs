//! Access to the files of any master: directly for this one, and through `BlobService` for the others.

use crate::disk::Disk;
use crate::pool::{Connection, Pool};
use crate::{Blobs, Content};
use barque_identity::Security;
use barque_proto::blobs::v1::blob_service_client::BlobServiceClient;
use barque_proto::blobs::v1::{File, ListFilesRequest, ReadFileRequest, WriteFileRequest};
use futures::{Stream, StreamExt, TryStreamExt};
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::io;
use std::ops::Range;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::{Notify, mpsc};
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Response, Status, Streaming};

/// Timeout for another master to start a response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout for each message of a response.
const MESSAGE_TIMEOUT: Duration = Duration::from_secs(30);

/// A member of the Raft cluster.
#[derive(Debug)]
pub(crate) struct Master {
    pub(crate) id: u64,
    pub(crate) name: String,
    pub(crate) is_voter: bool,
    /// Whether the master is this one, or takes part in Raft.
    pub(crate) responds: bool,
    /// Whether the master is or can become a voter, and therefore keeps a copy of every file.
    pub(crate) keeps_copies: bool,
    /// How long the master's last slow block took. It is zero until a read through this value has been slow, and the
    /// maximum for a master that does not respond.
    pub(crate) delay: Mutex<Duration>,
    access: Access,
}

#[derive(Debug)]
enum Access {
    Local(Arc<Disk>, Arc<Notify>),
    Remote(Remote),
}

#[derive(Debug)]
struct Remote {
    security: Security,
    address: String,
    /// The connections for writes.
    pool: Arc<Pool>,
    /// The connection for reads. Each value has its own, because a stream that is read slowly would block the others.
    channel: OnceLock<Channel>,
}

impl Blobs {
    /// Returns the members in the order in which reads try them: this master, then the reachable ones.
    pub(crate) fn masters(&self) -> Vec<Arc<Master>> {
        let status = self.replica.consensus().status();
        let health = self.replica.consensus().member_health();
        self.pool.prune(|(id, address)| status.members.get(id).is_some_and(|it| it.control_addr == *address));

        let is_reachable = |id| health.get(&id).is_some_and(|member| member.is_reachable);
        let masters = status.members.into_iter().map(|(id, node)| {
            let access = if id == status.node_id {
                Access::Local(Arc::clone(&self.disk), Arc::clone(&self.repair_requested))
            } else {
                let security = self.security.clone();
                let address = node.control_addr;
                Access::Remote(Remote {
                    security,
                    address,
                    pool: Arc::clone(&self.pool),
                    channel: OnceLock::new(),
                })
            };
            let is_voter = status.voters.contains(&id);
            let responds = id == status.node_id || is_reachable(id);
            let delay = Mutex::new(if responds { Duration::ZERO } else { Duration::MAX });
            Arc::new(Master {
                id,
                name: node.name,
                is_voter,
                responds,
                keeps_copies: !node.non_voter,
                delay,
                access,
            })
        });
        let mut masters: Vec<_> = masters.collect();
        masters.sort_by_key(|master| (!master.is_local(), !is_reachable(master.id), !master.is_voter));
        masters
    }
}

impl Master {
    pub(crate) const fn is_local(&self) -> bool {
        matches!(self.access, Access::Local(..))
    }

    /// Stores the file that `messages` carry, and returns once it is synced.
    pub(crate) async fn write(&self, messages: mpsc::Receiver<WriteFileRequest>) -> io::Result<()> {
        let messages = ReceiverStream::new(messages);
        match &self.access {
            Access::Local(disk, _) => disk.receive(messages.map(Ok)).await,
            Access::Remote(remote) => {
                let target = (self.id, remote.address.clone());
                let connection = match remote.pool.take(&target) {
                    Some(connection) => connection,
                    None => Connection::new(target, remote.connect()?),
                };
                let mut client = BlobServiceClient::new(connection.channel.clone());
                client.write_file(messages).await.map_err(from_status)?;
                remote.pool.put(connection);
                Ok(())
            }
        }
    }

    pub(crate) async fn read(&self, file: &File, range: Range<u64>) -> io::Result<Content> {
        match &self.access {
            Access::Local(disk, _) => disk.read(file, range).await,
            Access::Remote(remote) => {
                let request =
                    ReadFileRequest { file: Some(file.clone()), start: range.start, end: range.end };
                let responses = responses(remote.reader()?.read_file(request)).await?;
                Ok(responses.map_ok(|response| response.data).boxed())
            }
        }
    }

    /// Returns the IDs of the master's intact files.
    pub(crate) async fn list(&self, start_repair: bool) -> io::Result<BTreeSet<String>> {
        match &self.access {
            Access::Local(disk, repair_requested) => {
                if start_repair {
                    repair_requested.notify_one();
                }
                Ok(disk.intact_ids())
            }
            Access::Remote(remote) => {
                let request = ListFilesRequest { start_repair };
                let responses = responses(remote.reader()?.list_files(request)).await?;
                Ok(responses.map_ok(|response| response.ids).try_concat().await?.into_iter().collect())
            }
        }
    }

    /// Adds the master's name to an error.
    pub(crate) fn context(&self, error: &io::Error) -> io::Error {
        io::Error::new(error.kind(), format!("{}: {error}", self.name))
    }
}

impl Remote {
    fn connect(&self) -> io::Result<Channel> {
        let endpoint = Endpoint::from_shared(format!("http://{}", self.address)).map_err(io::Error::other)?;
        Ok(self.security.connect_lazy(&endpoint))
    }

    fn reader(&self) -> io::Result<BlobServiceClient<Channel>> {
        let channel = self.channel.get().cloned().map_or_else(|| self.connect(), Ok)?;
        Ok(BlobServiceClient::new(self.channel.get_or_init(|| channel).clone()))
    }
}

/// Starts a call with a streaming response, and applies the timeouts.
async fn responses<T: Send + 'static>(
    call: impl Future<Output = Result<Response<Streaming<T>>, Status>>,
) -> io::Result<futures::stream::BoxStream<'static, io::Result<T>>> {
    let messages = tokio::time::timeout(RESPONSE_TIMEOUT, call).await?.map_err(from_status)?.into_inner();
    Ok(with_timeout(messages).boxed())
}

/// The timeout starts when the next message is requested, so a slow consumer does not cause it.
fn with_timeout<T>(messages: Streaming<T>) -> impl Stream<Item = io::Result<T>> {
    futures::stream::try_unfold(messages, |mut messages| async move {
        let message =
            tokio::time::timeout(MESSAGE_TIMEOUT, messages.message()).await?.map_err(from_status)?;
        Ok(message.map(|message| (message, messages)))
    })
}

pub(crate) fn from_status(status: Status) -> io::Error {
    let kinds =
        [(Code::NotFound, io::ErrorKind::NotFound), (Code::ResourceExhausted, io::ErrorKind::StorageFull)];
    let kind = kinds.into_iter().find(|(code, _)| *code == status.code());
    io::Error::new(kind.map_or(io::ErrorKind::Other, |(_, kind)| kind), status.message())
}

/// Joins the errors of several masters into one message.
pub(crate) fn describe(errors: &[io::Error]) -> String {
    errors.iter().map(ToString::to_string).collect::<Vec<_>>().join("; ")
}

pub(crate) const fn majority(voters: usize) -> usize {
    voters / 2 + 1
}
