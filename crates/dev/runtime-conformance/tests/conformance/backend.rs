//! Backends that the suite runs on, one per runtime.

mod docker;
mod oci;
pub(crate) mod rootless;
mod sim;
pub(crate) mod tool;

use std::sync::Arc;

use barque_runtime::Runtime;
use barque_test_support::need::Need;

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

    pub(crate) fn needs(self) -> &'static [Need] {
        match self {
            Self::Sim => &[],
            Self::Docker => &[Need::Docker],
            Self::Oci => &[Need::Root],
            Self::Rootless => &[Need::UserNamespaces],
        }
    }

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

/// Prepares a runtime whose [needs](Kind::needs) the host meets.
pub(crate) async fn prepare(kind: Kind) -> Arc<dyn Backend> {
    match kind {
        Kind::Sim => Arc::new(sim::Sim::default()),
        Kind::Docker => Arc::new(docker::Docker::prepare().await),
        Kind::Oci | Kind::Rootless => Arc::new(oci::Oci::prepare()),
    }
}
