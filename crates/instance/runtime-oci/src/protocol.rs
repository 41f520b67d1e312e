//! The protocol between the agent and a shim, over the shim's socket.
//!
//! A frame consists of a 4-byte big-endian length of the rest, a 1-byte kind and the payload.
//! [`Kind::Message`] frames carry JSON. After a [`Request::Exec`], the connection carries the command's
//! streams.
//!
//! Shims outlive agents, so a shim may be older than its agent. After the first release, fields may only be
//! added, and must have a default.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;

use barque_host::cgroup::Limits;
use barque_host::network::PortNat;
use barque_runtime::{LinuxSettings, RuntimeError, RuntimeErrorKind, Tmpfs};
use serde::{Deserialize, Serialize};

use super::cdi::Edits;
use super::layout::{ContainerRecord, ExitRecord, Port, StartedRecord};

/// Maximum frame size. A peer that announces a larger frame violates the protocol.
pub(crate) const FRAME_BYTES_MAX: usize = 4 << 20;
/// Size of the length and kind fields.
pub(crate) const HEADER_BYTES: usize = 5;

/// The type of a frame.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    /// JSON: [`Call`] to the shim, [`Message`] from it.
    Message,
    /// Standard input for a command.
    Stdin,
    /// End of a command's standard input.
    StdinEnd,
    /// A terminal size for a command, as JSON `[columns, rows]`.
    Resize,
    /// A signal for a command, as a JSON number.
    Signal,
    /// Standard output of a command.
    Stdout,
    /// Standard error of a command.
    Stderr,
    /// The exit code of a command, as JSON. This is the last frame.
    Exited,
}

impl Kind {
    const ALL: [Self; 8] = [
        Self::Message,
        Self::Stdin,
        Self::StdinEnd,
        Self::Resize,
        Self::Signal,
        Self::Stdout,
        Self::Stderr,
        Self::Exited,
    ];

    fn code(self) -> u8 {
        self as u8
    }

    fn from_code(code: u8) -> io::Result<Self> {
        let unknown = || io::Error::new(io::ErrorKind::InvalidData, format!("unknown frame kind {code}"));
        Self::ALL.get(usize::from(code)).copied().ok_or_else(unknown)
    }
}

/// Appends a frame to a buffer.
pub(crate) fn encode(out: &mut Vec<u8>, kind: Kind, payload: &[u8]) {
    let length = u32::try_from(payload.len() + 1).unwrap_or(u32::MAX);
    out.extend_from_slice(&length.to_be_bytes());
    out.push(kind.code());
    out.extend_from_slice(payload);
}

/// Appends a JSON message to a buffer.
pub(crate) fn encode_message(out: &mut Vec<u8>, message: &impl Serialize) -> io::Result<()> {
    let payload = serde_json::to_vec(message)?;
    if payload.len() >= FRAME_BYTES_MAX {
        return Err(io::Error::new(io::ErrorKind::InvalidData, "message exceeds 4 MiB"));
    }
    encode(out, Kind::Message, &payload);
    Ok(())
}

/// Removes and returns the first frame in a buffer, if it is complete.
pub(crate) fn decode(buffer: &mut Vec<u8>) -> io::Result<Option<(Kind, Vec<u8>)>> {
    let Some(header) = buffer.first_chunk::<HEADER_BYTES>() else { return Ok(None) };
    let (length, kind) = parse_header(*header)?;
    let end = HEADER_BYTES + length;
    if buffer.len() < end {
        return Ok(None);
    }
    let payload = buffer[HEADER_BYTES..end].to_vec();
    buffer.drain(..end);
    Ok(Some((kind, payload)))
}

/// Parses a frame header into the payload length and kind.
pub(crate) fn parse_header(header: [u8; HEADER_BYTES]) -> io::Result<(usize, Kind)> {
    let [a, b, c, d, code] = header;
    let length = u32::from_be_bytes([a, b, c, d]) as usize;
    if length == 0 || length > FRAME_BYTES_MAX {
        return Err(io::Error::new(
            io::ErrorKind::InvalidData,
            format!("invalid frame length of {length} bytes"),
        ));
    }
    Ok((length - 1, Kind::from_code(code)?))
}

/// A request with the ID that its reply will carry.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Call {
    pub(crate) id: u64,
    pub(crate) request: Request,
}

/// A request from the agent. Every request is idempotent.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Request {
    /// Mounts the container's root and prepares everything except its process.
    Create(Box<CreateContainer>),
    /// Creates the container's init process and holds it before `exec`, so that its network can be set up.
    Launch {
        name: String,
    },
    /// Binds the container's ports and lets its process run.
    Start {
        name: String,
    },
    /// Resets an exited container to the created state, keeping its files.
    Renew {
        name: String,
        /// The values of the container's secrets, for a shim that did not create it.
        secrets: BTreeMap<String, String>,
    },
    Signal {
        name: String,
        signal: i32,
    },
    Remove {
        name: String,
    },
    /// Kills and removes all containers, replies, and exits.
    Shutdown,
    /// Runs a command. The connection then carries its streams.
    Exec(Box<Exec>),
}

