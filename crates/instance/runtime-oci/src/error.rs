//! Errors of the agent's side of the runtime. Callers convert them to a `RuntimeError` of the appropriate
//! kind.

use std::io;

use barque_host::NetworkError;
use thiserror::Error;

/// The reason that a container cannot be created as specified.
#[derive(Debug, Error)]
pub(crate) enum CreateError {
    #[error("neither the task definition nor the image specifies a command")]
    NoCommand,
    #[error("the oci runtime does not support the log driver {0}")]
    UnsupportedLogDriver(String),
    #[error("the oci runtime does not support the log option {0}")]
    UnsupportedLogOption(String),
    #[error("invalid value \"{value}\" for the log option {name}")]
    InvalidLogOption { name: String, value: String },
    #[error("invalid volume name \"{0}\"")]
    InvalidVolumeName(String),
    #[error("the volume {0} requires a Docker volume plugin; the oci runtime supports only the driver local")]
    UnsupportedVolumeDriver(String),
    #[error("the volume {volume} has the unknown driver option {option}; the options are type, device and o")]
    UnknownVolumeOption { volume: String, option: String },
    #[error("the volume {volume} lacks the driver option {option}")]
    MissingVolumeOption { volume: String, option: &'static str },
    #[error("the volume {0} does not exist on this host, and autoprovision is off")]
    MissingVolume(String),
    #[error("the shared volume {0} was created with other driver options; specify the same driverOpts")]
    VolumeOptionsDiffer(String),
    #[error("failed to create the volume {name}: {source}")]
    CreateVolume { name: String, source: io::Error },
    #[error("volumesFrom refers to the container {0}, which does not exist")]
    MissingSourceContainer(String),
    #[error("the linked container {0} has no IP address")]
    LinkWithoutAddress(String),
    #[error(
        "no CDI specification in {} describes the GPU {gpu}; for NVIDIA GPUs, run `nvidia-ctk cdi generate \
         --output=/etc/cdi/nvidia.yaml`",
        directories.join(" or ")
    )]
    UnknownGpu { gpu: String, directories: Vec<String> },
}

/// A failure to connect a container to its network.
#[derive(Debug, Error)]
pub(crate) enum ConnectError {
    #[error("the task has no IP address assigned")]
    NoAddress,
    #[error(transparent)]
    Network(#[from] NetworkError),
}

/// The named container has no running process.
#[derive(Debug, Error)]
#[error("container {container} is not running")]
pub(crate) struct NotRunning {
    pub(crate) container: String,
}
