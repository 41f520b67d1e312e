//! Errors that end a stream. The agent sends their message to the caller in the last frame.

use crate::error::{AgentError, ProviderError};
use crate::operator::OperationDisabled;
use barque_files::FilesError;
use barque_model::TaskId;
use barque_runtime::RuntimeError;
use std::io;
use std::path::PathBuf;

/// A stream failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum StreamError {
    #[error("the caller disconnected")]
    CallerDisconnected,
    #[error("this agent does not support the request; upgrade the agent")]
    Unsupported,
    #[error("this agent already serves {0} streams of this kind; close some and retry")]
    TooManyStreams(usize),
    #[error(transparent)]
    Disabled(#[from] OperationDisabled),
    #[error("{0} is not a valid task ID")]
    InvalidTaskId(String),
    #[error("task {0} was not found on this instance")]
    TaskNotFound(TaskId),
    #[error("the task has no container {name}; its containers are: {}", known.join(", "))]
    ContainerNotFound { name: String, known: Vec<String> },
    #[error("container {0} is not running")]
    ContainerNotRunning(String),
    #[error("container {name} of task {task} has exited")]
    ContainerExited { task: TaskId, name: String },
    #[error(transparent)]
    Runtime(#[from] RuntimeError),
    #[error("failed to pull {0}: its address is reserved for the agent; use the address of a registry")]
    RelayImage(String),
    #[error("the fault of another drill is in effect")]
    FaultInEffect,
    #[error(transparent)]
    Fault(#[from] crate::fault::FaultError),
    #[error("no command was specified, and container {0} is not waiting for a client to attach")]
    NotAwaitingClient(String),
    #[error("no command was specified")]
    EmptyCommand,
    #[error("failed to run {executable}: {source}")]
    Run { executable: String, source: io::Error },
    #[error("failed to wait for the command: {0}")]
    Wait(#[source] io::Error),
    #[error("failed to attach to the command's standard streams")]
    MissingPipes,
    #[error("the command ended without an exit code")]
    NoExitCode,
    #[error("the command was killed after reaching its time limit of {0} s")]
    CommandTimeout(u32),
    #[error("this agent already has {0} SSM commands that are running or have not expired; retry later")]
    TooManyInvocations(usize),
    #[error("the script was not run, because the agent failed to record the command ID: {0}")]
    RecordCommand(#[source] AgentError),
    #[error("failed to store the script in memory: {0}")]
    StoreScript(#[source] io::Error),
    #[error("the working directory {} does not exist", .0.display())]
    WorkingDirectory(PathBuf),
    #[error(transparent)]
    Files(#[from] FilesError),
    #[error(transparent)]
    Volume(#[from] super::archive::ArchiveError),
    #[error("the copy was aborted: {operation} timed out after {seconds} s")]
    CopyTimeout { operation: &'static str, seconds: u64 },
    #[error("{0} is not a valid port")]
    InvalidPort(u32),
    #[error("no process is listening on port {port} in container {container}")]
    PortClosed { port: u16, container: String },
    #[error("failed to connect to port {port} in container {container}: {source}")]
    PortUnreachable { port: u16, container: String, source: io::Error },
    #[error("failed to read from the container's port: {0}")]
    PortRead(#[source] io::Error),
    #[error("failed to store the upload on the instance: {0}")]
    Spool(#[source] io::Error),
    #[error("the upload ended before the end of the file")]
    UploadTruncated,
    #[error("the upload was interrupted: {}", .0.message())]
    Upload(#[source] tonic::Status),
    #[error("the container runtime of this instance does not support loading images")]
    ImageLoadUnsupported,
    #[error(
        "this agent cannot be updated remotely: it uses the simulated runtime or shares its process with other components"
    )]
    UpdateUnsupported,
    #[error("failed to create the log archive: {0}")]
    Archive(#[source] io::Error),
    #[error(transparent)]
    Provider(ProviderError),
}
