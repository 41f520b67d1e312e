//! What an agent remembers across restarts: who it is, and its tasks.
//!
//! **Invariants**
//! - [`Checkpoint::sync`] returns after everything put before it is on the disk, by a real fdatasync: sled's own flush
//!   leaves its pages to the kernel. Only a disk without room is not waited for: what it did not take is written down later.
//! - A record that cannot be read is left out with a warning: what runs is found by the runtime's list, and what should run
//!   is told by the masters, so the loss of a record loses nothing but time.

mod disk;
mod location;
mod memory;
mod record;
mod room;
mod store;

pub use location::StateLocation;

pub use memory::MemoryCheckpoint;
pub(crate) use record::{Identity, TaskMemory, assigned as record_assigned};

use crate::error::AgentError;
use barque_model::TaskId;
use barque_model::limits::SESSIONS_PER_START;
use barque_proto::agent::v1::DoorRecord;
use barque_runtime::LogPosition;
use prost::Message;
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use store::Records;

/// Where in its directory an agent keeps its memory.
const FOLDER: &str = "checkpoint";
const IDENTITY: &[u8] = b"identity";
/// When a master was heard last: milliseconds of the boot clock.
const HEARD: &[u8] = b"heard";
/// How containers find the agent.
const DOOR: &[u8] = b"door";
const TASK_PREFIX: &[u8] = b"task/";
/// Before the task and the container of a log that is being delivered.
const LOG_PREFIX: &[u8] = b"log/";

/// The agent's memory. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Checkpoint {
    records: Arc<dyn Records>,
    location: String,
}

/// What was remembered.
#[derive(Debug, Default)]
pub(crate) struct Remembered {
    pub(crate) identity: Identity,
    pub(crate) tasks: BTreeMap<TaskId, TaskMemory>,
    /// When a master was heard last, on the boot clock.
    pub(crate) heard: Option<Duration>,
    /// How far the logs of containers have been delivered.
    pub(crate) delivered: BTreeMap<LogKey, LogPosition>,
    pub(crate) door: DoorRecord,
}

impl Checkpoint {
    /// Opens it; one agent at a time.
    pub(crate) async fn open(location: &StateLocation) -> Result<Self, AgentError> {
        match location {
            StateLocation::Memory(memory) => {
                Ok(Self { records: Arc::new(memory.clone()), location: "memory".to_owned() })
            }
            StateLocation::Directory(dir) => {
                let location = dir.display().to_string();
                let opened = disk::Disk::open(dir.join(FOLDER)).await;
                let disk =
                    opened.map_err(|source| AgentError::State { location: location.clone(), source })?;
                Ok(Self { records: Arc::new(disk), location })
            }
        }
    }

    /// Everything that was remembered.
    pub(crate) fn read(&self) -> Result<Remembered, AgentError> {
        let mut remembered = Remembered::default();
        for (key, value) in self.records.all().map_err(|source| self.failed(source))? {
            if key == IDENTITY {
                match Identity::decode(&value) {
                    Ok(identity) => {
                        let starts = identity.session_number / SESSIONS_PER_START + 1;
                        let session_number = starts.saturating_mul(SESSIONS_PER_START);
                        remembered.identity = Identity { session_number, ..identity };
                    }
                    // Without it the agent would register a second time and lose what runs here.
                    Err(error) => return Err(self.failed(io::Error::new(io::ErrorKind::InvalidData, error))),
                }
            } else if key == HEARD {
                let bytes = value.as_slice().try_into().ok();
                remembered.heard = bytes.map(|bytes| Duration::from_millis(u64::from_le_bytes(bytes)));
            } else if key.starts_with(LOG_PREFIX) {
                remembered.delivered.extend(delivered(&key, &value));
            } else if key == DOOR {
                let door = DoorRecord::decode(value.as_slice());
                remembered.door =
                    door.map_err(|error| self.failed(io::Error::new(io::ErrorKind::InvalidData, error)))?;
            } else if key.starts_with(TASK_PREFIX) {
                match TaskMemory::decode(&value) {
                    Ok(memory) => drop(remembered.tasks.insert(memory.task.id, memory)),
                    Err(error) => {
                        tracing::warn!(%error, "a remembered task cannot be read and is left to the masters")
                    }
                }
            }
        }
        Ok(remembered)
    }

    /// Remembers who the agent is, durably.
    pub(crate) async fn put_identity(&self, identity: &Identity) -> Result<(), AgentError> {
        self.note_identity(identity)?;
        self.sync().await
    }

    /// Remembers who the agent is; durable soon.
    pub(crate) fn note_identity(&self, identity: &Identity) -> Result<(), AgentError> {
        let value = identity.to_record().encode_to_vec();
        self.records.put(IDENTITY.to_vec(), Some(value)).map_err(|source| self.failed(source))
    }

    /// Remembers when a master was heard. Never waits for the disk: a machine that loses it has lost its containers too.
    pub(crate) fn note_heard(&self, heard: Duration) -> Result<(), AgentError> {
        let ms = u64::try_from(heard.as_millis()).unwrap_or(u64::MAX);
        self.records.put(HEARD.to_vec(), Some(ms.to_le_bytes().into())).map_err(|source| self.failed(source))
    }

    /// Remembers how far a log has been delivered, or forgets it; durable soon.
    pub(crate) fn note_delivered(&self, log: &LogKey, to: Option<LogPosition>) -> Result<(), AgentError> {
        let value = to.map(|LogPosition(first, second)| [first.to_be_bytes(), second.to_be_bytes()].concat());
        self.records.put(log_key(log), value).map_err(|source| self.failed(source))
    }

    /// Remembers how containers find the agent, durably.
    pub(crate) async fn put_door(&self, door: &DoorRecord) -> Result<(), AgentError> {
        let record = Some(door.encode_to_vec());
        self.records.put(DOOR.to_vec(), record).map_err(|source| self.failed(source))?;
        self.sync().await
    }

    /// Remembers a task; durable soon.
    pub(crate) fn put_task(&self, id: TaskId, record: Vec<u8>) -> Result<(), AgentError> {
        self.records.put(task_key(id), Some(record)).map_err(|source| self.failed(source))
    }

    /// Forgets a task.
    pub(crate) fn forget_task(&self, id: TaskId) -> Result<(), AgentError> {
        self.records.put(task_key(id), None).map_err(|source| self.failed(source))
    }

    /// Waits until all that was put is on the disk, unless that has no room.
    pub(crate) async fn sync(&self) -> Result<(), AgentError> {
        self.records.sync().await.map_err(|source| self.failed(source))
    }

    fn failed(&self, source: io::Error) -> AgentError {
        AgentError::State { location: self.location.clone(), source }
    }
}

fn log_key((task, container): &LogKey) -> Vec<u8> {
    [LOG_PREFIX, format!("{task}/{container}").as_bytes()].concat()
}

/// What [`Checkpoint::note_delivered`] has written.
fn delivered(key: &[u8], value: &[u8]) -> Option<(LogKey, LogPosition)> {
    let (task, container) = std::str::from_utf8(key.strip_prefix(LOG_PREFIX)?).ok()?.split_once('/')?;
    let (first, second) = value.split_first_chunk()?;
    let position = LogPosition(u64::from_be_bytes(*first), u64::from_be_bytes(second.try_into().ok()?));
    Some(((task.parse().ok()?, container.to_owned()), position))
}

fn task_key(id: TaskId) -> Vec<u8> {
    [TASK_PREFIX, id.to_string().as_bytes()].concat()
}

/// A container of a task.
pub(crate) type LogKey = (TaskId, String);
