//! The state that an agent persists across restarts: its identity, its tasks and an encrypted task network.
//!
//! **Invariants**
//! - [`Checkpoint::sync`] returns after all earlier writes are durable. It uses a real fdatasync, because
//!   sled's own flush leaves pages in the kernel's cache. The only exception is a full disk, in which case
//!   the changes are written later.
//! - An unreadable task record is skipped with a warning. The runtime's list shows what is running and the
//!   masters send the desired state, so losing a record costs only time.

mod disk;
mod location;
mod memory;
mod record;
mod reserve;
mod store;

pub use location::StateLocation;

pub use memory::MemoryCheckpoint;
pub(crate) use record::{Identity, TaskState, assigned as record_assigned};

use crate::error::AgentError;
use barque_model::limits::SESSIONS_PER_START;
use barque_model::{TaskId, Timestamp};
use barque_proto::agent::v1::{MetadataListenerRecord, TaskNetwork};
use barque_runtime::LogPosition;
use prost::Message;
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use store::Records;

/// The checkpoint's subdirectory in the agent's data directory.
const DIRECTORY: &str = "checkpoint";
const IDENTITY: &[u8] = b"identity";
/// Key of the time of last contact with a master, in milliseconds of the boot clock.
const LAST_CONTACT: &[u8] = b"heard";
/// Key of the metadata endpoint's settings.
const METADATA_ENDPOINT: &[u8] = b"door"; // vocabulary: a stored key
/// Key of the task network, which is stored only while it is encrypted.
const TASK_NETWORK: &[u8] = b"network";
const TASK_PREFIX: &[u8] = b"task/";
/// Key prefix of log delivery positions, followed by the task and container.
const LOG_PREFIX: &[u8] = b"log/";
/// Key prefix of the SSM commands that the agent has received, followed by the command ID.
const COMMAND_PREFIX: &[u8] = b"command/";

/// A handle to the agent's persistent state. It is cheap to clone.
#[derive(Clone)]
pub(crate) struct Checkpoint {
    records: Arc<dyn Records>,
    location: String,
}

/// The state restored from a checkpoint.
#[derive(Debug, Default)]
pub(crate) struct RestoredState {
    pub(crate) identity: Identity,
    pub(crate) tasks: BTreeMap<TaskId, TaskState>,
    /// The time of last contact with a master, on the boot clock.
    pub(crate) last_contact: Option<Duration>,
    /// The delivery position of each container log.
    pub(crate) log_positions: BTreeMap<LogKey, LogPosition>,
    pub(crate) metadata_endpoint: MetadataListenerRecord,
    /// The expiry of each SSM command that the agent has received, by command ID.
    pub(crate) ssm_commands: BTreeMap<String, Timestamp>,
    /// The last task network, if it was encrypted.
    pub(crate) task_network: Option<TaskNetwork>,
}

impl Checkpoint {
    /// Opens the checkpoint. Only one agent may have it open.
    pub(crate) async fn open(location: &StateLocation) -> Result<Self, AgentError> {
        match location {
            StateLocation::Memory(memory) => {
                Ok(Self { records: Arc::new(memory.clone()), location: "memory".to_owned() })
            }
            StateLocation::Directory(dir) => {
                let location = dir.display().to_string();
                let opened = disk::Disk::open(dir.join(DIRECTORY)).await;
                let disk =
                    opened.map_err(|source| AgentError::State { location: location.clone(), source })?;
                Ok(Self { records: Arc::new(disk), location })
            }
        }
    }

    /// Reads the whole checkpoint.
    pub(crate) fn read(&self) -> Result<RestoredState, AgentError> {
        let mut restored = RestoredState::default();
        for (key, value) in self.records.all().map_err(|source| self.state_error(source))? {
            if key == IDENTITY {
                match Identity::decode(&value) {
                    Ok(identity) => {
                        let starts = identity.session_number / SESSIONS_PER_START + 1;
                        let session_number = starts.saturating_mul(SESSIONS_PER_START);
                        restored.identity = Identity { session_number, ..identity };
                    }
                    // Without its identity the agent would register again and orphan its running tasks.
                    Err(error) => {
                        return Err(self.state_error(io::Error::new(io::ErrorKind::InvalidData, error)));
                    }
                }
            } else if key == LAST_CONTACT {
                let bytes = value.as_slice().try_into().ok();
                restored.last_contact = bytes.map(|bytes| Duration::from_millis(u64::from_le_bytes(bytes)));
            } else if key.starts_with(LOG_PREFIX) {
                restored.log_positions.extend(decode_log_position(&key, &value));
            } else if let Some(id) = key.strip_prefix(COMMAND_PREFIX) {
                let expires_at = Timestamp(value.as_slice().try_into().map_or(u64::MAX, u64::from_le_bytes));
                restored.ssm_commands.insert(String::from_utf8_lossy(id).into_owned(), expires_at);
            } else if key == METADATA_ENDPOINT {
                let metadata_endpoint = MetadataListenerRecord::decode(value.as_slice());
                restored.metadata_endpoint = metadata_endpoint
                    .map_err(|error| self.state_error(io::Error::new(io::ErrorKind::InvalidData, error)))?;
            } else if key == TASK_NETWORK {
                let network = TaskNetwork::decode(value.as_slice());
                let network = network
                    .map_err(|error| self.state_error(io::Error::new(io::ErrorKind::InvalidData, error)))?;
                restored.task_network = Some(network);
            } else if key.starts_with(TASK_PREFIX) {
                match TaskState::decode(&value) {
                    Ok(memory) => drop(restored.tasks.insert(memory.task.id, memory)),
                    Err(error) => {
                        tracing::warn!(%error, "failed to decode a checkpointed task; relying on the masters' assignment")
                    }
                }
            }
        }
        Ok(restored)
    }

