//! What agent and shim say to each other over the shim's socket.
//!
//! A frame is 4 bytes of length (big endian, of what follows), 1 byte of kind and the payload. [`Kind::Message`]
//! carries JSON. A connection that has asked for [`Request::Exec`] carries the command's streams afterwards.
//!
//! Shims outlive agents and so may be older than the agent that talks to them: fields are only ever added, with a
//! default.

use std::io;
use std::net::Ipv4Addr;
use std::path::PathBuf;

use barque_host::cgroup::Limits;
use barque_runtime::{LinuxSettings, RuntimeError, RuntimeErrorKind, Tmpfs};
use serde::{Deserialize, Serialize};

use super::cdi::Edits;
use super::layout::{ContainerRecord, ExitRecord, Port, StartedRecord};

/// No frame is longer; a peer that announces more is not one of ours.
pub(crate) const FRAME_BYTES_MAX: usize = 4 << 20;
/// Length and kind.
pub(crate) const HEADER_BYTES: usize = 5;

/// What a frame carries.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    /// JSON: [`Call`] to the shim, [`Message`] from it.
    Message,
    /// To a command.
    Stdin,
    /// To a command: its standard input ends.
    StdinEnd,
    /// To a command: JSON `[columns, rows]`.
    Resize,
    /// To a command: JSON number.
    Signal,
    /// From a command.
    Stdout,
    /// From a command.
    Stderr,
    /// From a command: JSON exit code. The last frame.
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
        let unknown = || io::Error::new(io::ErrorKind::InvalidData, format!("unknown kind of frame {code}"));
        Self::ALL.get(usize::from(code)).copied().ok_or_else(unknown)
    }
}

/// Adds a frame to a buffer.
pub(crate) fn encode(out: &mut Vec<u8>, kind: Kind, payload: &[u8]) {
    let length = u32::try_from(payload.len() + 1).unwrap_or(u32::MAX);
    out.extend_from_slice(&length.to_be_bytes());
    out.push(kind.code());
    out.extend_from_slice(payload);
}

/// Adds a JSON message to a buffer.
pub(crate) fn encode_message(out: &mut Vec<u8>, message: &impl Serialize) -> io::Result<()> {
    let payload = serde_json::to_vec(message)?;
    if payload.len() >= FRAME_BYTES_MAX {
        return Err(io::Error::new(io::ErrorKind::InvalidData, "a message of more than 4 MiB"));
    }
    encode(out, Kind::Message, &payload);
    Ok(())
}

/// Takes the first frame out of a buffer, if it is there whole.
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

/// Length of the payload, and kind, of a frame.
pub(crate) fn parse_header(header: [u8; HEADER_BYTES]) -> io::Result<(usize, Kind)> {
    let [a, b, c, d, code] = header;
    let length = u32::from_be_bytes([a, b, c, d]) as usize;
    if length == 0 || length > FRAME_BYTES_MAX {
        return Err(io::Error::new(io::ErrorKind::InvalidData, format!("a frame of {length} bytes")));
    }
    Ok((length - 1, Kind::from_code(code)?))
}

/// A request with the number its reply will carry.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Call {
    pub(crate) id: u64,
    pub(crate) request: Request,
}

/// What an agent asks for. Every request is idempotent.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Request {
    /// Mount its root and settle everything but its process.
    Create(Box<CreateContainer>),
    /// Make its first process, waiting to be started, so that its network can be set up.
    Launch {
        name: String,
    },
    /// Bind its ports and let its process run.
    Start {
        name: String,
    },
    /// Make a container that has ended one that has not been started, with its files as they are.
    Renew {
        name: String,
    },
    Signal {
        name: String,
        signal: i32,
    },
    Remove {
        name: String,
    },
    /// Kill and remove everything, reply, and end.
    Shutdown,
    /// Run a command; this connection becomes its streams.
    Exec(Box<Exec>),
}