/// A fully resolved request to create a container.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct CreateContainer {
    pub(crate) record: ContainerRecord,
    /// The directory that contains `layers`.
    pub(crate) layers_dir: PathBuf,
    /// Layer directory names, lowest first.
    pub(crate) layers: Vec<String>,
    /// The executable and its arguments.
    pub(crate) args: Vec<String>,
    /// Environment variables as `NAME=value`.
    pub(crate) env: Vec<String>,
    /// Names of the variables in `env` that must not be written to disk.
    pub(crate) secret_names: Vec<String>,
    /// The absolute working directory.
    pub(crate) cwd: String,
    /// The user, as in a task definition. Names are resolved in the image.
    pub(crate) user: String,
    pub(crate) hostname: String,
    pub(crate) readonly_root: bool,
    pub(crate) privileged: bool,
    pub(crate) labels: BTreeMap<String, String>,
    pub(crate) limits: Limits,
    pub(crate) ports: Vec<Port>,
    /// Inclusive range of dynamic host ports.
    pub(crate) dynamic_ports: (u16, u16),
    /// The ports of that range that must not be chosen.
    #[serde(default)]
    pub(crate) excluded_host_ports: Vec<u16>,
    /// The NAT table for `ports`. Without one, the proxy serves all clients.
    pub(crate) nat: Option<PortNat>,
    /// Subnet of the task's bridge, such as `10.177.0.0/16`. Used when the shim connects the container
    /// itself.
    pub(crate) subnet: String,
    /// Path of the task's network namespace, set by the shim. Empty if the container has its own namespace.
    pub(crate) network_path: String,
    pub(crate) log_segment_bytes: u64,
    pub(crate) log_segments: usize,
    #[serde(rename = "log_keeps_undelivered")]
    pub(crate) log_retains_undelivered: bool,
    pub(crate) tmpfs: Vec<Tmpfs>,
    pub(crate) linux: LinuxSettings,
    /// GPU mounts and hooks. The GPU devices and variables are already merged into `linux` and `env`.
    #[serde(rename = "of_gpus")]
    pub(crate) gpu_edits: Edits,
    /// Whether to keep standard input open.
    pub(crate) interactive: bool,
    pub(crate) pseudo_terminal: bool,
}

impl CreateContainer {
    /// Returns a copy that can be stored.
    pub(crate) fn without_secrets(&self) -> Self {
        let is_secret = |variable: &str| {
            let has_name =
                |name: &String| variable.strip_prefix(name).is_some_and(|rest| rest.starts_with('='));
            self.secret_names.iter().any(has_name)
        };
        let env = self.env.iter().filter(|variable| !is_secret(variable)).cloned().collect();
        Self { env, ..self.clone() }
    }

    /// Reverses [`Self::without_secrets`].
    pub(crate) fn with_secrets(mut self, secrets: &BTreeMap<String, String>) -> Result<Self, Failure> {
        for name in &self.secret_names {
            let missing =
                || Failure::new(FailureKind::SecretsRequired, format!("the secret {name} is missing"));
            self.env.push(format!("{name}={}", secrets.get(name).ok_or_else(missing)?));
        }
        Ok(self)
    }
}

/// A command to run.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Exec {
    pub(crate) name: String,
    /// Empty to attach to the container's first process.
    pub(crate) args: Vec<String>,
    pub(crate) env: Vec<String>,
    pub(crate) tty: bool,
    pub(crate) columns: u16,
    pub(crate) rows: u16,
}

/// A message from a shim.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Message {
    /// The reply to a call.
    Reply { id: u64, result: Result<Reply, Failure> },
    /// A notification that a container has exited.
    Exited { name: String, exit: ExitRecord },
}

/// The result of a successful call.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Reply {
    Done,
    Launched { pid: u32 },
    Started(StartedRecord),
}

/// The error of a failed call.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Failure {
    pub(crate) kind: FailureKind,
    pub(crate) message: String,
}

/// The subset of [`RuntimeErrorKind`] that a shim can report.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum FailureKind {
    Create,
    Start,
    Stop,
    SecretsRequired,
    NotFound,
    Unavailable,
}

impl Failure {
    pub(crate) fn new(kind: FailureKind, message: impl ToString) -> Self {
        Self { kind, message: message.to_string() }
    }

    pub(crate) fn not_found(name: &str) -> Self {
        Self::new(FailureKind::NotFound, format!("this task has no container \"{name}\""))
    }
}

impl From<Failure> for RuntimeError {
    fn from(failure: Failure) -> Self {
        let kind = match failure.kind {
            FailureKind::Create => RuntimeErrorKind::CannotCreateContainer,
            FailureKind::Start => RuntimeErrorKind::CannotStartContainer,
            FailureKind::Stop => RuntimeErrorKind::CannotStopContainer,
            FailureKind::SecretsRequired => RuntimeErrorKind::SecretsRequired,
            FailureKind::NotFound => RuntimeErrorKind::NotFound,
            FailureKind::Unavailable => RuntimeErrorKind::Unavailable,
        };
        Self::new(kind, failure.message)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decodes_frames_split_at_any_byte() {
        let mut wire = Vec::new();
        for kind in Kind::ALL {
            encode(&mut wire, kind, format!("{kind:?}").as_bytes());
        }
        let mut buffer = Vec::new();
        let mut decoded = Vec::new();
        for byte in wire {
            buffer.push(byte);
            decoded.extend(decode(&mut buffer).unwrap());
        }
        let expect: Vec<_> = Kind::ALL.map(|kind| (kind, format!("{kind:?}").into_bytes())).into();
        assert_eq!(decoded, expect);
        assert!(buffer.is_empty());
    }

    #[test]
    fn rejects_invalid_frames() {
        for wire in [&[0, 0, 0, 0, 0][..], &[255, 255, 255, 255, 0], &[0, 0, 0, 2, 99, 0]] {
            assert!(decode(&mut wire.to_vec()).is_err(), "{wire:?}");
        }
    }
}