    /// Stores the agent's identity and waits until it is durable.
    pub(crate) async fn persist_identity(&self, identity: &Identity) -> Result<(), AgentError> {
        self.put_identity_deferred(identity)?;
        self.sync().await
    }

    /// Stores the agent's identity without waiting for the disk.
    pub(crate) fn put_identity_deferred(&self, identity: &Identity) -> Result<(), AgentError> {
        let value = identity.to_record().encode_to_vec();
        self.records.put(IDENTITY.to_vec(), Some(value)).map_err(|source| self.state_error(source))
    }

    /// Stores the time of last contact with a master. It never waits for the disk, because a crash that loses
    /// this write also stops the containers.
    pub(crate) fn put_last_contact(&self, last_contact: Duration) -> Result<(), AgentError> {
        let ms = u64::try_from(last_contact.as_millis()).unwrap_or(u64::MAX);
        self.records
            .put(LAST_CONTACT.to_vec(), Some(ms.to_le_bytes().into()))
            .map_err(|source| self.state_error(source))
    }

    /// Stores or deletes a log's delivery position without waiting for the disk.
    pub(crate) fn put_log_position(
        &self,
        log: &LogKey,
        position: Option<LogPosition>,
    ) -> Result<(), AgentError> {
        let value =
            position.map(|LogPosition(first, second)| [first.to_be_bytes(), second.to_be_bytes()].concat());
        self.records.put(log_key(log), value).map_err(|source| self.state_error(source))
    }

    /// Stores the metadata endpoint's settings and waits until they are durable.
    pub(crate) async fn persist_metadata_endpoint(
        &self,
        metadata_endpoint: &MetadataListenerRecord,
    ) -> Result<(), AgentError> {
        let record = Some(metadata_endpoint.encode_to_vec());
        self.records.put(METADATA_ENDPOINT.to_vec(), record).map_err(|source| self.state_error(source))?;
        self.sync().await
    }

    /// Stores or deletes the task network without waiting for the disk.
    pub(crate) fn put_task_network(&self, network: Option<&TaskNetwork>) -> Result<(), AgentError> {
        let value = network.map(Message::encode_to_vec);
        self.records.put(TASK_NETWORK.to_vec(), value).map_err(|source| self.state_error(source))
    }

    /// Stores or deletes the expiry of an SSM command without waiting for the disk.
    pub(crate) fn put_ssm_command(&self, id: &str, expires_at: Option<Timestamp>) -> Result<(), AgentError> {
        let key = [COMMAND_PREFIX, id.as_bytes()].concat();
        let value = expires_at.map(|at| at.0.to_le_bytes().into());
        self.records.put(key, value).map_err(|source| self.state_error(source))
    }

    /// Stores a task without waiting for the disk.
    pub(crate) fn put_task(&self, id: TaskId, record: Vec<u8>) -> Result<(), AgentError> {
        self.records.put(task_key(id), Some(record)).map_err(|source| self.state_error(source))
    }

    /// Deletes a task.
    pub(crate) fn delete_task(&self, id: TaskId) -> Result<(), AgentError> {
        self.records.put(task_key(id), None).map_err(|source| self.state_error(source))
    }

    /// Waits until all earlier changes are durable, unless the disk is full.
    pub(crate) async fn sync(&self) -> Result<(), AgentError> {
        self.records.sync().await.map_err(|source| self.state_error(source))
    }

    /// Waits until all earlier changes are durable, and fails if the disk is full.
    pub(crate) async fn sync_strictly(&self) -> Result<(), AgentError> {
        self.sync().await?;
        if self.records.is_full() { Err(self.state_error(io::ErrorKind::StorageFull.into())) } else { Ok(()) }
    }

    fn state_error(&self, source: io::Error) -> AgentError {
        AgentError::State { location: self.location.clone(), source }
    }
}

fn log_key((task, container): &LogKey) -> Vec<u8> {
    [LOG_PREFIX, format!("{task}/{container}").as_bytes()].concat()
}

/// Decodes a record written by [`Checkpoint::put_log_position`].
fn decode_log_position(key: &[u8], value: &[u8]) -> Option<(LogKey, LogPosition)> {
    let (task, container) = std::str::from_utf8(key.strip_prefix(LOG_PREFIX)?).ok()?.split_once('/')?;
    let (first, second) = value.split_first_chunk()?;
    let position = LogPosition(u64::from_be_bytes(*first), u64::from_be_bytes(second.try_into().ok()?));
    Some(((task.parse().ok()?, container.to_owned()), position))
}

fn task_key(id: TaskId) -> Vec<u8> {
    [TASK_PREFIX, id.to_string().as_bytes()].concat()
}

/// A task ID and container name.
pub(crate) type LogKey = (TaskId, String);