/// A container with everything decided.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct CreateContainer {
    pub(crate) record: ContainerRecord,
    /// Directory that the names in `layers` are below.
    pub(crate) layers_dir: PathBuf,
    /// Lowest first.
    pub(crate) layers: Vec<String>,
    /// Program and arguments.
    pub(crate) args: Vec<String>,
    /// `NAME=value`.
    pub(crate) env: Vec<String>,
    /// Absolute.
    pub(crate) cwd: String,
    /// As in a task definition; names are looked up in the image.
    pub(crate) user: String,
    pub(crate) hostname: String,
    pub(crate) readonly_root: bool,
    pub(crate) privileged: bool,
    pub(crate) labels: std::collections::BTreeMap<String, String>,
    pub(crate) limits: Limits,
    pub(crate) ports: Vec<Port>,
    /// Where ports of no fixed number are taken from, both ends included.
    pub(crate) dynamic_ports: (u16, u16),
    /// Addresses behind the task's bridge, such as `10.177.0.0/16`: where the shim connects the container.
    #[serde(default)]
    pub(crate) subnet: String,
    /// Where the network of its task is that it joins; set by the shim. Empty if it has one of its own.
    #[serde(default)]
    pub(crate) network_path: String,
    pub(crate) log_segment_bytes: u64,
    pub(crate) log_segments: usize,
    #[serde(default)]
    pub(crate) log_keeps_undelivered: bool,
    #[serde(default)]
    pub(crate) tmpfs: Vec<Tmpfs>,
    #[serde(default)]
    pub(crate) linux: LinuxSettings,
    /// Files, and programs that put them in their place. Its devices and variables are among the others already.
    #[serde(default)]
    pub(crate) of_gpus: Edits,
    /// Keep its standard input open.
    #[serde(default)]
    pub(crate) interactive: bool,
    #[serde(default)]
    pub(crate) pseudo_terminal: bool,
}

/// A command to run.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Exec {
    pub(crate) name: String,
    pub(crate) args: Vec<String>,
    pub(crate) env: Vec<String>,
    pub(crate) tty: bool,
    pub(crate) columns: u16,
    pub(crate) rows: u16,
}

/// What a shim says.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Message {
    /// To a call.
    Reply { id: u64, result: Result<Reply, Failure> },
    /// Of its own: a container has ended.
    Exited { name: String, exit: ExitRecord },
}

/// What a call gave.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Reply {
    Done,
    Launched { pid: u32 },
    Started(StartedRecord),
}

/// Why a call failed.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Failure {
    pub(crate) kind: FailureKind,
    pub(crate) message: String,
}

/// [`RuntimeErrorKind`] as far as a shim can fail.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum FailureKind {
    Create,
    Start,
    Stop,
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
            FailureKind::NotFound => RuntimeErrorKind::NotFound,
            FailureKind::Unavailable => RuntimeErrorKind::Unavailable,
        };
        Self::new(kind, failure.message)
    }
}

/// Where a container's address leads.
pub(crate) fn target(ip: Ipv4Addr, port: &Port, further: usize) -> std::net::SocketAddr {
    (ip, port.container_port.saturating_add(u16::try_from(further).unwrap_or(u16::MAX))).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frames_survive_being_cut_anywhere() {
        let mut wire = Vec::new();
        for kind in Kind::ALL {
            encode(&mut wire, kind, format!("{kind:?}").as_bytes());
        }
        let (mut buffer, mut got) = (Vec::new(), Vec::new());
        for byte in wire {
            buffer.push(byte);
            got.extend(decode(&mut buffer).unwrap());
        }
        let expect: Vec<_> = Kind::ALL.map(|kind| (kind, format!("{kind:?}").into_bytes())).into();
        assert_eq!(got, expect);
        assert!(buffer.is_empty());
    }

    #[test]
    fn nonsense_is_refused() {
        for wire in [&[0, 0, 0, 0, 0][..], &[255, 255, 255, 255, 0], &[0, 0, 0, 2, 99, 0]] {
            assert!(decode(&mut wire.to_vec()).is_err(), "{wire:?}");
        }
    }
}
