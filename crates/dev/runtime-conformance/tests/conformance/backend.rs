//! Backends that the suite runs on, one per runtime.

mod docker;
mod oci;
pub(crate) mod rootless;
mod sim;
pub(crate) mod tool;

use std::sync::Arc;

use barque_runtime::Runtime;

/// The image used by every case: one static binary as the entry point.
pub(crate) const IMAGE: &str = "barque.local/conformance:1";
/// Settings of the image itself, for the cases that test merging.
pub(crate) const IMAGE_DIRECTORY: &str = "/srv";
pub(crate) const IMAGE_VARIABLE: (&str, &str) = ("FROM_IMAGE", "yes");

pub(crate) use oci::run_as_shim;

/// The runtime under test.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Sim,
    Docker,
    Oci,
    /// The `oci` runtime in rootless mode.
    Rootless,
}

impl Kind {
    pub(crate) const ALL: [Self; 4] = [Self::Sim, Self::Docker, Self::Oci, Self::Rootless];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Sim => "sim",
            Self::Docker => "docker",
            Self::Oci => "oci",
            Self::Rootless => "rootless",
        }
    }
}

/// A provider of hosts that have the test image.
#[async_trait::async_trait]
pub(crate) trait Backend: Send + Sync {
    fn kind(&self) -> Kind;

    /// Opens the runtime of the named host, creating it if necessary. Reopening it simulates an agent
    /// restart. Every case has its own host.
    async fn open(&self, host: &str) -> Result<Arc<dyn Runtime>, String>;

    /// Adds an image that the Docker Engine has, given in the format of `docker save`.
    async fn load(&self, _archive: &[u8]) {}

    /// Removes what the suite has created on this host.
    async fn clean_up(&self) {}
}

/// The reason that a runtime cannot be tested here: the missing requirement and a description.
pub(crate) struct Unavailable {
    pub(crate) requirement: &'static str,
    pub(crate) reason: String,
}

impl Unavailable {
    pub(crate) fn new(requirement: &'static str, reason: impl Into<String>) -> Self {
        Self { requirement, reason: reason.into() }
    }
}

pub(crate) async fn prepare(kind: Kind) -> Result<Arc<dyn Backend>, Unavailable> {
    match kind {
        Kind::Sim => Ok(Arc::new(sim::Sim::default())),
        Kind::Docker => Ok(Arc::new(docker::Docker::prepare().await?)),
        Kind::Oci => Ok(Arc::new(oci::Oci::prepare().await?)),
        Kind::Rootless => Ok(Arc::new(rootless::prepare().await?)),
    }
}
